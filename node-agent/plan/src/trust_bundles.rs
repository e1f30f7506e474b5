//! The certificates that projected volumes show of ClusterTrustBundles.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::api::certificates::v1beta1::ClusterTrustBundle;
use k8s_openapi::api::core::v1::ClusterTrustBundleProjection;
use xebec_api::trust_bundle::{certificates, means, wanted};
use xebec_api::{LabelSelector, pem};

use crate::files::FilesError;

/// Those that masters have told of, by name.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TrustBundles(BTreeMap<String, TrustBundle>);

#[derive(Clone, Debug, PartialEq, Eq)]
struct TrustBundle {
    labels: BTreeMap<String, String>,
    /// As DER.
    certificates: Vec<Vec<u8>>,
}

impl TrustBundles {
    /// Takes in a bundle as JSON. What cannot be read counts as absent.
    pub fn put(&mut self, name: &str, json: &[u8]) {
        match read(json) {
            Some(bundle) => self.0.insert(name.to_owned(), bundle),
            None => self.0.remove(name),
        };
    }

    /// What a volume shows, as PEM: each certificate once, whatever bundles it is in.
    pub fn shown(&self, source: &ClusterTrustBundleProjection) -> Result<Vec<u8>, FilesError> {
        let (wanted, selector) = (wanted(source).unwrap_or_default(), selector(source));
        let is_meant = |name: &str, bundle: &TrustBundle| means(&wanted, name) && selector.matches(&bundle.labels);
        let meant: Vec<&TrustBundle> =
            self.0.iter().filter(|(name, bundle)| is_meant(name, bundle)).map(|(_, bundle)| bundle).collect();
        if meant.is_empty() && source.optional != Some(true) {
            return Err(missing(source));
        }
        let certificates: BTreeSet<&Vec<u8>> = meant.iter().flat_map(|bundle| &bundle.certificates).collect();
        Ok(certificates.into_iter().flat_map(|certificate| pem::certificate(certificate).into_bytes()).collect())
    }
}

fn read(json: &[u8]) -> Option<TrustBundle> {
    let ClusterTrustBundle { metadata, spec } = serde_json::from_slice(json).ok()?;
    let certificates = certificates(&spec.trust_bundle).ok()?;
    Some(TrustBundle { labels: metadata.labels.unwrap_or_default(), certificates })
}

/// Of a signer's bundles those with the right labels, and none if nothing is said of labels.
fn selector(source: &ClusterTrustBundleProjection) -> LabelSelector {
    if source.name.is_some() {
        return LabelSelector::everything();
    }
    let selector = source.label_selector.as_ref().and_then(|selector| LabelSelector::from_typed(selector).ok());
    selector.unwrap_or_else(LabelSelector::nothing)
}

fn missing(source: &ClusterTrustBundleProjection) -> FilesError {
    match &source.name {
        Some(name) => FilesError::NoTrustBundle(name.clone()),
        None => FilesError::NoneOfSigner(source.signer_name.clone().unwrap_or_default()),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    /// The certificate of the ClusterTrustBundle of this name, in the API's own examples.
    fn certificate(name: &str) -> String {
        let all = include_str!("../../../api/tests/api/kinds.yaml");
        let (_, after) = all.split_once(&format!("kind: ClusterTrustBundle\nmetadata: {{name: {name}}}")).unwrap();
        let (_, text) = after.split_once("trustBundle: |\n").unwrap();
        let end = text.find("---\n---\n").unwrap();
        text[..end + 4].lines().map(|line| format!("{}\n", line.trim_start())).collect()
    }

    fn shown(bundles: &TrustBundles, source: Value) -> Result<String, String> {
        let shown = bundles.shown(&serde_json::from_value(source).unwrap());
        shown.map(|text| String::from_utf8(text).unwrap()).map_err(|error| error.to_string())
    }

    #[test]
    fn a_signers_certificates_are_shown_once_and_by_label() {
        let [harbour, shipyard] = ["'shop.example:internal:v1'", "suppliers"].map(certificate);
        let mut bundles = TrustBundles::default();
        let mut put = |name: &str, label: &str, text: String| {
            let bundle = json!({"apiVersion": "certificates.k8s.io/v1beta1", "kind": "ClusterTrustBundle",
                "metadata": {"name": name, "labels": {"is": label}}, "spec": {"trustBundle": text}});
            bundles.put(name, bundle.to_string().as_bytes());
        };
        put("a.example:ca:1", "live", harbour.clone());
        put("a.example:ca:2", "live", format!("{shipyard}{harbour}"));
        put("a.example:ca:3", "old", shipyard.clone());
        put("a.example:cab:1", "live", shipyard.clone());
        put("suppliers", "live", shipyard.clone());
        let of = |selector: Value| json!({"signerName": "a.example/ca", "labelSelector": selector, "path": "ca.pem"});
        let both = shown(&bundles, of(json!({}))).unwrap();
        assert_eq!(both.len(), harbour.len() + shipyard.len());
        assert!(both.contains(&harbour) && both.contains(&shipyard), "{both}");
        assert_eq!(shown(&bundles, of(json!({"matchLabels": {"is": "old"}}))), Ok(shipyard.clone()));
        let none = "signerName \"a.example/ca\" and labelSelector match no ClusterTrustBundles";
        assert_eq!(shown(&bundles, of(Value::Null)), Err(none.to_owned()));
        assert_eq!(shown(&bundles, json!({"name": "suppliers", "path": "ca.pem"})), Ok(shipyard));
        bundles.put("suppliers", b"");
        let none = "clustertrustbundle \"suppliers\" not found";
        assert_eq!(shown(&bundles, json!({"name": "suppliers", "path": "ca.pem"})), Err(none.to_owned()));
        let optional = json!({"name": "suppliers", "path": "ca.pem", "optional": true});
        assert_eq!(shown(&bundles, optional), Ok(String::new()));
    }
}
