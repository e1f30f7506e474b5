//! Takes an object of each kind through its lifecycle over REST on a real master: create, get, list, table output,
//! watch, update, subresources, delete and delete collection.

use http_body_util::BodyExt;
use serde_json::{Value, json};
use xebec_kinds::{Kind, kinds};
use xebec_model::Subresource;

use super::clients::{Reply, Rest};
use crate::support::{TIMEOUT, eventually};

const JSON: (&str, &str) = ("content-type", "application/json");
const MERGE: (&str, &str) = ("content-type", "application/merge-patch+json");
const TABLE: (&str, &str) = ("accept", "application/json;as=Table;v=v1;g=meta.k8s.io");

/// Returns a valid object of each stored kind, from the fixtures of the API tests. Owner references are removed,
/// because a missing owner would get the object garbage collected.
pub(super) fn objects() -> Vec<(&'static Kind, Value)> {
    let documents = include_str!("../../../../api/kinds/tests/kinds/kinds.yaml").split("\n---\n");
    documents
        .map(|text| {
            let mut object = xebec_model::encoding::decode::yaml(text.as_bytes()).unwrap();
            object["metadata"].as_object_mut().unwrap().remove("ownerReferences");
            let (version, kind) = (object["apiVersion"].as_str().unwrap(), object["kind"].as_str().unwrap());
            (kinds::find_api_version(version, kind).unwrap(), object)
        })
        .collect()
}

/// Runs all checks and returns the number of requests.
pub(super) async fn run(rest: &Rest) -> usize {
    let mut count = 0;
    for (kind, object) in objects() {
        let name = object["metadata"]["name"].as_str().unwrap().to_owned();
        let mut lifecycle = Lifecycle { rest, kind, uri: format!("{}/{name}", collection(kind)), name, count: 0 };
        lifecycle.run(&object).await;
        count += lifecycle.count;
    }
    count + subresources(rest).await + reviews(rest).await + component_statuses(rest).await
}

fn collection(kind: &Kind) -> String {
    let root = if kind.group.is_empty() { "api".to_owned() } else { format!("apis/{}", kind.group) };
    let namespace = if kind.is_namespaced() { "/namespaces/default" } else { "" };
    format!("/{root}/{}{namespace}/{}", kind.version, kind.plural)
}

/// The lifecycle test of one object.
struct Lifecycle<'a> {
    rest: &'a Rest,
    kind: &'static Kind,
    uri: String,
    name: String,
    count: usize,
}

impl Lifecycle<'_> {
    async fn run(&mut self, object: &Value) {
        // An object left over from an earlier kind must be deleted first: a CRD creates an APIService.
        self.wait_until_deleted().await;
        let start = self.call("GET", &collection(self.kind), &[], "").await;
        let start = start["metadata"]["resourceVersion"].as_str().unwrap().to_owned();
        let created = self.created(object).await;
        self.check_list().await;
        self.check_update_and_patch(&created).await;
        self.check_status().await;
        self.check_scale().await;
        self.delete().await;
        self.check_watch(&start).await;
        if self.kind.allows("deletecollection") {
            self.created(object).await;
            let selector_uri = format!("{}?fieldSelector=metadata.name%3D{}", collection(self.kind), self.name);
            self.call("DELETE", &selector_uri, &[JSON], "").await;
            self.wait_until_deleted().await;
        }
    }

    async fn request(&mut self, method: &str, uri: &str, headers: &[(&str, &str)], body: String) -> Reply {
        self.count += 1;
        self.rest.send(method, uri, headers, body).await
    }

    async fn call(&mut self, method: &str, uri: &str, headers: &[(&str, &str)], body: &str) -> Value {
        let reply = self.request(method, uri, headers, body.to_owned()).await;
        assert!((200..300).contains(&reply.code), "{:?}: {method} {uri}: {}", self.kind, reply.json());
        reply.json()
    }

    async fn created(&mut self, object: &Value) -> Value {
        let strict = format!("{}?fieldValidation=Strict", collection(self.kind));
        let created = self.call("POST", &strict, &[JSON], &object.to_string()).await;
        assert_eq!(created["apiVersion"], self.kind.api_version());
        let read = self.call("GET", &self.uri.clone(), &[], "").await;
        assert_eq!(read["metadata"]["uid"], created["metadata"]["uid"], "{:?}", self.kind);
        created
    }

    async fn check_list(&mut self) {
        let list = self.call("GET", &collection(self.kind), &[], "").await;
        assert_eq!(
            (&list["kind"], &list["apiVersion"]),
            (&json!(self.kind.list_kind()), &json!(self.kind.api_version()))
        );
        let has_name = |item: &&Value| item["metadata"]["name"] == self.name.as_str();
        let found = list["items"]
            .as_array()
            .unwrap()
            .iter()
            .find(has_name)
            .unwrap_or_else(|| panic!("{:?} is not in its list", self.kind));
        assert_eq!(found["apiVersion"], self.kind.api_version());
        let table = self.call("GET", &collection(self.kind), &[TABLE], "").await;
        let (columns, rows) = (table["columnDefinitions"].as_array().unwrap(), table["rows"].as_array().unwrap());
        let has_all_cells = |row: &Value| row["cells"].as_array().is_some_and(|cells| cells.len() == columns.len());
        assert!(!rows.is_empty() && rows.iter().all(has_all_cells), "{:?}: {table}", self.kind);
    }

    async fn check_update_and_patch(&mut self, created: &Value) {
        let updated = self.updated("", |object| object["metadata"]["labels"]["checked"] = json!("yes")).await;
        assert_eq!(updated["metadata"]["labels"]["checked"], "yes");
        assert_ne!(updated["metadata"]["resourceVersion"], created["metadata"]["resourceVersion"]);
        let patch = json!({"metadata": {"annotations": {"note": "x"}}}).to_string();
        let patched = self.call("PATCH", &self.uri.clone(), &[MERGE], &patch).await;
        assert_eq!(patched["metadata"]["annotations"]["note"], "x");
        for key in created.as_object().unwrap().keys().filter(|key| !["metadata", "status"].contains(&key.as_str())) {
            assert!(contains_all(&patched[key], &created[key]), "{:?}: {key} of {created} became {patched}", self.kind);
        }
    }

    /// Updates the object or a subresource with `edit`, retrying on conflicts with controllers.
    async fn updated(&mut self, subresource: &str, edit: impl Fn(&mut Value)) -> Value {
        let uri = format!("{}{subresource}", self.uri);
        for _ in 0..20 {
            let mut object = self.call("GET", &uri, &[], "").await;
            edit(&mut object);
            let reply = self.request("PUT", &uri, &[JSON], object.to_string()).await;
            match reply.code {
                200 => return reply.json(),
                409 => continue,
                other => panic!("{:?}: PUT {uri}: {other} {}", self.kind, reply.json()),
            }
        }
        panic!("{:?}: every update attempt hit a conflict", self.kind);
    }

    async fn check_status(&mut self) {
        if !self.kind.has(Subresource::Status) {
            return;
        }
        let uri = format!("{}/status", self.uri);
        let status = self.updated("/status", |_| {}).await;
        assert_eq!(status["metadata"]["name"], self.name.as_str());
        let patched = self.call("PATCH", &uri, &[MERGE], "{}").await;
        assert_eq!(patched["metadata"]["uid"], status["metadata"]["uid"]);
    }

    async fn check_scale(&mut self) {
        if !self.kind.has(Subresource::Scale) {
            return;
        }
        let scale = self.updated("/scale", |scale| scale["spec"]["replicas"] = json!(2)).await;
        assert_eq!((&scale["kind"], &scale["spec"]["replicas"]), (&json!("Scale"), &json!(2)));
        let to_zero = json!({"spec": {"replicas": 0}}).to_string();
        let scale = self.call("PATCH", &format!("{}/scale", self.uri), &[MERGE], &to_zero).await;
        assert_eq!(scale["spec"]["replicas"], 0);
    }

    async fn delete(&mut self) {
        self.call("DELETE", &self.uri.clone(), &[JSON], "").await;
        self.wait_until_deleted().await;
    }

    /// Waits until the object is deleted, which may require a controller to remove its finalizer.
    async fn wait_until_deleted(&mut self) {
        let (rest, uri) = (self.rest, self.uri.as_str());
        eventually("the object is deleted", async || (rest.get(uri).await.code == 404).then_some(())).await;
    }

    /// Checks the events of a watch that starts before the object was created.
    async fn check_watch(&mut self, start: &str) {
        self.count += 1;
        let uri = format!("{}?watch=1&resourceVersion={start}", collection(self.kind));
        let mut body = self.rest.open("GET", &uri, &[], "").await.into_body();
        let (mut text, mut seen) = (String::new(), Vec::new());
        while seen.last().is_none_or(|change| change != "DELETED") {
            let frame = tokio::time::timeout(TIMEOUT, body.frame()).await;
            let frame = frame.expect("timed out waiting for a watch event").expect("the watch ended early").unwrap();
            text.push_str(std::str::from_utf8(frame.data_ref().unwrap()).unwrap());
            while let Some((line, rest)) = text.split_once('\n') {
                let event: Value = serde_json::from_str(line).unwrap();
                let has_name = event["object"]["metadata"]["name"] == self.name.as_str();
                seen.extend(has_name.then(|| event["type"].as_str().unwrap().to_owned()));
                text = rest.to_owned();
            }
        }
        assert_eq!((seen[0].as_str(), seen[1].as_str()), ("ADDED", "MODIFIED"), "{:?}: {seen:?}", self.kind);
    }
}

/// Whether `whole` contains all of `part`. Controllers may have added fields.
fn contains_all(superset: &Value, part: &Value) -> bool {
    match (superset, part) {
        (Value::Object(superset), Value::Object(part)) => {
            part.iter().all(|(key, part)| superset.get(key).is_some_and(|superset| contains_all(superset, part)))
        }
        _ => superset == part,
    }
}

/// Tests the subresources that only some kinds have.
async fn subresources(rest: &Rest) -> usize {
    let fixture_for = |kind: &str| objects().into_iter().find(|(found, _)| found.kind == kind).unwrap();
    let mut count = 0;
    for (kind, subresources) in [
        ("Pod", &["ephemeralcontainers", "resize"][..]),
        ("CertificateSigningRequest", &["approval"]),
        ("Namespace", &["finalize"]),
        ("ServiceAccount", &["token"]),
    ] {
        let (kind, object) = fixture_for(kind);
        let name = object["metadata"]["name"].as_str().unwrap().to_owned();
        let mut lifecycle = Lifecycle { rest, kind, uri: format!("{}/{name}", collection(kind)), name, count: 0 };
        lifecycle.created(&object).await;
        for part in subresources {
            lifecycle.part(part).await;
        }
        lifecycle.delete().await;
        count += lifecycle.count;
    }
    count + bind_and_evict(rest, fixture_for("Pod")).await
}

impl Lifecycle<'_> {
    async fn part(&mut self, part: &str) {
        let uri = format!("{}/{part}", self.uri);
        match part {
            "token" => {
                let token = self.call("POST", &uri, &[JSON], r#"{"spec": {"audiences": ["vault"]}}"#).await;
                assert_eq!(token["status"]["token"].as_str().unwrap().split('.').count(), 3);
            }
            "finalize" => {
                let object = self.call("GET", &self.uri.clone(), &[], "").await;
                let finalized = self.call("PUT", &uri, &[JSON], &object.to_string()).await;
                assert_eq!(finalized["spec"]["finalizers"], object["spec"]["finalizers"]);
            }
            _ => {
                let full_object = self.updated(&format!("/{part}"), |_| {}).await;
                let patched = self.call("PATCH", &uri, &[MERGE], "{}").await;
                assert_eq!(patched["metadata"]["uid"], full_object["metadata"]["uid"]);
            }
        }
    }
}

/// Binds a pod through its `binding` subresource and through a Binding of the same name, and evicts it each time.
async fn bind_and_evict(rest: &Rest, (kind, pod): (&'static Kind, Value)) -> usize {
    let name = pod["metadata"]["name"].as_str().unwrap().to_owned();
    let mut lifecycle = Lifecycle { rest, kind, uri: format!("{}/{name}", collection(kind)), name, count: 0 };
    let binding = json!({"metadata": {"name": lifecycle.name}, "target": {"kind": "Node", "name": "n1"}}).to_string();
    let eviction =
        json!({"metadata": {"name": lifecycle.name}, "deleteOptions": {"gracePeriodSeconds": 0}}).to_string();
    for uri in [format!("{}/binding", lifecycle.uri), collection(&kinds::BINDING)] {
        lifecycle.created(&pod).await;
        lifecycle.call("POST", &uri, &[JSON], &binding).await;
        let bound = lifecycle.call("GET", &lifecycle.uri.clone(), &[], "").await;
        assert_eq!(bound["spec"]["nodeName"], "n1");
        lifecycle.call("POST", &format!("{}/eviction", lifecycle.uri), &[JSON], &eviction).await;
        lifecycle.wait_until_deleted().await;
    }
    lifecycle.count
}

/// Tests the read-only ComponentStatus kind.
async fn component_statuses(rest: &Rest) -> usize {
    let collection = collection(&kinds::COMPONENT_STATUS);
    let all = rest.get(&collection).await.json();
    let names: Vec<_> = all["items"].as_array().unwrap().iter().map(|item| &item["metadata"]["name"]).collect();
    assert_eq!(names, ["controller-manager", "scheduler", "store"]);
    let store = rest.get(&format!("{collection}/store")).await.json();
    assert_eq!(store["conditions"][0]["status"], "True", "{store}");
    2
}

/// Tests the review kinds, which are never stored.
async fn reviews(rest: &Rest) -> usize {
    let attributes = json!({"resourceAttributes": {"verb": "get", "resource": "pods", "namespace": "default"}});
    let mut for_jane = attributes.clone();
    for_jane["user"] = json!("jane");
    let cases = [
        ("authentication.k8s.io/v1/selfsubjectreviews", json!({}), "/status/userInfo/username"),
        ("authentication.k8s.io/v1/tokenreviews", json!({"token": "x"}), "/status/error"),
        ("authorization.k8s.io/v1/selfsubjectaccessreviews", attributes, "/status/allowed"),
        ("authorization.k8s.io/v1/selfsubjectrulesreviews", json!({"namespace": "default"}), "/status/resourceRules"),
        ("authorization.k8s.io/v1/subjectaccessreviews", for_jane.clone(), "/status/allowed"),
        ("authorization.k8s.io/v1/namespaces/default/localsubjectaccessreviews", for_jane, "/status/allowed"),
    ];
    for (path, spec, pointer) in &cases {
        let reply = rest.send("POST", &format!("/apis/{path}"), &[JSON], json!({"spec": spec}).to_string()).await;
        assert_eq!(reply.code, 201, "{path}: {}", reply.json());
        assert!(reply.json().pointer(pointer).is_some(), "{path}: {}", reply.json());
    }
    cases.len()
}
