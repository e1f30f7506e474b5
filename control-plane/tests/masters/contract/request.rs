//! A protocol-independent API request and the expectations on its response.

use serde_json::{Value, json};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verb {
    Get,
    List,
    Create,
    Update,
    Patch(&'static str),
    Delete,
    DeleteCollection,
}

pub(crate) const MERGE: Verb = Verb::Patch("application/merge-patch+json");
pub(crate) const JSON_PATCH: Verb = Verb::Patch("application/json-patch+json");
pub(crate) const STRATEGIC: Verb = Verb::Patch("application/strategic-merge-patch+json");
pub(crate) const APPLY: Verb = Verb::Patch("application/apply-patch+yaml");

/// An API resource; `group` is empty for the core group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Resource {
    pub(crate) group: &'static str,
    pub(crate) version: &'static str,
    pub(crate) plural: &'static str,
    pub(crate) namespaced: bool,
}

pub(crate) const fn core(plural: &'static str) -> Resource {
    Resource { group: "", version: "v1", plural, namespaced: true }
}

pub(crate) const CONFIG_MAPS: Resource = core("configmaps");
pub(crate) const SECRETS: Resource = core("secrets");
pub(crate) const PODS: Resource = core("pods");
pub(crate) const SERVICES: Resource = core("services");
pub(crate) const NODES: Resource = Resource { namespaced: false, ..core("nodes") };
pub(crate) const NAMESPACES: Resource = Resource { namespaced: false, ..core("namespaces") };
pub(crate) const DEPLOYMENTS: Resource =
    Resource { group: "apps", version: "v1", plural: "deployments", namespaced: true };

/// An API request. `{ns}` in strings stands for the namespace that the test runs in.
#[derive(Clone, Debug)]
pub(crate) struct ApiRequest {
    pub(crate) verb: Verb,
    pub(crate) resource: Resource,
    pub(crate) name: String,
    pub(crate) subresource: &'static str,
    pub(crate) query: Vec<(&'static str, String)>,
    pub(crate) body: Option<Value>,
    /// Overrides the test's namespace; empty means all namespaces.
    pub(crate) namespace: Option<&'static str>,
}

pub(crate) fn request(verb: Verb, resource: Resource, name: &str) -> ApiRequest {
    ApiRequest {
        verb,
        resource,
        name: name.to_owned(),
        subresource: "",
        query: Vec::new(),
        body: None,
        namespace: None,
    }
}

pub(crate) fn get(resource: Resource, name: &str) -> ApiRequest {
    request(Verb::Get, resource, name)
}

pub(crate) fn list(resource: Resource) -> ApiRequest {
    request(Verb::List, resource, "")
}

pub(crate) fn create(resource: Resource, body: Value) -> ApiRequest {
    request(Verb::Create, resource, "").body(body)
}

pub(crate) fn update(resource: Resource, name: &str, body: Value) -> ApiRequest {
    request(Verb::Update, resource, name).body(body)
}

pub(crate) fn patch(kind: Verb, resource: Resource, name: &str, body: Value) -> ApiRequest {
    request(kind, resource, name).body(body)
}

pub(crate) fn delete(resource: Resource, name: &str) -> ApiRequest {
    request(Verb::Delete, resource, name)
}

impl ApiRequest {
    pub(crate) fn body(self, body: Value) -> ApiRequest {
        ApiRequest { body: Some(body), ..self }
    }

    pub(crate) fn with(mut self, key: &'static str, value: &str) -> ApiRequest {
        self.query.push((key, value.to_owned()));
        self
    }

    pub(crate) fn subresource(self, subresource: &'static str) -> ApiRequest {
        ApiRequest { subresource, ..self }
    }

    pub(crate) fn namespace(self, namespace: &'static str) -> ApiRequest {
        ApiRequest { namespace: Some(namespace), ..self }
    }

    /// Returns a copy with `{ns}` substituted in the name and the query.
    pub(crate) fn in_namespace(&self, namespace: &str) -> ApiRequest {
        let fill = |text: &str| text.replace("{ns}", namespace);
        let query = self.query.iter().map(|(key, value)| (*key, fill(value))).collect();
        ApiRequest { name: fill(&self.name), query, ..self.clone() }
    }

    /// Returns the value of a query parameter, or an empty string if it is not set.
    pub(crate) fn parameter(&self, key: &str) -> &str {
        self.query.iter().find(|(name, _)| *name == key).map_or("", |(_, value)| value)
    }
}

#[derive(Clone, Debug)]
pub(crate) struct ApiResponse {
    /// The HTTP status code; for gRPC, the code of the Status, or 200.
    pub(crate) code: u16,
    pub(crate) body: Value,
}

/// A request and its expected response.
pub(crate) struct Case {
    pub(crate) request: ApiRequest,
    /// 0 accepts any success code.
    code: u16,
    reason: &'static str,
    message_contains: Vec<&'static str>,
    field: &'static str,
    at: Vec<(&'static str, Value)>,
    owns: Vec<(&'static str, Value)>,
}

impl ApiRequest {
    /// Expects success.
    pub(crate) fn succeeds(self) -> Case {
        Case {
            request: self,
            code: 0,
            reason: "",
            message_contains: Vec::new(),
            field: "",
            at: Vec::new(),
            owns: Vec::new(),
        }
    }

    /// Expects a failure with this code and reason.
    pub(crate) fn fails(self, code: u16, reason: &'static str) -> Case {
        Case { code, reason, ..self.succeeds() }
    }
}

impl Case {
    /// Expects this value at the JSON pointer.
    pub(crate) fn at(mut self, pointer: &'static str, value: impl Into<Value>) -> Case {
        self.at.push((pointer, value.into()));
        self
    }

    /// Expects the error message to contain this text.
    pub(crate) fn message_contains(mut self, text: &'static str) -> Case {
        self.message_contains.push(text);
        self
    }

    /// Expects one of the causes to name this field.
    pub(crate) fn field(self, field: &'static str) -> Case {
        Case { field, ..self }
    }

    /// Expects the manager to own exactly these fields afterwards; `null` for none.
    pub(crate) fn owns(mut self, manager: &'static str, fields: Value) -> Case {
        self.owns.push((manager, fields));
        self
    }

    /// Describes the first unmet expectation, or returns `None` if all are met.
    pub(crate) fn check(&self, response: &ApiResponse, namespace: &str) -> Option<String> {
        let mismatch = |description: String| Some(format!("{description}\n    {}", response.body));
        if self.code == 0 && !(200..300).contains(&response.code) {
            return mismatch(format!("expected a success, got {}", response.code));
        }
        if self.code != 0 && (response.code != self.code || response.body["reason"] != self.reason) {
            let (code, reason) = (response.code, &response.body["reason"]);
            return mismatch(format!("expected {} {}, got {code} {reason}", self.code, self.reason));
        }
        if self.code != 0 && (response.body["kind"] != "Status" || response.body["status"] != "Failure") {
            return mismatch("an error response must be a Status".to_owned());
        }
        let message = response.body["message"].as_str().unwrap_or_default();
        if let Some(text) = self.message_contains.iter().find(|text| !message.contains(*text)) {
            return mismatch(format!("the message does not contain {text:?}"));
        }
        let causes = response.body["details"]["causes"].as_array().cloned().unwrap_or_default();
        if !self.field.is_empty() && !causes.iter().any(|cause| cause["field"] == self.field) {
            return mismatch(format!("no cause names the field {}", self.field));
        }
        let value_mismatch = self.at.iter().find_map(|(pointer, expected)| {
            let found = response.body.pointer(pointer).cloned().unwrap_or_default();
            (found != substitute_namespace(expected, namespace))
                .then(|| format!("{pointer} is {found}, expected {expected}"))
        });
        let owner_mismatch = self.owns.iter().find_map(|(manager, expected)| {
            let found = owned_fields(&response.body, manager);
            (found != *expected).then(|| format!("{manager} owns {found}, expected {expected}"))
        });
        value_mismatch.or(owner_mismatch).and_then(mismatch)
    }
}

fn owned_fields(object: &Value, manager: &str) -> Value {
    let entries = object["metadata"]["managedFields"].as_array();
    let entry = entries.into_iter().flatten().find(|entry| entry["manager"] == manager);
    entry.map_or(Value::Null, |entry| entry["fieldsV1"].clone())
}

/// Returns the value with `{ns}` substituted.
pub(crate) fn substitute_namespace(value: &Value, namespace: &str) -> Value {
    match value {
        Value::String(text) => json!(text.replace("{ns}", namespace)),
        Value::Array(items) => items.iter().map(|item| substitute_namespace(item, namespace)).collect(),
        Value::Object(members) => {
            members.iter().map(|(key, value)| (key.clone(), substitute_namespace(value, namespace))).collect()
        }
        other => other.clone(),
    }
}
