//! Lists the objects that a pod refers to: ConfigMaps, Secrets, ClusterTrustBundles, volume and resource claims, and
//! its RuntimeClass.

use serde::Deserialize;
use xebec_model::Object;
use xebec_model::pod::Referent;

/// Identifies a referenced object.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::agent_sessions) struct RefKey {
    pub(in crate::agent_sessions) kind: Referent,
    pub(in crate::agent_sessions) namespace: String,
    pub(in crate::agent_sessions) name: String,
}

/// Returns the ConfigMaps and Secrets that the pod's volumes, environment variables and image pulls refer to.
pub(super) fn config_maps_and_secrets(pod: &Object) -> impl Iterator<Item = RefKey> + '_ {
    all(pod, Referent::is_content)
}

/// Returns the pod's PersistentVolumeClaims.
pub(super) fn claims(pod: &Object) -> impl Iterator<Item = RefKey> + '_ {
    all(pod, |kind| kind == Referent::Claim)
}

/// Returns the ClusterTrustBundles that the pod's volumes project by name or select from.
pub(super) fn trust_bundles(pod: &Object) -> impl Iterator<Item = RefKey> + '_ {
    let all = all(pod, |kind| kind == Referent::TrustBundle);
    all.map(|key| RefKey { namespace: String::new(), ..key })
}

/// The pod's ResourceClaims, by namespace and name.
pub(super) fn device_claims(pod: &Object) -> impl Iterator<Item = (String, String)> + '_ {
    let namespace = pod.meta().namespace.as_deref().unwrap_or_default();
    let claims = pod.pod().into_iter().flat_map(|info| info.device_claims.iter());
    claims.filter_map(move |entry| Some((namespace.to_owned(), entry.claim.as_ref()?.to_string())))
}

/// The pod's RuntimeClass, if it names one.
pub(super) fn runtime_class(pod: &Object) -> Option<String> {
    #[derive(Deserialize)]
    #[serde(rename_all = "camelCase")]
    struct Spec {
        runtime_class_name: Option<String>,
    }
    serde_json::from_slice::<Spec>(pod.member("spec")?).ok()?.runtime_class_name
}

fn all(pod: &Object, include: fn(Referent) -> bool) -> impl Iterator<Item = RefKey> + '_ {
    let namespace = pod.meta().namespace.as_deref().unwrap_or_default();
    let all = pod.pod().into_iter().flat_map(|info| info.references.iter());
    all.filter(move |entry| include(entry.to)).map(move |entry| RefKey {
        kind: entry.to,
        namespace: namespace.to_owned(),
        name: entry.name.to_string(),
    })
}
