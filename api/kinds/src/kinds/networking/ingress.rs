//! Ingress: routes external HTTP requests to Services.

use jiff::Timestamp;
use serde_json::{Value, json};
use xebec_model::value::{list, text};
use xebec_model::{FieldErrors, kinds as descriptors};

use crate::checks;
use crate::columns::{Column, cells};
use crate::kind::{Kind, Strategy};
use crate::validation;

pub static INGRESS: Kind = Kind {
    generation: true,
    columns: &[
        Column::NAME,
        Column::text("Class", "The IngressClass.", |o, _| cells::or_none(o, "/spec/ingressClassName")),
        Column::text("Hosts", "The hosts that the rules match.", hosts),
        Column::text("Address", "The addresses at which the Ingress is reachable.", |o, _| json!(addresses(o))),
        Column::text("Ports", "The ports that are open.", |o, _| ports(o)),
        Column::AGE,
    ],
    strategy: &IngressStrategy,
    ..Kind::new(&descriptors::INGRESS)
};

fn hosts(ingress: &Value, _: Timestamp) -> Value {
    let hosts: Vec<String> =
        list(ingress, "/spec/rules").iter().filter_map(|rule| text(rule, "/host")).map(str::to_owned).collect();
    if hosts.is_empty() { json!("*") } else { cells::first_three(&hosts) }
}

fn addresses(ingress: &Value) -> String {
    let ingress_entries = list(ingress, "/status/loadBalancer/ingress");
    let mut entries: Vec<&str> =
        ingress_entries.iter().filter_map(|point| text(point, "/ip").or(text(point, "/hostname"))).collect();
    entries.sort_unstable();
    entries.dedup();
    entries.join(",")
}

fn ports(ingress: &Value) -> Value {
    if list(ingress, "/spec/tls").is_empty() { json!("80") } else { json!("80, 443") }
}

struct IngressStrategy;

impl Strategy for IngressStrategy {
    fn validate(&self, ingress: &Value) -> FieldErrors {
        checks::typed(ingress, validation::networking::ingress::validate)
    }
}
