//! Tests device plugin registration and device allocation.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use k8s_openapi::api::core::v1::{Container, PodSpec};
use prost::Message;
use serde_json::json;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{UnixListener, UnixStream};
use xebec_node_host::clock::now;

use super::fake::{FakePlugin, RESOURCE, RegistrationTask, wait_for_amounts};
use super::{ALLOCATION_TIMEOUT, Devices, clear};
use crate::config::AgentConfig;

fn config(data_dir: &std::path::Path) -> AgentConfig {
    AgentConfig { data_dir: data_dir.to_owned(), ..AgentConfig::default() }
}

fn container() -> Container {
    serde_json::from_value(json!({"name": "main", "resources": {"limits": {RESOURCE: "1"}}})).unwrap()
}

#[tokio::test]
async fn device_capacity_tracks_plugin_health_and_restarts() {
    let directory = tempfile::tempdir().unwrap();
    let (config, devices) = (config(directory.path()), Arc::<Devices>::default());
    let registration = RegistrationTask::start(&config, &devices);
    let plugin = FakePlugin::new(directory.path(), &["0", "1"]);
    let running = plugin.start().await;
    wait_for_amounts(&devices, 2, 2).await;
    plugin.set_healthy("0", false);
    wait_for_amounts(&devices, 2, 1).await;
    drop(running);
    wait_for_amounts(&devices, 2, 0).await;
    let _running = plugin.start().await;
    wait_for_amounts(&devices, 2, 1).await;
    registration.shutdown().await;

    let devices = Arc::<Devices>::default();
    let registration = RegistrationTask::start(&config, &devices);
    wait_for_amounts(&devices, 0, 0).await;
    let shortage =
        devices.allocate_for_container("u", &PodSpec::default(), &container()).await.unwrap_err().to_string();
    assert_eq!(shortage, "no device plugin for example.com/gpu is currently registered on this node");
    assert!(devices.timed_out(now()).is_empty());
    assert_eq!(devices.timed_out(now().after(ALLOCATION_TIMEOUT * 2)), BTreeMap::from([("u".to_owned(), shortage)]));
    assert!(devices.timed_out(now().after(ALLOCATION_TIMEOUT * 2)).is_empty(), "a pod is reported only once");
    registration.shutdown().await;
    clear(directory.path()).unwrap();
    assert!(!directory.path().join("kubelet/device-plugins").exists());
}

#[tokio::test]
async fn sockets_of_another_running_kubelet_are_not_removed() {
    let directory = tempfile::tempdir().unwrap();
    let plugins = directory.path().join("kubelet/device-plugins");
    std::fs::create_dir_all(&plugins).unwrap();
    let sockets = ["kubelet.sock", "gpu.sock"].map(|name| plugins.join(name));
    let _listening = sockets.each_ref().map(|path| UnixListener::bind(path).unwrap());
    RegistrationTask::start(&config(directory.path()), &Arc::default()).shutdown().await;
    clear(directory.path()).unwrap();
    assert_eq!(sockets.map(|path| path.exists()), [true; 2]);
}

/// Builds an HTTP/2 frame.
fn frame(kind: u8, flags: u8, stream: u8, payload: &[u8]) -> Vec<u8> {
    let length = u8::try_from(payload.len()).unwrap();
    [[0, 0, length, kind, flags, 0, 0, 0, stream].as_slice(), payload].concat()
}

/// Encodes an HPACK header field. `name` is an index into the static table.
fn header(name: u8, value: &str) -> Vec<u8> {
    [[0x40 | name, u8::try_from(value.len()).unwrap()].as_slice(), value.as_bytes()].concat()
}

#[tokio::test]
async fn registration_from_a_go_grpc_client_is_accepted() {
    let directory = tempfile::tempdir().unwrap();
    let devices = Arc::<Devices>::default();
    let registration = RegistrationTask::start(&config(directory.path()), &devices);
    let plugin = FakePlugin::new(directory.path(), &["0"]);
    let _running = plugin.serve().await;
    let headers = [
        vec![0x83, 0x86], // POST, http
        header(4, "/v1beta1.Registration/Register"),
        header(1, "/var/lib/kubelet/device-plugins/kubelet.sock"),
        header(31, "application/grpc"),
    ];
    let message = plugin.register_request().encode_to_vec();
    let length = u32::try_from(message.len()).unwrap().to_be_bytes();
    let frames = [
        b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".to_vec(),
        frame(4, 0, 0, &[]),
        frame(1, 4, 1, &headers.concat()),
        frame(0, 1, 1, &[[0].as_slice(), length.as_slice(), message.as_slice()].concat()),
    ];
    let mut agent = UnixStream::connect(plugin.agent_socket()).await.unwrap();
    agent.write_all(&frames.concat()).await.unwrap();
    tokio::time::timeout(Duration::from_secs(60), wait_for_data_frame(&mut agent))
        .await
        .expect("the agent responds in time");
    wait_for_amounts(&devices, 1, 1).await;
    registration.shutdown().await;
}

/// Reads HTTP/2 frames until a DATA frame arrives.
async fn wait_for_data_frame(agent: &mut UnixStream) {
    loop {
        let mut frame = [0; 9];
        agent.read_exact(&mut frame).await.unwrap();
        match frame[3] {
            0 => return,
            3 | 7 => panic!("the request was rejected"),
            _ => {}
        }
        let mut payload = vec![0; usize::from(frame[1]) * 256 + usize::from(frame[2])];
        agent.read_exact(&mut payload).await.unwrap();
    }
}
