//! Runs a master in a separate process, so that its memory can be measured apart from that of the flooding clients.

use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;

use rustls::ClientConfig;
use tokio::io::AsyncReadExt;
use tokio::net::TcpStream;
use tokio::process::{Child, Command};
use tokio_rustls::client::TlsStream;
use xebec_control_plane::server::Master;
use xebec_proto::dial::Endpoint;

use crate::contract::clients::Rest;
use crate::support::{
    anonymous_tls_from_kubeconfig, eventually, from_kubeconfig, init_config, ready, tls_from_kubeconfig,
};

const DATA_DIR_ENV: &str = "XEBEC_TEST_VICTIM";

/// The entry point of the child process.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "run by the flood tests as a separate process"]
async fn run_flood_target_master() {
    let Some(dir) = std::env::var_os(DATA_DIR_ENV) else { return };
    let master = Master::start(init_config(Path::new(&dir), "m1")).await.unwrap();
    ready(&master).await;
    std::fs::write(Path::new(&dir).join("kubeconfig"), master.admin_kubeconfig().to_str().unwrap()).unwrap();
    // Standard input closes when the parent process exits, however it exits.
    tokio::io::stdin().read_to_end(&mut Vec::new()).await.unwrap();
    master.shutdown().await;
}

/// A master running in a child process.
pub(super) struct Victim {
    process: Child,
    _dir: tempfile::TempDir,
    pub(super) endpoint: Endpoint,
    pub(super) admin: Arc<ClientConfig>,
    pub(super) anonymous: Arc<ClientConfig>,
}

impl Victim {
    pub(super) async fn start() -> Victim {
        let dir = tempfile::tempdir().unwrap();
        let process = Command::new(std::env::current_exe().unwrap())
            .args(["--ignored", "--exact", "floods::victim::run_flood_target_master"])
            .env(DATA_DIR_ENV, dir.path())
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .kill_on_drop(true)
            .spawn()
            .unwrap();
        let written = dir.path().join("kubeconfig");
        let kubeconfig = async || std::fs::read_to_string(&written).ok().filter(|path| !path.is_empty());
        let kubeconfig = PathBuf::from(eventually("the master's child process to start", kubeconfig).await);
        let server = from_kubeconfig(&kubeconfig, "server:");
        Victim {
            process,
            _dir: dir,
            endpoint: server.trim_matches('"').parse().unwrap(),
            admin: tls_from_kubeconfig(&kubeconfig),
            anonymous: anonymous_tls_from_kubeconfig(&kubeconfig),
        }
    }

    /// Opens a TLS connection without sending a request. Returns `None` if the connection is refused or times out.
    pub(super) async fn connect(&self, tls: &Arc<ClientConfig>) -> Option<TlsStream<TcpStream>> {
        let tcp = TcpStream::connect(self.endpoint.to_string()).await.ok()?;
        let name = rustls::pki_types::ServerName::try_from(self.endpoint.host().to_owned()).unwrap();
        let handshake = tokio_rustls::TlsConnector::from(tls.clone()).connect(name, tcp);
        tokio::time::timeout(Duration::from_secs(10), handshake).await.ok()?.ok()
    }

    /// Returns a REST client authenticated as the admin.
    pub(super) async fn rest(&self) -> Rest {
        Rest::connect(&self.endpoint.to_string(), self.admin.clone()).await
    }

    /// Returns the resident set size in bytes.
    pub(super) fn resident_bytes(&self) -> u64 {
        let status = std::fs::read_to_string(format!("/proc/{}/status", self.process.id().unwrap())).unwrap();
        let line = status.lines().find(|line| line.starts_with("VmRSS:")).unwrap();
        line.split_whitespace().nth(1).unwrap().parse::<u64>().unwrap() * 1024
    }

    /// Shuts the master down gracefully.
    pub(super) async fn stop(mut self) {
        drop(self.process.stdin.take());
        let exited = tokio::time::timeout(Duration::from_secs(20), self.process.wait()).await;
        assert!(exited.expect("the master exits in time").unwrap().success());
    }
}
