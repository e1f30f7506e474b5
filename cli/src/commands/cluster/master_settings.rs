//! The settings of the local master, for the commands that work on its data directory.

use std::fs::File;
use std::path::{Path, PathBuf};

use anyhow::Result;
use serde_json::Value;
use xebec_control_plane::server::{ServerConfig, StartOptions, disaster};

use crate::args::ServerArguments;
use crate::install::{self, InstallRoot, Role, Settings};
use crate::settings::{self, SettingsError};
use crate::{daemon, print};

const IDENTITY_SETTINGS: [&str; 7] =
    ["advertise-address", "cluster-cidr", "data-dir", "listen", "name", "peer-listen", "service-cidr"];

/// Merges `flags` over these `keys` of the configuration file, or else of the installed master's, even if that is no
/// longer a member.
pub(super) fn merged(flags: &ServerArguments, keys: &[&str]) -> Result<ServerArguments, SettingsError> {
    // Only its owner can read the installed config; other users must pass everything as flags.
    let root = InstallRoot::new(None);
    let installed = Some(root.at(install::settings_file(&root, Role::Server))).filter(|path| File::open(path).is_ok());
    let file = flags.config.as_deref().or(installed.as_deref());
    let mut merged = file.map_or(Ok(Settings::new()), settings::read)?;
    // Another data directory, such as that of a drill, must not get the installed master's identity.
    let configured_dir = Path::new(install::settings::data_dir(&merged, Role::Server));
    let is_other_master = flags.config.is_none() && flags.data_dir.as_ref().is_some_and(|dir| dir != configured_dir);
    merged.retain(|key, _| {
        keys.contains(&key.as_str()) && !(is_other_master && IDENTITY_SETTINGS.contains(&key.as_str()))
    });
    merged.extend(settings::explicit_values(flags)?);
    serde_json::from_value(Value::Object(merged)).map_err(SettingsError::Combine)
}

pub(super) fn data_dir(settings: &ServerArguments) -> PathBuf {
    settings.data_dir.clone().unwrap_or_else(|| Role::Server.data_dir().into())
}

/// Returns the master's data directory, name, addresses and ranges.
pub(super) fn identity(flags: &ServerArguments) -> Result<(ServerConfig, StartOptions)> {
    let settings = merged(flags, &IDENTITY_SETTINGS)?;
    Ok((daemon::server::config(settings.clone())?, daemon::server_options::options(&settings)?))
}

/// Prints the settings that a recovery or restore has not applied.
pub(super) async fn print_warnings(config: &ServerConfig, options: &StartOptions) {
    for warning in disaster::warnings(config, options).await {
        print::note(&print::escape(&format!("Warning: {warning}")));
    }
}
