//! Global flags that select the cluster, user and namespace. They override the kubeconfig.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;

use super::Span;
use super::values::span::SpanError;

/// The timeout used to represent "no limit".
const NO_TIMEOUT: Duration = Duration::from_secs(7 * 24 * 60 * 60);

/// Selects the cluster, user and namespace.
#[derive(Clone, Debug, Args)]
#[command(next_help_heading = "Connection")]
pub(crate) struct Connection {
    /// Kubeconfig file [default: the first of $KUBECONFIG, /etc/xebec/admin.kubeconfig, ~/.kube/config and the
    /// kubeconfig of `xebec dev`]
    #[arg(long, global = true, value_name = "FILE")]
    pub(crate) kubeconfig: Option<PathBuf>,
    /// Kubeconfig context to use [default: the current context]
    #[arg(long, global = true, value_name = "NAME")]
    pub(crate) context: Option<String>,
    /// Namespace [default: the context's namespace, or "default"]
    #[arg(short, long, global = true, value_name = "NAME")]
    pub(crate) namespace: Option<String>,
    /// Timeout for a single request, including retries; 0 means no limit
    #[arg(long, global = true, value_name = "DURATION", default_value = "90s", value_parser = parse_timeout)]
    pub(crate) request_timeout: Span,
    #[command(flatten)]
    pub(crate) given: ConfigOverrides,
    /// Connect only to the master named in the kubeconfig, without failing over to the others.
    #[arg(skip)]
    pub(crate) is_fixed: bool,
}

/// Flags that override values from the kubeconfig.
#[derive(Clone, Debug, Default, Args)]
#[command(next_help_heading = "Kubeconfig overrides")]
pub(crate) struct ConfigOverrides {
    /// Kubeconfig cluster to use [default: the context's cluster]
    #[arg(long, global = true, value_name = "NAME", hide_short_help = true)]
    pub(crate) cluster: Option<String>,
    /// Kubeconfig user to use [default: the context's user]
    #[arg(long, global = true, value_name = "NAME", hide_short_help = true)]
    pub(crate) user: Option<String>,
    /// URL of the API server
    #[arg(short, long, global = true, value_name = "URL", hide_short_help = true)]
    pub(crate) server: Option<String>,
    /// Server name to verify the master's certificate against
    #[arg(long, global = true, value_name = "NAME", hide_short_help = true)]
    pub(crate) tls_server_name: Option<String>,
    /// CA certificate file used to verify the master (PEM)
    #[arg(long, global = true, value_name = "FILE", hide_short_help = true)]
    pub(crate) certificate_authority: Option<PathBuf>,
    /// Skip verification of the server certificate; any server that responds receives your requests, including your
    /// token
    #[arg(long, global = true, value_name = "BOOL", default_missing_value = "true", num_args = 0..=1, require_equals = true, hide_short_help = true)]
    pub(crate) insecure_skip_tls_verify: Option<bool>,
    /// Client certificate file (PEM)
    #[arg(long, global = true, value_name = "FILE", hide_short_help = true)]
    pub(crate) client_certificate: Option<PathBuf>,
    /// Client key file (PEM)
    #[arg(long, global = true, value_name = "FILE", hide_short_help = true)]
    pub(crate) client_key: Option<PathBuf>,
    /// Bearer token (visible in the process list)
    #[arg(long, global = true, hide_short_help = true)]
    pub(crate) token: Option<String>,
    /// Username for basic authentication, with --password; Xebec masters do not accept basic authentication
    #[arg(long, global = true, value_name = "NAME", hide_short_help = true)]
    pub(crate) username: Option<String>,
    /// Password for basic authentication (visible in the process list)
    #[arg(long, global = true, hide_short_help = true)]
    pub(crate) password: Option<String>,
    /// User to impersonate; requires permission to impersonate
    #[arg(long = "as", id = "act_as", global = true, value_name = "USER", hide_short_help = true)]
    pub(crate) act_as: Option<String>,
    /// With --as, a group to impersonate; can be repeated
    #[arg(long, global = true, value_name = "GROUP", hide_short_help = true)]
    pub(crate) as_group: Vec<String>,
    /// With --as, the UID to impersonate
    #[arg(long, global = true, value_name = "UID", hide_short_help = true)]
    pub(crate) as_uid: Option<String>,
    /// With --as, an extra user attribute to impersonate, as KEY=VALUE; can be repeated
    #[arg(long, global = true, value_name = "KEY=VALUE", hide_short_help = true)]
    pub(crate) as_user_extra: Vec<String>,
    /// Directory in which the list of masters is cached [default: ~/.kube/cache]
    #[arg(long, global = true, value_name = "DIR", hide_short_help = true)]
    pub(crate) cache_dir: Option<PathBuf>,
    /// kubectl preferences file with command aliases and flag defaults [default: $KUBERC, or ~/.kube/kuberc; KUBERC=off
    /// disables it]
    #[arg(long, global = true, value_name = "FILE", hide_short_help = true)]
    pub(crate) kuberc: Option<PathBuf>,
    /// Exit with an error if the cluster returns any warnings
    #[arg(long, global = true, hide_short_help = true)]
    pub(crate) warnings_as_errors: bool,
    /// Exit with an error if the server version differs from the client version
    #[arg(long, global = true, hide_short_help = true)]
    pub(crate) match_server_version: bool,
    /// Log verbosity; 6 and above logs each request with its response status and latency
    #[arg(short, long, global = true, value_name = "LEVEL", default_value_t = 0, hide_short_help = true)]
    pub(crate) v: u8,
    #[command(flatten)]
    pub(crate) _idle: IgnoredFlags,
}

/// kubectl flags that are accepted but have no effect.
#[derive(Clone, Debug, Default, Args)]
#[command(next_help_heading = "Accepted for kubectl compatibility (no effect)")]
pub(crate) struct IgnoredFlags {
    /// Responses are never requested compressed
    #[arg(long = "disable-compression", global = true, hide_short_help = true)]
    _disable_compression: bool,
    /// Log output from -v is always written immediately
    #[arg(long = "log-flush-frequency", global = true, value_name = "DURATION", hide_short_help = true)]
    _log_flush_frequency: Option<Span>,
    /// Sets per-file log levels in kubectl; here -v applies to everything
    #[arg(long = "vmodule", global = true, value_name = "FILTERS", hide_short_help = true)]
    _vmodule: Option<String>,
}

impl Default for Connection {
    fn default() -> Connection {
        Connection {
            kubeconfig: None,
            context: None,
            namespace: None,
            request_timeout: Span(Duration::from_secs(90)),
            given: ConfigOverrides::default(),
            is_fixed: false,
        }
    }
}

fn parse_timeout(text: &str) -> Result<Span, SpanError> {
    let span: Span = text.parse()?;
    Ok(if span.0.is_zero() { Span(NO_TIMEOUT) } else { span })
}

#[cfg(test)]
mod tests {
    use clap::Parser;
    use xebec_apiserver::request::RequestClass;

    use super::*;

    #[test]
    fn default_timeout_exceeds_the_server_deadline() {
        #[derive(Parser)]
        struct TestArguments {
            #[command(flatten)]
            connection: Connection,
        }
        let default = TestArguments::parse_from(["xebec"]).connection.request_timeout.0;
        assert_eq!(default, Connection::default().request_timeout.0);
        assert!(default > RequestClass::Request.timeout().expect("a request has a deadline"));
    }

    #[test]
    fn zero_timeout_means_no_limit() {
        assert_eq!(
            [parse_timeout("0"), parse_timeout("0s"), parse_timeout("5s")]
                .map(|span| span.expect("a valid duration").0.as_secs()),
            [604_800, 604_800, 5]
        );
        assert!(parse_timeout("soon").is_err());
    }
}
