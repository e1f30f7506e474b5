//! Schema checks, defaulting and validation of arbitrary objects of every kind. Defaulting a valid object is
//! idempotent.
#![cfg_attr(not(test), no_main)]

use libfuzzer_sys::fuzz_target;
use xebec_kinds::kinds;
use xebec_kinds::kinds::find_api_version;
use xebec_model::Object;
use xebec_model::encoding::decode;

fuzz_target!(|bytes: &[u8]| {
    let Some((choice, _)) = bytes.split_first() else { return };
    let Ok(mut object) = decode::json_or_yaml(bytes) else { return };
    let field = |name: &str| object.get(name).and_then(|field| field.as_str()).unwrap_or_default();
    let named = find_api_version(field("apiVersion"), field("kind"));
    let kind = named.unwrap_or_else(|| kinds()[usize::from(*choice) % kinds().len()]);
    if !object.is_object() || kind.check_schema(&object).is_err() {
        return;
    }
    if object["metadata"].is_null() {
        object["metadata"] = serde_json::json!({});
    }
    object["metadata"]["name"] = "x".into();
    kind.apply_defaults(&mut object);
    if kind.validate_create(&object).is_empty() {
        let mut second_pass = object.clone();
        kind.apply_defaults(&mut second_pass);
        assert_eq!(second_pass, object, "{kind:?}");
    }
    kind.prepare_create(&mut object);
    drop(kind.validate_create(&object));
    drop(Object::from_value(object));
});
