//! Tests that threads and processes started by a visit cannot reach real nodes.

use std::io::ErrorKind;
use std::net::TcpListener;

use cartwheel_app::App;
use cartwheel_client::{Builder, Client, Error};

use super::fuzz;

fn put(builder: Builder, address: &str) -> Error {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .unwrap();
    runtime.block_on(async {
        builder
            .attempts(1)
            .build([address])
            .unwrap()
            .bucket("b")
            .put("k", "x")
            .await
            .unwrap_err()
    })
}

/// Runs `escape` in the setup, passing the address of a socket that must not receive a connection.
fn assert_no_connection(escape: fn(String)) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let app = App::new(move || address.clone())
        .setup(async move |_, address| {
            escape(address.clone());
            Ok(())
        })
        .visit("read", async |v, _| {
            v.client().bucket("b").get("k").await.map(drop)
        });
    fuzz(app, "", 1).unwrap();
    listener.set_nonblocking(true).unwrap();
    assert_eq!(listener.accept().unwrap_err().kind(), ErrorKind::WouldBlock);
}

#[test]
fn a_thread_is_refused_unless_its_client_allows_real_nodes() {
    assert_no_connection(|address| {
        let closed = TcpListener::bind("127.0.0.1:0")
            .unwrap()
            .local_addr()
            .unwrap()
            .to_string();
        let work = move || {
            [
                put(Client::builder(), &address),
                put(Client::builder().allow_real_nodes(), &closed),
            ]
        };
        let errors = std::thread::Builder::new()
            .name("mailer".into())
            .spawn(work)
            .unwrap()
            .join()
            .unwrap();
        assert!(
            matches!(errors, [Error::Setup(_), Error::Unreachable { .. }]),
            "{errors:?}"
        );
    });
}

#[test]
#[cfg(target_os = "linux")]
fn a_subprocess_is_refused() {
    const ADDRESS: &str = "ADDRESS_OF_THE_PARENT";

    if let Ok(address) = std::env::var(ADDRESS) {
        return assert!(matches!(put(Client::builder(), &address), Error::Setup(_)));
    }
    assert_no_connection(|address| {
        let mut child = std::process::Command::new(std::env::current_exe().unwrap());
        let output = child
            .env_clear()
            .env(ADDRESS, address)
            .arg("a_subprocess_is_refused")
            .output()
            .unwrap();
        assert!(
            String::from_utf8_lossy(&output.stdout).contains("1 passed"),
            "{output:?}"
        );
    });
}
