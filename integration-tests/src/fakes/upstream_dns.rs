//! A fake upstream DNS server on a host, which resolves every name to the same address. Only names in `arpa` and
//! `invalid` do not exist.

use std::net::{Ipv4Addr, UdpSocket};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;

use anyhow::{Context, Result};

use crate::hosts::{Host, inside};

const PORT: u16 = 53;
/// How often the server thread checks whether it should stop.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
const HEADER_LEN: usize = 12;
const NXDOMAIN: u8 = 3;

/// Serves queries until it is dropped.
pub struct FakeUpstreamDns {
    stopped: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

impl FakeUpstreamDns {
    /// Starts the server on the address of `host`. Every name resolves to `answer_ip`.
    pub fn start(host: &Host, answer_ip: Ipv4Addr) -> Result<FakeUpstreamDns> {
        let address = host.address;
        let socket = inside(&host.namespace_path(), || {
            UdpSocket::bind((address, PORT)).with_context(|| format!("listen on {address}:{PORT}"))
        })?;
        socket.set_read_timeout(Some(POLL_INTERVAL)).context("set the read timeout")?;
        let stopped = Arc::new(AtomicBool::new(false));
        let stop_flag = stopped.clone();
        let thread = std::thread::spawn(move || {
            while !stop_flag.load(Ordering::Relaxed) {
                answer(&socket, answer_ip);
            }
        });
        Ok(FakeUpstreamDns { stopped, thread: Some(thread) })
    }
}

impl Drop for FakeUpstreamDns {
    fn drop(&mut self) {
        self.stopped.store(true, Ordering::Relaxed);
        if self.thread.take().is_some_and(|thread| thread.join().is_err()) {
            eprintln!("the fake upstream DNS server panicked");
        }
    }
}

fn answer(socket: &UdpSocket, answer_ip: Ipv4Addr) {
    let mut packet = [0; 1500];
    let Ok((length, client)) = socket.recv_from(&mut packet) else { return };
    // A send error only means that the client is gone.
    drop(reply(&packet[..length], answer_ip).map(|reply| socket.send_to(&reply, client)));
}

/// Builds a response that repeats the question, with one address for an A query and no records otherwise.
fn reply(request: &[u8], answer_ip: Ipv4Addr) -> Option<Vec<u8>> {
    let name = request.get(HEADER_LEN..)?.iter().position(|byte| *byte == 0)? + 1;
    let question = request.get(HEADER_LEN..HEADER_LEN + name + 4)?;
    let exists = !question[..name].ends_with(b"\x04arpa\0") && !question[..name].ends_with(b"\x07invalid\0");
    let code = if exists { 0 } else { NXDOMAIN };
    let is_a_query = exists && question[name..] == [0, 1, 0, 1];
    let header = [&request[..2], &[0x81, 0x80 | code, 0, 1, 0, u8::from(is_a_query), 0, 0, 0, 0]].concat();
    // The name is a pointer to the first byte after the header. The TTL is one minute.
    let record = [&[0xc0, 0x0c, 0, 1, 0, 1, 0, 0, 0, 60, 0, 4][..], &answer_ip.octets()].concat();
    let answer: &[u8] = if is_a_query { &record } else { &[] };
    Some([header.as_slice(), question, answer].concat())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_queries_get_an_address() {
        let request = |kind| [&[7, 7, 1, 0, 0, 1, 0, 0, 0, 0, 0, 0, 1, b'a', 0, 0, kind, 0, 1][..], b"more"].concat();
        let answered = reply(&request(1), Ipv4Addr::new(192, 0, 2, 3)).expect("a valid query");
        assert_eq!(answered[..12], [7, 7, 0x81, 0x80, 0, 1, 0, 1, 0, 0, 0, 0]);
        assert!(answered.ends_with(&[0, 4, 192, 0, 2, 3]));
        let empty = reply(&request(28), Ipv4Addr::new(192, 0, 2, 3)).expect("a valid query");
        assert_eq!((empty.len(), empty[7]), (19, 0));
        assert_eq!(reply(&[0; 12], Ipv4Addr::LOCALHOST), None);
    }
}
