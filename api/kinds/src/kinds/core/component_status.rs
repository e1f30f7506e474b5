//! ComponentStatus: the health of a control plane component. It is not stored; a master checks on each request.

use serde_json::{Value, json};
use xebec_model::kinds as descriptors;
use xebec_model::value::text;

use crate::columns::Column;
use crate::kind::Kind;

pub static COMPONENT_STATUS: Kind = Kind {
    deprecation: Some("v1 ComponentStatus is deprecated in v1.19+"),
    columns: &[
        Column::NAME,
        Column::text("Status", "Whether the component is healthy.", |o, _| json!(status(o))),
        Column::text("Message", "The message of the health check.", |o, _| condition_field(o, "/message")),
        Column::text("Error", "The error of the health check.", |o, _| condition_field(o, "/error")),
    ],
    ..Kind::new(&descriptors::COMPONENT_STATUS)
};

fn healthy(component: &Value) -> Option<&Value> {
    component["conditions"].as_array()?.iter().find(|condition| condition["type"] == "Healthy")
}

fn status(component: &Value) -> &'static str {
    match healthy(component).map(|condition| condition["status"] == "True") {
        Some(true) => "Healthy",
        Some(false) => "Unhealthy",
        None => "Unknown",
    }
}

fn condition_field(component: &Value, field: &str) -> Value {
    json!(healthy(component).and_then(|condition| text(condition, field)).unwrap_or_default())
}
