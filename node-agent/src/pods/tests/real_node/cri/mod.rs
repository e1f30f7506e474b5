//! Checks that a container gets the same configuration as from containerd's CRI plugin.
//!
//! Each pod in `cri/pods.yaml` runs on Xebec, and is also requested from the CRI plugin of a second containerd, as a
//! kubelet would request it. The two OCI specifications are compared field by field. `cri/differences.yaml` lists every
//! intended difference with its reason.

use std::collections::BTreeSet;

use fields::{Fields, fields};
use k8s_openapi::api::core::v1::Pod;
use kubelet::Kubelet;
use plugin::{CriPlugin, PAUSE, stored_spec};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use xebec_node_plan::pod::observed::{ContainerPhase, Observed};

use super::super::images::{layer, linked_users, write_images};
use super::volumes::config_map;
use super::*;

mod fields;
mod kubelet;
mod messages;
mod plugin;

/// A row of `pods.yaml`.
#[derive(Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
struct Case {
    name: String,
    #[serde(default)]
    image: serde_json::Map<String, Value>,
    #[serde(default)]
    linked_users: bool,
    #[serde(default)]
    container: serde_json::Map<String, Value>,
    #[serde(default)]
    pod: serde_json::Map<String, Value>,
}

/// A row of `differences.yaml`.
#[derive(Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
struct IntendedDifference {
    fields: Vec<String>,
    pods: Option<Vec<String>>,
    xebec: Option<String>,
    cri: Option<String>,
    required_on: Option<Vec<String>>,
    reason: String,
}

#[derive(Debug)]
struct Difference {
    pod: String,
    field: String,
    xebec: String,
    cri: String,
}

impl Case {
    fn image_name(&self) -> String {
        let is_plain = self.image.is_empty() && !self.linked_users;
        format!("docker.io/library/cri:{}", if is_plain { "plain" } else { &self.name })
    }

    fn pod(&self) -> Pod {
        let mut main = json!({"name": "main", "image": self.image_name(), "imagePullPolicy": "Never"});
        main.as_object_mut().unwrap().extend(self.container.clone());
        let list = if main["restartPolicy"] == "Always" { "initContainers" } else { "containers" };
        let mut spec = json!({"terminationGracePeriodSeconds": 0, list: [main]});
        spec.as_object_mut().unwrap().extend(self.pod.clone());
        pod(&self.name, &spec)
    }
}

impl IntendedDifference {
    fn covers(&self, pattern: &str, found: &Difference) -> bool {
        let is_field = pattern.strip_suffix('*').map_or(found.field == pattern, |start| found.field.starts_with(start));
        is_field
            && self.pods.as_ref().is_none_or(|pods| pods.contains(&found.pod))
            && self.xebec.as_ref().is_none_or(|value| *value == found.xebec)
            && self.cri.as_ref().is_none_or(|value| *value == found.cri)
    }

    /// Returns the listed differences that no longer occur.
    fn stale(&self, found: &[Difference], version: &str) -> Vec<String> {
        let is_this_release = |release: &String| version.trim_start_matches('v').starts_with(&format!("{release}."));
        if self.required_on.as_ref().is_some_and(|releases| !releases.iter().any(is_this_release)) {
            return Vec::new();
        }
        let fields = self.fields.iter().filter(|field| !found.iter().any(|difference| self.covers(field, difference)));
        let has = |pod: &String| {
            found.iter().any(|difference| {
                difference.pod == *pod && self.fields.iter().any(|field| self.covers(field, difference))
            })
        };
        let pods = self.pods.iter().flatten().filter(|pod| !has(pod));
        fields.chain(pods).map(|name| format!("no longer differs: {name} ({})", self.reason)).collect()
    }
}

fn table<T: DeserializeOwned>(text: &str) -> Vec<T> {
    let mut document = xebec_model::encoding::decode::json_or_yaml(text.as_bytes()).unwrap();
    serde_json::from_value(document["rows"].take()).unwrap()
}

fn differences(pod: &str, xebec: &Fields, cri: &Fields) -> Vec<Difference> {
    let value = |fields: &Fields, field: &str| fields.get(field).map_or("absent", String::as_str).to_owned();
    let names: BTreeSet<&String> = xebec.keys().chain(cri.keys()).collect();
    let differing = names.into_iter().filter(|field| xebec.get(*field) != cri.get(*field));
    let difference = |field: &String| Difference {
        pod: pod.to_owned(),
        field: field.clone(),
        xebec: value(xebec, field),
        cri: value(cri, field),
    };
    differing.map(difference).collect()
}

/// Returns the unlisted differences, each with the pods that have it, and the listed ones that do not occur.
fn problems(found: &[Difference], intended: &[IntendedDifference], version: &str) -> Vec<String> {
    let is_listed = |difference: &Difference| {
        intended.iter().any(|row| row.fields.iter().any(|field| row.covers(field, difference)))
    };
    let mut unlisted = std::collections::BTreeMap::<String, Vec<&str>>::new();
    for difference in found.iter().filter(|difference| !is_listed(difference)) {
        unlisted
            .entry(format!("{}: xebec {}, cri {}", difference.field, difference.xebec, difference.cri))
            .or_default()
            .push(&difference.pod);
    }
    let unlisted = unlisted
        .iter()
        .map(|(description, pods)| format!("{description}, in {} pods: {:?}", pods.len(), &pods[..pods.len().min(3)]));
    unlisted.chain(intended.iter().flat_map(|row| row.stale(found, version))).collect()
}

/// Writes one image archive for both runtimes.
fn write_archive(path: &Path, cases: &[Case]) {
    let config = |changes: &serde_json::Map<String, Value>| {
        let mut config = json!({"Cmd": ["sleep", "600"], "Env": ["PATH=/bin"]});
        config.as_object_mut().unwrap().extend(changes.clone());
        config
    };
    let image = |case: &Case| (case.image_name(), (config(&case.image), 1 + usize::from(case.linked_users)));
    let pause = (PAUSE.to_owned(), (config(&serde_json::Map::new()), 1));
    write_images(path, &[layer(), linked_users()], &cases.iter().map(image).chain([pause]).collect());
}

/// Creates a shared mount for `hostPath` volumes, with a `dev` that a container can start with.
fn make_host_directory(host: &Path) {
    std::fs::create_dir(host).unwrap();
    mount_disk(host, "1m", MsFlags::empty());
    mount(None::<&str>, host, None::<&str>, MsFlags::MS_SHARED, None::<&str>).unwrap();
    std::fs::create_dir(host.join("dev")).unwrap();
    let (kind, mode) = (nix::sys::stat::SFlag::S_IFCHR, nix::sys::stat::Mode::from_bits_truncate(0o666));
    nix::sys::stat::mknod(&host.join("dev/null"), kind, mode, nix::sys::stat::makedev(1, 3)).unwrap();
}

/// Returns the ID and OCI specification of the pod's container `main`; `None` if the agent refuses to create it.
async fn xebec_oci_spec(machine: &Machine, fixture: &NodeFixture, uid: &str) -> Option<(String, Value)> {
    let is_settled = |observed: &Observed| observed.container("main").phase != ContainerPhase::Waiting(None);
    let observed = fixture.until(uid, "it starts or is refused", is_settled).await;
    let record = observed.container("main");
    assert_eq!(record.exit().or(record.last.as_ref()), None, "{uid} keeps running");
    let id = record.running()?.id.clone();
    let spec = stored_spec(&machine.supervisor.address(), "xebec", &id).await;
    Some((id, spec))
}

#[tokio::test(flavor = "multi_thread")]
async fn real_containers_get_what_the_cri_plugin_would_give_them() {
    let Some(machine) = Machine::start("cri").await else { return };
    let directory = machine.directory.path().canonicalize().unwrap();
    let (host, archive) = (directory.join("host"), Layout::new(&directory).images().join("cri.tar"));
    let cases: Vec<Case> = table(&include_str!("pods.yaml").replace("HOST/", &format!("{}/", host.display())));
    assert!(cases.len() >= 40);
    make_host_directory(&host);
    write_archive(&archive, &cases);
    let cgroup = format!("{}-plugin", machine.cgroup);
    let (mut plugin, ()) = tokio::join!(CriPlugin::start(directory.join("cri"), &archive, &cgroup), machine.import());
    let mut fixture = machine.fixture().await;
    fixture.network.set_services(Vec::new());
    fixture.references = vec![config_map("settings", &json!({"key": "value"}))];
    for case in &cases {
        fixture.assign(&case.pod()).await;
    }
    let kubelet = Kubelet { node: fixture.node.clone(), directory: directory.join("kubelet-of-cri") };
    let mut found = Vec::new();
    for case in &cases {
        let user = plugin.image_user(&case.image_name()).await;
        let cri_spec = plugin.create(kubelet.request(&case.pod(), user)).await;
        let cri_spec = cri_spec.inspect_err(|status| println!("CRI refuses {}: {}", case.name, status.message())).ok();
        let xebec_spec = xebec_oci_spec(&machine, &fixture, &case.name).await;
        let [xebec_spec, cri_spec] = [xebec_spec, cri_spec].map(|created| fields(created, &directory));
        found.extend(differences(&case.name, &xebec_spec, &cri_spec));
    }
    let version = plugin.version.clone();
    fixture.set_assigned_pods(&[]).await;
    plugin.stop().await;
    for case in &cases {
        fixture.until_removed(&case.name).await;
    }
    machine.end(fixture).await;
    let unexpected = problems(&found, &table(include_str!("differences.yaml")), &version);
    assert!(unexpected.is_empty(), "with containerd {version}:\n{}", unexpected.join("\n"));
}

#[test]
fn unlisted_and_stale_differences_are_reported() {
    let fields_with = |value: &str| Fields::from([("a.b".to_owned(), value.to_owned())]);
    let count = |cri: &str, rows: &str| {
        problems(&differences("p", &fields_with("1"), &fields_with(cri)), &table(&format!("rows: [{rows}]")), "1.6.20")
            .len()
    };
    assert_eq!([count("1", ""), count("2", "")], [0, 1]);
    let listed = "{fields: ['a.*'], cri: '2', reason: r}";
    assert_eq!([count("2", listed), count("1", listed), count("3", listed)], [0, 1, 2]);
    let on = |release: &str| format!("{{fields: [a.b], requiredOn: ['{release}'], reason: r}}");
    assert_eq!([count("1", &on("1.6")), count("1", &on("2"))], [1, 0]);
}
