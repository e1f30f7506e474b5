//! Arguments of the commands that work with running pods: `logs`, `exec`, `attach`, `why`, `port-forward`, `cp` and
//! `run`.

use std::net::IpAddr;
use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, ValueEnum};
use serde::Serialize;

use crate::args::{Cascade, Files, Filter, MutationFlags, Overrides, Span};

/// Default limit on concurrently followed container logs.
const MAX_LOG_REQUESTS: usize = 50;

/// Arguments of `xebec logs`.
#[derive(Debug, Args)]
pub(crate) struct LogsArguments {
    /// Pod, workload or Service: NAME, pod/NAME, deployment/NAME, service/NAME
    #[arg(required_unless_present = "selector")]
    pub(crate) pod: Option<String>,
    /// Container name; same as -c
    #[arg(value_name = "CONTAINER", conflicts_with = "container")]
    pub(crate) named: Option<String>,
    /// Label selector for pods
    #[arg(short = 'l', long, value_name = "SELECTOR", conflicts_with = "pod")]
    pub(crate) selector: Option<String>,
    /// Container name [default: the pod's only or first container]
    #[arg(short, long)]
    pub(crate) container: Option<String>,
    /// Print the logs of all containers
    #[arg(long, conflicts_with_all = ["container", "named"])]
    pub(crate) all_containers: bool,
    /// Print the logs of all pods of the workload or Service
    #[arg(long)]
    pub(crate) all_pods: bool,
    /// Prefix each line with the pod and container name
    #[arg(long)]
    pub(crate) prefix: bool,
    /// Stream the logs; for a workload or Service, from all its pods, including those created later
    #[arg(short, long)]
    pub(crate) follow: bool,
    /// Maximum number of container logs to follow concurrently
    #[arg(long, value_name = "COUNT", default_value_t = MAX_LOG_REQUESTS)]
    pub(crate) max_log_requests: usize,
    /// Print the logs of the previous instance of the container
    #[arg(short, long)]
    pub(crate) previous: bool,
    /// Include a timestamp on each line
    #[arg(long)]
    pub(crate) timestamps: bool,
    /// Number of most recent lines to print; -1 prints all [default: all, or 10 per pod for several pods]
    #[arg(long, value_name = "LINES", allow_negative_numbers = true)]
    pub(crate) tail: Option<i64>,
    /// Only print logs newer than this duration
    #[arg(long, value_name = "DURATION")]
    pub(crate) since: Option<Span>,
    /// Only print logs after this time: 2026-01-01T00:00:00Z
    #[arg(long, value_name = "TIMESTAMP", conflicts_with = "since", value_parser = crate::args::values::moment::parse_any_time)]
    pub(crate) since_time: Option<jiff::Timestamp>,
    /// Maximum number of bytes to print per container
    #[arg(long, value_name = "BYTES")]
    pub(crate) limit_bytes: Option<u64>,
    /// Continue with the other logs if one cannot be read
    #[arg(long)]
    pub(crate) ignore_errors: bool,
    /// How long to wait for a pod if none exists yet
    #[arg(long, value_name = "DURATION", default_value = "20s")]
    pub(crate) pod_running_timeout: Span,
    /// Ignored, for kubectl compatibility: logs use the connection that the node opened, whose certificate the masters
    /// always verify
    #[arg(long = "insecure-skip-tls-verify-backend", hide_short_help = true)]
    _insecure_skip_tls_verify_backend: bool,
}

impl LogsArguments {
    /// Returns the arguments that follow the new output of all containers, with a prefix on each line.
    pub(crate) fn follow_all_from_now() -> LogsArguments {
        LogsArguments {
            pod: None,
            named: None,
            selector: None,
            container: None,
            all_containers: true,
            all_pods: true,
            prefix: true,
            follow: true,
            max_log_requests: MAX_LOG_REQUESTS,
            previous: false,
            timestamps: false,
            tail: Some(-1),
            since: None,
            since_time: Some(jiff::Timestamp::now()),
            limit_bytes: None,
            ignore_errors: true,
            pod_running_timeout: Span(Duration::ZERO),
            _insecure_skip_tls_verify_backend: false,
        }
    }
}

/// Arguments of `xebec exec`.
#[derive(Debug, Args)]
pub(crate) struct ExecArguments {
    /// Pod or workload: NAME, pod/NAME, deployment/NAME
    #[arg(required_unless_present_any = ["files", "kustomize"], conflicts_with_all = ["files", "kustomize"])]
    pub(crate) pod: Option<String>,
    #[command(flatten)]
    pub(crate) files: Files,
    /// Container name [default: the pod's only or first container]
    #[arg(short, long)]
    pub(crate) container: Option<String>,
    /// Pass stdin to the container
    #[arg(short = 'i', long)]
    pub(crate) stdin: bool,
    /// Allocate a TTY
    #[arg(short = 't', long)]
    pub(crate) tty: bool,
    /// Print only the command's output
    #[arg(short, long)]
    pub(crate) quiet: bool,
    /// How long to wait for a running pod
    #[arg(long, value_name = "DURATION", default_value = "1m")]
    pub(crate) pod_running_timeout: Span,
    /// The command and its arguments
    #[arg(last = true, required = true, value_name = "COMMAND")]
    pub(crate) command: Vec<String>,
}

/// Arguments of `xebec attach`.
#[derive(Debug, Args)]
pub(crate) struct AttachArguments {
    /// Pod or workload: NAME, pod/NAME, deployment/NAME
    #[arg(required = true, num_args = 1..=2, value_name = "POD")]
    pub(crate) pod: Vec<String>,
    /// Container name [default: the pod's only or first container]
    #[arg(short, long)]
    pub(crate) container: Option<String>,
    /// Pass stdin to the container
    #[arg(short = 'i', long)]
    pub(crate) stdin: bool,
    /// Use a TTY
    #[arg(short = 't', long)]
    pub(crate) tty: bool,
    /// Print only the container's output
    #[arg(short, long)]
    pub(crate) quiet: bool,
    /// How long to wait for the pod to run
    #[arg(long, value_name = "DURATION", default_value = "1m")]
    pub(crate) pod_running_timeout: Span,
}

/// Arguments of `xebec why`.
#[derive(Debug, Args)]
pub(crate) struct WhyArguments {
    /// `pod/NAME`, `deployment/NAME`, just NAME, or a kind to explain all its objects
    #[arg(required = true, value_name = "KIND[/NAME]")]
    pub(crate) what: Vec<String>,
    #[command(flatten)]
    pub(crate) filter: Filter,
}

/// Arguments of `xebec port-forward`.
#[derive(Debug, Args)]
#[command(
    after_help = "Forwarding stops when the pod terminates. Unlike kubectl, this continues when the pod refuses a \
         connection, and waits for a pending pod to run."
)]
pub(crate) struct PortForwardArguments {
    /// Pod, workload or Service: NAME, pod/NAME, service/NAME
    pub(crate) pod: String,
    /// Ports to forward: PORT, LOCAL:PORT, or :PORT for a random local port. PORT is a number or a name; for a Service,
    /// a Service port
    #[arg(required = true, value_name = "[LOCAL:]PORT")]
    pub(crate) ports: Vec<PortPair>,
    /// Addresses to listen on: IP addresses, or localhost (127.0.0.1 and ::1). Other machines can reach any
    /// non-loopback address
    #[arg(long, value_name = "ADDRESS", default_value = "localhost", value_delimiter = ',')]
    pub(crate) address: Vec<ListenAddress>,
    /// How long to wait for a running pod
    #[arg(long, value_name = "DURATION", default_value = "1m")]
    pub(crate) pod_running_timeout: Span,
}

/// Arguments of `xebec cp`.
#[derive(Debug, Args)]
pub(crate) struct CpArguments {
    /// Source file or directory: PATH, POD:PATH or NAMESPACE/POD:PATH
    #[arg(value_name = "SOURCE")]
    pub(crate) from: String,
    /// Destination, in the same format as the source
    #[arg(value_name = "DESTINATION")]
    pub(crate) to: String,
    /// Container name [default: the pod's only or first container]
    #[arg(short, long)]
    pub(crate) container: Option<String>,
    /// Do not preserve file permissions and ownership
    #[arg(long)]
    pub(crate) no_preserve: bool,
    /// Number of retries for a copy from a container; a negative value retries until it succeeds
    #[arg(long, value_name = "COUNT", default_value_t = 0, allow_negative_numbers = true)]
    pub(crate) retries: i32,
}

/// Restart policy of a pod.
#[derive(Clone, Copy, Debug, Serialize, ValueEnum)]
#[value(rename_all = "PascalCase")]
pub(crate) enum RestartPolicy {
    /// Always restart
    Always,
    /// Restart after a failure
    OnFailure,
    /// Never restart
    Never,
}

/// Image pull policy.
#[derive(Clone, Copy, Debug, Serialize, ValueEnum)]
#[value(rename_all = "PascalCase")]
pub(crate) enum PullPolicy {
    /// Pull before every start
    Always,
    /// Pull if the image is not on the node
    IfNotPresent,
    /// Never pull
    Never,
}

/// Arguments of `xebec run`.
#[derive(Debug, Args)]
pub(crate) struct RunArguments {
    /// Name of the pod
    pub(crate) name: String,
    /// Image to run
    #[arg(long)]
    pub(crate) image: String,
    /// Environment variable to set in the container: KEY=VALUE
    #[arg(long, value_name = "KEY=VALUE")]
    pub(crate) env: Vec<String>,
    /// Port that the container exposes
    #[arg(long)]
    pub(crate) port: Option<u16>,
    /// Labels of the pod: KEY=VALUE [default: run=NAME]
    #[arg(short, long, value_delimiter = ',')]
    pub(crate) labels: Vec<String>,
    /// Annotations of the pod: KEY=VALUE
    #[arg(long, value_name = "KEY=VALUE")]
    pub(crate) annotations: Vec<String>,
    /// Restart policy of the pod
    #[arg(long, value_enum, default_value = "Always")]
    pub(crate) restart: RestartPolicy,
    /// Image pull policy [default: set by the server]
    #[arg(long, value_enum, value_name = "POLICY")]
    pub(crate) image_pull_policy: Option<PullPolicy>,
    /// Run the container in privileged mode
    #[arg(long)]
    pub(crate) privileged: bool,
    /// Keep stdin open on the container, and attach to it
    #[arg(short = 'i', long)]
    pub(crate) stdin: bool,
    /// Allocate a TTY
    #[arg(short = 't', long)]
    pub(crate) tty: bool,
    /// Wait for the pod to run, then attach to it [default: true with -i]; with `--restart=Never`, exit with the
    /// container's exit code
    #[arg(long, value_name = "BOOL", default_missing_value = "true", num_args = 0..=1, require_equals = true)]
    pub(crate) attach: Option<bool>,
    /// Delete the pod after it exits
    #[arg(long)]
    pub(crate) rm: bool,
    /// Leave the container's stdin open after detaching
    #[arg(long)]
    pub(crate) leave_stdin_open: bool,
    /// Print only the container's output
    #[arg(short, long)]
    pub(crate) quiet: bool,
    /// How long to wait for the pod to run, and for it to terminate once its output has ended
    #[arg(long, value_name = "DURATION", default_value = "1m")]
    pub(crate) pod_running_timeout: Span,
    /// Use the words after `--` as the container's command instead of its arguments
    #[arg(long)]
    pub(crate) command: bool,
    /// Also create a Service for the pod; requires --port
    #[arg(long, requires = "port")]
    pub(crate) expose: bool,
    #[command(flatten)]
    pub(crate) overrides: Overrides,
    /// Save the configuration in the pod's last-applied annotation, for `kubectl apply`
    #[arg(long)]
    pub(crate) save_config: bool,
    /// With --rm, the termination grace period in seconds [default: the pod's own]
    #[arg(long, value_name = "SECONDS", allow_negative_numbers = true, requires = "rm")]
    pub(crate) grace_period: Option<i64>,
    /// With --rm, delete the pod immediately without waiting for its node; it may keep running
    #[arg(long, requires = "rm")]
    pub(crate) force: bool,
    /// With --rm, how to delete the pod's dependents
    #[arg(long, value_enum, default_value = "background", requires = "rm")]
    pub(crate) cascade: Cascade,
    /// With --rm, wait until the pod is deleted
    #[arg(long, value_name = "BOOL", default_value_t = false, hide_default_value = true, hide_possible_values = true, default_missing_value = "true", num_args = 0..=1, require_equals = true, action = clap::ArgAction::Set, requires = "rm")]
    pub(crate) wait: bool,
    /// With --rm, how long to wait for the pod's deletion; 0s, like --wait alone, means no timeout
    #[arg(long, value_name = "DURATION", requires = "rm")]
    pub(crate) timeout: Option<Span>,
    /// Ignored, as in kubectl: the pod is built from flags and no file is read
    #[arg(short = 'f', long = "filename", value_name = "FILE", hide_short_help = true)]
    pub(crate) files: Vec<PathBuf>,
    /// Ignored, like -f
    #[arg(short = 'k', long, value_name = "DIR", hide_short_help = true)]
    pub(crate) kustomize: Option<PathBuf>,
    /// Ignored, like -f
    #[arg(short = 'R', long = "recursive", hide_short_help = true)]
    _recursive: bool,
    #[command(flatten)]
    pub(crate) outcome: MutationFlags,
    /// Arguments for the container's entrypoint
    #[arg(last = true, value_name = "ARG")]
    pub(crate) words: Vec<String>,
}

/// A local address for `port-forward` to listen on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ListenAddress {
    /// The loopback address of every IP family that the machine supports.
    Localhost,
    Ip(IpAddr),
}

impl std::str::FromStr for ListenAddress {
    type Err = String;

    fn from_str(word: &str) -> Result<ListenAddress, String> {
        match word {
            "localhost" => Ok(ListenAddress::Localhost),
            _ => word
                .parse()
                .map(ListenAddress::Ip)
                .map_err(|_| format!("invalid address {word}: expected localhost or an IP address")),
        }
    }
}

/// A port of the pod or Service, by number or name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum RemotePort {
    Number(u16),
    Name(String),
}

impl std::fmt::Display for RemotePort {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            RemotePort::Number(number) => write!(f, "{number}"),
            RemotePort::Name(name) => write!(f, "{name}"),
        }
    }
}

impl std::str::FromStr for RemotePort {
    type Err = String;

    fn from_str(word: &str) -> Result<RemotePort, String> {
        let is_name = word.chars().any(|letter| letter.is_ascii_lowercase())
            && word.chars().all(|letter| matches!(letter, 'a'..='z' | '0'..='9' | '-'));
        match word.parse() {
            Ok(number @ 1..) => Ok(RemotePort::Number(number)),
            _ if is_name => Ok(RemotePort::Name(word.to_owned())),
            _ => Err(format!("invalid port {word}: expected a port number or name")),
        }
    }
}

/// A local port (0 picks a free one) and the pod or Service port that it forwards to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct PortPair {
    /// `None` means the same as the remote port.
    pub(crate) local: Option<u16>,
    pub(crate) remote: RemotePort,
}

impl std::str::FromStr for PortPair {
    type Err = String;

    fn from_str(word: &str) -> Result<PortPair, String> {
        let (local, remote) = word.split_once(':').map_or((None, word), |(local, remote)| (Some(local), remote));
        let local = local.map(|local| if local.is_empty() { Ok(0) } else { local.parse::<u16>() }).transpose();
        match (local, remote.parse()) {
            (Ok(local), Ok(remote)) => Ok(PortPair { local, remote }),
            _ => Err(format!("invalid port mapping {word}: expected a value such as 8080:80 or 8443:https")),
        }
    }
}
