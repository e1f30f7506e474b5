//! Checks wire compatibility with releases: every field, enum value and method of a release must still exist with the
//! same number and type. Each release has a table in `integration-tests/released`.

use std::collections::BTreeSet;
use std::fs::{read_dir, read_to_string};
use std::path::Path;

use prost::Message;
use prost_types::field_descriptor_proto::Label;
use prost_types::{DescriptorProto, EnumDescriptorProto, FieldDescriptorProto, FileDescriptorSet};
use prost_types::{MethodDescriptorProto, ServiceDescriptorProto};

const DESCRIPTORS: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/descriptors.bin"));

#[test]
fn protocol_is_compatible_with_all_releases() {
    let current = table();
    let releases = Path::new(env!("CARGO_MANIFEST_DIR")).join("../integration-tests/released");
    let mut checked = 0;
    for release in read_dir(releases).unwrap() {
        let path = release.unwrap().path().join("messages.txt");
        let released = read_to_string(&path).unwrap_or_else(|error| {
            let current: Vec<&str> = current.iter().map(String::as_str).collect();
            panic!("{}: {error}. The table for the current version is:\n{}", path.display(), current.join("\n"))
        });
        let missing: Vec<&str> = released.lines().filter(|line| !current.contains(*line)).collect();
        assert!(missing.is_empty(), "{}: removed or changed:\n{}", path.display(), missing.join("\n"));
        checked += 1;
    }
    assert!(checked > 0);
}

/// Returns one line for each field, enum value and method.
fn table() -> BTreeSet<String> {
    let mut lines = BTreeSet::new();
    for file in FileDescriptorSet::decode(DESCRIPTORS).unwrap().file {
        let package = file.package();
        file.message_type.iter().for_each(|message| add_message_lines(package, message, &mut lines));
        lines.extend(file.enum_type.iter().flat_map(|enum_type| enum_lines(package, enum_type)));
        lines.extend(file.service.iter().flat_map(|service| service_lines(package, service)));
    }
    lines
}

fn add_message_lines(scope: &str, message: &DescriptorProto, lines: &mut BTreeSet<String>) {
    let name = format!("{scope}.{}", message.name());
    let field = |field: &FieldDescriptorProto| {
        let words = [name.clone(), field.number().to_string(), field.name().to_owned(), presence(message, field)];
        let words = words.into_iter().chain([type_of(field)]).filter(|word| !word.is_empty());
        words.collect::<Vec<_>>().join(" ")
    };
    lines.extend(message.field.iter().map(field));
    lines.extend(message.enum_type.iter().flat_map(|enum_type| enum_lines(&name, enum_type)));
    message.nested_type.iter().for_each(|nested| add_message_lines(&name, nested, lines));
}

/// Returns `optional`, `oneof NAME` or `repeated`, or an empty string for a plain field.
fn presence(message: &DescriptorProto, field: &FieldDescriptorProto) -> String {
    match field.oneof_index.and_then(|index| usize::try_from(index).ok()) {
        _ if field.proto3_optional() => "optional".to_owned(),
        Some(index) => format!("oneof {}", message.oneof_decl[index].name()),
        None if field.label() == Label::Repeated => "repeated".to_owned(),
        None => String::new(),
    }
}

fn type_of(field: &FieldDescriptorProto) -> String {
    match field.type_name().trim_start_matches('.') {
        "" => field.r#type().as_str_name().trim_start_matches("TYPE_").to_lowercase(),
        name => name.to_owned(),
    }
}

fn enum_lines(scope: &str, enum_type: &EnumDescriptorProto) -> Vec<String> {
    enum_type
        .value
        .iter()
        .map(|value| format!("{scope}.{} {} {}", enum_type.name(), value.number(), value.name()))
        .collect()
}

fn service_lines(package: &str, service: &ServiceDescriptorProto) -> Vec<String> {
    let side = |streams: bool, message: &str| {
        format!("({}{})", if streams { "stream " } else { "" }, message.trim_start_matches('.'))
    };
    let line = |method: &MethodDescriptorProto| {
        let [request, response] = [
            side(method.client_streaming(), method.input_type()),
            side(method.server_streaming(), method.output_type()),
        ];
        format!("{package}.{}/{} {request} -> {response}", service.name(), method.name())
    };
    service.method.iter().map(line).collect()
}
