//! By what agents know that this master lives.
//!
//! Each session says so for each heartbeat, on the threads of its connection, so that busy requests do not silence it. But what agents are to do
//! is sent from the threads of requests. If those stand still for long, all sessions fall silent, and the agents turn to another master.

use std::convert::Infallible;
use std::sync::Arc;

use tokio::sync::{Notify, watch};
use tokio::time::{Instant, sleep};
use xebec_proto::session::{GONE, HEARTBEAT, HeartbeatInterval};
use xebec_proto::v1::MastersChanged;
use xebec_proto::v1::node_down::Message;

use super::hub::Shared;
use super::outbox::Outbox;

/// Notes that the threads of requests, on which this runs, are at work.
pub(super) async fn note(shared: Arc<Shared>) {
    loop {
        shared.at_work.send_replace(Instant::now());
        sleep(HEARTBEAT).await;
    }
}

/// Tells an agent who the masters are: at once when that changes, and in answer to each heartbeat, which costs both less than at another
/// moment. One that does not come is answered all the same.
pub(super) async fn tell(
    mut masters: watch::Receiver<Vec<String>>,
    at_work: watch::Receiver<Instant>,
    (heartbeats, interval): (Arc<Notify>, HeartbeatInterval),
    outbox: Outbox,
) -> Infallible {
    loop {
        let message = MastersChanged { masters: masters.borrow_and_update().clone() };
        if at_work.borrow().elapsed() < GONE {
            outbox.send(vec![Message::MastersChanged(message)]);
        }
        tokio::select! {
            () = heartbeats.notified() => {}
            () = sleep(interval.get() * 9 / 8) => {}
            changed = masters.changed() => if changed.is_err() { std::future::pending::<()>().await },
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::{FutureExt, StreamExt};

    use super::super::outbox;
    use super::*;

    #[tokio::test]
    async fn a_master_that_has_long_sent_no_work_falls_silent() {
        let now = Instant::now();
        for (at_work, speaks) in [(now, true), (now.checked_sub(GONE).unwrap(), false)] {
            let (_masters, known) = watch::channel(vec!["m1:6443".to_owned()]);
            let (outbox, mut sent) = outbox::channel();
            assert!(tell(known, watch::channel(at_work).1, Default::default(), outbox).now_or_never().is_none());
            assert_eq!(sent.next().now_or_never().flatten().is_some(), speaks);
        }
    }
}
