//! Runs `xebec dev` without a node, on request or where pods cannot run. It needs no privileges and no fixed port.
//!
//! Its master has a directory of its own, so it never opens a cluster with nodes: it would take them for lost, and delete
//! their pods.

use std::fs::{self, DirBuilder, File, TryLockError};
use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpListener};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail, ensure};
use tempfile::TempDir;
use xebec_control_plane::server::master_file::MasterFile;
use xebec_control_plane::server::{Master, ServerConfig};
use xebec_node_agent::AgentConfig;
use xebec_node_agent::node_info::host_check::Finding;

use crate::args::{DevArguments, RegistryArguments};
use crate::commands::machine::check::format_finding;
use crate::daemon::signals::Signals;
use crate::manifest::Manifest;
use crate::print::{self, Screen};

/// The master's directory in `--data-dir`, which is open and locked while it runs.
const MASTER_DIR: &str = "no-node";

/// Whether a process of `xebec dev` runs without a node. Its flags need not say so.
pub(super) fn is_mode_of(pid: u32) -> bool {
    let mut open_files = fs::read_dir(format!("/proc/{pid}/fd")).into_iter().flatten().flatten();
    open_files.any(|file| fs::read_link(file.path()).is_ok_and(|path| path.ends_with(MASTER_DIR)))
}

/// Prints why pods cannot run. Fails if `data_dir` has a cluster with a node, because that is the one the user expects.
pub(super) fn explain(findings: &[Finding], data_dir: &Path) -> Result<()> {
    let failures: Vec<String> = findings.iter().filter(|finding| finding.is_failure()).map(format_finding).collect();
    if failures.is_empty() {
        return Ok(());
    }
    print::note(&format!("Pods cannot run on this machine:\n{}", failures.join("\n")));
    ensure_has_no_node(data_dir)
}

fn ensure_has_no_node(data_dir: &Path) -> Result<()> {
    ensure!(
        !data_dir.join("server").exists(),
        "the cluster in {} has a node, and would delete its pods if it ran without it; for a separate cluster, run \
         `xebec dev --no-node` with another or no --data-dir",
        data_dir.display()
    );
    Ok(())
}

pub(super) async fn run(
    arguments: &DevArguments,
    namespace: Option<String>,
    manifests: &[Manifest],
    screen: &Screen,
    signals: Signals,
) -> Result<()> {
    let listen = super::listen(arguments)?.unwrap_or((Ipv4Addr::LOCALHOST, 0).into());
    ensure!(
        listen.ip().is_loopback() || listen.ip().is_unspecified(),
        "--listen {listen}: without a node, use a loopback address or 0.0.0.0"
    );
    warn_about_node_flags(arguments);
    let (data_dir, _temporary) = data_dir(arguments)?;
    let master_dir = data_dir.join(MASTER_DIR);
    if !master_dir.exists() {
        ensure_has_no_node(&data_dir)?;
    }
    let _lock = lock(&master_dir)?;
    let mut server = server(master_dir, listen)?;
    let options = super::apply_flags(arguments, &mut server)?;
    let master = Master::start_with(server, options).await.context("start the master")?;
    let connection = super::connection(&master, namespace);
    screen.message(&format!(
        "The cluster is ready. It has no node, so pods stay Pending:\n  export KUBECONFIG={}\n  xebec cluster status",
        shlex::try_quote(&master.admin_kubeconfig().to_string_lossy()).unwrap_or_default()
    ));
    let apply = async {
        if !manifests.is_empty() {
            super::apply(&connection, manifests, screen).await;
        }
        std::future::pending::<()>().await;
    };
    tokio::select! {
        () = signals.wait() => {}
        _ = futures::future::join(super::serve_console(&connection, screen), apply) => {}
    }
    screen.freeze_status();
    master.shutdown().await;
    Ok(())
}

/// With free ports, nothing else stops a second master before it records its addresses.
fn lock(directory: &Path) -> Result<File> {
    let name = directory.display();
    let created = DirBuilder::new().recursive(true).mode(0o700).create(directory);
    let lock = created.and_then(|()| File::open(directory)).with_context(|| format!("open {name}"))?;
    match lock.try_lock() {
        Err(TryLockError::WouldBlock) => {
            bail!("another `xebec dev` is using {name}; stop it, or choose another --data-dir")
        }
        locked => locked.map(|()| lock).with_context(|| format!("lock {name}")),
    }
}

fn warn_about_node_flags(arguments: &DevArguments) {
    let flags = [
        ("--logs", arguments.logs),
        ("--keep", arguments.keep),
        ("--node-address", arguments.node_address.is_some()),
        ("--root-cgroup", arguments.root_cgroup != AgentConfig::default().root_cgroup),
        ("the registry and image flags", arguments.registries != RegistryArguments::default()),
    ];
    for (flag, _) in flags.into_iter().filter(|(_, is_set)| *is_set) {
        print::note(&format!("Warning: ignoring {flag}, because there is no node"));
    }
}

/// Chooses the data directory. A user without a home directory gets a temporary one.
fn data_dir(arguments: &DevArguments) -> Result<(PathBuf, Option<TempDir>)> {
    let data_home = std::env::var_os("XDG_DATA_HOME").map(PathBuf::from).filter(|path| path.is_absolute());
    if let Some(directory) = arguments.data_dir.clone().or(data_home.map(|home| home.join("xebec/dev"))) {
        return Ok((std::path::absolute(directory).context("--data-dir")?, None));
    }
    if let Some(directory) = std::env::home_dir().map(|home| home.join(".local/share/xebec/dev"))
        && fs::create_dir_all(&directory).is_ok()
    {
        return Ok((directory, None));
    }
    let temporary = TempDir::with_prefix("xebec-dev-").context("create a temporary directory; set --data-dir")?;
    print::note("Warning: the home directory is not writable, so the cluster is deleted on exit; --data-dir keeps it");
    Ok((temporary.path().to_owned(), Some(temporary)))
}

fn server(data_dir: PathBuf, listen: SocketAddr) -> Result<ServerConfig> {
    let ip = super::advertised(listen, Ipv4Addr::LOCALHOST.into());
    let defaults = super::server(&data_dir, listen, ip);
    let mut server = ServerConfig { data_dir, peer_listen: SocketAddr::new(ip, 0), ..defaults };
    if let Some(saved) = MasterFile::load(&server.data_dir)? {
        // For an existing master, port 0 means its last port, which another program may have taken since.
        let peers = bind_preferring(ip, saved.peer_listen.port())?;
        server.peer_listen = peers.local_addr()?;
        if listen.port() == 0 {
            server.listen = bind_preferring(listen.ip(), saved.listen.port())?.local_addr()?;
        }
    }
    Ok(server)
}

fn bind_preferring(ip: IpAddr, port: u16) -> Result<TcpListener> {
    TcpListener::bind([port, 0].map(|port| SocketAddr::new(ip, port)).as_slice())
        .with_context(|| format!("--listen: cannot listen on {ip}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn process_without_a_node_is_recognized_by_its_lock() {
        let directory = tempfile::tempdir().unwrap();
        assert!(!is_mode_of(std::process::id()));
        let _lock = lock(&directory.path().join(MASTER_DIR)).unwrap();
        assert!(is_mode_of(std::process::id()));
    }

    #[test]
    fn wildcard_address_is_used_only_for_the_api_listener() {
        let config = server(PathBuf::from("/nonexistent"), "0.0.0.0:7000".parse().unwrap()).unwrap();
        let addresses = [config.listen.to_string(), config.peer_listen.to_string(), config.advertise_address];
        assert_eq!(addresses, ["0.0.0.0:7000", "127.0.0.1:0", "127.0.0.1"]);
    }
}
