//! Visits of the shop through a door, at a steady pace.

use std::net::SocketAddr;
use std::time::Duration;

use anyhow::Result;

use super::moments::{Clock, Moment};
use crate::http::{self, KeepAliveConnection};

/// One way to visit.
pub(super) type Visit = fn(SocketAddr, Rhythm, &Clock) -> Vec<Moment>;

/// When one of several visitors comes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Rhythm {
    /// For the first time.
    first: Duration,
    /// From one visit to the next.
    pace: Duration,
}

impl Rhythm {
    /// Of so many visitors, one after the other: trouble that is over soon would fall between visits that all come at once.
    pub(super) fn of(visitors: u32, pace: Duration) -> impl Iterator<Item = Rhythm> + Clone {
        (0..visitors).map(move |number| Rhythm { first: pace * number / visitors, pace })
    }
}

/// Comes in again and again, on a new connection each time.
pub(super) fn anew(door: SocketAddr, rhythm: Rhythm, clock: &Clock) -> Vec<Moment> {
    visit(rhythm, clock, || http::get(door, "/").map(drop))
}

/// Asks again and again on one connection; a new one is only made if the server ends it with an answer, or if that fails.
pub(super) fn on_one(door: SocketAddr, rhythm: Rhythm, clock: &Clock) -> Vec<Moment> {
    let mut connection: Option<KeepAliveConnection> = None;
    visit(rhythm, clock, || {
        let mut kept = match connection.take() {
            Some(kept) => kept,
            None => KeepAliveConnection::open(door)?,
        };
        kept.get("/")?;
        connection = Some(kept).filter(KeepAliveConnection::stays);
        Ok(())
    })
}

/// Who was held up does not hurry after that.
pub(super) fn visit(
    Rhythm { first, pace }: Rhythm,
    clock: &Clock,
    mut once: impl FnMut() -> Result<()>,
) -> Vec<Moment> {
    std::thread::sleep(first);
    let (mut moments, mut next) = (Vec::new(), clock.now());
    while clock.goes() {
        moments.push(clock.note(&mut once));
        next = (next + pace).max(clock.now());
        std::thread::sleep(next.saturating_sub(clock.now()));
    }
    moments
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn visitors_come_one_after_the_other() {
        let pace = Duration::from_millis(100);
        let firsts = Rhythm::of(4, pace).map(|rhythm| rhythm.first.as_millis()).collect::<Vec<_>>();
        assert_eq!(firsts, [0, 25, 50, 75]);
    }
}
