//! The scale target of an autoscaler: any object with a `scale` subresource.

use xebec_model::value::{number, text};
use xebec_model::{KindDescriptor, LabelSelector, Subresource};

use super::Autoscaler;
use crate::resource::Resource;
use crate::state::{ClusterState, Entry};
use crate::workloads::stand_ins;

pub(super) struct ScaleTarget<'a> {
    pub(super) entry: &'a Entry,
    /// The desired replicas in the target's spec.
    pub(super) replicas: i64,
    pub(super) selector: LabelSelector,
}

impl<'a> ScaleTarget<'a> {
    /// Finds the autoscaler's target, or returns an error message.
    pub(super) fn find(autoscaler: &Autoscaler<'a>) -> Result<Self, String> {
        let reference = &autoscaler.spec.scale_target_ref;
        let version = reference.api_version.as_deref().unwrap_or_default();
        // Without an API version, match on the kind's name alone.
        let group = version.split_once('/').map_or("", |(group, _)| group);
        let is_match =
            |kind: &&KindDescriptor| kind.kind == reference.kind && (version.is_empty() || kind.group == group);
        let state: &'a ClusterState = autoscaler.state;
        let kind = state.catalogue().persisted().find(is_match);
        let kind = kind.ok_or_else(|| format!("no matches for kind {:?} in version {version:?}", reference.kind))?;
        let name = autoscaler.entry.reference.sibling(Resource::from(kind), &reference.name);
        let missing = || format!("{} {:?} not found", kind.resource(), reference.name);
        let entry = state.get(&name).ok_or_else(missing)?;
        if !kind.has(Subresource::Scale) {
            return Err(format!("{} {:?} has no scale subresource", kind.resource(), reference.name));
        }
        let scale = state.catalogue().scale(kind, &entry.object.to_value());
        let selector = text(&scale, "/status/selector").unwrap_or_default();
        let selector = LabelSelector::parse(selector).ok().filter(|selector| !selector.is_everything());
        let selector = selector.ok_or_else(|| format!("the scale of {name} has no pod selector"))?;
        Ok(Self { entry, replicas: number(&scale, "/spec/replicas").unwrap_or(0), selector })
    }

    /// Returns the target's pods, except those that are terminating, finished or covered by a stand-in.
    pub(super) fn pods(&self, state: &'a ClusterState) -> Vec<&'a Entry> {
        let mut pods = state.pods_selected(&self.entry.reference.namespace, &self.selector);
        pods.retain(|pod| !pod.is_deleting() && pod.facts.pod().is_some_and(|info| !info.phase.is_final()));
        stand_ins::drop_covered(&mut pods);
        pods
    }

    /// Returns the number of ready pods.
    pub(super) fn ready(&self, state: &'a ClusterState) -> i128 {
        let is_ready = |pod: &&Entry| pod.facts.pod().is_some_and(|info| info.ready);
        self.pods(state).into_iter().filter(is_ready).count() as i128
    }
}
