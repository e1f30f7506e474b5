//! Keep-alive messages, by which agents know that this master is alive.
//!
//! Each session answers every heartbeat on the threads of its connection, so that API load does not delay it. Desired
//! state, however, is sent from the request threads. If those stall for long, all sessions stop sending keep-alives,
//! and the agents fail over to another master.

use std::convert::Infallible;
use std::sync::Arc;

use tokio::sync::{Notify, watch};
use tokio::time::{Instant, sleep};
use xebec_proto::session::{DEAD_TIMEOUT, HEARTBEAT, HeartbeatInterval};
use xebec_proto::v1::MastersChanged;
use xebec_proto::v1::node_down::Message;

use super::hub::HubState;
use super::outbox::Outbox;

/// Runs on the request threads and periodically records that they make progress.
pub(super) async fn record_progress(shared: Arc<HubState>) {
    loop {
        shared.last_request_progress.send_replace(Instant::now());
        sleep(HEARTBEAT).await;
    }
}

/// Sends the list of masters to an agent: immediately when it changes, and in reply to each heartbeat, which is cheaper
/// for both sides than a separate timer. It is also sent if a heartbeat is missing.
pub(super) async fn send_keep_alives(
    mut masters: watch::Receiver<Vec<String>>,
    last_progress: watch::Receiver<Instant>,
    (heartbeats, interval): (Arc<Notify>, HeartbeatInterval),
    outbox: Outbox,
) -> Infallible {
    loop {
        let message = MastersChanged { masters: masters.borrow_and_update().clone() };
        if last_progress.borrow().elapsed() < DEAD_TIMEOUT {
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
    async fn keep_alives_stop_when_request_threads_stall() {
        let now = Instant::now();
        for (last_progress, is_sent) in [(now, true), (now.checked_sub(DEAD_TIMEOUT).unwrap(), false)] {
            let (_masters, known) = watch::channel(vec!["m1:6443".to_owned()]);
            let (outbox, mut sent) = outbox::channel();
            assert!(
                send_keep_alives(known, watch::channel(last_progress).1, Default::default(), outbox)
                    .now_or_never()
                    .is_none()
            );
            assert_eq!(sent.next().now_or_never().flatten().is_some(), is_sent);
        }
    }
}
