//! Implements `xebec server`: converts the settings to a `ServerConfig` and runs a master.

use std::convert::Infallible;
use std::net::IpAddr;
use std::path::PathBuf;
use std::pin::pin;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use xebec_apiserver::audit::{AuditConfig, AuditDestination};
use xebec_apiserver::authn::service_account::Issuers;
use xebec_control_plane::server::console::ConsoleAccess;
use xebec_control_plane::server::{Master, ServerConfig, Timing, preflight};
use xebec_model::networking::family::Cidrs;
use xebec_model::settings::network_settings::Encryption;
use xebec_node_agent::node_info::host_check::{self, Finding};
use xebec_proto::session::HeartbeatInterval;

use super::console::ConsoleSettings;
use super::server_options::{join, options, saved, with_token};
use super::signals::Signals;
use super::{authentication, log, notify, snapshots};
use crate::args::{ServerArguments, Span};
use crate::install::{self, InstallRoot};
use crate::kubeconfig::admin_copy::AdminKubeconfigCopy;
use crate::print;
use crate::settings::host;
use crate::settings::{self, SettingsError};

/// Default data directory of a master.
const DATA_DIR: &str = install::Role::Server.data_dir();

/// Time allowed for startup to finish after a signal, so that the master can shut down gracefully.
const START_GRACE: Duration = Duration::from_secs(20);

/// Runs the master until a termination signal arrives. `console_app` builds the web console, which uses the commands.
pub(crate) async fn run(arguments: ServerArguments, console_app: fn(ConsoleAccess) -> axum::Router) -> Result<()> {
    log::start()?;
    let signals = Signals::catch()?;
    let file = arguments.config.as_deref().map(|named| install::file_of_unit(&InstallRoot::new(None), named));
    let settings = with_token(settings::resolve(&arguments, file.as_deref())?)?;
    let (to, mode) = (settings.write_kubeconfig.clone(), settings.write_kubeconfig_mode);
    let mut options = options(&settings)?;
    options.oidc = authentication::start(&settings)?;
    let config = config(settings.clone())?;
    if config.cluster_init
        && let Some(finding) = check_ranges(&settings, &config).await.into_iter().find(Finding::is_failure)
    {
        bail!("{}: {}", finding.message, finding.remedy);
    }
    let console = ConsoleSettings::read(&settings)?.map(ConsoleSettings::bind).transpose()?;
    let mut shutdown_signal = pin!(signals.wait());
    tokio::select! {
        checked = preflight(&config, &options) => checked?,
        () = &mut shutdown_signal => return Ok(()),
    }
    log::announce_build();
    let mut copy = to.map(|to| AdminKubeconfigCopy::new(&config.data_dir, to).with_mode(mode));
    loop {
        let mut starting = Master::start_with(config.clone(), options.clone());
        let master = tokio::select! {
            started = &mut starting => started.context("start the master")?,
            // Startup may wait minutes for other masters. If it is abandoned, the next start resumes it, as after a
            // crash.
            () = &mut shutdown_signal => {
                if let Ok(started) = tokio::time::timeout(START_GRACE, &mut starting).await {
                    started.context("start the master")?.shutdown().await;
                }
                return Ok(());
            }
        };
        if let Some(copy) = &mut copy {
            copy.renew()?;
        }
        if let Some(console) = &console {
            console.serve(&master, console_app(master.console_access())).context("start the console")?;
        }
        print_startup_info(&master);
        notify::ready();
        tokio::select! {
            () = &mut shutdown_signal => {
                master.shutdown().await;
                return Ok(());
            }
            // A removed master exits with an error. A master that was left behind by its cluster, or recovered,
            // restarts in the new cluster.
            loss = master.membership_lost() => master.step_down(loss).await?,
            error = master.store().stopped() => {
                master.shutdown().await;
                return Err(error).context("this master cannot go on; the next start repairs it or names the damage");
            }
            never = keep_copy_updated(copy.as_mut()) => match never {},
        }
    }
}

/// Validates the settings without starting a master.
pub(crate) fn check(settings: ServerArguments) -> Result<()> {
    let settings = with_token(settings)?;
    options(&settings)?;
    authentication::check(&settings)?;
    ConsoleSettings::read(&settings)?;
    config(settings).map(drop)
}

/// Compares the ranges of a cluster that is yet to be created with this machine's networks. A master on loopback has
/// nothing to do with those.
pub(crate) async fn check_ranges(settings: &ServerArguments, config: &ServerConfig) -> Vec<Finding> {
    let advertised = settings.advertise_address.as_ref().and_then(|address| address.parse::<IpAddr>().ok());
    if saved(settings).is_some() || settings.server.is_some() || advertised.is_some_and(|address| address.is_loopback())
    {
        return Vec::new();
    }
    host_check::ranges(config.cluster_cidr, config.service_cidr).await
}

/// Builds the master's configuration. Unset settings get their default here or from `ServerConfig`.
pub(crate) fn config(settings: ServerArguments) -> Result<ServerConfig> {
    check_kubeconfig_mode(&settings)?;
    let defaults = ServerConfig::default();
    let listen = |flag, value: Option<&str>, default| {
        value.map_or(Ok(default), |text| settings::parse(flag, text, "ADDRESS:PORT, for example 0.0.0.0:6443"))
    };
    let cluster_cidr = settings::cidrs("cluster-cidr", settings.cluster_cidr.as_deref(), defaults.cluster_cidr)?;
    let (node_heartbeat_interval, node_monitor_grace) = node_timing(&settings)?;
    let saved_address = saved(&settings).map(|file| file.advertise_address);
    Ok(ServerConfig {
        listen: listen("listen", settings.listen.as_deref(), defaults.listen)?,
        peer_listen: listen("peer-listen", settings.peer_listen.as_deref(), defaults.peer_listen)?,
        cluster_cidr,
        service_cidr: settings::cidrs("service-cidr", settings.service_cidr.as_deref(), defaults.service_cidr)?,
        network_encryption: encryption(settings.network_encryption.as_deref())?,
        join: join(&settings)?,
        timing: timing(&settings)?,
        audit: audit(&settings),
        service_account_issuers: issuers(&settings)?,
        snapshots: snapshots::config(&settings)?,
        store_quota: settings.store_quota.as_deref().map_or(Ok(defaults.store_quota), |text| {
            settings::parse("store-quota", text, "a size of at least 1Mi, such as 4Gi, or `off`")
        })?,
        name: settings.name.map_or_else(host::name, Ok)?,
        data_dir: settings.data_dir.unwrap_or_else(|| PathBuf::from(DATA_DIR)),
        advertise_address: advertise(settings.advertise_address, &cluster_cidr)
            .or_else(|error| saved_address.ok_or(error))?,
        cluster_init: settings.cluster_init.unwrap_or(false),
        extra_sans: settings.tls_san,
        node_heartbeat_interval,
        node_monitor_grace,
        unreachable_toleration: settings.unreachable_toleration.map_or(defaults.unreachable_toleration, |span| span.0),
        ..defaults
    })
}

/// Rejects `--write-kubeconfig-mode` without `--write-kubeconfig`.
fn check_kubeconfig_mode(settings: &ServerArguments) -> Result<(), SettingsError> {
    if settings.write_kubeconfig_mode.is_some() && settings.write_kubeconfig.is_none() {
        return Err(SettingsError::Missing {
            flag: "write-kubeconfig",
            reason: "--write-kubeconfig-mode applies to that file",
        });
    }
    Ok(())
}

fn encryption(configured: Option<&str>) -> Result<Option<Encryption>, SettingsError> {
    configured.map(|text| settings::parse("network-encryption", text, "`wireguard` or `none`")).transpose()
}

/// As in kube-apiserver, an issuer may be any string, but one that contains a colon must be a URL.
fn issuers(settings: &ServerArguments) -> Result<Issuers, SettingsError> {
    let (names, jwks_uri) = (settings.service_account_issuer.clone(), settings.service_account_jwks_uri.clone());
    let invalid = |flag, value: &str, expected| SettingsError::Value { flag, value: value.to_owned(), expected };
    let url = |text: &str| text.parse::<http::Uri>().ok().filter(|url| url.scheme().is_some() && !text.contains('#'));
    let is_name = |name: &str| !name.is_empty() && !name.contains(|c: char| c == ':' || c.is_whitespace());
    if let Some(name) = names.iter().find(|name| !is_name(name) && url(name).is_none_or(|url| url.query().is_some())) {
        return Err(invalid(
            "service-account-issuer",
            name,
            "a URL without query or fragment, such as https://oidc.example",
        ));
    }
    if let Some(uri) = jwks_uri.as_deref().filter(|uri| url(uri).is_none_or(|url| url.scheme_str() != Some("https"))) {
        return Err(invalid(
            "service-account-jwks-uri",
            uri,
            "an https URL, such as https://oidc.example/openid/v1/jwks",
        ));
    }
    Ok(Issuers { names, jwks_uri })
}

/// Validates the Raft heartbeat interval against the election timeout.
fn timing(settings: &ServerArguments) -> Result<Timing> {
    let [heartbeat, election] =
        [settings.heartbeat_interval, settings.election_timeout].map(|time| time.map(|time| time.0));
    Timing::new(heartbeat, election).context("--heartbeat-interval and --election-timeout")
}

/// Returns the node heartbeat interval and the node monitor grace period.
fn node_timing(settings: &ServerArguments) -> Result<(HeartbeatInterval, Duration), SettingsError> {
    let invalid = |flag, value: Span, expected| SettingsError::Value { flag, value: value.to_string(), expected };
    let checked =
        |span: Span| HeartbeatInterval::new(span.0).ok_or_else(|| invalid("node-heartbeat-interval", span, "1s to 4s"));
    let configured = settings.node_heartbeat_interval.map(checked).transpose()?;
    let interval = configured.unwrap_or_default();
    match settings.node_monitor_grace {
        Some(grace) if configured.is_some() && grace.0 < interval.get() * 3 => {
            Err(invalid("node-monitor-grace", grace, "at least three times --node-heartbeat-interval"))
        }
        grace => Ok((interval, grace.map_or(interval.get() * 4, |grace| grace.0))),
    }
}

/// Builds the audit log configuration.
fn audit(settings: &ServerArguments) -> AuditConfig {
    const DAY: Duration = Duration::from_secs(24 * 60 * 60);
    let defaults = AuditConfig::default();
    let destination = settings.audit_log_path.as_ref().map(|path| match path.as_os_str().to_str() {
        Some("none") => AuditDestination::Off,
        _ => AuditDestination::File(path.clone()),
    });
    AuditConfig {
        destination: destination.unwrap_or(defaults.destination),
        max_bytes: settings.audit_log_maxsize.map_or(defaults.max_bytes, |megabytes| megabytes.max(1) << 20),
        max_backups: settings.audit_log_maxbackup.unwrap_or(defaults.max_backups),
        max_age: settings.audit_log_maxage.map_or(defaults.max_age, |days| DAY * days),
    }
}

/// Returns the advertise address: the given one, or the default address in the cluster's primary IP family.
fn advertise(configured: Option<String>, cluster: &Cidrs) -> Result<String> {
    let default = || host::default_address(cluster.primary_family()).context("--advertise-address is needed");
    configured.map_or_else(|| Ok(default()?.to_string()), Ok)
}

/// Redacts the value in an error, for values that may contain a password.
pub(super) fn redact_value(error: SettingsError) -> SettingsError {
    match error {
        SettingsError::Value { flag, expected, .. } => {
            SettingsError::Value { flag, value: "(not shown)".to_owned(), expected }
        }
        other => other,
    }
}

async fn keep_copy_updated(copy: Option<&mut AdminKubeconfigCopy>) -> Infallible {
    match copy {
        Some(copy) => copy.follow().await,
        None => std::future::pending().await,
    }
}

/// Prints the kubeconfig path and, on the first master, the join commands, whose tokens expire after a day. A service's
/// log is persistent and readable by others, so there `xebec install` prints the commands instead.
fn print_startup_info(master: &Master) {
    print::note(&format!("The administrator's kubeconfig is {}", master.admin_kubeconfig().display()));
    if let Some(commands) = master.join_commands().filter(|_| !notify::is_awaited()) {
        let (server, agent) = (&commands.server, &commands.agent);
        print::note(&format!("More masters join with:\n  {server}\nWorkers join with:\n  {agent}"));
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    fn settings() -> ServerArguments {
        ServerArguments {
            name: Some("m1".to_owned()),
            advertise_address: Some("10.0.0.1".to_owned()),
            ..ServerArguments::default()
        }
    }

    #[test]
    fn unset_settings_get_defaults() {
        let config = config(settings()).unwrap();
        assert_eq!((config.name.as_str(), config.listen.port(), config.cluster_init), ("m1", 6443, false));
        assert_eq!(config.data_dir, Path::new(DATA_DIR));
    }

    #[test]
    fn invalid_value_error_names_its_flag() {
        let invalid = ServerArguments { listen: Some("here".to_owned()), ..settings() };
        let error = config(invalid).unwrap_err().to_string();
        assert_eq!(error, "--listen: \"here\" is not ADDRESS:PORT, for example 0.0.0.0:6443");
    }

    #[test]
    fn unknown_network_encryption_is_rejected() {
        let config_with =
            |name: &str| config(ServerArguments { network_encryption: Some(name.to_owned()), ..settings() });
        assert_eq!(config_with("wireguard").unwrap().network_encryption, Some(Encryption::Wireguard));
        let error = config_with("ipsec").unwrap_err().to_string();
        assert_eq!(error, "--network-encryption: \"ipsec\" is not `wireguard` or `none`");
    }

    #[test]
    fn election_timeout_must_be_five_heartbeats() {
        let close = ServerArguments {
            heartbeat_interval: Some("300".parse().expect("milliseconds, as in etcd")),
            election_timeout: Some("1s".parse().expect("a valid duration")),
            ..settings()
        };
        let error = format!("{:#}", config(close).unwrap_err());
        let expected = "--heartbeat-interval and --election-timeout: \
                        the election timeout (1000 ms) must be at least five times the heartbeat interval (300 ms)";
        assert_eq!(error, expected);
    }

    #[test]
    fn node_monitor_grace_depends_on_heartbeat_interval() {
        let times = |interval: Option<&str>, grace: Option<&str>| {
            let [node_heartbeat_interval, node_monitor_grace] = [interval, grace].map(|text| text?.parse().ok());
            let configured = config(ServerArguments { node_heartbeat_interval, node_monitor_grace, ..settings() });
            let seconds = |config: ServerConfig| {
                (config.node_heartbeat_interval.get().as_secs(), config.node_monitor_grace.as_secs())
            };
            configured.map(seconds).map_err(|error| error.to_string())
        };
        assert_eq!(times(None, None), Ok((1, ServerConfig::default().node_monitor_grace.as_secs())));
        assert_eq!(times(None, Some("2s")), Ok((1, 2)));
        assert_eq!(times(Some("4s"), None), Ok((4, 16)));
        assert_eq!(times(Some("4s"), Some("50s")), Ok((4, 50)));
        assert_eq!(times(Some("10s"), None).unwrap_err(), "--node-heartbeat-interval: \"10s\" is not 1s to 4s");
        let expected = "--node-monitor-grace: \"4s\" is not at least three times --node-heartbeat-interval";
        assert_eq!(times(Some("4s"), Some("4s")).unwrap_err(), expected);
    }

    #[test]
    fn server_requires_a_token_and_invalid_token_is_redacted() {
        let without_token = ServerArguments { server: Some("https://m1:6443".to_owned()), ..settings() };
        assert!(config(without_token.clone()).unwrap_err().to_string().starts_with("--token is needed"));
        let broken = ServerArguments { token: Some("XB1secret".to_owned()), ..without_token };
        let error = config(broken).unwrap_err().to_string();
        assert!(error.starts_with("--token") && !error.contains("XB1secret"), "{error}");
    }

    #[test]
    fn k3s_token_and_a_truncated_token_each_have_their_own_message() {
        let error_for = |token: String| {
            let joins =
                ServerArguments { server: Some("https://m1:6443".to_owned()), token: Some(token), ..settings() };
            config(joins).unwrap_err().to_string()
        };
        let hash = "ab".repeat(32);
        let k3s = error_for(format!("K10{hash}::server:hunter2"));
        assert!(k3s.starts_with("--token: this is a k3s token") && !k3s.contains("hunter2"), "{k3s}");
        let short = error_for(format!("XB1{hash}::0123456789.c0ffee"));
        assert!(short.starts_with("--token: the join token is truncated") && !short.contains("c0ffee"), "{short}");
    }

    #[test]
    fn issuer_and_jwks_uri_are_validated() {
        let read = |names: &[&str], uri: Option<&str>| {
            let service_account_issuer = names.iter().map(|name| (*name).to_owned()).collect();
            let service_account_jwks_uri = uri.map(str::to_owned);
            let read = config(ServerArguments { service_account_issuer, service_account_jwks_uri, ..settings() });
            read.map(|config| config.service_account_issuers).map_err(|error| error.to_string())
        };
        let good = read(&["https://oidc.example/c1", "former"], Some("https://oidc.example/keys")).unwrap();
        assert_eq!(good.current(), "https://oidc.example/c1");
        assert_eq!(good.jwks_uri.as_deref(), Some("https://oidc.example/keys"));
        for name in ["", "a b", "oidc.example:443", "https://oidc.example?a", "https://oidc.example#a"] {
            assert!(read(&[name], None).expect_err(name).starts_with("--service-account-issuer"), "{name}");
        }
        for uri in ["", "keys", "http://oidc.example/keys"] {
            assert!(read(&[], Some(uri)).expect_err(uri).starts_with("--service-account-jwks-uri"), "{uri}");
        }
    }
}
