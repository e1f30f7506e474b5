//! The task that turns cluster changes into messages for the nodes.
//!
//! One task owns the [`Projection`], reads the watch cache's feed of all kinds, and handles subscriptions between two
//! changes. A node therefore gets a full sync and then every later change, without gap or overlap.

use std::cell::OnceCell;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::mpsc;
use tokio::time::Instant;
use xebec_apiserver::cache::{Cache, CacheEvent, Expired, Subscription};
use xebec_apiserver::registry::Stored;
use xebec_controllers::{ObjectRef, Resource};
use xebec_kinds::kinds::{NODE, PERSISTENT_VOLUME, PERSISTENT_VOLUME_CLAIM, POD, RUNTIME_CLASS, VOLUME_ATTACHMENT};
use xebec_kinds::{Catalogue, Kind};
use xebec_model::pod::Referent;
use xebec_model::storage::{CsiVolumeInfo, UNNEEDED};
use xebec_model::{Object, value};
use xebec_proto::v1::node_down::Message;
use xebec_proto::v1::{Attachment, ClaimedVolume, Reference, StorageNoted};

use super::hub::HubState;
use super::outbox::Outbox;
use super::projection::{Acknowledged, Lookup, Millis, ObjectChange, Outgoing, Projection, Recipient, RefKey};
use super::sessions::{EndpointsFormat, Sessions};

/// Delay before resubscribing after the feed has failed.
const RETRY_DELAY: Duration = Duration::from_millis(100);
/// Maximum number of changes processed in one go, before other work can run.
const MAX_CHANGES_PER_BATCH: usize = 256;
/// Sleep time when no message is delayed, so that in effect only changes wake the task.
const IDLE_SLEEP: Duration = Duration::from_secs(3600);

/// Requests from sessions to the projector.
pub(super) enum Command {
    /// Sends the full state, and then changes.
    Subscribe {
        node: String,
        session: u64,
        /// The format in which the agent accepts endpoint changes.
        endpoints: EndpointsFormat,
    },
    /// The Node's status now lists the volumes in use as of this generation. The acknowledgement is sent to the agent
    /// after all changes up to now.
    StorageNoted { outbox: Outbox, generation: u64 },
}

pub(super) struct Projector {
    shared: Arc<HubState>,
    projection: Projection,
    started: Instant,
}

impl Projector {
    pub(super) fn new(shared: Arc<HubState>) -> Projector {
        Projector { shared, projection: Projection::default(), started: Instant::now() }
    }

    /// Runs until the hub stops. If the feed has lost changes, the projection is rebuilt and the agents resubscribe.
    pub(super) async fn run(mut self, mut commands: mpsc::Receiver<Command>) {
        loop {
            if let Ok(feed) = self.shared.registry.cache().subscribe_all(None)
                && self.follow(feed, &mut commands).await.is_ok()
            {
                return;
            }
            tracing::info!("restarting the change feed; all nodes will get a full sync");
            self.projection = Projection::default();
            self.shared.sessions.close_subscribed();
            tokio::time::sleep(RETRY_DELAY).await;
        }
    }

    /// Returns `Ok` when the command channel is closed.
    async fn follow(&mut self, mut feed: Subscription, commands: &mut mpsc::Receiver<Command>) -> Result<(), Expired> {
        let catalogue = self.shared.registry.cache().catalogue();
        for stored in feed.initial() {
            self.initial(&catalogue, &stored);
        }
        self.projection.advance(feed.revision());
        loop {
            let wake = self.next_wake();
            tokio::select! {
                event = feed.next() => {
                    self.event(&*event?);
                    self.drain(&mut feed)?;
                }
                command = commands.recv() => match command {
                    Some(Command::Subscribe { node, session, endpoints }) => {
                        self.subscribe(&mut feed, &node, session, endpoints)?;
                    }
                    Some(Command::StorageNoted { outbox, generation }) => {
                        self.catch_up(&mut feed)?;
                        outbox.send(vec![Message::StorageNoted(StorageNoted { generation })]);
                    }
                    None => return Ok(()),
                },
                () = self.shared.liveness.more_applied() => {}
                () = tokio::time::sleep_until(wake) => {}
            }
            self.release();
        }
    }

    /// Processes changes that are already queued, so that delayed messages are checked once for many changes.
    fn drain(&mut self, feed: &mut Subscription) -> Result<(), Expired> {
        for _ in 1..MAX_CHANGES_PER_BATCH {
            let Some(event) = feed.try_next()? else { break };
            self.event(&event);
        }
        Ok(())
    }

    /// Processes all queued changes.
    fn catch_up(&mut self, feed: &mut Subscription) -> Result<(), Expired> {
        while let Some(event) = feed.try_next()? {
            self.event(&event);
        }
        Ok(())
    }

    fn subscribe(
        &mut self,
        feed: &mut Subscription,
        node: &str,
        session: u64,
        endpoints: EndpointsFormat,
    ) -> Result<(), Expired> {
        self.catch_up(feed)?;
        self.projection.advance(feed.revision());
        let Some(outbox) = self.shared.sessions.subscribe(node, session, endpoints) else { return Ok(()) };
        outbox.send(self.projection.sync(node, &CacheLookup::of(&self.shared)));
        Ok(())
    }

    fn initial(&mut self, catalogue: &Catalogue, stored: &Stored) {
        let meta = stored.object.meta();
        let Some(kind) = catalogue.find_api_version(&meta.api_version, &meta.kind) else { return };
        let Some(change) = change(kind, stored, Some(stored), stored.revision) else { return };
        let now = self.now();
        // No node is subscribed while the projection is being built.
        drop(self.projection.apply(&change, now, &CacheLookup::of(&self.shared)));
    }

    fn event(&mut self, event: &CacheEvent) {
        let Some(change) = read(event) else { return };
        let now = self.now();
        let outgoing = self.projection.apply(&change, now, &CacheLookup::of(&self.shared));
        if change.object.resource == Resource::NODES {
            self.node_changed(&change);
        }
        self.send(outgoing);
    }

    fn node_changed(&self, change: &ObjectChange) {
        self.shared.sessions.node_changed(&change.object.name);
        if change.current.is_none() {
            // A deleted node's certificate is no longer valid, and neither is a session that it authenticated.
            self.shared.sessions.close(&change.object.name);
            self.shared.liveness.forget(&change.object.name);
        }
    }

    fn release(&mut self) {
        let acknowledged = Acknowledgements { shared: &self.shared, generation: OnceCell::new() };
        let now = self.now();
        let outgoing = self.projection.release(now, &acknowledged, &CacheLookup::of(&self.shared));
        self.send(outgoing);
    }

    fn send(&self, outgoing: Vec<Outgoing>) {
        let mut batches: Vec<(Recipient, Vec<Message>)> = Vec::new();
        for Outgoing { to, message } in outgoing {
            match batches.last_mut() {
                Some((last, batch)) if *last == to => batch.push(message),
                _ => batches.push((to, vec![message])),
            }
        }
        for (to, batch) in batches {
            match to {
                Recipient::One(node) => self.shared.sessions.send_to_node(&node, batch),
                Recipient::All => {
                    let as_whole_service = |message: &Message| self.projection.without_endpoints_change(message);
                    self.shared.sessions.send_to_subscribed(batch.into(), as_whole_service);
                }
            }
        }
    }

    fn now(&self) -> Millis {
        Millis::try_from(self.started.elapsed().as_millis()).unwrap_or(Millis::MAX)
    }

    fn next_wake(&self) -> Instant {
        match self.projection.next_deadline() {
            Some(millis) => self.started + Duration::from_millis(millis),
            None => Instant::now() + IDLE_SLEEP,
        }
    }
}

/// The resources that the projection processes.
const PROJECTED_RESOURCES: [Resource; 13] = [
    Resource::PODS,
    Resource::CLAIMS,
    Resource::DEVICE_CLAIMS,
    Resource::VOLUMES,
    Resource::ATTACHMENTS,
    Resource::CSI_DRIVERS,
    Resource::CONFIG_MAPS,
    Resource::SECRETS,
    Resource::NODES,
    Resource::SERVICES,
    Resource::ENDPOINT_SLICES,
    Resource::SERVICE_CIDRS,
    Resource::TRUST_BUNDLES,
];

/// Additional resources needed for network policies.
const POLICY_RESOURCES: [Resource; 3] = [Resource::NAMESPACES, Resource::NETWORK_POLICIES, Resource::CLUSTER_POLICIES];

fn read(event: &CacheEvent) -> Option<ObjectChange> {
    let latest = event.current().or(event.previous())?;
    change(event.kind, latest, event.current(), event.revision)
}

/// `latest` is the current object, or the previous one after a deletion. Returns `None` for kinds that the projection
/// ignores.
fn change(kind: &'static Kind, latest: &Stored, current: Option<&Stored>, revision: u64) -> Option<ObjectChange> {
    let is_projected =
        |resource: &Resource| PROJECTED_RESOURCES.contains(resource) || POLICY_RESOURCES.contains(resource);
    let resource = Some(Resource::from(kind)).filter(is_projected)?;
    let meta = latest.object.meta();
    let object = ObjectRef::new(resource, meta.namespace.as_deref().unwrap_or_default(), &meta.name);
    Some(ObjectChange { object, current: current.cloned(), revision })
}

/// Looks up ConfigMaps, Secrets and claims in the cache. The cache may be ahead of the feed; the change itself then
/// follows later.
struct CacheLookup<'a>(&'a Cache, &'a Sessions);

impl Lookup for CacheLookup<'_> {
    fn reference(&self, key: &RefKey) -> Option<(u64, Bytes)> {
        let kind = xebec_kinds::find_kind("", "v1", key.kind.kind())?;
        let stored = self.0.get(kind, Some(&key.namespace), &key.name)?;
        Some((stored.revision, stored.to_json()))
    }

    fn node(&self, name: &str) -> Option<Object> {
        Some(self.0.get(&NODE, None, name)?.object)
    }

    fn is_subscribed(&self, node: &str) -> bool {
        self.1.is_subscribed(node)
    }

    fn handler(&self, class: &str) -> Option<String> {
        let class = self.0.get(&RUNTIME_CLASS, None, class)?.object.to_value();
        value::text(&class, "/handler").map(str::to_owned)
    }

    fn volume(&self, node_name: &str, claim: &RefKey) -> Option<ClaimedVolume> {
        let found = self.0.get(&PERSISTENT_VOLUME_CLAIM, Some(&claim.namespace), &claim.name)?.object;
        let claim_info = found.claim().filter(|claim| claim.is_bound)?;
        let name = claim_info.volume.as_deref()?;
        let volume = self.0.get(&PERSISTENT_VOLUME, None, name)?;
        let info = volume.object.volume()?;
        info.claim.as_ref().filter(|claim| claim.uid == found.meta().uid)?;
        let node = self.node(node_name)?;
        let error = if info.is_in_transfer() {
            format!("volume \"{name}\" is being moved or restored")
        } else if info.is_accessible_from(node.meta()) {
            String::new()
        } else {
            format!("MountVolume.NodeAffinity check failed for volume \"{name}\" : no matching NodeSelectorTerms")
        };
        let owner = found.meta().controller().filter(|owner| owner.is(&POD));
        Some(ClaimedVolume {
            claim: claim.name.clone(),
            volume_json: volume.to_json(),
            refusal: error,
            owner_uid: owner.map(|owner| owner.uid.clone()).unwrap_or_default(),
            grows: claim_info.grows_on_node && info.csi.is_some(),
            secrets: info.csi.iter().flat_map(|csi| self.secrets(csi)).collect(),
            attachment: info.csi.as_ref().and_then(|csi| self.attachment(&csi.attachment(node_name))),
        })
    }
}

impl CacheLookup<'_> {
    fn of(shared: &HubState) -> CacheLookup<'_> {
        CacheLookup(shared.registry.cache(), &shared.sessions)
    }

    /// Returns the Secrets that a CSI driver needs on nodes.
    fn secrets(&self, csi: &CsiVolumeInfo) -> Vec<Reference> {
        let find = |(namespace, name): &(String, String)| {
            let key = RefKey { kind: Referent::Secret, namespace: namespace.clone(), name: name.clone() };
            let (revision, json) = self.reference(&key)?;
            Some(Reference {
                kind: key.kind.kind().to_owned(),
                namespace: key.namespace,
                name: key.name,
                revision,
                json,
            })
        };
        csi.node_secrets.iter().filter_map(find).collect()
    }

    /// Returns the state of a VolumeAttachment. One that may be detached at any time counts as detached.
    fn attachment(&self, name: &str) -> Option<Attachment> {
        let stored = self.0.get(&VOLUME_ATTACHMENT, None, name)?.object;
        let is_detaching =
            stored.meta().deletion_timestamp.is_some() || stored.meta().annotations.contains_key(UNNEEDED);
        let info = stored.attachment()?;
        let is_full = info.error_code == Some(tonic::Code::ResourceExhausted as i32);
        Some(Attachment {
            attached: info.is_attached && !is_detaching,
            metadata: info.metadata.clone(),
            exhausted: !info.is_attached && !is_detaching && is_full,
        })
    }
}

/// Computes the acknowledged generation lazily, once for all held pods.
struct Acknowledgements<'a> {
    shared: &'a HubState,
    generation: OnceCell<u64>,
}

impl Acknowledged for Acknowledgements<'_> {
    fn by_all(&self, generation: u64) -> bool {
        *self.generation.get_or_init(|| self.shared.liveness.applied_by_all()) >= generation
    }
}
