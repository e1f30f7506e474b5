//! Adding to a Service's `externalIPs` needs the verb `update` on `services/externalips`.
//!
//! Nodes route all traffic for such an address to the Service, so its author can intercept what pods send to any host
//! (CVE-2020-8554).

use std::sync::Arc;

use serde_json::Value;
use xebec_kinds::kinds::CONFIG_MAP;
use xebec_model::Status;
use xebec_model::settings::security_settings::{self, Protection};
use xebec_model::value::list;

use crate::admission::{Admission, AdmissionRequest};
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
        let attributes = Attributes {
            resource: "services",
            subresource: "externalips",
            namespace: request.namespace,
            name: Some(request.name),
            ..Attributes::blank(request.user, "update")
        };
        self.authorizer.authorize(&attributes) == Decision::Allow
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
        let message = "spec.externalIPs: adding an address, or a port at it, needs the verb \"update\" on \"services/externalips\"";
        if self.is_enforced() {
            let message = format!("{message}; ask an administrator for it, or use a Service of type LoadBalancer");
            return Err(Status::forbidden(request.kind, request.name, message));
        }
        request.warnings.add(format!("{message}; {}", Protection::ExternalIps.hint()));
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

    use super::*;
    use crate::admission::tests::admit_with_old;
    use crate::testing::{Fixture, target};

    /// A fake authorizer that allows everything or nothing.
    struct FixedAuthorizer(bool);

    impl Authorizer for FixedAuthorizer {
        fn authorize(&self, attributes: &Attributes<'_>) -> Decision {
            assert_eq!((attributes.resource, attributes.subresource), ("services", "externalips"));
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
            admit_with_old(&plugin, "services", old.as_ref(), &mut new)
        };
        let (one, two) = (["192.0.2.1"], ["192.0.2.1", "192.0.2.2"]);
        admit(false, None, service(&one, 443)).expect("an upgraded cluster only warns");

        fixture.create(&target("namespaces", None, "kube-system"), json!({})).await.unwrap();
        let settings = target("configmaps", Some("kube-system"), security_settings::NAME);
        fixture.create(&settings, json!({"data": {"external-ips": "enforce"}})).await.unwrap();
        let error = admit(false, None, service(&one, 443)).unwrap_err();
        assert!(error.message.contains("services/externalips"), "{error}");
        admit(false, Some(service(&one, 80)), service(&two, 80)).unwrap_err();
        admit(false, Some(service(&one, 80)), service(&one, 443)).unwrap_err();
        admit(false, Some(service(&two, 80)), service(&one, 80)).unwrap();
        admit(false, None, service(&[], 443)).unwrap();
        admit(true, None, service(&one, 443)).unwrap();
    }
}
