//! Tests mount propagation between the node and containers that share a host directory.

use xebec_node_plan::pod::observed::Observed;

use super::*;

/// Containers by their `mountPropagation`, and the mounts that each finally sees. The node mounts `early` before they
/// start and `late` afterwards; each container mounts a directory with its own name.
const SEEN: [(&str, Option<&str>, &str); 4] = [
    ("both", Some("Bidirectional"), "both early late"),
    ("follows", Some("HostToContainer"), "both early follows late"),
    ("none", Some("None"), "early none"),
    ("unsaid", None, "early unsaid"),
];
const SEEN_BY_NODE: &str = "both early late";

/// Mounts a tmpfs on the node, with a file that contains its name.
fn mount_on_node(shared: &Path, name: &str) {
    let mount_point = shared.join(name);
    mount_disk(&mount_point, "1m", MsFlags::empty());
    std::fs::write(mount_point.join("name"), format!("{name}\n")).unwrap();
}

fn container((name, propagation, _): (&str, Option<&str>, &str)) -> serde_json::Value {
    let mut mounted = json!({"name": "shared", "mountPath": "/shared"});
    if let Some(propagation) = propagation {
        mounted["mountPropagation"] = json!(propagation);
    }
    let mut container = shell("sleep 1000");
    container["name"] = json!(name);
    container["securityContext"] = json!({"privileged": true});
    container["volumeMounts"] = json!([mounted]);
    container
}

async fn exec_in(fixture: &NodeFixture, container: &str, script: &str) -> String {
    let command = ["sh", "-c", script].map(str::to_owned).to_vec();
    let request = open("mounts", Kind::Exec(ExecStream { command, stdin: false, tty: false }));
    let (_input, frames) = fixture.stream(OpenStream { container: container.into(), ..request });
    collect(frames).await.0.split_whitespace().collect::<Vec<_>>().join(" ")
}

#[tokio::test(flavor = "multi_thread")]
async fn real_mounts_propagate_according_to_mount_propagation() {
    let Some(machine) = Machine::start("propagation").await else { return };
    let mut fixture = machine.fixture().await;
    let shared = machine.directory.path().join("shared");
    std::fs::create_dir(&shared).unwrap();
    mount_disk(&shared, "1m", MsFlags::empty());
    // systemd makes all of the node's mounts shared too.
    mount(None::<&str>, &shared, None::<&str>, MsFlags::MS_SHARED, None::<&str>).unwrap();
    let names = SEEN.iter().map(|(name, ..)| *name);
    names.clone().chain(["early", "late"]).for_each(|name| std::fs::create_dir(shared.join(name)).unwrap());

    mount_on_node(&shared, "early");
    let volumes = json!([{"name": "shared", "hostPath": {"path": shared, "type": "Directory"}}]);
    let spec = json!({"containers": SEEN.map(container), "volumes": volumes});
    fixture.assign(&pod("mounts", &spec)).await;
    let all_run = |observed: &Observed| SEEN.iter().all(|(name, ..)| observed.container(name).running().is_some());
    fixture.until("mounts", "all containers run", all_run).await;
    mount_on_node(&shared, "late");
    for name in names {
        let script = format!("mount -t tmpfs {name} /shared/{name} && echo {name} > /shared/{name}/name");
        assert_eq!(exec_in(&fixture, name, &script).await, "", "{name} can mount");
    }

    for (name, _, seen) in SEEN {
        assert_eq!(exec_in(&fixture, name, "cat /shared/*/name").await, seen, "{name}");
    }
    let mut on_node: Vec<String> = std::fs::read_dir(&shared)
        .unwrap()
        .flatten()
        .filter_map(|mount_point| std::fs::read_to_string(mount_point.path().join("name")).ok())
        .map(|name| name.trim().to_owned())
        .collect();
    on_node.sort();
    assert_eq!(on_node.join(" "), SEEN_BY_NODE);
    fixture.remove("mounts").await;
    fixture.until_removed("mounts").await;
    machine.end(fixture).await;
}
