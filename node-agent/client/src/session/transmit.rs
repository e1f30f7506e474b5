//! The sending half of a session: heartbeats to every master, reports to the subscribed one.

use std::sync::atomic::Ordering;

use tokio::sync::{mpsc, watch};
use xebec_proto::session::{DEAD_TIMEOUT, HeartbeatInterval};
use xebec_proto::ticks::heartbeats;
use xebec_proto::v1::node_up::Message;
use xebec_proto::v1::{NetworkApplied, NodeUp, Subscribe};

use super::{SessionContext, SessionError};
use crate::outbox::OutboxCursor;

pub(crate) async fn send(outbound: &mpsc::Sender<NodeUp>, message: Message) -> Result<(), SessionError> {
    outbound.send_timeout(NodeUp { message: Some(message) }, DEAD_TIMEOUT).await.map_err(|_| SessionError::WriteTimeout)
}

/// Writes until the connection fails.
pub(crate) async fn run(
    context: &SessionContext,
    outbound: mpsc::Sender<NodeUp>,
    subscribed: watch::Receiver<bool>,
    interval: HeartbeatInterval,
) -> Result<(), SessionError> {
    let (cursor, beats) = (OutboxCursor::default(), 0);
    Transmitter { context, outbound, cursor, heartbeat_count: beats }.run(subscribed, interval).await
}

struct Transmitter<'a> {
    context: &'a SessionContext,
    outbound: mpsc::Sender<NodeUp>,
    cursor: OutboxCursor,
    heartbeat_count: u64,
}

impl Transmitter<'_> {
    async fn run(
        mut self,
        mut subscribed: watch::Receiver<bool>,
        interval: HeartbeatInterval,
    ) -> Result<(), SessionError> {
        let mut changed = self.context.uplink.watch();
        let mut tick = heartbeats(interval.get());
        let mut reporting = false;
        loop {
            let mut is_heartbeat = false;
            tokio::select! {
                _ = tick.tick() => {
                    self.heartbeat().await?;
                    is_heartbeat = true;
                }
                result = changed.changed() => result.map_err(|_| SessionError::ShuttingDown)?,
                result = subscribed.changed(), if !reporting => {
                    result.map_err(|_| SessionError::ShuttingDown)?;
                    reporting = *subscribed.borrow_and_update();
                    if reporting {
                        self.subscribe().await?;
                    }
                }
            }
            self.report(reporting, is_heartbeat).await?;
        }
    }

    async fn heartbeat(&mut self) -> Result<(), SessionError> {
        self.heartbeat_count += 1;
        let heartbeat = self.context.uplink.lock().heartbeat(&mut self.cursor, self.heartbeat_count);
        send(&self.outbound, Message::Heartbeat(heartbeat)).await
    }

    async fn subscribe(&mut self) -> Result<(), SessionError> {
        let last_revision = self.context.last_revision.load(Ordering::Relaxed);
        self.context.uplink.lock().subscribed(&mut self.cursor);
        send(&self.outbound, Message::Subscribe(Subscribe { last_revision, takes_endpoints_change: true })).await
    }

    /// Sends pending reports: heartbeats and the network generation to every master, everything else only to the
    /// subscribed one.
    async fn report(&mut self, reporting: bool, is_heartbeat: bool) -> Result<(), SessionError> {
        let heartbeat_due = self.context.uplink.lock().heartbeat_due(&self.cursor);
        if heartbeat_due {
            self.heartbeat().await?;
        }
        let applied = self.context.uplink.lock().take_network(&mut self.cursor, is_heartbeat);
        if let Some(generation) = applied {
            send(&self.outbound, Message::NetworkApplied(NetworkApplied { generation })).await?;
        }
        if !reporting {
            return Ok(());
        }
        if self.context.uplink.lock().resubscription_due(&self.cursor) {
            return Err(SessionError::OutOfSync);
        }
        let due = self.context.uplink.lock().take_work(&mut self.cursor);
        for message in due {
            send(&self.outbound, message).await?;
        }
        Ok(())
    }
}
