//! Sends HTTP requests to the sample shop at a steady rate.

use std::net::SocketAddr;
use std::time::Duration;

use anyhow::Result;

use super::samples::{Clock, Sample};
use crate::http::{self, KeepAliveConnection};

/// A client's request loop.
pub(crate) type RequestLoop = fn(SocketAddr, Schedule, &Clock) -> Vec<Sample>;

/// The request timing of one of several clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Schedule {
    /// The delay before the first request.
    initial_delay: Duration,
    /// The interval between requests.
    interval: Duration,
}

impl Schedule {
    /// Returns staggered schedules for `clients` clients. If all clients sent their requests at once, a brief outage
    /// could fall between them.
    pub(crate) fn staggered(clients: u32, interval: Duration) -> impl Iterator<Item = Schedule> + Clone {
        (0..clients).map(move |number| Schedule { initial_delay: interval * number / clients, interval })
    }
}

/// Sends requests repeatedly, each on a new connection.
pub(crate) fn with_new_connections(endpoint: SocketAddr, schedule: Schedule, clock: &Clock) -> Vec<Sample> {
    repeat(schedule, clock, || http::get(endpoint, "/").map(drop))
}

/// Sends requests repeatedly on one connection. Reconnects only if a response closes the connection or a request fails.
pub(crate) fn with_keep_alive(endpoint: SocketAddr, schedule: Schedule, clock: &Clock) -> Vec<Sample> {
    let mut connection: Option<KeepAliveConnection> = None;
    repeat(schedule, clock, || {
        let mut open_connection = match connection.take() {
            Some(open_connection) => open_connection,
            None => KeepAliveConnection::open(endpoint)?,
        };
        open_connection.get("/")?;
        connection = Some(open_connection).filter(KeepAliveConnection::is_reusable);
        Ok(())
    })
}

/// Calls `request` on schedule until the clock stops. A delayed client does not try to catch up.
pub(crate) fn repeat(
    Schedule { initial_delay, interval }: Schedule,
    clock: &Clock,
    mut request: impl FnMut() -> Result<()>,
) -> Vec<Sample> {
    std::thread::sleep(initial_delay);
    let (mut samples, mut next) = (Vec::new(), clock.now());
    while clock.is_running() {
        samples.push(clock.measure(&mut request));
        next = (next + interval).max(clock.now());
        std::thread::sleep(next.saturating_sub(clock.now()));
    }
    samples
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn client_schedules_are_staggered() {
        let interval = Duration::from_millis(100);
        let delays =
            Schedule::staggered(4, interval).map(|schedule| schedule.initial_delay.as_millis()).collect::<Vec<_>>();
        assert_eq!(delays, [0, 25, 50, 75]);
    }
}
