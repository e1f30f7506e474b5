//! Tests of applying a manifests directory to a registry.

use std::fs;
use std::path::Path;

use serde_json::{Value, json};
use tempfile::TempDir;
use xebec_apiserver::registry::Target;
use xebec_apiserver::testing::{Fixture, target};
use xebec_kinds::kinds::EVENT;
use xebec_proto::v1::ManifestFault;

use super::record::records;
use super::*;

/// Longer than any retry backoff.
const PAST_BACKOFF: Duration = Duration::from_secs(3600);

/// A master's manifest directory, reconciled on demand.
struct Master {
    temp: TempDir,
    reconciler: ManifestReconciler,
    now: Instant,
}

impl Master {
    fn new(fixture: &Fixture, name: &str) -> Master {
        let temp = tempfile::tempdir().unwrap();
        let root = temp.path().join("manifests");
        create_dir(&root).unwrap();
        let author = Author { user: |_| User::manifests(), field_manager: FIELD_MANAGER };
        let (recorder, event_writer) = recorder(fixture.registry.clone(), author);
        tokio::spawn(event_writer);
        let reconciler = ManifestReconciler {
            writer: ManifestWriter::new(fixture.registry.clone()),
            recorder,
            members: std::sync::Arc::new(|| ["m1", "m2"].map(str::to_owned).to_vec()),
            master: name.to_owned(),
            root,
            pending: BTreeMap::new(),
        };
        Master { temp, reconciler, now: Instant::now() }
    }

    fn root(&self) -> &Path {
        &self.reconciler.root
    }

    /// Writes a file with ConfigMaps, given as (name, text) pairs.
    fn write(&self, file: &str, config_maps: &[(&str, &str)]) {
        let document = |(name, text): &(&str, &str)| {
            format!("apiVersion: v1\nkind: ConfigMap\nmetadata: {{name: {name}}}\ndata: {{text: {text}}}\n")
        };
        fs::write(self.root().join(file), config_maps.iter().map(document).collect::<Vec<_>>().join("---\n")).unwrap();
    }

    /// Runs one reconcile pass, treating the directory as stable.
    async fn reconcile(&mut self) {
        self.now += PAST_BACKOFF;
        let listing = DirListing::scan(self.root());
        let state = ScanState { listing: &listing, previous: None, is_stable: true, now: self.now };
        self.reconciler.reconcile(&state).await.unwrap();
    }
}

async fn cluster() -> Fixture {
    let fixture = Fixture::new().await;
    fixture.create(&target("namespaces", None, "kube-system"), json!({})).await.unwrap();
    fixture
}

fn config_map(fixture: &Fixture, name: &str) -> Option<Value> {
    let target = target("configmaps", Some("default"), name);
    fixture.cache.get(target.kind, Some("default"), name).map(|stored| stored.to_value())
}

fn text_of(fixture: &Fixture, name: &str) -> Option<String> {
    config_map(fixture, name)?["data"]["text"].as_str().map(str::to_owned)
}

fn problems(fixture: &Fixture) -> Vec<(String, String)> {
    manifest_errors(&fixture.cache).into_iter().map(|ManifestFault { file, problem, .. }| (file, problem)).collect()
}

#[tokio::test]
async fn objects_are_created_updated_and_deleted_with_their_file() {
    let fixture = cluster().await;
    let mut master = Master::new(&fixture, "m1");
    master.write("web.yaml", &[("a", "one"), ("b", "one")]);
    master.reconcile().await;
    assert_eq!([text_of(&fixture, "a"), text_of(&fixture, "b")], [Some("one".to_owned()), Some("one".to_owned())]);
    master.write("web.yaml", &[("a", "second")]);
    master.reconcile().await;
    assert_eq!([text_of(&fixture, "a"), text_of(&fixture, "b")], [Some("second".to_owned()), None]);
    fs::remove_file(master.root().join("web.yaml")).unwrap();
    master.reconcile().await;
    assert_eq!((text_of(&fixture, "a"), records(&fixture.cache)), (None, Vec::new()));
}

#[tokio::test]
async fn directory_is_settled_only_when_no_work_remains() {
    let fixture = cluster().await;
    let mut master = Master::new(&fixture, "m1");
    let is_settled = |master: &Master| master.reconciler.is_settled(&DirListing::scan(master.root()));
    assert!(is_settled(&master), "the directory is empty");
    master.write("web.yaml", &[("a", "one")]);
    assert!(!is_settled(&master));
    master.reconcile().await;
    fs::write(master.root().join("other.yaml.skip"), "").unwrap();
    assert!(is_settled(&master));
    let options = xebec_apiserver::registry::DeleteOptions::default();
    let a = target("configmaps", Some("default"), "a");
    fixture.registry.delete(&xebec_apiserver::testing::cx(), &a, &options).await.unwrap();
    assert!(!is_settled(&master));
    master.reconcile().await;
    fs::remove_file(master.root().join("web.yaml")).unwrap();
    assert!(!is_settled(&master), "its objects still have to be deleted");
}

#[tokio::test]
async fn deleted_object_is_recreated_and_preexisting_object_is_not_pruned() {
    let fixture = cluster().await;
    fixture.config_map("old", "by hand").await.unwrap();
    let mut master = Master::new(&fixture, "m1");
    master.write("web.yaml", &[("new", "file"), ("old", "file")]);
    master.reconcile().await;
    let new = target("configmaps", Some("default"), "new");
    let options = xebec_apiserver::registry::DeleteOptions::default();
    fixture.registry.delete(&xebec_apiserver::testing::cx(), &new, &options).await.unwrap();
    master.reconcile().await;
    assert_eq!(
        [text_of(&fixture, "new"), text_of(&fixture, "old")],
        [Some("file".to_owned()), Some("file".to_owned())]
    );
    fs::remove_file(master.root().join("web.yaml")).unwrap();
    master.reconcile().await;
    assert_eq!(text_of(&fixture, "new"), None);
    assert_eq!(config_map(&fixture, "old").unwrap()["metadata"]["annotations"], Value::Null);
}

/// A Job that deletes itself when it finishes, and a ConfigMap.
const JOB_MANIFEST: &str = "
apiVersion: batch/v1
kind: Job
metadata: {name: migrate}
spec:
  ttlSecondsAfterFinished: 0
  template: {spec: {restartPolicy: Never, containers: [{name: c, image: migrate:1}]}}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: a}
";

#[tokio::test]
async fn job_deleted_by_its_ttl_is_not_recreated() {
    let fixture = cluster().await;
    let mut master = Master::new(&fixture, "m1");
    let file = master.root().join("web.yaml");
    fs::write(&file, JOB_MANIFEST).unwrap();
    master.reconcile().await;
    let job = target("jobs", Some("default"), "migrate");
    let exists = || fixture.cache.get(job.kind, Some("default"), "migrate").is_some();
    assert!(exists());
    let delete = async |object: &Target| {
        let propagation = Some(xebec_apiserver::registry::Propagation::Background);
        let options = xebec_apiserver::registry::DeleteOptions { propagation, ..Default::default() };
        fixture.registry.delete(&xebec_apiserver::testing::cx(), object, &options).await.unwrap();
    };
    delete(&job).await;
    delete(&target("configmaps", Some("default"), "a")).await;
    master.reconcile().await;
    assert!(config_map(&fixture, "a").is_some() && !exists());
    fs::write(&file, JOB_MANIFEST.replace("migrate:1", "migrate:two")).unwrap();
    master.reconcile().await;
    assert!(exists(), "the file has changed");
    fs::remove_file(&file).unwrap();
    master.reconcile().await;
    assert!(!exists(), "the Job is deleted without waiting for an orphan finalizer");
}

#[tokio::test]
async fn a_file_that_is_renamed_keeps_its_objects() {
    let fixture = cluster().await;
    let mut master = Master::new(&fixture, "m1");
    master.write("b.yaml", &[("a", "one")]);
    master.reconcile().await;
    let uid = || config_map(&fixture, "a").unwrap()["metadata"]["uid"].clone();
    let before = uid();
    for (from, to) in [("b.yaml", "a.yaml"), ("a.yaml", "c.yaml")] {
        fs::rename(master.root().join(from), master.root().join(to)).unwrap();
        master.reconcile().await;
        assert_eq!(uid(), before, "{to}");
    }
    assert_eq!(records(&fixture.cache).len(), 1);
}

#[tokio::test]
async fn invalid_file_is_reported_and_does_not_block_others() {
    let fixture = cluster().await;
    let mut master = Master::new(&fixture, "m1");
    fs::write(master.root().join("bad.yaml"), "kind: [").unwrap();
    master.write("mixed.yaml", &[("Not_A_Name", "one"), ("good", "one")]);
    master.reconcile().await;
    assert_eq!(text_of(&fixture, "good").as_deref(), Some("one"));
    assert_eq!(problems(&fixture).len(), 1, "the first failure of an object is not reported yet");
    master.reconcile().await;
    let reported = problems(&fixture);
    assert!(reported[1].0 == "mixed.yaml" && reported[1].1.starts_with("ConfigMap Not_A_Name: "), "{reported:?}");
    let cache = &fixture.cache;
    let events = cache.wait_until(|| cache.list(&EVENT, Some(record::NAMESPACE)).len() == 2);
    tokio::time::timeout(Duration::from_secs(10), events).await.unwrap();
    master.write("bad.yaml", &[("repaired", "one")]);
    master.write("mixed.yaml", &[("good", "one")]);
    master.reconcile().await;
    assert_eq!((problems(&fixture), text_of(&fixture, "repaired").as_deref()), (Vec::new(), Some("one")));
}

#[tokio::test]
async fn nothing_is_deleted_for_unmounted_disk_or_skipped_file() {
    let fixture = cluster().await;
    let mut master = Master::new(&fixture, "m1");
    master.write("web.yaml", &[("a", "one")]);
    master.reconcile().await;
    let (root, disk) = (master.root().to_owned(), master.temp.path().join("disk"));
    fs::rename(&root, &disk).unwrap();
    fs::create_dir(&root).unwrap();
    master.reconcile().await;
    assert_eq!(text_of(&fixture, "a").as_deref(), Some("one"));
    assert!(problems(&fixture)[0].1.contains("is a disk not mounted?"), "{:?}", problems(&fixture));
    fs::remove_dir(&root).unwrap();
    fs::rename(&disk, &root).unwrap();
    master.reconcile().await;
    assert!(problems(&fixture).is_empty());

    fs::write(root.join("web.yaml.skip"), "").unwrap();
    fs::remove_file(root.join("web.yaml")).unwrap();
    master.reconcile().await;
    assert_eq!(text_of(&fixture, "a").as_deref(), Some("one"));
    fs::remove_file(root.join("web.yaml.skip")).unwrap();
    master.reconcile().await;
    assert_eq!(text_of(&fixture, "a"), None);
}

#[tokio::test]
async fn two_masters_do_not_fight_over_an_object() {
    let fixture = cluster().await;
    let (mut first, mut second) = (Master::new(&fixture, "m1"), Master::new(&fixture, "m2"));
    first.write("web.yaml", &[("a", "first")]);
    second.write("web.yaml", &[("a", "second")]);
    for _ in 0..2 {
        first.reconcile().await;
        second.reconcile().await;
    }
    assert_eq!(text_of(&fixture, "a").as_deref(), Some("first"));
    let reported = "ConfigMap a: already managed by m1/web.yaml; remove it from one of the two files".to_owned();
    assert_eq!(problems(&fixture), [("web.yaml".to_owned(), reported)]);
    let uid = config_map(&fixture, "a").unwrap()["metadata"]["uid"].clone();
    fs::remove_file(first.root().join("web.yaml")).unwrap();
    first.reconcile().await;
    second.reconcile().await;
    assert_eq!(text_of(&fixture, "a").as_deref(), Some("second"));
    assert_eq!((config_map(&fixture, "a").unwrap()["metadata"]["uid"].clone(), problems(&fixture)), (uid, Vec::new()));
}

#[tokio::test]
async fn an_empty_or_truncated_file_changes_and_deletes_nothing() {
    let fixture = cluster().await;
    let mut master = Master::new(&fixture, "m1");
    let file = master.root().join("web.yaml");
    let complete = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: a}\ndata:\n  text: complete\n---\n\
                 apiVersion: v1\nkind: ConfigMap\nmetadata: {name: b}\n";
    fs::write(&file, complete).unwrap();
    master.reconcile().await;
    let truncated = &complete[..complete.find("lete").unwrap()];
    let empty_list = "{\"apiVersion\": \"v1\", \"kind\": \"List\", \"items\": []}\n";
    let empty =
        ["", "\n", "---\n# Source: db/templates/all.yaml\n", empty_list].map(|text| (text, incomplete::EMPTY_MESSAGE));
    for (text, problem) in empty.into_iter().chain([(truncated, incomplete::TRUNCATED_MESSAGE)]) {
        fs::write(&file, text).unwrap();
        master.reconcile().await;
        assert_eq!(text_of(&fixture, "a").as_deref(), Some("complete"), "{text:?}");
        assert!(config_map(&fixture, "b").is_some(), "{text:?}");
        assert_eq!(problems(&fixture), [("web.yaml".to_owned(), problem.to_owned())], "{text:?}");
    }
    fs::write(&file, format!("{truncated}\n")).unwrap();
    master.reconcile().await;
    assert_eq!((text_of(&fixture, "a").as_deref(), config_map(&fixture, "b")), (Some("comp"), None));
    assert!(problems(&fixture).is_empty());
}

#[tokio::test]
async fn a_file_is_not_applied_while_its_writer_has_it_open() {
    let fixture = cluster().await;
    let mut master = Master::new(&fixture, "m1");
    master.write("web.yaml", &[("a", "one"), ("b", "one")]);
    master.reconcile().await;
    let path = master.root().join("web.yaml");
    let (_reader, writer) = (fs::File::open(&path).unwrap(), fs::File::create(&path).unwrap());
    master.write("web.yaml", &[("a", "two")]);
    master.reconcile().await;
    assert_eq!([text_of(&fixture, "a"), text_of(&fixture, "b")], [Some("one".to_owned()), Some("one".to_owned())]);
    assert!(problems(&fixture)[0].1.contains("is writing the file"), "{:?}", problems(&fixture));
    drop(writer);
    master.reconcile().await;
    assert_eq!([text_of(&fixture, "a"), text_of(&fixture, "b")], [Some("two".to_owned()), None]);
}

const DATA_MANIFEST: &str = "
{apiVersion: v1, kind: Namespace, metadata: {name: shop}}
---
{apiVersion: v1, kind: Namespace, metadata: {name: scratch, annotations: {xebec.dev/prune: 'true'}}}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: db}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
---
apiVersion: v1
kind: PersistentVolume
metadata: {name: disk, annotations: {xebec.dev/prune: 'false'}}
spec: {accessModes: [ReadWriteOnce], capacity: {storage: 1Gi}, hostPath: {path: /srv/disk}}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: orders.shop.example}
spec:
  group: shop.example
  scope: Namespaced
  names: {plural: orders, kind: Order}
  versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object}}}]
";

#[tokio::test]
async fn objects_that_hold_data_are_deleted_only_if_they_opt_in() {
    let fixture = cluster().await;
    let mut master = Master::new(&fixture, "m1");
    let file = master.root().join("db.yaml");
    fs::write(&file, DATA_MANIFEST).unwrap();
    master.reconcile().await;
    let names = records(&fixture.cache).remove(0).1.objects;
    let remaining = || {
        let remains = |name: &&name::ObjectName| {
            let target = name.target(&fixture.cache.catalogue()).unwrap();
            let live = fixture.cache.get(target.kind, target.namespace.as_deref(), &target.name);
            live.is_some_and(|live| live.object.meta().deletion_timestamp.is_none())
        };
        names.iter().filter(remains).map(ToString::to_string).collect::<Vec<_>>()
    };
    let mut expected = remaining();
    assert_eq!(expected.len(), 5, "{expected:?}");
    fs::remove_file(&file).unwrap();
    master.reconcile().await;
    expected.retain(|name| name != "namespaces/scratch");
    assert_eq!((remaining(), records(&fixture.cache)), (expected, Vec::new()));
    let cache = &fixture.cache;
    let events = cache.wait_until(|| cache.list(&EVENT, Some(record::NAMESPACE)).len() == 4);
    tokio::time::timeout(Duration::from_secs(10), events).await.unwrap();
}
