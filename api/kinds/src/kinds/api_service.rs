//! APIService: an API group version and the server that provides it.

use jiff::Timestamp;
use serde_json::{Value, json};
use xebec_model::meta::conditions;
use xebec_model::value::text;
use xebec_model::{FieldErrors, kinds as descriptors, names};

use crate::checks::rule::FieldRule;
use crate::columns::Column;
use crate::defaults::FieldDefault;
use crate::kind::{Kind, Strategy};
use crate::validation;

pub static API_SERVICE: Kind = Kind {
    name_rule: names::path_segment,
    needs_version: true,
    columns: &[
        Column::NAME,
        Column::text("Service", "The Service that provides the API, or Local.", service),
        Column::text("Available", "Whether the API is available.", |o, _| json!(available(o))),
        Column::AGE,
    ],
    defaults: &[FieldDefault::number("spec.service.port", 443)],
    rules: &[
        FieldRule::named("spec.group", names::dns_subdomain),
        FieldRule::required("spec.version"),
        FieldRule::named("spec.version", names::dns_1035_label),
        FieldRule::within("spec.groupPriorityMinimum", 1, 20_000),
        FieldRule::within("spec.versionPriority", 1, 1_000),
        FieldRule::required("spec.service.name"),
        FieldRule::required("spec.service.namespace"),
        FieldRule::within("spec.service.port", 1, 65_535),
    ],
    strategy: &ApiServiceStrategy,
    ..Kind::new(&descriptors::API_SERVICE)
};

fn service(object: &Value, _: Timestamp) -> Value {
    let Some(service) = object.pointer("/spec/service") else { return json!("Local") };
    let part = |pointer| text(service, pointer).unwrap_or_default();
    json!(format!("{}/{}", part("/namespace"), part("/name")))
}

fn available(object: &Value) -> String {
    let Some(condition) = conditions::find(object, "Available") else { return "Unknown".to_owned() };
    let status = text(condition, "/status").unwrap_or("Unknown");
    match text(condition, "/reason").filter(|_| status != "True") {
        Some(reason) => format!("{status} ({reason})"),
        None => status.to_owned(),
    }
}

struct ApiServiceStrategy;

impl Strategy for ApiServiceStrategy {
    fn validate(&self, object: &Value) -> FieldErrors {
        validation::definition::api_service(object)
    }
}
