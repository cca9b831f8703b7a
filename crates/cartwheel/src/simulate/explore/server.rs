//! The explorer's HTTP server, on the loopback interface.
//!
//! Any web page in the user's browser, and any other user of the machine, can reach that interface. Every
//! path therefore starts with a secret, and a request's host and origin (if any) must refer to this server.

use std::convert::Infallible;
use std::fs::File;
use std::io::{ErrorKind, Write};
use std::net::{Ipv4Addr, TcpListener};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;

use anyhow::{Result, anyhow};
use bytes::Bytes;
use cartwheel_explorer::{Error, Explorer, Question, WhatIf};
use http::header::{
    CACHE_CONTROL, CONTENT_TYPE, HOST, ORIGIN, REFERRER_POLICY, X_CONTENT_TYPE_OPTIONS, X_FRAME_OPTIONS,
};
use http::{Method, Request, Response, StatusCode};
use http_body_util::{BodyExt, Full, Limited};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use serde_json::{Value, json};

use crate::common::files::{cannot_write, name_of_run};
use crate::common::output::{CommandResult, print_line, shell_path};
use crate::common::signals::stop_signal;
use crate::simulate::rerun;

const BODY_BYTES_MAX: usize = 64 << 10;
/// Limits concurrent requests, because each can hold a recording in memory.
const QUESTIONS_MAX: usize = 4;

struct Server {
    explorer: Explorer,
    page: Bytes,
    /// The directory for changed runs.
    directory: PathBuf,
    prefix: String,
}

impl Server {
    fn answer(&self, name: &str, question: &Question) -> Result<String, Refusal> {
        let refusal = |error: Error| match error {
            Error::NoSuchRequest => (StatusCode::NOT_FOUND, error.to_string()),
            _ => (StatusCode::BAD_REQUEST, error.to_string()),
        };
        if name == "save" {
            let saved = save(self.explorer.what_if(question).map_err(refusal)?, &self.directory);
            return saved
                .map(|saved| saved.to_string())
                .map_err(|error| (StatusCode::BAD_REQUEST, error.to_string()));
        }
        // Leave one core free for the user's other requests.
        let threads = crate::simulate::arguments::threads(None).saturating_sub(1).max(1);
        self.explorer
            .answer(name, question, threads, &|_| {})
            .map_err(refusal)
    }
}

type Refusal = (StatusCode, String);

pub fn bind(port: u16) -> Result<TcpListener> {
    TcpListener::bind((Ipv4Addr::LOCALHOST, port))
        .map_err(|error| anyhow!("--port {port}: {error}; choose another port or omit the option"))
}

pub fn serve(listener: TcpListener, explorer: Explorer, page: Bytes, directory: PathBuf) -> CommandResult {
    let secret = getrandom::u64().and_then(|high| Ok(u128::from(high) << 64 | u128::from(getrandom::u64()?)));
    let secret = secret.map_err(|error| anyhow!("cannot get random numbers from the system: {error}"))?;
    let server = Arc::new(Server {
        explorer,
        page,
        directory,
        prefix: format!("/{secret:032x}/"),
    });
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .max_blocking_threads(QUESTIONS_MAX)
        .build()?;
    listener.set_nonblocking(true)?;
    let result = runtime.block_on(async {
        let listener = tokio::net::TcpListener::from_std(listener)?;
        let mut stop = Box::pin(stop_signal()?);
        print_line(&format!(
            "open          http://{}{}",
            listener.local_addr()?,
            server.prefix
        ));
        print_line(&"              Ctrl-C stops the server.");
        loop {
            let (stream, _) = tokio::select! {
                accepted = listener.accept() => accepted?,
                () = &mut stop => return Ok(ExitCode::SUCCESS),
            };
            let server = Arc::clone(&server);
            let service = service_fn(move |request| respond(Arc::clone(&server), request));
            tokio::spawn(http1::Builder::new().serve_connection(TokioIo::new(stream), service));
        }
    });
    // Do not wait for runs that are still in progress.
    runtime.shutdown_background();
    result
}

async fn respond(
    server: Arc<Server>,
    request: Request<Incoming>,
) -> Result<Response<Full<Bytes>>, Infallible> {
    let (status, kind, body) = match route(server, request).await {
        Ok((kind, body)) => (StatusCode::OK, kind, body),
        Err((status, why)) => (status, "text/plain; charset=utf-8", why.into()),
    };
    let headers = [
        (CONTENT_TYPE, kind),
        (CACHE_CONTROL, "no-store"),
        (REFERRER_POLICY, "same-origin"),
        (X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (X_FRAME_OPTIONS, "DENY"),
    ];
    let head = headers
        .into_iter()
        .fold(Response::builder().status(status), |head, (name, value)| {
            head.header(name, value)
        });
    Ok(head.body(Full::new(body)).expect("the headers are constant"))
}

async fn route(server: Arc<Server>, request: Request<Incoming>) -> Result<(&'static str, Bytes), Refusal> {
    let (head, body) = request.into_parts();
    let header = |name| {
        head.headers
            .get(name)
            .map(|value: &http::HeaderValue| value.to_str().unwrap_or("?"))
    };
    // Accept any port, because the server may be reached through a tunnel.
    let host = header(HOST).filter(|host| matches!(host.split(':').next(), Some("127.0.0.1" | "localhost")));
    let is_own = host
        .is_some_and(|host| header(ORIGIN).is_none_or(|origin| origin.strip_prefix("http://") == Some(host)));
    let Some(name) = head
        .uri
        .path()
        .strip_prefix(&server.prefix)
        .filter(|_| is_own)
        .map(str::to_owned)
    else {
        return Err((
            StatusCode::FORBIDDEN,
            "Open the full URL printed by `cartwheel explore`.".into(),
        ));
    };
    let missing = || (StatusCode::NOT_FOUND, "There is no such page.".to_owned());
    if head.method != Method::POST {
        return name
            .is_empty()
            .then(|| ("text/html; charset=utf-8", server.page.clone()))
            .ok_or_else(missing);
    }
    let bad = |why: String| (StatusCode::BAD_REQUEST, why);
    let body = Limited::new(body, BODY_BYTES_MAX)
        .collect()
        .await
        .map_err(|error| bad(error.to_string()))?;
    let question = serde_json::from_slice(&body.to_bytes()).map_err(|error| bad(error.to_string()))?;
    let answer = tokio::task::spawn_blocking(move || server.answer(&name, &question)).await;
    let answer = answer.map_err(|panic| {
        (
            StatusCode::INTERNAL_SERVER_ERROR,
            format!("The run panicked: {panic}"),
        )
    })?;
    Ok(("application/json", answer?.into()))
}

/// Saves a changed run as a scenario file.
///
/// Writes a new file in `directory`, and returns the response for the page.
pub fn save(mut what_if: WhatIf, directory: &Path) -> Result<Value> {
    std::fs::create_dir_all(directory).map_err(|error| cannot_write(directory, &error))?;
    let stem = name_of_run(&what_if.report.scenario, what_if.report.seed);
    let create = |number: u32| {
        let name = format!("{stem}-what-if-{number}");
        let path = directory.join(format!("{name}.toml"));
        match File::create_new(&path) {
            Err(error) if error.kind() == ErrorKind::AlreadyExists => None,
            file => Some((name, path, file)),
        }
    };
    let (name, path, file) = (1..).find_map(create).expect("some number is free");
    what_if.scenario.name = name;
    let replay = what_if.replay_command(&shell_path(&path));
    let text = what_if.to_file(&replay);
    file.and_then(|mut file| file.write_all(text.as_bytes()))
        .map_err(|error| cannot_write(&path, &error))?;
    rerun::check(&path, &text, &what_if.scenario, &what_if.report);
    print_line(&format!("saved         {replay}"));
    Ok(json!({ "file": path.display().to_string(), "replay": replay }))
}
