//! Tests the saved CNI connections, with a script as the plugin.

use std::os::unix::fs::symlink;

use k8s_openapi::api::core::v1::PodSpec;
use tempfile::TempDir;

use super::*;

/// Fake plugins `first` and `last`, which log their invocations.
struct FakePlugins(TempDir);

impl FakePlugins {
    fn new() -> FakePlugins {
        let directory = tempfile::tempdir().unwrap();
        let plugin = Path::new(env!("CARGO_MANIFEST_DIR")).join("src/cni/testdata/plugin");
        ["first", "last"].iter().for_each(|name| symlink(&plugin, directory.path().join(name)).unwrap());
        FakePlugins(directory)
    }

    fn connection(&self, netns: &Path) -> Connection {
        let file = r#"{"name": "pods", "cniVersion": "1.0.0", "plugins": [{"type": "first"}, {"type": "last"}]}"#;
        let pod = NewPod { uid: "u1", namespace: "shop", name: "web", spec: &PodSpec::default() };
        Connection::new(PluginNetwork::read(file).unwrap(), self.0.path(), pod, netns)
    }

    fn log(&self, plugin_name: &str) -> String {
        let log = std::fs::read_to_string(self.0.path().join(format!("{plugin_name}.log"))).unwrap();
        log.replace(&self.0.path().display().to_string(), "")
    }

    fn input(&self, plugin_name: &str) -> Value {
        serde_json::from_slice(&std::fs::read(self.0.path().join(format!("{plugin_name}.input"))).unwrap()).unwrap()
    }
}

#[tokio::test]
async fn connect_is_idempotent_and_disconnect_can_be_retried() {
    let (plugins, data) = (FakePlugins::new(), tempfile::tempdir().unwrap());
    let netns = plugins.0.path().join("net");
    std::fs::write(&netns, "").unwrap();
    let connections = Connections::load(data.path()).unwrap();
    let result = connections.connect("u1", plugins.connection(&netns)).await.unwrap();
    assert_eq!(plugins.input("last")["prevResult"], result);
    assert_eq!(connections.connect("u1", plugins.connection(&netns)).await.unwrap(), result);
    assert_eq!(plugins.log("first"), "ADD u1 /net eth0\nCHECK u1 /net eth0\n");

    // Simulate an agent restart.
    let connections = Connections::load(data.path()).unwrap();
    assert_eq!(connections.connected("u1").unwrap().addresses.first.to_string(), "10.9.0.5");
    std::fs::remove_file(&netns).unwrap();
    let fails = plugins.0.path().join("first.fails");
    std::fs::write(&fails, "").unwrap();
    let error = connections.disconnect("u1").await.unwrap_err().to_string();
    assert_eq!(error, "the CNI plugin first failed to DEL: try later");
    assert_eq!(connections.uids(), ["u1"]);
    std::fs::remove_file(&fails).unwrap();
    connections.disconnect("u1").await.unwrap();
    assert!(connections.uids().is_empty());
    assert_eq!(plugins.input("first")["prevResult"], result);
    assert!(
        plugins.log("last").ends_with("DEL u1 gone eth0\nDEL u1 gone eth0\n"),
        "DEL runs the plugins in reverse order"
    );
}

#[tokio::test]
async fn failed_add_is_rolled_back_and_orphans_are_disconnected() {
    let (plugins, data) = (FakePlugins::new(), tempfile::tempdir().unwrap());
    let fails = plugins.0.path().join("last.fails");
    std::fs::write(&fails, "").unwrap();
    let connections = Connections::load(data.path()).unwrap();
    let connection = || plugins.connection(Path::new("/nonexistent"));
    assert!(connections.connect("u1", connection()).await.is_err());
    std::fs::remove_file(&fails).unwrap();
    connections.connect("u1", connection()).await.unwrap();
    assert_eq!(plugins.log("first"), "ADD u1 gone eth0\nDEL u1 gone eth0\nADD u1 gone eth0\n");
    connections.mark_orphans(&BTreeSet::from(["u1"]));
    connections.disconnect_orphans().await;
    assert_eq!(connections.uids(), ["u1"]);
    connections.mark_orphans(&BTreeSet::new());
    connections.disconnect_orphans().await;
    assert!(connections.uids().is_empty());
}
