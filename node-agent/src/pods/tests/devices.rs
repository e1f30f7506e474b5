//! Tests pods that use devices from a device plugin.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde_json::{Value, json};
use tokio_util::sync::CancellationToken;
use tonic::Request;
use xebec_node_plan::pod::observed::{ContainerPhase, Observed};
use xebec_node_plan::resources::numa::ReservedMemory;
use xebec_proto::pod_resources::pod_resources_lister_client::PodResourcesListerClient;
use xebec_proto::pod_resources::pod_resources_lister_server::PodResourcesLister;
use xebec_proto::pod_resources::{
    AllocatableRequest, ContainerDevices, ContainerMemory, ContainerResources, GetRequest, ListRequest, PodResources,
};

use super::fakes::FakeTokenIssuer;
use super::fixture::{NodeFixture, deleted, pod};
use crate::agent::subsystems;
use crate::config::AgentConfig;
use crate::containerd::ContainerOwner;
use crate::containerd::fake::FakeRuntime;
use crate::kubelet_api::pod_resources;
use crate::resources::devices::fake::{FakePlugin, RESOURCE, RegistrationTask, wait_for_amounts, wait_for_socket};
use crate::unix_socket::channel;

fn spec_with_gpus(count: u32) -> Value {
    let container = json!({"name": "a", "image": "busybox", "resources": {"limits": {RESOURCE: count.to_string()}}});
    json!({"hostNetwork": true, "hostIPC": true, "containers": [container]})
}

fn gpu(runtime: &FakeRuntime, uid: &str, attempt: u32) -> String {
    runtime.env(&ContainerOwner { pod_uid: uid.to_owned(), container: "a".to_owned(), attempt })["GPU"].clone()
}

#[tokio::test]
async fn device_assignments_are_exclusive_and_survive_restarts() {
    let directory = tempfile::tempdir().unwrap();
    let runtime = Arc::new(FakeRuntime::new(&["busybox"]));
    let plugin = FakePlugin::new(directory.path(), &["0", "1"]);
    let mut before = NodeFixture::open(directory.path(), "xebec-fake", runtime.clone()).await;
    let registration = RegistrationTask::start(&before.node.config, &before.node.devices);
    let running = plugin.start().await;
    wait_for_amounts(&before.node.devices, 2, 2).await;
    before.assign(&pod("p", &spec_with_gpus(1))).await;
    let first = before.until("p", "it runs", Observed::any_running).await;
    runtime.exit(first.container("a").running().unwrap().pid, 1);
    before.until("p", "it is restarted", |observed| observed.container("a").restart_count() == 1).await;
    assert_eq!(gpu(&runtime, "p", 1), "1");
    assert_eq!(plugin.log(), ["prefer among 0,1", "allocate 1", "prepare 1", "prepare 1"]);
    before.assign(&pod("q", &spec_with_gpus(2))).await;
    let is_waiting = |observed: &Observed| matches!(observed.container("a").phase, ContainerPhase::Waiting(Some(_)));
    before.until("q", "its container is waiting", is_waiting).await;
    let waiting = before.status("q").container_statuses.unwrap()[0].state.clone().unwrap().waiting.unwrap();
    let message = "example.com/gpu: 2 requested, 1 healthy and free on this node";
    assert_eq!(
        (waiting.reason.as_deref(), waiting.message.as_deref()),
        (Some("CreateContainerConfigError"), Some(message))
    );
    before.close().await;
    registration.shutdown().await;
    drop(running);

    let mut after = NodeFixture::open(directory.path(), "xebec-fake", runtime.clone()).await;
    let registration = RegistrationTask::start(&after.node.config, &after.node.devices);
    let _running = plugin.start().await;
    wait_for_amounts(&after.node.devices, 2, 2).await;
    after.assign(&pod("r", &spec_with_gpus(1))).await;
    after.until("r", "it runs", Observed::any_running).await;
    assert_eq!(gpu(&runtime, "r", 0), "0", "the other device is in use");
    after.assign(&deleted(&pod("p", &spec_with_gpus(1)), 30)).await;
    after.until("p", "it has stopped", |observed| observed.reported_terminated).await;
    after.assign(&pod("s", &spec_with_gpus(1))).await;
    after.until("s", "it runs", Observed::any_running).await;
    assert_eq!(gpu(&runtime, "s", 0), "1");
    after.close().await;
    registration.shutdown().await;
}

#[tokio::test]
async fn device_plugin_can_register_through_the_plugin_watcher() {
    let directory = tempfile::tempdir().unwrap();
    let mut fixture = NodeFixture::open(directory.path(), "xebec-fake", Arc::new(FakeRuntime::new(&["busybox"]))).await;
    let registration = RegistrationTask::start(&fixture.node.config, &fixture.node.devices);
    let plugin = FakePlugin::new(directory.path(), &["0"]);
    let running = plugin.announce();
    wait_for_amounts(&fixture.node.devices, 1, 1).await;
    fixture.assign(&pod("p", &spec_with_gpus(1))).await;
    fixture.until("p", "it runs", Observed::any_running).await;
    assert_eq!(plugin.log(), ["allocate 0", "prepare 0"]);
    drop(running);
    wait_for_amounts(&fixture.node.devices, 1, 0).await;
    let _running = plugin.announce();
    wait_for_amounts(&fixture.node.devices, 1, 1).await;
    fixture.close().await;
    registration.shutdown().await;
}

#[tokio::test]
async fn pod_resources_api_lists_assigned_devices() {
    let directory = tempfile::tempdir().unwrap();
    let runtime = Arc::new(FakeRuntime::new(&["busybox"]));
    let mut fixture = NodeFixture::open(directory.path(), "xebec-fake", runtime.clone()).await;
    let registration = RegistrationTask::start(&fixture.node.config, &fixture.node.devices);
    let plugin = FakePlugin::new(directory.path(), &["0", "1"]);
    let _running = plugin.start().await;
    wait_for_amounts(&fixture.node.devices, 2, 2).await;
    let stop = CancellationToken::new();
    let serving = tokio::spawn(pod_resources::serve(
        fixture.node.config.kubelet_dir(),
        subsystems::pod_resources_lister(&fixture.node, fixture.pods.clone()),
        stop.clone(),
    ));
    fixture.assign(&pod("p", &spec_with_gpus(1))).await;
    fixture.until("p", "it runs", Observed::any_running).await;

    let socket = directory.path().join("kubelet/pod-resources/kubelet.sock");
    wait_for_socket(&socket).await;
    let mut client = PodResourcesListerClient::new(channel(&socket));
    let device =
        |id: &str| ContainerDevices { resource: RESOURCE.to_owned(), ids: vec![id.to_owned()], topology: None };
    let a = ContainerResources { name: "a".to_owned(), devices: vec![device("1")], ..ContainerResources::default() };
    let expect = PodResources { name: "p".to_owned(), namespace: "shop".to_owned(), containers: vec![a] };
    let listed = client.list(ListRequest {}).await.unwrap().into_inner();
    assert_eq!(listed.pods, std::slice::from_ref(&expect));
    let request = |pod: &str| GetRequest { pod: pod.to_owned(), namespace: "shop".to_owned() };
    assert_eq!(client.get(request("p")).await.unwrap().into_inner().pod, Some(expect));
    assert_eq!(client.get(request("q")).await.unwrap_err().message(), "pod q in namespace shop not found");
    let allocatable = client.get_allocatable_resources(AllocatableRequest {}).await.unwrap().into_inner();
    assert_eq!(allocatable.devices, [device("0"), device("1")]);
    stop.cancel();
    serving.await.unwrap();
    fixture.close().await;
    registration.shutdown().await;
}

#[tokio::test]
async fn pod_resources_api_lists_pinned_memory() {
    let directory = tempfile::tempdir().unwrap();
    let numa_memory = Some(ReservedMemory::default());
    let config = AgentConfig { numa_memory, ..NodeFixture::config(directory.path(), "xebec-fake") };
    let runtime = Arc::new(FakeRuntime::new(&["busybox"]));
    let mut fixture = NodeFixture::open_with_config(config, runtime, Arc::new(FakeTokenIssuer)).await;
    let amounts = json!({"cpu": "10m", "memory": "16Mi"});
    let container = json!({"name": "a", "image": "busybox", "resources": {"requests": amounts, "limits": amounts}});
    let shared = json!({"name": "b", "image": "busybox"});
    fixture.assign(&pod("p", &json!({"hostNetwork": true, "hostIPC": true, "containers": [container]}))).await;
    fixture.assign(&pod("q", &json!({"hostNetwork": true, "hostIPC": true, "containers": [shared]}))).await;
    for uid in ["p", "q"] {
        fixture.until(uid, "its worker exists", |_| true).await;
    }
    let lister = subsystems::pod_resources_lister(&fixture.node, fixture.pods.clone());
    let listed = lister.describe_all().into_iter().flat_map(|pod| pod.containers);
    let memory = |memory: Vec<ContainerMemory>| {
        let entry = |entry: ContainerMemory| {
            (entry.memory_type, entry.size, entry.topology.map(|topology| topology.nodes.len()))
        };
        memory.into_iter().map(entry).collect::<Vec<_>>()
    };
    let found: BTreeMap<_, _> = listed.map(|container| (container.name, memory(container.memory))).collect();
    assert_eq!(found["a"], [("memory".to_owned(), 16 << 20, Some(1))], "the memory is on one NUMA node");
    assert!(found["b"].is_empty(), "a shared container has no pinned memory: {found:?}");
    let allocatable = lister.get_allocatable_resources(Request::new(AllocatableRequest {})).await.unwrap().into_inner();
    assert!(allocatable.memory.iter().any(|entry| entry.memory_type == "memory" && entry.size >= 16 << 20));
    fixture.close().await;
}

#[tokio::test]
async fn hung_plugin_blocks_only_its_own_pods() {
    let directory = tempfile::tempdir().unwrap();
    let runtime = Arc::new(FakeRuntime::new(&["busybox"]));
    let mut fixture = NodeFixture::open(directory.path(), "xebec-fake", runtime.clone()).await;
    let registration = RegistrationTask::start(&fixture.node.config, &fixture.node.devices);
    let plugin = FakePlugin::new(directory.path(), &["0"]);
    let _running = plugin.start().await;
    wait_for_amounts(&fixture.node.devices, 1, 1).await;
    plugin.set_hanging(true);
    fixture.assign(&pod("p", &spec_with_gpus(1))).await;
    plugin.wait_for_call("allocate 0").await;
    fixture.assign(&pod("q", &spec_with_gpus(0))).await;
    fixture.until("q", "it runs", Observed::any_running).await;
    plugin.set_hanging(false);
    fixture.until("p", "it runs", Observed::any_running).await;
    fixture.close().await;
    registration.shutdown().await;
}
