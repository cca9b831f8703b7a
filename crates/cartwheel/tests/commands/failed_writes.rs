//! Tests how `cartwheel put` reports a failed write, against a mock node.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::process::Command;

/// Returns whether the command warns that the write may still take effect. If `response` is `None`, the node
/// hangs up.
fn warns(response: Option<(&str, &str)>) -> bool {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let node = listener.local_addr().unwrap().to_string();
    let response = response.map(|(header, body)| {
        format!(
            "HTTP/1.1 503 Service Unavailable\r\n{header}Content-Length: {}\r\n\r\n{body}",
            body.len()
        )
    });
    std::thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            BufReader::new(&stream)
                .lines()
                .map_while(Result::ok)
                .find(String::is_empty);
            _ = stream.write_all(response.as_deref().unwrap_or_default().as_bytes());
        }
    });
    let mut put = Command::new(crate::binary());
    let output = put
        .args(["put", "--blind", "carts", "alice", "", "--node", &node])
        .output()
        .unwrap();
    assert_eq!(output.status.code(), Some(1), "{output:?}");
    String::from_utf8_lossy(&output.stderr).contains("may still take effect")
}

#[test]
fn the_code_decides_whether_a_write_may_have_been_applied() {
    assert!(warns(Some((
        "X-Cartwheel-Error-Code: timeout\r\n",
        "overloaded; nothing was done"
    ))));
    assert!(!warns(Some((
        "X-Cartwheel-Error-Code: overloaded\r\n",
        "request timed out"
    ))));
    assert!(warns(Some((
        "X-Cartwheel-Error-Code: of_a_later_release\r\n",
        "nothing was done"
    ))));
}

#[test]
fn the_text_decides_where_riak_sends_no_code() {
    assert!(warns(Some(("", "request timed out\n"))));
    assert!(!warns(Some(("", "overload"))));
}

#[test]
fn a_write_without_a_response_may_have_been_applied() {
    assert!(warns(None));
}
