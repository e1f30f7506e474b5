//! Converts the settings with which a master finds, creates and exposes its cluster.

use std::net::IpAddr;
use std::path::Path;

use anyhow::{Context, Result, ensure};
use xebec_control_plane::bootstrap::init_token::InitToken;
use xebec_control_plane::server::config::HistoryConfig;
use xebec_control_plane::server::master_file::{MasterFile, Phase};
use xebec_control_plane::server::{Join, StartOptions};
use xebec_model::Quantity;
use xebec_model::names::non_special_ip;
use xebec_proto::endpoint::{Endpoint, bracket_ipv6};

use crate::args::{ServerArguments, Span};
use crate::install::Role;
use crate::settings::{self, SettingsError};

/// The value that removes a setting of the cluster.
const NONE: &str = "none";

/// Returns the identity of a master that has created or joined a cluster.
pub(crate) fn saved(settings: &ServerArguments) -> Option<MasterFile> {
    MasterFile::load(settings.data_dir.as_deref().unwrap_or(Path::new(Role::Server.data_dir()))).ok().flatten()
}

/// Reads the token file into the settings. It may be a pipe, which can be read only once.
pub(super) fn with_token(mut settings: ServerArguments) -> Result<ServerArguments, SettingsError> {
    if settings.token_file.is_some() {
        settings.token = Some(token(&settings)?.unwrap_or_default());
    }
    Ok(settings)
}

pub(crate) fn options(settings: &ServerArguments) -> Result<StartOptions> {
    let mut options = StartOptions::default();
    options.explicit_flags = settings::explicit_values(settings)?.into_iter().map(|(flag, _)| flag).collect();
    options.api_address = settings.api_address.as_deref().map(api_address).transpose()?;
    options.api_host = settings.api_host.as_deref().map(api_host).transpose()?;
    options.force_cluster_init = settings.force_cluster_init == Some(true);
    ensure!(
        !options.force_cluster_init || settings.cluster_init == Some(true),
        "--force-cluster-init needs --cluster-init"
    );
    options.journal = history(settings)?;
    options.volume_backups = super::snapshots::volume_backups(settings)?;
    // A --server that is left over from joining may lead to another cluster by now.
    let is_moved = saved(settings)
        .zip(settings.advertise_address.as_ref())
        .is_some_and(|(file, new)| file.advertise_address != *new);
    options.contact =
        server(settings)?.filter(|_| is_moved || (settings.token.is_none() && settings.token_file.is_none()));
    if let Some(token) = token(settings)?.filter(|token| token.starts_with(InitToken::PREFIX)) {
        ensure!(
            settings.cluster_init == Some(true) || saved(settings).is_some(),
            "--token: the init token is for the one master with --cluster-init; other masters need the server token"
        );
        options.init_token = Some(token.parse().context("--token")?);
    }
    Ok(options)
}

/// A master that has not joined needs `--server` and a token together, or neither.
pub(super) fn join(settings: &ServerArguments) -> Result<Option<Join>, SettingsError> {
    let missing = |flag, reason| Err(SettingsError::Missing { flag, reason });
    match (server(settings)?, token(settings)?) {
        (None, None) => Ok(None),
        (server, Some(token))
            if token.starts_with(InitToken::PREFIX) && (server.is_none() || saved(settings).is_some()) =>
        {
            Ok(None)
        }
        (Some(server), Some(token)) => Ok(Some(Join { server, token: settings::join_token(&token, "server")? })),
        _ if saved(settings).is_some() => Ok(None),
        (Some(_), None) => {
            missing("token", "joining requires a token; create one with `xebec token create --role server` on a master")
        }
        (None, Some(_)) if settings.cluster_init == Some(true) => {
            missing("server", "with --cluster-init, the only valid token is the init token of `xebec token generate`")
        }
        (None, Some(_)) => missing("server", "the token does not contain the address of the cluster"),
    }
}

fn server(settings: &ServerArguments) -> Result<Option<Endpoint>, SettingsError> {
    let parse = |text| settings::parse("server", text, "the address of a master, for example https://10.0.0.1:6443");
    settings.server.as_deref().map(parse).transpose()
}

fn token(settings: &ServerArguments) -> Result<Option<String>, SettingsError> {
    let token = settings::token(settings.token.as_deref(), settings.token_file.as_deref());
    if saved(settings).is_none_or(|file| matches!(file.phase, Phase::Removed | Phase::Founding)) {
        return token;
    }
    // The token is spent, and its file may have been removed or overwritten.
    Ok(token
        .ok()
        .flatten()
        .filter(|text| settings::join_token(text, "server").is_ok() || text.parse::<InitToken>().is_ok()))
}

fn history(settings: &ServerArguments) -> Result<HistoryConfig, SettingsError> {
    let invalid = |flag, text: &String, expected| SettingsError::Value { flag, value: text.clone(), expected };
    let mut config = HistoryConfig::default();
    if let Some(text) = &settings.history_size {
        let bytes = Quantity::parse(text).ok().and_then(|size| u64::try_from(size.value()).ok());
        let bytes = bytes.filter(|bytes| *bytes >= HistoryConfig::MIN_BYTES).or((text == "off").then_some(0));
        config.max_bytes =
            bytes.ok_or_else(|| invalid("history-size", text, "a size of at least 32Mi, such as 4Gi, or `off`"))?;
    }
    if let Some(text) = &settings.history_retention {
        let retention = text.parse().ok().map(|Span(age)| age).filter(|age| !age.is_zero());
        config.retention =
            retention.ok_or_else(|| invalid("history-retention", text, "a duration such as 12h or 90d"))?;
    }
    Ok(config)
}

fn api_address(text: &str) -> Result<Option<IpAddr>, SettingsError> {
    match text.parse() {
        Ok(address) if non_special_ip(text).is_ok() => Ok(Some(address)),
        _ if text == NONE => Ok(None),
        _ => {
            let expected = "a free IP address in the masters' subnet, or `none`; for a name, use --api-host";
            Err(SettingsError::Value { flag: "api-address", value: text.to_owned(), expected })
        }
    }
}

fn api_host(text: &str) -> Result<Option<String>, SettingsError> {
    let host = text.strip_prefix("https://").unwrap_or(text).trim_end_matches(['/', '.']).to_ascii_lowercase();
    let host = if host.parse::<IpAddr>().is_ok() { bracket_ipv6(&host).into_owned() } else { host };
    settings::parse::<Endpoint>("api-host", &host, "a DNS name or IP address with an optional port, or `none`")?;
    Ok(Some(host).filter(|host| host != NONE))
}

#[cfg(test)]
mod tests {
    use std::io::Write;
    use std::os::fd::AsRawFd;

    use super::*;

    #[test]
    fn api_flags_take_the_forms_that_people_type() {
        for (text, host) in
            [("https://API.example:443/", "api.example:443"), ("a.example.", "a.example"), ("fd00::9", "[fd00::9]")]
        {
            assert_eq!(api_host(text).unwrap().as_deref(), Some(host));
        }
        assert_eq!((api_host(NONE).unwrap(), api_address(NONE).unwrap()), (None, None));
        assert!(["", "a b", "a,b", "http://a", "*.example"].iter().all(|text| api_host(text).is_err()));
        assert!(["", "a.example", "10.0.0.9/24", "0.0.0.0", "127.0.0.9"].iter().all(|text| api_address(text).is_err()));
    }

    #[test]
    fn token_file_may_be_a_pipe() {
        let (reader, mut writer) = std::io::pipe().unwrap();
        write!(writer, "XB1{}::{}.{}", "a".repeat(64), "b".repeat(10), "c".repeat(40)).unwrap();
        drop(writer);
        let settings = ServerArguments {
            data_dir: Some("/nonexistent".into()),
            advertise_address: Some("127.0.0.1".to_owned()),
            server: Some("127.0.0.1".to_owned()),
            token_file: Some(format!("/proc/self/fd/{}", reader.as_raw_fd()).into()),
            ..ServerArguments::default()
        };
        crate::daemon::server::check(settings).expect("the token is read once");
    }
}
