//! PodTemplate: a stored template for creating pods.

use serde_json::Value;
use xebec_model::value::{list, text};
use xebec_model::{FieldErrors, kinds as descriptors};

use crate::checks;
use crate::columns::{Column, cells};
use crate::kind::{Kind, Strategy};
use crate::{defaults, validation};

pub static POD_TEMPLATE: Kind = Kind {
    shown_deleted: true,
    generation: true,
    columns: &[
        Column::NAME,
        Column::text("Containers", "The names of the containers.", |o, _| containers(o, "/name")),
        Column::text("Images", "The images of the containers.", |o, _| containers(o, "/image")),
        Column::text("Pod Labels", "The labels of the pods.", |o, _| cells::map(o, "/template/metadata/labels")),
    ],
    strategy: &PodTemplateStrategy,
    ..Kind::new(&descriptors::POD_TEMPLATE)
};

fn containers(object: &Value, field: &str) -> Value {
    cells::join(list(object, "/template/spec/containers").iter().filter_map(|container| text(container, field)))
}

struct PodTemplateStrategy;

impl Strategy for PodTemplateStrategy {
    fn default(&self, object: &mut Value) {
        defaults::pod::template(object);
    }

    fn validate(&self, object: &Value) -> FieldErrors {
        checks::typed(object, validation::workload::pod_template)
    }
}
