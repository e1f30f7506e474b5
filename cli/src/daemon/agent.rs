//! Implements `xebec agent`: converts the settings to an `AgentConfig` and runs the node agent.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::num::NonZeroUsize;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use tokio::sync::Notify;
use xebec_model::Quantity;
use xebec_model::names::non_special_ip;
use xebec_model::networking::family::Family;
use xebec_node_agent::address_change::{self, DetectedAddresses};
use xebec_node_agent::images::registry::{ProviderFiles, RegistryFiles};
use xebec_node_agent::logs::Rotation;
use xebec_node_agent::machine_state;
use xebec_node_agent::node_info::host_check;
use xebec_node_agent::{
    Agent, AgentConfig, EvictionOptions, EvictionRules, ReservedMemory, ReservedResources, ShutdownPeriods,
    TopologyPolicy, TopologyScope,
};
use xebec_node_network::cni::CniConfig;
use xebec_proto::task;

use super::signals::Signals;
use super::{kubelet_options, log, notify};
use crate::args::{AgentArguments, RegistryArguments, Span};
use crate::install::{self, InitSystem, InstallRoot};
use crate::settings::host;
use crate::settings::{self, SettingsError};

/// Default data directory of the agent.
pub(crate) const DATA_DIR: &str = install::Role::Agent.data_dir();
/// The path that manifests of CSI drivers and device plugins expect.
pub(crate) const KUBELET_DIR: &str = "/var/lib/kubelet";

/// Runs the agent until a termination signal arrives, which may be during startup. Pods keep running afterwards, unless
/// the machine is shutting down.
pub(crate) async fn run(arguments: AgentArguments) -> Result<()> {
    log::start()?;
    address_change::reap_inherited_children();
    let signals = Signals::catch()?;
    let file = arguments.config.as_deref().map(|named| install::file_of_unit(&InstallRoot::new(None), named));
    let settings = settings::resolve(&arguments, file.as_deref())?;
    let is_address_explicit = settings.node_address.is_some();
    let config = config(settings)?;
    let addresses = DetectedAddresses::new(config.addresses().all().filter(|_| !is_address_explicit));
    ensure!(nix::unistd::geteuid().is_root(), "the agent must run as root to start containers: use sudo");
    log::announce_build();
    let stop_requested = Arc::new(Notify::new());
    let (stop_sender, stop_receiver) = (stop_requested.clone(), stop_requested.clone());
    task::spawn(async move {
        signals.wait().await;
        stop_sender.notify_one();
    });
    let started = Agent::start_unless(config, Box::pin(async move { stop_receiver.notified().await })).await;
    if let Some(agent) = started.context("start the agent")? {
        notify::ready();
        let address_changed = tokio::select! {
            () = stop_requested.notified() => false,
            () = addresses.replaced(|family| host::default_address(family).ok()) => true,
        };
        if machine_state::is_shutting_down(InitSystem::Systemd.is_running(&InstallRoot::new(None))).await {
            tokio::select! {
                () = agent.stop_pods() => {}
                never = notify::extend_timeout() => match never {},
            }
        }
        agent.shutdown().await;
        if address_changed {
            return restart();
        }
    }
    Ok(())
}

/// Re-executes the agent with the same arguments. Returns only on failure; the service manager then restarts the agent.
fn restart() -> Result<()> {
    let executable = std::env::current_exe().context("find the agent's executable")?;
    let error = Command::new(executable).args(std::env::args_os().skip(1)).exec();
    Err(error).context("restart the agent with the node's new address")
}

/// Validates the settings without starting an agent.
pub(crate) fn check(settings: AgentArguments) -> Result<()> {
    config(settings).map(drop)
}

/// Builds the agent's configuration. Unset settings get their default here or from `AgentConfig`.
pub(crate) fn config(settings: AgentArguments) -> Result<AgentConfig> {
    let (defaults, eviction, shutdown_periods) =
        (AgentConfig::default(), eviction(&settings)?, shutdown_periods(&settings)?);
    let (image_rules, cpu_options) =
        (kubelet_options::image_rules(&settings)?, kubelet_options::cpu_options(&settings)?);
    let (node_address, node_address_v6) = match settings.node_address.as_deref() {
        Some(text) => addresses(text)?,
        None => {
            let first = host::default_address(Family::V4).context("--node-address is needed")?;
            (first, host::default_address_v6().filter(|_| first.is_ipv4()))
        }
    };
    let token = needed_token(&settings)?;
    Ok(AgentConfig {
        node_name: settings.node_name.map_or_else(host::name, Ok)?,
        data_dir: settings.data_dir.unwrap_or_else(|| PathBuf::from(DATA_DIR)),
        servers: settings.server,
        token,
        node_address,
        node_address_v6,
        external_addresses: external_addresses(&settings.node_external_ip)?,
        containerd_address: settings.containerd_address,
        containerd_binary: settings.containerd_binary.unwrap_or(defaults.containerd_binary),
        cni: cni(
            (settings.network.as_deref(), settings.network_rules.as_deref()),
            settings.cni_conf_dir,
            settings.cni_bin_dir,
        )?,
        runtime: settings.runtime.unwrap_or(defaults.runtime),
        // Agents that share a machine each have their own root cgroup.
        show_logs: settings.root_cgroup.is_none(),
        log_rotation: log_rotation(settings.container_log_max_size, settings.container_log_max_files)?,
        kubelet_dir: settings.kubelet_dir.or_else(|| settings.root_cgroup.is_none().then(|| KUBELET_DIR.into())),
        kubelet_port: settings.kubelet_port.unwrap_or(defaults.kubelet_port),
        root_cgroup: settings.root_cgroup.unwrap_or(defaults.root_cgroup),
        labels: labels(&settings.node_label)?,
        taints: settings.node_taint,
        max_pods: settings.max_pods.unwrap_or(defaults.max_pods),
        pod_max_pids: settings.pod_max_pids.map(|limit| limit.get().into()),
        cpu_options,
        whole_cpus: is_static_cpu_policy(settings.cpu_manager_policy)?,
        reserved_cpus: match settings.reserved_cpus.as_deref() {
            Some(text) => settings::parse("reserved-cpus", text, "a list of CPUs, such as 0-1,8")?,
            None => defaults.reserved_cpus,
        },
        topology_policy: topology_policy(settings.topology_manager_policy)?,
        topology_scope: topology_scope(settings.topology_manager_scope)?,
        numa_memory: numa_memory(settings.memory_manager_policy, &settings.reserved_memory)?,
        longest_back_off: kubelet_options::max_back_off(settings.max_container_restart_period)?,
        reserved: reserved(settings.system_reserved.as_deref(), settings.kube_reserved.as_deref())?,
        limited_swap: kubelet_options::limited_swap(settings.swap_behavior.as_deref())?,
        allowed_unsafe_sysctls: settings.allowed_unsafe_sysctls,
        cluster_domain: domain(settings.cluster_domain)?.unwrap_or(defaults.cluster_domain),
        resolv_conf: settings.resolv_conf,
        eviction,
        image_rules,
        shutdown_periods,
        pod_manifest_path: settings.pod_manifest_path,
        pod_validator: Some(&xebec_kinds::ApiPodValidator),
        max_parallel_image_pulls: parallel_pulls(settings.max_parallel_image_pulls),
        share_images: settings.disable_image_sharing != Some(true),
        registries: registries(RegistryArguments {
            private_registry: settings.private_registry,
            registry_config_path: settings.registry_config_path,
            registry_credentials: settings.registry_credentials,
            disable_default_registry_endpoint: settings.disable_default_registry_endpoint,
            max_parallel_image_pulls: settings.max_parallel_image_pulls,
            image_credential_provider_config: settings.image_credential_provider_config,
            image_credential_provider_bin_dir: settings.image_credential_provider_bin_dir,
        })?,
        ..defaults
    })
}

/// Returns the CNI configuration if `--network cni` is set. Otherwise the CNI flags are an error, because they would be
/// ignored.
fn cni(
    (network, rules): (Option<&str>, Option<&str>),
    conf_dir: Option<PathBuf>,
    bin_dir: Option<PathBuf>,
) -> Result<Option<CniConfig>, SettingsError> {
    let choices = [("built-in", false), ("cni", true)];
    let by_plugins = |flag, configured: Option<&str>| parse_choice(flag, configured, &choices, "`built-in` or `cni`");
    let leaves_rules = by_plugins("network-rules", rules)?;
    if !by_plugins("network", network)? {
        let has_cni_flags = leaves_rules || conf_dir.is_some() || bin_dir.is_some();
        let reason = "the CNI flags take effect only with --network cni";
        return if has_cni_flags { Err(SettingsError::Missing { flag: "network", reason }) } else { Ok(None) };
    }
    let defaults = CniConfig::default();
    Ok(Some(CniConfig {
        networks: conf_dir.unwrap_or(defaults.networks),
        programs: bin_dir.unwrap_or(defaults.programs),
        leaves_rules,
    }))
}

/// Parses `--node-address`: one address, or an IPv4 address followed by an IPv6 address.
fn addresses(text: &str) -> Result<(IpAddr, Option<Ipv6Addr>), SettingsError> {
    let expected = "an IP address, or an IPv4 and an IPv6 address, such as 192.0.2.1,2001:db8::1";
    let invalid = || SettingsError::Value { flag: "node-address", value: text.to_owned(), expected };
    let Some((first, second)) = text.split_once(',') else {
        return Ok((settings::parse("node-address", text, expected)?, None));
    };
    let first: Ipv4Addr = first.trim().parse().map_err(|_| invalid())?;
    Ok((first.into(), Some(second.trim().parse().map_err(|_| invalid())?)))
}

/// Parses `--node-external-ip`: at most one address per IP family.
fn external_addresses(configured: &[String]) -> Result<Vec<IpAddr>, SettingsError> {
    let expected = "an externally reachable IP address, or an IPv4 and an IPv6 address, such as 198.51.100.1";
    let invalid = || SettingsError::Value { flag: "node-external-ip", value: configured.join(","), expected };
    let read = |text: &String| non_special_ip(text.trim()).ok().and_then(|()| text.trim().parse::<IpAddr>().ok());
    let addresses: Vec<IpAddr> = configured.iter().map(read).collect::<Option<_>>().ok_or_else(invalid)?;
    let is_one_of_each = Family::ALL.iter().all(|family| {
        let of_family = addresses.iter().filter(|address| Family::of(**address) == *family);
        of_family.count() <= 1
    });
    if is_one_of_each { Ok(addresses) } else { Err(invalid()) }
}

/// Returns the limit on parallel image pulls.
pub(crate) fn parallel_pulls(configured: Option<NonZeroUsize>) -> usize {
    configured.map_or(AgentConfig::default().max_parallel_image_pulls, NonZeroUsize::get)
}

/// Returns the paths of the registry configuration files.
pub(crate) fn registries(arguments: RegistryArguments) -> Result<RegistryFiles, SettingsError> {
    let defaults = RegistryFiles::default();
    let missing = |flag| {
        Err(SettingsError::Missing {
            flag,
            reason: "credential providers need both a configuration and a binary directory",
        })
    };
    let providers = match (arguments.image_credential_provider_config, arguments.image_credential_provider_bin_dir) {
        (Some(config), Some(bin_dir)) => Some(ProviderFiles { config, programs: bin_dir }),
        (None, None) => None,
        (None, Some(_)) => return missing("image-credential-provider-config"),
        (Some(_), None) => return missing("image-credential-provider-bin-dir"),
    };
    Ok(RegistryFiles {
        registries: arguments.private_registry.unwrap_or(defaults.registries),
        hosts: arguments.registry_config_path.unwrap_or(defaults.hosts),
        credentials: arguments.registry_credentials.unwrap_or(defaults.credentials),
        default_endpoint: arguments.disable_default_registry_endpoint != Some(true),
        providers,
    })
}

/// Parses the kubelet's container log rotation flags.
fn log_rotation(size: Option<String>, files: Option<u32>) -> Result<Rotation, SettingsError> {
    let invalid = |flag, value, expected| SettingsError::Value { flag, value, expected };
    let Rotation { largest, files: default_files } = Rotation::default();
    let largest = match size {
        None => largest,
        Some(size) => {
            let bytes = Quantity::parse(&size).ok().and_then(|size| u64::try_from(size.value()).ok());
            let bytes = bytes.filter(|bytes| *bytes > 0);
            bytes.ok_or_else(|| invalid("container-log-max-size", size, "a size such as 10Mi"))?
        }
    };
    match files.unwrap_or(default_files) {
        files @ 2..=Rotation::MAX_FILES => Ok(Rotation { largest, files }),
        other => Err(invalid("container-log-max-files", other.to_string(), "from 2 to 20")),
    }
}

/// Maps a flag's value to its entry in `words`. The first entry is the default.
fn parse_choice<T: Copy>(
    flag: &'static str,
    configured: Option<&str>,
    words: &[(&str, T)],
    expected: &'static str,
) -> Result<T, SettingsError> {
    let choice = words.iter().find(|(word, _)| configured.is_none_or(|configured| configured == *word));
    let invalid = || SettingsError::Value { flag, value: configured.unwrap_or_default().to_owned(), expected };
    choice.map(|(_, value)| *value).ok_or_else(invalid)
}

/// Whether the CPU manager policy is `static`, which allows exclusive CPUs.
fn is_static_cpu_policy(policy: Option<String>) -> Result<bool, SettingsError> {
    parse_choice("cpu-manager-policy", policy.as_deref(), &[("none", false), ("static", true)], "none or static")
}

/// Parses the topology manager policy.
fn topology_policy(policy: Option<String>) -> Result<TopologyPolicy, SettingsError> {
    let choices = [
        ("none", TopologyPolicy::None),
        ("best-effort", TopologyPolicy::BestEffort),
        ("restricted", TopologyPolicy::Restricted),
        ("single-numa-node", TopologyPolicy::SingleNumaNode),
    ];
    let expected = "none, best-effort, restricted or single-numa-node";
    parse_choice("topology-manager-policy", policy.as_deref(), &choices, expected)
}

fn topology_scope(scope: Option<String>) -> Result<TopologyScope, SettingsError> {
    let choices = [("container", TopologyScope::Container), ("pod", TopologyScope::Pod)];
    parse_choice("topology-manager-scope", scope.as_deref(), &choices, "container or pod")
}

/// Returns the reserved memory per NUMA node if the memory manager policy is `Static`.
fn numa_memory(policy: Option<String>, reserved: &[String]) -> Result<Option<ReservedMemory>, SettingsError> {
    let is_static = parse_choice(
        "memory-manager-policy",
        policy.as_deref(),
        &[("None", false), ("Static", true)],
        "None or Static",
    )?;
    match (is_static, reserved) {
        (false, []) => Ok(None),
        (false, _) => {
            let reason = "--reserved-memory takes effect only with the `Static` policy";
            Err(SettingsError::Missing { flag: "memory-manager-policy", reason })
        }
        (true, _) => {
            let (flag, value) = ("reserved-memory", reserved.join(";"));
            let invalid = |_| SettingsError::Value {
                flag,
                value,
                expected: "an amount of memory per NUMA node, such as 0:memory=1Gi",
            };
            ReservedMemory::read(reserved).map(Some).map_err(invalid)
        }
    }
}

/// Reads the join token and validates it before anything starts.
fn token(direct: Option<&str>, file: Option<&std::path::Path>) -> Result<Option<String>, SettingsError> {
    let token = settings::token(direct, file)?;
    token.as_deref().map(|text| settings::join_token(text, "agent")).transpose()?;
    Ok(token)
}

/// Once the node has joined, its token is spent, and the file may have been removed or overwritten.
fn needed_token(settings: &AgentArguments) -> Result<Option<String>, SettingsError> {
    match token(settings.token.as_deref(), settings.token_file.as_deref()) {
        Err(error) if host_check::has_joined(settings.data_dir.as_deref().unwrap_or(DATA_DIR.as_ref())) => {
            tracing::info!(%error, "ignoring the token, because this node has already joined");
            Ok(None)
        }
        token => token,
    }
}

/// Validates the cluster domain. It is part of Service DNS names, so each label must be a valid DNS label.
fn domain(configured: Option<String>) -> Result<Option<String>, SettingsError> {
    let Some(value) = configured else { return Ok(None) };
    let domain = value.trim_end_matches('.').to_ascii_lowercase();
    let is_valid_label = |part: &str| {
        let letters = part.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-');
        letters && (1..=63).contains(&part.len()) && !part.starts_with('-') && !part.ends_with('-')
    };
    if domain.len() < 128 && domain.split('.').all(is_valid_label) {
        return Ok(Some(domain));
    }
    Err(SettingsError::Value { flag: "cluster-domain", value, expected: "a DNS name such as cluster.local" })
}

/// Sums `--system-reserved` and `--kube-reserved`.
fn reserved(system: Option<&str>, kube: Option<&str>) -> Result<ReservedResources> {
    let system: ReservedResources = system.unwrap_or_default().parse().context("--system-reserved")?;
    system.plus(kube.unwrap_or_default()).context("--kube-reserved")
}

/// Parses the kubelet's eviction flags.
fn eviction(settings: &AgentArguments) -> Result<EvictionRules> {
    let options = EvictionOptions {
        hard: settings.eviction_hard.as_deref().unwrap_or_default(),
        soft: settings.eviction_soft.as_deref().unwrap_or_default(),
        soft_grace_period: settings.eviction_soft_grace_period.as_deref().unwrap_or_default(),
        minimum_reclaim: settings.eviction_minimum_reclaim.as_deref().unwrap_or_default(),
        max_pod_grace_period: settings.eviction_max_pod_grace_period.map(|limit| Duration::from_secs(limit.into())),
        pressure_transition_period: settings.eviction_pressure_transition_period.map(|span| span.0),
    };
    Ok(EvictionRules::read(&options)?)
}

/// Parses the graceful node shutdown flags: either periods by pod priority, or one period with a share for critical
/// pods.
fn shutdown_periods(settings: &AgentArguments) -> Result<ShutdownPeriods, SettingsError> {
    let (total, critical) = (settings.shutdown_grace_period, settings.shutdown_grace_period_critical_pods);
    let flag = "shutdown-grace-period-by-pod-priority";
    match settings.shutdown_grace_period_by_pod_priority.as_deref() {
        None if total.or(critical).is_none() => Ok(ShutdownPeriods::default()),
        None => shutdown_grace(total, critical),
        Some(text) if total.or(critical).is_none() => {
            settings::parse(flag, text, "a list of priorities and durations, such as 0=60s,100000=10s")
        }
        Some(text) => {
            let expected = "allowed together with --shutdown-grace-period, which configures the same periods";
            Err(SettingsError::Value { flag, value: text.to_owned(), expected })
        }
    }
}

/// Validates the total grace period and the part of it that is reserved for critical pods.
fn shutdown_grace(total: Option<Span>, critical: Option<Span>) -> Result<ShutdownPeriods, SettingsError> {
    let invalid =
        |flag, configured: Span, expected| Err(SettingsError::Value { flag, value: configured.to_string(), expected });
    let time = |configured: Option<Span>| configured.map_or(Duration::ZERO, |span| span.0);
    match (total, critical) {
        (Some(span), _) if !span.0.is_zero() && span.0 < Duration::from_secs(1) => {
            invalid("shutdown-grace-period", span, "0s, or at least 1s")
        }
        (_, Some(span)) if span.0 > time(total) => invalid(
            "shutdown-grace-period-critical-pods",
            span,
            "a part of --shutdown-grace-period; it must not exceed the total",
        ),
        _ => Ok(ShutdownPeriods::new(time(total), time(critical))),
    }
}

fn labels(configured: &[String]) -> Result<std::collections::BTreeMap<String, String>, SettingsError> {
    let pair = |label: &String| {
        let invalid = || SettingsError::Value { flag: "node-label", value: label.clone(), expected: "key=value" };
        label.split_once('=').map(|(key, value)| (key.to_owned(), value.to_owned())).ok_or_else(invalid)
    };
    configured.iter().map(pair).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cluster_domain_must_be_a_dns_name() {
        let read = |text: &str| domain(Some(text.to_owned())).ok().flatten();
        assert_eq!(read("Corp.Example."), Some("corp.example".to_owned()));
        assert_eq!(read("local"), Some("local".to_owned()));
        for invalid in ["", ".", "a..b", "-a.b", "a b", "ä.b", &"a".repeat(64)] {
            assert_eq!(read(invalid), None, "{invalid}");
        }
    }

    #[test]
    fn node_has_one_address_or_one_of_each_family() {
        let read = |text: &str| {
            let describe = |(first, v6): (IpAddr, Option<Ipv6Addr>)| format!("{first} {}", v6.is_some());
            addresses(text).map(describe).map_err(|error| error.to_string())
        };
        assert_eq!(read("192.0.2.1"), Ok("192.0.2.1 false".to_owned()));
        assert_eq!(read("192.0.2.1, 2001:db8::1"), Ok("192.0.2.1 true".to_owned()));
        for invalid in ["", "n1", "192.0.2.1,", "192.0.2.1,192.0.2.2", "2001:db8::1,192.0.2.1", "192.0.2.1,::1,::2"] {
            assert!(read(invalid).is_err_and(|error| error.contains("an IPv4 and an IPv6 address")), "{invalid}");
        }
    }

    #[test]
    fn external_ip_allows_at_most_one_address_per_family() {
        let read = |configured: &[&str]| {
            let configured: Vec<String> = configured.iter().map(|text| (*text).to_owned()).collect();
            external_addresses(&configured).map(|read| read.len()).map_err(|error| error.to_string())
        };
        assert_eq!(
            [read(&[]), read(&["198.51.100.1"]), read(&["2001:db8::9", " 198.51.100.1"])],
            [Ok(0), Ok(1), Ok(2)]
        );
        for invalid in [&["n1"][..], &[""], &["127.0.0.1"], &["198.51.100.1", "198.51.100.2"]] {
            assert!(read(invalid).is_err_and(|error| error.starts_with("--node-external-ip")), "{invalid:?}");
        }
    }

    #[test]
    fn cni_flags_require_network_cni() {
        let read = |network: Option<&str>, rules: Option<&str>, bin_dir: Option<&str>| {
            let read = cni((network, rules), None, bin_dir.map(PathBuf::from));
            read.map(|config| config.map(|config| config.leaves_rules)).map_err(|error| error.to_string())
        };
        assert_eq!([read(None, None, None), read(Some("built-in"), None, None)], [Ok(None), Ok(None)]);
        assert_eq!(read(Some("cni"), None, Some("/opt/cni")), Ok(Some(false)));
        assert_eq!(read(Some("cni"), Some("cni"), None), Ok(Some(true)));
        let error_without_cni = "--network is needed: the CNI flags take effect only with --network cni".to_owned();
        assert_eq!(
            [read(None, Some("cni"), None), read(None, None, Some("/opt"))],
            [Err(error_without_cni.clone()), Err(error_without_cni)]
        );
        assert_eq!(
            read(Some("calico"), None, None),
            Err("--network: \"calico\" is not `built-in` or `cni`".to_owned())
        );
    }

    #[test]
    fn log_rotation_rejects_values_out_of_range() {
        let read = |size: &str, files: u32| log_rotation(Some(size.to_owned()), Some(files)).ok();
        assert_eq!(read("1Mi", 2), Some(Rotation { largest: 1 << 20, files: 2 }));
        assert_eq!([read("1Mi", 1), read("1Mi", 21), read("0", 5), read("much", 5)], [None; 4]);
    }

    #[test]
    fn cpu_manager_policy_is_none_or_static() {
        let read = |policy: Option<&str>| is_static_cpu_policy(policy.map(str::to_owned)).ok();
        assert_eq!(
            [None, Some("none"), Some("static"), Some("best")].map(read),
            [Some(false), Some(false), Some(true), None]
        );
    }

    #[test]
    fn topology_and_memory_manager_flags_parse_like_kubelet() {
        let policy = |word: &str| topology_policy(Some(word.to_owned())).ok();
        let known = ["none", "best-effort", "restricted", "single-numa-node", "strict"].map(policy);
        let policies = [TopologyPolicy::None, TopologyPolicy::BestEffort, TopologyPolicy::Restricted];
        assert_eq!(known[..3], policies.map(Some));
        assert_eq!(known[3..], [Some(TopologyPolicy::SingleNumaNode), None]);
        assert!(topology_scope(Some("node".to_owned())).is_err());

        let memory = |policy: Option<&str>, reserved: &[&str]| {
            let reserved: Vec<String> = reserved.iter().map(|text| (*text).to_owned()).collect();
            let read = numa_memory(policy.map(str::to_owned), &reserved);
            read.map(|memory| memory.map(|memory| memory.all())).map_err(|error| error.to_string())
        };
        assert_eq!([memory(None, &[]), memory(Some("None"), &[])], [Ok(None), Ok(None)]);
        assert_eq!(memory(Some("Static"), &["0:memory=1Ki;1:memory=1Ki", "2:memory=1Ki"]), Ok(Some(3072)));
        assert!(memory(None, &["0:memory=1Ki"]).is_err_and(|error| error.starts_with("--memory-manager-policy")));
        assert!(memory(Some("Static"), &["1Ki"]).is_err_and(|error| error.starts_with("--reserved-memory: \"1Ki\"")));
    }

    #[test]
    fn both_kinds_of_reserved_memory_add_up() {
        let read = |system: &str, kube: &str| reserved(Some(system), Some(kube)).map_err(|error| format!("{error:#}"));
        assert_eq!(read("memory=1Gi", "memory=1Gi").map(|reserved| reserved.memory_bytes), Ok(2 << 30));
        assert!(read("", "disk=1Gi").is_err_and(|error| error.starts_with("--kube-reserved: \"disk=1Gi\"")));
    }

    #[test]
    fn credential_providers_need_config_and_bin_dir() {
        let read = |config: Option<&str>, bin_dir: Option<&str>| {
            let arguments = RegistryArguments {
                image_credential_provider_config: config.map(PathBuf::from),
                image_credential_provider_bin_dir: bin_dir.map(PathBuf::from),
                ..RegistryArguments::default()
            };
            let paths = |files: RegistryFiles| files.providers.map(|files| [files.config, files.programs]);
            registries(arguments).map(paths).map_err(|error| error.to_string())
        };
        assert_eq!(read(None, None), Ok(None));
        assert_eq!(read(Some("/a.yaml"), Some("/bin")), Ok(Some(["/a.yaml", "/bin"].map(PathBuf::from))));
        assert!(
            read(Some("/a.yaml"), None).is_err_and(|error| error.starts_with("--image-credential-provider-bin-dir"))
        );
        assert!(read(None, Some("/bin")).is_err_and(|error| error.starts_with("--image-credential-provider-config")));
    }

    #[test]
    fn eviction_flags_are_applied_and_errors_name_the_flag() {
        let read = |minimum: &str| {
            let settings = AgentArguments {
                eviction_soft: Some("memory.available<1Gi".to_owned()),
                eviction_soft_grace_period: Some("memory.available=1m".to_owned()),
                eviction_max_pod_grace_period: Some(30),
                eviction_minimum_reclaim: Some(minimum.to_owned()),
                eviction_pressure_transition_period: Some(Span(Duration::from_secs(60))),
                ..AgentArguments::default()
            };
            let read = eviction(&settings).map_err(|error| format!("{error:#}"));
            read.map(|rules| [rules.pod_grace, rules.transition].map(|time| time.as_secs()))
        };
        assert_eq!(read("nodefs.available=1Gi"), Ok([30, 60]));
        assert!(read("much").is_err_and(|error| error.starts_with("--eviction-minimum-reclaim: \"much\"")));
    }

    #[test]
    fn shutdown_grace_period_flags_are_validated() {
        let read = |total: Option<&str>, critical: Option<&str>, all: Option<&str>| {
            let span = |text: &str| text.parse().expect("a valid duration");
            let settings = AgentArguments {
                shutdown_grace_period: total.map(span),
                shutdown_grace_period_critical_pods: critical.map(span),
                shutdown_grace_period_by_pod_priority: all.map(str::to_owned),
                ..AgentArguments::default()
            };
            shutdown_periods(&settings).map_err(|error| error.to_string())
        };
        let seconds = Duration::from_secs;
        let is_default = |total| read(total, None, None).map(|periods| periods.fallback().is_some());
        assert_eq!([is_default(None), is_default(Some("0s"))], [Ok(true), Ok(false)]);
        assert_eq!(read(Some("30s"), Some("10s"), None), Ok(ShutdownPeriods::new(seconds(30), seconds(10))));
        assert!(read(None, Some("10s"), None).is_err_and(|error| error.contains("critical-pods")));
        assert!(read(Some("10ms"), None, None).is_err());
        assert_eq!(read(None, None, Some("0=1m,100=10s")).map(|periods| periods.total()), Ok(seconds(70)));
        assert!(read(None, None, Some("1m")).is_err_and(|error| error.contains("such as 0=60s")));
        assert!(read(Some("30s"), None, Some("0=1m")).is_err_and(|error| error.contains("--shutdown-grace-period,")));
    }

    #[test]
    fn node_labels_must_be_key_value_pairs() {
        let read = labels(&["a=b".to_owned(), "disk=ssd=fast".to_owned()]).unwrap();
        assert_eq!(read["disk"], "ssd=fast");
        assert!(labels(&["lonely".to_owned()]).is_err());
    }
}
