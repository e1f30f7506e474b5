use std::fs;
use std::path::Path;

use serde_json::{Value, json};
use tempfile::TempDir;
use xebec_api::kinds::EVENT;
use xebec_proto::v1::ManifestFault;

use super::record::records;
use super::*;
use crate::registry::Target;
use crate::registry::testing::{Fixture, target};

/// Later than any retry.
const LATER: Duration = Duration::from_secs(3600);

/// A master's folder, looked at when a test wants it.
struct Master {
    place: TempDir,
    keeper: Keeper,
    now: Instant,
}

impl Master {
    fn new(fixture: &Fixture, name: &str) -> Master {
        let place = tempfile::tempdir().unwrap();
        let root = place.path().join("manifests");
        prepare(&root).unwrap();
        let author = Author { user: |_| User::manifests(), field_manager: FIELD_MANAGER };
        let (recorder, telling) = recorder(fixture.registry.clone(), author);
        tokio::spawn(telling);
        let keeper = Keeper {
            writer: Writer::new(fixture.registry.clone()),
            recorder,
            members: std::sync::Arc::new(|| ["m1", "m2"].map(str::to_owned).to_vec()),
            master: name.to_owned(),
            root,
            work: BTreeMap::new(),
        };
        Master { place, keeper, now: Instant::now() }
    }

    fn root(&self) -> &Path {
        &self.keeper.root
    }

    /// A file with ConfigMaps, each by its name and what it says.
    fn write(&self, file: &str, config_maps: &[(&str, &str)]) {
        let document = |(name, text): &(&str, &str)| {
            format!("apiVersion: v1\nkind: ConfigMap\nmetadata: {{name: {name}}}\ndata: {{text: {text}}}\n")
        };
        fs::write(self.root().join(file), config_maps.iter().map(document).collect::<Vec<_>>().join("---\n")).unwrap();
    }

    /// What is done about a folder that nobody has touched for a while.
    async fn turn(&mut self) {
        self.now += LATER;
        let look = FolderListing::at(self.root());
        let state = FolderState { look: &look, before: None, is_quiet: true, now: self.now };
        self.keeper.turn(&state).await.unwrap();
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

fn says(fixture: &Fixture, name: &str) -> Option<String> {
    config_map(fixture, name)?["data"]["text"].as_str().map(str::to_owned)
}

fn problems(fixture: &Fixture) -> Vec<(String, String)> {
    faults(&fixture.cache).into_iter().map(|ManifestFault { file, problem, .. }| (file, problem)).collect()
}

#[tokio::test]
async fn what_a_file_says_is_made_changed_and_deleted() {
    let fixture = cluster().await;
    let mut master = Master::new(&fixture, "m1");
    master.write("web.yaml", &[("a", "one"), ("b", "one")]);
    master.turn().await;
    assert_eq!([says(&fixture, "a"), says(&fixture, "b")], [Some("one".to_owned()), Some("one".to_owned())]);
    master.write("web.yaml", &[("a", "second")]);
    master.turn().await;
    assert_eq!([says(&fixture, "a"), says(&fixture, "b")], [Some("second".to_owned()), None]);
    fs::remove_file(master.root().join("web.yaml")).unwrap();
    master.turn().await;
    assert_eq!((says(&fixture, "a"), records(&fixture.cache)), (None, Vec::new()));
}

#[tokio::test]
async fn a_master_asks_the_others_only_while_there_is_something_to_do() {
    let fixture = cluster().await;
    let mut master = Master::new(&fixture, "m1");
    let is_settled = |master: &Master| master.keeper.is_settled(&FolderListing::at(master.root()));
    assert!(is_settled(&master), "there is nothing");
    master.write("web.yaml", &[("a", "one")]);
    assert!(!is_settled(&master));
    master.turn().await;
    fs::write(master.root().join("other.yaml.skip"), "").unwrap();
    assert!(is_settled(&master));
    let options = crate::registry::DeleteOptions::default();
    let a = target("configmaps", Some("default"), "a");
    fixture.registry.delete(&crate::registry::testing::cx(), &a, &options).await.unwrap();
    assert!(!is_settled(&master));
    master.turn().await;
    fs::remove_file(master.root().join("web.yaml")).unwrap();
    assert!(!is_settled(&master), "what it made is to be deleted");
}

#[tokio::test]
async fn what_somebody_has_deleted_comes_back_and_what_was_there_before_stays() {
    let fixture = cluster().await;
    fixture.config_map("old", "by hand").await.unwrap();
    let mut master = Master::new(&fixture, "m1");
    master.write("web.yaml", &[("new", "file"), ("old", "file")]);
    master.turn().await;
    let new = target("configmaps", Some("default"), "new");
    let options = crate::registry::DeleteOptions::default();
    fixture.registry.delete(&crate::registry::testing::cx(), &new, &options).await.unwrap();
    master.turn().await;
    assert_eq!([says(&fixture, "new"), says(&fixture, "old")], [Some("file".to_owned()), Some("file".to_owned())]);
    fs::remove_file(master.root().join("web.yaml")).unwrap();
    master.turn().await;
    assert_eq!(says(&fixture, "new"), None);
    assert_eq!(config_map(&fixture, "old").unwrap()["metadata"]["annotations"], Value::Null);
}

/// A Job that is deleted by itself when it has ended, and a ConfigMap.
const WORK: &str = "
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
async fn a_job_that_has_deleted_itself_does_not_do_its_work_again() {
    let fixture = cluster().await;
    let mut master = Master::new(&fixture, "m1");
    let file = master.root().join("web.yaml");
    fs::write(&file, WORK).unwrap();
    master.turn().await;
    let job = target("jobs", Some("default"), "migrate");
    let is_there = || fixture.cache.get(job.kind, Some("default"), "migrate").is_some();
    assert!(is_there());
    let delete = async |of: &Target| {
        let propagation = Some(crate::registry::Propagation::Background);
        let options = crate::registry::DeleteOptions { propagation, ..Default::default() };
        fixture.registry.delete(&crate::registry::testing::cx(), of, &options).await.unwrap();
    };
    delete(&job).await;
    delete(&target("configmaps", Some("default"), "a")).await;
    master.turn().await;
    assert!(config_map(&fixture, "a").is_some() && !is_there());
    fs::write(&file, WORK.replace("migrate:1", "migrate:two")).unwrap();
    master.turn().await;
    assert!(is_there(), "the file has changed");
    fs::remove_file(&file).unwrap();
    master.turn().await;
    assert!(!is_there(), "and nothing waits for whoever would let its pods stay");
}

#[tokio::test]
async fn a_file_that_is_renamed_keeps_its_objects() {
    let fixture = cluster().await;
    let mut master = Master::new(&fixture, "m1");
    master.write("b.yaml", &[("a", "one")]);
    master.turn().await;
    let uid = || config_map(&fixture, "a").unwrap()["metadata"]["uid"].clone();
    let before = uid();
    for (from, to) in [("b.yaml", "a.yaml"), ("a.yaml", "c.yaml")] {
        fs::rename(master.root().join(from), master.root().join(to)).unwrap();
        master.turn().await;
        assert_eq!(uid(), before, "{to}");
    }
    assert_eq!(records(&fixture.cache).len(), 1);
}

#[tokio::test]
async fn a_bad_file_stops_no_other_and_is_told() {
    let fixture = cluster().await;
    let mut master = Master::new(&fixture, "m1");
    fs::write(master.root().join("bad.yaml"), "kind: [").unwrap();
    master.write("mixed.yaml", &[("Not_A_Name", "one"), ("good", "one")]);
    master.turn().await;
    assert_eq!(says(&fixture, "good").as_deref(), Some("one"));
    assert_eq!(problems(&fixture).len(), 1, "an object may still wait for another one");
    master.turn().await;
    let told = problems(&fixture);
    assert!(told[1].0 == "mixed.yaml" && told[1].1.starts_with("ConfigMap Not_A_Name: "), "{told:?}");
    let cache = &fixture.cache;
    let events = cache.wait_until(|| cache.list(&EVENT, Some(record::NAMESPACE)).len() == 2);
    tokio::time::timeout(Duration::from_secs(10), events).await.unwrap();
    master.write("bad.yaml", &[("mended", "one")]);
    master.write("mixed.yaml", &[("good", "one")]);
    master.turn().await;
    assert_eq!((problems(&fixture), says(&fixture, "mended").as_deref()), (Vec::new(), Some("one")));
}

#[tokio::test]
async fn without_its_disk_or_with_a_skip_file_nothing_goes() {
    let fixture = cluster().await;
    let mut master = Master::new(&fixture, "m1");
    master.write("web.yaml", &[("a", "one")]);
    master.turn().await;
    let (root, disk) = (master.root().to_owned(), master.place.path().join("disk"));
    fs::rename(&root, &disk).unwrap();
    fs::create_dir(&root).unwrap();
    master.turn().await;
    assert_eq!(says(&fixture, "a").as_deref(), Some("one"));
    assert!(problems(&fixture)[0].1.contains("is a disk not mounted?"), "{:?}", problems(&fixture));
    fs::remove_dir(&root).unwrap();
    fs::rename(&disk, &root).unwrap();
    master.turn().await;
    assert!(problems(&fixture).is_empty());

    fs::write(root.join("web.yaml.skip"), "").unwrap();
    fs::remove_file(root.join("web.yaml")).unwrap();
    master.turn().await;
    assert_eq!(says(&fixture, "a").as_deref(), Some("one"));
    fs::remove_file(root.join("web.yaml.skip")).unwrap();
    master.turn().await;
    assert_eq!(says(&fixture, "a"), None);
}

#[tokio::test]
async fn two_masters_do_not_fight_over_an_object() {
    let fixture = cluster().await;
    let (mut first, mut second) = (Master::new(&fixture, "m1"), Master::new(&fixture, "m2"));
    first.write("web.yaml", &[("a", "first")]);
    second.write("web.yaml", &[("a", "second")]);
    for _ in 0..2 {
        first.turn().await;
        second.turn().await;
    }
    assert_eq!(says(&fixture, "a").as_deref(), Some("first"));
    let told = "ConfigMap a: m1/web.yaml has it; leave it in one of both".to_owned();
    assert_eq!(problems(&fixture), [("web.yaml".to_owned(), told)]);
    let uid = config_map(&fixture, "a").unwrap()["metadata"]["uid"].clone();
    fs::remove_file(first.root().join("web.yaml")).unwrap();
    first.turn().await;
    second.turn().await;
    assert_eq!(says(&fixture, "a").as_deref(), Some("second"));
    assert_eq!((config_map(&fixture, "a").unwrap()["metadata"]["uid"].clone(), problems(&fixture)), (uid, Vec::new()));
}

#[tokio::test]
async fn an_empty_or_truncated_file_changes_and_deletes_nothing() {
    let fixture = cluster().await;
    let mut master = Master::new(&fixture, "m1");
    let file = master.root().join("web.yaml");
    let whole = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: a}\ndata:\n  text: complete\n---\n\
                 apiVersion: v1\nkind: ConfigMap\nmetadata: {name: b}\n";
    fs::write(&file, whole).unwrap();
    master.turn().await;
    let cut = &whole[..whole.find("lete").unwrap()];
    let empty_list = "{\"apiVersion\": \"v1\", \"kind\": \"List\", \"items\": []}\n";
    let empty = ["", "\n", "---\n# Source: db/templates/all.yaml\n", empty_list].map(|text| (text, incomplete::EMPTY));
    for (text, problem) in empty.into_iter().chain([(cut, incomplete::CUT_OFF)]) {
        fs::write(&file, text).unwrap();
        master.turn().await;
        assert_eq!(says(&fixture, "a").as_deref(), Some("complete"), "{text:?}");
        assert!(config_map(&fixture, "b").is_some(), "{text:?}");
        assert_eq!(problems(&fixture), [("web.yaml".to_owned(), problem.to_owned())], "{text:?}");
    }
    fs::write(&file, format!("{cut}\n")).unwrap();
    master.turn().await;
    assert_eq!((says(&fixture, "a").as_deref(), config_map(&fixture, "b")), (Some("comp"), None));
    assert!(problems(&fixture).is_empty());
}

#[tokio::test]
async fn a_file_is_not_applied_while_its_writer_has_it_open() {
    let fixture = cluster().await;
    let mut master = Master::new(&fixture, "m1");
    master.write("web.yaml", &[("a", "one"), ("b", "one")]);
    master.turn().await;
    let path = master.root().join("web.yaml");
    let (_reader, writer) = (fs::File::open(&path).unwrap(), fs::File::create(&path).unwrap());
    master.write("web.yaml", &[("a", "two")]);
    master.turn().await;
    assert_eq!([says(&fixture, "a"), says(&fixture, "b")], [Some("one".to_owned()), Some("one".to_owned())]);
    assert!(problems(&fixture)[0].1.contains("is writing it"), "{:?}", problems(&fixture));
    drop(writer);
    master.turn().await;
    assert_eq!([says(&fixture, "a"), says(&fixture, "b")], [Some("two".to_owned()), None]);
}

const DATA: &str = "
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
    fs::write(&file, DATA).unwrap();
    master.turn().await;
    let names = records(&fixture.cache).remove(0).1.objects;
    let staying = || {
        let stays = |name: &&name::Name| {
            let target = name.target(&fixture.cache.catalogue()).unwrap();
            let live = fixture.cache.get(target.kind, target.namespace.as_deref(), &target.name);
            live.is_some_and(|live| live.object.meta().deletion_timestamp.is_none())
        };
        names.iter().filter(stays).map(ToString::to_string).collect::<Vec<_>>()
    };
    let mut expected = staying();
    assert_eq!(expected.len(), 5, "{expected:?}");
    fs::remove_file(&file).unwrap();
    master.turn().await;
    expected.retain(|name| name != "namespaces/scratch");
    assert_eq!((staying(), records(&fixture.cache)), (expected, Vec::new()));
    let cache = &fixture.cache;
    let events = cache.wait_until(|| cache.list(&EVENT, Some(record::NAMESPACE)).len() == 4);
    tokio::time::timeout(Duration::from_secs(10), events).await.unwrap();
}
