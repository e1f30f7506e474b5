//! Finds local-path volumes, their claims and their pods in the cache.

use std::sync::Arc;

use tonic::Status;
use xebec_apiserver::cache::{Cache, Stored};
use xebec_apiserver::registry::Target;
use xebec_kinds::kinds::{PERSISTENT_VOLUME, PERSISTENT_VOLUME_CLAIM, POD};
use xebec_model::Object;
use xebec_model::pod::Phase;
use xebec_model::provisioning::local_volume::ENFORCE_SIZE;
use xebec_model::storage::{ClaimRef, USED, VolumeInfo};
use xebec_model::value::text;
use xebec_proto::v1::VolumeDirectory;

/// Volume annotation: the node that held the data before the last move or restore.
pub(super) const PREVIOUS_NODE: &str = "xebec.dev/previous-node";

/// A local-path volume that has, or had, a claim.
#[derive(Clone)]
pub(super) struct LocalVolume {
    pub(super) stored: Stored,
    pub(super) info: Arc<VolumeInfo>,
    pub(super) claim: ClaimRef,
    pub(super) node: String,
}

pub(super) fn find_claim(cache: &Cache, namespace: &str, name: &str) -> Result<Stored, Status> {
    let found = cache.get(&PERSISTENT_VOLUME_CLAIM, Some(namespace), name);
    found.ok_or_else(|| Status::not_found(format!("claim {name:?} not found in namespace {namespace}")))
}

/// Returns the pods that use a claim, or wait for it, and have not finished.
pub(super) fn pods_of(cache: &Cache, namespace: &str, claims: &[&str]) -> Vec<Object> {
    let is_user = |pod: &Object| {
        pod.pod().is_some_and(|pod| {
            !matches!(pod.phase, Phase::Succeeded | Phase::Failed) && pod.claims().any(|name| claims.contains(&name))
        })
    };
    cache.list(&POD, Some(namespace)).into_iter().map(|pod| pod.object).filter(is_user).collect()
}

impl LocalVolume {
    pub(super) fn new(stored: Stored) -> Option<LocalVolume> {
        let info = stored.object.volume()?.clone();
        Some(LocalVolume { node: info.kept_on.clone()?, claim: info.claim.clone()?, info, stored })
    }

    pub(super) fn all(cache: &Cache) -> impl Iterator<Item = LocalVolume> + use<> {
        cache.list(&PERSISTENT_VOLUME, None).into_iter().filter_map(LocalVolume::new)
    }

    pub(super) fn of_claim(cache: &Cache, namespace: &str, name: &str) -> Result<LocalVolume, Status> {
        let claim = find_claim(cache, namespace, name)?.object;
        let volume = claim.claim().and_then(|info| cache.get(&PERSISTENT_VOLUME, None, info.volume.as_deref()?));
        // A claim can name anybody's volume.
        let is_own = |volume: &Stored| {
            volume.object.volume().and_then(|info| info.claim.as_ref()).is_some_and(|own| own.uid == claim.meta().uid)
        };
        let refusal = |problem| Status::failed_precondition(format!("claim {name} {problem}"));
        let volume = volume.filter(is_own).ok_or_else(|| refusal("is not bound to a volume"))?;
        LocalVolume::new(volume).ok_or_else(|| refusal("has no local-path volume; use the tools of its storage"))
    }

    /// Returns the local-path volumes of these pods, with duplicates.
    pub(super) fn of_pods(cache: &Cache, namespace: &str, pods: &[Object]) -> Vec<LocalVolume> {
        let claims = pods.iter().filter_map(Object::pod).flat_map(|pod| pod.claims());
        claims.filter_map(|claim| LocalVolume::of_claim(cache, namespace, claim).ok()).collect()
    }

    /// Returns `None` if the claim was deleted.
    pub(super) fn stored_claim(&self, cache: &Cache) -> Option<Stored> {
        let found = cache.get(&PERSISTENT_VOLUME_CLAIM, Some(&self.claim.namespace), &self.claim.name);
        found.filter(|claim| claim.object.meta().uid == self.claim.uid)
    }

    pub(super) fn name(&self) -> &str {
        &self.stored.object.meta().name
    }

    pub(super) fn annotation(&self, name: &str) -> Option<&str> {
        self.stored.object.meta().annotations.get(name).map(String::as_str)
    }

    pub(super) fn was_used(&self) -> bool {
        self.annotation(USED) != Some("false")
    }

    pub(super) fn size_bytes(&self) -> u64 {
        self.info.size.value().unsigned_abs()
    }

    pub(super) fn target(&self) -> Target {
        Target::new(&PERSISTENT_VOLUME, None, self.name())
    }

    /// Returns the volume as a node is to see it. On another node than its own, its path means nothing.
    pub(super) fn directory_on(&self, node: &str) -> VolumeDirectory {
        let path = text(&self.stored.to_value(), "/spec/local/path").filter(|_| node == self.node).map(str::to_owned);
        let limit_bytes = if self.annotation(ENFORCE_SIZE) == Some("true") { self.size_bytes() } else { 0 };
        VolumeDirectory { name: self.name().to_owned(), path: path.unwrap_or_default(), limit_bytes }
    }
}
