//! Builds ConversionReview requests and validates the webhook's responses. Pure functions on JSON.

use serde_json::{Value, json};
use xebec_model::value;

const GROUP: &str = "apiextensions.k8s.io";

/// Builds a ConversionReview in `version` that requests these objects in the API version `desired_version`.
pub(super) fn request(objects: &[Value], desired_version: &str, version: &str, uid: &str) -> Value {
    json!({
        "kind": "ConversionReview", "apiVersion": format!("{GROUP}/{version}"),
        "request": {"uid": uid, "desiredAPIVersion": desired_version, "objects": objects},
    })
}

/// Returns the converted objects of a response in the order in which they were sent, or the reason why the response is
/// invalid.
///
/// A webhook may change anything except an object's identity. Of the metadata, only labels and annotations are taken
/// from the response.
pub(crate) fn converted_objects(
    sent: &[Value],
    answer: &Value,
    desired_version: &str,
    version: &str,
    uid: &str,
) -> Result<Vec<Value>, String> {
    let text_at = |pointer: &str| value::text(answer, pointer).unwrap_or_default();
    let expected = format!("{GROUP}/{version}");
    if (text_at("/apiVersion"), text_at("/kind")) != (expected.as_str(), "ConversionReview") {
        let found = format!("{}, Kind={}", text_at("/apiVersion"), text_at("/kind"));
        return Err(format!("expected {expected}, Kind=ConversionReview, got {found}"));
    }
    if answer.get("response").is_none_or(|response| !response.is_object()) {
        return Err("no response provided".to_owned());
    }
    if text_at("/response/uid") != uid {
        return Err(format!("expected response.uid=\"{uid}\", got \"{}\"", text_at("/response/uid")));
    }
    if text_at("/response/result/status") != "Success" {
        let reason = text_at("/response/result/message");
        return Err(if reason.is_empty() {
            "response.result.status was not Success".to_owned()
        } else {
            reason.to_owned()
        });
    }
    let objects = value::list(answer, "/response/convertedObjects");
    if objects.len() != sent.len() {
        return Err(format!("expected {} converted objects, got {}", sent.len(), objects.len()));
    }
    sent.iter()
        .zip(objects)
        .enumerate()
        .map(|(index, (sent, object))| validate_object(sent, object, desired_version, index))
        .collect()
}

fn validate_object(sent: &Value, object: &Value, desired_version: &str, index: usize) -> Result<Value, String> {
    let same = |pointer: &str| value::text(sent, pointer) == value::text(object, pointer);
    if value::text(object, "/apiVersion") != Some(desired_version) {
        let found = value::text(object, "/apiVersion").unwrap_or_default();
        return Err(format!(
            "invalid converted object at index {index}: expected apiVersion {desired_version:?}, got {found:?}"
        ));
    }
    for (pointer, field) in [
        ("/kind", "kind"),
        ("/metadata/name", "metadata.name"),
        ("/metadata/namespace", "metadata.namespace"),
        ("/metadata/uid", "metadata.uid"),
    ] {
        if !same(pointer) {
            return Err(format!("invalid converted object at index {index}: {field} must not change"));
        }
    }
    let mut out = object.clone();
    let mut metadata = sent.get("metadata").cloned().unwrap_or_else(|| json!({}));
    for field in ["labels", "annotations"] {
        let Some(all) = metadata.as_object_mut() else { continue };
        match object.pointer(&format!("/metadata/{field}")) {
            Some(returned) if returned.is_object() => drop(all.insert(field.to_owned(), returned.clone())),
            Some(returned) if !returned.is_null() => {
                return Err(format!("metadata.{field} must be an object, got {returned}"));
            }
            _ => drop(all.remove(field)),
        }
    }
    out["metadata"] = metadata;
    Ok(out)
}

#[cfg(test)]
mod tests {
    use super::*;

    const UID: &str = "u-1";

    fn cart(version: &str, size: &Value) -> Value {
        json!({"apiVersion": format!("shop.example/{version}"), "kind": "Cart", "spec": {"size": size},
            "metadata": {"name": "a", "namespace": "web", "uid": "x", "finalizers": ["keep"], "labels": {"l": "1"}}})
    }

    fn response(objects: &[Value]) -> Value {
        json!({"apiVersion": "apiextensions.k8s.io/v1", "kind": "ConversionReview",
            "response": {"uid": UID, "result": {"status": "Success"}, "convertedObjects": objects}})
    }

    fn read(response: &Value) -> Result<Vec<Value>, String> {
        converted_objects(&[cart("v1", &json!(1))], response, "shop.example/v2", "v1", UID)
    }

    #[test]
    fn conversion_changes_no_metadata_except_labels_and_annotations() {
        let mut good = cart("v2", &json!("one"));
        good["metadata"]["labels"]["l"] = json!("2");
        good["metadata"]["finalizers"] = json!([]);
        let out = read(&response(&[good])).unwrap();
        assert_eq!(out[0]["spec"]["size"], "one");
        assert_eq!(out[0]["metadata"]["labels"]["l"], "2");
        assert_eq!(
            out[0]["metadata"]["finalizers"],
            json!(["keep"]),
            "only labels and annotations are taken from the converted metadata"
        );
    }

    #[test]
    fn invalid_response_is_rejected_with_a_reason() {
        let mut other_name = cart("v2", &json!("one"));
        other_name["metadata"]["name"] = json!("b");
        let mut other_uid = response(&[cart("v2", &json!("one"))]);
        other_uid["response"]["uid"] = json!("u-2");
        let mut failed = response(&[]);
        failed["response"]["result"] = json!({"status": "Failure", "message": "no such size"});
        for (response, reason) in [
            (response(&[]), "expected 1 converted objects, got 0"),
            (response(&[cart("v1", &json!(1))]), "expected apiVersion \"shop.example/v2\""),
            (response(&[other_name]), "metadata.name must not change"),
            (other_uid, "expected response.uid=\"u-1\", got \"u-2\""),
            (failed, "no such size"),
            (json!({"kind": "List"}), "expected apiextensions.k8s.io/v1"),
        ] {
            let message = read(&response).unwrap_err();
            assert!(message.contains(reason), "{message:?} does not contain {reason:?}");
        }
    }
}
