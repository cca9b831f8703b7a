//! Pings each node before the run, so that a wrong port or protocol is noticed at once.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::{Duration, Instant};

use bytes::BytesMut;

use crate::codec::{Codec, Request, Response};
use crate::error::Error;
use crate::target::Target;
use crate::watch::{Event, EventHandler};

const TIMEOUT: Duration = Duration::from_secs(5);

/// Fails only if none of the nodes answers.
pub(crate) fn check_nodes(target: &Target, codec: &Codec, watch: EventHandler<'_>) -> Result<(), Error> {
    let failure = |address: &SocketAddr| Some(format!("{address}: {}", ping(*address, codec).err()?));
    let failures: Vec<_> = target.addresses.iter().filter_map(failure).collect();
    if failures.len() == target.addresses.len() {
        return Err(Error::NoNodeAnswers(failures));
    }
    failures.into_iter().for_each(|why| watch(Event::Note(format!("does not answer: {why}"))));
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
        let left = TIMEOUT.checked_sub(began.elapsed()).filter(|left| !left.is_zero());
        stream.set_read_timeout(Some(left.ok_or("no answer in time")?))?;
        match stream.read(&mut buffer)? {
            0 => return Err("it hangs up".into()),
            bytes => incoming.extend_from_slice(&buffer[..bytes]),
        }
    }
}
