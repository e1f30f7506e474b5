//! Signers believe what a PodCertificateRequest says of its pod. So a node may ask only for what a pod of its own has in a volume, and
//! must name pod, account and itself truly. Whoever answers needs the verb `sign` on `signers` of that name, or of `<domain>/*`.

use std::sync::Arc;

use jiff::{SignedDuration, Timestamp};
use serde_json::Value;
use xebec_api::kinds::{NODE, POD, POD_CERTIFICATE_REQUEST, SERVICE_ACCOUNT};
use xebec_api::pod_certificate::USUAL_SECONDS;
use xebec_api::value::{entries, list, number, text};
use xebec_api::{Kind, Status};

use super::certificate_signers::may;
use super::{Admission, AdmissionRequest, Operation};
use crate::authz::Authorizer;
use crate::cache::Cache;

/// How far from now a new certificate may begin.
const SKEW: SignedDuration = SignedDuration::from_mins(5);

/// See the module.
pub struct PodCertificates {
    cache: Arc<Cache>,
    authorizer: Arc<dyn Authorizer>,
}

impl PodCertificates {
    /// Looks pods up in `cache`.
    pub fn new(cache: Arc<Cache>, authorizer: Arc<dyn Authorizer>) -> Self {
        Self { cache, authorizer }
    }

    fn asked(&self, node: &str, request: &AdmissionRequest<'_>) -> Result<(), String> {
        let spec = &request.object["spec"];
        let named = |kind: &'static Kind, namespace: Option<&str>, field: &str| {
            let stored = self.cache.get(kind, namespace, spec[field].as_str().unwrap_or_default());
            stored.map(|stored| stored.to_value()).unwrap_or_default()
        };
        let known = Known {
            pod: named(&POD, request.namespace, "podName"),
            account: named(&SERVICE_ACCOUNT, request.namespace, "serviceAccountName"),
            node: named(&NODE, None, "nodeName"),
        };
        known.check(node, spec).map_err(|why| format!("node {node} may ask only for certificates of its pods: {why}"))
    }

    fn answered(&self, request: &AdmissionRequest<'_>) -> Result<(), String> {
        let Some(old) = request.old.filter(|old| old["status"] != request.object["status"]) else { return Ok(()) };
        let signer = text(old, "/spec/signerName").unwrap_or_default();
        if !may(self.authorizer.as_ref(), request, "sign", signer) {
            return Err(format!("user not permitted to sign requests with signerName \"{signer}\""));
        }
        let begin = text(request.object, "/status/notBefore").and_then(|time| time.parse::<Timestamp>().ok());
        if begin.is_some_and(|begin| request.environment.now().duration_since(begin).abs() > SKEW) {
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
            (Operation::Create, Some(node)) => self.asked(node, request),
            (Operation::Update, _) if request.subresource.is_some() => self.answered(request),
            _ => Ok(()),
        };
        checked.map_err(|why| Status::forbidden(request.kind, request.name, why))
    }
}

/// The objects that a request names; `Null` where there is none.
struct Known {
    pod: Value,
    account: Value,
    node: Value,
}

impl Known {
    fn check(&self, node: &str, spec: &Value) -> Result<(), &'static str> {
        let is = |object: &Value, field: &str| !object.is_null() && object["metadata"]["uid"] == spec[field];
        // Only a mirror pod has none. A node can have one made in any namespace, so it must not count as of the account `default`.
        let account = text(&self.pod, "/spec/serviceAccountName");
        let has_account =
            account.is_some_and(|name| spec["serviceAccountName"] == name) && is(&self.account, "serviceAccountUID");
        let volumes = list(&self.pod, "/spec/volumes").iter();
        let mut sources = volumes.flat_map(|volume| list(volume, "/projected/sources"));
        let demands = [
            (spec["nodeName"] == node && is(&self.node, "nodeUID"), "the request names another node"),
            (is(&self.pod, "podUID"), "there is no such pod"),
            (self.pod["spec"]["nodeName"] == node, "the pod is bound to another node"),
            (has_account, "the pod has another account"),
            (sources.any(|source| asks(&source["podCertificate"], spec)), "no volume of the pod asks for it"),
        ];
        demands.into_iter().find(|(holds, _)| !holds).map_or(Ok(()), |(_, why)| Err(why))
    }
}

/// Whether a request is what a volume's source asks for.
fn asks(source: &Value, spec: &Value) -> bool {
    let seconds = |asker: &Value| number(asker, "/maxExpirationSeconds").unwrap_or(USUAL_SECONDS);
    let tells = entries(source, "/userAnnotations").eq(entries(spec, "/unverifiedUserAnnotations"));
    !source.is_null() && source["signerName"] == spec["signerName"] && seconds(source) == seconds(spec) && tells
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_node_asks_for_what_its_pod_asks_for_and_for_nothing_else() {
        let source = json!({"podCertificate": {"signerName": "shop.example/web", "userAnnotations": {"a.b/c": "d"}}});
        let pod =
            json!({"nodeName": "n1", "serviceAccountName": "till", "volumes": [{"projected": {"sources": [source]}}]});
        let object = |uid: &str, spec: &Value| json!({"metadata": {"uid": uid}, "spec": spec});
        let known = Known { pod: object("p", &pod), account: object("a", &json!({})), node: object("n", &json!({})) };
        let honest = json!({
            "signerName": "shop.example/web", "podUID": "p", "serviceAccountName": "till", "serviceAccountUID": "a",
            "nodeName": "n1", "nodeUID": "n", "maxExpirationSeconds": 86_400, "unverifiedUserAnnotations": {"a.b/c": "d"},
        });
        assert_eq!(known.check("n1", &honest), Ok(()));
        for (field, value) in honest.as_object().unwrap() {
            let mut other = honest.clone();
            other[field] = if value.is_number() { json!(90_000) } else { json!("other") };
            assert!(known.check("n1", &other).is_err(), "{field}");
        }
        let mut neighbours = honest;
        neighbours["nodeName"] = json!("n2");
        assert_eq!(known.check("n2", &neighbours), Err("the pod is bound to another node"));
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
        assert_eq!(Known { pod, account, node }.check("n1", &request), Err("the pod has another account"));
    }
}
