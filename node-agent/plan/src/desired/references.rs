//! The objects that a pod depends on, as sent by the control plane: ConfigMaps, Secrets, ClusterTrustBundles, the
//! volumes of its claims, its tokens and certificates, its ResourceClaims, and the handler of its RuntimeClass.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::api::core::v1::{ConfigMap, Container, Pod, PodSpec, Secret};
use xebec_model::certificates::trust_bundle::selects;
use xebec_model::pod::{Reference, Referent, references};
use xebec_model::storage::builtin_drivers;

use crate::desired::certificates::Certificates;
use crate::desired::claimed_volume::ClaimedVolume;
use crate::desired::device_claim::DeviceClaim;
use crate::desired::tokens::Tokens;
use crate::desired::trust_bundles::TrustBundles;

/// The kind of an object that a pod references.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ReferenceKind {
    ConfigMap,
    Secret,
}

impl ReferenceKind {
    /// Returns the lower-case name used in messages.
    pub fn as_str(self) -> &'static str {
        match self {
            ReferenceKind::ConfigMap => "configmap",
            ReferenceKind::Secret => "secret",
        }
    }
}

/// Identifies an object in the pod's namespace.
pub type ReferenceKey = (ReferenceKind, String);

/// The contents of the objects that a pod references. Objects that do not exist have no entry.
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
    settled_volumes: BTreeSet<String>,
    /// Whether the control plane found that the pod's node selector or affinity does not match this node.
    pub means_other_nodes: bool,
    /// Whether the pod has not been received since the agent started, so that absent objects are unknown rather than
    /// missing.
    is_pending: bool,
}

impl References {
    /// Returns the references of an adopted pod that the control plane has not sent yet.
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
        named.iter().any(|reference| reference.to != Referent::ServiceAccount)
    }

    /// Like `are_awaited`, for a container's environment. Without waiting, an optional variable would silently be
    /// omitted.
    pub fn are_awaited_by(&self, container: &Container) -> bool {
        let single_container = || PodSpec { containers: vec![container.clone()], ..PodSpec::default() };
        self.is_pending
            && references::of("", &single_container()).iter().any(|reference| reference.to != Referent::ServiceAccount)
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

    /// Returns the UID of a Secret, which is stable when its contents change.
    pub fn secret_uid(&self, name: &str) -> &str {
        self.secret_uids.get(name).map(String::as_str).unwrap_or_default()
    }

    /// Returns a copy with these tokens.
    #[must_use]
    pub fn with_tokens(&self, tokens: Tokens) -> References {
        References { tokens, ..self.clone() }
    }

    /// Returns a copy with these certificates.
    #[must_use]
    pub fn with_certificates(&self, certificates: Certificates) -> References {
        References { certificates, ..self.clone() }
    }

    pub fn certificates(&self) -> &Certificates {
        &self.certificates
    }

    /// Sets the volume of a claim. A volume type that the node serves itself is translated to a CSI volume.
    pub fn put_claimed(&mut self, claim: &str, mut volume: ClaimedVolume) {
        builtin_drivers::translate(&mut volume.volume);
        self.claimed.insert(claim.to_owned(), volume);
    }

    /// Returns the volume of a claim, if it has one.
    pub fn claimed(&self, claim: &str) -> Option<&ClaimedVolume> {
        self.claimed.get(claim)
    }

    /// Names the pod's volumes whose files must keep their group.
    pub fn set_settled_volumes(&mut self, names: BTreeSet<String>) {
        self.settled_volumes = names;
    }

    pub(crate) fn is_settled(&self, volume: &str) -> bool {
        self.settled_volumes.contains(volume)
    }

    pub(crate) fn is_pending(&self) -> bool {
        self.is_pending
    }

    /// Sets a ResourceClaim.
    pub fn put_device_claim(&mut self, name: &str, claim: DeviceClaim) {
        self.device_claims.insert(name.to_owned(), claim);
    }

    /// Returns one of the pod's ResourceClaims, if it exists.
    pub fn device_claim(&self, name: &str) -> Option<&DeviceClaim> {
        self.device_claims.get(name)
    }

    /// Sets the handler of the pod's RuntimeClass.
    pub fn set_handler(&mut self, handler: Option<String>) {
        self.handler = handler;
    }

    /// Returns the handler of the pod's RuntimeClass, if the class exists.
    pub fn handler(&self) -> Option<&str> {
        self.handler.as_deref()
    }

    /// Returns the pod's service account tokens.
    pub fn tokens(&self) -> &Tokens {
        &self.tokens
    }

    /// Sets a ClusterTrustBundle from JSON. Empty input means that it does not exist.
    pub fn put_trust_bundle(&mut self, name: &str, json: &[u8]) {
        self.trust_bundles.put(name, json);
    }

    /// Returns the ClusterTrustBundles that the pod projects or selects from.
    pub fn trust_bundles(&self) -> &TrustBundles {
        &self.trust_bundles
    }

    /// Records that an object does not exist.
    pub fn remove(&mut self, kind: ReferenceKind, name: &str) {
        self.items.remove(&(kind, name.to_owned()));
        if kind == ReferenceKind::Secret {
            self.secret_uids.remove(name);
        }
    }

    /// Returns an object's data by key, if the object exists.
    pub fn get(&self, kind: ReferenceKind, name: &str) -> Option<&BTreeMap<String, Vec<u8>>> {
        self.items.get(&(kind, name.to_owned()))
    }
}

impl std::fmt::Debug for References {
    /// Prints only the keys, because the values may be secret.
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_set().entries(self.items.keys()).finish()
    }
}

/// Returns every ConfigMap and Secret that the pod references.
pub fn named_by(pod: &Pod) -> BTreeSet<ReferenceKey> {
    let content = |reference: Reference| match reference.to {
        Referent::ConfigMap => Some((ReferenceKind::ConfigMap, reference.name.into())),
        Referent::Secret => Some((ReferenceKind::Secret, reference.name.into())),
        Referent::ServiceAccount | Referent::Claim | Referent::DeviceClaim | Referent::TrustBundle => None,
    };
    all(pod).into_iter().filter_map(content).collect()
}

/// Whether the pod projects the ClusterTrustBundle with this name, or may select it.
pub fn may_project(pod: &Pod, bundle: &str) -> bool {
    all(pod).iter().any(|reference| reference.to == Referent::TrustBundle && selects(&reference.name, bundle))
}

fn all(pod: &Pod) -> BTreeSet<Reference> {
    let (name, spec) = (pod.metadata.name.as_deref().unwrap_or_default(), pod.spec.as_ref());
    spec.map(|spec| references::of(name, spec)).unwrap_or_default()
}
