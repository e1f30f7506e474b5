//! Reads the protobuf messages from `k8s-pb`: field tags, and the markers in comments (`+listType=map`).

use std::collections::BTreeMap;

use super::sources::SourceFile;

/// A protobuf message.
#[derive(Debug, Default)]
pub(super) struct Message {
    pub(super) markers: Vec<Marker>,
    pub(super) fields: Vec<MessageField>,
}

#[derive(Debug)]
pub(super) struct MessageField {
    /// The normalized name (see `fold`).
    pub(super) name: String,
    pub(super) tag: u32,
    /// The normalized name of the field's message type, if it is a non-repeated message field.
    pub(super) single_message: Option<String>,
    pub(super) markers: Vec<Marker>,
}

/// A `+name=value` marker comment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Marker {
    pub(super) name: String,
    pub(super) value: String,
}

/// Normalizes a name by removing the case and separators in which JSON, Go and Rust differ.
pub(super) fn normalize_name(name: &str) -> String {
    let name = name.strip_prefix("r#").unwrap_or(name);
    name.chars().filter(|letter| !matches!(letter, '_' | '-' | '$')).flat_map(char::to_lowercase).collect()
}

/// Returns all messages, keyed by normalized type name.
pub(super) fn read(sources: &[SourceFile]) -> BTreeMap<String, Message> {
    let mut out = BTreeMap::new();
    for source in sources {
        let mut reader = MessageParser::default();
        source.text.lines().map(str::trim).for_each(|line| reader.line(line));
        out.extend(
            reader
                .messages
                .into_iter()
                .map(|(name, message)| (format!("{}.{name}", normalize_name(&source.package)), message)),
        );
    }
    out
}

#[derive(Default)]
struct MessageParser {
    markers: Vec<Marker>,
    attribute: String,
    /// The first line of a field declaration whose type is on the next line.
    wrapped: String,
    current_message: Option<String>,
    messages: BTreeMap<String, Message>,
}

impl MessageParser {
    fn line(&mut self, line: &str) {
        if let Some(comment) = line.strip_prefix("///") {
            self.markers.extend(marker(comment.trim()));
        } else if let Some(attribute) = line.strip_prefix("#[prost(") {
            attribute.clone_into(&mut self.attribute);
        } else if let Some(rest) = line.strip_prefix("pub struct ") {
            let name = normalize_name(rest.trim_end_matches([' ', '{', '}']));
            let markers = std::mem::take(&mut self.markers);
            self.messages.insert(name.clone(), Message { markers, fields: Vec::new() });
            self.current_message = Some(name);
        } else if line.starts_with("pub ") && line.ends_with(':') {
            line.clone_into(&mut self.wrapped);
        } else if !self.wrapped.is_empty() {
            let joined = format!("{} {line}", std::mem::take(&mut self.wrapped));
            self.line(&joined);
        } else if let Some((name, rust_type)) = line.strip_prefix("pub ").and_then(|rest| rest.split_once(": ")) {
            self.field(name, rust_type);
        } else if !line.starts_with("#[") {
            self.markers.clear();
        }
    }

    fn field(&mut self, name: &str, rust_type: &str) {
        let attribute = std::mem::take(&mut self.attribute);
        let markers = std::mem::take(&mut self.markers);
        let Some(message) =
            self.current_message.as_ref().and_then(|current_message| self.messages.get_mut(current_message))
        else {
            return;
        };
        let Some(tag) = attribute.split("tag = \"").nth(1).and_then(|rest| rest.split('"').next()?.parse().ok()) else {
            return;
        };
        let single = attribute.starts_with("message, optional");
        let single_message = single.then(|| normalize_name(innermost(rust_type)));
        message.fields.push(MessageField { name: normalize_name(name), tag, single_message, markers });
    }
}

/// Returns the last path segment of the innermost type argument.
fn innermost(rust_type: &str) -> &str {
    let inner = rust_type.rsplit('<').next().unwrap_or(rust_type);
    inner.trim_end_matches([',', '>']).rsplit("::").next().unwrap_or(inner)
}

fn marker(comment: &str) -> Option<Marker> {
    let (name, value) = comment.strip_prefix('+').map(|rest| rest.split_once('=').unwrap_or((rest, "")))?;
    let name = name.strip_prefix("k8s:").unwrap_or(name);
    Some(Marker { name: name.to_owned(), value: value.replace("\\[", "[").replace("\\]", "]") })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tags_and_markers_are_read() {
        let text = "/// A list.\n/// +structType=atomic\n#[derive(Clone)]\npub struct IscsiThing {\n/// +listType=map\n/// +listMapKey=name\n#[prost(message, optional, tag = \"2\")]\npub volume_source: ::core::option::Option<VolumeSource>,\n}\n";
        let messages = read(&[SourceFile { package: "io.k8s.api.core.v1".into(), text: text.into() }]);
        let message = &messages["io.k8s.api.core.v1.iscsithing"];
        assert_eq!(message.markers, [Marker { name: "structType".into(), value: "atomic".into() }]);
        let field = &message.fields[0];
        assert_eq!((field.name.as_str(), field.tag), ("volumesource", 2));
        assert_eq!(field.single_message.as_deref(), Some("volumesource"));
        assert_eq!(field.markers.len(), 2);
    }
}
