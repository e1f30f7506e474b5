//! The objects that a pod references. They determine what is sent to its node, what the node may read and waits for,
//! and what is retained for the pod.

use std::collections::BTreeSet;

use k8s_openapi::api::core::v1::{EnvFromSource, EnvVar, PodSpec, Volume};

use crate::certificates::trust_bundle;
use crate::pod_resources::containers;

/// The kinds of objects that pods reference.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Referent {
    ConfigMap,
    Secret,
    /// The pod's ServiceAccount.
    ServiceAccount,
    /// A PersistentVolumeClaim.
    Claim,
    /// A ResourceClaim. Generated claims are only known from the pod's status, so [`of`] does not return any.
    DeviceClaim,
    /// A ClusterTrustBundle, which is cluster-scoped; or all bundles of a signer, given as a name prefix.
    TrustBundle,
}

impl Referent {
    pub fn kind(self) -> &'static str {
        match self {
            Self::ConfigMap => "ConfigMap",
            Self::Secret => "Secret",
            Self::ServiceAccount => "ServiceAccount",
            Self::Claim => "PersistentVolumeClaim",
            Self::DeviceClaim => "ResourceClaim",
            Self::TrustBundle => "ClusterTrustBundle",
        }
    }

    pub fn plural(self) -> &'static str {
        match self {
            Self::ConfigMap => "configmaps",
            Self::Secret => "secrets",
            Self::ServiceAccount => "serviceaccounts",
            Self::Claim => "persistentvolumeclaims",
            Self::DeviceClaim => "resourceclaims",
            Self::TrustBundle => "clustertrustbundles",
        }
    }

    /// Whether it is a ConfigMap or Secret, whose content is sent to the node with the pod.
    pub fn is_content(self) -> bool {
        matches!(self, Self::ConfigMap | Self::Secret)
    }
}

/// A referenced object. It is in the pod's namespace unless its kind is cluster-scoped.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Reference {
    /// The kind of the referenced object.
    pub to: Referent,
    pub name: Box<str>,
}

/// Returns all objects that the named pod references.
pub fn of(pod: &str, spec: &PodSpec) -> BTreeSet<Reference> {
    let mut found = ReferenceSet::default();
    found.add(Referent::ServiceAccount, spec.service_account_name.as_ref());
    found.add(Referent::Secret, spec.image_pull_secrets.iter().flatten().map(|secret| &secret.name));
    spec.volumes.iter().flatten().for_each(|volume| found.volume(pod, volume));
    for container in containers(spec) {
        found.environment(container.env.as_deref(), container.env_from.as_deref());
    }
    for container in spec.ephemeral_containers.iter().flatten() {
        found.environment(container.env.as_deref(), container.env_from.as_deref());
    }
    found.0
}

#[derive(Default)]
struct ReferenceSet(BTreeSet<Reference>);

impl ReferenceSet {
    fn add<'a>(&mut self, to: Referent, names: impl IntoIterator<Item = &'a String>) {
        let names = names.into_iter().filter(|name| !name.is_empty());
        self.0.extend(names.map(|name| Reference { to, name: name.as_str().into() }));
    }

    fn volume(&mut self, pod: &str, volume: &Volume) {
        self.add(Referent::ConfigMap, volume.config_map.iter().map(|source| &source.name));
        self.add(Referent::Secret, volume.secret.iter().filter_map(|source| source.secret_name.as_ref()));
        let csi_secrets = volume.csi.iter().filter_map(|source| source.node_publish_secret_ref.as_ref());
        self.add(Referent::Secret, csi_secrets.map(|secret| &secret.name));
        let flex_secrets = volume.flex_volume.iter().filter_map(|source| source.secret_ref.as_ref());
        let iscsi_secrets = volume.iscsi.iter().filter_map(|source| source.secret_ref.as_ref());
        self.add(Referent::Secret, flex_secrets.chain(iscsi_secrets).map(|secret| &secret.name));
        self.add(Referent::Claim, volume.persistent_volume_claim.iter().map(|source| &source.claim_name));
        // The claim of an ephemeral volume is named after the pod.
        let ephemeral_claim = volume.ephemeral.as_ref().map(|_| format!("{pod}-{}", volume.name));
        self.add(Referent::Claim, ephemeral_claim.as_ref());
        for source in volume.projected.iter().flat_map(|projected| projected.sources.iter().flatten()) {
            self.add(Referent::ConfigMap, source.config_map.iter().map(|source| &source.name));
            self.add(Referent::Secret, source.secret.iter().map(|source| &source.name));
            let bundles = source.cluster_trust_bundle.as_ref().and_then(trust_bundle::selection);
            self.add(Referent::TrustBundle, bundles.as_ref());
        }
    }

    fn environment(&mut self, env: Option<&[EnvVar]>, env_from: Option<&[EnvFromSource]>) {
        for source in env.into_iter().flatten().filter_map(|variable| variable.value_from.as_ref()) {
            self.add(Referent::ConfigMap, source.config_map_key_ref.iter().map(|key| &key.name));
            self.add(Referent::Secret, source.secret_key_ref.iter().map(|key| &key.name));
        }
        for source in env_from.into_iter().flatten() {
            self.add(Referent::ConfigMap, source.config_map_ref.iter().map(|source| &source.name));
            self.add(Referent::Secret, source.secret_ref.iter().map(|source| &source.name));
        }
    }
}

#[cfg(test)]
mod tests {
    use serde::Deserialize;
    use serde_json::json;

    use super::*;

    #[test]
    fn collects_volume_env_pull_secret_and_service_account_references() {
        let spec = json!({
            "serviceAccountName": "till", "imagePullSecrets": [{"name": "pull"}, {"name": ""}],
            "containers": [{"name": "c",
                "env": [{"name": "A", "valueFrom": {"secretKeyRef": {"name": "key", "key": "k"}}}],
                "envFrom": [{"configMapRef": {"name": "whole"}}]}],
            "ephemeralContainers": [{"name": "debug", "envFrom": [{"secretRef": {"name": "debug"}}]}],
            "volumes": [
                {"name": "a", "secret": {"secretName": "key"}},
                {"name": "b", "persistentVolumeClaim": {"claimName": "disk"}},
                {"name": "own", "ephemeral": {}},
                {"name": "d", "csi": {"driver": "d.example.com", "nodePublishSecretRef": {"name": "driver"}}},
                {"name": "e", "flexVolume": {"driver": "d", "secretRef": {"name": "flex"}}},
                {"name": "f", "iscsi": {"targetPortal": "a", "iqn": "b", "lun": 0, "secretRef": {"name": "chap"}}},
                {"name": "p", "projected": {"sources": [{"configMap": {"name": "part"}},
                    {"clusterTrustBundle": {"name": "suppliers", "path": "a"}},
                    {"clusterTrustBundle": {"signerName": "shop.example/internal", "path": "b"}}]}}],
        });
        let found = of("web", &PodSpec::deserialize(&spec).unwrap());
        let found: Vec<String> =
            found.iter().map(|reference| format!("{}/{}", reference.to.plural(), reference.name)).collect();
        let wanted = [
            "configmaps/part",
            "configmaps/whole",
            "secrets/chap",
            "secrets/debug",
            "secrets/driver",
            "secrets/flex",
            "secrets/key",
            "secrets/pull",
            "serviceaccounts/till",
            "persistentvolumeclaims/disk",
            "persistentvolumeclaims/web-own",
            "clustertrustbundles/shop.example:internal:",
            "clustertrustbundles/suppliers",
        ];
        assert_eq!(found, wanted);
    }
}
