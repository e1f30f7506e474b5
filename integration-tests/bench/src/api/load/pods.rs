//! Test pods whose content is derived from their number, so that every read can be verified.

use std::borrow::Cow;
use std::fmt::Write;

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};
use http::Method;
use serde::Deserialize;
use serde_json::{Value, json};

use super::ClientPool;
use crate::api::client::{ApiResponse, Connection};

/// Concurrent creates while a namespace is filled.
const FILL_CONCURRENCY: usize = 64;

/// The test pods of one namespace.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Pods {
    /// Used for nothing but these pods.
    pub namespace: String,
}

/// The pod fields that are verified.
#[derive(Debug, Deserialize)]
pub(super) struct PodFields<'a> {
    #[serde(borrow)]
    metadata: Metadata<'a>,
    #[serde(borrow)]
    spec: Spec<'a>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Metadata<'a> {
    #[serde(borrow)]
    name: Cow<'a, str>,
    #[serde(borrow)]
    namespace: Cow<'a, str>,
    #[serde(borrow)]
    uid: Cow<'a, str>,
    #[serde(borrow)]
    resource_version: Cow<'a, str>,
    #[serde(borrow)]
    annotations: Annotations<'a>,
}

#[derive(Debug, Deserialize)]
struct Annotations<'a> {
    #[serde(borrow, rename = "bench.example/note")]
    note: Cow<'a, str>,
}

#[derive(Debug, Deserialize)]
struct Spec<'a> {
    #[serde(borrow)]
    containers: Vec<Container<'a>>,
}

#[derive(Debug, Deserialize)]
struct Container<'a> {
    #[serde(borrow)]
    image: Cow<'a, str>,
}

impl Pods {
    pub fn new(namespace: impl Into<String>) -> Pods {
        Pods { namespace: namespace.into() }
    }

    /// Creates the namespace and its default ServiceAccount.
    pub async fn create_namespace(&self, connection: &Connection) -> Result<()> {
        let post =
            async |path: String, body: Value| connection.request(Method::POST, &path, body.to_string().into()).await;
        let namespace = json!({"metadata": {"name": self.namespace}});
        post("/api/v1/namespaces".to_owned(), namespace).await?.expect(201)?;
        let account = json!({"metadata": {"name": "default"}});
        let path = format!("/api/v1/namespaces/{}/serviceaccounts", self.namespace);
        let response = post(path, account).await?;
        // The controller may have created it first.
        if response.code == 409 { Ok(()) } else { response.expect(201).map(drop) }
    }

    /// Returns the path of the pod collection.
    pub fn collection(&self) -> String {
        format!("/api/v1/namespaces/{}/pods", self.namespace)
    }

    /// Returns the path of one pod.
    pub fn path(&self, number: usize) -> String {
        format!("{}/{}", self.collection(), name(number))
    }

    /// Returns the create request body, about 1 KB. Its `schedulerName` matches no scheduler.
    pub fn body(&self, number: usize) -> Bytes {
        let (name, note, image) = (name(number), note(number), image(number));
        let body = json!({
            "apiVersion": "v1", "kind": "Pod",
            "metadata": {
                "name": name,
                "labels": {"app": "till", "tier": "web", "pod-template-hash": format!("{:08x}", number / 8)},
                "annotations": {"bench.example/note": note},
            },
            "spec": {
                "schedulerName": "bench",
                "containers": [{
                    "name": "app", "image": image, "ports": [{"containerPort": 8080, "name": "http"}],
                    "env": [{"name": "NUMBER", "value": number.to_string()}, {"name": "MODE", "value": "production"}],
                    "resources": {"requests": {"cpu": "50m", "memory": "64Mi"}, "limits": {"memory": "128Mi"}},
                    "readinessProbe": {"httpGet": {"path": "/ready", "port": 8080}, "periodSeconds": 5},
                    "volumeMounts": [{"name": "scratch", "mountPath": "/scratch"}],
                }],
                "volumes": [{"name": "scratch", "emptyDir": {}}],
                "tolerations": [{"key": "bench.example/spot", "operator": "Exists", "effect": "NoSchedule"}],
            },
        });
        body.to_string().into()
    }

    /// Creates a pod, verifies the response and returns its revision.
    pub(super) async fn create(&self, connection: &Connection, number: usize) -> Result<u64> {
        let response = connection.request(Method::POST, &self.collection(), self.body(number)).await?;
        self.check_response(&response, 201, number)
    }

    /// Creates the pods numbered `0..count`.
    pub async fn fill(&self, pool: &ClientPool, count: usize) -> Result<()> {
        let creates = stream::iter(0..count).map(|number| async move {
            self.create(pool.connection(number % FILL_CONCURRENCY), number).await.map(drop)
        });
        creates.buffer_unordered(FILL_CONCURRENCY).try_collect().await.context("fill a namespace")
    }

    /// Verifies a single-pod response and returns the pod's revision.
    pub(super) fn check_response(&self, response: &ApiResponse, code: u16, number: usize) -> Result<u64> {
        let body = response.expect(code)?.body();
        let pod: PodFields<'_> = serde_json::from_slice(&body).context("parse the pod")?;
        self.check(&pod, number)
    }

    /// Verifies that this is the pod with this number, and returns its revision.
    pub(super) fn check(&self, pod: &PodFields<'_>, number: usize) -> Result<u64> {
        let (metadata, name) = (&pod.metadata, name(number));
        ensure!(metadata.name == name, "expected {name}, got {}", metadata.name);
        ensure!(metadata.namespace == self.namespace, "{name} is in the namespace {}", metadata.namespace);
        ensure!(!metadata.uid.is_empty(), "{name} has no uid");
        ensure!(metadata.annotations.note == note(number), "the annotation of {name} is not what was written");
        let images: Vec<&str> = pod.spec.containers.iter().map(|container| container.image.as_ref()).collect();
        ensure!(images == [image(number)], "the image of {name} is not what was written");
        let revision = metadata.resource_version.parse().ok().filter(|revision| *revision > 0);
        revision.with_context(|| format!("{name} has the revision {:?}", metadata.resource_version))
    }
}

impl PodFields<'_> {
    /// Returns the number in the pod's name.
    pub(super) fn number(&self) -> Result<usize> {
        let number = self.metadata.name.strip_prefix(PREFIX).and_then(|number| number.parse().ok());
        number.with_context(|| format!("pod {} was not created by the benchmark", self.metadata.name))
    }
}

const PREFIX: &str = "till-";

fn name(number: usize) -> String {
    format!("{PREFIX}{number:08}")
}

fn image(number: usize) -> String {
    format!("registry.example/shop/till:{number}")
}

/// Returns an annotation value that is unique to the pod.
fn note(number: usize) -> String {
    let mut text = String::with_capacity(200);
    for round in 0..10_u64 {
        let mixed = (number as u64 + 1).wrapping_mul(0x9e37_79b9_7f4a_7c15).rotate_left(round as u32 * 6);
        write!(text, "{mixed:016x}-").expect("writing to a String cannot fail");
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    fn stored(number: usize) -> Value {
        let pods = Pods::new("n");
        let mut pod: Value = serde_json::from_slice(&pods.body(number)).unwrap();
        pod["metadata"]["namespace"] = json!("n");
        pod["metadata"]["uid"] = json!("u");
        pod["metadata"]["resourceVersion"] = json!("7");
        pod
    }

    fn check(pod: &Value, number: usize) -> Result<u64> {
        let text = pod.to_string();
        Pods::new("n").check(&serde_json::from_str(&text).unwrap(), number)
    }

    #[test]
    fn check_detects_a_mismatch_in_any_field() {
        let pod = stored(3);
        assert_eq!(check(&pod, 3).unwrap(), 7);
        assert!(check(&pod, 4).is_err());
        for (pointer, other) in [
            ("/metadata/annotations/bench.example~1note", note(4)),
            ("/spec/containers/0/image", image(4)),
            ("/metadata/namespace", "m".to_owned()),
            ("/metadata/uid", String::new()),
            ("/metadata/resourceVersion", "0".to_owned()),
        ] {
            let mut wrong = pod.clone();
            *wrong.pointer_mut(pointer).unwrap() = json!(other);
            assert!(check(&wrong, 3).is_err(), "{pointer}");
        }
    }
}
