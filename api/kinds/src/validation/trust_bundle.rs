//! Validation of ClusterTrustBundles.

use std::collections::BTreeSet;

use serde_json::Value;
use xebec_model::certificates::trust_bundle::{certificates, prefix, prefix_of};
use xebec_model::field::{FieldError, FieldErrors, FieldPath};
use xebec_model::names;
use xebec_model::value::text;

use crate::checks::named;

/// Validates a bundle, beyond the field rules in the kind table.
pub fn validate(bundle: &Value) -> FieldErrors {
    let mut errors = FieldErrors::new();
    signer(bundle, &mut errors);
    if let Some(detail) = text(bundle, "/spec/trustBundle").and_then(bundle_error) {
        errors.push(FieldError::invalid(&FieldPath::new("spec.trustBundle"), "<value omitted>", detail));
    }
    errors
}

/// Requires the name to start with the signer's prefix, so that the name identifies the signer.
fn signer(bundle: &Value, errors: &mut FieldErrors) {
    let (path, name) = (FieldPath::new("metadata.name"), text(bundle, "/metadata/name").unwrap_or_default());
    let Some(signer) = text(bundle, "/spec/signerName") else {
        errors.require(!name.contains(':'), || {
            FieldError::invalid(&path, name, "must not contain ':' unless spec.signerName is set")
        });
        return;
    };
    named(errors, &FieldPath::new("spec.signerName"), signer, names::signer);
    let prefix = prefix(signer);
    errors.require(prefix_of(name) == Some(prefix.as_str()), || {
        FieldError::invalid(&path, name, format!("must be \"{prefix}\" followed by a name without ':'"))
    });
}

fn bundle_error(bundle: &str) -> Option<String> {
    match certificates(bundle) {
        Err(reason) => Some(reason),
        Ok(anchors) if anchors.is_empty() => Some("at least one trust anchor must be provided".to_owned()),
        Ok(anchors) => {
            let unique: BTreeSet<&Vec<u8>> = anchors.iter().collect();
            (unique.len() < anchors.len()).then(|| "must not contain duplicate trust anchors".to_owned())
        }
    }
}
