//! Runs `xebec dev` without a node, on request or where pods cannot run. It needs no privileges and no fixed port.
//!
//! It never opens a cluster that has a node: the master would take the node for lost, and delete its pods.

use std::fs::{self, File};
use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpListener};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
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

/// Prints why pods cannot run. Fails if the cluster in `data_dir` has a node, because that is the one the user expects.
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
        !data_dir.join("agent/pods").exists(),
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
    let listen = super::listen(arguments)?;
    warn_about_node_flags(arguments, listen);
    let (data_dir, _temporary) = data_dir(arguments)?;
    ensure_has_no_node(&data_dir)?;
    // With free ports, nothing else stops a second master before it records its addresses.
    let lock = File::open(&data_dir).with_context(|| format!("open {}", data_dir.display()))?;
    lock.try_lock().with_context(|| {
        format!("another `xebec dev` is using {}; stop it, or choose another --data-dir", data_dir.display())
    })?;
    let mut server = server(arguments, &data_dir, listen)?;
    let options = super::apply_flags(arguments, &mut server)?;
    let master = Master::start_with(server, options).await.context("start the master")?;
    let connection = super::connection(&master, namespace);
    screen.message(&format!(
        "The cluster is ready. It has no node, so pods stay Pending:\n  export KUBECONFIG={}\n  xebec cluster status",
        master.admin_kubeconfig().display()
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

fn warn_about_node_flags(arguments: &DevArguments, listen: Option<SocketAddr>) {
    let is_advertised = listen.is_some_and(|listen| listen.ip().is_unspecified());
    let flags = [
        ("--logs", arguments.logs),
        ("--keep", arguments.keep),
        ("--node-address", arguments.node_address.is_some() && !is_advertised),
        ("--root-cgroup", arguments.root_cgroup != AgentConfig::default().root_cgroup),
        ("the registry and image flags", arguments.registries != RegistryArguments::default()),
    ];
    for (flag, _) in flags.into_iter().filter(|(_, is_set)| *is_set) {
        print::note(&format!("Warning: ignoring {flag}, because there is no node"));
    }
}

/// Creates the data directory. A user without a home directory gets a temporary one.
fn data_dir(arguments: &DevArguments) -> Result<(PathBuf, Option<TempDir>)> {
    if let Some(directory) = &arguments.data_dir {
        fs::create_dir_all(directory).with_context(|| format!("create --data-dir {}", directory.display()))?;
        return Ok((std::path::absolute(directory).context("--data-dir")?, None));
    }
    let configured = std::env::var_os("XDG_DATA_HOME").map(PathBuf::from).filter(|path| path.is_absolute());
    let data_home = configured.or_else(|| Some(std::env::home_dir()?.join(".local/share")));
    if let Some(directory) = data_home.map(|home| home.join("xebec/dev"))
        && fs::create_dir_all(&directory).is_ok()
    {
        return Ok((directory, None));
    }
    let temporary = TempDir::with_prefix("xebec-dev-").context("create a temporary directory; set --data-dir")?;
    print::note("Warning: the home directory is not writable, so the cluster is deleted on exit; --data-dir keeps it");
    Ok((temporary.path().to_owned(), Some(temporary)))
}

fn server(arguments: &DevArguments, data_dir: &Path, listen: Option<SocketAddr>) -> Result<ServerConfig> {
    let ip = listen.map_or(Ipv4Addr::LOCALHOST.into(), |listen| listen.ip());
    let address = if ip.is_unspecified() { super::node_address(arguments.node_address.as_deref())? } else { ip };
    let any_port = SocketAddr::new(ip, 0);
    let mut server = super::server(data_dir, listen.unwrap_or(any_port), address);
    server.peer_listen = any_port;
    if let Some(saved) = MasterFile::load(&server.data_dir)? {
        // For an existing master, port 0 means its last port, which another program may have taken since.
        let peers = bind_preferring(ip, saved.peer_listen.port())?;
        server.peer_listen = peers.local_addr()?;
        if server.listen == any_port {
            server.listen = bind_preferring(ip, saved.listen.port())?.local_addr()?;
        }
    }
    Ok(server)
}

fn bind_preferring(ip: IpAddr, port: u16) -> Result<TcpListener> {
    TcpListener::bind([port, 0].map(|port| SocketAddr::new(ip, port)).as_slice())
        .with_context(|| format!("--listen: cannot listen on {ip}"))
}
