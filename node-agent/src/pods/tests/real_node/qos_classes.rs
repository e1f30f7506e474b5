//! Tests the cgroups of pods by QoS class.

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn real_pods_are_weighted_by_qos_class_and_cgroups_of_an_older_agent_are_retained() {
    let Some(machine) = Machine::start("classes").await else { return };
    let mut fixture = machine.fixture().await;
    let root = Path::new("/sys/fs/cgroup");
    let hierarchy = if root.join("cgroup.controllers").exists() { root.to_owned() } else { root.join("cpu") };
    std::fs::create_dir_all(hierarchy.join(&machine.cgroup).join("podold")).unwrap();

    let (cpu_only, cpu_and_memory) = (json!({"cpu": "500m"}), json!({"cpu": "100m", "memory": "64Mi"}));
    let resources = [
        ("old", json!({})),
        ("free", json!({})),
        ("some", json!({"requests": cpu_only})),
        ("all", json!({"requests": cpu_and_memory, "limits": cpu_and_memory})),
    ];
    for (uid, resources) in &resources {
        let mut container = shell("sleep 1000");
        container["resources"] = resources.clone();
        fixture.assign(&pod(uid, &json!({"containers": [container]}))).await;
        fixture.until(uid, "it runs", |observed| observed.any_running()).await;
    }
    let cgroup_path = |path: &str| format!("/{}{path}", machine.cgroup);
    let cgroups = ["old", "free", "some", "all"].map(|uid| fixture.node.cgroups.pod(uid));
    assert_eq!(cgroups, ["/podold", "/besteffort/podfree", "/burstable/podsome", "/podall"].map(cgroup_path));
    let weight = |path: &str| read_cgroup_file(&cgroup_path(path), "cpu.weight", ("cpu", "cpu.shares"));
    assert!(["20", "512"].contains(&weight("/burstable").as_str()), "the burstable weight matches its pod's request");
    assert!(["1", "2"].contains(&weight("/besteffort").as_str()), "best-effort pods have the minimum weight");
    let memory = read_cgroup_file(&cgroup_path(""), "memory.max", ("memory", "memory.limit_in_bytes"));
    let usable = crate::node_info::usable(&fixture.node.config, fixture.node.size).memory_bytes;
    assert_eq!(memory, usable.to_string());

    fixture.close().await;
    let fixture = machine.fixture().await;
    assert_eq!(fixture.adopted, 4);
    for (uid, _) in &resources {
        assert!(fixture.node.cgroups.usage(&fixture.node.cgroups.pod(uid)).is_some(), "{uid} is still measured");
        fixture.remove(uid).await;
        fixture.until_removed(uid).await;
    }
    machine.end(fixture).await;
}
