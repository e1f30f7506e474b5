//! What an autoscaler scales: any object with a `scale`.

use xebec_api::value::{number, text};
use xebec_api::{Kind, LabelSelector, Subresource, scale};

use super::Autoscaler;
use crate::resource::Resource;
use crate::world::{Entry, World};

pub(super) struct Target<'a> {
    pub(super) entry: &'a Entry,
    /// As many as are asked for.
    pub(super) replicas: i64,
    pub(super) selector: LabelSelector,
}

impl<'a> Target<'a> {
    /// Finds it, or says why not.
    pub(super) fn find(autoscaler: &Autoscaler<'a>) -> Result<Self, String> {
        let reference = &autoscaler.spec.scale_target_ref;
        let version = reference.api_version.as_deref().unwrap_or_default();
        // Whoever names no version means the one kind of this name that there is.
        let group = version.split_once('/').map_or("", |(group, _)| group);
        let is_meant = |kind: &&Kind| kind.kind == reference.kind && (version.is_empty() || kind.group == group);
        let world: &'a World = autoscaler.world;
        let kind = world.catalogue().kept().find(is_meant);
        let kind = kind.ok_or_else(|| format!("no matches for kind {:?} in version {version:?}", reference.kind))?;
        let name = autoscaler.entry.reference.sibling(Resource::from(kind), &reference.name);
        let missing = || format!("{} {:?} not found", kind.resource(), reference.name);
        let entry = world.get(&name).ok_or_else(missing)?;
        if !kind.has(Subresource::Scale) {
            return Err(format!("{} {:?} has no scale", kind.resource(), reference.name));
        }
        let scale = scale::read(kind, &entry.object.to_value());
        let selector = text(&scale, "/status/selector").unwrap_or_default();
        let selector = LabelSelector::parse(selector).ok().filter(|selector| !selector.is_everything());
        let selector = selector.ok_or_else(|| format!("the scale of {name} has no selector of pods"))?;
        Ok(Self { entry, replicas: number(&scale, "/spec/replicas").unwrap_or(0), selector })
    }

    /// Its pods, but for those that are about to go or have ended.
    pub(super) fn pods(&self, world: &'a World) -> Vec<&'a Entry> {
        let mut pods = world.pods_selected(&self.entry.reference.namespace, &self.selector);
        pods.retain(|pod| !pod.is_deleting() && pod.facts.pod().is_some_and(|facts| !facts.phase.is_final()));
        pods
    }

    /// How many of them are ready.
    pub(super) fn ready(&self, world: &'a World) -> i128 {
        let is_ready = |pod: &&Entry| pod.facts.pod().is_some_and(|facts| facts.ready);
        self.pods(world).into_iter().filter(is_ready).count() as i128
    }
}
