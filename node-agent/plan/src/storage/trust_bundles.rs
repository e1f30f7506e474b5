//! Renders ClusterTrustBundles for projected volumes.

use k8s_openapi::api::core::v1::ClusterTrustBundleProjection;

use super::volume_files::FilesError;
use crate::desired::trust_bundles::TrustBundles;

impl TrustBundles {
    /// Returns the PEM contents of a projection. Each certificate appears once, even if it is in several bundles.
    pub fn render(&self, source: &ClusterTrustBundleProjection) -> Result<Vec<u8>, FilesError> {
        self.selected_pem(source).ok_or_else(|| missing(source))
    }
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

    /// Returns the certificate of the named ClusterTrustBundle in the API crate's examples.
    fn certificate(name: &str) -> String {
        let kinds_yaml = include_str!("../../../../api/kinds/tests/kinds/kinds.yaml");
        let (_, after) =
            kinds_yaml.split_once(&format!("kind: ClusterTrustBundle\nmetadata: {{name: {name}}}")).unwrap();
        let (_, text) = after.split_once("trustBundle: |\n").unwrap();
        let end = text.find("---\n---\n").unwrap();
        text[..end + 4].lines().map(|line| format!("{}\n", line.trim_start())).collect()
    }

    fn render(bundles: &TrustBundles, source: Value) -> Result<String, String> {
        let rendered = bundles.render(&serde_json::from_value(source).unwrap());
        rendered.map(|text| String::from_utf8(text).unwrap()).map_err(|error| error.to_string())
    }

    #[test]
    fn signer_bundles_are_selected_by_label_and_deduplicated() {
        let [shop_ca, supplier_ca] = ["'shop.example:internal:v1'", "suppliers"].map(certificate);
        let mut bundles = TrustBundles::default();
        let mut put = |name: &str, label: &str, text: String| {
            let bundle = json!({"apiVersion": "certificates.k8s.io/v1beta1", "kind": "ClusterTrustBundle",
                "metadata": {"name": name, "labels": {"is": label}}, "spec": {"trustBundle": text}});
            bundles.put(name, bundle.to_string().as_bytes());
        };
        put("a.example:ca:1", "live", shop_ca.clone());
        put("a.example:ca:2", "live", format!("{supplier_ca}{shop_ca}"));
        put("a.example:ca:3", "old", supplier_ca.clone());
        put("a.example:cab:1", "live", supplier_ca.clone());
        put("suppliers", "live", supplier_ca.clone());
        let source_with_selector =
            |selector: Value| json!({"signerName": "a.example/ca", "labelSelector": selector, "path": "ca.pem"});
        let both = render(&bundles, source_with_selector(json!({}))).unwrap();
        assert_eq!(both.len(), shop_ca.len() + supplier_ca.len());
        assert!(both.contains(&shop_ca) && both.contains(&supplier_ca), "{both}");
        assert_eq!(
            render(&bundles, source_with_selector(json!({"matchLabels": {"is": "old"}}))),
            Ok(supplier_ca.clone())
        );
        let none = "signerName \"a.example/ca\" and labelSelector match no ClusterTrustBundles";
        assert_eq!(render(&bundles, source_with_selector(Value::Null)), Err(none.to_owned()));
        assert_eq!(render(&bundles, json!({"name": "suppliers", "path": "ca.pem"})), Ok(supplier_ca));
        bundles.put("suppliers", b"");
        let none = "clustertrustbundle \"suppliers\" not found";
        assert_eq!(render(&bundles, json!({"name": "suppliers", "path": "ca.pem"})), Err(none.to_owned()));
        let optional = json!({"name": "suppliers", "path": "ca.pem", "optional": true});
        assert_eq!(render(&bundles, optional), Ok(String::new()));
    }
}
