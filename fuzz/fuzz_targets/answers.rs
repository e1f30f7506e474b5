//! Responses of admission webhooks, conversion webhooks and aggregated API servers. The input is wrapped in a valid
//! envelope, since parsing would otherwise stop there.
#![cfg_attr(not(test), no_main)]

use libfuzzer_sys::fuzz_target;
use serde_json::json;
use xebec_apiserver::aggregation::resources_of_list;
use xebec_apiserver::fuzzing;

const UID: &str = "u";

fuzz_target!(|bytes: &[u8]| {
    let Ok(mut response) = xebec_model::encoding::decode::json(bytes) else { return };
    drop(resources_of_list(&response, "a.b", "v1"));
    if let Some(fields) = response.as_object_mut() {
        fields.insert("uid".into(), json!(UID));
    }
    for version in ["v1", "v1beta1"] {
        fuzzing::admission_response(&response, version, UID);
    }
    fuzzing::conversion_response(&response, UID);
    if let Some(fields) = response.as_object_mut() {
        fields.insert("kind".into(), json!("APIResourceList"));
    }
    let resources = resources_of_list(&response, "a.b", "v1").unwrap_or_default();
    assert!(resources.iter().all(|resource| resource["resource"].is_string()));
});
