//! The task that turns changes of the cluster into messages for the nodes.
//!
//! One task owns the [`Projection`], reads the watch cache's feed of all kinds and answers subscriptions between two changes,
//! so a node gets a whole state and then every later change, with neither gap nor overlap.

use std::cell::OnceCell;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::mpsc;
use tokio::time::Instant;
use xebec_api::kinds::{NODE, PERSISTENT_VOLUME, PERSISTENT_VOLUME_CLAIM, POD, RUNTIME_CLASS, VOLUME_ATTACHMENT};
use xebec_api::pod::Referent;
use xebec_api::storage::{CsiFacts, UNNEEDED};
use xebec_api::{Catalogue, Kind, Object, value};
use xebec_controllers::{ObjectRef, Resource};
use xebec_proto::v1::node_down::Message;
use xebec_proto::v1::{Attachment, ClaimedVolume, Reference, StorageNoted};

use super::hub::Shared;
use super::outbox::Outbox;
use super::projection::{Acknowledged, Lookup, Millis, ObjectChange, Outgoing, Projection, RefKey, To};
use super::sessions::EndpointsAs;
use crate::cache::{Cache, CacheEvent, Expired, Subscription};
use crate::registry::Stored;

/// How long the feed may be out of order before it is tried again.
const RETRY: Duration = Duration::from_millis(100);
/// Changes taken in one turn, before others may run.
const CHANGES_A_TURN: usize = 256;
/// With nothing held back, the task wakes for changes only.
const IDLE: Duration = Duration::from_secs(3600);

/// What sessions ask of the projector.
pub(super) enum Command {
    /// Send the whole state, then changes.
    Subscribe {
        /// The node.
        node: String,
        /// Its session.
        session: u64,
        /// As what the agent takes changes of endpoints.
        endpoints: EndpointsAs,
    },
    /// A Node's status says which volumes are in use as of this generation. Its agent is told so behind all that has changed until now.
    StorageNoted {
        /// The way to the agent.
        outbox: Outbox,
        /// The generation.
        generation: u64,
    },
}

pub(super) struct Projector {
    shared: Arc<Shared>,
    projection: Projection,
    started: Instant,
}

impl Projector {
    pub(super) fn new(shared: Arc<Shared>) -> Projector {
        Projector { shared, projection: Projection::default(), started: Instant::now() }
    }

    /// Runs until the hub stops. When the feed has lost changes, everything is built anew and the agents subscribe again.
    pub(super) async fn run(mut self, mut commands: mpsc::Receiver<Command>) {
        loop {
            if let Ok(feed) = self.shared.registry.cache().subscribe_all(None)
                && self.follow(feed, &mut commands).await.is_ok()
            {
                return;
            }
            tracing::info!("the feed of changes starts again; all nodes get their whole state");
            self.projection = Projection::default();
            self.shared.sessions.cut_subscribed();
            tokio::time::sleep(RETRY).await;
        }
    }

    /// Ends well when nobody can ask for anything any more.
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

    /// Takes in what is there already, so that what is held back is looked at once for many changes.
    fn drain(&mut self, feed: &mut Subscription) -> Result<(), Expired> {
        for _ in 1..CHANGES_A_TURN {
            let Some(event) = feed.try_next()? else { break };
            self.event(&event);
        }
        Ok(())
    }

    /// Takes in all that is there.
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
        endpoints: EndpointsAs,
    ) -> Result<(), Expired> {
        self.catch_up(feed)?;
        self.projection.advance(feed.revision());
        let Some(outbox) = self.shared.sessions.subscribe(node, session, endpoints) else { return Ok(()) };
        outbox.send(self.projection.sync(node, &Content(self.shared.registry.cache())));
        Ok(())
    }

    fn initial(&mut self, catalogue: &Catalogue, stored: &Stored) {
        let meta = stored.object.meta();
        let Some(kind) = catalogue.find_api_version(&meta.api_version, &meta.kind) else { return };
        let Some(change) = change(kind, stored, Some(stored), stored.revision) else { return };
        let now = self.now();
        // Nobody is subscribed to a projection that is being built.
        drop(self.projection.apply(&change, now, &Content(self.shared.registry.cache())));
    }

    fn event(&mut self, event: &CacheEvent) {
        let Some(change) = read(event) else { return };
        let now = self.now();
        let outgoing = self.projection.apply(&change, now, &Content(self.shared.registry.cache()));
        if change.object.resource == Resource::NODES {
            self.node_changed(&change);
        }
        self.send(outgoing);
    }

    fn node_changed(&self, change: &ObjectChange) {
        self.shared.sessions.node_changed(&change.object.name);
        if change.current.is_none() {
            // Its certificate is good no longer; neither is a session that began with it.
            self.shared.sessions.cut(&change.object.name);
            self.shared.liveness.forget(&change.object.name);
        }
    }

    fn release(&mut self) {
        let acknowledged = Acknowledgements { shared: &self.shared, generation: OnceCell::new() };
        let now = self.now();
        let outgoing = self.projection.release(now, &acknowledged, &Content(self.shared.registry.cache()));
        self.send(outgoing);
    }

    fn send(&self, outgoing: Vec<Outgoing>) {
        let mut batches: Vec<(To, Vec<Message>)> = Vec::new();
        for Outgoing { to, message } in outgoing {
            match batches.last_mut() {
                Some((last, batch)) if *last == to => batch.push(message),
                _ => batches.push((to, vec![message])),
            }
        }
        for (to, batch) in batches {
            match to {
                To::One(node) => self.shared.sessions.tell_one(&node, batch),
                To::All => {
                    let whole = |message: &Message| self.projection.without_endpoints_change(message);
                    self.shared.sessions.tell_subscribed(batch.into(), whole);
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
            None => Instant::now() + IDLE,
        }
    }
}

/// What the projection takes.
const TAKEN: [Resource; 13] = [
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

/// What policies are about, beside pods.
const TAKEN_FOR_POLICIES: [Resource; 3] =
    [Resource::NAMESPACES, Resource::NETWORK_POLICIES, Resource::CLUSTER_POLICIES];

fn read(event: &CacheEvent) -> Option<ObjectChange> {
    let shown = event.current().or(event.previous())?;
    change(event.kind, shown, event.current(), event.revision)
}

/// `shown` is the object as it is, or was; none where the projection does not take its kind.
fn change(kind: &'static Kind, shown: &Stored, current: Option<&Stored>, revision: u64) -> Option<ObjectChange> {
    let is_taken = |resource: &Resource| TAKEN.contains(resource) || TAKEN_FOR_POLICIES.contains(resource);
    let resource = Some(Resource::from(kind)).filter(is_taken)?;
    let meta = shown.object.meta();
    let object = ObjectRef::new(resource, meta.namespace.as_deref().unwrap_or_default(), &meta.name);
    Some(ObjectChange { object, current: current.cloned(), revision })
}

/// ConfigMaps, Secrets and claims as the cache has them. It may be ahead of the feed; the change itself follows then.
struct Content<'a>(&'a Cache);

impl Lookup for Content<'_> {
    fn reference(&self, key: &RefKey) -> Option<(u64, Bytes)> {
        let kind = xebec_api::find_kind("", "v1", key.kind.kind())?;
        let stored = self.0.get(kind, Some(&key.namespace), &key.name)?;
        Some((stored.revision, stored.to_json()))
    }

    fn node(&self, name: &str) -> Option<Object> {
        Some(self.0.get(&NODE, None, name)?.object)
    }

    fn handler(&self, class: &str) -> Option<String> {
        let class = self.0.get(&RUNTIME_CLASS, None, class)?.object.to_value();
        value::text(&class, "/handler").map(str::to_owned)
    }

    fn volume(&self, node_name: &str, claim: &RefKey) -> Option<ClaimedVolume> {
        let found = self.0.get(&PERSISTENT_VOLUME_CLAIM, Some(&claim.namespace), &claim.name)?.object;
        let asked = found.claim().filter(|claim| claim.is_bound)?;
        let name = asked.volume.as_deref()?;
        let volume = self.0.get(&PERSISTENT_VOLUME, None, name)?;
        let facts = volume.object.volume()?;
        facts.claim.as_ref().filter(|claim| claim.uid == found.meta().uid)?;
        let node = self.node(node_name)?;
        let refusal = if facts.can_be_had_from(node.meta()) {
            String::new()
        } else {
            format!("MountVolume.NodeAffinity check failed for volume \"{name}\" : no matching NodeSelectorTerms")
        };
        let owner = found.meta().controller().filter(|owner| owner.is(&POD));
        Some(ClaimedVolume {
            claim: claim.name.clone(),
            volume_json: volume.to_json(),
            refusal,
            owner_uid: owner.map(|owner| owner.uid.clone()).unwrap_or_default(),
            grows: asked.grows_on_node && facts.csi.is_some(),
            secrets: facts.csi.iter().flat_map(|csi| self.secrets(csi)).collect(),
            attachment: facts.csi.as_ref().and_then(|csi| self.attachment(&csi.attachment(node_name))),
        })
    }
}

impl Content<'_> {
    /// The Secrets that a storage driver needs on nodes.
    fn secrets(&self, csi: &CsiFacts) -> Vec<Reference> {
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

    /// What has come of attaching a volume. One that may be detached any moment counts as detached.
    fn attachment(&self, name: &str) -> Option<Attachment> {
        let stored = self.0.get(&VOLUME_ATTACHMENT, None, name)?.object;
        let is_leaving = stored.meta().deletion_timestamp.is_some() || stored.meta().annotations.contains_key(UNNEEDED);
        let facts = stored.attachment()?;
        let is_full = facts.error_code == Some(tonic::Code::ResourceExhausted as i32);
        Some(Attachment {
            attached: facts.is_attached && !is_leaving,
            metadata: facts.metadata.clone(),
            exhausted: !facts.is_attached && !is_leaving && is_full,
        })
    }
}

/// Looked up once for all that is held back, and only if anything is.
struct Acknowledgements<'a> {
    shared: &'a Shared,
    generation: OnceCell<u64>,
}

impl Acknowledged for Acknowledgements<'_> {
    fn by_all(&self, generation: u64) -> bool {
        *self.generation.get_or_init(|| self.shared.liveness.applied_by_all()) >= generation
    }
}
