//! Makes the pod's sandbox: namespaces, network, and the files that tell it its name.

use std::path::PathBuf;
use std::time::Duration;

use xebec_node_plan::addresses::Addresses;
use xebec_node_plan::hosts::{LongHostname, asks_cluster, hostname, hosts_file, kernel_name, resolv_conf};
use xebec_node_plan::nft::HostPort;
use xebec_node_plan::pod::event::{Event, Problem};
use xebec_node_plan::pod::observed::Observed;
use xebec_node_plan::runtimes::{NoRuntime, PodRuntime};
use xebec_node_plan::sysctls::{Forbidden, sysctls};
use xebec_node_plan::unserved;
use xebec_proto::causes::chain;

use super::PodContext;
use crate::dns;
use crate::drift::{Drift, DriftReport};
use crate::network::{NetworkError, NewPod};
use crate::sandbox::{OwnNamespaces, SandboxError, is_process_of, netns, pin, repin, unpin};

/// For the node to program who may speak with the pod. It takes a moment; a node that cannot says so elsewhere.
const PROGRAMMED: Duration = Duration::from_secs(10);

/// A sandbox cannot be made.
#[derive(Debug, thiserror::Error)]
enum Failure {
    #[error(transparent)]
    Sandbox(#[from] SandboxError),
    #[error("cannot connect the pod to the network")]
    Network(#[from] NetworkError),
    #[error(transparent)]
    Hostname(#[from] LongHostname),
    #[error(transparent)]
    Sysctl(#[from] Forbidden),
    #[error("this node does not do what the pod asks for with {0}")]
    Unserved(String),
    #[error(transparent)]
    Runtime(#[from] NoRuntime),
}

/// Makes it; what exists is kept. `before` is what has run the pod until now.
pub async fn create(pod: &PodContext, before: Option<PodRuntime>) -> Vec<Event> {
    match make(pod, before).await {
        Ok((runtime, addresses)) => vec![Event::RuntimeChosen(runtime), Event::SandboxReady(addresses)],
        Err(error) => {
            let message = chain(&error);
            // A node that has just joined has no subnet yet: that is no trouble, only early.
            if !matches!(error, Failure::Network(NetworkError::NotReady)) {
                pod.node.warning(&pod.desired.pod, "FailedCreatePodSandBox", &message);
            }
            vec![Event::SandboxFailed(Problem { reason: "FailedCreatePodSandBox".to_owned(), message })]
        }
    }
}

async fn make(pod: &PodContext, before: Option<PodRuntime>) -> Result<(Option<PodRuntime>, Addresses), Failure> {
    if let Some(field) = unserved::of_pod(pod.desired.spec(), pod.node.security_modules()) {
        return Err(Failure::Unserved(field));
    }
    let runtime = match pod.node.runtime.handlers().of(&pod.desired.pod, &pod.desired.references) {
        // No master has spoken since the agent started.
        Err(NoRuntime::Class(_)) if before.is_some() => before,
        chosen => chosen?,
    };
    let (own, is_sandboxed) = (own(pod), runtime.as_ref().is_some_and(|runtime| runtime.handler.has_sandbox()));
    if own.users && is_sandboxed {
        return Err(Failure::Unserved("hostUsers, for its RuntimeClass keeps containers in a sandbox".to_owned()));
    }
    let config = &pod.node.config;
    let name = kernel_name(&pod.desired.pod, &config.node_name, &config.cluster_domain)?;
    let sysctls = sysctls(pod.desired.spec(), &config.allowed_unsafe_sysctls)?;
    let (directory, for_kernel) = (pod.namespaces(), name.clone());
    let pinned = tokio::task::spawn_blocking(move || {
        // Another sandbox of the runtime has taken the addresses from the namespaces that are there.
        if is_sandboxed {
            unpin(&directory)?;
        }
        pin(&directory, own, &for_kernel, &sysctls)
    });
    pinned.await.expect("pinning does not panic, and is not cancelled")?;
    let addresses = match own.paths(&pod.namespaces()).net {
        // Where the cluster resolves names is said with the first state of its network.
        None if asks_cluster(pod.desired.spec()) && !pod.node.network.is_told() => {
            return Err(NetworkError::NotReady.into());
        }
        None => pod.node.addresses(),
        Some(net) => {
            let programmed = tokio::time::timeout(PROGRAMMED, pod.node.uplink.programmed_for(pod.uid())).await;
            programmed.map_err(|_| NetworkError::Unprogrammed)?;
            let (uid, namespace, name) = (pod.uid(), pod.namespace(), pod.name());
            let new = NewPod { uid, namespace, name, spec: pod.desired.spec() };
            let addresses = pod.node.network.attach(new, &published(pod, net).await).await?;
            pod.node.network.publish(pod.uid(), HostPort::of(pod.desired.spec(), addresses))?;
            for address in HostPort::missing(pod.desired.spec(), addresses) {
                let message =
                    format!("hostIP {address}: the pod has no address of this family, so no port there leads to it");
                pod.node.warning(&pod.desired.pod, "HostPortMissing", &message);
            }
            addresses
        }
    };
    write_files(pod, addresses, &name)?;
    Ok((runtime, addresses))
}

/// The pod's network namespace in `/run/netns`. Only plugins that run in pods need it there, so the pin `own` will do otherwise.
async fn published(pod: &PodContext, own: PathBuf) -> PathBuf {
    let directory = pod.namespaces();
    let published = tokio::task::spawn_blocking(move || netns::publish(&directory)).await;
    published.expect("pinning does not panic, and is not cancelled").unwrap_or_else(|error| {
        tracing::warn!(pod = pod.name(), %error, "cannot pin a network namespace in /run/netns");
        own
    })
}

/// Pins the namespaces of a running pod again after another program has unmounted them. Blocking.
pub(crate) fn recover(pod: &PodContext, observed: &Observed) -> Vec<Drift> {
    let (own, directory) = (own(pod), pod.namespaces());
    if own.are_pinned(&directory) || observed.has_runtime_sandbox() {
        return Vec::new();
    }
    let mut pids = observed.containers.values().filter_map(|record| Some(record.running()?.pid));
    let Some(pid) = pids.find(|pid| is_process_of(*pid, pod.uid())) else { return Vec::new() };
    let pins = repin(&directory, own, pid).into_iter();
    pins.map(|(pin, outcome)| Drift::new(format!("{} was unmounted", pin.display()), outcome)).collect()
}

/// The same when the agent starts, so that a pod whose containers still run does not count as lost.
pub(crate) fn recover_at_start(pod: &PodContext, observed: &Observed) {
    for (reason, message) in DriftReport::of_mounts().events(recover(pod, observed)) {
        pod.node.warning(&pod.desired.pod, reason, &message);
    }
}

/// Which namespaces a pod has of its own.
pub fn own(pod: &PodContext) -> OwnNamespaces {
    let spec = pod.desired.spec();
    OwnNamespaces {
        network: !pod.host_network(),
        ipc: spec.host_ipc != Some(true),
        users: spec.host_users == Some(false),
    }
}

fn write_files(pod: &PodContext, addresses: Addresses, kernel_name: &str) -> Result<(), SandboxError> {
    let of_pod = pod.node.network.resolv_conf(pod.uid());
    let of_node = of_pod.unwrap_or_else(|| dns::resolv_conf(pod.node.config.resolv_conf.as_deref()));
    let cluster = pod.node.cluster_dns();
    if cluster.server.is_none() && asks_cluster(pod.desired.spec()) {
        let message = "the cluster has no name server; the pod gets the node's, which do not know its names";
        pod.node.warning(&pod.desired.pod, "MissingClusterDNS", message);
    }
    let resolv = resolv_conf(pod.desired.spec(), pod.namespace(), &cluster, &of_node);
    let hosts_of_node = std::fs::read_to_string("/etc/hosts").unwrap_or_default();
    let hostname = hostname(&pod.desired.pod, &pod.node.config.node_name);
    let hosts = hosts_file(&pod.desired.pod, addresses, &hostname, &pod.node.config.cluster_domain, &hosts_of_node);
    for (name, text) in [("hostname", format!("{kernel_name}\n")), ("hosts", hosts), ("resolv.conf", resolv)] {
        write(pod.file(name), &text)?;
    }
    Ok(())
}

fn write(path: PathBuf, text: &str) -> Result<(), SandboxError> {
    let parent = path.parent().expect("files of a pod lie in its directory");
    let written = std::fs::create_dir_all(parent).and_then(|()| std::fs::write(&path, text));
    written.map_err(|source| SandboxError::File { operation: "write", path, source })
}
