//! Tests that the generated schema agrees with the typed structs.

use k8s_openapi::api::{admissionregistration::v1 as admission, apps::v1 as apps, autoscaling::v2 as autoscaling};
use k8s_openapi::api::{
    batch::v1 as batch, core::v1 as core, discovery::v1 as discovery, networking::v1 as networking,
};
use k8s_openapi::api::{rbac::v1 as rbac, resource::v1 as resource, storage::v1 as storage};
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1 as extensions;
use k8s_openapi::{Resource, api::certificates::v1 as certificates};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use xebec_kinds::schema::{self, Schema, TypeId, ValueType};

/// Returns a value with every field of the type set, nested up to `depth` levels.
pub(crate) fn fully_populated(schema: &Schema, ty: TypeId, depth: usize) -> Value {
    let ty = schema.get(ty);
    let mut out = serde_json::Map::new();
    for field in ty.fields.iter().filter(|field| depth > 0 || !holds_object(&field.shape)) {
        out.insert(field.name.to_string(), value(schema, &field.shape, depth));
    }
    if let Some(resource) = &ty.resource {
        let version = format!("{}/{}", resource.group, resource.version);
        out.insert("apiVersion".into(), version.trim_start_matches('/').into());
        out.insert("kind".into(), ty.short_name().into());
    }
    out.into()
}

fn holds_object(shape: &ValueType) -> bool {
    match shape {
        ValueType::Object(_) | ValueType::Either(..) => true,
        ValueType::List(item) | ValueType::Map(item) => holds_object(item),
        _ => false,
    }
}

fn value(schema: &Schema, shape: &ValueType, depth: usize) -> Value {
    match shape {
        ValueType::String => json!("text"),
        ValueType::Bool => json!(true),
        ValueType::Int32 => json!(i32::MAX),
        ValueType::Int64 => json!(i64::MAX),
        ValueType::Double => json!(1.5),
        ValueType::Bytes => json!("AAEC/w=="),
        ValueType::Time => json!("2030-01-02T03:04:05Z"),
        ValueType::MicroTime => json!("2030-01-02T03:04:05.000006Z"),
        ValueType::Quantity => json!("500m"),
        ValueType::IntOrString => json!("25%"),
        ValueType::Any => json!({"any": [1, "thing"]}),
        ValueType::Object(type_id) => fully_populated(schema, *type_id, depth - 1),
        ValueType::List(item) => json!([value(schema, item, depth)]),
        ValueType::Map(item) => json!({"key": value(schema, item, depth)}),
        ValueType::Either(_, other) => value(schema, other, depth),
    }
}

/// Asserts that a fully populated object passes the schema check and round-trips through the typed struct.
fn assert_matches_schema<T: Resource + DeserializeOwned + Serialize>() {
    assert_matches_schema_to_depth::<T>(8);
}

fn assert_matches_schema_to_depth<T: Resource + DeserializeOwned + Serialize>(depth: usize) {
    let schema = schema::builtin();
    let type_id = schema.of_kind(T::GROUP, T::VERSION, T::KIND).expect("a known kind");
    let object = fully_populated(schema, type_id, depth);
    assert_eq!(schema::check(schema, type_id, &object), Ok(vec![]), "{}", T::KIND);
    let typed: T = serde_json::from_value(object.clone()).expect("an object that passes the schema check deserializes");
    assert_eq!(serde_json::to_value(typed).expect("the object serializes"), object);
}

#[test]
fn schema_matches_the_typed_structs() {
    assert_matches_schema::<core::Pod>();
    assert_matches_schema::<core::Node>();
    assert_matches_schema::<core::Service>();
    assert_matches_schema::<core::Secret>();
    assert_matches_schema::<core::PersistentVolume>();
    assert_matches_schema::<core::Event>();
    assert_matches_schema::<apps::Deployment>();
    assert_matches_schema::<apps::StatefulSet>();
    assert_matches_schema_to_depth::<batch::CronJob>(10);
    assert_matches_schema::<autoscaling::HorizontalPodAutoscaler>();
    assert_matches_schema::<networking::NetworkPolicy>();
    assert_matches_schema::<networking::Ingress>();
    assert_matches_schema::<discovery::EndpointSlice>();
    assert_matches_schema::<rbac::ClusterRole>();
    assert_matches_schema::<storage::StorageClass>();
    assert_matches_schema::<resource::ResourceClaim>();
    assert_matches_schema::<certificates::CertificateSigningRequest>();
    assert_matches_schema::<admission::ValidatingWebhookConfiguration>();
    assert_matches_schema::<admission::ValidatingAdmissionPolicy>();
    // JSON schemas recurse in a dozen fields, so a greater depth would be slow.
    assert_matches_schema_to_depth::<extensions::CustomResourceDefinition>(6);
}

/// Dropping the key instead could leave an empty selector, which selects everything.
#[test]
fn null_map_values_become_zero_values() {
    let schema = schema::builtin();
    let pod = schema.of_kind("", "v1", "Pod").expect("a known kind");
    let limits = |memory: Value| json!({"limits": {"memory": memory}});
    let pod_with = |text: &Value, amount: &Value| {
        let containers = json!([{"name": "c", "resources": limits(amount.clone())}]);
        json!({"metadata": {"labels": {"a": text}}, "spec": {"nodeSelector": {"zone": text}, "containers": containers}})
    };
    let mut object = pod_with(&Value::Null, &Value::Null);
    schema::fill_null_entries(schema, pod, &mut object);
    assert_eq!(object, pod_with(&json!(""), &json!("0")));
    let mut absent = json!({"metadata": {"labels": null}, "spec": {"hostname": null}});
    schema::fill_null_entries(schema, pod, &mut absent);
    assert_eq!(absent, json!({"metadata": {"labels": null}, "spec": {"hostname": null}}));
}

#[test]
fn wrong_types_are_rejected() {
    let schema = schema::builtin();
    let pod = schema.of_kind("", "v1", "Pod").expect("a known kind");
    let cases = [
        (json!([]), ": invalid type: sequence, expected Pod"),
        (json!({"kind": "Node"}), "kind: invalid value: string \"Node\", expected Pod"),
        (json!({"metadata": {"labels": {"a": 1}}}), "metadata.labels.a: invalid type: integer `1`, expected a string"),
        (
            json!({"metadata": {"labels": {"a": null}}}),
            "metadata.labels.a: invalid type: unit value, expected a string",
        ),
        (json!({"spec": {"containers": {}}}), "spec.containers: invalid type: map, expected a list"),
        (json!({"spec": {"containers": [null]}}), "spec.containers[0]: invalid type: unit value, expected Container"),
        (
            json!({"spec": {"priority": 3_000_000_000_u64}}),
            "spec.priority: invalid value: integer `3000000000`, expected i32",
        ),
        (json!({"spec": {"priority": 1.0}}), "spec.priority: invalid type: floating point `1.0`, expected i32"),
        (
            json!({"metadata": {"generation": u64::MAX}}),
            "metadata.generation: invalid value: integer `18446744073709551615`, expected i64",
        ),
    ];
    for (object, expected) in cases {
        let error = schema::check(schema, pod, &object).expect_err(expected);
        assert_eq!(format!("{}: {}", error.path, error.message), expected);
    }
    assert_eq!(schema::check(schema, pod, &json!({"spec": null, "status": {"phase": null}})), Ok(vec![]));
    let bad_time = json!({"metadata": {"creationTimestamp": "yesterday"}});
    assert_eq!(
        schema::check(schema, pod, &bad_time).expect_err("an invalid time").path.as_str(),
        "metadata.creationTimestamp"
    );
}
