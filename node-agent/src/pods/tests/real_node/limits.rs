//! Tests a node with large system reservations: the limits that pods get, and which pods are evicted under pressure.

use k8s_openapi::api::core::v1::Pod;
use tokio_util::sync::CancellationToken;
use xebec_node_plan::pod::observed::Observed;
use xebec_node_plan::resources::eviction::policy::{EvictionOptions, EvictionPolicy};
use xebec_node_plan::resources::eviction::thresholds::Signal;
use xebec_test_support::skip;

use super::super::fakes::FakeTokenIssuer;
use super::*;
use crate::agent::subsystems;
use crate::config::AgentConfig;

const KEEP_RUNNING: &str = "trap exit TERM; sleep 1000 & wait";

async fn fixture_with(machine: &Machine, change: impl FnOnce(&mut AgentConfig)) -> NodeFixture {
    let mut config = NodeFixture::config(machine.directory.path(), &machine.cgroup);
    change(&mut config);
    NodeFixture::open_with_config(config, machine.runtime.clone(), Arc::new(FakeTokenIssuer)).await
}

async fn end(machine: Machine, fixture: NodeFixture, uids: &[&str]) {
    fixture.set_assigned_pods(&[]).await;
    for uid in uids {
        fixture.until_removed(uid).await;
    }
    machine.end(fixture).await;
}

/// Returns a pod that writes this many MiB to a volume and keeps running.
fn writer(name: &str, mebibytes: u32, empty_dir: &serde_json::Value, resources: &serde_json::Value) -> Pod {
    let mut container = shell(&format!("dd if=/dev/zero of=/v/file bs=1M count={mebibytes}; {KEEP_RUNNING}"));
    container["volumeMounts"] = json!([{"name": "v", "mountPath": "/v"}]);
    container["resources"] = resources.clone();
    pod(name, &json!({"containers": [container], "volumes": [{"name": "v", "emptyDir": empty_dir}]}))
}

#[tokio::test(flavor = "multi_thread")]
async fn real_pods_that_use_too_much_are_evicted_and_those_within_their_requests_are_not() {
    let Some(machine) = Machine::start("pressure").await else { return };
    let total_memory = crate::linux::system::memory_capacity().unwrap().all;
    let mut fixture = fixture_with(&machine, |config| {
        let hard = "memory.available<128Mi,nodefs.available<0,nodefs.inodesFree<0,pid.available<0";
        config.eviction = EvictionPolicy::read(&EvictionOptions { hard, ..EvictionOptions::default() }).unwrap();
        config.reserved.memory_bytes = i64::try_from(total_memory - (256 << 20)).unwrap();
    })
    .await;
    let (memory, none) = (json!({"medium": "Memory"}), json!({}));
    fixture.assign(&writer("modest", 80, &memory, &json!({"requests": {"memory": "100Mi"}}))).await;
    fixture.assign(&writer("greedy", 70, &memory, &none)).await;
    fixture.assign(&writer("wordy", 2, &json!({"sizeLimit": "1Mi"}), &none)).await;
    let images = subsystems::image_gc(&fixture.node, fixture.pods.clone());
    let (evictor, stop) = (subsystems::evictor(&fixture.node, fixture.pods.clone(), images), CancellationToken::new());
    let pressures = evictor.pressures();
    tokio::spawn(evictor.run(stop.clone()));
    for (uid, message) in [("greedy", "The node was low on resource: memory."), ("wordy", "Usage of EmptyDir volume")] {
        fixture.until(uid, "it is evicted", |observed| observed.eviction.is_some() && !observed.any_running()).await;
        let status = fixture.status(uid);
        assert_eq!((status.phase.as_deref(), status.reason.as_deref()), (Some("Failed"), Some("Evicted")));
        assert!(status.message.as_ref().unwrap().starts_with(message), "{:?}", status.message);
    }
    stop.cancel();
    assert!(pressures.borrow().any_of(&[Signal::PodMemory]));
    assert!(fixture.pods.view("modest").unwrap().observed.borrow().any_running());
    end(machine, fixture, &["modest", "greedy", "wordy"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn real_pod_pid_limit_is_enforced() {
    let Some(machine) = Machine::start("pids").await else { return };
    let mut fixture = fixture_with(&machine, |config| config.pod_max_pids = Some(20)).await;
    let forks = shell("for i in $(seq 40); do sleep 1000 & echo $i; done");
    fixture.assign(&pod("forks", &json!({"restartPolicy": "Never", "containers": [forks]}))).await;
    fixture.until("forks", "it has exited", |observed| observed.container("main").exit().is_some()).await;
    let output = logs(&fixture, "forks", LogStream::default()).await;
    assert!(output.contains("can't fork") && output.contains("19\n") && !output.contains("20\n"), "{output}");
    end(machine, fixture, &["forks"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn real_guaranteed_container_gets_an_exclusive_cpu() {
    if std::thread::available_parallelism().unwrap().get() < 2 {
        return skip::because("a second CPU");
    }
    let Some(machine) = Machine::start("cpus").await else { return };
    let mut fixture = fixture_with(&machine, |config| config.whole_cpus = true).await;
    let mut exclusive = shell(KEEP_RUNNING);
    exclusive["resources"] =
        json!({"limits": {"cpu": "1", "memory": "32Mi"}, "requests": {"cpu": "1", "memory": "32Mi"}});
    let mut allowed = Vec::new();
    for (uid, container) in [("own", exclusive), ("other", shell(KEEP_RUNNING))] {
        fixture.assign(&pod(uid, &json!({"containers": [container]}))).await;
        fixture.until(uid, "it runs", Observed::any_running).await;
        let mask = exec(&fixture, uid, "sed -n 's/^Cpus_allowed:[[:blank:]]*//p' /proc/1/status").await.0;
        allowed.push(u128::from_str_radix(mask.trim().rsplit(',').next().unwrap(), 16).unwrap());
    }
    assert_eq!((allowed[0].count_ones(), allowed[0] & allowed[1]), (1, 0), "{allowed:x?}");
    end(machine, fixture, &["own", "other"]).await;
}
