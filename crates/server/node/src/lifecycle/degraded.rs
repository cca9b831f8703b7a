//! Degraded mode, for when the node has no open store because the store has failed, the disk is full, or
//! opening is slow. The node stays out of the cluster, tells clients why, and keeps trying to start.
//!
//! Everything that the node has acknowledged is on its disk, and fallbacks cover for it in the meantime. If
//! the process exited instead, something else would have to restart it, and clients would not learn the
//! reason. A later attempt can succeed, for example once disk space has been freed. For the same reason,
//! `/health` returns 200: a supervisor that killed the process would only make the node start over.

use std::net::IpAddr;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use cartwheel_core::ClientError;
use cartwheel_riak::ErrorCode;
use http::header::{CONTENT_TYPE, HeaderName, HeaderValue};
use http::{Request, Response, StatusCode};
use http_body_util::Full;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{sleep, timeout};

use crate::clients::linger::discard;
use crate::config::Settings;
use crate::health::Health;
use crate::health::verdict::Facts;
use crate::lifecycle::monitor::watch_without_store;
use crate::metrics::{self, OPEN_METRICS};
use crate::security::Audience;
use crate::telemetry::rejections::Rejections;
use cartwheel_runtime as runtime;
use cartwheel_runtime::connection_limiter::ConnectionLimiter;
use cartwheel_runtime::tasks::Connections;

const CONNECTIONS_MAX: u32 = 64;
const LISTEN_PAUSE: Duration = Duration::from_millis(100);
/// How long a client has to send its request, so that silent clients cannot lock others out.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a step of a start or restart may take before clients are told about it.
const PATIENCE: Duration = Duration::from_secs(1);

/// Everything that the responses of a node without a store are built from.
#[derive(Clone)]
struct Pages {
    code: ErrorCode,
    why: Bytes,
    storage_failures: u64,
    health: Health,
    rejections: Arc<Rejections>,
    /// Who may read the metrics. Without a store, the node knows no users.
    audience: Audience,
}

impl Pages {
    fn new(code: ErrorCode, why: String, settings: &Settings) -> Self {
        let storage_failures = settings.storage_failures.load(Ordering::Relaxed);
        Self {
            code,
            why: why.into(),
            storage_failures,
            health: settings.health.clone(),
            rejections: Arc::clone(&settings.rejections),
            audience: Audience::of(&settings.file),
        }
    }
}

/// Answers clients on the node's `http` address until `work` completes, and returns its result. Everything
/// except the health and metrics endpoints returns 503 with the reason `why`.
pub(super) async fn serve_unavailable<T>(settings: &Settings, why: &str, work: impl Future<Output = T>) -> T {
    let pages = Pages::new(
        ErrorCode::StorageFailed,
        format!("degraded: {why}; ask another node\n"),
        settings,
    );
    let serve = async {
        loop {
            match runtime::listen(settings.file.http).await {
                Ok(listener) => answer_all(&listener, pages).await,
                Err(_) => sleep(LISTEN_PAUSE).await,
            }
        }
    };
    serve_until(settings, Facts::Degraded(why.to_owned()), serve, work).await
}

/// Like [`serve_unavailable`], for `work` that is normally too quick for clients to notice.
pub(super) async fn serve_if_slow<T>(settings: &Settings, why: &str, work: impl Future<Output = T>) -> T {
    let mut work = pin!(work);
    if let Ok(result) = timeout(PATIENCE, work.as_mut()).await {
        return result;
    }

    tracing::warn!("{why}");
    serve_unavailable(settings, why, work).await
}

/// A step of the start that waits for a disk.
#[derive(Clone, Copy)]
pub(super) enum StartStep {
    ReadFiles,
    OpenStore,
}

/// Waits for `work`, answering clients on `listener` if that takes long.
pub(super) async fn serve_while_starting<T>(
    listener: &TcpListener,
    settings: &Settings,
    step: StartStep,
    work: impl Future<Output = T>,
) -> T {
    let mut work = pin!(work);
    if let Ok(result) = timeout(PATIENCE, work.as_mut()).await {
        return result;
    }

    let (does, doing) = match step {
        StartStep::ReadFiles => (
            "reads its certificates and users",
            "reading its certificates and users",
        ),
        StartStep::OpenStore => ("opens its store", "opening its store"),
    };
    let why = format!("takes no requests: it is starting, and {does}\n");
    let serve = answer_all(listener, Pages::new(ErrorCode::Starting, why, settings));
    serve_until(settings, Facts::Starting(doing), serve, work).await
}

/// Runs `serve`, and derives the node's health from `facts`, until `work` completes.
async fn serve_until<T>(
    settings: &Settings,
    facts: Facts,
    serve: impl Future<Output = !>,
    work: impl Future<Output = T>,
) -> T {
    tokio::select! {
        // The health must be up to date before the first client is answered.
        biased;
        never = watch_without_store(&settings.health, &facts) => never,
        result = work => result,
        never = serve => never,
    }
}

async fn answer_all(listener: &TcpListener, pages: Pages) -> ! {
    let limiter = ConnectionLimiter::new(CONNECTIONS_MAX, CONNECTIONS_MAX as usize);
    let mut connections = Connections::default();
    loop {
        let (stream, from, permit) = connections.wait_for(limiter.accept(listener)).await;
        let answer = answer_once(stream, from.ip(), pages.clone());
        connections.spawn("client-connection", async move {
            tokio::select! {
                biased;
                () = answer => {}
                () = permit.evicted() => {}
            }
        });
    }
}

async fn answer_once(mut stream: TcpStream, from: IpAddr, pages: Pages) {
    let service = service_fn(move |request: Request<Incoming>| {
        let is_admitted =
            pages.audience.includes(from) && pages.audience.unknown_host(request.headers()).is_none();
        let response = match request.uri().path() {
            "/metrics" if !is_admitted => unavailable(&pages),
            path => respond(path, &pages),
        };
        async move { Ok::<_, !>(response) }
    });
    let mut server = http1::Builder::new();
    server
        .timer(crate::http::timer::Timer)
        .header_read_timeout(REQUEST_TIMEOUT)
        .keep_alive(false);

    _ = server.serve_connection(TokioIo::new(&mut stream), service).await;
    // Closing a socket with unread input resets the connection, and the client could lose the response.
    _ = timeout(REQUEST_TIMEOUT, discard(&mut stream, REQUEST_TIMEOUT)).await;
}

fn respond(path: &str, pages: &Pages) -> Response<Full<Bytes>> {
    match path {
        "/health" => crate::http::health::liveness(&pages.health.report()).map(Full::new),
        "/health/checks" => crate::http::health::checks(&pages.health.report()).map(Full::new),
        "/metrics" => {
            let text = metrics::degraded_text(pages.storage_failures, pages.health.report());
            let text = pages.rejections.metrics_text() + &text;
            let mut response = Response::new(Full::new(text.into()));
            response.headers_mut().insert(CONTENT_TYPE, OPEN_METRICS);
            response
        }
        "/ready" => unavailable(pages),
        _ => {
            pages.rejections.count_request(pages.code);
            unavailable(pages)
        }
    }
}

fn unavailable(pages: &Pages) -> Response<Full<Bytes>> {
    let mut response = Response::new(Full::new(pages.why.clone()));
    *response.status_mut() = StatusCode::SERVICE_UNAVAILABLE;
    if let Ok(error) = HeaderValue::try_from(ClientError::StorageFailed.to_string()) {
        response
            .headers_mut()
            .insert(HeaderName::from_static("x-cartwheel-error"), error);
    }
    pages.code.add_to(response)
}

#[cfg(test)]
mod tests {
    use std::net::SocketAddr;

    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::sync::oneshot;

    use super::*;
    use crate::config::{ConfigFile, Member};

    async fn get(address: SocketAddr, path: &str) -> String {
        let mut stream = TcpStream::connect(address)
            .await
            .expect("the degraded node accepts connections");
        let request = format!("GET {path} HTTP/1.1\r\nHost: localhost\r\n\r\n");
        stream.write_all(request.as_bytes()).await.expect("sent");
        let mut response = String::new();
        stream.read_to_string(&mut response).await.expect("a response");
        response
    }

    #[tokio::test]
    async fn a_node_that_opens_its_store_for_long_is_alive_but_not_ready() {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let address = listener.local_addr().expect("bound");
        let (opened, opening) = oneshot::channel();
        let client = async move {
            let responses = [
                get(address, "/health").await,
                get(address, "/ready").await,
                get(address, "/metrics").await,
            ];
            opened.send(()).expect("the receiver is still waiting");
            responses
        };
        let member = Member::new("n1".to_owned(), address);
        let file = ConfigFile::new("shop".to_owned(), "n1".to_owned(), address, address, vec![member]);
        let settings = Settings::new(ConfigFile {
            n: 1,
            http: ([127, 0, 0, 1], 1).into(),
            ..file
        })
        .expect("valid");
        settings.storage_failures.store(7, Ordering::Relaxed);
        let work = serve_while_starting(&listener, &settings, StartStep::OpenStore, opening);
        let (result, [health, ready, metrics]) = tokio::join!(work, client);
        assert_eq!(result, Ok(()));
        assert!(metrics.starts_with("HTTP/1.1 200 OK"), "{metrics}");
        for sample in [
            "\ncartwheel_serves 0",
            "\ncartwheel_health_check_failed{check=\"not_serving\"} 1",
            "\ncartwheel_storage_failures_total 7\n",
        ] {
            assert!(metrics.contains(sample), "{metrics}");
        }
        assert!(health.starts_with("HTTP/1.1 200 OK"), "{health}");
        assert!(
            ready.starts_with("HTTP/1.1 503 ") && ready.contains("opens its store"),
            "{ready}"
        );
        assert!(ready.contains("x-cartwheel-error-code: starting"), "{ready}");
    }
}
