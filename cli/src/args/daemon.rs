//! The settings of `server`, `agent` and `dev`.
//!
//! Each is an option here, because the same struct is read from flags, from the environment and from the `--config` file;
//! `settings::resolve` lays them over each other, and the daemon puts the default where none of them spoke. In the file the
//! names are those of the flags without the dashes before them: `data-dir: /srv/xebec`.

use std::num::{NonZeroU32, NonZeroUsize};
use std::path::PathBuf;

use clap::Args;
use serde::{Deserialize, Serialize};

use super::{Files, Millis, Span};
use crate::yaml;

/// Of `server`.
#[derive(Clone, Debug, Default, Args, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields, default)]
pub(crate) struct ServerArguments {
    /// YAML file with any of these settings; flags and environment win over it
    #[arg(long, env = "XEBEC_CONFIG", value_name = "FILE")]
    #[serde(skip)]
    pub(crate) config: Option<PathBuf>,
    /// Unique among the masters [default: the host's name]
    #[arg(long, env = "XEBEC_NAME")]
    pub(crate) name: Option<String>,
    /// Certificates, keys and state [default: /var/lib/xebec/server]
    #[arg(long, env = "XEBEC_DATA_DIR", value_name = "DIR")]
    pub(crate) data_dir: Option<PathBuf>,
    /// Where the API is served [default: 0.0.0.0:6443]
    #[arg(long, env = "XEBEC_LISTEN", value_name = "ADDRESS:PORT")]
    pub(crate) listen: Option<String>,
    /// Where Raft is served to the other masters [default: 0.0.0.0:6444]
    #[arg(long, env = "XEBEC_PEER_LISTEN", value_name = "ADDRESS:PORT")]
    pub(crate) peer_listen: Option<String>,
    /// Where others reach this master: an IP address or DNS name [default: the address of the default route]
    #[arg(long, env = "XEBEC_ADVERTISE_ADDRESS", value_name = "ADDRESS")]
    pub(crate) advertise_address: Option<String>,
    /// Make a new cluster, unless the data directory holds one
    #[arg(long, env = "XEBEC_CLUSTER_INIT", num_args = 0..=1, default_missing_value = "true", value_name = "BOOL")]
    pub(crate) cluster_init: Option<bool>,
    /// A master of the cluster to join, unless the data directory holds one
    #[arg(long, env = "XEBEC_SERVER", value_name = "https://HOST:6443")]
    pub(crate) server: Option<String>,
    /// Join token with role server
    #[arg(long, env = "XEBEC_TOKEN", hide_env_values = true)]
    pub(crate) token: Option<String>,
    /// File that holds the join token; keeps it out of the process list
    #[arg(long, env = "XEBEC_TOKEN_FILE", value_name = "FILE", conflicts_with = "token")]
    pub(crate) token_file: Option<PathBuf>,
    /// Addresses of pods; each node gets a /24 of it. With IPv6: 10.42.0.0/16,fd00:42::/56 or fd00:42::/56 [default: 10.42.0.0/16]
    #[arg(long, env = "XEBEC_CLUSTER_CIDR", value_name = "CIDR")]
    pub(crate) cluster_cidr: Option<String>,
    /// Addresses of Services. With IPv6: 10.43.0.0/16,fd00:43::/112 or fd00:43::/112 [default: 10.43.0.0/16]
    #[arg(long, env = "XEBEC_SERVICE_CIDR", value_name = "CIDR")]
    pub(crate) service_cidr: Option<String>,
    /// How nodes encrypt what their pods send to other nodes: wireguard or none. Sets it for the whole cluster [default: as it is]
    #[arg(long, env = "XEBEC_NETWORK_ENCRYPTION", value_name = "NAME")]
    pub(crate) network_encryption: Option<String>,
    /// More names and addresses for the serving certificate
    #[arg(long = "tls-san", env = "XEBEC_TLS_SAN", value_name = "NAME", value_delimiter = ',')]
    #[serde(skip_serializing_if = "Vec::is_empty", deserialize_with = "yaml::texts")]
    pub(crate) tls_san: Vec<String>,
    /// Issuer of ServiceAccount tokens; further ones are accepted too [default: the URL of the Service `kubernetes`]
    #[arg(long, env = "XEBEC_SERVICE_ACCOUNT_ISSUER", value_name = "URL", value_delimiter = ',')]
    #[serde(skip_serializing_if = "Vec::is_empty", deserialize_with = "yaml::texts")]
    pub(crate) service_account_issuer: Vec<String>,
    /// Where OpenID Connect clients are told to find the public keys of ServiceAccount tokens [default: at this master]
    #[arg(long, env = "XEBEC_SERVICE_ACCOUNT_JWKS_URI", value_name = "URL")]
    pub(crate) service_account_jwks_uri: Option<String>,
    /// How often nodes say that they live, 1s to 4s; more saves the masters of thousands of nodes CPU time [default: 1s]
    #[arg(long, env = "XEBEC_NODE_HEARTBEAT_INTERVAL", value_name = "TIME")]
    pub(crate) node_heartbeat_interval: Option<Span>,
    /// How long a node may be silent before it counts as lost [default: 4s, or four heartbeats]
    #[arg(long, env = "XEBEC_NODE_MONITOR_GRACE", value_name = "TIME")]
    pub(crate) node_monitor_grace: Option<Span>,
    /// How long pods stay on a lost node before they are replaced [default: 10s]
    #[arg(long, env = "XEBEC_UNREACHABLE_TOLERATION", value_name = "TIME")]
    pub(crate) unreachable_toleration: Option<Span>,
    /// How often the leading master shows itself to the others; a number is in milliseconds [default: 100ms]
    #[arg(long, env = "XEBEC_HEARTBEAT_INTERVAL", value_name = "TIME")]
    pub(crate) heartbeat_interval: Option<Millis>,
    /// How long the others wait for it at least, five intervals or more; longer by themselves where it is often late [default: 500ms]
    #[arg(long, env = "XEBEC_ELECTION_TIMEOUT", value_name = "TIME")]
    pub(crate) election_timeout: Option<Millis>,
    /// Size of the state at which new objects are refused, such as 4Gi, or `off`; the same for all masters [default: a quarter of the memory, at most 2Gi]
    #[arg(long, env = "XEBEC_STORE_QUOTA", value_name = "SIZE")]
    pub(crate) store_quota: Option<String>,
    /// Where requests are recorded, one JSON line each; `none`: nowhere [default: audit/audit.log in the data directory]
    #[arg(long, env = "XEBEC_AUDIT_LOG_PATH", value_name = "FILE")]
    pub(crate) audit_log_path: Option<PathBuf>,
    /// Megabytes of records after which a new file is begun [default: 100]
    #[arg(long, env = "XEBEC_AUDIT_LOG_MAXSIZE", value_name = "MB")]
    pub(crate) audit_log_maxsize: Option<u64>,
    /// Files of records that are kept beside the newest [default: 10]
    #[arg(long, env = "XEBEC_AUDIT_LOG_MAXBACKUP", value_name = "COUNT")]
    pub(crate) audit_log_maxbackup: Option<usize>,
    /// Days for which they are kept [default: 30]
    #[arg(long, env = "XEBEC_AUDIT_LOG_MAXAGE", value_name = "DAYS")]
    pub(crate) audit_log_maxage: Option<u32>,
    /// When the state is saved: a cron schedule in the machine's time zone, or `off` [default: 0 */12 * * *]
    #[arg(long, env = "XEBEC_SNAPSHOT_SCHEDULE", value_name = "CRON")]
    pub(crate) snapshot_schedule: Option<String>,
    /// Snapshots that are kept on each master, and in the store [default: 5]
    #[arg(long, env = "XEBEC_SNAPSHOT_RETENTION", value_name = "COUNT")]
    pub(crate) snapshot_retention: Option<NonZeroUsize>,
    /// How long they are kept at most, such as 720h; the newest always is [default: as long as they are not too many]
    #[arg(long, env = "XEBEC_SNAPSHOT_MAX_AGE", value_name = "TIME")]
    pub(crate) snapshot_max_age: Option<Span>,
    /// Where a master keeps its snapshots [default: snapshots in the data directory]
    #[arg(long, env = "XEBEC_SNAPSHOT_DIR", value_name = "DIR")]
    pub(crate) snapshot_dir: Option<PathBuf>,
    /// A store that speaks S3, to which they are copied too; the same for all masters
    #[arg(long, env = "XEBEC_SNAPSHOT_STORE", value_name = "s3://BUCKET/PREFIX")]
    pub(crate) snapshot_store: Option<String>,
    /// The server of that store [default: that of AWS]
    #[arg(long, env = "XEBEC_S3_ENDPOINT", value_name = "https://HOST:PORT")]
    pub(crate) s3_endpoint: Option<String>,
    /// Its region [default: us-east-1]
    #[arg(long, env = "XEBEC_S3_REGION", value_name = "NAME")]
    pub(crate) s3_region: Option<String>,
    /// How its buckets are addressed: `path` for HOST/BUCKET, or `dns` for BUCKET.HOST (virtual-hosted style) [default: path]
    #[arg(long, env = "XEBEC_S3_BUCKET_LOOKUP", value_name = "STYLE")]
    pub(crate) s3_bucket_lookup: Option<String>,
    /// File with aws_access_key_id and aws_secret_access_key, or with a role; mode 0600 [default: the variables AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY]
    #[arg(long, env = "XEBEC_S3_CREDENTIALS_FILE", value_name = "FILE")]
    pub(crate) s3_credentials_file: Option<PathBuf>,
    /// Who has signed its certificate [default: whom the system trusts]
    #[arg(long, env = "XEBEC_S3_CA_FILE", value_name = "FILE")]
    pub(crate) s3_ca_file: Option<PathBuf>,
    /// Where the admin kubeconfig is copied to, unless one of others is there. Changes in it stay [default: only in the data directory]
    #[arg(long, env = "XEBEC_WRITE_KUBECONFIG", value_name = "FILE")]
    pub(crate) write_kubeconfig: Option<PathBuf>,
    /// Permissions of that copy, such as 0644. Anyone who can read it is the cluster's administrator [default: 0600]
    #[arg(long, env = "XEBEC_WRITE_KUBECONFIG_MODE", value_name = "MODE")]
    pub(crate) write_kubeconfig_mode: Option<super::FileMode>,
}

/// Of `agent`.
#[derive(Clone, Debug, Default, Args, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields, default)]
pub(crate) struct AgentArguments {
    /// YAML file with any of these settings; flags and environment win over it
    #[arg(long, env = "XEBEC_CONFIG", value_name = "FILE")]
    #[serde(skip)]
    pub(crate) config: Option<PathBuf>,
    /// The node's name [default: the host's name]
    #[arg(long, env = "XEBEC_NODE_NAME", value_name = "NAME")]
    pub(crate) node_name: Option<String>,
    /// Certificates, images, pods [default: /var/lib/xebec/agent]
    #[arg(long, env = "XEBEC_DATA_DIR", value_name = "DIR")]
    pub(crate) data_dir: Option<PathBuf>,
    /// A master; give several for a join that survives one of them. Later the agent knows them all
    #[arg(long, env = "XEBEC_SERVER", value_name = "https://HOST:6443", value_delimiter = ',')]
    #[serde(skip_serializing_if = "Vec::is_empty", deserialize_with = "yaml::texts")]
    pub(crate) server: Vec<String>,
    /// Join token with role agent
    #[arg(long, env = "XEBEC_TOKEN", hide_env_values = true)]
    pub(crate) token: Option<String>,
    /// File that holds the join token; keeps it out of the process list
    #[arg(long, env = "XEBEC_TOKEN_FILE", value_name = "FILE", conflicts_with = "token")]
    pub(crate) token_file: Option<PathBuf>,
    /// The node's own address; with IPv6: 192.0.2.1,2001:db8::1 [default: the addresses of the default routes]
    #[arg(long, env = "XEBEC_NODE_ADDRESS", value_name = "IP")]
    pub(crate) node_address: Option<String>,
    /// Where the world outside reaches the node, if at another address; of two families: 198.51.100.1,2001:db8:9::1 [default: none]
    #[arg(long, env = "XEBEC_NODE_EXTERNAL_IP", value_name = "IP", value_delimiter = ',')]
    #[serde(skip_serializing_if = "Vec::is_empty", deserialize_with = "yaml::texts")]
    pub(crate) node_external_ip: Vec<String>,
    /// Socket of a containerd that runs already [default: start one and look after it]
    #[arg(long, env = "XEBEC_CONTAINERD_ADDRESS", value_name = "SOCKET")]
    pub(crate) containerd_address: Option<PathBuf>,
    /// The containerd program to start [default: containerd]
    #[arg(long, env = "XEBEC_CONTAINERD_BINARY", value_name = "FILE")]
    pub(crate) containerd_binary: Option<PathBuf>,
    /// The OCI runtime that starts containers [default: runc]
    #[arg(long, env = "XEBEC_RUNTIME", value_name = "FILE")]
    pub(crate) runtime: Option<PathBuf>,
    /// Who connects pods: `built-in`, or `cni` for plugins of your own; the same on every node [default: built-in]
    #[arg(long, env = "XEBEC_NETWORK", value_name = "WHO")]
    pub(crate) network: Option<String>,
    /// With `--network cni`, who leads to Services, answers DNS and keeps policies: `built-in`, or `cni` [default: built-in]
    #[arg(long, env = "XEBEC_NETWORK_RULES", value_name = "WHO")]
    pub(crate) network_rules: Option<String>,
    /// Where files describe the network of plugins; the first one counts [default: /etc/cni/net.d]
    #[arg(long, env = "XEBEC_CNI_CONF_DIR", value_name = "DIR")]
    pub(crate) cni_conf_dir: Option<PathBuf>,
    /// Where the plugins' programs are [default: /opt/cni/bin]
    #[arg(long, env = "XEBEC_CNI_BIN_DIR", value_name = "DIR")]
    pub(crate) cni_bin_dir: Option<PathBuf>,
    /// The cgroup that all pods are below [default: xebec]
    #[arg(long, env = "XEBEC_ROOT_CGROUP", value_name = "PATH")]
    pub(crate) root_cgroup: Option<String>,
    /// Where storage drivers and device plugins find a kubelet's directories [default: /var/lib/kubelet; with a root cgroup `kubelet` in the data directory]
    #[arg(long, env = "XEBEC_KUBELET_DIR", value_name = "DIR")]
    pub(crate) kubelet_dir: Option<PathBuf>,
    /// Where the node answers metrics-server, Prometheus and others that ask kubelets; 0: nowhere [default: 10250]
    #[arg(long, env = "XEBEC_KUBELET_PORT", value_name = "PORT")]
    pub(crate) kubelet_port: Option<u16>,
    /// Label of the node: key=value
    #[arg(long = "node-label", env = "XEBEC_NODE_LABEL", value_name = "LABEL", value_delimiter = ',')]
    #[serde(skip_serializing_if = "Vec::is_empty", deserialize_with = "yaml::texts")]
    pub(crate) node_label: Vec<String>,
    /// Taint of the node when it first joins: key=value:Effect
    #[arg(long = "node-taint", env = "XEBEC_NODE_TAINT", value_name = "TAINT", value_delimiter = ',')]
    #[serde(skip_serializing_if = "Vec::is_empty", deserialize_with = "yaml::texts")]
    pub(crate) node_taint: Vec<String>,
    /// Most pods at a time [default: 250]
    #[arg(long, env = "XEBEC_MAX_PODS", value_name = "COUNT")]
    pub(crate) max_pods: Option<u32>,
    /// Most processes and threads of one pod [default: as many as the node can have]
    #[arg(long, env = "XEBEC_POD_MAX_PIDS", value_name = "COUNT")]
    pub(crate) pod_max_pids: Option<NonZeroU32>,
    /// `static`: containers that ask for whole CPUs, in pods of class Guaranteed, get some for themselves [default: none]
    #[arg(long, env = "XEBEC_CPU_MANAGER_POLICY", value_name = "POLICY")]
    pub(crate) cpu_manager_policy: Option<String>,
    /// CPUs that are for the node itself, such as 0-1: single containers never get them, and pods are not promised as many
    #[arg(long, env = "XEBEC_RESERVED_CPUS", value_name = "CPUS")]
    pub(crate) reserved_cpus: Option<String>,
    /// What containers have for themselves is on the same NUMA nodes: none, best-effort, restricted or single-numa-node [default: none]
    #[arg(long, env = "XEBEC_TOPOLOGY_MANAGER_POLICY", value_name = "POLICY")]
    pub(crate) topology_manager_policy: Option<String>,
    /// For each `container`, or for all of a `pod` together [default: container]
    #[arg(long, env = "XEBEC_TOPOLOGY_MANAGER_SCOPE", value_name = "SCOPE")]
    pub(crate) topology_manager_scope: Option<String>,
    /// `Static`: containers of pods of class Guaranteed have memory of as few NUMA nodes as will do [default: None]
    #[arg(long, env = "XEBEC_MEMORY_MANAGER_POLICY", value_name = "POLICY")]
    pub(crate) memory_manager_policy: Option<String>,
    /// With that policy, memory of a NUMA node that is not for pods, such as 0:memory=1Gi [default: that of --system-reserved, of the first]
    #[arg(long, env = "XEBEC_RESERVED_MEMORY", value_name = "AMOUNTS")]
    #[serde(skip_serializing_if = "Vec::is_empty", deserialize_with = "yaml::texts")]
    pub(crate) reserved_memory: Vec<String>,
    /// For `static`: full-pcpus-only=true gives out whole cores, strict-cpu-reservation=true keeps all pods off reserved CPUs
    #[arg(long, env = "XEBEC_CPU_MANAGER_POLICY_OPTIONS", value_name = "OPTIONS", value_delimiter = ',')]
    #[serde(skip_serializing_if = "Vec::is_empty", deserialize_with = "yaml::texts")]
    pub(crate) cpu_manager_policy_options: Vec<String>,
    /// `LimitedSwap`: containers of class Burstable may swap, in proportion to the memory that they request [default: NoSwap]
    #[arg(long, env = "XEBEC_SWAP_BEHAVIOR", value_name = "BEHAVIOR")]
    pub(crate) swap_behavior: Option<String>,
    /// The longest time after which a container that ended is started again, from 1s to 5m [default: 5m]
    #[arg(long, env = "XEBEC_MAX_CONTAINER_RESTART_PERIOD", value_name = "TIME")]
    pub(crate) max_container_restart_period: Option<Span>,
    /// Images that no pod uses go when so many per cent of the disk are in use; 100: not for that [default: 85]
    #[arg(long, env = "XEBEC_IMAGE_GC_HIGH_THRESHOLD", value_name = "PERCENT")]
    pub(crate) image_gc_high_threshold: Option<u32>,
    /// They go until no more than so many per cent of the disk are in use [default: 80]
    #[arg(long, env = "XEBEC_IMAGE_GC_LOW_THRESHOLD", value_name = "PERCENT")]
    pub(crate) image_gc_low_threshold: Option<u32>,
    /// How long an image stays at least, however full the disk is [default: 2m]
    #[arg(long, env = "XEBEC_MINIMUM_IMAGE_TTL_DURATION", value_name = "TIME")]
    pub(crate) minimum_image_ttl_duration: Option<Span>,
    /// How long an image may be unused, however empty the disk is, such as 168h [default: 0s, for ever]
    #[arg(long, env = "XEBEC_IMAGE_MAXIMUM_GC_AGE", value_name = "TIME")]
    pub(crate) image_maximum_gc_age: Option<Span>,
    /// How large a file of a container's log becomes before the next one is begun [default: 10Mi]
    #[arg(long, env = "XEBEC_CONTAINER_LOG_MAX_SIZE", value_name = "SIZE")]
    pub(crate) container_log_max_size: Option<String>,
    /// Files that are kept of each such log, from 2 to 20 [default: 5]
    #[arg(long, env = "XEBEC_CONTAINER_LOG_MAX_FILES", value_name = "COUNT")]
    pub(crate) container_log_max_files: Option<u32>,
    /// CPU and memory that are not for pods [default: cpu=100m,memory=256Mi]
    #[arg(long, env = "XEBEC_SYSTEM_RESERVED", value_name = "AMOUNTS")]
    pub(crate) system_reserved: Option<String>,
    /// The same for the agent and containerd, besides [default: none]
    #[arg(long, env = "XEBEC_KUBE_RESERVED", value_name = "AMOUNTS")]
    pub(crate) kube_reserved: Option<String>,
    /// Kernel parameters that pods may set beside the safe ones, such as net.core.somaxconn or kernel.msg*
    #[arg(long, env = "XEBEC_ALLOWED_UNSAFE_SYSCTLS", value_name = "NAMES", value_delimiter = ',')]
    #[serde(skip_serializing_if = "Vec::is_empty", deserialize_with = "yaml::texts")]
    pub(crate) allowed_unsafe_sysctls: Vec<String>,
    /// The domain of Services' names; the same on every node [default: cluster.local]
    #[arg(long, env = "XEBEC_CLUSTER_DOMAIN", value_name = "DOMAIN")]
    pub(crate) cluster_domain: Option<String>,
    /// File that names the resolvers for all other names [default: the system's resolv.conf]
    #[arg(long, env = "XEBEC_RESOLV_CONF", value_name = "FILE")]
    pub(crate) resolv_conf: Option<PathBuf>,
    /// Pods go when less is left [default: memory.available<100Mi,nodefs.available<10%,nodefs.inodesFree<5%,pid.available<10%]
    #[arg(long, env = "XEBEC_EVICTION_HARD", value_name = "THRESHOLDS")]
    pub(crate) eviction_hard: Option<String>,
    /// Pods go when less is left for a while, such as memory.available<1Gi [default: none]
    #[arg(long, env = "XEBEC_EVICTION_SOFT", value_name = "THRESHOLDS")]
    pub(crate) eviction_soft: Option<String>,
    /// For how long, such as memory.available=1m30s; each threshold of --eviction-soft needs one
    #[arg(long, env = "XEBEC_EVICTION_SOFT_GRACE_PERIOD", value_name = "TIMES")]
    pub(crate) eviction_soft_grace_period: Option<String>,
    /// Seconds that pods may take to end when a threshold of --eviction-soft makes them go [default: 0]
    #[arg(long, env = "XEBEC_EVICTION_MAX_POD_GRACE_PERIOD", value_name = "SECONDS")]
    pub(crate) eviction_max_pod_grace_period: Option<u32>,
    /// How much more than a threshold is left when pods have gone for it, such as nodefs.available=1Gi [default: nothing]
    #[arg(long, env = "XEBEC_EVICTION_MINIMUM_RECLAIM", value_name = "AMOUNTS")]
    pub(crate) eviction_minimum_reclaim: Option<String>,
    /// How long a node shows that it was short of something, and gets no new pods [default: 5m]
    #[arg(long, env = "XEBEC_EVICTION_PRESSURE_TRANSITION_PERIOD", value_name = "TIME")]
    pub(crate) eviction_pressure_transition_period: Option<Span>,
    /// How long a shutdown of the machine waits for pods, which then end as Failed; 0s: not at all [default: each pod has its own grace period, and runs again after the reboot]
    #[arg(long, env = "XEBEC_SHUTDOWN_GRACE_PERIOD", value_name = "TIME")]
    pub(crate) shutdown_grace_period: Option<Span>,
    /// The part of it that is for critical pods, which end last [default: 0s]
    #[arg(long, env = "XEBEC_SHUTDOWN_GRACE_PERIOD_CRITICAL_PODS", value_name = "TIME")]
    pub(crate) shutdown_grace_period_critical_pods: Option<Span>,
    /// In place of both, a time for each priority and above, such as 0=60s,100000=10s; the lowest end first
    #[arg(long, env = "XEBEC_SHUTDOWN_GRACE_PERIOD_BY_POD_PRIORITY", value_name = "TIMES")]
    pub(crate) shutdown_grace_period_by_pod_priority: Option<String>,
    /// Programs that give credentials for registries, as kubelets have them: a CredentialProviderConfig, or a directory of several
    #[arg(long, env = "XEBEC_IMAGE_CREDENTIAL_PROVIDER_CONFIG", value_name = "PATH")]
    pub(crate) image_credential_provider_config: Option<PathBuf>,
    /// Directory of the programs that --image-credential-provider-config names
    #[arg(long, env = "XEBEC_IMAGE_CREDENTIAL_PROVIDER_BIN_DIR", value_name = "DIR")]
    pub(crate) image_credential_provider_bin_dir: Option<PathBuf>,
    /// Directory of Pods, one a file, that the node runs by itself, whether or not there are masters
    #[arg(long, env = "XEBEC_POD_MANIFEST_PATH", value_name = "DIR")]
    pub(crate) pod_manifest_path: Option<PathBuf>,
    /// Mirrors, credentials and certificates of registries, as k3s has them [default: /etc/xebec/registries.yaml]
    #[arg(long, env = "XEBEC_PRIVATE_REGISTRY", value_name = "FILE")]
    pub(crate) private_registry: Option<PathBuf>,
    /// A directory with REGISTRY/hosts.toml, as containerd has them; counts before the file [default: /etc/xebec/certs.d]
    #[arg(long, env = "XEBEC_REGISTRY_CONFIG_PATH", value_name = "DIR")]
    pub(crate) registry_config_path: Option<PathBuf>,
    /// The node's own credentials, as `docker login` writes them [default: /etc/xebec/config.json]
    #[arg(long, env = "XEBEC_REGISTRY_CREDENTIALS", value_name = "FILE")]
    pub(crate) registry_credentials: Option<PathBuf>,
    /// Ask only the mirrors of a registry that has any in registries.yaml
    #[arg(long, env = "XEBEC_DISABLE_DEFAULT_REGISTRY_ENDPOINT", num_args = 0..=1, default_missing_value = "true", value_name = "BOOL")]
    pub(crate) disable_default_registry_endpoint: Option<bool>,
    /// Most images that are pulled at a time [default: 5]
    #[arg(long, env = "XEBEC_MAX_PARALLEL_IMAGE_PULLS", value_name = "COUNT")]
    pub(crate) max_parallel_image_pulls: Option<NonZeroUsize>,
    /// Neither take images from other nodes nor give them any
    #[arg(long, env = "XEBEC_DISABLE_IMAGE_SHARING", num_args = 0..=1, default_missing_value = "true", value_name = "BOOL")]
    pub(crate) disable_image_sharing: Option<bool>,
}

/// Of `dev`.
#[derive(Clone, Debug, Args)]
pub(crate) struct DevArguments {
    #[command(flatten)]
    pub(crate) files: Files,
    /// Print what containers write, in the namespaces of these objects
    #[arg(long)]
    pub(crate) logs: bool,
    /// Leave the pods running at the end; the next `xebec dev` takes them up
    #[arg(long)]
    pub(crate) keep: bool,
    /// Everything it keeps; what is there is used again
    #[arg(long, env = "XEBEC_DATA_DIR", value_name = "DIR", default_value = "/var/lib/xebec/dev")]
    pub(crate) data_dir: PathBuf,
    /// Where the API is served
    #[arg(long, env = "XEBEC_LISTEN", value_name = "ADDRESS:PORT", default_value = "127.0.0.1:6443")]
    pub(crate) listen: String,
    /// The node's own address; pods and the API use it [default: the address of the default route]
    #[arg(long, env = "XEBEC_NODE_ADDRESS", value_name = "IP")]
    pub(crate) node_address: Option<String>,
    /// The cgroup that all pods are below
    #[arg(long, env = "XEBEC_ROOT_CGROUP", value_name = "PATH", default_value = "xebec")]
    pub(crate) root_cgroup: String,
    #[command(flatten)]
    pub(crate) registries: RegistryArguments,
}

/// Of registries, where there is no `--config` file that could hold them. `agent` has the same written out: flattened, serde would not know
/// any more where in a file a mistake is.
#[derive(Clone, Debug, Default, Args)]
pub(crate) struct RegistryArguments {
    /// Mirrors, credentials and certificates of registries, as k3s has them [default: /etc/xebec/registries.yaml]
    #[arg(long, env = "XEBEC_PRIVATE_REGISTRY", value_name = "FILE")]
    pub(crate) private_registry: Option<PathBuf>,
    /// A directory with REGISTRY/hosts.toml, as containerd has them; counts before the file [default: /etc/xebec/certs.d]
    #[arg(long, env = "XEBEC_REGISTRY_CONFIG_PATH", value_name = "DIR")]
    pub(crate) registry_config_path: Option<PathBuf>,
    /// The node's own credentials, as `docker login` writes them [default: /etc/xebec/config.json]
    #[arg(long, env = "XEBEC_REGISTRY_CREDENTIALS", value_name = "FILE")]
    pub(crate) registry_credentials: Option<PathBuf>,
    /// Ask only the mirrors of a registry that has any in registries.yaml
    #[arg(long, env = "XEBEC_DISABLE_DEFAULT_REGISTRY_ENDPOINT", num_args = 0..=1, default_missing_value = "true", value_name = "BOOL")]
    pub(crate) disable_default_registry_endpoint: Option<bool>,
    /// Most images that are pulled at a time [default: 5]
    #[arg(long, env = "XEBEC_MAX_PARALLEL_IMAGE_PULLS", value_name = "COUNT")]
    pub(crate) max_parallel_image_pulls: Option<NonZeroUsize>,
    /// Programs that give credentials for registries, as kubelets have them: a CredentialProviderConfig, or a directory of several
    #[arg(long, env = "XEBEC_IMAGE_CREDENTIAL_PROVIDER_CONFIG", value_name = "PATH")]
    pub(crate) image_credential_provider_config: Option<PathBuf>,
    /// Directory of the programs that --image-credential-provider-config names
    #[arg(long, env = "XEBEC_IMAGE_CREDENTIAL_PROVIDER_BIN_DIR", value_name = "DIR")]
    pub(crate) image_credential_provider_bin_dir: Option<PathBuf>,
}

#[cfg(test)]
mod tests {
    use clap::{Arg, Command};

    use super::super::SourceArguments;
    use super::*;

    #[test]
    fn options_that_stand_twice_are_the_same() {
        let said = |one: &Arg| {
            let help = one.get_help().map(ToString::to_string);
            (one.get_id().to_string(), help, one.get_env().map(ToOwned::to_owned))
        };
        let all = |command: Command| command.get_arguments().map(said).collect::<Vec<_>>();
        let agent = all(AgentArguments::augment_args(Command::new("agent")));
        for one in all(RegistryArguments::augment_args(Command::new("dev"))) {
            assert!(agent.contains(&one), "{one:?}");
        }
        let server = all(ServerArguments::augment_args(Command::new("server")));
        let source = all(SourceArguments::augment_args(Command::new("inspect")));
        for one in source.iter().filter(|(id, ..)| id.starts_with("s3_")) {
            assert!(server.contains(one), "{one:?}");
        }
    }
}
