//! Writing a ClusterTrustBundle for a signer requires the verb `attest` on the resource `signers`, for that signer name
//! or for `<domain>/*`.

use std::sync::Arc;

use xebec_kinds::kinds::CLUSTER_TRUST_BUNDLE;
use xebec_model::{Status, value};

use super::certificate_signers::is_allowed_on_signer;
use super::no_escalation::is_housekeeping;
use crate::admission::{Admission, AdmissionRequest, Operation};
use crate::authz::Authorizer;

/// The `ClusterTrustBundleAttest` admission plugin.
pub struct TrustBundleSigners {
    authorizer: Arc<dyn Authorizer>,
}

impl TrustBundleSigners {
    /// Checks permissions with `authorizer`.
    pub fn new(authorizer: Arc<dyn Authorizer>) -> Self {
        Self { authorizer }
    }
}

impl Admission for TrustBundleSigners {
    fn name(&self) -> &'static str {
        "ClusterTrustBundleAttest"
    }

    fn validate(&self, request: &AdmissionRequest<'_>) -> Result<(), Status> {
        let is_written = matches!(request.operation, Operation::Create | Operation::Update);
        if !is_written || *request.kind.stored() != CLUSTER_TRUST_BUNDLE || is_housekeeping(request) {
            return Ok(());
        }
        // `signerName` is immutable, so the old object need not be checked.
        let Some(signer) = value::text(request.object, "/spec/signerName") else { return Ok(()) };
        if is_allowed_on_signer(self.authorizer.as_ref(), request, "attest", signer) {
            return Ok(());
        }
        let reason = format!("user not permitted to attest for signerName \"{signer}\"");
        Err(Status::forbidden(request.kind, request.name, reason))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::authn::User;
    use crate::authz::{Attributes, Decision};
    use crate::registry::SystemEnvironment;
    use crate::request::{Annotations, Warnings};

    /// Allows every user to attest for the signers of one domain.
    struct AllowShopSigners;

    impl Authorizer for AllowShopSigners {
        fn authorize(&self, attributes: &Attributes<'_>) -> Decision {
            let is_allowed = (attributes.verb, attributes.resource, attributes.name)
                == ("attest", "signers", Some("shop.example/*"));
            if is_allowed { Decision::Allow } else { Decision::Deny { reason: String::new() } }
        }
    }

    fn admit(old: Option<&Value>, object: &mut Value) -> Result<(), Status> {
        let user = User::new("jane", []);
        let request = AdmissionRequest {
            user: &user,
            operation: if old.is_some() { Operation::Update } else { Operation::Create },
            kind: &CLUSTER_TRUST_BUNDLE,
            subresource: None,
            namespace: None,
            name: "x",
            object,
            old,
            warnings: &Warnings::default(),
            annotations: &Annotations::default(),
            environment: &SystemEnvironment,
        };
        TrustBundleSigners::new(Arc::new(AllowShopSigners)).validate(&request)
    }

    #[test]
    fn signer_bundle_requires_attest_permission() {
        let bundle = |signer: &str| json!({"metadata": {"name": "x"}, "spec": {"signerName": signer}});
        assert!(admit(None, &mut bundle("shop.example/internal")).is_ok());
        assert!(admit(None, &mut bundle("")).is_ok(), "a bundle without a signer needs no permission");
        let error = admit(None, &mut bundle("other.example/internal")).unwrap_err();
        assert!(error.message.contains("attest for signerName \"other.example/internal\""), "{}", error.message);
        let old = bundle("other.example/internal");
        let mut new = old.clone();
        new["metadata"]["finalizers"] = json!(["a/b"]);
        assert!(admit(Some(&old), &mut new).is_ok(), "the garbage collector may change finalizers");
        new["metadata"]["labels"] = json!({"a": "b"});
        assert!(admit(Some(&old), &mut new).is_err());
    }
}
