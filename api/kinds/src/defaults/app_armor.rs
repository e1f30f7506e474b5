//! Converts the legacy AppArmor annotations to the `appArmorProfile` field. Nodes read only the field.

use serde_json::{Value, json};
use xebec_model::value::{self, entries, items};

const ANNOTATION_PREFIX: &str = "container.apparmor.security.beta.kubernetes.io/";

/// Sets each container's profile from its annotation, unless the container already has one or the pod-level profile is
/// the same.
pub fn from_annotations(pod: &mut Value) {
    let annotations = entries(pod, "/metadata/annotations");
    let profiles: Vec<(String, Value)> = annotations
        .filter_map(|(key, text)| Some((key.strip_prefix(ANNOTATION_PREFIX)?.to_owned(), profile(text.as_str()?)?)))
        .collect();
    let pod_profile = pod.pointer("/spec/securityContext/appArmorProfile").cloned();
    let Some(spec) = value::existing(pod, "spec") else { return };
    for (name, profile) in profiles.into_iter().filter(|(_, profile)| pod_profile.as_ref() != Some(profile)) {
        for field in ["initContainers", "containers"] {
            let named = items(spec, field).filter(|container| container["name"] == name);
            for context in named.filter_map(|container| value::child(container, "securityContext")) {
                value::fill(context, "appArmorProfile", profile.clone());
            }
        }
    }
}

/// Parses an annotation value. Invalid values are left to the code that reads the annotations.
fn profile(text: &str) -> Option<Value> {
    match text {
        "runtime/default" => Some(json!({"type": "RuntimeDefault"})),
        "unconfined" => Some(json!({"type": "Unconfined"})),
        _ => {
            let name = text.strip_prefix("localhost/").filter(|name| !name.is_empty())?;
            Some(json!({"type": "Localhost", "localhostProfile": name}))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(annotation: &str, context: Value, expected: Value) {
        let mut pod = json!({
            "metadata": {"annotations": {format!("{ANNOTATION_PREFIX}c"): annotation, "example.com/note": "unconfined"}},
            "spec": {
                "securityContext": {"appArmorProfile": {"type": "RuntimeDefault"}},
                "containers": [{"name": "c", "securityContext": context}, {"name": "d"}],
            },
        });
        from_annotations(&mut pod);
        assert_eq!(pod["spec"]["containers"][0]["securityContext"]["appArmorProfile"], expected, "{annotation}");
        assert_eq!(pod["spec"]["containers"][1], json!({"name": "d"}));
    }

    #[test]
    fn container_annotation_is_converted_to_field() {
        let localhost = json!({"type": "Localhost", "localhostProfile": "shop"});
        check("localhost/shop", Value::Null, localhost.clone());
        check("localhost/other", json!({"appArmorProfile": localhost}), localhost);
        check("unconfined", json!({}), json!({"type": "Unconfined"}));
        check("runtime/default", Value::Null, Value::Null);
        check("nonsense", Value::Null, Value::Null);
    }
}
