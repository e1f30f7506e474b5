//! Tests that a protobuf response holds the same object as the JSON response.

use proptest::prelude::*;
use serde_json::{Value, json};
use xebec_kinds::protobuf::{self, Message};
use xebec_kinds::{kinds, schema};
use xebec_model::Object;

use super::{decoded, encoder};
use crate::generator::Generator;

fn config_map(value: Value) -> Object {
    let object = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "a"}, "data": {"k": value}});
    Object::from_value(object).expect("a valid object")
}

#[test]
fn every_builtin_kind_has_its_metadata_in_the_first_field() {
    let schema = schema::builtin();
    for kind in kinds() {
        let type_def = schema.get(schema.of_kind(kind.group, kind.version, kind.kind).unwrap());
        assert_eq!(type_def.field("metadata").unwrap().tags, [1], "{kind:?}");
    }
}

#[test]
fn object_is_encoded_once_for_all_readers_and_revisions() {
    let object = config_map(json!("v"));
    let before = object.decode_count();
    for revision in [9, 10, u64::MAX] {
        let body = Message::of(&object.clone(), revision).unwrap().to_body();
        assert_eq!(decoded(&body)["metadata"], json!({"name": "a", "resourceVersion": revision.to_string()}));
    }
    assert_eq!(object.decode_count(), before + 1);
}

#[test]
fn sizes_are_exact_where_a_length_needs_another_byte() {
    for length in (0..200).chain(16_300..16_400).chain([2_097_151, 2_097_152]) {
        let object = config_map(json!("x".repeat(length)));
        let message = Message::of(&object, 7).unwrap();
        let body = message.to_body();
        assert_eq!(decoded(&body)["data"], object.to_value()["data"]);
        let mut item = Vec::new();
        message.write_list_item(&mut item);
        assert_eq!(item.len(), message.list_item_size());
        let frame = message.to_watch_event("ADDED").unwrap();
        assert_eq!(frame[..4], u32::try_from(frame.len() - 4).unwrap().to_be_bytes());
        assert!(frame.ends_with(&body));
    }
}

#[test]
fn list_head_announces_the_items() {
    let object = config_map(json!("v"));
    let message = Message::of(&object, 7).unwrap().metadata_only();
    let metadata = protobuf::list_metadata(8, Some("next"), Some(3));
    let mut list = protobuf::list_head("v1", "ConfigMapList", &metadata, message.list_item_size());
    message.write_list_item(&mut list);
    let expected = b"\x0a\x0b\x12\x018\x1a\x04next\x20\x03\x12\x08\x0a\x06\x0a\x01a\x32\x017";
    // Go also writes the envelope's empty content encoding and content type.
    list.extend(b"\x1a\x00\x22\x00");
    assert_eq!(list, encoder::envelope("v1", "ConfigMapList", expected));
}

#[test]
fn embedded_json_keeps_its_bytes() {
    let revision = json!({"apiVersion": "apps/v1", "kind": "ControllerRevision", "metadata": {}, "data": {"a": "<}"}});
    let body = Message::of(&Object::from_value(revision).unwrap(), 0).unwrap().to_body();
    assert!(body.ends_with(br#"{"a":"\u003c}"}"#));
}

#[test]
fn nulls_and_unknown_fields_are_left_out() {
    let pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"creationTimestamp": null}, "x": [{"y": "]"}],
        "spec": {"containers": [{"name": "c", "args": [null, "b"]}], "nodeSelector": {"a": null}}});
    let body = Message::of(&Object::from_value(pod).unwrap(), 0).unwrap().to_body();
    let spec = json!({"containers": [{"name": "c", "args": ["", "b"]}], "nodeSelector": {"a": ""}});
    assert_eq!(decoded(&body), json!({"apiVersion": "v1", "kind": "Pod", "metadata": {}, "spec": spec}));
}

#[test]
fn wrong_types_and_unknown_kinds_have_no_encoding() {
    assert!(Message::of(&config_map(json!(7)), 1).is_none());
    let widget = Object::from_value(json!({"apiVersion": "example.com/v1", "kind": "Widget", "metadata": {}})).unwrap();
    assert!(Message::of(&widget, 1).is_none());
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 24, max_shrink_iters: 0, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn generated_objects_of_every_kind_decode_as_their_json(seed: u64) {
        let schema = schema::builtin();
        for kind in kinds() {
            let id = schema.of_kind(kind.group, kind.version, kind.kind).unwrap();
            let mut value = Generator::new(schema, seed).object(id);
            value["metadata"]["resourceVersion"] = json!("12");
            schema::canonicalize(schema, id, &mut value);
            let object = Object::from_value(value.clone()).unwrap();
            let mut received = decoded(&Message::of(&object, 12).unwrap().to_body());
            // An empty required list is not encoded.
            schema::canonicalize(schema, id, &mut received);
            prop_assert!(received == value, "{:?} with seed {}: {:#?}", kind, seed, json_patch::diff(&value, &received));
        }
    }
}
