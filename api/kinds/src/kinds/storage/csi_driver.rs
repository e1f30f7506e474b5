//! CSIDriver: a CSI driver and the behavior that it needs from the cluster.

use serde_json::{Value, json};
use xebec_model::value::{self, list, text};
use xebec_model::{FieldErrors, kinds as descriptors};

use crate::checks::rule::FieldRule;
use crate::columns::{Column, cells};
use crate::defaults::FieldDefault;
use crate::kind::{Kind, Strategy};
use crate::validation;

pub static CSI_DRIVER: Kind = Kind {
    shown_deleted: true,
    generation: true,
    needs_version: true,
    columns: &[
        Column::NAME,
        Column::text("AttachRequired", "Whether volumes must be attached before they are mounted.", |o, _| {
            cells::flag(o, "/spec/attachRequired")
        })
        .boolean(),
        Column::text("PodInfoOnMount", "Whether the driver receives pod information on mount.", |o, _| {
            cells::flag(o, "/spec/podInfoOnMount")
        })
        .boolean(),
        Column::text("StorageCapacity", "Whether the driver reports its storage capacity.", |o, _| {
            cells::flag(o, "/spec/storageCapacity")
        })
        .boolean(),
        Column::text(
            "TokenRequests",
            "The audiences of the service account tokens that the driver requests.",
            |o, _| audiences(o),
        ),
        Column::text("RequiresRepublish", "Whether volumes are republished periodically.", |o, _| {
            cells::flag(o, "/spec/requiresRepublish")
        })
        .boolean(),
        Column::text("Modes", "The supported volume lifecycle modes.", |o, _| {
            cells::texts(o, "/spec/volumeLifecycleModes")
        }),
        Column::AGE,
    ],
    defaults: &[
        FieldDefault::flag("spec.attachRequired", true),
        FieldDefault::flag("spec.podInfoOnMount", false),
        FieldDefault::flag("spec.storageCapacity", false),
        FieldDefault::flag("spec.requiresRepublish", false),
        FieldDefault::flag("spec.seLinuxMount", false),
        FieldDefault::text("spec.fsGroupPolicy", "ReadWriteOnceWithFSType"),
    ],
    rules: &[
        FieldRule::one_of("spec.fsGroupPolicy", &["File", "None", "ReadWriteOnceWithFSType"]),
        FieldRule::one_of("spec.volumeLifecycleModes[]", &["Ephemeral", "Persistent"]),
        FieldRule::within("spec.tokenRequests[].expirationSeconds", 600, 1 << 32),
        FieldRule::at_least("spec.nodeAllocatableUpdatePeriodSeconds", 10),
        FieldRule::immutable("spec.attachRequired"),
        FieldRule::immutable("spec.volumeLifecycleModes"),
    ],
    strategy: &CsiDriverStrategy,
    ..Kind::new(&descriptors::CSI_DRIVER)
};

fn audiences(driver: &Value) -> Value {
    let requests = list(driver, "/spec/tokenRequests");
    if requests.is_empty() {
        return json!("<unset>");
    }
    let audiences: Vec<&str> = requests.iter().map(|request| text(request, "/audience").unwrap_or_default()).collect();
    json!(audiences.join(","))
}

struct CsiDriverStrategy;

impl Strategy for CsiDriverStrategy {
    fn default(&self, driver: &mut Value) {
        let Some(spec) = value::child(driver, "spec") else { return };
        if value::list(spec, "/volumeLifecycleModes").is_empty() {
            spec["volumeLifecycleModes"] = json!(["Persistent"]);
        }
    }

    fn validate(&self, driver: &Value) -> FieldErrors {
        validation::storage::driver(driver)
    }
}
