//! Tests of CRDs that are unusual, but valid in Kubernetes.

use serde_json::{Value, json};
use xebec_kinds::{custom, warnings};
use xebec_model::value::list;

use super::crd_validation_rules::{cart, definition, kind};
use super::yaml;

#[test]
fn unusual_schemas_accept_the_same_values_as_in_kubernetes() {
    for case in yaml(include_str!("crd_schemas.yaml")).as_array().expect("a list") {
        let kind = kind(&case["schema"].to_string());
        let is_valid = |spec: &Value| {
            let mut object = cart(spec);
            kind.apply_defaults(&mut object);
            kind.check_schema(&object).is_ok_and(|unknown| unknown.is_empty())
                && kind.validate_create(&object).is_empty()
        };
        assert!(list(case, "/valid").iter().all(is_valid), "{case}");
        assert!(!list(case, "/invalid").iter().any(is_valid), "{case}");
    }
}

#[test]
fn root_may_be_untyped_and_a_malformed_column_is_only_a_warning() {
    let mut definition = definition("{}");
    let version = &mut definition["spec"]["versions"][0];
    version["schema"]["openAPIV3Schema"] = json!({"x-kubernetes-preserve-unknown-fields": true});
    version["additionalPrinterColumns"] = json!([{"name": "Size", "type": "string", "jsonPath": ".spec[size"}]);
    assert_eq!(custom::check(&definition).to_string(), "[]");
    assert!(matches!(xebec_kinds::catalogue::rows(&definition), Ok(Some(_))));
    assert_eq!(
        warnings::for_object(super::kind("crd"), &definition, None),
        ["printer column \"Size\" is not shown, because its jsonPath cannot be evaluated: missing closing ]"]
    );
}
