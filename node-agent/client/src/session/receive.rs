//! The receiving half of a session: turns the master's messages into work.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use k8s_openapi::api::core::v1::Pod;
use tokio::sync::{mpsc, watch};
use tonic::Streaming;
use xebec_model::pod::mirror::is_mirror_metadata;
use xebec_node_plan::node::master_selection::Event;
use xebec_proto::session::{self, HeartbeatInterval};
use xebec_proto::v1::node_down::Message;
use xebec_proto::v1::{NetworkChange, NodeDown, OpenStream, PodAssigned, PodRemoved, SyncComplete};

use super::{EventSender, SessionContext, SessionError};
use crate::balancer::redirect_api_service;
use crate::dialer::Master;
use crate::{NetworkUpdate, StreamDialer, Work};

/// The state of this session's initial sync.
enum SyncState {
    /// Nothing has been received yet.
    None,
    /// The full state is being received; holds the UIDs of the pods so far.
    Running(BTreeSet<String>),
    /// Only incremental changes follow.
    Done,
}

pub(crate) struct SessionReceiver {
    context: SessionContext,
    events: EventSender,
    master: Arc<Master>,
    /// Whether work comes from this master.
    subscribed: watch::Receiver<bool>,
    sync: SyncState,
    masters: Vec<String>,
    /// The addresses of the load balancer that this session goes through, if any.
    balancer: Vec<SocketAddr>,
}

impl SessionReceiver {
    pub(crate) fn new(
        context: SessionContext,
        events: EventSender,
        master: Arc<Master>,
        subscribed: watch::Receiver<bool>,
        balancer: Vec<SocketAddr>,
    ) -> SessionReceiver {
        SessionReceiver { context, events, master, subscribed, sync: SyncState::None, masters: Vec::new(), balancer }
    }

    /// Reads until the session ends. Passing work on may block; nothing is read meanwhile, which applies backpressure
    /// to the master.
    pub(crate) async fn run(
        mut self,
        mut inbound: Streaming<NodeDown>,
        interval: HeartbeatInterval,
    ) -> Result<(), SessionError> {
        loop {
            let received = interval
                .next(&mut inbound, || self.silence_timeout(interval))
                .await
                .ok_or(SessionError::Unresponsive)??;
            let Some(NodeDown { message }) = received else { return Ok(()) };
            self.context.liveness.record_message(&self.events.master, interval);
            if let Some(message) = message {
                self.handle(message).await?;
            }
        }
    }

    fn silence_timeout(&self, interval: HeartbeatInterval) -> Duration {
        silence_timeout(
            interval,
            *self.subscribed.borrow(),
            self.context.liveness.others_are_alive(&self.events.master),
        )
    }

    async fn handle(&mut self, message: Message) -> Result<(), SessionError> {
        match message {
            Message::Welcome(_) => Ok(()),
            Message::MastersChanged(changed) => {
                self.set_masters(changed.masters).await;
                Ok(())
            }
            Message::OpenStream(open) => self.open_stream(open).await,
            Message::PodAssigned(assigned) => self.pod_assigned(assigned).await,
            Message::PodRemoved(removed) => self.pod_removed(removed).await,
            Message::ReferenceChanged(changed) => {
                let (revision, reference) = (changed.revision, changed.reference.unwrap_or_default());
                self.record_revision(revision);
                self.work(Work::Reference { revision, reference }).await
            }
            Message::RemoveVolume(volume) => self.work(Work::RemoveVolume(volume)).await,
            Message::RenewCertificate(_) => {
                self.context.renew.notify_one();
                Ok(())
            }
            Message::TrustedAuthorities(trusted) => {
                self.context.trusted_cas.send_replace(trusted);
                Ok(())
            }
            Message::UsageWanted(request) => {
                self.context.uplink.request_usage(request);
                Ok(())
            }
            Message::StorageDrivers(drivers) => {
                self.begin_sync().await?;
                self.work(Work::StorageDrivers(drivers)).await
            }
            Message::StorageNoted(noted) => self.work(Work::StorageNoted(noted)).await,
            Message::NetworkChange(change) => self.network_change(change).await,
            Message::SyncComplete(complete) => self.sync_complete(complete).await,
        }
    }

    async fn set_masters(&mut self, masters: Vec<String>) {
        if self.masters != masters {
            self.masters.clone_from(&masters);
            self.events.send_event(Event::Masters(masters)).await;
        }
    }

    async fn open_stream(&self, open: OpenStream) -> Result<(), SessionError> {
        let dialer = StreamDialer::new(self.master.clone(), &open);
        self.work(Work::OpenStream(open, dialer)).await
    }

    async fn pod_assigned(&mut self, assigned: PodAssigned) -> Result<(), SessionError> {
        self.begin_sync().await?;
        self.record_revision(assigned.revision);
        let pod: Pod = match serde_json::from_slice(&assigned.pod_json) {
            Ok(pod) => pod,
            Err(error) => {
                tracing::error!(%error, "failed to decode pod; leaving it unchanged");
                self.mark_synced(uid_of(&assigned.pod_json));
                return Ok(());
            }
        };
        let uid = pod.metadata.uid.clone().unwrap_or_default();
        self.context.uplink.assigned(&uid, pod.status.as_ref());
        if is_mirror_metadata(&pod.metadata) {
            self.network(NetworkUpdate::PodBack(uid.clone())).await?;
        }
        self.mark_synced(Some(uid));
        let PodAssigned { revision, references, volumes, device_claims, runtime_handler: handler, .. } = assigned;
        let (pod, means_other_nodes) = (Box::new(pod), assigned.means_other_nodes);
        self.work(Work::Pod { revision, pod, references, volumes, device_claims, handler, means_other_nodes }).await
    }

    async fn pod_removed(&mut self, removed: PodRemoved) -> Result<(), SessionError> {
        self.begin_sync().await?;
        self.record_revision(removed.revision);
        self.context.uplink.removed(&removed.uid);
        if let SyncState::Running(pods) = &mut self.sync {
            pods.remove(&removed.uid);
        }
        self.network(NetworkUpdate::PodGone(removed.uid.clone())).await?;
        self.work(Work::PodRemoved(removed)).await
    }

    async fn network_change(&mut self, mut change: NetworkChange) -> Result<(), SessionError> {
        redirect_api_service(&mut change, &self.balancer);
        self.begin_sync().await?;
        self.context.uplink.network_change_received(&change);
        self.network(NetworkUpdate::Change(Box::new(change))).await
    }

    async fn sync_complete(&mut self, complete: SyncComplete) -> Result<(), SessionError> {
        self.begin_sync().await?;
        let SyncState::Running(pods) = std::mem::replace(&mut self.sync, SyncState::Done) else { return Ok(()) };
        self.record_revision(complete.revision);
        self.context.uplink.synced(pods.clone());
        self.context.uplink.sync_progress().received(complete.revision);
        self.work(Work::Synced { revision: complete.revision, pods }).await?;
        self.events.send_event(Event::Synced(self.events.master.clone())).await;
        Ok(())
    }

    /// Starts the initial sync on the first message about the cluster's state.
    async fn begin_sync(&mut self) -> Result<(), SessionError> {
        if matches!(self.sync, SyncState::None) {
            self.sync = SyncState::Running(BTreeSet::new());
            self.context.uplink.sync_progress().begin();
            self.context.uplink.network_snapshot_started();
            self.network(NetworkUpdate::Resync).await?;
        }
        Ok(())
    }

    fn mark_synced(&mut self, uid: Option<String>) {
        if let SyncState::Running(pods) = &mut self.sync {
            pods.extend(uid);
        }
    }

    fn record_revision(&self, revision: u64) {
        self.context.last_revision.fetch_max(revision, Ordering::Relaxed);
    }

    async fn work(&self, work: Work) -> Result<(), SessionError> {
        forward(&self.context.work, work).await
    }

    async fn network(&self, update: NetworkUpdate) -> Result<(), SessionError> {
        forward(&self.context.network, update).await
    }
}

/// Returns how long a master may be silent. The subscribed master is replaced early if another one is alive. Otherwise
/// ending a session gains nothing, since it would only have to be reopened.
fn silence_timeout(interval: HeartbeatInterval, is_subscribed: bool, others_are_alive: bool) -> Duration {
    if is_subscribed && others_are_alive { interval.late_timeout() } else { session::DEAD_TIMEOUT }
}

async fn forward<T>(channel: &mpsc::Sender<T>, item: T) -> Result<(), SessionError> {
    channel.send(item).await.map_err(|_| SessionError::ShuttingDown)
}

/// Extracts the UID of a pod that cannot otherwise be decoded.
fn uid_of(json: &[u8]) -> Option<String> {
    let pod: serde_json::Value = serde_json::from_slice(json).ok()?;
    pod.pointer("/metadata/uid")?.as_str().map(str::to_owned)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_replaceable_subscribed_master_times_out_early() {
        let timeout = |is_subscribed, others_are_alive| {
            silence_timeout(HeartbeatInterval::default(), is_subscribed, others_are_alive)
        };
        assert_eq!(timeout(true, true), session::LATE_TIMEOUT);
        assert_eq!(timeout(true, false), session::DEAD_TIMEOUT, "all masters are silent, or this node is slow");
        assert_eq!(timeout(false, true), session::DEAD_TIMEOUT, "no work comes from this master");
    }
}
