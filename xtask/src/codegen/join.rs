//! Joins the JSON definitions with the protobuf messages by case-insensitive name.
//!
//! Some Go structs embed another struct inline: its fields are flattened in JSON but form a nested message in protobuf.
//! These fields get a path of two tags.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Result, bail};

use super::definitions::{Definition, FieldDefinition};
use super::messages::{Marker, Message, MessageField, normalize_name};
use super::supplement::{Annotation, Supplement};

/// The table row of a type.
pub(super) struct Row {
    pub(super) name: String,
    pub(super) flags: Vec<String>,
    pub(super) description: String,
    pub(super) fields: Vec<FieldRow>,
}

/// The table row of a field.
pub(super) struct FieldRow {
    pub(super) name: String,
    pub(super) type_name: String,
    /// The protobuf tag path, such as `2` or `2.5`, or `-` if the field does not exist in protobuf.
    pub(super) tag: String,
    pub(super) flags: Vec<String>,
    pub(super) description: String,
}

/// The inputs of the join: both sources and the supplement.
pub(super) struct Join<'a> {
    pub(super) definitions: &'a BTreeMap<String, Definition>,
    pub(super) messages: &'a BTreeMap<String, Message>,
    pub(super) supplement: Supplement,
}

/// A protobuf field and its tag path.
struct ProtobufField<'a> {
    path: String,
    field: &'a MessageField,
}

impl<'a> Join<'a> {
    /// Returns the rows of all types reachable from a kind or from request options.
    pub(super) fn rows(&mut self) -> Result<Vec<Row>> {
        let names = reachable(self.definitions);
        let rows: Vec<Row> = names.iter().map(|name| self.row(name)).collect::<Result<_>>()?;
        self.supplement.finish()?;
        Ok(rows)
    }

    fn row(&mut self, name: &str) -> Result<Row> {
        let definitions = self.definitions;
        let definition = &definitions[name];
        let message = self.message(name);
        let mut flags: Vec<String> = definition.kind.iter().map(|kind| format!("kind={kind}")).collect();
        if message.is_some_and(|message| has_marker(&message.markers, "structType", "atomic")) {
            flags.push("atomic".into());
        }
        let protobuf_fields =
            message.map(|message| self.protobuf_fields(name, definition, message)).unwrap_or_default();
        let mut fields = Vec::new();
        for (field, field_definition) in &definition.fields {
            fields.push(self.field(
                &format!("{name}.{field}"),
                field,
                field_definition,
                protobuf_fields.get(&normalize_name(field)),
            )?);
        }
        Ok(Row { name: name.to_owned(), flags, description: definition.description.clone(), fields })
    }

    fn message(&self, name: &str) -> Option<&'a Message> {
        self.messages.get(&normalize_name(name))
    }

    /// Locates the fields of a definition in its message and in the messages that it embeds inline.
    fn protobuf_fields(
        &self,
        name: &str,
        definition: &Definition,
        message: &'a Message,
    ) -> BTreeMap<String, ProtobufField<'a>> {
        let wanted: BTreeSet<String> = definition.fields.keys().map(|field| normalize_name(field)).collect();
        let package = name.rsplit_once('.').map_or("", |(package, _)| package);
        let mut protobuf_fields = BTreeMap::new();
        let mut pending = vec![(String::new(), message)];
        while let Some((path, message)) = pending.pop() {
            let tag_path = |field: &MessageField| format!("{path}{}", field.tag);
            let (direct, inline) = message.fields.iter().partition::<Vec<_>, _>(|field| wanted.contains(&field.name));
            for field in direct {
                protobuf_fields.entry(field.name.clone()).or_insert(ProtobufField { path: tag_path(field), field });
            }
            for field in inline {
                let inner = field.single_message.as_ref().map(|inner| format!("{package}.{inner}"));
                let inner = inner.and_then(|inner| self.messages.get(&inner));
                pending.extend(inner.map(|inner| (format!("{}.", tag_path(field)), inner)));
            }
        }
        protobuf_fields
    }

    fn field(
        &mut self,
        target: &str,
        name: &str,
        definition: &FieldDefinition,
        protobuf: Option<&ProtobufField<'_>>,
    ) -> Result<FieldRow> {
        let from_markers = protobuf.map_or(&[][..], |protobuf| protobuf.field.markers.as_slice());
        let tag =
            self.supplement.take(Annotation::Tag, target).or_else(|| protobuf.map(|protobuf| protobuf.path.clone()));
        let tag = match tag {
            Some(tag) => tag,
            None if matches!(name, "apiVersion" | "kind") => "-".to_owned(),
            None => bail!("{target} has no protobuf tag: add one to supplement.tsv"),
        };
        let mut flags = Vec::new();
        if definition.required {
            flags.push("required".to_owned());
        }
        flags.extend(self.zero_means_unset(target, definition).then(|| "zero".to_owned()));
        flags.extend(self.supplement.take(Annotation::Always, target).map(|_| "always".to_owned()));
        let wrapped = definition.type_name.starts_with("[]")
            && protobuf.is_some_and(|protobuf| protobuf.field.single_message.is_some());
        flags.extend(wrapped.then(|| "wrapped".to_owned()));
        flags.extend(self.supplement.take(Annotation::List, target).or_else(|| apply_flag(definition, from_markers)));
        flags.extend(self.supplement.take(Annotation::Merge, target).or_else(|| patch_flags(from_markers)));
        let default = self.supplement.take(Annotation::Default, target).or_else(|| default(from_markers));
        flags.extend(default.filter(|value| value != "\"\"").map(|value| format!("default={value}")));
        Ok(FieldRow {
            name: name.to_owned(),
            type_name: definition.type_name.clone(),
            tag,
            flags: flags.into_iter().filter(|flag| !flag.is_empty()).collect(),
            description: definition.description.clone(),
        })
    }

    /// Whether a zero value on the wire means that the field is unset.
    fn zero_means_unset(&mut self, target: &str, definition: &FieldDefinition) -> bool {
        let pointer = self.supplement.take(Annotation::Pointer, target).is_some();
        let plain = self.supplement.take(Annotation::Plain, target).is_some();
        match definition.type_name.as_str() {
            _ if definition.required => false,
            "string" | "bytes" => !pointer,
            _ => plain,
        }
    }
}

/// Returns the types that are transitively reachable from a kind or from request options.
fn reachable(definitions: &BTreeMap<String, Definition>) -> BTreeSet<String> {
    const OPTIONS: &str = "io.k8s.apimachinery.pkg.apis.meta.v1.DeleteOptions";
    let is_root = |name: &&String| definitions[*name].kind.is_some() || *name == OPTIONS;
    let mut pending: Vec<&String> = definitions.keys().filter(is_root).collect();
    let mut seen = BTreeSet::new();
    while let Some(name) = pending.pop() {
        if !seen.insert(name.clone()) {
            continue;
        }
        let field_types = definitions[name].fields.values().flat_map(|field| field.type_name.split(['|', ']', '}']));
        pending.extend(field_types.filter_map(|part| definitions.get_key_value(part)).map(|(name, _)| name));
    }
    seen
}

fn value<'a>(markers: &'a [Marker], name: &str) -> Option<&'a str> {
    markers.iter().find(|marker| marker.name == name).map(|marker| marker.value.as_str())
}

fn has_marker(markers: &[Marker], name: &str, wanted: &str) -> bool {
    value(markers, name).is_some_and(|value| value.split(',').any(|part| part == wanted))
}

/// Returns the flag that determines how server-side apply merges a list, map or struct.
fn apply_flag(definition: &FieldDefinition, markers: &[Marker]) -> Option<String> {
    let keys = || {
        let keys =
            markers.iter().filter(|marker| marker.name == "listMapKey").map(|marker| marker.value.trim_matches('"'));
        let keys: BTreeSet<&str> = keys.collect();
        format!("map={}", keys.into_iter().collect::<Vec<_>>().join(","))
    };
    match value(markers, "listType") {
        Some("map") => Some(keys()),
        Some("set") => Some("set".into()),
        _ if definition.type_name.starts_with("[]") => None,
        _ => (has_marker(markers, "mapType", "atomic") || has_marker(markers, "structType", "atomic"))
            .then(|| "atomic".into()),
    }
}

/// Returns the flags that determine how a strategic merge patch treats a field.
fn patch_flags(markers: &[Marker]) -> Option<String> {
    let mut flags = Vec::new();
    if has_marker(markers, "patchStrategy", "merge") {
        flags.push(value(markers, "patchMergeKey").map_or("merge".into(), |key| format!("merge={key}")));
    }
    if has_marker(markers, "patchStrategy", "retainKeys") {
        flags.push("retain".into());
    }
    Some(flags.join(" "))
}

fn default(markers: &[Marker]) -> Option<String> {
    value(markers, "default").map(str::to_owned)
}
