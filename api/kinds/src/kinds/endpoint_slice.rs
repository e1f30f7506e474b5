//! EndpointSlice: the addresses behind a Service.

use jiff::Timestamp;
use serde_json::Value;
use xebec_model::value::{list, number};
use xebec_model::{FieldErrors, kinds as descriptors, names};

use crate::checks::rule::FieldRule;
use crate::columns::{Column, cells};
use crate::kind::{Kind, Strategy};
use crate::validation;
use crate::validation::pod::ports::PROTOCOLS;

pub static ENDPOINT_SLICE: Kind = Kind {
    generation: true,
    columns: &[
        Column::NAME,
        Column::text("AddressType", "The type of the addresses.", |o, _| cells::or_none(o, "/addressType")),
        Column::text("Ports", "The ports of the endpoints.", ports),
        Column::text("Endpoints", "The addresses of the endpoints.", endpoints),
        Column::AGE,
    ],
    rules: &[
        FieldRule::required("addressType"),
        FieldRule::one_of("addressType", &["FQDN", "IPv4", "IPv6"]),
        FieldRule::max_items("endpoints", 1_000),
        FieldRule::required("endpoints[].addresses"),
        FieldRule::max_items("endpoints[].addresses", 100),
        FieldRule::named("endpoints[].nodeName", names::dns_subdomain),
        FieldRule::required("endpoints[].hints.forNodes[].name"),
        FieldRule::named("endpoints[].hints.forNodes[].name", names::dns_subdomain),
        FieldRule::named("endpoints[].hints.forZones[].name", names::label_value),
        FieldRule::named("endpoints[].hostname", names::dns_label),
        FieldRule::max_items("ports", 100),
        FieldRule::named("ports[].name", names::dns_label),
        FieldRule::one_of("ports[].protocol", &PROTOCOLS),
        FieldRule::within("ports[].port", 1, 65_535),
        FieldRule::named("ports[].appProtocol", names::qualified_name),
        FieldRule::immutable("addressType"),
    ],
    strategy: &EndpointSliceStrategy,
    ..Kind::new(&descriptors::ENDPOINT_SLICE)
};

fn ports(slice: &Value, _: Timestamp) -> Value {
    let port = |p: &Value| number(p, "/port").map_or_else(|| "*".to_owned(), |n| n.to_string());
    let texts: Vec<String> = list(slice, "/ports").iter().map(port).collect();
    if texts.is_empty() { "<unset>".into() } else { cells::first_three(&texts) }
}

fn endpoints(slice: &Value, _: Timestamp) -> Value {
    let all_addresses = list(slice, "/endpoints").iter().flat_map(|e| list(e, "/addresses"));
    let texts: Vec<String> = all_addresses.filter_map(Value::as_str).map(str::to_owned).collect();
    if texts.is_empty() { "<unset>".into() } else { cells::first_three(&texts) }
}

struct EndpointSliceStrategy;

impl Strategy for EndpointSliceStrategy {
    fn default(&self, slice: &mut Value) {
        for port in xebec_model::value::items(slice, "ports") {
            xebec_model::value::fill(port, "name", "");
            xebec_model::value::fill(port, "protocol", "TCP");
        }
    }

    fn wants_changed(&self, new: &Value, old: &Value) -> bool {
        let labels = |o: &Value| o.pointer("/metadata/labels").cloned();
        labels(new) != labels(old)
    }

    fn validate(&self, slice: &Value) -> FieldErrors {
        validation::networking::endpoint_slice::validate(slice)
    }
}
