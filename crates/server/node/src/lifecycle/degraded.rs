//! Degraded mode, for when the node has no open store because the store has failed, the disk is full, or
//! opening is slow. The node stays out of the cluster, tells clients why, and keeps trying to start.
//!
//! Everything that the node has acknowledged is on its disk, and fallbacks cover for it in the meantime. If
//! the process exited instead, something else would have to restart it, and clients would not learn the
//! reason. A later attempt can succeed, for example once disk space has been freed. For the same reason,
//! `/health` returns 200: a supervisor that killed the process would only make the node start over.

use std::convert::Infallible;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use bytes::Bytes;
use cartwheel_core::internal::ClientError;
use cartwheel_core::membership::NotReadyReason;
use cartwheel_riak::ErrorCode;
use http::header::{CONTENT_TYPE, HeaderName, HeaderValue};
use http::{Request, Response, StatusCode};
use http_body_util::Full;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use tokio::net::{TcpListener, TcpStream};

use crate::clients::linger::discard;
use crate::config::Settings;
use crate::health::Health;
use crate::health::verdict::Facts;
use crate::lifecycle::monitor::watch_without_store;
use crate::metrics::{self, OPEN_METRICS};
use crate::runtime::{self, JoinSet};
use crate::telemetry::rejections::Rejections;

/// The backoff before the first restart. It doubles with each failure, up to `RETRY_MAX`.
const RETRY_MIN: Duration = Duration::from_millis(500);
const RETRY_MAX: Duration = Duration::from_secs(15);
/// How long the node must run after a backoff for the next one to be reset to `RETRY_MIN`.
const RECOVERED_AFTER: Duration = Duration::from_mins(1);
const CONNECTIONS_MAX: usize = 64;
/// How long a client has to send its request, so that silent clients cannot lock others out.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// How long clients of a starting node are kept waiting before their requests are rejected.
const OPENING_PATIENCE: Duration = Duration::from_secs(1);

/// The exponential backoff between attempts to restart the node.
#[derive(Debug, Default)]
pub struct Retries {
    /// The length and end time of the last backoff.
    last: Option<(Duration, Instant)>,
}

impl Retries {
    /// Returns the backoff after a failure at `now`. It grows with each failure, unless the node has run for
    /// a while in between.
    pub fn pause(&mut self, now: Instant) -> Duration {
        let pause = match self.last {
            Some((length, end)) if now - end <= RECOVERED_AFTER => (length * 2).min(RETRY_MAX),
            _ => RETRY_MIN,
        };
        self.last = Some((pause, now + pause));
        pause
    }
}

/// Everything that the responses of a node without a store are built from.
#[derive(Clone)]
struct Pages {
    code: ErrorCode,
    why: Bytes,
    storage_failures: u64,
    health: Health,
    rejections: Arc<Rejections>,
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
        }
    }
}

/// Answers clients on the node's `http` address until `work` completes, and returns its result. Everything
/// except the health and metrics endpoints returns 503 with the reason `why`. If the address cannot be bound,
/// this just waits for `work`.
pub async fn serve_unavailable<T>(settings: &Settings, why: &str, work: impl Future<Output = T>) -> T {
    let pages = Pages::new(
        ErrorCode::StorageFailed,
        format!("degraded: {why}; ask another node\n"),
        settings,
    );
    let serve = async {
        match runtime::listen(settings.file.http).await {
            Ok(listener) => answer_until(&listener, pages, work).await,
            Err(_) => work.await,
        }
    };
    with_health(settings, Facts::Degraded(why.to_owned()), serve).await
}

/// Waits for `opening` to open the store, answering clients on `listener` if that takes long.
pub(crate) async fn serve_while_opening<T>(
    listener: &TcpListener,
    settings: &Settings,
    opening: impl Future<Output = T>,
) -> T {
    let mut opening = pin!(opening);
    if let Ok(result) = tokio::time::timeout(OPENING_PATIENCE, opening.as_mut()).await {
        return result;
    }

    let why = format!(
        "takes no requests: {}, and opens its store\n",
        NotReadyReason::Starting
    );
    let serve = answer_until(listener, Pages::new(ErrorCode::Starting, why, settings), opening);
    with_health(settings, Facts::Opening, serve).await
}

/// Derives the node's health from `facts` until `work` completes.
async fn with_health<T>(settings: &Settings, facts: Facts, work: impl Future<Output = T>) -> T {
    tokio::select! {
        // The health must be up to date before the first client is answered.
        biased;
        never = watch_without_store(&settings.health, &facts) => match never {},
        result = work => result,
    }
}

async fn answer_until<T>(listener: &TcpListener, pages: Pages, work: impl Future<Output = T>) -> T {
    let mut work = pin!(work);
    let mut connections = JoinSet::new();
    loop {
        tokio::select! {
            result = work.as_mut() => return result,
            Some(_) = connections.join_next() => {}
            accepted = listener.accept(), if connections.len() < CONNECTIONS_MAX => {
                let Ok((stream, _)) = accepted else { return work.await };
                connections.spawn(answer(stream, pages.clone()));
            }
        }
    }
}

/// Answers one client. The future is boxed so that callers of [`serve_unavailable`] do not each compile an
/// HTTP server.
fn answer(stream: TcpStream, pages: Pages) -> Pin<Box<dyn Future<Output = ()> + Send>> {
    Box::pin(answer_once(stream, pages))
}

async fn answer_once(mut stream: TcpStream, pages: Pages) {
    let service = service_fn(move |request: Request<Incoming>| {
        let response = respond(request.uri().path(), &pages);
        async move { Ok::<_, Infallible>(response) }
    });
    let mut server = http1::Builder::new();
    server
        .timer(runtime::Timer)
        .header_read_timeout(REQUEST_TIMEOUT)
        .keep_alive(false);

    _ = server.serve_connection(TokioIo::new(&mut stream), service).await;
    // Closing a socket with unread input resets the connection, and the client could lose the response.
    _ = tokio::time::timeout(REQUEST_TIMEOUT, discard(&mut stream, REQUEST_TIMEOUT)).await;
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
        let work = serve_while_opening(&listener, &settings, opening);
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

    #[test]
    fn pauses_grow_until_the_node_has_worked_for_a_while() {
        let mut retries = Retries::default();
        let mut now = Instant::now();
        let mut fail = |after: Duration| {
            now += after;
            let pause = retries.pause(now);
            now += pause;
            pause.as_millis()
        };
        let pauses = [(); 7].map(|()| fail(Duration::ZERO));
        assert_eq!(pauses, [500, 1_000, 2_000, 4_000, 8_000, 15_000, 15_000]);
        assert_eq!(fail(RECOVERED_AFTER), 15_000);
        assert_eq!(fail(RECOVERED_AFTER + Duration::from_millis(1)), 500);
    }
}
