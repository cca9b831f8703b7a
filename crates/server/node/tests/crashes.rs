//! Makes each task and thread of a node panic. The log must name it, and the node must stop or recover.
//!
//! Each of them runs in a span that has its name, so a subscriber can panic inside it, and the product needs no
//! hook. The subscriber is global, which is why this file has only one test.

use std::collections::BTreeSet;
use std::fmt::Debug;
use std::net::{SocketAddr, TcpListener};
use std::path::Path;
use std::sync::Mutex;
use std::time::Duration;

use cartwheel_node::{ConfigFile, Member, RunError, ServeError, Settings, log_panics, serve};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::oneshot;
use tokio::time::{sleep, timeout};
use tracing::field::Field;
use tracing::span::{Attributes, Id};
use tracing::{Event, Level};
use tracing_subscriber::layer::{Context, SubscriberExt};
use tracing_subscriber::{Layer, Registry};

const STOP_THE_NODE: [&str; 14] = [
    "restart-loop",
    "server",
    "client-ports",
    "peer-port",
    "peer-link",
    "peer-clock",
    "health",
    "disk-probe",
    "security-marker",
    "apply-settings",
    "reload-peer-certificates",
    "reload-client-certificates",
    "reload-users",
    "flight",
];
const RESTART_THE_NODE: [&str; 9] = [
    "store-commit",
    "store-read",
    "store-scan",
    "store-list",
    "store-keep",
    "store-scrub",
    "store-flush",
    "store-merge",
    "store-survey",
];
const CLOSE_A_CONNECTION: [&str; 2] = ["client-connection", "peer-connection"];
const WAIT_MAX: Duration = Duration::from_secs(60);

/// The name of the task, or the message of the log, at which to panic once.
static TRAP: Mutex<Option<&str>> = Mutex::new(None);
static ERRORS: Mutex<String> = Mutex::new(String::new());
static TASKS: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());

struct Saboteur;

impl Layer<Registry> for Saboteur {
    fn on_new_span(&self, attributes: &Attributes<'_>, id: &Id, context: Context<'_, Registry>) {
        attributes.record(&mut |field: &Field, value: &dyn Debug| {
            if field.name() == "task" {
                let task = format!("{value:?}").replace('"', "");
                TASKS.lock().unwrap().insert(task.clone());
                context.span(id).unwrap().extensions_mut().insert(task);
            }
        });
    }

    fn on_enter(&self, id: &Id, context: Context<'_, Registry>) {
        let task = context.span(id).unwrap().extensions().get::<String>().cloned();
        panic_if_trapped(&task.unwrap_or_default());
    }

    fn on_event(&self, event: &Event<'_>, _: Context<'_, Registry>) {
        event.record(&mut |_: &Field, value: &dyn Debug| {
            panic_if_trapped(&format!("{value:?}"));
            if *event.metadata().level() == Level::ERROR {
                *ERRORS.lock().unwrap() += &format!("{value:?}\n");
            }
        });
    }
}

fn panic_if_trapped(place: &str) {
    let trap = TRAP.lock().unwrap().take_if(|trap| *trap == place);
    assert!(trap.is_none(), "a planted panic");
}

fn set_trap(place: &'static str) {
    ERRORS.lock().unwrap().clear();
    *TRAP.lock().unwrap() = Some(place);
}

fn errors() -> String {
    ERRORS.lock().unwrap().clone()
}

fn assert_is_logged(task: &str) {
    let errors = errors();
    assert!(errors.contains("a planted panic"), "{task}: {errors}");
    assert!(errors.contains(&format!("`{task}` panicked")), "{task}: {errors}");
}

/// Configures a node with a users file. A second member never starts.
fn settings(dir: &Path, members: usize) -> Settings {
    let listeners = [(); 3].map(|()| TcpListener::bind("127.0.0.1:0").unwrap());
    let [http, peer, other] = listeners.map(|listener| listener.local_addr().unwrap());
    let members = [Member::new("n1".into(), peer), Member::new("n2".into(), other)][..members].to_vec();

    let users = dir.join("security.toml");
    std::fs::write(&users, "enabled = false").unwrap();
    let mut file = ConfigFile::new("shop".into(), "n1".into(), http, peer, members);
    file.data = dir.join("data");
    file.security = Some(users);
    file.n = 1;
    file.partitions = 8;
    file.founding_wait_ms = Some(0);
    file.start_wait_ms = Some(1);
    Settings::new(file).unwrap()
}

async fn put(address: SocketAddr) -> std::io::Result<String> {
    let mut stream = TcpStream::connect(address).await?;
    let request =
        "PUT /buckets/b/keys/k HTTP/1.0\r\ncontent-type: text/plain\r\ncontent-length: 4\r\n\r\nmilk";
    stream.write_all(request.as_bytes()).await?;
    let mut response = String::new();
    stream.read_to_string(&mut response).await?;
    Ok(response)
}

async fn assert_stops(task: &str, trap: &'static str, members: usize) {
    let dir = tempfile::tempdir().unwrap();
    set_trap(trap);
    let node = serve(settings(dir.path(), members), Box::pin(std::future::pending()));

    let ended = timeout(WAIT_MAX, node).await;
    let Ok(Err(ServeError::Failed(RunError::Crashed(crash)))) = ended else {
        panic!("{task}: {ended:?}");
    };
    assert_eq!(crash.to_string(), format!("the task `{task}` panicked"));
    assert_is_logged(task);
}

/// Asserts that a node logs `sign` without being sent a write, and then accepts one.
async fn assert_recovers(task: &'static str, sign: &str) {
    let dir = tempfile::tempdir().unwrap();
    let settings = settings(dir.path(), 1);
    let ConfigFile { http, peer, .. } = settings.file;
    let (stop, stopped) = oneshot::channel::<()>();
    // Creating a store starts its threads for a moment, and one of those must not spring the trap.
    let first_start = cartwheel_node::start(settings.clone()).await.unwrap();
    first_start.run_until(async {}).await.unwrap();
    set_trap(task);

    let client = async {
        while !errors().contains(sign) {
            sleep(Duration::from_millis(20)).await;
            _ = tokio::join!(TcpStream::connect(http), TcpStream::connect(peer));
        }
        while !put(http).await.is_ok_and(|response| response.contains(" 204 ")) {
            sleep(Duration::from_millis(20)).await;
        }
        drop(stop);
    };
    let node = serve(settings, Box::pin(async { _ = stopped.await }));

    let ended = tokio::join!(node, timeout(WAIT_MAX, client));
    assert!(
        matches!(ended, (Ok(()), Ok(()))),
        "{task}: {ended:?}\n{}",
        errors()
    );
    assert_is_logged(task);
}

#[tokio::test]
async fn no_task_or_thread_ends_unnoticed() {
    tracing::subscriber::set_global_default(Registry::default().with(Saboteur)).unwrap();
    // A failed assertion must still reach the test's output.
    let print = std::panic::take_hook();
    log_panics();
    let log = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        print(panic);
        log(panic);
    }));

    for task in STOP_THE_NODE {
        assert_stops(task, task, 2).await;
    }
    assert_stops("server", "ready: takes client requests", 1).await;
    for task in RESTART_THE_NODE {
        assert_recovers(task, "the node is out of service and will retry").await;
    }
    for task in CLOSE_A_CONNECTION {
        assert_recovers(task, "panicked").await;
        assert!(!errors().contains("degraded"), "{task}: {}", errors());
    }

    let mut untested = TASKS.lock().unwrap().clone();
    for task in [&STOP_THE_NODE[..], &RESTART_THE_NODE, &CLOSE_A_CONNECTION].concat() {
        untested.remove(task);
    }
    assert!(untested.is_empty(), "add {untested:?} to this test");
}
