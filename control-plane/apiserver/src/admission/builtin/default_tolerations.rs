//! Makes every pod tolerate a not-ready or unreachable node for a limited time, after which its controller may replace
//! it. The tolerations are restored if an update omits them.

use std::time::Duration;

use serde_json::{Value, json};
use xebec_model::Status;
use xebec_model::fit::{NOT_READY, UNREACHABLE};
use xebec_model::pod::outage::{FORMER_TOLERATION_SECONDS, OWN_TOLERATIONS};
use xebec_model::value::list;

use crate::admission::{Admission, AdmissionRequest};

const TAINTS: [&str; 2] = [NOT_READY, UNREACHABLE];

/// The `DefaultTolerationSeconds` admission plugin.
pub struct DefaultTolerations {
    seconds: u64,
}

impl DefaultTolerations {
    /// `toleration` applies to pods that have no toleration of their own.
    pub fn new(toleration: Duration) -> DefaultTolerations {
        DefaultTolerations { seconds: toleration.as_secs() }
    }
}

impl Admission for DefaultTolerations {
    fn name(&self) -> &'static str {
        "DefaultTolerationSeconds"
    }

    fn mutate(&self, request: &mut AdmissionRequest<'_>) -> Result<(), Status> {
        if !request.creates("pods") && !request.updates("pods") {
            return Ok(());
        }
        mark_own_tolerations(request.object, request.old);
        let Some(spec) = request.object.get_mut("spec").and_then(Value::as_object_mut) else { return Ok(()) };
        let tolerations = spec.entry("tolerations").or_insert_with(|| json!([]));
        let Some(tolerations) = tolerations.as_array_mut() else { return Ok(()) };
        for taint in TAINTS {
            if !tolerations.iter().any(|toleration| tolerates(toleration, taint)) {
                let seconds = self.seconds;
                tolerations.push(
                    json!({"key": taint, "operator": "Exists", "effect": "NoExecute", "tolerationSeconds": seconds}),
                );
            }
        }
        Ok(())
    }
}

/// Annotates a pod that asks for the time that used to be the default, so that controllers take it literally.
fn mark_own_tolerations(pod: &mut Value, old: Option<&Value>) {
    let is_marked = |pod: &Value| pod["metadata"]["annotations"].get(OWN_TOLERATIONS).is_some();
    let is_inherited = old.is_some_and(|old| has_former_default(old) && !is_marked(old));
    if !has_former_default(pod) || is_inherited {
        return;
    }
    let Some(metadata) = pod.get_mut("metadata").and_then(Value::as_object_mut) else { return };
    if let Some(annotations) = metadata.entry("annotations").or_insert_with(|| json!({})).as_object_mut() {
        annotations.insert(OWN_TOLERATIONS.to_owned(), json!("true"));
    }
}

fn has_former_default(pod: &Value) -> bool {
    list(pod, "/spec/tolerations").iter().any(|toleration| {
        toleration["tolerationSeconds"] == FORMER_TOLERATION_SECONDS
            && TAINTS.iter().any(|taint| tolerates(toleration, taint))
    })
}

/// An empty key tolerates every taint, an empty effect every effect.
fn tolerates(toleration: &Value, taint: &str) -> bool {
    let field = |name: &str| toleration.get(name).and_then(Value::as_str).unwrap_or_default();
    let key = field("key");
    let effect = field("effect");
    (key.is_empty() || key == taint) && (effect.is_empty() || effect == "NoExecute")
}
