//! Binds claims and volumes to each other, has volumes made for claims that find none, and does with volumes whose claims are gone what
//! their reclaim policy says.
//!
//! ```text
//!  claim  ── claim.rs ──▶ a volume that fits? ──▶ the volume says for whom it is ──▶ the claim says which it has ── bound.rs ──▶ Bound
//!                           │ none
//!                           └─ provision.rs ──▶ a directory of a node (local_path.rs), or whatever somebody outside makes
//!  volume ── volume.rs ──▶ Available, Bound, Released, Failed; removed, if it is ours and is to go
//! ```
//!
//! Either side can be read from the other, so whoever was interrupted goes on from what is there. Which node a claim's volume is made for
//! is the scheduler's choice; for a pod that names its node itself, that one.

mod bound;
mod claim;
mod local_path;
mod provision;
mod volume;

use std::collections::BTreeSet;
use std::time::Duration;

use crate::action::{Action, EventType, ObjectEvent, Outcome};
use crate::controller::{Controller, Key};
use crate::resource::{ObjectRef, Resource};
use crate::time::Moment;
use crate::world::{Entry, Facts, PodFacts, Transition, VolumeFacts, World};

const COMPONENT: &str = "persistentvolume-controller";
/// How often it is told anew why a claim waits: Events live an hour.
const REMINDER: Duration = Duration::from_secs(1800);

pub(crate) fn interest(world: &World, change: &Transition<'_>, keys: &mut BTreeSet<Key>) {
    let mut look_at = |object: &ObjectRef| {
        keys.insert(Key::new(Controller::VolumeBinding, object.clone()));
    };
    let object = change.object;
    match object.resource {
        Resource::CLAIMS => {
            change.after.iter().for_each(|claim| look_at(&claim.reference));
            world.volumes_for(object).for_each(|(volume, _)| look_at(&volume.reference));
        }
        Resource::VOLUMES => {
            change.after.iter().for_each(|volume| look_at(&volume.reference));
            world.claims_of(&object.name).for_each(|claim| look_at(&claim.reference));
            let claims = change.sides().filter_map(|volume| claim_of(volume.facts.volume()?));
            claims.filter(|claim| world.get(claim).is_some()).for_each(|claim| look_at(&claim));
            claims_that_may_take(world, change.after).for_each(|claim| look_at(&claim.reference));
        }
        Resource::PODS => {
            let has_node = |pod: &Entry| node_of(pod).is_some();
            let news = |pod: &&Entry| change.before.is_none_or(|before| has_node(pod) && !has_node(before));
            let pod = change.after.filter(news).and_then(|pod| pod.facts.pod());
            let claims = pod.into_iter().flat_map(PodFacts::claims).map(|name| object.sibling(Resource::CLAIMS, name));
            claims.filter(|claim| is_waiting(world, claim)).for_each(|claim| look_at(&claim));
        }
        Resource::STORAGE_CLASSES => {
            let waiting = [Some(&*object.name), None].into_iter().flat_map(|class| world.waiting_claims(class));
            waiting.for_each(|claim| look_at(&claim.reference));
        }
        Resource::NODES if change.after.is_none() => {
            world.volumes_kept_on(&object.name).for_each(|volume| look_at(&volume.reference));
        }
        _ => {}
    }
}

fn is_waiting(world: &World, claim: &ObjectRef) -> bool {
    world.get(claim).and_then(|claim| claim.facts.claim()).is_some_and(|claim| !claim.is_bound)
}

fn node_of(pod: &Entry) -> Option<&str> {
    pod.facts.pod()?.node.as_deref()
}

/// The claim that a volume is for.
fn claim_of(volume: &VolumeFacts) -> Option<ObjectRef> {
    let claim = volume.claim.as_ref()?;
    Some(ObjectRef::new(Resource::CLAIMS, &claim.namespace, &claim.name))
}

fn claims_that_may_take<'a>(world: &'a World, volume: Option<&'a Entry>) -> impl Iterator<Item = &'a Entry> {
    let volume = volume.filter(|entry| !entry.is_deleting()).and_then(|entry| entry.facts.volume());
    volume.into_iter().flat_map(move |volume| {
        let no_class = Some(None).filter(|_| volume.class.is_empty());
        let classes = [Some(Some(volume.class.as_str())), no_class].into_iter().flatten();
        let waiting = classes.flat_map(move |class| world.waiting_claims(class));
        waiting.filter(move |claim| claim.facts.claim().is_some_and(|claim| volume.is_free_for(claim)))
    })
}

pub(crate) fn reconcile(world: &World, object: &ObjectRef, now: Moment) -> Outcome {
    let Some(entry) = world.get(object) else { return Outcome::default() };
    match &entry.facts {
        Facts::Claim(claim) if claim.is_bound => bound::reconcile(world, entry, claim),
        Facts::Claim(claim) if !entry.is_deleting() => claim::reconcile(world, entry, claim),
        Facts::Volume(volume) => volume::reconcile(world, entry, volume, now),
        _ => Outcome::default(),
    }
}

fn event(entry: &Entry, kind: EventType, reason: &'static str, message: impl Into<String>) -> ObjectEvent {
    entry.event(COMPONENT, kind, reason, message)
}

/// Nothing can be done now. People are told why, from time to time.
fn waiting(entry: &Entry, kind: EventType, reason: &'static str, message: impl Into<String>) -> Outcome {
    Outcome { actions: vec![Action::Emit(event(entry, kind, reason, message))], requeue: Some(REMINDER) }
}

fn patch(entry: &Entry, patch: serde_json::Value) -> Action {
    Action::Patch { target: entry.exactly(), status: false, patch }
}

fn patch_status(entry: &Entry, status: &serde_json::Value) -> Action {
    Action::Patch { target: entry.exactly(), status: true, patch: serde_json::json!({"status": status}) }
}
