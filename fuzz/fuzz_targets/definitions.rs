//! CustomResourceDefinitions: schemas, validation rules, printer columns and their OpenAPI representation.
#![cfg_attr(not(test), no_main)]

use libfuzzer_sys::fuzz_target;
use serde_json::json;
use xebec_kinds::custom::{self, Names};
use xebec_kinds::kinds::CUSTOM_RESOURCE_DEFINITION;
use xebec_model::encoding::decode;

fuzz_target!(|bytes: &[u8]| {
    let Ok(value) = decode::json_or_yaml(bytes) else { return };
    // The input is either a whole CRD or only its schema.
    let mut definition = match value.get("spec") {
        Some(_) => value,
        None => json!({"metadata": {"name": "as.b.c"}, "spec": {
            "group": "b.c", "scope": "Cluster", "names": {"plural": "as", "kind": "A"},
            "versions": [{"name": "v1", "served": true, "storage": true, "schema": {"openAPIV3Schema": value}}]}}),
    };
    if CUSTOM_RESOURCE_DEFINITION.check_schema(&definition).is_err() {
        return;
    }
    CUSTOM_RESOURCE_DEFINITION.apply_defaults(&mut definition);
    drop(CUSTOM_RESOURCE_DEFINITION.validate_create(&definition));
    if custom::check(&definition).is_empty() {
        custom::establish(&mut definition, &Names::default(), "2030-01-01T00:00:00Z");
    }
});
