//! Holds the ClusterTrustBundles that a pod projects, and selects certificates from them.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::api::certificates::v1beta1::ClusterTrustBundle;
use k8s_openapi::api::core::v1::ClusterTrustBundleProjection;
use xebec_model::LabelSelector;
use xebec_model::certificates::pem;
use xebec_model::certificates::trust_bundle::{certificates, selection, selects};

/// The bundles received from the control plane, by name.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TrustBundles(BTreeMap<String, TrustBundle>);

#[derive(Clone, Debug, PartialEq, Eq)]
struct TrustBundle {
    labels: BTreeMap<String, String>,
    /// DER-encoded.
    certificates: Vec<Vec<u8>>,
}

impl TrustBundles {
    /// Sets a bundle from JSON. An invalid one is treated as absent.
    pub fn put(&mut self, name: &str, json: &[u8]) {
        match read(json) {
            Some(bundle) => self.0.insert(name.to_owned(), bundle),
            None => self.0.remove(name),
        };
    }

    /// Returns the distinct certificates of a projection as PEM, or `None` if it is required and selects no bundle.
    pub(crate) fn selected_pem(&self, source: &ClusterTrustBundleProjection) -> Option<Vec<u8>> {
        let (pattern, selector) = (selection(source).unwrap_or_default(), selector(source));
        let is_selected =
            |name: &str, bundle: &TrustBundle| selects(&pattern, name) && selector.matches(&bundle.labels);
        let selected: Vec<&TrustBundle> =
            self.0.iter().filter(|(name, bundle)| is_selected(name, bundle)).map(|(_, bundle)| bundle).collect();
        if selected.is_empty() && source.optional != Some(true) {
            return None;
        }
        let certificates: BTreeSet<&Vec<u8>> = selected.iter().flat_map(|bundle| &bundle.certificates).collect();
        Some(certificates.into_iter().flat_map(|certificate| pem::certificate(certificate).into_bytes()).collect())
    }
}

fn read(json: &[u8]) -> Option<TrustBundle> {
    let ClusterTrustBundle { metadata, spec } = serde_json::from_slice(json).ok()?;
    let certificates = certificates(&spec.trust_bundle).ok()?;
    Some(TrustBundle { labels: metadata.labels.unwrap_or_default(), certificates })
}

/// Returns the selector for a signer's bundles. Without a `labelSelector`, it matches nothing.
fn selector(source: &ClusterTrustBundleProjection) -> LabelSelector {
    if source.name.is_some() {
        return LabelSelector::everything();
    }
    let selector = source.label_selector.as_ref().and_then(|selector| LabelSelector::from_typed(selector).ok());
    selector.unwrap_or_else(LabelSelector::nothing)
}
