//! Tests the exit statuses and the output of `cartwheel bench` with the built binary. The results are tested
//! in `crates/lab/load`.

use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::process::{Command, Output};

use bytes::{Bytes, BytesMut};
use cartwheel_riak::pb::message::{RpbErrorResp, RpbPutResp};
use cartwheel_riak::pb::{code, frame};

fn bench(args: &[&str]) -> Output {
    Command::new(crate::binary())
        .arg("bench")
        .args(args)
        .output()
        .unwrap()
}

/// Starts a mock node that accepts all puts and rejects all gets.
fn start_node() -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let target = format!("pb://{}", listener.local_addr().unwrap());
    std::thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            std::thread::spawn(move || serve(stream));
        }
    });
    target
}

fn serve(mut stream: TcpStream) {
    let mut incoming = BytesMut::new();
    let mut buffer = [0; 4_096];
    while let Ok(bytes @ 1..) = stream.read(&mut buffer) {
        incoming.extend_from_slice(&buffer[..bytes]);
        let mut out = BytesMut::new();
        while let Some(request) = frame::take(&mut incoming, 1 << 20).unwrap() {
            match request.code {
                code::PING_REQ => frame::put_bare(&mut out, code::PING_RESP),
                code::PUT_REQ => frame::put(&mut out, &RpbPutResp::default()),
                _ => frame::put(
                    &mut out,
                    &RpbErrorResp {
                        errmsg: Bytes::from_static(b"overload"),
                        ..Default::default()
                    },
                ),
            }
        }
        if stream.write_all(&out).is_err() {
            return;
        }
    }
}

const SHORT: [&str; 5] = [
    "--operations=40",
    "--records=10",
    "--clients=2",
    "--warmup=0s",
    "--json",
];

#[test]
fn successful_requests_give_exit_status_0() {
    let directory = tempfile::tempdir().unwrap();
    let svg = directory.path().join("bench.svg");
    let drawn = format!("--plot={}", svg.display());
    let output = bench(&[&[&start_node()[..], "--workload=insert", &drawn], &SHORT[..]].concat());
    assert_eq!(
        output.status.code(),
        Some(0),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    let report: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!(
        (&report["operations"], &report["failed"]),
        (&40.into(), &0.into())
    );
    assert!(std::fs::read_to_string(&svg).unwrap().starts_with("<svg"));
}

#[test]
fn failed_requests_give_exit_status_1_unless_they_are_allowed() {
    let read = |more: &str| bench(&[&[&start_node()[..], "--workload=read", more], &SHORT[..]].concat());
    let failed = read("--seed=2");
    assert_eq!(failed.status.code(), Some(1));
    let report: serde_json::Value = serde_json::from_slice(&failed.stdout).unwrap();
    assert_eq!(report["errors"]["overload"], 40);
    assert_eq!(read("--allow-failed=90").status.code(), Some(0));
}

#[test]
fn bad_input_is_refused_before_the_run() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let unreachable = format!("pb://{}", listener.local_addr().unwrap());
    drop(listener);
    let nowhere = Path::new("/no/such/directory/bench.svg").display().to_string();
    for (args, why) in [
        (&["ftp://127.0.0.1:1"][..], "must start with pb:// or http://"),
        (
            &["--node", unreachable.trim_start_matches("pb://"), "--type", "t"],
            "`cartwheel dev`",
        ),
        (
            &["--node", &unreachable, "--node", &unreachable, "--type", "t"],
            "no node responds",
        ),
        (&[&unreachable, "--plot", "x.png"], "writes .svg, not .png"),
        (&[&unreachable], "no node responds"),
        (
            &[&unreachable, "--plot", &nowhere],
            "cannot write a file at this path",
        ),
        (&[&unreachable, "--workload", "g"], "unknown workload \"g\""),
        (&[&unreachable, "--rate", "0"], "expected 0.001 to"),
        (&[&unreachable, "--duration", "0s"], "must be greater than zero"),
        (&[&unreachable, "--bucket", "a/b"], "letters, digits"),
        (&[&unreachable, "--no-load"], "--bucket"),
        (
            &[&unreachable, "--compare", &unreachable, &unreachable],
            "cannot be used with",
        ),
    ] {
        let output = bench(args);
        let error = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.code(), Some(2), "{args:?}: {error}");
        assert!(error.contains(why), "{args:?}: {error}");
        assert!(output.stdout.is_empty());
    }
}
