//! Questions for the addresses of Services, to a node's own name server and to CoreDNS.

use std::net::{IpAddr, SocketAddr, UdpSocket};
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use xebec_proto::datagrams::{self, Inbox};

use super::services::name;
use super::traffic::{until, within};
use crate::load::{Figures, micros};

/// Questions under way.
const WINDOW: usize = 64;
/// An answer that takes longer is lost.
const PATIENCE: Duration = Duration::from_secs(2);
/// For a name that is new.
const NEWS: Duration = Duration::from_secs(30);
const HEADER: usize = 12;

/// Who asks whom.
#[derive(Clone, Copy, Debug)]
pub(super) struct QueryRoute {
    /// The client's address: name servers answer their own nodes.
    pub(super) from: IpAddr,
    pub(super) to: SocketAddr,
}

/// Asks for one Service after the other, of so many, as fast as answers come.
pub(super) async fn ask(namespace: &Path, way: QueryRoute, services: usize, time: Duration) -> Result<Figures> {
    within(namespace, move || converse(way, services, time)).await
}

/// Asks again and again until the Service has an address; gives when it had.
pub(super) async fn until_known(namespace: &Path, way: QueryRoute, service: String) -> Result<Instant> {
    let ask = move || {
        let (socket, mut answer) = (open(way)?, [0; 1500]);
        let is_known = || {
            socket.send(&question(0, &service)).context("ask")?;
            let length = socket.recv(&mut answer).with_context(|| format!("{} does not answer", way.to))?;
            anyhow::Ok(answered(&answer[..length]).is_ok())
        };
        until(is_known, NEWS, &format!("{service} has no name"))
    };
    within(namespace, ask).await
}

fn open(way: QueryRoute) -> Result<UdpSocket> {
    let socket = UdpSocket::bind((way.from, 0)).context("open a socket for questions")?;
    socket.connect(way.to).with_context(|| format!("ask {}", way.to))?;
    socket.set_read_timeout(Some(PATIENCE)).context("set a deadline")?;
    Ok(socket)
}

/// Questions are numbered, and ask for the Services in turn. Many are sent and received at a time, or this thread would be what is measured.
fn converse(way: QueryRoute, services: usize, time: Duration) -> Result<Figures> {
    let (socket, mut inbox) = (open(way)?, Inbox::new(1500));
    let questions: Vec<Vec<u8>> = (0..services).map(|number| question(0, &name(number))).collect();
    let (begin, mut ids, mut took) = (Instant::now(), (0..=u16::MAX).cycle(), Vec::new());
    let (mut sent, mut open) = (vec![begin; usize::from(u16::MAX) + 1], 0);
    while begin.elapsed() < time {
        let ask = |id: u16| {
            sent[usize::from(id)] = Instant::now();
            (way.to, [&id.to_be_bytes(), &questions[usize::from(id) % services][2..]].concat())
        };
        let next: Vec<_> = ids.by_ref().take(WINDOW.saturating_sub(open)).map(ask).collect();
        open += datagrams::send(&socket, &next).context("ask")?;
        inbox.receive(&socket).with_context(|| format!("{} does not answer", way.to))?;
        for (_, answer) in inbox.iter() {
            took.push(micros(sent[usize::from(answered(answer)?)].elapsed()));
            open = open.saturating_sub(1);
        }
    }
    Ok(Figures::new(took, begin.elapsed()))
}

/// For the address of a Service.
fn question(id: u16, service: &str) -> Vec<u8> {
    const ONE_QUESTION: [u8; 10] = [1, 0, 0, 1, 0, 0, 0, 0, 0, 0];
    const ADDRESS: [u8; 5] = [0, 0, 1, 0, 1];
    let mut question = [&id.to_be_bytes()[..], &ONE_QUESTION].concat();
    for label in [service, "default", "svc", "cluster", "local"] {
        question.push(u8::try_from(label.len()).unwrap_or_default());
        question.extend_from_slice(label.as_bytes());
    }
    question.extend_from_slice(&ADDRESS);
    question
}

/// The number of the question that was answered with an address.
fn answered(answer: &[u8]) -> Result<u16> {
    ensure!(answer.len() > HEADER, "an answer is cut off");
    let (code, answers) = (answer[3] & 0x0f, u16::from_be_bytes([answer[6], answer[7]]));
    ensure!(code == 0 && answers > 0, "a Service has no address: code {code}, {answers} answers");
    Ok(u16::from_be_bytes([answer[0], answer[1]]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_address_is_an_answer() {
        let mut answer = question(4711, "s-00001");
        assert_eq!(&answer[HEADER..HEADER + 9], b"\x07s-00001\x07");
        assert!(answered(&answer).is_err());
        answer[7] = 1;
        assert_eq!(answered(&answer).unwrap(), 4711);
        answer[3] = 3;
        assert!(answered(&answer).is_err());
    }
}
