//! Settings of `server` and `agent`.
//!
//! Every field is optional because the same struct is read from flags, the environment and the `--config` file.
//! `settings::resolve` merges these sources, and the daemon applies the default to whatever is still unset. Keys in the
//! file are the flag names without the leading dashes: `data-dir: /srv/xebec`.

use std::num::{NonZeroU32, NonZeroUsize};
use std::path::PathBuf;

use clap::Args;
use serde::{Deserialize, Serialize};
use xebec_cli_input::yaml;

use super::{Millis, Span};

/// Arguments of `xebec server`.
#[derive(Clone, Debug, Default, Args, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields, default)]
pub(crate) struct ServerArguments {
    /// YAML file with any of these settings; flags and environment variables take precedence
    #[arg(long, env = "XEBEC_CONFIG", value_name = "FILE")]
    #[serde(skip)]
    pub(crate) config: Option<PathBuf>,
    /// Name of this master, unique among the masters [default: the hostname]
    #[arg(long, env = "XEBEC_NAME")]
    pub(crate) name: Option<String>,
    /// Directory for certificates, keys and cluster state [default: /var/lib/xebec/server]
    #[arg(long, env = "XEBEC_DATA_DIR", value_name = "DIR")]
    pub(crate) data_dir: Option<PathBuf>,
    /// Listen address of the API server [default: 0.0.0.0:6443]
    #[arg(long, env = "XEBEC_LISTEN", value_name = "ADDRESS:PORT")]
    pub(crate) listen: Option<String>,
    /// Listen address for Raft traffic from other masters [default: 0.0.0.0:6444]
    #[arg(long, env = "XEBEC_PEER_LISTEN", value_name = "ADDRESS:PORT")]
    pub(crate) peer_listen: Option<String>,
    /// IP address or DNS name at which this master is reachable [default: the address of the default route]
    #[arg(long, env = "XEBEC_ADVERTISE_ADDRESS", value_name = "ADDRESS")]
    pub(crate) advertise_address: Option<String>,
    /// Virtual IP address of the API: a free address in the masters' subnet, which the leader holds; `none` removes it.
    /// Applies to the whole cluster [default: keep the current setting]
    #[arg(long, env = "XEBEC_API_ADDRESS", value_name = "IP")]
    pub(crate) api_address: Option<String>,
    /// DNS name or load balancer that leads to the masters, for certificates, kubeconfigs and join commands; `none`
    /// removes it. Applies to the whole cluster [default: keep the current setting]
    #[arg(long, env = "XEBEC_API_HOST", value_name = "HOST[:PORT]")]
    pub(crate) api_host: Option<String>,
    /// Serve the web console over HTTPS at this address, such as 0.0.0.0:6480, with the same port on all masters;
    /// `xebec console` works without it [default: none]
    #[arg(long, env = "XEBEC_CONSOLE_LISTEN", value_name = "ADDRESS:PORT")]
    pub(crate) console_listen: Option<String>,
    /// URL of the web console in sign-in links [default: the host in the user's kubeconfig, with the console's port]
    #[arg(long, env = "XEBEC_CONSOLE_URL", value_name = "https://HOST:PORT")]
    pub(crate) console_url: Option<String>,
    /// PEM certificate chain of the web console, read again every minute [default: the API's certificate]
    #[arg(long, env = "XEBEC_CONSOLE_CERT_FILE", value_name = "FILE")]
    pub(crate) console_cert_file: Option<PathBuf>,
    /// PEM private key of --console-cert-file
    #[arg(long, env = "XEBEC_CONSOLE_KEY_FILE", value_name = "FILE")]
    pub(crate) console_key_file: Option<PathBuf>,
    /// Create a new cluster, unless the data directory already holds one
    #[arg(long, env = "XEBEC_CLUSTER_INIT", num_args = 0..=1, default_missing_value = "true", value_name = "BOOL")]
    pub(crate) cluster_init: Option<bool>,
    /// With --cluster-init, create the cluster even if another one answers, or if the network is down
    #[arg(long, env = "XEBEC_FORCE_CLUSTER_INIT", num_args = 0..=1, default_missing_value = "true", value_name = "BOOL")]
    pub(crate) force_cluster_init: Option<bool>,
    /// URL of a master of the cluster to join; a master that has joined looks there for its recovered cluster
    #[arg(long, env = "XEBEC_SERVER", value_name = "https://HOST:6443")]
    pub(crate) server: Option<String>,
    /// Join token with the server role; with --cluster-init, the init token of `xebec token generate`
    #[arg(long, env = "XEBEC_TOKEN", hide_env_values = true)]
    pub(crate) token: Option<String>,
    /// File containing the join token; keeps the token out of the process list
    #[arg(long, env = "XEBEC_TOKEN_FILE", value_name = "FILE", conflicts_with = "token")]
    pub(crate) token_file: Option<PathBuf>,
    /// CIDR range for pod IPs; each node gets a /24. Dual-stack: 10.42.0.0/16,fd00:42::/56. IPv6 only: fd00:42::/56
    /// [default: 10.42.0.0/16]
    #[arg(long, env = "XEBEC_CLUSTER_CIDR", value_name = "CIDR")]
    pub(crate) cluster_cidr: Option<String>,
    /// CIDR range for Service IPs. Dual-stack: 10.43.0.0/16,fd00:43::/112. IPv6 only: fd00:43::/112 [default:
    /// 10.43.0.0/16]
    #[arg(long, env = "XEBEC_SERVICE_CIDR", value_name = "CIDR")]
    pub(crate) service_cidr: Option<String>,
    /// Encryption of pod traffic between nodes: wireguard or none. Applies to the whole cluster [default: keep the
    /// current setting]
    #[arg(long, env = "XEBEC_NETWORK_ENCRYPTION", value_name = "NAME")]
    pub(crate) network_encryption: Option<String>,
    /// Additional hostnames and IP addresses (SANs) for the serving certificate
    #[arg(long = "tls-san", env = "XEBEC_TLS_SAN", value_name = "NAME", value_delimiter = ',')]
    #[serde(skip_serializing_if = "Vec::is_empty", deserialize_with = "yaml::texts")]
    pub(crate) tls_san: Vec<String>,
    /// Issuer of ServiceAccount tokens; if several are given, the first is used for new tokens and all are accepted
    /// [default: the URL of the `kubernetes` Service]
    #[arg(long, env = "XEBEC_SERVICE_ACCOUNT_ISSUER", value_name = "URL", value_delimiter = ',')]
    #[serde(skip_serializing_if = "Vec::is_empty", deserialize_with = "yaml::texts")]
    pub(crate) service_account_issuer: Vec<String>,
    /// URL of the public keys for ServiceAccount tokens (JWKS), as advertised to OpenID Connect clients [default: a URL
    /// on this master]
    #[arg(long, env = "XEBEC_SERVICE_ACCOUNT_JWKS_URI", value_name = "URL")]
    pub(crate) service_account_jwks_uri: Option<String>,
    /// URL of an OpenID Connect provider whose ID tokens are accepted
    #[arg(long, env = "XEBEC_OIDC_ISSUER_URL", value_name = "URL")]
    pub(crate) oidc_issuer_url: Option<String>,
    /// Client that ID tokens must be issued for
    #[arg(long, env = "XEBEC_OIDC_CLIENT_ID", value_name = "ID")]
    pub(crate) oidc_client_id: Option<String>,
    /// CA bundle for verifying the provider's certificate [default: the system's trusted CAs]
    #[arg(long, env = "XEBEC_OIDC_CA_FILE", value_name = "FILE")]
    pub(crate) oidc_ca_file: Option<PathBuf>,
    /// Claim with the user name [default: sub]
    #[arg(long, env = "XEBEC_OIDC_USERNAME_CLAIM", value_name = "CLAIM")]
    pub(crate) oidc_username_claim: Option<String>,
    /// Prefix of user names; `-` for none [default: the issuer's URL and `#`, but none for the claim `email`]
    #[arg(long, env = "XEBEC_OIDC_USERNAME_PREFIX", value_name = "PREFIX")]
    pub(crate) oidc_username_prefix: Option<String>,
    /// Claim with the user's groups
    #[arg(long, env = "XEBEC_OIDC_GROUPS_CLAIM", value_name = "CLAIM")]
    pub(crate) oidc_groups_claim: Option<String>,
    /// Prefix of group names, such as `oidc:`. Without one, the provider can put users in `system:masters`
    #[arg(long, env = "XEBEC_OIDC_GROUPS_PREFIX", value_name = "PREFIX")]
    pub(crate) oidc_groups_prefix: Option<String>,
    /// Claim that ID tokens must have; can be repeated
    #[arg(long, env = "XEBEC_OIDC_REQUIRED_CLAIM", value_name = "CLAIM=VALUE")]
    #[serde(skip_serializing_if = "Vec::is_empty", deserialize_with = "yaml::texts")]
    pub(crate) oidc_required_claim: Vec<String>,
    /// Algorithms that ID tokens may be signed with [default: RS256]
    #[arg(long, env = "XEBEC_OIDC_SIGNING_ALGS", value_name = "NAME", value_delimiter = ',')]
    #[serde(skip_serializing_if = "Vec::is_empty", deserialize_with = "yaml::texts")]
    pub(crate) oidc_signing_algs: Vec<String>,
    /// AuthenticationConfiguration file, instead of the --oidc flags; changes apply without a restart
    #[arg(long, env = "XEBEC_AUTHENTICATION_CONFIG", value_name = "FILE")]
    pub(crate) authentication_config: Option<PathBuf>,
    /// Scopes that `xebec login` and the web console request beside `openid` [default: email, profile, groups and
    /// offline_access, as far as the provider lists them]
    #[arg(long, env = "XEBEC_LOGIN_SCOPES", value_name = "SCOPE", value_delimiter = ',')]
    #[serde(skip_serializing_if = "Vec::is_empty", deserialize_with = "yaml::texts")]
    pub(crate) login_scopes: Vec<String>,
    /// File with the OpenID Connect client's secret for the web console, if the provider requires one
    #[arg(long, env = "XEBEC_CONSOLE_CLIENT_SECRET_FILE", value_name = "FILE")]
    pub(crate) console_client_secret_file: Option<PathBuf>,
    /// Interval between node heartbeats, 1s to 4s; a longer interval saves CPU on the masters when there are thousands
    /// of nodes [default: 1s]
    #[arg(long, env = "XEBEC_NODE_HEARTBEAT_INTERVAL", value_name = "DURATION")]
    pub(crate) node_heartbeat_interval: Option<Span>,
    /// Time without a heartbeat after which a node is marked unreachable [default: 4s, or four heartbeats]
    #[arg(long, env = "XEBEC_NODE_MONITOR_GRACE", value_name = "DURATION")]
    pub(crate) node_monitor_grace: Option<Span>,
    /// How long pods stay on an unreachable node before they are replaced; setting it turns off
    /// stand-ins for stateless replicas [default: 5m]
    #[arg(long, env = "XEBEC_UNREACHABLE_TOLERATION", value_name = "DURATION")]
    pub(crate) unreachable_toleration: Option<Span>,
    /// Interval between the Raft leader's heartbeats; a plain number is in milliseconds [default: 100ms]
    #[arg(long, env = "XEBEC_HEARTBEAT_INTERVAL", value_name = "DURATION")]
    pub(crate) heartbeat_interval: Option<Millis>,
    /// Minimum Raft election timeout, at least five heartbeat intervals; grows automatically if heartbeats are often
    /// late [default: 500ms]
    #[arg(long, env = "XEBEC_ELECTION_TIMEOUT", value_name = "DURATION")]
    pub(crate) election_timeout: Option<Millis>,
    /// Store size at which new objects are rejected, such as 4Gi, or `off`; must be the same on all masters [default: a
    /// quarter of the memory, at most 2Gi]
    #[arg(long, env = "XEBEC_STORE_QUOTA", value_name = "SIZE")]
    pub(crate) store_quota: Option<String>,
    /// Size limit of this master's history journal, at least 32Mi, or `off` [default: 1Gi]
    #[arg(long, env = "XEBEC_HISTORY_SIZE", value_name = "SIZE")]
    pub(crate) history_size: Option<String>,
    /// How long history entries are kept [default: 30d]
    #[arg(long, env = "XEBEC_HISTORY_RETENTION", value_name = "DURATION")]
    pub(crate) history_retention: Option<String>,
    /// Path of the audit log (one JSON line per request); `none` disables it [default: audit/audit.log in the data
    /// directory]
    #[arg(long, env = "XEBEC_AUDIT_LOG_PATH", value_name = "FILE")]
    pub(crate) audit_log_path: Option<PathBuf>,
    /// Size in megabytes at which the audit log is rotated [default: 100]
    #[arg(long, env = "XEBEC_AUDIT_LOG_MAXSIZE", value_name = "MB")]
    pub(crate) audit_log_maxsize: Option<u64>,
    /// Number of rotated audit log files to retain [default: 10]
    #[arg(long, env = "XEBEC_AUDIT_LOG_MAXBACKUP", value_name = "COUNT")]
    pub(crate) audit_log_maxbackup: Option<usize>,
    /// Number of days to retain rotated audit log files [default: 30]
    #[arg(long, env = "XEBEC_AUDIT_LOG_MAXAGE", value_name = "DAYS")]
    pub(crate) audit_log_maxage: Option<u32>,
    /// Cron schedule for snapshots of the cluster state, in the local time zone, or `off` [default: 0 */12 * * *]
    #[arg(long, env = "XEBEC_SNAPSHOT_SCHEDULE", value_name = "CRON")]
    pub(crate) snapshot_schedule: Option<String>,
    /// Number of snapshots to retain on each master and in the snapshot store [default: 5]
    #[arg(long, env = "XEBEC_SNAPSHOT_RETENTION", value_name = "COUNT")]
    pub(crate) snapshot_retention: Option<NonZeroUsize>,
    /// Maximum age of snapshots, such as 720h; the newest is always retained [default: no age limit]
    #[arg(long, env = "XEBEC_SNAPSHOT_MAX_AGE", value_name = "DURATION")]
    pub(crate) snapshot_max_age: Option<Span>,
    /// Directory for this master's snapshots [default: snapshots in the data directory]
    #[arg(long, env = "XEBEC_SNAPSHOT_DIR", value_name = "DIR")]
    pub(crate) snapshot_dir: Option<PathBuf>,
    /// Existing directory for volume backups, shared by all masters [default: the --snapshot-store]
    #[arg(long, env = "XEBEC_VOLUME_BACKUP_DIR", value_name = "DIR")]
    pub(crate) volume_backup_dir: Option<PathBuf>,
    /// Cron schedule for backing up all local-path volumes, or `off` [default: off]
    #[arg(long, env = "XEBEC_VOLUME_BACKUP_SCHEDULE", value_name = "CRON")]
    pub(crate) volume_backup_schedule: Option<String>,
    /// S3-compatible store to which snapshots are also uploaded; must be the same on all masters
    #[arg(long, env = "XEBEC_SNAPSHOT_STORE", value_name = "s3://BUCKET/PREFIX")]
    pub(crate) snapshot_store: Option<String>,
    /// S3 endpoint URL [default: the AWS endpoint]
    #[arg(long, env = "XEBEC_S3_ENDPOINT", value_name = "https://HOST:PORT")]
    pub(crate) s3_endpoint: Option<String>,
    /// S3 region [default: us-east-1]
    #[arg(long, env = "XEBEC_S3_REGION", value_name = "NAME")]
    pub(crate) s3_region: Option<String>,
    /// S3 bucket addressing style: `path` for HOST/BUCKET, or `dns` for BUCKET.HOST (virtual-hosted style) [default:
    /// path]
    #[arg(long, env = "XEBEC_S3_BUCKET_LOOKUP", value_name = "STYLE")]
    pub(crate) s3_bucket_lookup: Option<String>,
    /// S3 credentials file (mode 0600) with aws_access_key_id and aws_secret_access_key, or with a role [default: the
    /// environment variables AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY]
    #[arg(long, env = "XEBEC_S3_CREDENTIALS_FILE", value_name = "FILE")]
    pub(crate) s3_credentials_file: Option<PathBuf>,
    /// CA bundle for verifying the S3 endpoint's certificate [default: the system's trusted CAs]
    #[arg(long, env = "XEBEC_S3_CA_FILE", value_name = "FILE")]
    pub(crate) s3_ca_file: Option<PathBuf>,
    /// Copy the admin kubeconfig to this file, unless the file holds an unrelated kubeconfig. Edits to the copy are
    /// preserved [default: only in the data directory]
    #[arg(long, env = "XEBEC_WRITE_KUBECONFIG", value_name = "FILE")]
    pub(crate) write_kubeconfig: Option<PathBuf>,
    /// File mode of the --write-kubeconfig copy, such as 0644. Anyone who can read it is a cluster administrator
    /// [default: 0600]
    #[arg(long, env = "XEBEC_WRITE_KUBECONFIG_MODE", value_name = "MODE")]
    pub(crate) write_kubeconfig_mode: Option<super::FileMode>,
}

/// Arguments of `xebec agent`.
#[derive(Clone, Debug, Default, Args, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields, default)]
pub(crate) struct AgentArguments {
    /// YAML file with any of these settings; flags and environment variables take precedence
    #[arg(long, env = "XEBEC_CONFIG", value_name = "FILE")]
    #[serde(skip)]
    pub(crate) config: Option<PathBuf>,
    /// Name of the node [default: the hostname]
    #[arg(long, env = "XEBEC_NODE_NAME", value_name = "NAME")]
    pub(crate) node_name: Option<String>,
    /// Directory for certificates, images and pod data [default: /var/lib/xebec/agent]
    #[arg(long, env = "XEBEC_DATA_DIR", value_name = "DIR")]
    pub(crate) data_dir: Option<PathBuf>,
    /// URL of a master; list several so that joining works while one is down. After joining, the agent discovers all
    /// masters
    #[arg(long, env = "XEBEC_SERVER", value_name = "https://HOST:6443", value_delimiter = ',')]
    #[serde(skip_serializing_if = "Vec::is_empty", deserialize_with = "yaml::texts")]
    pub(crate) server: Vec<String>,
    /// Join token with the agent role
    #[arg(long, env = "XEBEC_TOKEN", hide_env_values = true)]
    pub(crate) token: Option<String>,
    /// File containing the join token; keeps the token out of the process list
    #[arg(long, env = "XEBEC_TOKEN_FILE", value_name = "FILE", conflicts_with = "token")]
    pub(crate) token_file: Option<PathBuf>,
    /// IP address of the node. Dual-stack: 192.0.2.1,2001:db8::1 [default: the addresses of the default routes]
    #[arg(long, env = "XEBEC_NODE_ADDRESS", value_name = "IP")]
    pub(crate) node_address: Option<String>,
    /// External IP address of the node, if it differs from the node address. Dual-stack: 198.51.100.1,2001:db8:9::1
    /// [default: none]
    #[arg(long, env = "XEBEC_NODE_EXTERNAL_IP", value_name = "IP", value_delimiter = ',')]
    #[serde(skip_serializing_if = "Vec::is_empty", deserialize_with = "yaml::texts")]
    pub(crate) node_external_ip: Vec<String>,
    /// Socket of an already running containerd [default: start and supervise a containerd]
    #[arg(long, env = "XEBEC_CONTAINERD_ADDRESS", value_name = "SOCKET")]
    pub(crate) containerd_address: Option<PathBuf>,
    /// The containerd binary to start [default: containerd]
    #[arg(long, env = "XEBEC_CONTAINERD_BINARY", value_name = "FILE")]
    pub(crate) containerd_binary: Option<PathBuf>,
    /// The OCI runtime that starts containers [default: runc]
    #[arg(long, env = "XEBEC_RUNTIME", value_name = "FILE")]
    pub(crate) runtime: Option<PathBuf>,
    /// Provider of pod networking: `built-in`, or `cni` for your own CNI plugins; must be the same on every node
    /// [default: built-in]
    #[arg(long, env = "XEBEC_NETWORK", value_name = "PROVIDER")]
    pub(crate) network: Option<String>,
    /// With `--network cni`, the provider of the service proxy, DNS and NetworkPolicy: `built-in` or `cni` [default:
    /// built-in]
    #[arg(long, env = "XEBEC_NETWORK_RULES", value_name = "PROVIDER")]
    pub(crate) network_rules: Option<String>,
    /// Directory of CNI configuration files; the first file is used [default: /etc/cni/net.d]
    #[arg(long, env = "XEBEC_CNI_CONF_DIR", value_name = "DIR")]
    pub(crate) cni_conf_dir: Option<PathBuf>,
    /// Directory of CNI plugin binaries [default: /opt/cni/bin]
    #[arg(long, env = "XEBEC_CNI_BIN_DIR", value_name = "DIR")]
    pub(crate) cni_bin_dir: Option<PathBuf>,
    /// Parent cgroup of all pods [default: xebec]
    #[arg(long, env = "XEBEC_ROOT_CGROUP", value_name = "PATH")]
    pub(crate) root_cgroup: Option<String>,
    /// Kubelet root directory, as used by CSI drivers and device plugins [default: /var/lib/kubelet; with
    /// --root-cgroup, `kubelet` in the data directory]
    #[arg(long, env = "XEBEC_KUBELET_DIR", value_name = "DIR")]
    pub(crate) kubelet_dir: Option<PathBuf>,
    /// Port of the kubelet API, for metrics-server, Prometheus and similar clients; 0 disables it [default: 10250]
    #[arg(long, env = "XEBEC_KUBELET_PORT", value_name = "PORT")]
    pub(crate) kubelet_port: Option<u16>,
    /// Label to set on the node: key=value
    #[arg(long = "node-label", env = "XEBEC_NODE_LABEL", value_name = "LABEL", value_delimiter = ',')]
    #[serde(skip_serializing_if = "Vec::is_empty", deserialize_with = "yaml::texts")]
    pub(crate) node_label: Vec<String>,
    /// Taint to set on the node when it first joins: key=value:Effect
    #[arg(long = "node-taint", env = "XEBEC_NODE_TAINT", value_name = "TAINT", value_delimiter = ',')]
    #[serde(skip_serializing_if = "Vec::is_empty", deserialize_with = "yaml::texts")]
    pub(crate) node_taint: Vec<String>,
    /// Maximum number of pods on the node [default: 250]
    #[arg(long, env = "XEBEC_MAX_PODS", value_name = "COUNT")]
    pub(crate) max_pods: Option<u32>,
    /// Maximum number of processes and threads per pod [default: the node's limit]
    #[arg(long, env = "XEBEC_POD_MAX_PIDS", value_name = "COUNT")]
    pub(crate) pod_max_pids: Option<NonZeroU32>,
    /// CPU manager policy; `static` gives exclusive CPUs to containers of Guaranteed pods that request whole CPUs
    /// [default: none]
    #[arg(long, env = "XEBEC_CPU_MANAGER_POLICY", value_name = "POLICY")]
    pub(crate) cpu_manager_policy: Option<String>,
    /// CPUs reserved for the system, such as 0-1; they are never assigned exclusively, and are subtracted from
    /// allocatable CPU
    #[arg(long, env = "XEBEC_RESERVED_CPUS", value_name = "CPUS")]
    pub(crate) reserved_cpus: Option<String>,
    /// Topology manager policy, which aligns a container's exclusive resources on NUMA nodes: none, best-effort,
    /// restricted or single-numa-node [default: none]
    #[arg(long, env = "XEBEC_TOPOLOGY_MANAGER_POLICY", value_name = "POLICY")]
    pub(crate) topology_manager_policy: Option<String>,
    /// Topology manager scope: align each `container` separately, or the whole `pod` [default: container]
    #[arg(long, env = "XEBEC_TOPOLOGY_MANAGER_SCOPE", value_name = "SCOPE")]
    pub(crate) topology_manager_scope: Option<String>,
    /// Memory manager policy; `Static` pins the memory of containers of Guaranteed pods to as few NUMA nodes as
    /// possible [default: None]
    #[arg(long, env = "XEBEC_MEMORY_MANAGER_POLICY", value_name = "POLICY")]
    pub(crate) memory_manager_policy: Option<String>,
    /// With the Static memory manager policy, memory reserved for the system per NUMA node, such as 0:memory=1Gi
    /// [default: the memory of --system-reserved, on the first NUMA node]
    #[arg(long, env = "XEBEC_RESERVED_MEMORY", value_name = "NUMA_NODE:RESOURCES")]
    #[serde(skip_serializing_if = "Vec::is_empty", deserialize_with = "yaml::texts")]
    pub(crate) reserved_memory: Vec<String>,
    /// Options of the `static` CPU manager policy: full-pcpus-only=true allocates whole physical cores,
    /// strict-cpu-reservation=true keeps all pods off reserved CPUs
    #[arg(long, env = "XEBEC_CPU_MANAGER_POLICY_OPTIONS", value_name = "OPTIONS", value_delimiter = ',')]
    #[serde(skip_serializing_if = "Vec::is_empty", deserialize_with = "yaml::texts")]
    pub(crate) cpu_manager_policy_options: Vec<String>,
    /// Swap behavior; `LimitedSwap` lets containers of Burstable pods swap in proportion to their memory request
    /// [default: NoSwap]
    #[arg(long, env = "XEBEC_SWAP_BEHAVIOR", value_name = "BEHAVIOR")]
    pub(crate) swap_behavior: Option<String>,
    /// Maximum back-off before a terminated container is restarted, from 1s to 5m [default: 5m]
    #[arg(long, env = "XEBEC_MAX_CONTAINER_RESTART_PERIOD", value_name = "DURATION")]
    pub(crate) max_container_restart_period: Option<Span>,
    /// Disk usage in percent at which unused images are garbage collected; 100 disables collection by disk usage
    /// [default: 85]
    #[arg(long, env = "XEBEC_IMAGE_GC_HIGH_THRESHOLD", value_name = "PERCENT")]
    pub(crate) image_gc_high_threshold: Option<u32>,
    /// Disk usage in percent at which image garbage collection stops [default: 80]
    #[arg(long, env = "XEBEC_IMAGE_GC_LOW_THRESHOLD", value_name = "PERCENT")]
    pub(crate) image_gc_low_threshold: Option<u32>,
    /// Minimum age of an image before it is garbage collected, regardless of disk usage [default: 2m]
    #[arg(long, env = "XEBEC_MINIMUM_IMAGE_TTL_DURATION", value_name = "DURATION")]
    pub(crate) minimum_image_ttl_duration: Option<Span>,
    /// Maximum time an image may be unused before it is garbage collected regardless of disk usage, such as 168h
    /// [default: 0s, no limit]
    #[arg(long, env = "XEBEC_IMAGE_MAXIMUM_GC_AGE", value_name = "DURATION")]
    pub(crate) image_maximum_gc_age: Option<Span>,
    /// Size at which a container log file is rotated [default: 10Mi]
    #[arg(long, env = "XEBEC_CONTAINER_LOG_MAX_SIZE", value_name = "SIZE")]
    pub(crate) container_log_max_size: Option<String>,
    /// Maximum number of log files per container, from 2 to 20 [default: 5]
    #[arg(long, env = "XEBEC_CONTAINER_LOG_MAX_FILES", value_name = "COUNT")]
    pub(crate) container_log_max_files: Option<u32>,
    /// CPU and memory reserved for the system [default: cpu=100m,memory=256Mi]
    #[arg(long, env = "XEBEC_SYSTEM_RESERVED", value_name = "RESOURCES")]
    pub(crate) system_reserved: Option<String>,
    /// CPU and memory reserved for the agent and containerd, in addition to --system-reserved [default: none]
    #[arg(long, env = "XEBEC_KUBE_RESERVED", value_name = "RESOURCES")]
    pub(crate) kube_reserved: Option<String>,
    /// Unsafe sysctls that pods may set, such as net.core.somaxconn or kernel.msg*
    #[arg(long, env = "XEBEC_ALLOWED_UNSAFE_SYSCTLS", value_name = "NAMES", value_delimiter = ',')]
    #[serde(skip_serializing_if = "Vec::is_empty", deserialize_with = "yaml::texts")]
    pub(crate) allowed_unsafe_sysctls: Vec<String>,
    /// DNS domain of the cluster; must be the same on every node [default: cluster.local]
    #[arg(long, env = "XEBEC_CLUSTER_DOMAIN", value_name = "DOMAIN")]
    pub(crate) cluster_domain: Option<String>,
    /// Resolver configuration file for names outside the cluster [default: the system's resolv.conf]
    #[arg(long, env = "XEBEC_RESOLV_CONF", value_name = "FILE")]
    pub(crate) resolv_conf: Option<PathBuf>,
    /// Thresholds below which pods are evicted immediately [default:
    /// memory.available<100Mi,nodefs.available<10%,nodefs.inodesFree<5%,pid.available<10%]
    #[arg(long, env = "XEBEC_EVICTION_HARD", value_name = "THRESHOLDS")]
    pub(crate) eviction_hard: Option<String>,
    /// Thresholds below which pods are evicted after a grace period, such as memory.available<1Gi [default: none]
    #[arg(long, env = "XEBEC_EVICTION_SOFT", value_name = "THRESHOLDS")]
    pub(crate) eviction_soft: Option<String>,
    /// Grace periods of the soft eviction thresholds, such as memory.available=1m30s; each threshold in --eviction-soft
    /// needs one
    #[arg(long, env = "XEBEC_EVICTION_SOFT_GRACE_PERIOD", value_name = "PERIODS")]
    pub(crate) eviction_soft_grace_period: Option<String>,
    /// Maximum termination grace period, in seconds, for pods evicted by an --eviction-soft threshold [default: 0]
    #[arg(long, env = "XEBEC_EVICTION_MAX_POD_GRACE_PERIOD", value_name = "SECONDS")]
    pub(crate) eviction_max_pod_grace_period: Option<u32>,
    /// Amount to reclaim beyond the threshold when evicting pods, such as nodefs.available=1Gi [default: none]
    #[arg(long, env = "XEBEC_EVICTION_MINIMUM_RECLAIM", value_name = "RESOURCES")]
    pub(crate) eviction_minimum_reclaim: Option<String>,
    /// How long a node keeps a pressure condition, and gets no new pods, after the shortage has ended [default: 5m]
    #[arg(long, env = "XEBEC_EVICTION_PRESSURE_TRANSITION_PERIOD", value_name = "DURATION")]
    pub(crate) eviction_pressure_transition_period: Option<Span>,
    /// How long a node shutdown waits for pods, which then end as Failed; 0s does not wait [default: each pod gets its
    /// own grace period, and runs again after the reboot]
    #[arg(long, env = "XEBEC_SHUTDOWN_GRACE_PERIOD", value_name = "DURATION")]
    pub(crate) shutdown_grace_period: Option<Span>,
    /// Part of --shutdown-grace-period reserved for critical pods, which are stopped last [default: 0s]
    #[arg(long, env = "XEBEC_SHUTDOWN_GRACE_PERIOD_CRITICAL_PODS", value_name = "DURATION")]
    pub(crate) shutdown_grace_period_critical_pods: Option<Span>,
    /// Shutdown grace period for each pod priority and above, such as 0=60s,100000=10s; replaces the other two shutdown
    /// flags. Lowest priorities are stopped first
    #[arg(long, env = "XEBEC_SHUTDOWN_GRACE_PERIOD_BY_POD_PRIORITY", value_name = "PERIODS")]
    pub(crate) shutdown_grace_period_by_pod_priority: Option<String>,
    /// Kubelet CredentialProviderConfig file for registry credential plugins, or a directory of such files
    #[arg(long, env = "XEBEC_IMAGE_CREDENTIAL_PROVIDER_CONFIG", value_name = "PATH")]
    pub(crate) image_credential_provider_config: Option<PathBuf>,
    /// Directory of the plugin binaries named in --image-credential-provider-config
    #[arg(long, env = "XEBEC_IMAGE_CREDENTIAL_PROVIDER_BIN_DIR", value_name = "DIR")]
    pub(crate) image_credential_provider_bin_dir: Option<PathBuf>,
    /// Directory of static pod manifests, one Pod per file; the node runs them even without masters
    #[arg(long, env = "XEBEC_POD_MANIFEST_PATH", value_name = "DIR")]
    pub(crate) pod_manifest_path: Option<PathBuf>,
    /// Registry mirrors, credentials and certificates, in the k3s format [default: /etc/xebec/registries.yaml]
    #[arg(long, env = "XEBEC_PRIVATE_REGISTRY", value_name = "FILE")]
    pub(crate) private_registry: Option<PathBuf>,
    /// Directory with REGISTRY/hosts.toml files in the containerd format; takes precedence over --private-registry
    /// [default: /etc/xebec/certs.d]
    #[arg(long, env = "XEBEC_REGISTRY_CONFIG_PATH", value_name = "DIR")]
    pub(crate) registry_config_path: Option<PathBuf>,
    /// The node's registry credentials, in the format that `docker login` writes [default: /etc/xebec/config.json]
    #[arg(long, env = "XEBEC_REGISTRY_CREDENTIALS", value_name = "FILE")]
    pub(crate) registry_credentials: Option<PathBuf>,
    /// Use only the mirrors for registries that have mirrors in registries.yaml
    #[arg(long, env = "XEBEC_DISABLE_DEFAULT_REGISTRY_ENDPOINT", num_args = 0..=1, default_missing_value = "true", value_name = "BOOL")]
    pub(crate) disable_default_registry_endpoint: Option<bool>,
    /// Maximum number of parallel image pulls [default: 5]
    #[arg(long, env = "XEBEC_MAX_PARALLEL_IMAGE_PULLS", value_name = "COUNT")]
    pub(crate) max_parallel_image_pulls: Option<NonZeroUsize>,
    /// Do not pull images from other nodes or serve images to them
    #[arg(long, env = "XEBEC_DISABLE_IMAGE_SHARING", num_args = 0..=1, default_missing_value = "true", value_name = "BOOL")]
    pub(crate) disable_image_sharing: Option<bool>,
}

/// Registry flags for commands that have no `--config` file. `agent` repeats these fields instead of flattening this
/// struct, because with `flatten` serde cannot report the position of an error in the file.
#[derive(Clone, Debug, Default, PartialEq, Args)]
pub(crate) struct RegistryArguments {
    /// Registry mirrors, credentials and certificates, in the k3s format [default: /etc/xebec/registries.yaml]
    #[arg(long, env = "XEBEC_PRIVATE_REGISTRY", value_name = "FILE")]
    pub(crate) private_registry: Option<PathBuf>,
    /// Directory with REGISTRY/hosts.toml files in the containerd format; takes precedence over --private-registry
    /// [default: /etc/xebec/certs.d]
    #[arg(long, env = "XEBEC_REGISTRY_CONFIG_PATH", value_name = "DIR")]
    pub(crate) registry_config_path: Option<PathBuf>,
    /// The node's registry credentials, in the format that `docker login` writes [default: /etc/xebec/config.json]
    #[arg(long, env = "XEBEC_REGISTRY_CREDENTIALS", value_name = "FILE")]
    pub(crate) registry_credentials: Option<PathBuf>,
    /// Use only the mirrors for registries that have mirrors in registries.yaml
    #[arg(long, env = "XEBEC_DISABLE_DEFAULT_REGISTRY_ENDPOINT", num_args = 0..=1, default_missing_value = "true", value_name = "BOOL")]
    pub(crate) disable_default_registry_endpoint: Option<bool>,
    /// Maximum number of parallel image pulls [default: 5]
    #[arg(long, env = "XEBEC_MAX_PARALLEL_IMAGE_PULLS", value_name = "COUNT")]
    pub(crate) max_parallel_image_pulls: Option<NonZeroUsize>,
    /// Kubelet CredentialProviderConfig file for registry credential plugins, or a directory of such files
    #[arg(long, env = "XEBEC_IMAGE_CREDENTIAL_PROVIDER_CONFIG", value_name = "PATH")]
    pub(crate) image_credential_provider_config: Option<PathBuf>,
    /// Directory of the plugin binaries named in --image-credential-provider-config
    #[arg(long, env = "XEBEC_IMAGE_CREDENTIAL_PROVIDER_BIN_DIR", value_name = "DIR")]
    pub(crate) image_credential_provider_bin_dir: Option<PathBuf>,
}

#[cfg(test)]
mod tests {
    use clap::{Arg, Command};

    use super::super::SourceArguments;
    use super::*;

    #[test]
    fn duplicated_flags_have_the_same_help_and_env() {
        let describe = |flag: &Arg| {
            let help = flag.get_help().map(ToString::to_string);
            (flag.get_id().to_string(), help, flag.get_env().map(ToOwned::to_owned))
        };
        let describe_all = |command: Command| command.get_arguments().map(describe).collect::<Vec<_>>();
        let agent = describe_all(AgentArguments::augment_args(Command::new("agent")));
        for flag in describe_all(RegistryArguments::augment_args(Command::new("dev"))) {
            assert!(agent.contains(&flag), "{flag:?}");
        }
        let server = describe_all(ServerArguments::augment_args(Command::new("server")));
        let source = describe_all(SourceArguments::augment_args(Command::new("inspect")));
        for flag in source.iter().filter(|(id, ..)| id.starts_with("s3_")) {
            assert!(server.contains(flag), "{flag:?}");
        }
    }
}
