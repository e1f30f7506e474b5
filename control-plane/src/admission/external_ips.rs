//! Adding to a Service's `externalIPs` needs the verb `update` on `services/externalips`.
//!
//! Nodes lead all traffic for such an address to the Service, so its author can intercept what pods send to any host (CVE-2020-8554).

use std::sync::Arc;

use serde_json::Value;
use xebec_api::Status;
use xebec_api::kinds::CONFIG_MAP;
use xebec_api::security_settings::{self, Protection};
use xebec_api::value::list;

use super::{Admission, AdmissionRequest};
use crate::authz::{Attributes, Authorizer, Decision};
use crate::cache::Cache;

const FIELD: &str = "/spec/externalIPs";

/// The admission plugin.
pub struct ExternalIps {
    cache: Arc<Cache>,
    authorizer: Arc<dyn Authorizer>,
}

impl ExternalIps {
    /// Reads the cluster's security settings from `cache`.
    pub fn new(cache: Arc<Cache>, authorizer: Arc<dyn Authorizer>) -> Self {
        Self { cache, authorizer }
    }

    fn is_authorized(&self, request: &AdmissionRequest<'_>) -> bool {
        let question = Attributes {
            resource: "services",
            subresource: "externalips",
            namespace: request.namespace,
            name: Some(request.name),
            ..Attributes::blank(request.user, "update")
        };
        self.authorizer.authorize(&question) == Decision::Allow
    }

    fn is_enforced(&self) -> bool {
        let settings = self.cache.get(&CONFIG_MAP, Some(security_settings::NAMESPACE), security_settings::NAME);
        Protection::ExternalIps.is_enforced(settings.map(|settings| settings.to_value()).as_ref())
    }
}

impl Admission for ExternalIps {
    fn name(&self) -> &'static str {
        "ServiceExternalIPs"
    }

    fn validate(&self, request: &AdmissionRequest<'_>) -> Result<(), Status> {
        let is_write = request.creates("services") || request.updates("services");
        if !is_write || !gains_traffic(request.object, request.old) || self.is_authorized(request) {
            return Ok(());
        }
        let why = "spec.externalIPs: adding an address, or a port at it, needs the verb \"update\" on \"services/externalips\"";
        if self.is_enforced() {
            let why = format!("{why}; ask an administrator for it, or use a Service of type LoadBalancer");
            return Err(Status::forbidden(request.kind, request.name, why));
        }
        request.warnings.add(format!("{why}; {}", Protection::ExternalIps.hint()));
        Ok(())
    }
}

/// Whether the Service has an external address, or a port at one, that it did not have before.
fn gains_traffic(service: &Value, old: Option<&Value>) -> bool {
    let old = old.unwrap_or(&Value::Null);
    let had_port = |port: &Value| {
        list(old, "/spec/ports").iter().any(|old| old["port"] == port["port"] && old["protocol"] == port["protocol"])
    };
    let (addresses, old_addresses) = (list(service, FIELD), list(old, FIELD));
    addresses.iter().any(|address| !old_addresses.contains(address))
        || (!addresses.is_empty() && !list(service, "/spec/ports").iter().all(had_port))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::super::tests::admit_over;
    use super::*;
    use crate::registry::testing::{Fixture, target};

    /// A test double that allows everything or nothing.
    struct FixedAuthorizer(bool);

    impl Authorizer for FixedAuthorizer {
        fn authorize(&self, question: &Attributes<'_>) -> Decision {
            assert_eq!((question.resource, question.subresource), ("services", "externalips"));
            if self.0 { Decision::Allow } else { Decision::Deny { reason: String::new() } }
        }
    }

    fn service(addresses: &[&str], port: u16) -> Value {
        json!({"spec": {"externalIPs": addresses, "ports": [{"port": port, "protocol": "TCP"}]}})
    }

    #[tokio::test]
    async fn external_ips_need_a_permission_where_that_is_enforced() {
        let fixture = Fixture::new().await;
        let admit = |is_allowed: bool, old: Option<Value>, mut new: Value| {
            let plugin = ExternalIps::new(fixture.cache.clone(), Arc::new(FixedAuthorizer(is_allowed)));
            admit_over(&plugin, "services", old.as_ref(), &mut new)
        };
        let (one, two) = (["192.0.2.1"], ["192.0.2.1", "192.0.2.2"]);
        admit(false, None, service(&one, 443)).expect("an upgraded cluster only warns");

        fixture.create(&target("namespaces", None, "kube-system"), json!({})).await.unwrap();
        let settings = target("configmaps", Some("kube-system"), security_settings::NAME);
        fixture.create(&settings, json!({"data": {"external-ips": "enforce"}})).await.unwrap();
        let refusal = admit(false, None, service(&one, 443)).unwrap_err();
        assert!(refusal.message.contains("services/externalips"), "{refusal}");
        admit(false, Some(service(&one, 80)), service(&two, 80)).unwrap_err();
        admit(false, Some(service(&one, 80)), service(&one, 443)).unwrap_err();
        admit(false, Some(service(&two, 80)), service(&one, 80)).unwrap();
        admit(false, None, service(&[], 443)).unwrap();
        admit(true, None, service(&one, 443)).unwrap();
    }
}
