//! ClusterTrustBundle: a cluster-wide set of trusted CA certificates.

use serde_json::Value;
use xebec_model::value::text;
use xebec_model::{FieldErrors, kinds as descriptors, names};

use crate::checks::rule::FieldRule;
use crate::columns::{Column, cells};
use crate::kind::{Kind, StoredAs, Strategy};
use crate::validation;

/// Maximum size of the bundle, in bytes.
const MAX_BUNDLE_BYTES: usize = 1 << 20;

pub static CLUSTER_TRUST_BUNDLE: Kind = Kind {
    name_rule: names::trust_bundle,
    generation: true,
    needs_version: true,
    columns: &[
        Column::NAME,
        Column::text("SignerName", "The signer that the bundle belongs to.", |o, _| {
            cells::or_none(o, "/spec/signerName")
        }),
    ],
    selectable,
    rules: &[
        FieldRule::required("spec.trustBundle"),
        FieldRule::max_length("spec.trustBundle", MAX_BUNDLE_BYTES),
        FieldRule::immutable("spec.signerName"),
    ],
    strategy: &TrustBundleStrategy,
    ..Kind::new(&descriptors::CLUSTER_TRUST_BUNDLE)
};

/// ClusterTrustBundle `v1alpha1`, which differs only in its version.
pub static CLUSTER_TRUST_BUNDLE_V1ALPHA1: Kind = Kind {
    needs_version: true,
    selectable,
    kept_as: Some(&StoredAs { kind: &CLUSTER_TRUST_BUNDLE, read: no_conversion, write: no_conversion }),
    ..Kind::new(&descriptors::CLUSTER_TRUST_BUNDLE_V1ALPHA1)
};

fn selectable(bundle: &Value) -> Vec<(&'static str, String)> {
    vec![("spec.signerName", text(bundle, "/spec/signerName").unwrap_or_default().to_owned())]
}

/// Both versions have the same fields.
fn no_conversion(_: &mut Value) {}

struct TrustBundleStrategy;

impl Strategy for TrustBundleStrategy {
    fn validate(&self, bundle: &Value) -> FieldErrors {
        validation::trust_bundle::validate(bundle)
    }
}
