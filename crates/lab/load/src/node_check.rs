//! Pings each node before the run, to catch a wrong port or protocol early.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::{Duration, Instant};

use bytes::BytesMut;

use crate::codec::{Codec, Request, Response};
use crate::error::Error;
use crate::target::Target;
use crate::watch::{Event, EventHandler};

const TIMEOUT: Duration = Duration::from_secs(5);

/// Pings all nodes, and fails only if none responds.
pub(crate) fn check_nodes(target: &Target, codec: &Codec, watch: EventHandler<'_>) -> Result<(), Error> {
    let mut failures = Vec::new();
    for address in &target.addresses {
        if let Err(error) = ping(*address, codec) {
            failures.push(format!("{address}: {error}"));
        }
    }

    if failures.len() == target.addresses.len() {
        return Err(Error::NoNodeAnswers(failures));
    }
    for why in failures {
        watch(Event::Note(format!("no response from {why}")));
    }
    Ok(())
}

fn ping(address: SocketAddr, codec: &Codec) -> Result<(), Box<dyn std::error::Error>> {
    let began = Instant::now();
    let mut stream = TcpStream::connect_timeout(&address, TIMEOUT)?;
    let mut outgoing = BytesMut::new();
    let mut incoming = BytesMut::new();
    let mut session = codec.open_session(address);
    session.send(&Request::Ping, &mut outgoing);

    let mut buffer = [0; 4_096];
    loop {
        match session.receive(Some(&Request::Ping), &mut incoming, &mut outgoing)? {
            Some(Response::Refused(why)) => return Err(why.into()),
            Some(_) => return Ok(()),
            None => {}
        }
        stream.write_all(&outgoing.split())?;

        let left = TIMEOUT.saturating_sub(began.elapsed());
        if left.is_zero() {
            return Err("timed out".into());
        }
        stream.set_read_timeout(Some(left))?;
        match stream.read(&mut buffer)? {
            0 => return Err("the node closed the connection".into()),
            bytes => incoming.extend_from_slice(&buffer[..bytes]),
        }
    }
}
