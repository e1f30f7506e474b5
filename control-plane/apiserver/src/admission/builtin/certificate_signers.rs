//! Approving or signing a CertificateSigningRequest requires permission for its signer: the verb `approve` or `sign` on
//! `signers` with that name or `<domain>/*`.

use std::sync::Arc;

use xebec_model::{Status, Subresource};

use crate::admission::{Admission, AdmissionRequest, Operation};
use crate::authz::{Attributes, Authorizer, Decision};

/// The `CertificateApproval` admission plugin, which also checks signing.
pub struct CertificateSigners {
    authorizer: Arc<dyn Authorizer>,
}

impl CertificateSigners {
    pub fn new(authorizer: Arc<dyn Authorizer>) -> Self {
        Self { authorizer }
    }
}

/// Whether the user may perform a verb on a signer.
pub(super) fn is_allowed_on_signer(
    authorizer: &dyn Authorizer,
    request: &AdmissionRequest<'_>,
    verb: &str,
    signer: &str,
) -> bool {
    let of_domain = signer.split_once('/').map(|(domain, _)| format!("{domain}/*"));
    let names = std::iter::once(signer).chain(of_domain.as_deref());
    let attributes = |name| Attributes {
        group: request.kind.group,
        resource: "signers",
        name: Some(name),
        ..Attributes::blank(request.user, verb)
    };
    names.map(attributes).any(|attributes| authorizer.authorize(&attributes) == Decision::Allow)
}

impl Admission for CertificateSigners {
    fn name(&self) -> &'static str {
        "CertificateApproval"
    }

    fn validate(&self, request: &AdmissionRequest<'_>) -> Result<(), Status> {
        if request.operation != Operation::Update || !crate::admission::is_certificate_request(request) {
            return Ok(());
        }
        let changes =
            |pointer: &str| request.old.and_then(|old| old.pointer(pointer)) != request.object.pointer(pointer);
        let verb = match request.subresource.map(Subresource::as_str) {
            Some("approval") => "approve",
            Some("status") if changes("/status/certificate") || changes("/status/conditions") => "sign",
            _ => return Ok(()),
        };
        let signer = request.old.and_then(|old| old["spec"]["signerName"].as_str()).unwrap_or_default();
        if is_allowed_on_signer(self.authorizer.as_ref(), request, verb, signer) {
            return Ok(());
        }
        let message = format!("user not permitted to {verb} requests with signerName \"{signer}\"");
        Err(Status::forbidden(request.kind, request.name, message))
    }
}
