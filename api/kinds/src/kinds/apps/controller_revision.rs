//! ControllerRevision: a snapshot of a workload, stored for rollbacks.

use jiff::Timestamp;
use serde_json::{Value, json};
use xebec_model::kinds as descriptors;
use xebec_model::value::{list, text};

use crate::checks::rule::FieldRule;
use crate::columns::{Column, cells};
use crate::kind::Kind;

pub static CONTROLLER_REVISION: Kind = Kind {
    columns: &[
        Column::NAME,
        Column::text("Controller", "The controller that owns the revision.", controller),
        Column::number("Revision", "The revision number.", |o, _| cells::count(o, "/revision")),
        Column::AGE,
    ],
    rules: &[FieldRule::at_least("revision", 0), FieldRule::required("data"), FieldRule::immutable("data")],
    ..Kind::new(&descriptors::CONTROLLER_REVISION)
};

fn controller(object: &Value, _: Timestamp) -> Value {
    let owner = list(object, "/metadata/ownerReferences").iter().find(|owner| owner["controller"] == true);
    let Some(owner) = owner else { return json!("<none>") };
    let kind = text(owner, "/kind").unwrap_or_default().to_ascii_lowercase();
    let group = text(owner, "/apiVersion").and_then(|version| version.split_once('/')).map(|(group, _)| group);
    let group = group.map(|group| format!(".{group}")).unwrap_or_default();
    json!(format!("{kind}{group}/{}", text(owner, "/name").unwrap_or_default()))
}
