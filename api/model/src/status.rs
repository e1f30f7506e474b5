//! `metav1.Status`: the error type of the API.
//!
//! Every rejected request is answered with a [`Status`]: in the response body over REST, and in the status details over
//! gRPC. Messages follow Kubernetes, because clients match on reasons and users know the wording.

use std::fmt;

use serde_json::{Map, Value, json};

use crate::field::FieldErrors;
use crate::kinds::KindDescriptor;

/// The machine-readable reason why a request failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reason {
    /// The request is malformed.
    BadRequest,
    /// The client is not authenticated.
    Unauthorized,
    /// The client is not allowed to do this.
    Forbidden,
    /// The object or resource does not exist.
    NotFound,
    /// The resource does not support this verb.
    MethodNotAllowed,
    /// None of the media types that the client accepts can be produced.
    NotAcceptable,
    /// An object with this name already exists.
    AlreadyExists,
    /// The object changed since the client read it, or its state does not allow the request.
    Conflict,
    /// The resource is no longer available.
    Gone,
    /// The requested revision has been compacted.
    Expired,
    /// The format of the body is not supported.
    UnsupportedMediaType,
    /// The object failed validation.
    Invalid,
    /// The client must slow down, or a budget currently forbids the request.
    TooManyRequests,
    /// The body is larger than the limit.
    RequestEntityTooLarge,
    /// The request did not finish in time; its outcome may be unknown.
    Timeout,
    /// The server could not respond in time; the client may retry.
    ServerTimeout,
    /// A required component is unavailable.
    ServiceUnavailable,
    /// The disks are nearly full, so only deletes are accepted.
    InsufficientStorage,
    /// An internal server error.
    InternalError,
    /// An unrecognized reason from another server.
    Unknown,
}

const REASONS: &[(Reason, &str, u16)] = &[
    (Reason::BadRequest, "BadRequest", 400),
    (Reason::Unauthorized, "Unauthorized", 401),
    (Reason::Forbidden, "Forbidden", 403),
    (Reason::NotFound, "NotFound", 404),
    (Reason::MethodNotAllowed, "MethodNotAllowed", 405),
    (Reason::NotAcceptable, "NotAcceptable", 406),
    (Reason::AlreadyExists, "AlreadyExists", 409),
    (Reason::Conflict, "Conflict", 409),
    (Reason::Gone, "Gone", 410),
    (Reason::Expired, "Expired", 410),
    (Reason::RequestEntityTooLarge, "RequestEntityTooLarge", 413),
    (Reason::UnsupportedMediaType, "UnsupportedMediaType", 415),
    (Reason::Invalid, "Invalid", 422),
    (Reason::TooManyRequests, "TooManyRequests", 429),
    (Reason::InternalError, "InternalError", 500),
    (Reason::InsufficientStorage, "InsufficientStorage", 507),
    (Reason::ServiceUnavailable, "ServiceUnavailable", 503),
    (Reason::Timeout, "Timeout", 504),
    (Reason::ServerTimeout, "ServerTimeout", 500),
    (Reason::Unknown, "", 500),
];

impl Reason {
    /// Returns the serialized name.
    pub fn as_str(self) -> &'static str {
        REASONS.iter().find(|row| row.0 == self).map_or("", |row| row.1)
    }

    /// Returns the corresponding HTTP status code.
    pub fn code(self) -> u16 {
        REASONS.iter().find(|row| row.0 == self).map_or(500, |row| row.2)
    }

    fn parse(word: &str) -> Self {
        REASONS.iter().find(|row| row.1 == word).map_or(Self::Unknown, |row| row.0)
    }
}

/// One cause of an error, usually one field.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Cause {
    /// A machine-readable reason, such as `FieldValueRequired`.
    pub reason: String,
    /// A human-readable message.
    pub message: String,
    /// The field path, if the cause concerns a field.
    pub field: String,
}

/// Identifies the subject and causes of an error.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Details {
    pub name: String,
    pub group: String,
    /// The resource (`pods`), or the kind (`Pod`) for validation errors.
    pub kind: String,
    pub uid: String,
    pub causes: Vec<Cause>,
    /// Seconds until the client should retry. Zero means unset.
    pub retry_after_seconds: u32,
    /// The token for continuing an expired list, at the cost of consistency. Empty means unset. It is serialized in the
    /// Status' own metadata.
    pub continue_token: String,
}

/// An API error.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Status {
    pub code: u16,
    pub reason: Reason,
    pub message: String,
    /// Boxed to keep `Result`s small.
    pub details: Option<Box<Details>>,
}

impl std::error::Error for Status {}

impl fmt::Display for Status {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl Status {
    /// Creates an error with the HTTP code of `reason`.
    pub fn new(reason: Reason, message: impl Into<String>) -> Self {
        Self { code: reason.code(), reason, message: message.into(), details: None }
    }

    /// Sets the details.
    #[must_use]
    pub fn with_details(mut self, details: Details) -> Self {
        self.details = Some(Box::new(details));
        self
    }

    /// Sets the delay after which the client should retry.
    #[must_use]
    pub fn retry_after(mut self, seconds: u32) -> Self {
        self.details.get_or_insert_default().retry_after_seconds = seconds;
        self
    }

    /// Sets the token with which the client can continue an expired list at another revision.
    #[must_use]
    pub fn with_continue(mut self, token: String) -> Self {
        self.details.get_or_insert_default().continue_token = token;
        self
    }

    fn for_object(reason: Reason, kind: &KindDescriptor, name: &str, message: String) -> Self {
        Self::new(reason, message).with_details(Details {
            name: name.to_owned(),
            group: kind.group.to_owned(),
            kind: kind.plural.to_owned(),
            ..Details::default()
        })
    }

    /// `pods "web" not found`.
    pub fn not_found(kind: &KindDescriptor, name: &str) -> Self {
        Self::for_object(Reason::NotFound, kind, name, format!("{} \"{name}\" not found", kind.resource()))
    }

    /// The URL path matches no resource.
    pub fn no_such_resource() -> Self {
        Self::new(Reason::NotFound, "the server could not find the requested resource")
    }

    /// `pods "web" already exists`.
    pub fn already_exists(kind: &KindDescriptor, name: &str) -> Self {
        Self::for_object(Reason::AlreadyExists, kind, name, format!("{} \"{name}\" already exists", kind.resource()))
    }

    /// The object's state, or a concurrent change, prevents the request.
    pub fn conflict(kind: &KindDescriptor, name: &str, detail: impl fmt::Display) -> Self {
        let message = format!("Operation cannot be fulfilled on {} \"{name}\": {detail}", kind.resource());
        Self::for_object(Reason::Conflict, kind, name, message)
    }

    /// The object changed since the client read it.
    pub fn modified(kind: &KindDescriptor, name: &str) -> Self {
        let detail = "the object has been modified; please apply your changes to the latest version and try again";
        Self::conflict(kind, name, detail)
    }

    /// The client may not perform this action on the object.
    pub fn forbidden(kind: &KindDescriptor, name: &str, detail: impl fmt::Display) -> Self {
        let subject = if name.is_empty() { kind.resource() } else { format!("{} \"{name}\"", kind.resource()) };
        Self::for_object(Reason::Forbidden, kind, name, format!("{subject} is forbidden: {detail}"))
    }

    /// The object failed validation.
    pub fn invalid(kind: &KindDescriptor, name: &str, errors: &FieldErrors) -> Self {
        let subject =
            if kind.group.is_empty() { kind.kind.to_owned() } else { format!("{}.{}", kind.kind, kind.group) };
        let message = format!("{subject} \"{name}\" is invalid: {errors}");
        Self::new(Reason::Invalid, message).with_details(Details {
            name: name.to_owned(),
            group: kind.group.to_owned(),
            kind: kind.kind.to_owned(),
            causes: causes(errors),
            ..Details::default()
        })
    }

    /// The request's options failed validation. `options` is their type, such as `PatchOptions`.
    pub fn invalid_options(options: &str, errors: &FieldErrors) -> Self {
        let message = format!("{options}.meta.k8s.io \"\" is invalid: {errors}");
        Self::new(Reason::Invalid, message).with_details(Details {
            group: "meta.k8s.io".to_owned(),
            kind: options.to_owned(),
            causes: causes(errors),
            ..Details::default()
        })
    }

    /// The request is malformed.
    pub fn bad_request(message: impl Into<String>) -> Self {
        Self::new(Reason::BadRequest, message)
    }

    /// The client is not authenticated.
    pub fn unauthorized() -> Self {
        Self::new(Reason::Unauthorized, "Unauthorized")
    }

    /// The resource does not support this verb.
    pub fn method_not_supported(kind: &KindDescriptor, verb: &str) -> Self {
        let message = format!("{verb} is not supported on resources of kind \"{}\"", kind.resource());
        Self::for_object(Reason::MethodNotAllowed, kind, "", message)
    }

    /// The client must slow down.
    pub fn too_many_requests(message: impl Into<String>, retry_after_seconds: u32) -> Self {
        Self::new(Reason::TooManyRequests, message).retry_after(retry_after_seconds)
    }

    /// The requested revision is no longer retained.
    pub fn expired(message: impl Into<String>) -> Self {
        Self::new(Reason::Expired, message)
    }

    /// The request timed out; a write may or may not have been applied.
    pub fn timeout(message: impl Into<String>) -> Self {
        Self::new(Reason::Timeout, message)
    }

    /// A required component is unavailable.
    pub fn service_unavailable(message: impl Into<String>) -> Self {
        Self::new(Reason::ServiceUnavailable, message).retry_after(1)
    }

    /// The backend that the request is meant for does not respond. No retry delay is set, because Go clients would then
    /// retry ten times before reporting the error.
    pub fn unreachable(message: impl Into<String>) -> Self {
        Self::new(Reason::ServiceUnavailable, message)
    }

    /// The body is larger than `limit` bytes.
    pub fn too_large(limit: usize) -> Self {
        Self::new(Reason::RequestEntityTooLarge, format!("Request entity too large: limit is {limit} bytes"))
    }

    /// The body's format is not one of `supported`.
    pub fn unsupported_media_type(media_type: &str, supported: &[&str]) -> Self {
        let message = format!(
            "the body of the request was in an unknown format ({media_type}) - accepted media types include: {}",
            supported.join(", ")
        );
        Self::new(Reason::UnsupportedMediaType, message)
    }

    /// None of the media types that the client accepts can be produced.
    pub fn not_acceptable(supported: &[&str]) -> Self {
        let message = format!("only the following media types are accepted: {}", supported.join(", "));
        Self::new(Reason::NotAcceptable, message)
    }

    /// An internal server error.
    pub fn internal(message: impl fmt::Display) -> Self {
        Self::new(Reason::InternalError, format!("Internal error occurred: {message}"))
    }

    /// Serializes the Status for clients.
    pub fn to_json(&self) -> Value {
        let mut out = json!({
            "kind": "Status", "apiVersion": "v1", "metadata": {}, "status": "Failure",
            "message": self.message, "reason": self.reason.as_str(), "code": self.code,
        });
        let Some(details) = &self.details else { return out };
        if !details.continue_token.is_empty() {
            out["metadata"]["continue"] = json!(details.continue_token);
        }
        let details = details.to_json();
        if details != json!({}) {
            out["details"] = details;
        }
        out
    }

    /// Parses a Status written by [`Status::to_json`] or another API server. Returns `None` unless it is a failure.
    pub fn from_json(value: &Value) -> Option<Self> {
        if value.get("kind")?.as_str()? != "Status" || value.get("status")?.as_str()? != "Failure" {
            return None;
        }
        let reason = Reason::parse(value.get("reason").and_then(Value::as_str).unwrap_or_default());
        let code = value.get("code").and_then(Value::as_u64).and_then(|c| u16::try_from(c).ok());
        let status = Self {
            code: code.unwrap_or(reason.code()),
            reason,
            message: string(value, "message"),
            details: value.get("details").map(|d| Box::new(Details::from_json(d))),
        };
        let token = value.pointer("/metadata/continue").and_then(Value::as_str).unwrap_or_default();
        Some(if token.is_empty() { status } else { status.with_continue(token.to_owned()) })
    }
}

/// Returns a success Status, for responses without an object such as that of a DELETE.
pub fn success(details: &Details) -> Value {
    json!({ "kind": "Status", "apiVersion": "v1", "metadata": {}, "status": "Success", "details": details.to_json() })
}

fn causes(errors: &FieldErrors) -> Vec<Cause> {
    let cause = |e: &crate::field::FieldError| Cause {
        reason: e.reason().to_owned(),
        message: e.body(),
        field: e.path.to_string(),
    };
    errors.iter().map(cause).collect()
}

fn string(value: &Value, key: &str) -> String {
    value.get(key).and_then(Value::as_str).unwrap_or_default().to_owned()
}

impl Details {
    fn to_json(&self) -> Value {
        let mut out = Map::new();
        let texts = [("name", &self.name), ("group", &self.group), ("kind", &self.kind), ("uid", &self.uid)];
        for (key, text) in texts.into_iter().filter(|(_, text)| !text.is_empty()) {
            out.insert(key.to_owned(), json!(text));
        }
        if !self.causes.is_empty() {
            out.insert("causes".to_owned(), self.causes.iter().map(Cause::to_json).collect());
        }
        if self.retry_after_seconds > 0 {
            out.insert("retryAfterSeconds".to_owned(), json!(self.retry_after_seconds));
        }
        Value::Object(out)
    }

    fn from_json(value: &Value) -> Self {
        let retry = value.get("retryAfterSeconds").and_then(Value::as_u64).and_then(|s| u32::try_from(s).ok());
        Self {
            name: string(value, "name"),
            group: string(value, "group"),
            kind: string(value, "kind"),
            uid: string(value, "uid"),
            causes: crate::value::list(value, "/causes").iter().map(Cause::from_json).collect(),
            retry_after_seconds: retry.unwrap_or_default(),
            continue_token: String::new(),
        }
    }
}

impl Cause {
    fn to_json(&self) -> Value {
        let mut out = Map::new();
        let texts = [("reason", &self.reason), ("message", &self.message), ("field", &self.field)];
        for (key, text) in texts.into_iter().filter(|(_, text)| !text.is_empty()) {
            out.insert(key.to_owned(), json!(text));
        }
        Value::Object(out)
    }

    fn from_json(value: &Value) -> Self {
        Self { reason: string(value, "reason"), message: string(value, "message"), field: string(value, "field") }
    }
}
