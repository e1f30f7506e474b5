//! Signers trust what a PodCertificateRequest states about its pod. So a node may request only a certificate that one
//! of its own pods projects in a volume, and must identify the pod, the ServiceAccount and itself correctly. Issuing a
//! certificate requires the verb `sign` on `signers` with that name or `<domain>/*`.

use std::sync::Arc;

use jiff::{SignedDuration, Timestamp};
use serde_json::Value;
use xebec_kinds::Kind;
use xebec_kinds::kinds::{NODE, POD, POD_CERTIFICATE_REQUEST, SERVICE_ACCOUNT};
use xebec_model::Status;
use xebec_model::certificates::pod_certificate::DEFAULT_EXPIRATION_SECONDS;
use xebec_model::value::{entries, list, number, text};

use super::certificate_signers::is_allowed_on_signer;
use crate::admission::{Admission, AdmissionRequest, Operation};
use crate::authz::Authorizer;
use crate::cache::Cache;

/// The maximum distance of a new certificate's `notBefore` from the current time.
const MAX_CLOCK_SKEW: SignedDuration = SignedDuration::from_mins(5);

/// The `PodCertificateRequest` admission plugin.
pub struct PodCertificates {
    cache: Arc<Cache>,
    authorizer: Arc<dyn Authorizer>,
}

impl PodCertificates {
    /// Looks up pods in `cache`.
    pub fn new(cache: Arc<Cache>, authorizer: Arc<dyn Authorizer>) -> Self {
        Self { cache, authorizer }
    }

    fn check_request(&self, node: &str, request: &AdmissionRequest<'_>) -> Result<(), String> {
        let spec = &request.object["spec"];
        let named = |kind: &'static Kind, namespace: Option<&str>, field: &str| {
            let stored = self.cache.get(kind, namespace, spec[field].as_str().unwrap_or_default());
            stored.map(|stored| stored.to_value()).unwrap_or_default()
        };
        let referenced = ReferencedObjects {
            pod: named(&POD, request.namespace, "podName"),
            account: named(&SERVICE_ACCOUNT, request.namespace, "serviceAccountName"),
            node: named(&NODE, None, "nodeName"),
        };
        referenced
            .check(node, spec)
            .map_err(|reason| format!("node {node} may request certificates only for its own pods: {reason}"))
    }

    fn check_issuance(&self, request: &AdmissionRequest<'_>) -> Result<(), String> {
        let Some(old) = request.old.filter(|old| old["status"] != request.object["status"]) else { return Ok(()) };
        let signer = text(old, "/spec/signerName").unwrap_or_default();
        if !is_allowed_on_signer(self.authorizer.as_ref(), request, "sign", signer) {
            return Err(format!("user not permitted to sign requests with signerName \"{signer}\""));
        }
        let not_before = text(request.object, "/status/notBefore").and_then(|time| time.parse::<Timestamp>().ok());
        if not_before
            .is_some_and(|not_before| request.environment.now().duration_since(not_before).abs() > MAX_CLOCK_SKEW)
        {
            return Err("status.notBefore must be within 5 minutes of the master's time".to_owned());
        }
        Ok(())
    }
}

impl Admission for PodCertificates {
    fn name(&self) -> &'static str {
        "PodCertificateRequest"
    }

    fn validate(&self, request: &AdmissionRequest<'_>) -> Result<(), Status> {
        let checked = match (request.operation, request.user.node_name()) {
            _ if *request.kind != POD_CERTIFICATE_REQUEST => Ok(()),
            (Operation::Create, Some(node)) => self.check_request(node, request),
            (Operation::Update, _) if request.subresource.is_some() => self.check_issuance(request),
            _ => Ok(()),
        };
        checked.map_err(|reason| Status::forbidden(request.kind, request.name, reason))
    }
}

/// The objects that a request refers to; `Null` for those that do not exist.
struct ReferencedObjects {
    pod: Value,
    account: Value,
    node: Value,
}

impl ReferencedObjects {
    fn check(&self, node: &str, spec: &Value) -> Result<(), &'static str> {
        let uid_matches = |object: &Value, field: &str| !object.is_null() && object["metadata"]["uid"] == spec[field];
        // Only a mirror pod has no ServiceAccount. A node can have one created in any namespace, so it must not be
        // treated as using `default`.
        let account = text(&self.pod, "/spec/serviceAccountName");
        let has_account = account.is_some_and(|name| spec["serviceAccountName"] == name)
            && uid_matches(&self.account, "serviceAccountUID");
        let volumes = list(&self.pod, "/spec/volumes").iter();
        let mut sources = volumes.flat_map(|volume| list(volume, "/projected/sources"));
        let requirements = [
            (spec["nodeName"] == node && uid_matches(&self.node, "nodeUID"), "the request names another node"),
            (uid_matches(&self.pod, "podUID"), "there is no such pod"),
            (self.pod["spec"]["nodeName"] == node, "the pod is bound to another node"),
            (has_account, "the pod uses a different service account"),
            (
                sources.any(|source| matches_source(&source["podCertificate"], spec)),
                "no volume of the pod requests this certificate",
            ),
        ];
        requirements.into_iter().find(|(holds, _)| !holds).map_or(Ok(()), |(_, reason)| Err(reason))
    }
}

/// Whether a request matches a projected volume source.
fn matches_source(source: &Value, spec: &Value) -> bool {
    let seconds = |object: &Value| number(object, "/maxExpirationSeconds").unwrap_or(DEFAULT_EXPIRATION_SECONDS);
    let annotations_match = entries(source, "/userAnnotations").eq(entries(spec, "/unverifiedUserAnnotations"));
    !source.is_null()
        && source["signerName"] == spec["signerName"]
        && seconds(source) == seconds(spec)
        && annotations_match
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn request_must_match_the_pod_and_its_volume_exactly() {
        let source = json!({"podCertificate": {"signerName": "shop.example/web", "userAnnotations": {"a.b/c": "d"}}});
        let pod =
            json!({"nodeName": "n1", "serviceAccountName": "till", "volumes": [{"projected": {"sources": [source]}}]});
        let object = |uid: &str, spec: &Value| json!({"metadata": {"uid": uid}, "spec": spec});
        let referenced = ReferencedObjects {
            pod: object("p", &pod),
            account: object("a", &json!({})),
            node: object("n", &json!({})),
        };
        let valid = json!({
            "signerName": "shop.example/web", "podUID": "p", "serviceAccountName": "till", "serviceAccountUID": "a",
            "nodeName": "n1", "nodeUID": "n", "maxExpirationSeconds": 86_400, "unverifiedUserAnnotations": {"a.b/c": "d"},
        });
        assert_eq!(referenced.check("n1", &valid), Ok(()));
        for (field, value) in valid.as_object().unwrap() {
            let mut other = valid.clone();
            other[field] = if value.is_number() { json!(90_000) } else { json!("other") };
            assert!(referenced.check("n1", &other).is_err(), "{field}");
        }
        let mut from_other_node = valid;
        from_other_node["nodeName"] = json!("n2");
        assert_eq!(referenced.check("n2", &from_other_node), Err("the pod is bound to another node"));
    }

    #[test]
    fn a_mirror_pod_gets_no_certificate_of_the_default_account() {
        let volume = json!({"projected": {"sources": [{"podCertificate": {"signerName": "shop.example/web"}}]}});
        let [account, node] = ["a", "n"].map(|uid| json!({"metadata": {"uid": uid}}));
        let pod = json!({"metadata": {"uid": "p"}, "spec": {"nodeName": "n1", "volumes": [volume]}});
        let request = json!({
            "signerName": "shop.example/web", "podUID": "p", "serviceAccountName": "default", "serviceAccountUID": "a",
            "nodeName": "n1", "nodeUID": "n",
        });
        assert_eq!(
            ReferencedObjects { pod, account, node }.check("n1", &request),
            Err("the pod uses a different service account")
        );
    }
}
