//! ServiceCIDR and IPAddress: the address ranges for Services, and their allocations.

use serde_json::{Value, json};
use xebec_model::value::text;
use xebec_model::{FieldErrors, kinds as descriptors, names};

use crate::checks::rule::FieldRule;
use crate::columns::{Column, cells};
use crate::kind::{Kind, Strategy};
use crate::validation;

pub static SERVICE_CIDR: Kind = Kind {
    columns: &[
        Column::NAME,
        Column::text("CIDRs", "The address ranges.", |o, _| cells::texts(o, "/spec/cidrs")),
        Column::AGE,
    ],
    rules: &[
        FieldRule::required("spec.cidrs"),
        FieldRule::max_items("spec.cidrs", 2),
        FieldRule::named("spec.cidrs[]", names::cidr),
    ],
    strategy: &ServiceCidrStrategy,
    ..Kind::new(&descriptors::SERVICE_CIDR)
};

pub static IP_ADDRESS: Kind = Kind {
    name_rule: names::ip_address,
    columns: &[
        Column::NAME,
        Column::text("ParentRef", "The object that the address is allocated to.", |o, _| parent(o)),
    ],
    selectable: selectable_fields,
    rules: &[
        FieldRule::required("spec.parentRef"),
        FieldRule::named("spec.parentRef.group", names::dns_subdomain),
        FieldRule::required("spec.parentRef.resource"),
        FieldRule::named("spec.parentRef.resource", names::path_segment),
        FieldRule::required("spec.parentRef.name"),
        FieldRule::named("spec.parentRef.name", names::path_segment),
        FieldRule::named("spec.parentRef.namespace", names::path_segment),
        FieldRule::immutable("spec.parentRef"),
    ],
    ..Kind::new(&descriptors::IP_ADDRESS)
};

fn selectable_fields(address: &Value) -> Vec<(&'static str, String)> {
    const FIELDS: [(&str, &str); 4] = [
        ("spec.parentRef.group", "/spec/parentRef/group"),
        ("spec.parentRef.resource", "/spec/parentRef/resource"),
        ("spec.parentRef.namespace", "/spec/parentRef/namespace"),
        ("spec.parentRef.name", "/spec/parentRef/name"),
    ];
    FIELDS.iter().map(|(name, at)| (*name, text(address, at).unwrap_or_default().to_owned())).collect()
}

/// Formats the parent, such as `services/default/kubernetes`.
fn parent(address: &Value) -> Value {
    if address.pointer("/spec/parentRef").is_none() {
        return json!("<none>");
    }
    let part = |field| text(address, &format!("/spec/parentRef/{field}"));
    let group = part("group").map(|group| format!(".{group}")).unwrap_or_default();
    let namespace = part("namespace").map(|namespace| format!("{namespace}/")).unwrap_or_default();
    let resource = part("resource").unwrap_or_default();
    json!(format!("{resource}{group}/{namespace}{}", part("name").unwrap_or_default()))
}

struct ServiceCidrStrategy;

impl Strategy for ServiceCidrStrategy {
    fn validate(&self, range: &Value) -> FieldErrors {
        validation::networking::network::service_cidr(range)
    }

    fn validate_update(&self, new: &Value, old: &Value) -> FieldErrors {
        validation::networking::network::service_cidr_update(new, old)
    }
}
