//! StatefulSet: pods with stable names and storage, created and updated in order.

use serde_json::{Value, json};
use xebec_model::value::{self, number};
use xebec_model::{FieldErrors, kinds as descriptors, names};

use crate::checks;
use crate::checks::rule::FieldRule;
use crate::columns::{Column, cells};
use crate::defaults::FieldDefault;
use crate::kind::{Kind, Strategy};
use crate::{defaults, validation};

pub static STATEFUL_SET: Kind = Kind {
    name_rule: names::dns_label,
    generation: true,
    columns: &[
        Column::NAME,
        Column::text("Ready", "The number of ready replicas out of the desired number.", |o, _| ready(o)),
        Column::AGE,
        Column::text("Containers", "The names of the containers.", cells::template_containers).wide(),
        Column::text("Images", "The images of the containers.", cells::template_images).wide(),
    ],
    defaults: &[
        FieldDefault::number("spec.replicas", 1),
        FieldDefault::number("spec.revisionHistoryLimit", 10),
        FieldDefault::text("spec.podManagementPolicy", "OrderedReady"),
        FieldDefault::text("spec.updateStrategy.type", "RollingUpdate"),
        FieldDefault::structure("spec.persistentVolumeClaimRetentionPolicy"),
        FieldDefault::text("spec.persistentVolumeClaimRetentionPolicy.whenDeleted", "Retain"),
        FieldDefault::text("spec.persistentVolumeClaimRetentionPolicy.whenScaled", "Retain"),
    ],
    rules: &[
        FieldRule::at_least("spec.replicas", 0),
        FieldRule::at_least("spec.minReadySeconds", 0),
        FieldRule::named("spec.serviceName", names::dns_label),
        FieldRule::at_least("spec.ordinals.start", 0),
        FieldRule::one_of("spec.podManagementPolicy", &["OrderedReady", "Parallel"]),
        FieldRule::one_of("spec.updateStrategy.type", &["OnDelete", "RollingUpdate"]),
        FieldRule::at_least("spec.updateStrategy.rollingUpdate.partition", 0),
        FieldRule::one_of("spec.persistentVolumeClaimRetentionPolicy.whenDeleted", &["Delete", "Retain"]),
        FieldRule::one_of("spec.persistentVolumeClaimRetentionPolicy.whenScaled", &["Delete", "Retain"]),
        FieldRule::required("spec.volumeClaimTemplates[].metadata"),
        FieldRule::required("spec.volumeClaimTemplates[].metadata.name"),
    ],
    strategy: &StatefulSetStrategy,
    ..Kind::new(&descriptors::STATEFUL_SET)
};

fn ready(set: &Value) -> Value {
    let ready = number(set, "/status/readyReplicas").unwrap_or(0);
    json!(format!("{ready}/{}", number(set, "/spec/replicas").unwrap_or(0)))
}

struct StatefulSetStrategy;

impl Strategy for StatefulSetStrategy {
    fn default(&self, set: &mut Value) {
        let Some(spec) = value::child(set, "spec") else { return };
        defaults::pod::template(spec);
        value::items(spec, "volumeClaimTemplates").for_each(defaults::volume::claim_template);
        let strategy = value::existing(spec, "updateStrategy").filter(|strategy| strategy["type"] == "RollingUpdate");
        if let Some(rolling) = strategy.and_then(|strategy| value::child(strategy, "rollingUpdate")) {
            value::fill(rolling, "partition", 0);
            value::fill(rolling, "maxUnavailable", 1);
        }
    }

    fn validate(&self, set: &Value) -> FieldErrors {
        checks::typed(set, validation::workload::stateful_set)
    }

    fn validate_update(&self, new: &Value, old: &Value) -> FieldErrors {
        validation::workload::stateful_set_update(new, old)
    }
}
