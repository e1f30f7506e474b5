//! Encodes OpenAPI v2 as protobuf, using gnostic's messages. This is the only form that kubectl up to 1.28 and
//! client-go's discovery client request.
//!
//! Free-form values, such as extensions and defaults, are carried as YAML text, of which JSON is a subset.

use serde_json::{Map, Value, json};
use writer::Message;

/// The media types of the document: the current name, and the one that older clients use.
pub const MEDIA_TYPES: [&str; 2] = [
    "application/com.github.proto-openapi.spec.v2.v1.0+protobuf",
    "application/com.github.proto-openapi.spec.v2@v1.0+protobuf",
];

/// Encodes a document from the concatenated outputs of [`paths`] and [`definitions`].
pub(super) fn document(info: &Value, paths: &[u8], definitions: &[u8]) -> Vec<u8> {
    let mut out = Message::default();
    out.text(1, &json!("2.0"));
    out.message(2, &self::info(info));
    out.bytes(8, paths);
    out.bytes(9, definitions);
    out.into_bytes()
}

/// Encodes path items for use in a document.
pub(super) fn paths(members: &Map<String, Value>) -> Vec<u8> {
    named_each(2, members, path_item).into_bytes()
}

/// Encodes definitions for use in a document.
pub(super) fn definitions(members: &Map<String, Value>) -> Vec<u8> {
    named_each(1, members, schema).into_bytes()
}

fn info(info: &Value) -> Message {
    let mut out = Message::default();
    out.text(1, &info["title"]);
    out.text(2, &info["version"]);
    out
}

/// Encodes each member as a named entry in the repeated field `number`.
fn named_each(number: u32, members: &Map<String, Value>, encode: fn(&Value) -> Message) -> Message {
    let mut out = Message::default();
    for (name, value) in members {
        out.message(number, &named(name, &encode(value)));
    }
    out
}

fn named(name: &str, value: &Message) -> Message {
    let mut out = Message::default();
    out.bytes(1, name.as_bytes());
    out.message(2, value);
    out
}

/// Encodes a free-form value as YAML.
fn any(value: &Value) -> Message {
    let mut out = Message::default();
    out.bytes(2, value.to_string().as_bytes());
    out
}

/// Encodes the vendor extensions: members whose names start with `x-`.
fn extensions(out: &mut Message, number: u32, object: &Value) {
    let members = object.as_object().into_iter().flatten().filter(|(name, _)| name.starts_with("x-"));
    members.for_each(|(name, value)| out.message(number, &named(name, &any(value))));
}

fn path_item(item: &Value) -> Message {
    let mut out = Message::default();
    for (method, number) in [("get", 2), ("put", 3), ("post", 4), ("delete", 5), ("patch", 8)] {
        if let Some(spec) = item.get(method) {
            out.message(number, &operation(spec));
        }
    }
    parameters(&mut out, 9, item);
    out
}

fn operation(operation: &Value) -> Message {
    let mut out = Message::default();
    out.text(3, &operation["description"]);
    out.text(5, &operation["operationId"]);
    out.texts(6, &operation["produces"]);
    out.texts(7, &operation["consumes"]);
    parameters(&mut out, 8, operation);
    operation["responses"]
        .as_object()
        .into_iter()
        .for_each(|responses| out.message(9, &named_each(1, responses, response)));
    extensions(&mut out, 13, operation);
    out
}

fn response(response: &Value) -> Message {
    let mut inner = Message::default();
    inner.text(1, &response["description"]);
    inner.message(2, &wrap(1, &schema(&response["schema"])));
    wrap(1, &inner)
}

/// Returns a message with `inner` as its only field.
fn wrap(number: u32, inner: &Message) -> Message {
    let mut out = Message::default();
    out.message(number, inner);
    out
}

fn parameters(out: &mut Message, number: u32, spec: &Value) {
    let parameters = spec["parameters"].as_array().into_iter().flatten();
    parameters.for_each(|spec| out.message(number, &wrap(1, &parameter(spec))));
}

fn parameter(parameter: &Value) -> Message {
    if parameter["in"] == "body" {
        let mut out = Message::default();
        out.text(2, &parameter["name"]);
        out.text(3, &parameter["in"]);
        out.boolean(4, &parameter["required"]);
        out.message(5, &schema(&parameter["schema"]));
        return wrap(1, &out);
    }
    let is_path = parameter["in"] == "path";
    let (kind, type_field, unique) = if is_path { (4, 5, 19) } else { (3, 6, 20) };
    let mut out = Message::default();
    out.boolean(1, &parameter["required"]);
    out.text(2, &parameter["in"]);
    out.text(3, &parameter["description"]);
    out.text(4, &parameter["name"]);
    out.text(type_field, &parameter["type"]);
    out.boolean(unique, &parameter["uniqueItems"]);
    wrap(2, &wrap(kind, &out))
}

fn schema(schema: &Value) -> Message {
    let mut out = Message::default();
    out.text(1, &schema["$ref"]);
    out.text(2, &schema["format"]);
    out.text(3, &schema["title"]);
    out.text(4, &schema["description"]);
    if let Some(default) = schema.get("default") {
        out.message(5, &any(default));
    }
    bounds(&mut out, schema);
    out.texts(19, &schema["required"]);
    schema["enum"].as_array().into_iter().flatten().for_each(|value| out.message(20, &any(value)));
    if let Some(member) = schema.get("additionalProperties") {
        out.message(21, &wrap(1, &self::schema(member)));
    }
    if let Some(member) = schema.get("type") {
        out.message(22, &string_message(member));
    }
    if let Some(member) = schema.get("items") {
        out.message(23, &wrap(1, &self::schema(member)));
    }
    let properties = schema["properties"].as_object().filter(|properties| !properties.is_empty());
    properties.into_iter().for_each(|member| out.message(25, &named_each(1, member, self::schema)));
    schema.get("example").into_iter().for_each(|example| out.message(29, &any(example)));
    extensions(&mut out, 31, schema);
    out
}

/// Encodes the validation keywords of a schema.
fn bounds(out: &mut Message, schema: &Value) {
    for (number, name) in [(6, "multipleOf"), (7, "maximum"), (9, "minimum")] {
        schema[name].as_f64().into_iter().for_each(|value| out.double(number, value));
    }
    for (number, name) in [(8, "exclusiveMaximum"), (10, "exclusiveMinimum"), (16, "uniqueItems")] {
        out.boolean(number, &schema[name]);
    }
    let numbers = [
        (11, "maxLength"),
        (12, "minLength"),
        (14, "maxItems"),
        (15, "minItems"),
        (17, "maxProperties"),
        (18, "minProperties"),
    ];
    for (number, name) in numbers {
        schema[name].as_u64().into_iter().for_each(|value| out.number(number, value));
    }
    out.text(13, &schema["pattern"]);
}

fn string_message(text: &Value) -> Message {
    let mut out = Message::default();
    out.text(1, text);
    out
}

/// A protobuf message builder. As in proto3, absent, empty and false values are omitted.
mod writer {
    use serde_json::Value;

    #[derive(Default)]
    pub(super) struct Message(Vec<u8>);

    impl Message {
        pub(super) fn into_bytes(self) -> Vec<u8> {
            self.0
        }

        fn varint(&mut self, mut number: u64) {
            while number >= 0x80 {
                self.0.push((number as u8) | 0x80);
                number >>= 7;
            }
            self.0.push(number as u8);
        }

        pub(super) fn bytes(&mut self, field: u32, bytes: &[u8]) {
            self.varint(u64::from(field) << 3 | 2);
            self.varint(bytes.len() as u64);
            self.0.extend_from_slice(bytes);
        }

        pub(super) fn message(&mut self, field: u32, message: &Message) {
            self.bytes(field, &message.0);
        }

        pub(super) fn text(&mut self, field: u32, text: &Value) {
            if let Some(text) = text.as_str().filter(|text| !text.is_empty()) {
                self.bytes(field, text.as_bytes());
            }
        }

        pub(super) fn texts(&mut self, field: u32, texts: &Value) {
            texts.as_array().into_iter().flatten().for_each(|text| self.text(field, text));
        }

        pub(super) fn double(&mut self, field: u32, number: f64) {
            self.varint(u64::from(field) << 3 | 1);
            self.0.extend_from_slice(&number.to_le_bytes());
        }

        pub(super) fn number(&mut self, field: u32, number: u64) {
            self.varint(u64::from(field) << 3);
            self.varint(number);
        }

        pub(super) fn boolean(&mut self, field: u32, boolean: &Value) {
            if boolean.as_bool() == Some(true) {
                self.varint(u64::from(field) << 3);
                self.0.push(1);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn small_document_matches_gnostic_encoding() {
        let schemas = json!({"a.B": {"type": "object", "maximum": 1.0, "minLength": 300, "x-y": 1}});
        let definitions = definitions(schemas.as_object().unwrap());
        let expect: Vec<u8> = [
            &b"\x0a\x032.0"[..],             // swagger = 1
            b"\x12\x06\x0a\x01T\x12\x01v",   // info = 2 { title = 1, version = 2 }
            b"\x42\x00",                     // paths = 8 {}
            b"\x4a\x2d\x0a\x2b",             // definitions = 9 { additional_properties = 1
            b"\x0a\x03a.B\x12\x24",          // { name = 1, value = 2
            b"\x39\0\0\0\0\0\0\xf0\x3f",     // { maximum = 7
            b"\x60\xac\x02",                 // min_length = 12
            b"\xb2\x01\x08\x0a\x06object",   // type = 22 { value = 1 }
            b"\xfa\x01\x0a",                 // vendor_extension = 31
            b"\x0a\x03x-y\x12\x03\x12\x011", // { name = 1, value = 2 { yaml = 2 } } } } }
        ]
        .concat();
        assert_eq!(document(&json!({"title": "T", "version": "v"}), b"", &definitions), expect);
    }
}
