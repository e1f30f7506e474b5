//! Serializes one audit event as JSON.

use jiff::Timestamp;
use serde_json::{Value, json};

use crate::authn::User;
use crate::request::{Annotations, RequestInfo, truncated};

/// The stage of a request at which an event is generated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stage {
    /// A streaming response has started.
    ResponseStarted,
    /// The response is complete.
    ResponseComplete,
}

/// The information about a request that is known from its URI and headers.
#[derive(Clone, Debug)]
pub(super) struct RequestMetadata {
    pub(super) id: String,
    pub(super) received: Timestamp,
    pub(super) uri: String,
    pub(super) user: User,
    /// The impersonated user, if any.
    pub(super) impersonated: Option<User>,
    pub(super) source: String,
    pub(super) user_agent: String,
    pub(super) info: RequestInfo,
    pub(super) annotations: Annotations,
}

/// Serializes an event as one line.
pub(super) fn line(metadata: &RequestMetadata, stage: Stage, code: u16, now: Timestamp) -> String {
    let mut event = json!({
        "kind": "Event", "apiVersion": "audit.k8s.io/v1", "level": "Metadata", "auditID": metadata.id,
        "stage": if stage == Stage::ResponseStarted { "ResponseStarted" } else { "ResponseComplete" },
        "requestURI": truncated(&metadata.uri), "verb": metadata.info.verb, "user": user(&metadata.user),
        "responseStatus": {"metadata": {}, "code": code},
        "requestReceivedTimestamp": micros(metadata.received), "stageTimestamp": micros(now),
    });
    if let Some(other) = &metadata.impersonated {
        event["impersonatedUser"] = user(other);
    }
    if !metadata.source.is_empty() {
        event["sourceIPs"] = json!([metadata.source]);
    }
    if !metadata.user_agent.is_empty() {
        event["userAgent"] = json!(truncated(&metadata.user_agent));
    }
    if metadata.info.is_resource {
        event["objectRef"] = object(&metadata.info);
    }
    let annotations = metadata.annotations.all();
    if !annotations.is_empty() {
        event["annotations"] = json!(annotations);
    }
    let mut line = event.to_string();
    line.push('\n');
    line
}

fn user(user: &User) -> Value {
    let mut out = json!({"username": user.name, "groups": user.groups});
    if let Some(uid) = &user.uid {
        out["uid"] = json!(uid);
    }
    if !user.extra.is_empty() {
        out["extra"] = json!(user.extra);
    }
    out
}

fn object(info: &RequestInfo) -> Value {
    let fields = [
        ("resource", info.resource.as_str()),
        ("namespace", info.namespace.as_deref().unwrap_or_default()),
        ("name", info.name.as_str()),
        ("apiGroup", info.group.as_str()),
        ("apiVersion", info.version.as_str()),
        ("subresource", info.subresource.as_str()),
    ];
    fields.into_iter().filter(|(_, text)| !text.is_empty()).map(|(key, text)| (key.to_owned(), json!(text))).collect()
}

fn micros(time: Timestamp) -> String {
    time.strftime("%Y-%m-%dT%H:%M:%S%.6fZ").to_string()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::request::MAX_AUDIT_VALUE_BYTES;

    fn metadata() -> RequestMetadata {
        RequestMetadata {
            id: "id".into(),
            received: "2030-01-01T00:00:00.5Z".parse().unwrap(),
            uri: "/api/v1/namespaces/a/secrets/b?x=y".into(),
            user: User::new("jane", ["dev".to_owned()]),
            impersonated: None,
            source: "10.0.0.1".into(),
            user_agent: "kubectl".into(),
            info: RequestInfo {
                verb: "get",
                is_resource: true,
                version: "v1".into(),
                resource: "secrets".into(),
                namespace: Some("a".into()),
                name: "b".into(),
                ..RequestInfo::default()
            },
            annotations: Annotations::default(),
        }
    }

    #[test]
    fn event_names_user_and_impersonated_user() {
        let metadata = RequestMetadata { impersonated: Some(User::new("root", [])), ..metadata() };
        let line = line(&metadata, Stage::ResponseComplete, 200, "2030-01-01T00:00:01Z".parse().unwrap());
        let event: Value = serde_json::from_str(&line).unwrap();
        assert_eq!(
            (&event["user"]["username"], &event["impersonatedUser"]["username"]),
            (&json!("jane"), &json!("root"))
        );
    }

    #[test]
    fn event_has_annotations_and_first_value_wins() {
        let metadata = metadata();
        metadata.annotations.add("a/b", "first");
        metadata.annotations.add("a/b", "second");
        let line = line(&metadata, Stage::ResponseComplete, 200, metadata.received);
        let event: Value = serde_json::from_str(&line).unwrap();
        assert_eq!(event["annotations"], json!({"a/b": "first"}));
    }

    #[test]
    fn event_has_user_object_and_response_code() {
        let line = line(&metadata(), Stage::ResponseComplete, 403, "2030-01-01T00:00:01Z".parse().unwrap());
        assert!(line.ends_with('\n'));
        let expect = json!({
            "kind": "Event", "apiVersion": "audit.k8s.io/v1", "level": "Metadata", "auditID": "id",
            "stage": "ResponseComplete", "requestURI": "/api/v1/namespaces/a/secrets/b?x=y", "verb": "get",
            "user": {"username": "jane", "groups": ["dev", "system:authenticated"]}, "sourceIPs": ["10.0.0.1"],
            "userAgent": "kubectl", "responseStatus": {"metadata": {}, "code": 403},
            "objectRef": {"resource": "secrets", "namespace": "a", "name": "b", "apiVersion": "v1"},
            "requestReceivedTimestamp": "2030-01-01T00:00:00.500000Z", "stageTimestamp": "2030-01-01T00:00:01.000000Z",
        });
        assert_eq!(serde_json::from_str::<Value>(&line).unwrap(), expect);
    }

    #[test]
    fn long_uri_and_user_agent_are_truncated() {
        let long = RequestMetadata { uri: "/é".repeat(10_000), user_agent: "x".repeat(10_000), ..metadata() };
        let line = line(&long, Stage::ResponseStarted, 200, long.received);
        assert!(line.len() < 3 * MAX_AUDIT_VALUE_BYTES, "{}", line.len());
    }
}
