//! Sends the manifests in directory trees to Xebec and to kube-apiserver, and reports where they disagree.

#![allow(clippy::print_stdout, reason = "the report goes to standard output")]

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use clap::Parser;
use http::Method;
use serde_json::{Value, json};
use xebec_bench::api::client::Connection;
use xebec_bench::api::rig::{Candidate, Cluster, ServerKind};

const CRD: &str = "CustomResourceDefinition";
const CRD_PATH: &str = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";

/// Install the CRDs of each directory on new servers, and create all its objects in a dry run. Fail if Xebec rejects
/// what kube-apiserver accepts, or would store a custom resource differently
#[derive(Parser)]
#[command(name = "compare-manifests")]
struct Arguments {
    /// Path of the xebec binary
    #[arg(long, default_value = "target/debug/xebec")]
    xebec: PathBuf,
    /// Path of the kube-apiserver binary
    #[arg(long)]
    kube_apiserver: PathBuf,
    /// Path of the etcd binary
    #[arg(long)]
    etcd: PathBuf,
    /// One directory per project
    #[arg(required = true)]
    dirs: Vec<PathBuf>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Category {
    Crd,
    CustomResource,
    BuiltIn,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Verdict {
    BothAccept,
    BothReject,
    OnlyXebecAccepts,
    OnlyXebecRejects,
    StoredDifferently,
}

struct Manifest {
    object: Value,
    origin: String,
}

impl Manifest {
    fn text(&self, pointer: &str) -> &str {
        self.object.pointer(pointer).and_then(Value::as_str).unwrap_or_default()
    }
}

fn list<'a>(value: &'a Value, pointer: &str) -> &'a [Value] {
    value.pointer(pointer).and_then(Value::as_array).map_or(&[], Vec::as_slice)
}

type Counts = BTreeMap<(Category, Verdict), usize>;
/// The created object without its metadata, or the error message.
type Answer = Result<Value, String>;

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<()> {
    let Arguments { xebec, kube_apiserver, etcd, dirs } = Arguments::parse();
    let xebec = Candidate { name: "xebec".to_owned(), program: ServerKind::xebec(xebec, 1) };
    let program = ServerKind::Kubernetes { apiserver: kube_apiserver, etcd };
    let peer = Candidate { name: "kube-apiserver".to_owned(), program };
    let data = std::env::temp_dir();
    let mut counts = Counts::new();
    for dir in dirs {
        let mut manifests = Vec::new();
        read_tree(&dir, &mut manifests)?;
        let manifests = distinct(manifests);
        let (xebec, peer) = tokio::try_join!(Cluster::start(&xebec, &data), Cluster::start(&peer, &data))?;
        let servers = Servers { xebec: xebec.connect(0).await?, peer: peer.connect(0).await? };
        servers.compare_all(manifests, &mut counts).await.with_context(|| dir.display().to_string())?;
    }
    for ((category, verdict), count) in &counts {
        println!("{count:7} {category:?} {verdict:?}");
    }
    ensure!(!counts.is_empty(), "found no manifests");
    ensure!(counts.keys().all(|(_, verdict)| *verdict < Verdict::OnlyXebecRejects), "the servers disagree");
    Ok(())
}

/// Skips files that are not manifests, such as Helm templates.
fn read_tree(dir: &Path, manifests: &mut Vec<Manifest>) -> Result<()> {
    for entry in std::fs::read_dir(dir).with_context(|| format!("list {}", dir.display()))? {
        let path = entry?.path();
        if path.is_dir() && !path.is_symlink() {
            read_tree(&path, manifests)?;
        } else if matches!(path.extension().and_then(|name| name.to_str()), Some("yaml" | "yml" | "json")) {
            let text = std::fs::read_to_string(&path).unwrap_or_default();
            let options = serde_saphyr::options! { emit_comments: false, legacy_octal_numbers: true };
            for part in text.split("\n---") {
                let object: Value = serde_saphyr::from_str_with_options(part, options.clone()).unwrap_or_default();
                manifests.extend(
                    object["metadata"].is_object().then(|| Manifest { object, origin: path.display().to_string() }),
                );
            }
        }
    }
    Ok(())
}

/// Removes namespaces and copies. The largest object comes first: among versions of a CRD, it is usually the newest.
fn distinct(mut manifests: Vec<Manifest>) -> Vec<Manifest> {
    let mut seen = BTreeSet::new();
    manifests.retain_mut(|manifest| {
        manifest.object["metadata"]["namespace"] = Value::Null;
        // kube-apiserver rejects it too, except in a dry run.
        manifest.object["metadata"]["resourceVersion"] = Value::Null;
        seen.insert(manifest.object.to_string())
    });
    manifests.sort_by_cached_key(|manifest| std::cmp::Reverse(manifest.object.to_string().len()));
    manifests
}

struct Servers {
    xebec: Connection,
    peer: Connection,
}

impl Servers {
    async fn compare_all(&self, manifests: Vec<Manifest>, counts: &mut Counts) -> Result<()> {
        let (definitions, objects): (Vec<_>, Vec<_>) =
            manifests.iter().partition(|manifest| manifest.text("/kind") == CRD);
        let mut accepted = BTreeMap::new();
        for definition in definitions {
            if self.compare(Category::Crd, CRD_PATH, definition, counts).await? == Verdict::BothAccept {
                accepted.entry(definition.text("/metadata/name")).or_insert(definition);
            }
        }
        for definition in accepted.values() {
            self.install(definition).await?;
        }
        // No controller creates it beside kube-apiserver, and pods need it.
        let account = json!({"metadata": {"name": "default"}});
        create(&self.peer, "/api/v1/namespaces/default/serviceaccounts", &account)
            .await?
            .map_err(anyhow::Error::msg)?;
        for object in objects {
            let Some(path) = self.collection(object).await else { continue };
            let group = object.text("/apiVersion").split('/').next();
            let is_custom = accepted.values().any(|definition| Some(definition.text("/spec/group")) == group);
            let category = if is_custom { Category::CustomResource } else { Category::BuiltIn };
            self.compare(category, &path, object, counts).await?;
        }
        Ok(())
    }

    /// Creates a CRD without its conversion webhook, which does not run here.
    async fn install(&self, definition: &Manifest) -> Result<()> {
        let mut object = definition.object.clone();
        object["spec"]["conversion"] = Value::Null;
        for server in [&self.xebec, &self.peer] {
            create(server, CRD_PATH, &object).await?.map_err(anyhow::Error::msg)?;
            wait_for_names(server, definition.text("/metadata/name")).await?;
        }
        Ok(())
    }

    /// Returns the path at which kube-apiserver creates the object, if it serves its kind.
    async fn collection(&self, object: &Manifest) -> Option<String> {
        let root = if object.text("/apiVersion") == "v1" { "api" } else { "apis" };
        let base = format!("/{root}/{}", object.text("/apiVersion"));
        let discovery: Value = self.peer.get(&base).await.ok()?;
        let resource =
            list(&discovery, "/resources").iter().find(|resource| resource["kind"] == object.text("/kind"))?;
        let scope = if resource["namespaced"] == true { "/namespaces/default" } else { "" };
        Some(format!("{base}{scope}/{}", resource["name"].as_str()?))
    }

    async fn compare(
        &self,
        category: Category,
        path: &str,
        manifest: &Manifest,
        counts: &mut Counts,
    ) -> Result<Verdict> {
        let path = format!("{path}?dryRun=All&fieldValidation=Strict");
        let answers = tokio::try_join!(
            create(&self.xebec, &path, &manifest.object),
            create(&self.peer, &path, &manifest.object)
        )?;
        let (verdict, detail) = match answers {
            (Ok(ours), Ok(theirs)) if category == Category::CustomResource && ours != theirs => {
                (Verdict::StoredDifferently, format!("{ours}\n  {theirs}"))
            }
            (Ok(_), Ok(_)) => (Verdict::BothAccept, String::new()),
            (Err(_), Err(_)) => (Verdict::BothReject, String::new()),
            (Ok(_), Err(message)) => (Verdict::OnlyXebecAccepts, message),
            (Err(message), Ok(_)) => (Verdict::OnlyXebecRejects, message),
        };
        if verdict > Verdict::BothReject {
            println!("{verdict:?} {category:?} {}\n  {detail}", manifest.origin);
        }
        *counts.entry((category, verdict)).or_default() += 1;
        Ok(verdict)
    }
}

async fn create(server: &Connection, path: &str, object: &Value) -> Result<Answer> {
    let response = server.request(Method::POST, path, object.to_string().into()).await?;
    let mut body: serde_json::Map<String, Value> = serde_json::from_slice(&response.body()).unwrap_or_default();
    body.remove("metadata");
    Ok(if response.code < 300 { Ok(body.into()) } else { Err(Value::Object(body)["message"].to_string()) })
}

/// Waits until a CRD is established, or its names conflict with another's.
async fn wait_for_names(server: &Connection, name: &str) -> Result<()> {
    for _ in 0..600 {
        let definition: Value = server.get(&format!("{CRD_PATH}/{name}")).await?;
        let conditions = list(&definition, "/status/conditions");
        let has = |kind: &str, status: &str| {
            conditions.iter().any(|found| found["type"] == kind && found["status"] == status)
        };
        if has("Established", "True") || has("NamesAccepted", "False") {
            return Ok(());
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    bail!("{name} is not established after a minute")
}
