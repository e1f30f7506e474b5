//! Tests that a protobuf body decodes to the JSON that the same client would have sent.

mod encoder;
mod responses;

use proptest::prelude::*;
use serde_json::{Value, json};
use xebec_kinds::{kinds, protobuf, schema};
use xebec_model::Object;

use crate::generator::Generator;
use crate::schema::fully_populated;

fn decoded(bytes: &[u8]) -> Value {
    protobuf::decode(bytes).expect("a valid body")
}

#[test]
fn every_kind_round_trips() {
    let schema = schema::builtin();
    for (id, type_def) in schema.types().filter(|(_, type_def)| type_def.resource.is_some()) {
        let depth = if type_def.short_name() == "CustomResourceDefinition" { 6 } else { 8 };
        let mut object = fully_populated(schema, id, depth);
        // An embedded object is encoded without `apiVersion` and `kind`.
        for pointer in ["/spec/volumeClaimTemplates/0", "/deleteOptions", "/groups/0"] {
            if let Some(inner) = object.pointer_mut(pointer).and_then(Value::as_object_mut) {
                inner.retain(|key, _| key != "apiVersion" && key != "kind");
            }
        }
        let round_tripped = decoded(&encoder::body(&object));
        assert!(round_tripped == object, "{}: {:#?}", type_def.name, json_patch::diff(&object, &round_tripped));
    }
}

#[test]
fn zero_values_of_non_pointer_fields_decode_as_unset() {
    let object = json!({
        "apiVersion": "apps/v1", "kind": "Deployment",
        "metadata": {"name": "web", "namespace": "", "generation": 0, "uid": ""},
        "spec": {
            "replicas": 0, "paused": false, "minReadySeconds": 0, "selector": {},
            "template": {"metadata": {}, "spec": {
                "containers": [{"name": "c", "image": "", "tty": false, "securityContext": {"privileged": false}}],
                "runtimeClassName": "", "terminationGracePeriodSeconds": 0,
            }},
        },
        "status": {"replicas": 0},
    });
    let expected = json!({
        "apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web"},
        "spec": {
            "replicas": 0, "selector": {},
            "template": {"metadata": {}, "spec": {
                "containers": [{"name": "c", "securityContext": {"privileged": false}}],
                "runtimeClassName": "", "terminationGracePeriodSeconds": 0,
            }},
        },
        "status": {},
    });
    assert_eq!(decoded(&encoder::body(&object)), expected);
}

#[test]
fn delete_options_and_int_or_string_are_decoded() {
    let raw = [b"\x08\x00".as_slice(), b"\x22\x0aBackground".as_slice()].concat();
    let options = decoded(&encoder::envelope("apps/v1", "DeleteOptions", &raw));
    let expected = json!({
        "apiVersion": "apps/v1", "kind": "DeleteOptions", "gracePeriodSeconds": 0, "propagationPolicy": "Background",
    });
    assert_eq!(options, expected);
    let service = json!({
        "apiVersion": "v1", "kind": "Service",
        "spec": {"ports": [{"port": 80, "targetPort": 8080}, {"port": 81, "targetPort": "web"}, {"port": 82, "targetPort": 0}]},
    });
    let ports = json!([{"port": 80, "targetPort": 8080}, {"port": 81, "targetPort": "web"}, {"port": 82}]);
    assert_eq!(decoded(&encoder::body(&service))["spec"]["ports"], ports);
}

#[test]
fn unset_times_unknown_fields_and_split_messages_are_tolerated() {
    // An unset time is an empty message, one field is unknown to the schema, and `metadata` is split over two messages.
    let meta: &[u8] = b"\x0a\x01a\x42\x00\xfa\x3f\x01x";
    let more: &[u8] = b"\x1a\x02ns";
    let mut raw = vec![0x0a, u8::try_from(meta.len()).unwrap()];
    raw.extend(meta);
    raw.extend([0x0a, u8::try_from(more.len()).unwrap()]);
    raw.extend(more);
    let object = decoded(&encoder::envelope("v1", "ConfigMap", &raw));
    assert_eq!(object["metadata"], json!({"name": "a", "namespace": "ns"}));
}

#[test]
fn map_entry_with_a_zero_time_is_dropped() {
    let status = |pods: Value| json!({"apiVersion": "policy/v1", "kind": "PodDisruptionBudget", "status": {"disruptedPods": pods}});
    let sent = status(json!({"a": "0001-01-01T00:00:00Z", "b": "2030-01-02T03:04:05.5+01:00"}));
    let expected = json!({"b": "2030-01-02T02:04:05Z"});
    assert_eq!(decoded(&encoder::body(&sent))["status"]["disruptedPods"], expected);
    let mut canonical = sent;
    crate::kind("pdb").canonicalize(&mut canonical);
    assert_eq!(canonical["status"]["disruptedPods"], expected);
}

#[test]
fn malformed_bodies_are_rejected() {
    let deep = (0..500).fold(Vec::new(), |inner: Vec<u8>, _| {
        // JSONSchemaProps { not: { not: … } }
        let mut out = vec![0xe2, 0x01];
        let mut length = inner.len();
        while length >= 0x80 {
            out.push((length & 0x7f) as u8 | 0x80);
            length >>= 7;
        }
        out.push(length as u8);
        out.extend(inner);
        out
    });
    let in_schema = |inner: &[u8]| {
        let wrap = |tag: u8, inner: Vec<u8>| {
            let mut out = vec![tag << 3 | 2];
            let length = inner.len();
            out.extend([(length & 0x7f) as u8 | 0x80, (length >> 7 & 0x7f) as u8 | 0x80, (length >> 14) as u8]);
            out.extend(inner);
            out
        };
        wrap(2, wrap(7, wrap(4, wrap(1, inner.to_vec()))))
    };
    let crd = encoder::envelope("apiextensions.k8s.io/v1", "CustomResourceDefinition", &in_schema(&deep));
    let cases: Vec<(Vec<u8>, &str)> = vec![
        (b"{}".to_vec(), "magic bytes"),
        (b"k8s\0\x0a\x7f".to_vec(), "ends too early"),
        (b"k8s\0".to_vec(), "there is no kind \"\""),
        (encoder::envelope("v1", "Widget", b""), "there is no kind \"Widget\" in version \"v1\""),
        (encoder::envelope("v1", "Pod", b"\x08\x01"), "wire type 0"),
        (encoder::envelope("v1", "Pod", b"\x0b"), "wire type 3"),
        (encoder::envelope("v1", "Pod", b"\x00\x01"), "number"),
        (encoder::envelope("v1", "Pod", b"\x0a\x03\x0a\x01\xff"), "not UTF-8"),
        (encoder::envelope("v1", "Pod", b"\x0a\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff"), "longer than ten bytes"),
        (crd, "nested deeper"),
    ];
    for (body, expected) in cases {
        let status = protobuf::decode(&body).expect_err(expected);
        assert_eq!(status.code, 400);
        assert!(status.message.contains(expected), "{expected}: {}", status.message);
    }
    assert_eq!(protobuf::decode(&vec![0; 4 << 20]).unwrap_err().code, 413);
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 48, max_shrink_iters: 0, failure_persistence: None, ..ProptestConfig::default() })]

    /// A canonical object of any kind in the schema survives a protobuf round trip.
    #[test]
    fn generated_objects_of_every_kind_round_trip(seed: u64) {
        let schema = schema::builtin();
        for (id, type_def) in schema.types().filter(|(_, type_def)| type_def.resource.is_some()) {
            let mut object = Generator::new(schema, seed).object(id);
            prop_assert_eq!(schema::check(schema, id, &object), Ok(vec![]), "{} with seed {}", type_def.name, seed);
            schema::canonicalize(schema, id, &mut object);
            let mut again = object.clone();
            schema::canonicalize(schema, id, &mut again);
            prop_assert!(again == object, "{} with seed {}: {:#?}", type_def.name, seed, json_patch::diff(&object, &again));
            let mut round_tripped = decoded(&encoder::body(&object));
            // An empty required list is not encoded.
            schema::canonicalize(schema, id, &mut round_tripped);
            prop_assert!(round_tripped == object, "{} with seed {}: {:#?}", type_def.name, seed, json_patch::diff(&object, &round_tripped));
        }
    }

    /// A typed client may send either encoding; the stored bytes are identical.
    #[test]
    fn json_and_protobuf_of_the_same_object_are_stored_identically(seed: u64) {
        let schema = schema::builtin();
        for kind in kinds() {
            let id = schema.of_kind(kind.group, kind.version, kind.kind).unwrap();
            let sent = Generator::new(schema, seed).object(id);
            let stored = |mut object: Value| {
                assert_eq!(kind.check_schema(&object), Ok(vec![]), "{kind:?} with seed {seed}");
                kind.apply_defaults(&mut object);
                Object::from_value(object).unwrap()
            };
            let (json, protobuf) = (stored(sent.clone()), stored(decoded(&encoder::body(&sent))));
            let difference = json_patch::diff(&json.to_value(), &protobuf.to_value());
            prop_assert!(json == protobuf, "{:?} with seed {}: {:#?}", kind, seed, difference);
        }
    }
}

proptest! {
    #[test]
    fn decode_never_panics_on_arbitrary_bytes(raw in proptest::collection::vec(any::<u8>(), 0..200)) {
        let kinds = ["Pod", "Service", "Secret", "Event"];
        for kind in kinds {
            drop(protobuf::decode(&encoder::envelope("v1", kind, &raw)));
        }
        drop(protobuf::decode(&raw));
    }

    #[test]
    fn decode_never_panics_on_corrupted_bodies(at in any::<prop::sample::Index>(), byte: u8, cut in any::<prop::sample::Index>()) {
        let schema = schema::builtin();
        let id = schema.of_kind("apps", "v1", "Deployment").unwrap();
        let mut body = encoder::body(&fully_populated(schema, id, 6));
        let at = at.index(body.len());
        body[at] = byte;
        drop(protobuf::decode(&body));
        body.truncate(cut.index(body.len()));
        drop(protobuf::decode(&body));
    }
}
