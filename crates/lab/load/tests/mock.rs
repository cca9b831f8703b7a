//! Short runs against a mock node. The report must match the requests that the node received.

use std::collections::BTreeMap;
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use cartwheel_load::{Error, Event, Kind, Loop, Plan, Report, Target, compare, run};
use cartwheel_riak::pb::code;
use cartwheel_riak::pb::frame::{self, Frame};
use cartwheel_riak::pb::message::{
    RpbContent, RpbErrorResp, RpbGetReq, RpbGetResp, RpbIndexResp, RpbPutReq, RpbPutResp,
};
use prost::Message;

/// What the node received: request counts by message code, and write counts by key.
#[derive(Default)]
struct Traffic {
    requests: BTreeMap<u8, u64>,
    keys: BTreeMap<Bytes, u64>,
    /// The number of puts that overwrote a record without a context.
    blind_puts: u64,
}

#[derive(Clone, Copy)]
enum MockMode {
    Normal,
    RefusesEveryTenthGet,
    HangsUpOnEveryTenthGet,
}

struct Mock {
    address: SocketAddr,
    traffic: Arc<Mutex<Traffic>>,
}

impl Mock {
    /// Starts a node that runs until the test process exits.
    fn start(mode: MockMode) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
        let address = listener.local_addr().expect("an address");
        let traffic = Arc::new(Mutex::new(Traffic::default()));
        let shared = Arc::clone(&traffic);
        std::thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                let traffic = Arc::clone(&shared);
                std::thread::spawn(move || serve(stream, &traffic, mode));
            }
        });
        Self { address, traffic }
    }

    fn target(&self) -> Target {
        format!("pb://{}", self.address).parse().expect("a target")
    }

    fn request_count(&self, code: u8) -> u64 {
        self.traffic
            .lock()
            .expect("the mock does not panic")
            .requests
            .get(&code)
            .copied()
            .unwrap_or(0)
    }
}

fn serve(mut stream: TcpStream, traffic: &Mutex<Traffic>, mode: MockMode) {
    let mut incoming = BytesMut::new();
    let mut buffer = [0; 4_096];
    while let Ok(bytes @ 1..) = stream.read(&mut buffer) {
        incoming.extend_from_slice(&buffer[..bytes]);
        let mut out = BytesMut::new();
        while let Some(frame) = frame::take(&mut incoming, 1 << 20).expect("a frame") {
            if !respond(
                frame,
                &mut traffic.lock().expect("the mock does not panic"),
                mode,
                &mut out,
            ) {
                return;
            }
        }
        if stream.write_all(&out).is_err() {
            return;
        }
    }
}

/// Returns whether the connection stays open.
fn respond(Frame { code, body }: Frame, traffic: &mut Traffic, mode: MockMode, out: &mut BytesMut) -> bool {
    let number = traffic.requests.entry(code).or_default();
    *number += 1;
    let is_tenth = number.is_multiple_of(10);
    match (code, mode) {
        (code::PING_REQ, _) => frame::put_bare(out, code::PING_RESP),
        (code::GET_REQ, MockMode::HangsUpOnEveryTenthGet) if is_tenth => return false,
        (code::GET_REQ, MockMode::RefusesEveryTenthGet) if is_tenth => {
            frame::put(
                out,
                &RpbErrorResp {
                    errmsg: Bytes::from_static(b"overload"),
                    ..Default::default()
                },
            );
        }
        (code::GET_REQ, _) => {
            let version = traffic.keys.get(&RpbGetReq::decode(body).expect("a get").key);
            let content = version.map(|_| RpbContent::default()).into_iter().collect();
            frame::put(
                out,
                &RpbGetResp {
                    content,
                    vclock: version.map(context),
                    ..RpbGetResp::default()
                },
            );
        }
        (code::PUT_REQ, _) => {
            let put = RpbPutReq::decode(body).expect("a put");
            let version = traffic.keys.entry(put.key.expect("a key")).or_default();
            traffic.blind_puts += u64::from(*version > 0 && put.vclock.is_none());
            *version += 1;
            let vclock = put.return_head.map(|_| context(version));
            frame::put(
                out,
                &RpbPutResp {
                    vclock,
                    ..RpbPutResp::default()
                },
            );
        }
        (code::INDEX_REQ, _) => frame::put(out, &RpbIndexResp::default()),
        (other, _) => panic!("unexpected request {other}"),
    }
    true
}

fn context(version: &u64) -> Bytes {
    Bytes::copy_from_slice(&version.to_be_bytes())
}

fn plan(workload: &str, operations_max: u64) -> Plan {
    let workload: cartwheel_load::Workload = workload.parse().expect("a workload");
    Plan {
        popularity: workload.popularity,
        workload,
        sizes: "100".parse().expect("a size"),
        records: 50,
        bucket: None,
        bucket_type: None,
        load_time_max: Some(Duration::from_secs(60)),
        clients: 4,
        pipeline: 3,
        threads: 2,
        pace: Loop::Closed,
        warmup: Duration::ZERO,
        duration: Duration::from_secs(60),
        operations_max,
        timeout: Duration::from_secs(10),
        pids: Vec::new(),
        seed: 1,
    }
}

fn report(mock: &Mock, plan: &Plan) -> Report {
    run(&mock.target(), plan, &|_| {}).expect("a report").0
}

fn operations(report: &Report, kind: Kind) -> u64 {
    report
        .kinds
        .iter()
        .filter(|row| row.kind == kind)
        .map(|row| row.operations)
        .sum()
}

#[test]
fn the_report_counts_the_requests_that_were_sent() {
    let mock = Mock::start(MockMode::Normal);
    let report = report(&mock, &plan("read=2,update=1,insert=1,scan=1,modify=1", 1_000));
    assert_eq!((report.operations, report.failed, report.missing), (1_000, 0, 0));
    let [reads, updates, inserts, scans, modifies] = Kind::ALL.map(|kind| operations(&report, kind));
    assert_eq!(reads + updates + inserts + scans + modifies, 1_000);
    assert_eq!(mock.request_count(code::GET_REQ), reads + modifies);
    assert_eq!(
        mock.request_count(code::PUT_REQ),
        50 + updates + inserts + modifies
    );
    assert_eq!(mock.request_count(code::INDEX_REQ), scans);
    let traffic = mock.traffic.lock().expect("the mock does not panic");
    assert_eq!((traffic.keys.len() as u64, traffic.blind_puts), (50 + inserts, 0));
}

#[test]
fn an_open_loop_sends_only_due_requests() {
    let mock = Mock::start(MockMode::Normal);
    let plan = Plan {
        pace: Loop::Open { rate: 400.0 },
        duration: Duration::from_millis(500),
        ..plan("c", u64::MAX)
    };
    let report = report(&mock, &plan);
    assert_eq!((report.operations, report.failed), (200, 0));
    assert_eq!(mock.request_count(code::GET_REQ), 200);
}

#[test]
fn refusals_are_counted_by_message() {
    let mock = Mock::start(MockMode::RefusesEveryTenthGet);
    let report = report(&mock, &plan("c", 1_000));
    assert_eq!((report.operations, report.failed), (900, 100));
    assert_eq!(report.errors, BTreeMap::from([("overload".to_owned(), 100)]));
    assert!((report.failed_share() - 100.0 / 1_050.0).abs() < 1e-9);
}

#[test]
fn unanswered_requests_on_a_lost_connection_count_as_failed() {
    let mock = Mock::start(MockMode::HangsUpOnEveryTenthGet);
    let report = report(&mock, &plan("c", 100));
    assert_eq!(report.operations + report.failed, 100);
    assert!((1..=30).contains(&report.failed), "{}", report.failed);
    assert!(
        report.errors.keys().all(|why| why.starts_with("connection lost")),
        "{:?}",
        report.errors
    );
}

#[test]
fn existing_records_are_not_loaded_again() {
    let mock = Mock::start(MockMode::Normal);
    let plan = Plan {
        bucket: Some("carts".to_owned()),
        ..plan("update", 100)
    };
    report(&mock, &plan);
    let report = report(&mock, &plan);
    assert_eq!(report.load.map(|load| load.records), Some(50));
    assert_eq!(mock.request_count(code::PUT_REQ), 50 + 100 + 100);
    assert_eq!(
        mock.traffic.lock().expect("the mock does not panic").blind_puts,
        0
    );
}

#[test]
fn compared_clusters_get_the_same_number_of_bursts() {
    let mocks = [(); 2].map(|()| Mock::start(MockMode::Normal));
    let [a, b] = mocks.each_ref().map(Mock::target);
    let (comparison, figure) = compare([&a, &b], &plan("c", 300), 3, &|_| {}).expect("a comparison");
    assert_eq!((comparison.a.operations, comparison.b.operations), (300, 300));
    assert_ne!(
        comparison.a.bucket, comparison.b.bucket,
        "the targets can be the same cluster"
    );
    assert_eq!(mocks.map(|mock| mock.request_count(code::GET_REQ)), [300, 300]);
    assert!(
        comparison
            .ratios
            .iter()
            .any(|ratio| ratio.of == "operations/s" && ratio.median > 0.0)
    );
    assert!(figure.to_string().contains(">\nB\n</text>"));
}

#[test]
fn one_reachable_node_is_enough_and_none_is_an_error() {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let unreachable: Target = format!("pb://{}", listener.local_addr().expect("an address"))
        .parse()
        .expect("a target");
    drop(listener);
    let result = run(&unreachable, &plan("c", 1), &|_| {});
    assert!(matches!(result, Err(Error::NoNodeAnswers(_))));
    // One reachable node is enough.
    let mock = Mock::start(MockMode::Normal);
    let targets: Target = format!("{unreachable},{}", mock.address)
        .parse()
        .expect("a target");
    let notes = Mutex::new(0);
    let noted =
        |event: Event| *notes.lock().expect("no task panics") += u8::from(matches!(event, Event::Note(_)));
    let (report, _) = run(&targets, &plan("c", 100), &noted).expect("a report");
    assert_eq!((report.operations, report.failed), (100, 0));
    assert!(
        report.errors.keys().all(|why| why.starts_with("no connection")),
        "{:?}",
        report.errors
    );
    assert_eq!(*notes.lock().expect("no task panics"), 1);
}
