//! Creates the pod's sandbox: namespaces, network, and its hostname, hosts and resolv.conf files.

use std::path::PathBuf;
use std::time::Duration;

use xebec_node_network::dns;
use xebec_node_network::{NetworkError, NewPod};
use xebec_node_plan::network::addresses::Addresses;
use xebec_node_plan::network::nft::HostPort;
use xebec_node_plan::node::unsupported;
use xebec_node_plan::pod::event::{PodEvent, Problem};
use xebec_node_plan::pod::observed::Observed;
use xebec_node_plan::sandbox::hosts::{
    HostnameTooLong, hostname, hosts_file, kernel_hostname, resolv_conf, uses_cluster_dns,
};
use xebec_node_plan::sandbox::runtimes::{PodRuntime, RuntimeError};
use xebec_node_plan::sandbox::sysctls::{ForbiddenSysctl, sysctls};
use xebec_proto::causes::chain;
use xebec_proto::task;

use super::PodContext;
pub use crate::compat::deprecated_steps_sandbox_aliases::*;
use crate::linux::drift::{Drift, DriftReport};
use crate::sandbox::{PodNamespaces, SandboxError, is_process_of, netns, pin, repin, unpin};

/// How long to wait for the node to program the pod's network policies. That is quick; a node that cannot reports it
/// elsewhere.
const POLICY_TIMEOUT: Duration = Duration::from_secs(10);

/// An error creating a sandbox.
#[derive(Debug, thiserror::Error)]
enum CreateSandboxError {
    #[error(transparent)]
    Sandbox(#[from] SandboxError),
    #[error("cannot connect the pod to the network")]
    Network(#[from] NetworkError),
    #[error(transparent)]
    Hostname(#[from] HostnameTooLong),
    #[error(transparent)]
    Sysctl(#[from] ForbiddenSysctl),
    #[error("this node does not support what the pod requests with {0}")]
    Unsupported(String),
    #[error(transparent)]
    Runtime(#[from] RuntimeError),
}

/// Creates the sandbox, reusing what exists. `previous_runtime` is the runtime that has run the pod so far.
pub async fn create(pod: &PodContext, previous_runtime: Option<PodRuntime>) -> Vec<PodEvent> {
    match try_create(pod, previous_runtime).await {
        Ok((runtime, addresses)) => vec![PodEvent::RuntimeChosen(runtime), PodEvent::SandboxReady(addresses)],
        Err(error) => {
            let message = chain(&error);
            // A node that has just joined has no subnet yet, which is expected and needs no event.
            if !matches!(error, CreateSandboxError::Network(NetworkError::NotReady)) {
                pod.node.warning_event(&pod.desired.pod, "FailedCreatePodSandBox", &message);
            }
            vec![PodEvent::SandboxFailed(Problem { reason: "FailedCreatePodSandBox".to_owned(), message })]
        }
    }
}

async fn try_create(
    pod: &PodContext,
    previous_runtime: Option<PodRuntime>,
) -> Result<(Option<PodRuntime>, Addresses), CreateSandboxError> {
    if let Some(field) = unsupported::pod_field(pod.desired.spec(), pod.node.security_modules()) {
        return Err(CreateSandboxError::Unsupported(field));
    }
    let runtime = match pod.node.runtime.handlers().of(&pod.desired.pod, &pod.desired.references) {
        // No master has sent the pod since the agent started.
        Err(RuntimeError::Class(_)) if previous_runtime.is_some() => previous_runtime,
        chosen => chosen?,
    };
    let (namespaces, is_sandboxed) =
        (pod_namespaces(pod), runtime.as_ref().is_some_and(|runtime| runtime.handler.has_sandbox()));
    if namespaces.users && is_sandboxed {
        return Err(CreateSandboxError::Unsupported(
            "hostUsers, because its RuntimeClass uses a sandboxed runtime".to_owned(),
        ));
    }
    let config = &pod.node.config;
    let name = kernel_hostname(&pod.desired.pod, &config.node_name, &config.cluster_domain)?;
    let sysctls = sysctls(pod.desired.spec(), &config.allowed_unsafe_sysctls)?;
    let (directory, for_kernel) = (pod.namespaces(), name.clone());
    let pinned = task::spawn_blocking(move || {
        // The runtime's previous sandbox has taken the addresses out of the existing namespaces.
        if is_sandboxed {
            unpin(&directory)?;
        }
        pin(&directory, namespaces, &for_kernel, &sysctls)
    });
    pinned.await.expect("the pinning task neither panics nor is cancelled")?;
    let addresses = match namespaces.paths(&pod.namespaces()).net {
        // The cluster DNS address arrives with the first network state.
        None if uses_cluster_dns(pod.desired.spec()) && !pod.node.network.is_told() => {
            return Err(NetworkError::NotReady.into());
        }
        None => pod.node.addresses(),
        Some(net) => {
            let programmed = tokio::time::timeout(POLICY_TIMEOUT, pod.node.uplink.programmed_for(pod.uid())).await;
            programmed.map_err(|_| NetworkError::Unprogrammed)?;
            let (uid, namespace, name) = (pod.uid(), pod.namespace(), pod.name());
            let new = NewPod { uid, namespace, name, spec: pod.desired.spec() };
            let addresses = pod.node.network.attach(new, &publish_netns(pod, net).await).await?;
            pod.node.network.publish(pod.uid(), HostPort::of(pod.desired.spec(), addresses))?;
            for address in HostPort::unservable_addresses(pod.desired.spec(), addresses) {
                let message = format!(
                    "hostIP {address}: the pod has no address in this IP family, so host ports there are \
                         not forwarded to it"
                );
                pod.node.warning_event(&pod.desired.pod, "HostPortMissing", &message);
            }
            addresses
        }
    };
    write_files(pod, addresses, &name)?;
    Ok((runtime, addresses))
}

/// Publishes the pod's network namespace in `/run/netns`, and returns its path. Only CNI plugins that run in pods need
/// it there, so on failure the pin `pod_pin` is used.
async fn publish_netns(pod: &PodContext, pod_pin: PathBuf) -> PathBuf {
    let directory = pod.namespaces();
    let result = task::spawn_blocking(move || netns::publish(&directory)).await;
    result.expect("the pinning task neither panics nor is cancelled").unwrap_or_else(|error| {
        tracing::warn!(pod = pod.name(), %error, "cannot pin a network namespace in /run/netns");
        pod_pin
    })
}

/// Restores a running pod's namespace pins after another process has unmounted them. Blocking.
pub(crate) fn recover(pod: &PodContext, observed: &Observed) -> Vec<Drift> {
    let (namespaces, directory) = (pod_namespaces(pod), pod.namespaces());
    if namespaces.are_pinned(&directory) || observed.has_runtime_sandbox() {
        return Vec::new();
    }
    let mut pids = observed.containers.values().filter_map(|record| Some(record.running()?.pid));
    let Some(pid) = pids.find(|pid| is_process_of(*pid, pod.uid())) else { return Vec::new() };
    let pins = repin(&directory, namespaces, pid).into_iter();
    pins.map(|(pin, outcome)| Drift::new(format!("{} was unmounted", pin.display()), outcome)).collect()
}

/// Restores the pins when the agent starts, so that a pod whose containers are still running does not count as lost.
pub(crate) fn recover_at_start(pod: &PodContext, observed: &Observed) {
    for (reason, message) in DriftReport::for_mounts().events(recover(pod, observed)) {
        pod.node.warning_event(&pod.desired.pod, reason, &message);
    }
}

/// Returns the namespaces that the pod does not share with the host.
pub fn pod_namespaces(pod: &PodContext) -> PodNamespaces {
    let spec = pod.desired.spec();
    PodNamespaces {
        network: !pod.host_network(),
        ipc: spec.host_ipc != Some(true),
        users: spec.host_users == Some(false),
    }
}

fn write_files(pod: &PodContext, addresses: Addresses, kernel_name: &str) -> Result<(), SandboxError> {
    let network_resolv_conf = pod.node.network.resolv_conf(pod.uid());
    let base_resolv_conf =
        network_resolv_conf.unwrap_or_else(|| dns::resolv_conf(pod.node.config.resolv_conf.as_deref()));
    let cluster = pod.node.cluster_dns();
    if cluster.server.is_none() && uses_cluster_dns(pod.desired.spec()) {
        let message = "the cluster has no DNS server; the pod uses the node's resolvers, which cannot resolve cluster \
             names";
        pod.node.warning_event(&pod.desired.pod, "MissingClusterDNS", message);
    }
    let resolv = resolv_conf(pod.desired.spec(), pod.namespace(), &cluster, &base_resolv_conf);
    let hosts_of_node = std::fs::read_to_string("/etc/hosts").unwrap_or_default();
    let hostname = hostname(&pod.desired.pod, &pod.node.config.node_name);
    let hosts = hosts_file(&pod.desired.pod, addresses, &hostname, &pod.node.config.cluster_domain, &hosts_of_node);
    for (name, text) in [("hostname", format!("{kernel_name}\n")), ("hosts", hosts), ("resolv.conf", resolv)] {
        write(pod.file(name), &text)?;
    }
    Ok(())
}

fn write(path: PathBuf, text: &str) -> Result<(), SandboxError> {
    let parent = path.parent().expect("a pod's files are in its directory");
    let written = std::fs::create_dir_all(parent).and_then(|()| std::fs::write(&path, text));
    written.map_err(|source| SandboxError::File { operation: "write", path, source })
}
