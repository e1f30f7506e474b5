//! Pod: containers that run together on one node.

use k8s_openapi::api::core::v1::{Pod, PodSpec, PodStatus};
use serde::Deserialize;
use serde_json::{Value, json};
use xebec_model::field::FieldErrors;
use xebec_model::kinds as descriptors;
use xebec_model::kinds::Subresource;
use xebec_model::pod::{Phase, qos};
use xebec_model::value::{self, list, text};

use crate::checks;
use crate::columns::{Column, cells, pod as pod_cells};
use crate::kind::{Kind, Strategy};
use crate::{defaults, validation};

pub static POD: Kind = Kind {
    shown_deleted: true,
    generation: true,
    columns: &[
        Column::NAME,
        Column::text("Ready", "The number of ready containers out of the total.", pod_cells::ready),
        Column::text("Status", "A summary of the state of the pod.", pod_cells::status),
        Column::text("Restarts", "The number of container restarts.", pod_cells::restarts),
        Column::AGE,
        Column::text("IP", "The IP address of the pod.", |o, _| cells::or_none(o, "/status/podIP")).wide(),
        Column::text("Node", "The node that the pod is assigned to.", |o, _| cells::or_none(o, "/spec/nodeName"))
            .wide(),
        Column::text("Nominated Node", "The node on which pods are being preempted for this pod.", |o, _| {
            cells::or_none(o, "/status/nominatedNodeName")
        })
        .wide(),
        Column::text("Readiness Gates", "The number of satisfied readiness gates out of the total.", |o, _| {
            readiness_gates(o)
        })
        .wide(),
    ],
    selectable,
    strategy: &PodStrategy,
    ..Kind::new(&descriptors::POD)
};

fn selectable(pod: &Value) -> Vec<(&'static str, String)> {
    const FIELDS: [(&str, &str); 8] = [
        ("spec.nodeName", "/spec/nodeName"),
        ("spec.restartPolicy", "/spec/restartPolicy"),
        ("spec.schedulerName", "/spec/schedulerName"),
        ("spec.serviceAccountName", "/spec/serviceAccountName"),
        ("status.phase", "/status/phase"),
        ("status.podIP", "/status/podIP"),
        ("status.podIPs", "/status/podIPs/0/ip"),
        ("status.nominatedNodeName", "/status/nominatedNodeName"),
    ];
    let mut fields: Vec<(&'static str, String)> =
        FIELDS.iter().map(|(name, at)| (*name, text(pod, at).unwrap_or_default().to_owned())).collect();
    fields.push(("spec.hostNetwork", (pod["spec"]["hostNetwork"] == true).to_string()));
    fields
}

fn readiness_gates(pod: &Value) -> Value {
    let gates = list(pod, "/spec/readinessGates");
    if gates.is_empty() {
        return json!("<none>");
    }
    let is_satisfied =
        |gate: &&Value| text(gate, "/conditionType").is_some_and(|c| xebec_model::meta::conditions::is_true(pod, c));
    json!(format!("{}/{}", gates.iter().filter(is_satisfied).count(), gates.len()))
}

/// A pod without its metadata, which is validated separately and whose `managedFields` is costly to decode.
#[derive(Deserialize)]
struct SpecAndStatus {
    spec: Option<PodSpec>,
    status: Option<PodStatus>,
}

struct PodStrategy;

impl Strategy for PodStrategy {
    fn default(&self, pod: &mut Value) {
        defaults::pod::pod(pod);
    }

    fn prepare_create(&self, pod: &mut Value) {
        defaults::app_armor::from_annotations(pod);
        pod["status"] = json!({ "phase": "Pending", "qosClass": qos::class(pod) });
        if !list(pod, "/spec/schedulingGates").is_empty() {
            let message = "Scheduling is blocked due to non-empty scheduling gates";
            pod["status"]["conditions"] = json!([{
                "type": "PodScheduled", "status": "False", "reason": "SchedulingGated", "message": message,
            }]);
        }
    }

    fn prepare_status_update(&self, new: &mut Value, old: &Value) {
        if let (Some(status), Some(class)) = (value::child(new, "status"), old.pointer("/status/qosClass")) {
            status["qosClass"] = class.clone();
        }
    }

    fn take_part(&self, subresource: Subresource, pod: &mut Value, proposed: &Value) {
        match subresource {
            Subresource::EphemeralContainers => validation::pod::subresources::take_ephemeral_containers(pod, proposed),
            Subresource::Resize => validation::pod::subresources::take_resources(pod, proposed),
            _ => {}
        }
    }

    fn validate(&self, pod: &Value) -> FieldErrors {
        match SpecAndStatus::deserialize(pod) {
            Ok(SpecAndStatus { spec, status }) => {
                let mut errors = FieldErrors::new();
                validation::pod::validate(&Pod { spec, status, ..Pod::default() }, &mut errors);
                errors
            }
            Err(_) => checks::typed(pod, validation::pod::validate),
        }
    }

    /// The rules read only the spec, so an unchanged spec has no new errors. The status just has to decode.
    fn validate_again(&self, new: &Value, old: &Value) -> FieldErrors {
        if new["spec"] == old["spec"] && Option::<PodStatus>::deserialize(&new["status"]).is_ok() {
            return FieldErrors::new();
        }
        self.validate(new)
    }

    fn validate_update(&self, new: &Value, old: &Value) -> FieldErrors {
        validation::pod::update::validate(new, old)
    }

    fn validate_part_update(&self, part: Subresource, new: &Value, old: &Value) -> FieldErrors {
        match part {
            Subresource::EphemeralContainers => validation::pod::subresources::ephemeral_containers(new, old),
            Subresource::Resize => validation::pod::subresources::resize(new, old),
            _ => self.validate_update(new, old),
        }
    }

    /// An unscheduled pod counts as ended, because no node has to stop it.
    fn has_ended(&self, pod: &Value) -> bool {
        text(pod, "/spec/nodeName").is_none() || Phase::of_value(pod).is_final()
    }

    fn grace_seconds(&self, pod: &Value) -> Option<i64> {
        if self.has_ended(pod) {
            return Some(0);
        }
        Some(value::number(pod, "/spec/terminationGracePeriodSeconds").unwrap_or(defaults::pod::GRACE_SECONDS).max(0))
    }
}
