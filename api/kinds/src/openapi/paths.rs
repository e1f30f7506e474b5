//! Generates the operations of a document: for each kind, its collection, objects and subresources.

use serde_json::{Map, Value, json};
use xebec_model::kinds::{Subresource, Verb};

use super::schemas::Schemas;
use super::{group_version_kind, group_version_path};
use crate::kind::Kind;
use crate::patch::PatchKind;

/// Adds the paths of a kind.
pub(super) fn add(paths: &mut Map<String, Value>, kind: &Kind, schemas: &mut Schemas) {
    let root = format!("/{}", group_version_path(kind.group, kind.version));
    let namespace = if kind.is_namespaced() { "/namespaces/{namespace}" } else { "" };
    let collection = format!("{root}{namespace}/{}", kind.plural);
    let object = format!("{collection}/{{name}}");
    let Some(body) = schemas.of(kind) else { return };
    let mut builder = OperationBuilder { kind, schemas };
    if kind.is_namespaced() {
        let all_namespaces = Map::from_iter(builder.list("ForAllNamespaces"));
        paths.insert(format!("{root}/{}", kind.plural), all_namespaces.into());
    }
    paths.insert(collection, with_parameters(builder.collection(&body), kind.is_namespaced(), false));
    for subresource in kind.subresources {
        let path = format!("{object}/{}", subresource.as_str());
        if let Some(operations) = builder.subresource(*subresource) {
            paths.insert(path, with_parameters(operations, kind.is_namespaced(), true));
        }
    }
    if kind.verbs.contains(&Verb::Get) {
        paths.insert(object, with_parameters(builder.object(&body), kind.is_namespaced(), true));
    }
}

struct OperationBuilder<'a> {
    kind: &'a Kind,
    schemas: &'a mut Schemas,
}

/// An HTTP method and its operation.
type Operation = (String, Value);

impl OperationBuilder<'_> {
    fn list(&mut self, suffix: &str) -> Option<Operation> {
        let response = self.supports(Verb::List).then(|| self.schemas.list(self.kind)).flatten()?;
        Some(("get".into(), self.operation("list", suffix, &response, &[])))
    }

    fn collection(&mut self, body: &Value) -> Map<String, Value> {
        let mut out = Map::from_iter(self.list(""));
        if self.supports(Verb::Create) {
            out.insert("post".into(), self.operation("post", "", body, WRITE_MEDIA_TYPES));
        }
        if let Some(status) = self.status_of(Verb::DeleteCollection) {
            out.insert("delete".into(), self.operation("deletecollection", "", &status, &[]));
        }
        out
    }

    /// Returns the Status response schema, if the kind supports `verb`.
    fn status_of(&mut self, verb: Verb) -> Option<Value> {
        self.supports(verb).then(|| self.schemas.meta("Status")).flatten()
    }

    fn object(&mut self, body: &Value) -> Map<String, Value> {
        let mut out = self.get_put_patch("", body);
        if let Some(status) = self.status_of(Verb::Delete) {
            let mut delete = self.operation("delete", "", &status, &[]);
            if let Some(options) = self.schemas.meta("DeleteOptions") {
                delete["requestBody"] = json!({"content": {"application/json": {"schema": options}}});
            }
            out.insert("delete".into(), delete);
        }
        out
    }

    fn get_put_patch(&mut self, suffix: &str, body: &Value) -> Map<String, Value> {
        let patches = &PatchKind::MEDIA_TYPES[..];
        // Without merge keys in the schema, clients must not send strategic merge patches.
        let patches = if self.kind.supports_strategic_merge() { patches } else { &patches[..2] };
        let operations =
            [(Verb::Get, "get", &[][..]), (Verb::Update, "put", WRITE_MEDIA_TYPES), (Verb::Patch, "patch", patches)];
        let served = operations.into_iter().filter(|(verb, ..)| self.supports(*verb));
        served.map(|(_, method, bodies)| (method.to_owned(), self.operation(method, suffix, body, bodies))).collect()
    }

    fn subresource(&mut self, subresource: Subresource) -> Option<Map<String, Value>> {
        let kind = self.kind;
        match subresource {
            Subresource::Status => {
                let body = self.schemas.of(kind)?;
                Some(self.get_put_patch("Status", &body))
            }
            Subresource::Approval | Subresource::Finalize | Subresource::EphemeralContainers | Subresource::Resize => {
                let body = self.schemas.of(kind)?;
                let suffix = capitalize(subresource.as_str());
                Some(self.get_put_patch(&suffix, &body))
            }
            Subresource::Scale => {
                let body = self.schemas.kind("autoscaling", "v1", "Scale")?;
                Some(self.get_put_patch("Scale", &body))
            }
            Subresource::Binding => self.action(("", "Binding")),
            Subresource::Eviction => self.action(("policy", "Eviction")),
            _ => None,
        }
    }

    /// Returns the operations of a POST-only subresource.
    fn action(&mut self, (group, name): (&str, &str)) -> Option<Map<String, Value>> {
        let body = self.schemas.kind(group, "v1", name)?;
        let mut post = self.operation("post", name, &body, WRITE_MEDIA_TYPES);
        post["x-kubernetes-group-version-kind"] = json!({"group": group, "version": "v1", "kind": name});
        Some(Map::from_iter([("post".to_owned(), post)]))
    }

    fn supports(&self, verb: Verb) -> bool {
        self.kind.verbs.contains(&verb)
    }

    fn operation(&self, action: &str, suffix: &str, response: &Value, bodies: &[&str]) -> Value {
        let shape = json!({"schema": response});
        let mut out = json!({
            "operationId": format!("{action}{}{suffix}", operation_name(self.kind)),
            "x-kubernetes-action": action,
            "x-kubernetes-group-version-kind": group_version_kind(self.kind),
            "responses": {"200": {"description": "OK", "content": {"application/json": shape}}},
        });
        if !bodies.is_empty() {
            let patch = json!({"schema": {"type": "object"}});
            let shape = if action == "patch" { &patch } else { &shape };
            let content: Map<String, Value> = bodies.iter().map(|media| ((*media).to_owned(), shape.clone())).collect();
            out["requestBody"] = json!({"content": content, "required": true});
            out["parameters"] = json!(["dryRun", "fieldManager", "fieldValidation"].map(query_parameter));
        }
        out
    }
}

const WRITE_MEDIA_TYPES: &[&str] = &["application/json", "application/yaml", crate::protobuf::MEDIA_TYPE];

/// Returns the stem of an operation ID, such as `CoreV1NamespacedPod` or `AppsV1NamespacedDeployment`.
fn operation_name(kind: &Kind) -> String {
    let group = kind.group.split('.').next().filter(|group| !group.is_empty()).unwrap_or("core");
    let scope = if kind.is_namespaced() { "Namespaced" } else { "" };
    format!("{}{}{scope}{}", capitalize(group), capitalize(kind.version), kind.kind)
}

fn capitalize(word: &str) -> String {
    let mut letters = word.chars();
    letters.next().map(|first| first.to_ascii_uppercase()).into_iter().chain(letters).collect()
}

fn with_parameters(mut operations: Map<String, Value>, namespaced: bool, named: bool) -> Value {
    let names = [("name", named), ("namespace", namespaced)];
    let parameters: Vec<Value> =
        names.iter().filter(|(_, is_present)| *is_present).map(|(name, _)| path_parameter(name)).collect();
    if !parameters.is_empty() {
        operations.insert("parameters".into(), parameters.into());
    }
    operations.into()
}

fn path_parameter(name: &str) -> Value {
    json!({"name": name, "in": "path", "required": true, "schema": {"type": "string", "uniqueItems": true}})
}

fn query_parameter(name: &str) -> Value {
    json!({"name": name, "in": "query", "schema": {"type": "string", "uniqueItems": true}})
}
