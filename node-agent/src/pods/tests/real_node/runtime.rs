//! Tests the runtime with many container records, and with large images.

use std::time::Instant;

use containerd_client::services::v1::container::Runtime as RuntimeName;
use containerd_client::services::v1::containers_client::ContainersClient;
use containerd_client::services::v1::{Container, CreateContainerRequest};
use containerd_client::tonic::{Request, metadata::MetadataValue};
use prost_types::Any;
use sha2::{Digest, Sha256};

use super::*;
use crate::image_format::ImageArchive;

#[tokio::test(flavor = "multi_thread")]
async fn real_containers_are_listed_however_many_there_are() {
    let Some(machine) = Machine::start("records").await else { return };
    let channel = containerd_client::connect(machine.supervisor.address()).await.unwrap();
    let mut client = ContainersClient::new(channel);
    // Together more than fits in one response.
    let spec = Any { type_url: "test".into(), value: vec![b' '; 400_000] };
    for number in 0..50 {
        let runtime = Some(RuntimeName { name: "io.containerd.runc.v2".into(), options: None });
        let container =
            Container { id: format!("c{number}"), runtime, spec: Some(spec.clone()), ..Container::default() };
        let mut request = Request::new(CreateContainerRequest { container: Some(container) });
        request.metadata_mut().insert("containerd-namespace", MetadataValue::from_static("xebec"));
        client.create(request).await.unwrap();
    }
    let listed = machine.runtime.list().await.unwrap();
    assert_eq!(listed.len(), 50);
    for container in listed {
        machine.runtime.delete(&container.id).await.unwrap();
    }
    let fixture = machine.fixture().await;
    machine.end(fixture).await;
}

/// Returns a process's user and system time, in hundredths of a second.
fn ticks(pid: &str) -> u64 {
    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).unwrap();
    let fields: Vec<&str> = stat.rsplit(')').next().unwrap().split_whitespace().collect();
    fields[11].parse::<u64>().unwrap() + fields[12].parse::<u64>().unwrap()
}

/// Returns a layer of incompressible files.
pub(super) fn layer(mebibytes: usize) -> Vec<u8> {
    let (mut tar, mut state) = (tar::Builder::new(Vec::new()), 1_u64);
    for number in 0..mebibytes * 10 {
        let mut next = || {
            state ^= state << 13;
            state ^= state >> 7;
            state ^= state << 17;
            state.to_le_bytes()
        };
        let bytes: Vec<u8> = (0..13_107).flat_map(|_| next()).collect();
        let mut header = tar::Header::new_gnu();
        header.set_size(bytes.len() as u64);
        header.set_mode(0o644);
        tar.append_data(&mut header, format!("data/{}/{number}", number % 50), bytes.as_slice()).unwrap();
    }
    tar.into_inner().unwrap()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "benchmark"]
async fn real_import_of_a_large_image() {
    let Some(machine) = Machine::start("import").await else { return };
    let layer = layer(200);
    let hashing = Instant::now();
    let digest: String = Sha256::digest(&layer).iter().map(|byte| format!("{byte:02x}")).collect();
    println!("hashing it once takes {:.1?}", hashing.elapsed());
    let config = json!({"architecture": "amd64", "os": "linux", "config": {},
        "rootfs": {"type": "layers", "diff_ids": [format!("sha256:{digest}")]}});
    let manifest = json!([{"Config": "config.json", "RepoTags": ["large:1"], "Layers": ["layer.tar"]}]);
    let mut tar = tar::Builder::new(Vec::new());
    for (name, bytes) in [
        ("config.json", config.to_string().into_bytes()),
        ("layer.tar", layer),
        ("manifest.json", manifest.to_string().into_bytes()),
    ] {
        let mut header = tar::Header::new_gnu();
        header.set_size(bytes.len() as u64);
        header.set_mode(0o644);
        tar.append_data(&mut header, name, bytes.as_slice()).unwrap();
    }
    let path = machine.directory.path().join("large.tar");
    std::fs::write(&path, tar.into_inner().unwrap()).unwrap();
    let containerd = std::fs::read_to_string(Layout::new(machine.directory.path()).containerd().join("pid")).unwrap();
    let (start, agent_ticks, containerd_ticks) = (Instant::now(), ticks("self"), ticks(&containerd));
    let archive = ImageArchive::open(&path, machine.directory.path()).unwrap();
    let opened = start.elapsed();
    machine.runtime.import(&archive).await.unwrap();
    println!(
        "200 MiB: indexed after {opened:.1?}, imported after {:.1?}; CPU time: agent {} ms, containerd {} ms",
        start.elapsed(),
        (ticks("self") - agent_ticks) * 10,
        (ticks(&containerd) - containerd_ticks) * 10,
    );
    let fixture = machine.fixture().await;
    machine.end(fixture).await;
}
