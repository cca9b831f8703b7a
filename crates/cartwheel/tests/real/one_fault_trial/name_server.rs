//! The trial's name server. `ci/real/one-fault.sh` makes the C library ask it.
//!
//! Every name has the address 127.0.0.1, and an IPv6 address without a route. Each node has a search domain
//! of its own, as in Kubernetes, so its questions can be treated apart from those of the clients.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, Ipv6Addr, UdpSocket};
use std::process::Command;
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::Duration;

const HEADER_BYTES: usize = 12;
const TYPE_A: u8 = 1;
const UNROUTABLE: Ipv6Addr = Ipv6Addr::new(0x2001, 0xdb8, 0, 0, 0, 0, 0, 1);
const SLOW_TIME: Duration = Duration::from_millis(600);

#[derive(Clone, Copy, Debug, Default)]
pub enum Lookups {
    #[default]
    Quick,
    Slow,
    Silent,
}

pub struct NameServer(Arc<Mutex<BTreeMap<String, Lookups>>>);

impl NameServer {
    pub fn start() -> Self {
        let socket = UdpSocket::bind("127.0.0.1:53").expect("the network namespace of ci/real/one-fault.sh");
        let by_domain = Arc::default();
        let server = Self(Arc::clone(&by_domain));
        thread::spawn(move || server.serve(&Arc::new(socket)));
        Self(by_domain)
    }

    pub fn set_lookups(&self, node: &str, lookups: Lookups) {
        self.0.lock().unwrap().insert(domain_of(node), lookups);
    }

    fn serve(&self, socket: &Arc<UdpSocket>) {
        let mut buffer = [0; 512];
        loop {
            let (length, asker) = socket.recv_from(&mut buffer).expect("a question");
            let query = &buffer[..length];
            let answer = answer(query);

            match self.lookups_for(query) {
                Lookups::Quick => _ = socket.send_to(&answer, asker),
                Lookups::Slow => {
                    let socket = Arc::clone(socket);
                    thread::spawn(move || {
                        thread::sleep(SLOW_TIME);
                        socket.send_to(&answer, asker)
                    });
                }
                Lookups::Silent => {}
            }
        }
    }

    fn lookups_for(&self, query: &[u8]) -> Lookups {
        let query = String::from_utf8_lossy(query);
        let by_domain = self.0.lock().unwrap();
        let found = by_domain.iter().find(|(domain, _)| query.contains(*domain));
        found.map(|(_, lookups)| *lookups).unwrap_or_default()
    }
}

fn domain_of(node: &str) -> String {
    format!("asked-by-{node}")
}

/// Makes `program` ask as `node`. It waits a minute for an answer, before it tries without its search domain.
pub fn ask_as(node: &str, program: &mut Command) {
    program.env("LOCALDOMAIN", domain_of(node) + ".test");
    program.env("RES_OPTIONS", "ndots:5 timeout:12 attempts:5");
}

/// Returns the answer to a query with one question (RFC 1035, section 4.1).
fn answer(query: &[u8]) -> Vec<u8> {
    let (header, question) = query.split_at(HEADER_BYTES);
    let type_and_class = &question[question.len() - 4..];
    let address = if type_and_class[1] == TYPE_A {
        Ipv4Addr::LOCALHOST.octets().to_vec()
    } else {
        UNROUTABLE.octets().to_vec()
    };

    let id = &header[..2];
    let flags_and_counts = [0x81, 0x80, 0, 1, 0, 1, 0, 0, 0, 0];
    let same_name = [0xc0, HEADER_BYTES as u8];
    let ttl_and_length = [0, 0, 0, 0, 0, address.len() as u8];
    [
        id,
        &flags_and_counts,
        question,
        &same_name,
        type_and_class,
        &ttl_and_length,
        &address,
    ]
    .concat()
}
