//! Implements `xebec dev`: a master and a node in one process, for local development. The API, certificates and
//! containers are the same as in a real cluster; only replication and failover are missing.

mod api;
mod exclusive;
mod forward;
mod no_node;
mod ports;
mod publish;

use std::convert::Infallible;
use std::net::{IpAddr, SocketAddr};
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result};
use serde_json::Value;
use xebec_control_plane::cluster::snapshots::SnapshotConfig;
use xebec_control_plane::server::master_file::MasterFile;
use xebec_control_plane::server::{Master, ServerConfig, StartOptions};
use xebec_controllers::network::ingress::{NODE_LABEL, PENDING};
use xebec_model::networking::family::{Cidrs, Family};
use xebec_node_agent::containerd::uninstall::remove_profile;
use xebec_node_agent::node_info::host_check::{self, Finding};
use xebec_node_agent::uninstall::stop_pods;
use xebec_node_agent::{Agent, AgentConfig, EvictionOptions, EvictionRules};
use xebec_proto::v1::{CreateTokenRequest, Role};

use crate::args::{Connection, DevArguments, FieldManagerFlags, Span};
use crate::client::Kinds;
use crate::client::local_master;
use crate::commands::console::LocalConsole;
use crate::commands::debugging::logs;
use crate::commands::deploy::up;
use crate::commands::deploy::up::UpRequest;
use crate::commands::machine::check::Checks;
use crate::daemon::agent::{KUBELET_DIR, parallel_pulls, registries};
use crate::daemon::log;
use crate::daemon::signals::Signals;
use crate::manifest::{self, Manifest};
use crate::print::{self, Screen};
use crate::settings::host;
use crate::{error_hints, settings};

const DATA_DIR: &str = "/var/lib/xebec/dev";

/// Lifetime of the join token: long enough for the in-process agent to join even on a slow machine.
const TOKEN_SECONDS: u64 = 3600;
/// Timeout of a request to the in-process master.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(300);
/// After this time, manifests are applied even if the node is not Ready; their pods then show why they are pending.
const NODE_TIMEOUT: Duration = Duration::from_secs(300);
const NODE_POLL: Duration = Duration::from_millis(100);

/// The same as for `xebec apply`, so that both own the same fields.
const FIELD_MANAGER: &str = "xebec";

/// Hard eviction thresholds. The usual 10% of free disk space may be more than a workstation ever has.
const EVICTION_HARD: &str = "nodefs.available<1Gi,nodefs.inodesFree<1%";

/// Runs until a termination signal arrives. The next start restores the pods, whether or not they were stopped.
pub(crate) async fn run(arguments: DevArguments, namespace: Option<String>) -> Result<()> {
    // Report errors in the manifests before anything starts.
    let manifests = if arguments.files.files.is_empty() { Vec::new() } else { manifest::read_all(&arguments.files)? };
    let screen = Screen::default();
    if manifests.is_empty() && !arguments.logs {
        log::start()?
    } else {
        log::start_above(&screen)?
    }
    let signals = Signals::catch()?;
    let data_dir =
        std::path::absolute(arguments.data_dir.as_deref().unwrap_or(DATA_DIR.as_ref())).context("--data-dir")?;
    let mut checks = Checks::default();
    if !arguments.no_node {
        let node = AgentConfig { data_dir: data_dir.join("agent"), ..AgentConfig::default() };
        checks.findings = host_check::node(&node, &host_check::search_path()).await;
    }
    if arguments.no_node || checks.findings.iter().any(Finding::is_failure) {
        no_node::explain(&checks.findings, &data_dir)?;
        return no_node::run(&arguments, namespace, &manifests, &screen, signals).await;
    }
    let address = node_address(arguments.node_address.as_deref())?;
    let listen = listen(&arguments)?.unwrap_or(SocketAddr::from(([127, 0, 0, 1], 6443)));
    let node = node(&arguments, &data_dir, listen, address)?;
    exclusive::check(&node)?;
    let mut server = server(&data_dir, listen, address);
    let options = apply_flags(&arguments, &mut server)?;
    let saved = MasterFile::load(&server.data_dir)?;
    if saved.is_none() {
        checks.ranges = host_check::ranges(server.cluster_cidr, server.service_cidr).await;
    }
    checks.listeners(&server, "dev");
    checks.findings.extend(host_check::node_ports(&node, "dev"));
    checks.require().await?;
    let pods = saved.map_or(server.cluster_cidr, |file| file.pod_cidrs());
    let master = Master::start_with(server, options).await.context("start the master")?;
    let kubeconfig = master.admin_kubeconfig();
    let connection = connection(&master, namespace);
    let agent = match start(&connection, node.clone()).await {
        Ok(agent) => agent,
        Err(error) => {
            master.shutdown().await;
            return Err(error);
        }
    };
    let api_forwarder = async { api::open(&local_master::open(&connection).await?, listen, address, pods).await }.await;
    let api_forwarder =
        api_forwarder.inspect_err(|error| screen.message(&format!("Pods cannot reach the API server: {error:#}")));
    let export = format!("export KUBECONFIG={}", kubeconfig.display());
    screen.message(&format!("The single-node cluster is ready:\n  {export}\n  xebec get nodes"));
    tokio::select! {
        () = signals.wait() => {}
        never = run_workloads(&connection, address, &manifests, arguments.logs, &screen) => match never {},
    }
    screen.freeze_status();
    agent.shutdown().await;
    drop(api_forwarder);
    master.shutdown().await;
    clean_up(&node, &data_dir, arguments.keep).await
}

fn listen(arguments: &DevArguments) -> Result<Option<SocketAddr>> {
    let parse = |text| settings::parse("listen", text, "ADDRESS:PORT, for example 127.0.0.1:6443");
    Ok(arguments.listen.as_deref().map(parse).transpose()?)
}

fn connection(master: &Master, namespace: Option<String>) -> Connection {
    Connection {
        kubeconfig: Some(master.admin_kubeconfig()),
        namespace,
        request_timeout: Span(REQUEST_TIMEOUT),
        is_fixed: true,
        ..Connection::default()
    }
}

async fn start(connection: &Connection, node: AgentConfig) -> Result<Agent> {
    let token = token(connection).await.context("create a join token for the node")?;
    Agent::start(AgentConfig { token: Some(token), ..node }).await.context("start the node agent")
}

/// Applies the manifests, follows their logs if requested, and publishes ports on localhost.
async fn run_workloads(
    connection: &Connection,
    node: IpAddr,
    manifests: &[Manifest],
    with_logs: bool,
    screen: &Screen,
) -> Infallible {
    let bring_up = async {
        if manifests.is_empty() {
            return;
        }
        if let Ok(Err(error)) = tokio::time::timeout(NODE_TIMEOUT, node_is_ready(connection)).await {
            tracing::debug!(error = format!("{error:#}"), "cannot check node readiness; continuing");
        }
        apply(connection, manifests, screen).await;
    };
    let show_logs = async {
        if with_logs
            && let Err(error) = logs::follow_all(connection, manifests, screen).await
            && !print::is_closed_pipe(&error)
        {
            screen.message(&error_hints::explain(&error));
        }
    };
    let console = serve_console(connection, screen);
    tokio::join!(publish::run(connection, node, screen), allow_proxy(connection, screen), console, bring_up, show_logs)
        .0
}

async fn apply(connection: &Connection, manifests: &[Manifest], screen: &Screen) {
    // Force conflicts: the files override any changes made since the last run.
    let owner = FieldManagerFlags { field_manager: FIELD_MANAGER.to_owned(), force_conflicts: true };
    let request = UpRequest { manifests, owner, ready_timeout: None };
    if let Err(error) = up::bring_up(connection, &request, screen).await {
        screen.freeze_status();
        screen.message(&error_hints::explain(&error));
    }
}

/// Takes a free port, because any fixed one may be that of a Service.
async fn serve_console(connection: &Connection, screen: &Screen) {
    match async { LocalConsole::bind(local_master::open(connection).await?, Some(0)).await }.await {
        Ok(console) => {
            screen.message(&format!("The web console, with a link that works once:\n  {}", console.link));
            console.serve().await;
        }
        Err(error) => screen.message(&format!("The web console did not start ({error:#}); run `xebec console`")),
    }
}

/// Lets the node run the ingress proxy, by setting its label to `true` if it is absent or `pending`. Trusting this node
/// with TLS keys is safe, because it shares its process with the master, which already holds them.
async fn allow_proxy(connection: &Connection, screen: &Screen) {
    let labelled = async { local_master::label_node(connection, &host::name()?, NODE_LABEL, Some(PENDING)).await };
    if let Err(error) = labelled.await {
        screen.message(&format!(
            "Ingresses are not served ({error:#}); run `xebec label nodes --all --overwrite {NODE_LABEL}=true`"
        ));
    }
}

/// Waits until the node accepts pods. Pods created earlier would be reported as unschedulable even on a healthy start.
async fn node_is_ready(connection: &Connection) -> Result<()> {
    let session = local_master::open(connection).await?;
    let target = session.target(Kinds::fetch(&session).await?.find("nodes")?, None, &host::name()?);
    while !session.find(target.clone()).await?.as_ref().is_some_and(accepts_pods) {
        tokio::time::sleep(NODE_POLL).await;
    }
    Ok(())
}

fn accepts_pods(node: &Value) -> bool {
    let any = |list: &Value, wanted: fn(&Value) -> bool| list.as_array().is_some_and(|list| list.iter().any(wanted));
    let is_ready =
        any(&node["status"]["conditions"], |condition| condition["type"] == "Ready" && condition["status"] == "True");
    let is_tainted = any(&node["spec"]["taints"], |taint| {
        matches!(taint["key"].as_str(), Some("node.kubernetes.io/not-ready" | "node.kubernetes.io/unreachable"))
    });
    is_ready && !is_tainted
}

/// Stops the pods unless `keep` is set. Runs after the master and the agent have shut down.
async fn clean_up(node: &AgentConfig, data_dir: &Path, keep: bool) -> Result<()> {
    let dev_command = format!("`xebec dev --data-dir {}`", data_dir.display());
    if keep {
        print::note(&format!(
            "Pods keep running; {dev_command} adopts them again. To stop them, delete them before exiting."
        ));
        return Ok(());
    }
    print::note("Stopping pods…");
    stop_pods(node).await.context("stop the pods")?;
    // Nodes on the same machine share the AppArmor profile, so only the default node removes it.
    if node.root_cgroup == AgentConfig::default().root_cgroup {
        remove_profile();
    }
    print::note(&format!("All pods are stopped. {dev_command} starts them again with their volume data."));
    Ok(())
}

fn node_address(configured: Option<&str>) -> Result<IpAddr> {
    match configured {
        Some(text) => Ok(settings::parse("node-address", text, "an IP address")?),
        None => host::default_address(Family::V4).context("--node-address is needed"),
    }
}

/// Returns the listen address, or the node's address if the API listens on a wildcard.
fn advertised(listen: SocketAddr, address: IpAddr) -> IpAddr {
    if listen.ip().is_unspecified() { address } else { listen.ip() }
}

/// Returns the pod and Service CIDRs: IPv4, unless the node is IPv6-only.
fn ranges(address: IpAddr, defaults: &ServerConfig) -> [Cidrs; 2] {
    match address {
        IpAddr::V4(_) => [defaults.cluster_cidr, defaults.service_cidr],
        IpAddr::V6(_) => ["fd00:42::/56", "fd00:43::/112"].map(|range| range.parse().expect("a valid CIDR")),
    }
}

fn server(data_dir: &Path, listen: SocketAddr, address: IpAddr) -> ServerConfig {
    let defaults = ServerConfig::default();
    let [cluster_cidr, service_cidr] = ranges(address, &defaults);
    ServerConfig {
        name: "dev".to_owned(),
        data_dir: data_dir.join("server"),
        listen,
        peer_listen: SocketAddr::new(listen.ip(), defaults.peer_listen.port()),
        advertise_address: advertised(listen, address).to_string(),
        cluster_init: true,
        cluster_cidr,
        service_cidr,
        snapshots: SnapshotConfig { schedule: None, ..defaults.snapshots },
        ..defaults
    }
}

fn apply_flags(arguments: &DevArguments, server: &mut ServerConfig) -> Result<StartOptions> {
    let mut options = StartOptions::default();
    // The address follows --listen and the machine's current address.
    options.explicit_flags.extend(["listen", "peer-listen", "advertise-address"].map(str::to_owned));
    let ranges = [
        ("cluster-cidr", &arguments.cluster_cidr, &mut server.cluster_cidr),
        ("service-cidr", &arguments.service_cidr, &mut server.service_cidr),
    ];
    for (flag, text, range) in ranges {
        *range = settings::cidrs(flag, text.as_deref(), *range)?;
        options.explicit_flags.extend(text.as_ref().map(|_| flag.to_owned()));
    }
    Ok(options)
}

/// Builds the agent's configuration except for the join token, which needs a running master.
fn node(arguments: &DevArguments, data_dir: &Path, listen: SocketAddr, address: IpAddr) -> Result<AgentConfig> {
    let server = SocketAddr::new(advertised(listen, address), listen.port());
    let defaults = AgentConfig::default();
    // A custom root cgroup means that other nodes run on this machine, so this one must not use machine-wide paths
    // such as /var/lib/kubelet and /var/log/pods.
    let is_only_node = arguments.root_cgroup == defaults.root_cgroup;
    Ok(AgentConfig {
        node_name: host::name()?,
        data_dir: data_dir.join("agent"),
        registries: registries(arguments.registries.clone())?,
        max_parallel_image_pulls: parallel_pulls(arguments.registries.max_parallel_image_pulls),
        servers: vec![format!("https://{server}")],
        node_address: address,
        eviction: EvictionRules::read(&EvictionOptions { hard: EVICTION_HARD, ..EvictionOptions::default() })?,
        kubelet_dir: is_only_node.then(|| KUBELET_DIR.into()),
        show_logs: is_only_node,
        root_cgroup: arguments.root_cgroup.clone(),
        ..defaults
    })
}

/// Creates a join token through the in-process master's regular API.
async fn token(connection: &Connection) -> Result<String> {
    let session = local_master::open(connection).await?;
    let message = CreateTokenRequest {
        role: Role::Agent.into(),
        ttl_seconds: TOKEN_SECONDS,
        description: "xebec dev".to_owned(),
    };
    Ok(session.cluster().create_token(session.request(message)).await?.into_inner().token)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ipv6_only_node_gets_ipv6_cidrs() {
        let listen = "127.0.0.1:6443".parse().unwrap();
        let cluster = |address: &str| {
            let config = server(Path::new("/dev/null"), listen, address.parse().unwrap());
            [config.cluster_cidr, config.service_cidr].map(|ranges| ranges.to_string())
        };
        assert_eq!(cluster("192.0.2.1"), ["10.42.0.0/16", "10.43.0.0/16"]);
        assert_eq!(cluster("2001:db8::1"), ["fd00:42::/56", "fd00:43::/112"]);
    }

    #[test]
    fn manifests_wait_until_the_node_is_ready_and_its_taint_is_gone() {
        let node = |ready: &str, taint: &str| {
            let conditions = [serde_json::json!({"type": "Ready", "status": ready})];
            accepts_pods(
                &serde_json::json!({"spec": {"taints": [{"key": taint}]}, "status": {"conditions": conditions}}),
            )
        };
        assert_eq!(
            [node("False", "a"), node("True", "node.kubernetes.io/not-ready"), node("True", "a")],
            [false, false, true]
        );
    }
}
