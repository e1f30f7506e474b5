//! Defaults and validates the IP families of a Service, following the Kubernetes rules.
//!
//! A Service keeps its primary family. `ipFamilyPolicy` adds or removes a second one. Adding a second family to the
//! cluster changes no existing Service.

use std::net::IpAddr;

use serde_json::{Value, json};
use xebec_model::networking::family::{Cidrs, Family};
use xebec_model::value::{self, list, text};

const SINGLE: &str = "SingleStack";
const REQUIRED: &str = "RequireDualStack";
const NOT_DUAL: &str = "this cluster is not configured for dual-stack services";
const IMMUTABLE: &str = "may not change once set";

/// An invalid field.
#[derive(Debug, PartialEq)]
pub(super) struct FamilyError {
    pub(super) field: String,
    pub(super) found: Value,
    pub(super) reason: &'static str,
}

/// The IP family fields of a Service.
#[derive(Debug, PartialEq)]
struct IpFamilySpec {
    policy: Option<String>,
    families: Vec<String>,
    addresses: Vec<String>,
}

/// Whether the Service is of type ExternalName, which has no addresses and thus no families.
pub(super) fn is_external(service: &Value) -> bool {
    text(service, "/spec/type") == Some("ExternalName")
}

/// Defaults the family to IPv6 for a Service that specifies neither a family nor an address, unless it already has a
/// family.
pub(super) fn default_to_ipv6(service: &mut Value, old: Option<&Value>) {
    let names_address = text(service, "/spec/clusterIP").is_some_and(|address| address.parse::<IpAddr>().is_ok());
    if is_external(service) || names_address || old.is_some_and(|old| !is_external(old)) {
        return;
    }
    if let Some(spec) = value::child(service, "spec") {
        value::fill(spec, "ipFamilies", json!([Family::V6.name()]));
    }
}

/// Completes the policy and families of a Service for a cluster with these Service ranges. If they are unchanged from
/// `old`, they are left as they are.
pub(super) fn complete_families(service: &mut Value, old: Option<&Value>, cluster: &Cidrs) -> Result<(), FamilyError> {
    let mut requested = IpFamilySpec::read(service);
    let before = old.filter(|old| !is_external(old)).map(IpFamilySpec::read);
    if let Some(before) = &before {
        requested.inherit(before);
    }
    if before.as_ref() != Some(&requested) {
        if is_headless_without_selector(service) {
            requested.complete_selectorless(cluster);
        } else {
            requested.complete(before.as_ref(), cluster)?;
        }
    }
    requested.write(service);
    Ok(())
}

/// Whether the Service is headless and has no selector. Its endpoints are then managed manually, and any family is
/// allowed.
fn is_headless_without_selector(service: &Value) -> bool {
    text(service, "/spec/clusterIP") == Some("None") && value::entries(service, "/spec/selector").next().is_none()
}

fn invalid(field: impl Into<String>, found: Value, reason: &'static str) -> Result<(), FamilyError> {
    Err(FamilyError { field: field.into(), found, reason })
}

fn strings_at(service: &Value, pointer: &str) -> Vec<String> {
    list(service, pointer).iter().filter_map(Value::as_str).map(str::to_owned).collect()
}

impl IpFamilySpec {
    fn read(service: &Value) -> Self {
        let policy = text(service, "/spec/ipFamilyPolicy").map(str::to_owned);
        let mut addresses = strings_at(service, "/spec/clusterIPs");
        if addresses.is_empty() {
            addresses.extend(text(service, "/spec/clusterIP").map(str::to_owned));
        }
        Self { policy, families: strings_at(service, "/spec/ipFamilies"), addresses }
    }

    fn is_single(&self) -> bool {
        self.policy.as_deref().is_none_or(|policy| policy == SINGLE)
    }

    fn is_headless(&self) -> bool {
        self.addresses.first().is_some_and(|address| address == "None")
    }

    /// Fills in what an update omits. Changing only the policy to `SingleStack` releases the second address.
    fn inherit(&mut self, before: &IpFamilySpec) {
        if self.families.is_empty() {
            self.families.clone_from(&before.families);
        }
        if self.policy != before.policy && self.is_single() {
            if self.addresses == before.addresses {
                self.addresses.truncate(1);
            }
            if self.families == before.families {
                self.families.truncate(1);
            }
        }
    }

    fn complete_selectorless(&mut self, cluster: &Cidrs) {
        let is_dual = cluster.is_dual_stack();
        let policy = self.policy.get_or_insert_with(|| if is_dual { REQUIRED } else { SINGLE }.to_owned());
        let is_dual_stack = is_dual && policy.as_str() != SINGLE;
        self.add_families(cluster.primary_family(), is_dual_stack);
    }

    fn complete(&mut self, before: Option<&IpFamilySpec>, cluster: &Cidrs) -> Result<(), FamilyError> {
        let (first, is_dual) = (cluster.primary_family(), cluster.is_dual_stack());
        if !is_dual {
            self.check_single(first)?;
        }
        if let Some(before) = before {
            self.check_change(before)?;
        }
        if self.is_single() && self.addresses.len().max(self.families.len()) > 1 {
            let reason =
                "must be 'RequireDualStack' or 'PreferDualStack' when there are two cluster IPs or IP families";
            return invalid("spec.ipFamilyPolicy", json!(self.policy), reason);
        }
        self.policy.get_or_insert_with(|| SINGLE.to_owned());
        let is_dual_stack = is_dual && !self.is_single();
        self.add_families(first, is_dual_stack);
        self.check_families()
    }

    /// Rejects what a single-stack cluster cannot provide.
    fn check_single(&self, only: Family) -> Result<(), FamilyError> {
        if self.policy.as_deref() == Some(REQUIRED) {
            return invalid("spec.ipFamilyPolicy", json!(REQUIRED), NOT_DUAL);
        }
        if let Some(index) = self.families.iter().position(|family| family != only.name()) {
            let found = json!(self.families[index]);
            return invalid(format!("spec.ipFamilies[{index}]"), found, "not configured on this cluster");
        }
        if self.addresses.len() > 1 {
            return invalid("spec.clusterIPs", json!(self.addresses), NOT_DUAL);
        }
        Ok(())
    }

    fn check_change(&self, before: &IpFamilySpec) -> Result<(), FamilyError> {
        if !self.is_single() && self.addresses.len() < before.addresses.len() {
            let reason = "must be 'SingleStack' to release the secondary cluster IP";
            return invalid("spec.ipFamilyPolicy", json!(self.policy), reason);
        }
        if !self.is_single() && self.families.len() < before.families.len() {
            let reason = "must be 'SingleStack' to release the secondary IP family";
            return invalid("spec.ipFamilyPolicy", json!(self.policy), reason);
        }
        if self.is_headless() {
            return Ok(());
        }
        let differs = |after: Option<&String>, before: Option<&String>| after.zip(before).is_some_and(|(a, b)| a != b);
        if differs(self.families.first(), before.families.first()) {
            return invalid("spec.ipFamilies[0]", json!(self.families[0]), IMMUTABLE);
        }
        if differs(self.addresses.get(1), before.addresses.get(1)) {
            return invalid("spec.clusterIPs[1]", json!(self.addresses[1]), IMMUTABLE);
        }
        Ok(())
    }

    fn add_families(&mut self, first: Family, is_dual_stack: bool) {
        if self.families.is_empty() {
            self.families.push(first.name().to_owned());
        }
        if let [first] = self.families.as_slice()
            && (is_dual_stack || self.addresses.len() > 1)
            && let Some(first) = Family::from_name(first)
        {
            self.families.push(first.other().name().to_owned());
        }
    }

    fn check_families(&self) -> Result<(), FamilyError> {
        if let [first, second] = self.families.as_slice()
            && first == second
        {
            return invalid("spec.ipFamilies[1]", json!(second), "must be the other family");
        }
        for (index, (address, family)) in self.addresses.iter().zip(&self.families).enumerate() {
            // A malformed address is left to validation.
            if address.parse::<IpAddr>().is_ok_and(|address| Family::of(address).name() != family) {
                let reason = "must be of the family at the same index in `ipFamilies`";
                return invalid(format!("spec.clusterIPs[{index}]"), json!(address), reason);
            }
        }
        Ok(())
    }

    fn write(self, service: &mut Value) {
        let Some(spec) = value::child(service, "spec") else { return };
        if let Some(policy) = self.policy {
            spec["ipFamilyPolicy"] = json!(policy);
        }
        for (field, list) in [("ipFamilies", self.families), ("clusterIPs", self.addresses)] {
            if !list.is_empty() {
                spec[field] = json!(list);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const V4: &str = "10.43.0.9";
    const V6: &str = "fd00:43::9";

    /// A stored Service with this policy, these families and these addresses.
    fn stored(policy: &str, families: &[&str], addresses: &[&str]) -> Value {
        json!({"spec": {"selector": {"app": "web"}, "ipFamilyPolicy": policy, "ipFamilies": families,
            "clusterIP": addresses.first(), "clusterIPs": addresses}})
    }

    /// Describes the policy, families and addresses after `settle`, or the rejected field.
    fn completed(service: Value, old: Option<&Value>, is_dual: bool) -> String {
        completed_in(if is_dual { "10.43.0.0/16,fd00:43::/112" } else { "10.43.0.0/16" }, service, old)
    }

    /// Like `settled`, in a cluster with these ranges.
    fn completed_in(cluster: &str, mut service: Value, old: Option<&Value>) -> String {
        match complete_families(&mut service, old, &cluster.parse().unwrap()) {
            Err(error) => format!("{} {}", error.field, error.reason),
            Ok(()) => {
                let [families, addresses] =
                    ["ipFamilies", "clusterIPs"].map(|field| strings_at(&service["spec"], &format!("/{field}")));
                let policy = text(&service, "/spec/ipFamilyPolicy").unwrap_or_default();
                format!("{policy} {} {}", families.join(","), addresses.join(",")).trim_end().to_owned()
            }
        }
    }

    fn new(spec: Value) -> Value {
        let mut service =
            json!({"spec": {"selector": {"app": "web"}, "ipFamilies": ["IPv4"], "ipFamilyPolicy": SINGLE}});
        spec.as_object().unwrap().iter().for_each(|(key, value)| service["spec"][key] = value.clone());
        service
    }

    #[test]
    fn new_services_get_what_their_policy_and_the_cluster_allow() {
        let check = |spec: Value, single: &str, dual: &str| {
            assert_eq!(completed(new(spec.clone()), None, false), single, "{spec}");
            assert_eq!(completed(new(spec.clone()), None, true), dual, "{spec}");
        };
        let not_configured = "spec.ipFamilies[0] not configured on this cluster";
        check(json!({}), "SingleStack IPv4", "SingleStack IPv4");
        check(json!({"ipFamilies": ["IPv6"]}), not_configured, "SingleStack IPv6");
        check(json!({"ipFamilyPolicy": "PreferDualStack"}), "PreferDualStack IPv4", "PreferDualStack IPv4,IPv6");
        let required = json!({"ipFamilyPolicy": REQUIRED, "ipFamilies": ["IPv6"]});
        check(required, &format!("spec.ipFamilyPolicy {NOT_DUAL}"), "RequireDualStack IPv6,IPv4");
        let both = json!({"ipFamilyPolicy": "PreferDualStack", "clusterIP": V4, "clusterIPs": [V4, V6]});
        let expected = format!("PreferDualStack IPv4,IPv6 {V4},{V6}");
        check(both, &format!("spec.clusterIPs {NOT_DUAL}"), &expected);
    }

    #[test]
    fn services_default_to_ipv6_in_an_ipv6_only_cluster() {
        let check = |spec: Value, expected: &str| {
            let mut service = json!({ "spec": spec });
            default_to_ipv6(&mut service, None);
            assert_eq!(completed_in("fd00:43::/112", service, None), expected, "{spec}");
        };
        let selector = json!({"app": "web"});
        check(json!({"selector": selector}), "SingleStack IPv6");
        check(json!({"selector": selector, "ipFamilyPolicy": "PreferDualStack"}), "PreferDualStack IPv6");
        check(json!({"selector": selector, "clusterIP": "None"}), "SingleStack IPv6 None");
        check(json!({"clusterIP": "None"}), "SingleStack IPv6 None");
        let not_configured = "spec.ipFamilies[0] not configured on this cluster";
        check(json!({"selector": selector, "ipFamilies": ["IPv4"]}), not_configured);
        let required = json!({"selector": selector, "ipFamilyPolicy": REQUIRED});
        check(required, &format!("spec.ipFamilyPolicy {NOT_DUAL}"));
        let mut external_name = json!({"spec": {"type": "ExternalName"}});
        default_to_ipv6(&mut external_name, None);
        assert_eq!(external_name, json!({"spec": {"type": "ExternalName"}}));
    }

    #[test]
    fn inconsistent_family_fields_are_rejected() {
        let check = |spec: Value, field: &str| {
            let found = completed(new(spec), None, true);
            assert!(found.starts_with(&format!("{field} ")), "{found}");
        };
        check(json!({"ipFamilies": ["IPv4", "IPv6"]}), "spec.ipFamilyPolicy");
        check(json!({"clusterIP": V4, "clusterIPs": [V4, V6]}), "spec.ipFamilyPolicy");
        check(json!({"ipFamilies": ["IPv4", "IPv4"], "ipFamilyPolicy": REQUIRED}), "spec.ipFamilies[1]");
        check(json!({"clusterIP": V6, "clusterIPs": [V6]}), "spec.clusterIPs[0]");
    }

    #[test]
    fn selectorless_headless_services_default_to_dual_stack() {
        let selectorless = json!({"spec": {"clusterIP": "None", "ipFamilies": ["IPv4"]}});
        assert_eq!(completed(selectorless.clone(), None, false), "SingleStack IPv4 None");
        assert_eq!(completed(selectorless, None, true), "RequireDualStack IPv4,IPv6 None");
        let explicit = json!({"spec": {"clusterIP": "None", "ipFamilies": ["IPv6"], "ipFamilyPolicy": SINGLE}});
        assert_eq!(completed(explicit, None, false), "SingleStack IPv6 None");
    }

    #[test]
    fn policy_adds_and_removes_the_second_family() {
        let (single, dual) = (stored(SINGLE, &["IPv4"], &[V4]), stored(REQUIRED, &["IPv4", "IPv6"], &[V4, V6]));
        let changed = |old: &Value, field: &str, value: Value| {
            let mut service = old.clone();
            service["spec"][field] = value;
            completed(service, Some(old), true)
        };
        assert_eq!(changed(&single, "ipFamilyPolicy", json!(REQUIRED)), format!("RequireDualStack IPv4,IPv6 {V4}"));
        assert_eq!(changed(&dual, "ipFamilyPolicy", json!(SINGLE)), format!("SingleStack IPv4 {V4}"));
        assert!(changed(&dual, "clusterIPs", json!([V4])).contains("must be 'SingleStack' to release"));
        assert!(changed(&dual, "ipFamilies", json!(["IPv4"])).contains("must be 'SingleStack' to release"));
        assert_eq!(changed(&dual, "clusterIPs", json!([V4, "fd00:43::8"])), format!("spec.clusterIPs[1] {IMMUTABLE}"));
        assert_eq!(changed(&single, "ipFamilies", json!(["IPv6"])), format!("spec.ipFamilies[0] {IMMUTABLE}"));
        assert_eq!(changed(&dual, "sessionAffinity", json!("None")), format!("RequireDualStack IPv4,IPv6 {V4},{V6}"));
    }

    /// This also holds on a master that is not yet configured with the second family.
    #[test]
    fn unchanged_service_keeps_its_families() {
        let preferring = stored("PreferDualStack", &["IPv4"], &[V4]);
        assert_eq!(completed(preferring.clone(), Some(&preferring), true), format!("PreferDualStack IPv4 {V4}"));
        let dual = stored("PreferDualStack", &["IPv4", "IPv6"], &[V4, V6]);
        assert_eq!(completed(dual.clone(), Some(&dual), false), format!("PreferDualStack IPv4,IPv6 {V4},{V6}"));
    }
}
