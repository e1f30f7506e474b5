//! Tests pods with SELinux labels, on a machine that has SELinux.

use std::os::unix::fs::PermissionsExt;

use xebec_node_plan::pod::observed::Observed;
use xebec_test_support::skip;

use super::*;
use crate::linux::system::has_selinux;

/// Returns the label of a pod's process, and those of its files.
async fn labels(fixture: &NodeFixture, uid: &str) -> (String, Vec<String>) {
    let observed = fixture.until(uid, "it runs", Observed::any_running).await;
    let process = PathBuf::from(format!("/proc/{}", observed.container("main").running().unwrap().pid));
    let text = |label: Vec<u8>| String::from_utf8(label).unwrap().trim_end_matches(['\0', '\n']).to_owned();
    let files = ["bin", "data", "secret/token", "secret/..data", "etc/hosts", "dev/shm", "node"];
    let label = |file| text(xattr::get(process.join("root").join(file), "security.selinux").unwrap().unwrap());
    (text(std::fs::read(process.join("attr/current")).unwrap()), files.map(label).into())
}

#[tokio::test(flavor = "multi_thread")]
async fn real_pods_get_their_requested_selinux_labels() {
    if !has_selinux() {
        return skip::because("SELinux");
    }
    let Some(machine) = Machine::start("selinux").await else { return };
    let mut fixture = machine.fixture().await;
    let shared = machine.directory.path().join("shared");
    std::fs::create_dir(&shared)
        .and_then(|()| std::fs::set_permissions(&shared, PermissionsExt::from_mode(0o777)))
        .unwrap();
    let mut container = shell("sleep 1000");
    container["volumeMounts"] =
        json!(["data", "secret", "node"].map(|name| json!({"name": name, "mountPath": format!("/{name}")})));
    let volumes = json!([
        {"name": "data", "emptyDir": {}}, {"name": "node", "hostPath": {"path": shared}},
        {"name": "secret", "projected": {"sources": [{"serviceAccountToken": {"path": "token"}}]}},
    ]);
    let cases = [
        ("named", json!({"level": "s0:c1,c2"})),
        ("one", json!({"role": "system_r"})),
        ("two", json!({"role": "system_r"})),
    ];
    let mut levels = Vec::new();
    for (uid, options) in &cases {
        let spec =
            json!({"securityContext": {"seLinuxOptions": options}, "containers": [container], "volumes": volumes});
        fixture.assign(&pod(uid, &spec)).await;
        let (process, mut files) = labels(&fixture, uid).await;
        let level = process.strip_prefix("system_u:system_r:container_t:").unwrap_or_else(|| panic!("{process}"));
        let pod_label = format!("system_u:object_r:container_file_t:{level}");
        assert_ne!(files.pop().unwrap(), pod_label, "a hostPath volume is not relabeled");
        assert!(files.iter().all(|file| *file == pod_label), "{files:?}");
        let (output, exit_code) =
            exec(&fixture, uid, "cat /secret/token >/data/copy && touch /own && cat /proc/self/attr/current").await;
        assert_eq!((output.trim_end_matches(['\0', '\n']), exit_code), (process.as_str(), Some(0)));
        if std::fs::read_to_string("/sys/fs/selinux/enforce").unwrap() == "1" {
            assert_eq!(exec(&fixture, uid, "touch /node/file").await.1, Some(1));
        } else {
            skip::because("SELinux in enforcing mode");
        }
        levels.push(level.to_owned());
    }
    assert!(levels[0] == "s0:c1,c2" && levels[1] != levels[2], "{levels:?}");
    fixture.set_assigned_pods(&[]).await;
    for (uid, _) in cases {
        fixture.until_removed(uid).await;
    }
    machine.end(fixture).await;
}
