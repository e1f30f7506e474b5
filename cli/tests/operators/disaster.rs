//! A saved state, and a lost majority.

use std::os::unix::fs::PermissionsExt;
use std::time::{Duration, Instant};

use super::rig::{Masters, cells, until};

/// From the operator's command to a write.
const RECOVERY: Duration = Duration::from_secs(10);

#[test]
fn a_state_is_saved_looked_into_and_restored() {
    let mut masters = Masters::none();
    masters.start("m1", &["--cluster-init"]);
    masters.wait_for_voters("m1", 1);
    masters.write("m1", "kept");
    let file = masters.path("backup.snap");
    let name = file.display().to_string();
    let saved = masters.run("m1", &["snapshot", "save", &name]);
    assert!(saved.starts_with(&format!("{name} saved: revision ")) && saved.contains("\nsha256 "), "{saved}");
    assert_eq!(file.metadata().expect("it is there").permissions().mode() & 0o777, 0o600, "it holds all Secrets");
    let refused = masters.ask("m1", &["snapshot", "save", &name]);
    assert!(!refused.is_good && refused.errors.contains("exists already"), "{}", refused.errors);
    let refused = masters.ask("m1", &["snapshot", "save", "/nowhere/backup.snap"]);
    assert!(refused.errors.contains("there is no directory /nowhere"), "{}", refused.errors);
    masters.write("m1", "later");

    let looked = masters.run("m1", &["snapshot", "inspect", &name]);
    let (head, table) = looked.split_once("\n\n").expect("a head and a table");
    assert!(head.contains("Masters:   m1\n"), "{looked}");
    let table = cells(table);
    assert_eq!(table[0], ["RESOURCE", "KEYS", "SIZE"]);
    assert!(table.iter().any(|row| row[0] == "configmaps"), "{looked}");
    let looked = masters.json("m1", &["snapshot", "inspect", &name]);
    assert_eq!(looked["masters"], serde_json::json!(["m1"]));
    assert!(looked["resources"].as_array().is_some_and(|all| all.iter().any(|one| one["resource"] == "configmaps")));
    refuse_a_damaged_copy(&masters, &file);

    let (data_dir, pki) =
        (masters.dir("m2").display().to_string(), masters.dir("m1").join("pki").display().to_string());
    let place = ["--data-dir", &data_dir, "--pki", &pki, "--name", "m2", "--advertise-address", "127.0.0.1"];
    let (api, peers) = (free_address(), free_address());
    let ports = ["--listen", &*api, "--peer-listen", &*peers];
    masters.kill("m1");
    let restored = masters.run("m1", &[&["snapshot", "restore", &name], &place[..], &ports[..]].concat());
    assert!(restored.starts_with("m2 is the one master of cluster "), "{restored}");
    masters.again("m2");
    masters.wait_for_voters("m2", 1);
    assert!(masters.has("m2", "kept") && !masters.has("m2", "later"));
    masters.write("m2", "after");
}

/// What the restored cluster was made from stays, should it have been the wrong snapshot.
#[test]
fn a_master_goes_back_to_a_snapshot_by_its_name() {
    let mut masters = Masters::none();
    masters.start("m1", &["--cluster-init"]);
    masters.wait_for_voters("m1", 1);
    masters.write("m1", "kept");
    let saved = masters.run("m1", &["snapshot", "save"]);
    let (name, place) = saved.split_once(' ').expect("a name comes first");
    assert!(place.starts_with("saved to m1: revision "), "{saved}");
    masters.write("m1", "later");
    let data_dir = masters.dir("m1").display().to_string();
    let looked = masters.json("m1", &["snapshot", "inspect", name, "--data-dir", &data_dir]);
    masters.kill("m1");
    masters.run("m1", &["snapshot", "restore", name, "--data-dir", &data_dir]);
    masters.again("m1");
    masters.wait_for_voters("m1", 1);
    assert!(masters.has("m1", "kept") && !masters.has("m1", "later"));
    let listed = masters.json("m1", &["snapshot", "list"]);
    let [one] = listed["snapshots"].as_array().expect("a list").as_slice() else { panic!("{listed}") };
    assert_eq!(
        (one["name"].as_str(), &one["revision"], &one["place"]),
        (Some(name), &looked["revision"], &"m1".into())
    );
    assert_eq!(masters.run("m1", &["snapshot", "delete", name]), format!("{name} deleted from m1\n"));
    let gone = masters.ask("m1", &["snapshot", "delete", name]);
    assert_eq!((gone.is_good, gone.errors), (false, format!("error: there is no snapshot {name}\n")));
}

/// A restored master is started where the restore was told that it would be.
fn free_address() -> String {
    let listener = std::net::TcpListener::bind("127.0.0.1:0").expect("there is a free port");
    listener.local_addr().expect("it is bound").to_string()
}

fn refuse_a_damaged_copy(masters: &Masters, file: &std::path::Path) {
    let mut bytes = std::fs::read(file).expect("it is there");
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    let damaged = masters.path("damaged.snap");
    std::fs::write(&damaged, bytes).expect("there is room");
    let refused = masters.ask("m1", &["snapshot", "inspect", &damaged.display().to_string()]);
    assert!(!refused.is_good && refused.errors.contains("damaged"), "{}{}", refused.output, refused.errors);
}

/// One command on the survivor, which runs, and two masters that find out by themselves.
#[test]
fn a_lost_majority_is_recovered_from_one_master() {
    let mut masters = Masters::three();
    masters.write("m2", "before");
    let old = masters.json("m1", &["cluster", "status"]);
    let data_dir = masters.dir("m1").display().to_string();
    let recover = ["cluster", "recover", "--data-dir", &data_dir];
    masters.run("m1", &["cluster", "transfer-leader", "m2"]);
    masters.kill("m3");
    let refused = masters.ask("m1", &recover);
    assert!(!refused.is_good && refused.errors.contains("the cluster is not lost"), "{}", refused.errors);
    masters.kill("m2");
    let began = Instant::now();
    let recovered = masters.run("m1", &recover);
    assert!(recovered.starts_with("m1 is the one master of cluster "), "{recovered}");
    masters.write("m1", "alone");
    let took = began.elapsed();
    println!("from the command to a write: {} ms", took.as_millis());
    assert!(took < RECOVERY, "{took:?}");
    assert!(masters.has("m1", "before"));
    ["m2", "m3"].iter().for_each(|name| masters.again(name));
    masters.wait_for_voters("m1", 3);
    masters.write("m3", "together");
    let new = masters.json("m3", &["cluster", "status"]);
    assert!(new["clusterId"] != old["clusterId"] && new["revision"].as_u64() > old["revision"].as_u64(), "{new}");
    let compared = masters.json("m2", &["cluster", "hash-check"]);
    assert_eq!(compared["equal"], true, "{compared}");
}

/// Restores a snapshot of m1 as the master `name`, whose API is at `api`, and starts it.
fn start_copy(masters: &mut Masters, snapshot: &str, name: &str, api: &str) -> String {
    let [data_dir, pki] = [masters.dir(name), masters.dir("m1").join("pki")].map(|path| path.display().to_string());
    let place = ["--data-dir", &data_dir, "--pki", &pki, "--name", name, "--advertise-address", "127.0.0.1"];
    let peers = free_address();
    let ports = ["--listen", api, "--peer-listen", &peers];
    let restored = masters.ask("m1", &[&["snapshot", "restore", snapshot], &place[..], &ports[..]].concat());
    assert!(restored.is_good, "{}", restored.errors);
    masters.again(name);
    masters.wait_for_voters(name, 1);
    restored.errors
}

#[test]
fn a_command_never_falls_back_to_another_cluster_with_the_same_authority() {
    let mut masters = Masters::none();
    masters.start("m1", &["--cluster-init"]);
    masters.wait_for_voters("m1", 1);
    masters.write("m1", "shop");
    let [snapshot, cache] = ["backup.snap", "cache"].map(|name| masters.path(name).display().to_string());
    masters.run("m1", &["snapshot", "save", &snapshot]);
    let warning = start_copy(&mut masters, &snapshot, "drill", &free_address());
    assert!(warning.contains("the old cluster still runs on m1"), "{warning}");
    masters.kill("drill");
    masters.join("m2");
    masters.wait_for_voters("m1", 2);
    let delete = ["delete", "configmap", "shop", "--cache-dir", &cache];
    let reused = masters.api_of("m2").replace("https://", "");
    until("m2 is remembered", || {
        masters.run("m1", &["get", "configmaps", "--cache-dir", &cache]);
        let files = std::fs::read_dir(masters.path("cache/xebec")).map_err(|error| error.to_string())?;
        let text: String = files.flatten().filter_map(|file| std::fs::read_to_string(file.path()).ok()).collect();
        if text.contains(&reused) { Ok(()) } else { Err(text) }
    });
    assert!(!masters.ask("drill", &delete).is_good && masters.has("m1", "shop"), "the copy is stopped");

    masters.kill("m1");
    masters.run("m1", &["cluster", "status", "--cache-dir", &cache]);
    masters.kill("m2");
    start_copy(&mut masters, &snapshot, "other", &reused);
    assert!(!masters.ask("m1", &delete).is_good && masters.has("other", "shop"), "a copy has a master's address");
}

#[test]
fn an_empty_source_prunes_nothing() {
    let mut masters = Masters::none();
    masters.start("m1", &["--cluster-init"]);
    masters.wait_for_voters("m1", 1);
    let dir = masters.path("app");
    std::fs::create_dir(&dir).expect("there is room");
    for name in ["web", "db"] {
        let text = format!("{{apiVersion: v1, kind: ConfigMap, metadata: {{name: {name}, labels: {{app: shop}}}}}}");
        std::fs::write(dir.join(format!("{name}.yaml")), text).expect("there is room");
    }
    masters.write("m1", "ready");
    let apply = ["apply", "--prune", "-l", "app=shop", "-f", "app"];
    masters.run("m1", &apply);
    std::fs::write(dir.join("db.yaml"), "").expect("there is room");
    let refused = masters.ask("m1", &apply);
    assert!(!refused.is_good && refused.errors.contains("db.yaml") && masters.has("m1", "db"), "{}", refused.errors);
    std::fs::remove_file(dir.join("db.yaml")).expect("it is there");
    masters.run("m1", &apply);
    assert!(!masters.has("m1", "db"));
}
