//! The ConfigMaps and Secrets that a pod names, and their contents as the masters sent them; the ClusterTrustBundles that it shows; the
//! volumes of its claims; its tokens and certificates; the devices that it claims; and the handler of its RuntimeClass.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::api::core::v1::{ConfigMap, Container, Pod, PodSpec, Secret};
use xebec_api::pod::{Reference, Referent, references};
use xebec_api::storage::own_drivers;
use xebec_api::trust_bundle::means;

use crate::certificates::Certificates;
use crate::device_claims::DeviceClaim;
use crate::tokens::Tokens;
use crate::trust_bundles::TrustBundles;
use crate::volumes::ClaimedVolume;

/// What kind of object a pod refers to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ReferenceKind {
    /// A ConfigMap.
    ConfigMap,
    /// A Secret.
    Secret,
}

impl ReferenceKind {
    /// The kind's name, lower case, as messages use it.
    pub fn word(self) -> &'static str {
        match self {
            ReferenceKind::ConfigMap => "configmap",
            ReferenceKind::Secret => "secret",
        }
    }
}

/// Names one object in the pod's own namespace.
pub type ReferenceKey = (ReferenceKind, String);

/// The contents of the objects a pod refers to; those that do not exist are absent.
#[derive(Clone, Default, PartialEq)]
pub struct References {
    items: BTreeMap<ReferenceKey, BTreeMap<String, Vec<u8>>>,
    secret_uids: BTreeMap<String, String>,
    claimed: BTreeMap<String, ClaimedVolume>,
    device_claims: BTreeMap<String, DeviceClaim>,
    tokens: Tokens,
    certificates: Certificates,
    trust_bundles: TrustBundles,
    handler: Option<String>,
    /// The masters have found that the pod's node selector or affinity does not mean this node.
    pub means_other_nodes: bool,
    /// No master has sent the pod since the agent started: what is absent here is unknown, not missing.
    is_pending: bool,
}

impl References {
    /// Those of a pod that the agent has adopted, until a master sends it.
    pub fn pending() -> References {
        References { is_pending: true, ..References::default() }
    }

    /// Whether the pod's volumes cannot be created or updated yet, because their sources are unknown.
    pub fn are_awaited(&self, pod: &Pod) -> bool {
        if !self.is_pending {
            return false;
        }
        let volumes = pod.spec.as_ref().and_then(|spec| spec.volumes.clone());
        let name = pod.metadata.name.as_deref().unwrap_or_default();
        let named = references::of(name, &PodSpec { volumes, ..PodSpec::default() });
        named.iter().any(|one| one.to != Referent::ServiceAccount)
    }

    /// The same for the environment of a container. An optional variable would silently be left out.
    pub fn are_awaited_by(&self, container: &Container) -> bool {
        let alone = || PodSpec { containers: vec![container.clone()], ..PodSpec::default() };
        self.is_pending && references::of("", &alone()).iter().any(|one| one.to != Referent::ServiceAccount)
    }

    /// Sets a ConfigMap's contents.
    pub fn put_config_map(&mut self, name: &str, object: &ConfigMap) {
        let text = object.data.iter().flatten().map(|(key, value)| (key.clone(), value.clone().into_bytes()));
        let binary = object.binary_data.iter().flatten().map(|(key, value)| (key.clone(), value.0.clone()));
        self.items.insert((ReferenceKind::ConfigMap, name.to_owned()), text.chain(binary).collect());
    }

    /// Sets a Secret's contents.
    pub fn put_secret(&mut self, name: &str, object: &Secret) {
        let text = object.string_data.iter().flatten().map(|(key, value)| (key.clone(), value.clone().into_bytes()));
        let data = object.data.iter().flatten().map(|(key, value)| (key.clone(), value.0.clone()));
        self.items.insert((ReferenceKind::Secret, name.to_owned()), data.chain(text).collect());
        self.secret_uids.insert(name.to_owned(), object.metadata.uid.clone().unwrap_or_default());
    }

    /// The UID of a Secret, which stays when its contents change.
    pub fn secret_uid(&self, name: &str) -> &str {
        self.secret_uids.get(name).map(String::as_str).unwrap_or_default()
    }

    /// The same contents, with these tokens.
    #[must_use]
    pub fn with_tokens(&self, tokens: Tokens) -> References {
        References { tokens, ..self.clone() }
    }

    /// The same contents, with these certificates.
    #[must_use]
    pub fn with_certificates(&self, certificates: Certificates) -> References {
        References { certificates, ..self.clone() }
    }

    /// The pod's certificates.
    pub fn certificates(&self) -> &Certificates {
        &self.certificates
    }

    /// Sets the volume of a claim. One that the node serves itself becomes that of a storage driver.
    pub fn put_claimed(&mut self, claim: &str, mut volume: ClaimedVolume) {
        own_drivers::translate(&mut volume.volume);
        self.claimed.insert(claim.to_owned(), volume);
    }

    /// The volume of a claim, if it has one.
    pub fn claimed(&self, claim: &str) -> Option<&ClaimedVolume> {
        self.claimed.get(claim)
    }

    /// Sets what is known of a ResourceClaim.
    pub fn put_device_claim(&mut self, name: &str, claim: DeviceClaim) {
        self.device_claims.insert(name.to_owned(), claim);
    }

    /// A ResourceClaim that the pod has, if it exists.
    pub fn device_claim(&self, name: &str) -> Option<&DeviceClaim> {
        self.device_claims.get(name)
    }

    /// Sets the handler that the pod's RuntimeClass names.
    pub fn set_handler(&mut self, handler: Option<String>) {
        self.handler = handler;
    }

    /// The handler that the pod's RuntimeClass names, if there is such a class.
    pub fn handler(&self) -> Option<&str> {
        self.handler.as_deref()
    }

    /// The tokens of the pod's account.
    pub fn tokens(&self) -> &Tokens {
        &self.tokens
    }

    /// Sets a ClusterTrustBundle, as JSON; without any it does not exist.
    pub fn put_trust_bundle(&mut self, name: &str, json: &[u8]) {
        self.trust_bundles.put(name, json);
    }

    /// The ClusterTrustBundles that the pod shows, and those among which it chooses.
    pub fn trust_bundles(&self) -> &TrustBundles {
        &self.trust_bundles
    }

    /// Notes that an object does not exist.
    pub fn remove(&mut self, kind: ReferenceKind, name: &str) {
        self.items.remove(&(kind, name.to_owned()));
        if kind == ReferenceKind::Secret {
            self.secret_uids.remove(name);
        }
    }

    /// An object's contents by key, if it exists.
    pub fn get(&self, kind: ReferenceKind, name: &str) -> Option<&BTreeMap<String, Vec<u8>>> {
        self.items.get(&(kind, name.to_owned()))
    }
}

impl std::fmt::Debug for References {
    /// Keys only: the values may be secret.
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_set().entries(self.items.keys()).finish()
    }
}

/// Every ConfigMap and Secret that the pod names.
pub fn named_by(pod: &Pod) -> BTreeSet<ReferenceKey> {
    let content = |one: Reference| match one.to {
        Referent::ConfigMap => Some((ReferenceKind::ConfigMap, one.name.into())),
        Referent::Secret => Some((ReferenceKind::Secret, one.name.into())),
        Referent::ServiceAccount | Referent::Claim | Referent::DeviceClaim | Referent::TrustBundle => None,
    };
    all(pod).into_iter().filter_map(content).collect()
}

/// Whether the pod shows a ClusterTrustBundle of this name, or chooses among such.
pub fn may_show(pod: &Pod, bundle: &str) -> bool {
    all(pod).iter().any(|one| one.to == Referent::TrustBundle && means(&one.name, bundle))
}

fn all(pod: &Pod) -> BTreeSet<Reference> {
    let (name, spec) = (pod.metadata.name.as_deref().unwrap_or_default(), pod.spec.as_ref());
    spec.map(|spec| references::of(name, spec)).unwrap_or_default()
}
