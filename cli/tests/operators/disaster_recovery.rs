//! Tests of snapshot save and restore, and of recovery from quorum loss.

use std::os::unix::fs::PermissionsExt;
use std::time::{Duration, Instant};

use super::harness::{Masters, cells, until};

/// Maximum time from running `cluster recover` to the first successful write.
const MAX_RECOVERY_TIME: Duration = Duration::from_secs(10);

#[test]
fn snapshot_is_saved_inspected_and_restored() {
    let mut masters = Masters::empty();
    masters.start("m1", &["--cluster-init"]);
    masters.wait_for_voters("m1", 1);
    masters.create_config_map("m1", "kept");
    let file = masters.path("backup.snap");
    let name = file.display().to_string();
    let saved = masters.run("m1", &["snapshot", "save", &name]);
    assert!(saved.starts_with(&format!("{name} saved: revision ")) && saved.contains("\nsha256 "), "{saved}");
    assert_eq!(
        file.metadata().expect("the snapshot file exists").permissions().mode() & 0o777,
        0o600,
        "a snapshot contains all Secrets"
    );
    let rejected = masters.try_run("m1", &["snapshot", "save", &name]);
    assert!(!rejected.success && rejected.stderr.contains("already exists"), "{}", rejected.stderr);
    let rejected = masters.try_run("m1", &["snapshot", "save", "/nowhere/backup.snap"]);
    assert!(rejected.stderr.contains("there is no directory /nowhere"), "{}", rejected.stderr);
    masters.create_config_map("m1", "later");

    let inspected = masters.run("m1", &["snapshot", "inspect", &name]);
    let (head, table) = inspected.split_once("\n\n").expect("a header and a table");
    assert!(head.contains("Masters:   m1\n"), "{inspected}");
    let table = cells(table);
    assert_eq!(table[0], ["RESOURCE", "KEYS", "SIZE"]);
    assert!(table.iter().any(|row| row[0] == "configmaps"), "{inspected}");
    let inspected = masters.json("m1", &["snapshot", "inspect", &name]);
    assert_eq!(inspected["masters"], serde_json::json!(["m1"]));
    assert!(
        inspected["resources"]
            .as_array()
            .is_some_and(|resources| resources.iter().any(|item| item["resource"] == "configmaps"))
    );
    assert_damaged_copy_is_rejected(&masters, &file);

    let (data_dir, pki) =
        (masters.dir("m2").display().to_string(), masters.dir("m1").join("pki").display().to_string());
    let identity_flags = ["--data-dir", &data_dir, "--pki", &pki, "--name", "m2", "--advertise-address", "127.0.0.1"];
    let (api, peers) = (free_address(), free_address());
    let ports = ["--listen", &*api, "--peer-listen", &*peers];
    masters.kill("m1");
    let restored = masters.run("m1", &[&["snapshot", "restore", &name], &identity_flags[..], &ports[..]].concat());
    assert!(restored.starts_with("m2 is now the only master of cluster "), "{restored}");
    masters.restart("m2");
    masters.wait_for_voters("m2", 1);
    assert!(masters.has_config_map("m2", "kept") && !masters.has_config_map("m2", "later"));
    masters.create_config_map("m2", "after");
}

/// The snapshots survive a restore, in case the wrong one was restored.
#[test]
fn master_is_restored_from_a_snapshot_by_name() {
    let mut masters = Masters::empty();
    masters.start("m1", &["--cluster-init"]);
    masters.wait_for_voters("m1", 1);
    masters.create_config_map("m1", "kept");
    let saved = masters.run("m1", &["snapshot", "save"]);
    let (name, rest) = saved.split_once(' ').expect("a name comes first");
    assert!(rest.starts_with("saved to m1: revision "), "{saved}");
    masters.create_config_map("m1", "later");
    let data_dir = masters.dir("m1").display().to_string();
    let inspected = masters.json("m1", &["snapshot", "inspect", name, "--data-dir", &data_dir]);
    masters.kill("m1");
    masters.run("m1", &["snapshot", "restore", name, "--data-dir", &data_dir]);
    masters.restart("m1");
    masters.wait_for_voters("m1", 1);
    assert!(masters.has_config_map("m1", "kept") && !masters.has_config_map("m1", "later"));
    let listed = masters.json("m1", &["snapshot", "list"]);
    let [item] = listed["snapshots"].as_array().unwrap().as_slice() else { panic!("{listed}") };
    assert_eq!(
        (item["name"].as_str(), &item["revision"], &item["place"]),
        (Some(name), &inspected["revision"], &"m1".into())
    );
    assert_eq!(masters.run("m1", &["snapshot", "delete", name]), format!("{name} deleted from m1\n"));
    let second_delete = masters.try_run("m1", &["snapshot", "delete", name]);
    assert_eq!((second_delete.success, second_delete.stderr), (false, format!("error: snapshot {name} not found\n")));
}

/// Returns a free address. A restored master listens on the addresses given to the restore, so they must be chosen in
/// advance.
pub(super) fn free_address() -> String {
    let listener = std::net::TcpListener::bind("127.0.0.1:0").expect("there is a free port");
    listener.local_addr().expect("it is bound").to_string()
}

fn assert_damaged_copy_is_rejected(masters: &Masters, file: &std::path::Path) {
    let mut bytes = std::fs::read(file).expect("the snapshot file exists");
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    let damaged = masters.path("damaged.snap");
    std::fs::write(&damaged, bytes).expect("write the damaged snapshot");
    let rejected = masters.try_run("m1", &["snapshot", "inspect", &damaged.display().to_string()]);
    assert!(!rejected.success && rejected.stderr.contains("is damaged"), "{}{}", rejected.stdout, rejected.stderr);
}

/// One command on the running survivor is enough; the other two masters rejoin automatically.
#[test]
fn lost_majority_is_recovered_from_one_master() {
    let mut masters = Masters::start_three();
    masters.create_config_map("m2", "before");
    let old = masters.json("m1", &["cluster", "status"]);
    let data_dir = masters.dir("m1").display().to_string();
    let recover = ["cluster", "recover", "--data-dir", &data_dir];
    masters.run("m1", &["cluster", "transfer-leader", "m2"]);
    masters.kill("m3");
    let rejected = masters.try_run("m1", &recover);
    assert!(!rejected.success && rejected.stderr.contains("the cluster is not lost"), "{}", rejected.stderr);
    masters.kill("m2");
    let started = Instant::now();
    let recovered = masters.run("m1", &recover);
    assert!(recovered.starts_with("m1 is now the only master of cluster "), "{recovered}");
    masters.create_config_map("m1", "alone");
    let took = started.elapsed();
    println!("from the command to a write: {} ms", took.as_millis());
    assert!(took < MAX_RECOVERY_TIME, "{took:?}");
    assert!(masters.has_config_map("m1", "before"));
    ["m2", "m3"].iter().for_each(|name| masters.restart(name));
    masters.wait_for_voters("m1", 3);
    masters.create_config_map("m3", "together");
    let new = masters.json("m3", &["cluster", "status"]);
    assert!(new["clusterId"] != old["clusterId"] && new["revision"].as_u64() > old["revision"].as_u64(), "{new}");
    let compared = masters.json("m2", &["cluster", "hash-check"]);
    assert_eq!(compared["equal"], true, "{compared}");
}

/// Restores a snapshot of m1 as master `name` with its API at `api`, starts it, and returns the restore's standard
/// error.
fn start_copy(masters: &mut Masters, snapshot: &str, name: &str, api: &str) -> String {
    let [data_dir, pki] = [masters.dir(name), masters.dir("m1").join("pki")].map(|path| path.display().to_string());
    let identity_flags = ["--data-dir", &data_dir, "--pki", &pki, "--name", name, "--advertise-address", "127.0.0.1"];
    let peers = free_address();
    let ports = ["--listen", api, "--peer-listen", &peers];
    let restored =
        masters.try_run("m1", &[&["snapshot", "restore", snapshot], &identity_flags[..], &ports[..]].concat());
    assert!(restored.success, "{}", restored.stderr);
    masters.restart(name);
    masters.wait_for_voters(name, 1);
    restored.stderr
}

#[test]
fn command_never_falls_back_to_another_cluster_with_the_same_ca() {
    let mut masters = Masters::empty();
    masters.start("m1", &["--cluster-init"]);
    masters.wait_for_voters("m1", 1);
    masters.create_config_map("m1", "shop");
    let [snapshot, cache] = ["backup.snap", "cache"].map(|name| masters.path(name).display().to_string());
    masters.run("m1", &["snapshot", "save", &snapshot]);
    let warning = start_copy(&mut masters, &snapshot, "drill", &free_address());
    assert!(warning.contains("the old cluster still runs on m1"), "{warning}");
    masters.kill("drill");
    masters.join("m2");
    masters.wait_for_voters("m1", 2);
    let delete = ["delete", "configmap", "shop", "--cache-dir", &cache];
    let reused = masters.api_url("m2").replace("https://", "");
    until("the address of m2 is cached", || {
        masters.run("m1", &["get", "configmaps", "--cache-dir", &cache]);
        let files = std::fs::read_dir(masters.path("cache/xebec")).map_err(|error| error.to_string())?;
        let text: String = files.flatten().filter_map(|file| std::fs::read_to_string(file.path()).ok()).collect();
        if text.contains(&reused) { Ok(()) } else { Err(text) }
    });
    assert!(
        !masters.try_run("drill", &delete).success && masters.has_config_map("m1", "shop"),
        "must not fall back to the original cluster while the restored copy is stopped"
    );

    masters.kill("m1");
    masters.run("m1", &["cluster", "status", "--cache-dir", &cache]);
    masters.kill("m2");
    start_copy(&mut masters, &snapshot, "other", &reused);
    assert!(
        !masters.try_run("m1", &delete).success && masters.has_config_map("other", "shop"),
        "must not fall back to a restored copy that reuses a master's address"
    );
}

#[test]
fn empty_source_prunes_nothing() {
    let mut masters = Masters::empty();
    masters.start("m1", &["--cluster-init"]);
    masters.wait_for_voters("m1", 1);
    let dir = masters.path("app");
    std::fs::create_dir(&dir).expect("create the directory");
    for name in ["web", "db"] {
        let text = format!("{{apiVersion: v1, kind: ConfigMap, metadata: {{name: {name}, labels: {{app: shop}}}}}}");
        std::fs::write(dir.join(format!("{name}.yaml")), text).expect("write the manifest");
    }
    masters.create_config_map("m1", "ready");
    let apply = ["apply", "--prune", "-l", "app=shop", "-f", "app"];
    masters.run("m1", &apply);
    std::fs::write(dir.join("db.yaml"), "").expect("empty the manifest");
    let rejected = masters.try_run("m1", &apply);
    assert!(
        !rejected.success && rejected.stderr.contains("db.yaml") && masters.has_config_map("m1", "db"),
        "{}",
        rejected.stderr
    );
    std::fs::remove_file(dir.join("db.yaml")).expect("remove the manifest");
    masters.run("m1", &apply);
    assert!(!masters.has_config_map("m1", "db"));
}
