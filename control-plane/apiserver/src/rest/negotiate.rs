//! Content negotiation: the object, a Table, or only its metadata, as JSON or protobuf.

use http::HeaderMap;
use http::header::ACCEPT;
use xebec_kinds::Kind;
use xebec_kinds::protobuf::{self, Message};
use xebec_model::Status;
use xebec_proto::headers::list_items;

use crate::cache::Stored;

/// The representation of objects in a response.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ResponseForm {
    /// The full objects.
    Object,
    /// A Table.
    Table,
    /// PartialObjectMetadata.
    Partial,
}

/// How much of each object a protobuf response holds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Part {
    Whole,
    Metadata,
}

impl Part {
    /// Returns `None` if the object cannot be encoded.
    pub(super) fn message(self, stored: &Stored) -> Option<Message<'_>> {
        let message = Message::of(&stored.object, stored.revision)?;
        Some(match self {
            Part::Whole => message,
            Part::Metadata => message.metadata_only(),
        })
    }
}

/// The representation of objects in a response, and their encoding.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Negotiated {
    pub(super) form: ResponseForm,
    /// `None` for JSON.
    pub(super) protobuf: Option<Part>,
}

impl Negotiated {
    pub(super) fn json(form: ResponseForm) -> Negotiated {
        Negotiated { form, protobuf: None }
    }
}

const OFFERED: &[&str] = &[
    "application/json",
    "application/json;as=Table;v=v1;g=meta.k8s.io",
    "application/json;as=PartialObjectMetadata;v=v1;g=meta.k8s.io",
];

/// One media range with its parameters.
pub(super) struct MediaRange<'a> {
    media_type: &'a str,
    parameters: Vec<(&'a str, &'a str)>,
}

impl<'a> MediaRange<'a> {
    fn parse(text: &'a str) -> MediaRange<'a> {
        let mut parts = text.split(';').map(str::trim);
        let media_type = parts.next().unwrap_or_default();
        let parameters =
            parts.filter_map(|part| part.split_once('=')).map(|(name, value)| (name.trim(), value.trim())).collect();
        MediaRange { media_type, parameters }
    }

    pub(super) fn parameter(&self, name: &str) -> &'a str {
        self.parameters.iter().find(|(key, _)| *key == name).map_or("", |(_, value)| value)
    }

    pub(super) fn media_type(&self) -> &'a str {
        self.media_type
    }

    /// Whether the range includes JSON.
    pub(super) fn accepts_json(&self) -> bool {
        matches!(self.media_type, "application/json" | "application/*" | "*/*")
    }

    fn form(&self) -> Option<ResponseForm> {
        self.requested_form().filter(|_| self.accepts_json())
    }

    fn protobuf_form(&self) -> Option<Negotiated> {
        let form = self.requested_form().filter(|_| self.media_type == protobuf::MEDIA_TYPE)?;
        let part = match form {
            ResponseForm::Object => Part::Whole,
            ResponseForm::Partial => Part::Metadata,
            ResponseForm::Table => return None,
        };
        Some(Negotiated { form, protobuf: Some(part) })
    }

    fn requested_form(&self) -> Option<ResponseForm> {
        let is_meta_group = self.parameter("g") == "meta.k8s.io" && matches!(self.parameter("v"), "v1" | "v1beta1");
        match self.parameter("as") {
            "" => Some(ResponseForm::Object),
            "Table" if is_meta_group => Some(ResponseForm::Table),
            "PartialObjectMetadata" | "PartialObjectMetadataList" if is_meta_group => Some(ResponseForm::Partial),
            _ => None,
        }
    }
}

/// Returns the media ranges of the Accept header in the client's order. Empty if the client accepts anything.
pub(super) fn accepted(headers: &HeaderMap) -> Vec<MediaRange<'_>> {
    list_items(headers, ACCEPT).map(MediaRange::parse).collect()
}

/// Returns the first accepted representation that is supported.
pub(crate) fn form(headers: &HeaderMap) -> Result<ResponseForm, Status> {
    let ranges = accepted(headers);
    if ranges.is_empty() {
        return Ok(ResponseForm::Object);
    }
    ranges.iter().find_map(MediaRange::form).ok_or_else(|| Status::not_acceptable(OFFERED))
}

/// Like [`form`], but also offers protobuf if the kind is built in.
pub(super) fn for_kind(headers: &HeaderMap, kind: &Kind) -> Result<Negotiated, Status> {
    let ranges = accepted(headers);
    if ranges.is_empty() || kind.custom.is_some() {
        return form(headers).map(Negotiated::json);
    }
    let chosen = ranges.iter().find_map(|range| range.form().map(Negotiated::json).or_else(|| range.protobuf_form()));
    chosen.ok_or_else(|| Status::not_acceptable(&[OFFERED, &[protobuf::MEDIA_TYPE]].concat()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn first_supported_representation_is_chosen() {
        let cases = [
            ("", Some(ResponseForm::Object)),
            ("application/json", Some(ResponseForm::Object)),
            ("application/vnd.kubernetes.protobuf,application/json", Some(ResponseForm::Object)),
            ("application/vnd.kubernetes.protobuf, */*", Some(ResponseForm::Object)),
            ("application/json;as=Table;v=v1;g=meta.k8s.io,application/json", Some(ResponseForm::Table)),
            ("application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1", Some(ResponseForm::Partial)),
            ("application/json;as=Chair;v=v1;g=meta.k8s.io", None),
            ("application/json;as=Table;v=v7;g=meta.k8s.io", None),
            ("text/html", None),
        ];
        for (accept, expected) in cases {
            let mut headers = HeaderMap::new();
            if !accept.is_empty() {
                headers.insert(ACCEPT, accept.parse().unwrap());
            }
            assert_eq!(form(&headers).ok(), expected, "{accept}");
        }
    }
}
