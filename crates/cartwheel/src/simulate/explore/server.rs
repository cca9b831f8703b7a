//! The explorer's HTTP server, on the loopback interface.
//!
//! Any web page in the user's browser, and any other user of the machine, can reach that interface. Every
//! path therefore starts with a secret, and a request's host and origin (if any) must refer to this server.

use std::fmt::Display;
use std::fs::File;
use std::io::{ErrorKind, Write};
use std::net::{Ipv4Addr, TcpListener};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;

use anyhow::{Result, anyhow};
use bytes::Bytes;
use cartwheel_cli::files::{cannot_write, name_of_run};
use cartwheel_cli::output::{CommandResult, print_line, shell_path};
use cartwheel_explorer::{Error, Question, WhatIf};
use cartwheel_lab::rerun;
use http::header::{
    CACHE_CONTROL, CONTENT_TYPE, HOST, ORIGIN, REFERRER_POLICY, X_CONTENT_TYPE_OPTIONS, X_FRAME_OPTIONS,
};
use http::{HeaderMap, Method, Request, Response, StatusCode};
use http_body_util::{BodyExt, Full, Limited};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use serde_json::{Value, json};

use super::runs::Runs;
use crate::common::signals::stop_signal;

const BODY_BYTES_MAX: usize = 64 << 10;
/// Limits concurrent requests, because each can hold a recording in memory.
const QUESTIONS_MAX: usize = 4;

struct Server {
    runs: Runs,
    /// The directory for changed runs.
    directory: PathBuf,
    /// The secret that starts every path, between slashes.
    prefix: String,
}

impl Server {
    fn page(&self, path: &str) -> Result<Bytes, Refusal> {
        match self.runs.resolve(path) {
            Some((run, "")) => Ok(run.page.clone()),
            _ => Err(Refusal::new(StatusCode::NOT_FOUND, "There is no such page.")),
        }
    }

    fn answer(&self, path: &str, question: &Question) -> Result<String, Refusal> {
        let (run, name) = self.runs.resolve(path).ok_or(Error::NoSuchRequest)?;
        if name == "save" {
            let what_if = run.explorer.what_if(question)?;
            let saved = save(what_if, &self.directory).map_err(Refusal::bad_request)?;
            return Ok(saved.to_string());
        }

        // Leave one core free for the user's other requests.
        let threads = cartwheel_lab::arguments::threads(None).saturating_sub(1).max(1);
        Ok(run.explorer.answer(name, question, threads, &|_| {})?)
    }
}

struct Refusal {
    status: StatusCode,
    message: String,
}

impl Refusal {
    fn new(status: StatusCode, message: impl Display) -> Self {
        Self {
            status,
            message: message.to_string(),
        }
    }

    fn bad_request(message: impl Display) -> Self {
        Self::new(StatusCode::BAD_REQUEST, message)
    }
}

impl From<Error> for Refusal {
    fn from(error: Error) -> Self {
        match error {
            Error::NoSuchRequest => Self::new(StatusCode::NOT_FOUND, error),
            _ => Self::bad_request(error),
        }
    }
}

pub fn bind(port: u16) -> Result<TcpListener> {
    TcpListener::bind((Ipv4Addr::LOCALHOST, port))
        .map_err(|error| anyhow!("--port {port}: {error}; choose another port or omit the option"))
}

pub fn serve(listener: TcpListener, runs: Runs, directory: PathBuf) -> CommandResult {
    let secret =
        random_secret().map_err(|error| anyhow!("cannot get random numbers from the system: {error}"))?;
    let server = Arc::new(Server {
        runs,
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

fn random_secret() -> Result<u128, getrandom::Error> {
    let high = getrandom::u64()?;
    let low = getrandom::u64()?;
    Ok(u128::from(high) << 64 | u128::from(low))
}

async fn respond(server: Arc<Server>, request: Request<Incoming>) -> Result<Response<Full<Bytes>>, !> {
    let (status, content_type, body) = match route(server, request).await {
        Ok((content_type, body)) => (StatusCode::OK, content_type, body),
        Err(Refusal { status, message }) => (status, "text/plain; charset=utf-8", message.into()),
    };

    let response = Response::builder()
        .status(status)
        .header(CONTENT_TYPE, content_type)
        .header(CACHE_CONTROL, "no-store")
        .header(REFERRER_POLICY, "same-origin")
        .header(X_CONTENT_TYPE_OPTIONS, "nosniff")
        .header(X_FRAME_OPTIONS, "DENY")
        .body(Full::new(body));
    Ok(response.expect("the headers are constant"))
}

/// Returns the content type and the body of the response.
async fn route(server: Arc<Server>, request: Request<Incoming>) -> Result<(&'static str, Bytes), Refusal> {
    let (head, body) = request.into_parts();
    let path = match head.uri.path().strip_prefix(&server.prefix) {
        Some(path) if is_local_and_same_origin(&head.headers) => path.to_owned(),
        _ => {
            let message = "Open the full URL printed by `cartwheel explore`.";
            return Err(Refusal::new(StatusCode::FORBIDDEN, message));
        }
    };

    if head.method != Method::POST {
        // The user's own page is ready, so it need not wait for a free thread.
        let page = if path.is_empty() {
            server.runs.own().page.clone()
        } else {
            on_thread(move || server.page(&path)).await?
        };
        return Ok(("text/html; charset=utf-8", page));
    }

    let body = Limited::new(body, BODY_BYTES_MAX)
        .collect()
        .await
        .map_err(Refusal::bad_request)?;
    let question = serde_json::from_slice(&body.to_bytes()).map_err(Refusal::bad_request)?;
    let answer = on_thread(move || server.answer(&path, &question)).await?;
    Ok(("application/json", answer.into()))
}

/// Runs `work`, which may simulate a run, without blocking other connections.
async fn on_thread<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, Refusal> + Send + 'static,
) -> Result<T, Refusal> {
    match tokio::task::spawn_blocking(work).await {
        Ok(result) => result,
        Err(panic) => Err(Refusal::new(
            StatusCode::INTERNAL_SERVER_ERROR,
            format!("The run panicked: {panic}"),
        )),
    }
}

fn is_local_and_same_origin(headers: &HeaderMap) -> bool {
    let header = |name| headers.get(name).map(|value| value.to_str().unwrap_or("?"));
    let Some(host) = header(HOST) else { return false };

    // Accept any port, because the server may be reached through a tunnel.
    let is_local = matches!(host.split(':').next(), Some("127.0.0.1" | "localhost"));
    is_local && header(ORIGIN).is_none_or(|origin| origin.strip_prefix("http://") == Some(host))
}

/// Saves a changed run as a new scenario file in `directory`, and returns the response for the page.
pub fn save(mut what_if: WhatIf, directory: &Path) -> Result<Value> {
    std::fs::create_dir_all(directory).map_err(|error| cannot_write(directory, &error))?;
    let stem = name_of_run(&what_if.report.scenario, what_if.report.seed);

    let mut number = 1_u32;
    let (path, file) = loop {
        what_if.scenario.name = format!("{stem}-what-if-{number}");
        let path = directory.join(format!("{}.toml", what_if.scenario.name));
        match File::create_new(&path) {
            Err(error) if error.kind() == ErrorKind::AlreadyExists => number += 1,
            file => break (path, file),
        }
    };

    let replay = what_if.replay_command(&shell_path(&path));
    let text = what_if.to_file(&replay);
    file.and_then(|mut file| file.write_all(text.as_bytes()))
        .map_err(|error| cannot_write(&path, &error))?;

    rerun::check(&path, &text, &what_if.scenario, &what_if.report);
    print_line(&format!("saved         {replay}"));
    Ok(json!({ "file": path.display().to_string(), "replay": replay, "lines": what_if.descriptions }))
}
