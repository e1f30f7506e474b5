//! Endpoints: the addresses behind a Service. Superseded by EndpointSlice.

use jiff::Timestamp;
use serde_json::Value;
use xebec_model::field::{FieldError, FieldErrors, FieldPath};
use xebec_model::value::{list, number, text};
use xebec_model::{kinds as descriptors, names};

use crate::checks::rule::FieldRule;
use crate::columns::{Column, cells};
use crate::defaults::FieldDefault;
use crate::kind::{Kind, Strategy};
use crate::validation::pod::ports::PROTOCOLS;

pub static ENDPOINTS: Kind = Kind {
    deprecation: Some("v1 Endpoints is deprecated in v1.33+; use discovery.k8s.io/v1 EndpointSlice"),
    columns: &[Column::NAME, Column::text("Endpoints", "The addresses with their ports.", endpoints), Column::AGE],
    defaults: &[FieldDefault::text("subsets[].ports[].protocol", "TCP")],
    rules: &[
        FieldRule::required("subsets[].addresses[].ip"),
        FieldRule::named("subsets[].addresses[].ip", names::endpoint_address),
        FieldRule::required("subsets[].notReadyAddresses[].ip"),
        FieldRule::named("subsets[].notReadyAddresses[].ip", names::endpoint_address),
        FieldRule::named("subsets[].addresses[].hostname", names::dns_label),
        FieldRule::named("subsets[].addresses[].nodeName", names::dns_subdomain),
        FieldRule::named("subsets[].notReadyAddresses[].hostname", names::dns_label),
        FieldRule::named("subsets[].notReadyAddresses[].nodeName", names::dns_subdomain),
        FieldRule::required("subsets[].ports[].port"),
        FieldRule::within("subsets[].ports[].port", 1, 65535),
        FieldRule::named("subsets[].ports[].appProtocol", names::qualified_name),
        FieldRule::named("subsets[].ports[].name", names::dns_label),
        FieldRule::one_of("subsets[].ports[].protocol", &PROTOCOLS),
    ],
    strategy: &EndpointsStrategy,
    ..Kind::new(&descriptors::ENDPOINTS)
};

struct EndpointsStrategy;

impl Strategy for EndpointsStrategy {
    fn validate(&self, endpoints: &Value) -> FieldErrors {
        let mut errors = FieldErrors::new();
        for (index, subset) in list(endpoints, "/subsets").iter().enumerate() {
            let empty = list(subset, "/addresses").is_empty() && list(subset, "/notReadyAddresses").is_empty();
            errors.require(!empty, || {
                let path = FieldPath::new("subsets").index(index);
                FieldError::required(&path, "must specify `addresses` or `notReadyAddresses`")
            });
        }
        errors
    }
}

/// Lists each ready address with each port of its subset.
fn endpoints(object: &Value, _: Timestamp) -> Value {
    let mut texts = Vec::new();
    for subset in list(object, "/subsets") {
        let hosts = list(subset, "/addresses").iter().filter_map(|address| text(address, "/ip"));
        let ports: Vec<i64> = list(subset, "/ports").iter().filter_map(|port| number(port, "/port")).collect();
        for host in hosts {
            match ports.as_slice() {
                [] => texts.push(host.to_owned()),
                ports => texts.extend(ports.iter().map(|port| with_port(host, *port))),
            }
        }
    }
    cells::first_three(&texts)
}

fn with_port(host: &str, port: i64) -> String {
    if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
}
