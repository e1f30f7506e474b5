//! Runs the standby on a thread, with the test acting as its agents. The cluster scenarios run it as a process.

use std::io::{ErrorKind, Read};
use std::net::Ipv4Addr;
use std::os::unix::fs::OpenOptionsExt;
use std::time::Duration;

use hickory_proto::op::ResponseCode;
use hickory_proto::rr::RecordType;
use tokio::net::{TcpListener, UnixStream};
use tokio::task::JoinHandle;
use xebec_node_plan::network::dns::Names;

use super::owner::configure;
use super::process::stand_by;
use super::sockets::Sockets;
use super::*;
use crate::dns::tests::{add_test_services, resolve};

const SERVICE_NAME: &str = "till.shop.svc.cluster.local.";

struct Node {
    settings: Settings,
    /// Bound but not listening, until a test makes it listen.
    agent_port: tokio::net::TcpSocket,
    _directory: tempfile::TempDir,
}

impl Node {
    fn new() -> Node {
        let (data, mut names) = (tempfile::tempdir().unwrap(), Names::default());
        add_test_services(&mut names);
        std::fs::write(data.path().join("names.json"), serde_json::to_vec(&names).unwrap()).unwrap();
        std::fs::write(data.path().join("resolv.conf"), "").unwrap();
        std::fs::create_dir(directory(data.path())).unwrap();
        let agent_port = tokio::net::TcpSocket::new_v4().unwrap();
        agent_port.bind((Ipv4Addr::LOCALHOST, 0).into()).unwrap();
        let settings = Settings {
            data_dir: data.path().to_owned(),
            domain: "cluster.local".into(),
            pods: "10.42.0.0/16".parse().unwrap(),
            services: "10.43.0.0/16".parse().unwrap(),
            resolv_conf: Some(data.path().join("resolv.conf")),
            agent_port: agent_port.local_addr().unwrap(),
        };
        Node { settings, agent_port, _directory: data }
    }

    /// Starts a standby. Dropping the returned stream simulates a killed agent.
    async fn start_standby(&self, sockets: Vec<Sockets>) -> (UnixStream, JoinHandle<()>) {
        let (mut control, standby_end) = UnixStream::pair().unwrap();
        let standby_end = standby_end.into_std().unwrap();
        standby_end.set_nonblocking(false).unwrap();
        let standby =
            tokio::task::spawn_blocking(move || stand_by(&standby_end, |_, _| Box::pin(async {}), || true).unwrap());
        configure(&mut control, &self.settings, &sockets).await.unwrap();
        (control, standby)
    }

    /// Returns the address at which the standby answers.
    async fn kill_first_agent(&self) -> (SocketAddr, JoinHandle<()>) {
        let sockets = Sockets::bind((Ipv4Addr::LOCALHOST, 0).into()).await.unwrap();
        (sockets.address, self.start_standby(vec![sockets]).await.1)
    }
}

async fn response_code(server: SocketAddr, name: &str) -> ResponseCode {
    resolve(server, name, RecordType::A).await.response_code
}

async fn wait_for_exit(standby: JoinHandle<()>) {
    tokio::time::timeout(Duration::from_secs(60), standby).await.expect("the standby exits").unwrap();
}

#[tokio::test]
async fn the_standby_answers_for_a_killed_agent_and_passes_its_sockets_to_the_next() {
    let node = Node::new();
    let (server, first) = node.kill_first_agent().await;
    assert_eq!(response_code(server, SERVICE_NAME).await, ResponseCode::NoError);
    assert_eq!(response_code(server, "new.shop.svc.cluster.local.").await, ResponseCode::ServFail);
    let inherited = InheritedSockets::take(&node.settings.data_dir).await;
    let (agent, second) = node.start_standby(inherited.sockets).await;
    wait_for_exit(first).await;
    drop(agent);
    assert_eq!(response_code(server, SERVICE_NAME).await, ResponseCode::NoError);
    std::fs::remove_dir_all(directory(&node.settings.data_dir)).unwrap();
    wait_for_exit(second).await;
}

#[tokio::test]
async fn the_standby_holds_the_lease_on_the_standby_nftables_tables() {
    let node = Node::new();
    let (server, standby) = node.kill_first_agent().await;
    assert_eq!(response_code(server, SERVICE_NAME).await, ResponseCode::NoError);
    let path = node.settings.data_dir.join("nft/xebec-standby");
    let mut input = std::fs::File::options().read(true).custom_flags(libc::O_NONBLOCK).open(path).unwrap();
    assert_eq!(input.read(&mut [0]).map_err(|error| error.kind()), Err(ErrorKind::WouldBlock));
    std::fs::remove_dir_all(directory(&node.settings.data_dir)).unwrap();
    wait_for_exit(standby).await;
}

#[tokio::test]
async fn the_standby_frees_the_port_for_an_agent_of_an_older_version() {
    let node = Node::new();
    let (server, standby) = node.kill_first_agent().await;
    assert_eq!(response_code(server, SERVICE_NAME).await, ResponseCode::NoError);
    let _older_agent: TcpListener = node.agent_port.listen(16).unwrap();
    wait_for_exit(standby).await;
}

#[tokio::test]
async fn the_standby_answers_for_a_frozen_agent() {
    let node = Node::new();
    let sockets = Sockets::bind((Ipv4Addr::LOCALHOST, 0).into()).await.unwrap();
    let server = sockets.address;
    let (silent_agent, standby) = node.start_standby(vec![sockets]).await;
    assert_eq!(response_code(server, SERVICE_NAME).await, ResponseCode::NoError);
    drop(silent_agent);
    assert_eq!(response_code(server, SERVICE_NAME).await, ResponseCode::NoError);
    std::fs::remove_dir_all(directory(&node.settings.data_dir)).unwrap();
    wait_for_exit(standby).await;
}
