//! Determines the provider and client: from the flags, from the kubeconfig's plugin, or else from the master.

use anyhow::{Context, Result};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use clap::Parser;
use xebec_apiserver::authn::oidc::{ClientSettings, LOGIN_SETTINGS_PATH};

use crate::args::{Connection, LoginArguments, LoginFlow, LoginSettings};
use crate::client::Session;
use crate::daemon::authentication::read;
use crate::kubeconfig::login::{LoginContext, anonymous};

pub(super) async fn complete(connection: &Connection, flags: LoginSettings) -> Result<LoginSettings> {
    let flags = with_files_resolved(flags)?;
    if flags.oidc_issuer_url.is_some() {
        return Ok(flags);
    }
    let defaults = match LoginContext::read(connection)?.plugin_args {
        Some(args) => {
            let saved =
                LoginArguments::try_parse_from(args).context("read the plugin's arguments in the kubeconfig")?;
            with_files_resolved(saved.settings)?
        }
        None => of_master(connection).await.context("ask the master for its provider")?,
    };
    Ok(LoginSettings {
        flow: flags.flow.or(defaults.flow),
        port: flags.port.or(defaults.port),
        oidc_client_id: flags.oidc_client_id.or(defaults.oidc_client_id),
        oidc_client_secret_file: flags.oidc_client_secret_file.or(defaults.oidc_client_secret_file),
        oidc_ca_data: flags.oidc_ca_data.or(defaults.oidc_ca_data),
        scopes: flags.scopes.or(defaults.scopes),
        ..defaults
    })
}

/// The plugin runs in any directory.
fn with_files_resolved(mut settings: LoginSettings) -> Result<LoginSettings> {
    if let Some(path) = settings.oidc_ca_file.take() {
        settings.oidc_ca_data = Some(STANDARD.encode(read("oidc-ca-file", &path)?));
    }
    settings.oidc_client_secret_file = settings.oidc_client_secret_file.map(std::path::absolute).transpose()?;
    Ok(settings)
}

async fn of_master(connection: &Connection) -> Result<LoginSettings> {
    let published = Session::open(&anonymous(connection)).await?.fetch(LOGIN_SETTINGS_PATH).await?;
    let published: ClientSettings = serde_json::from_value(published)?;
    Ok(LoginSettings {
        oidc_issuer_url: Some(published.issuer),
        oidc_client_id: Some(published.client_id),
        oidc_ca_data: Some(STANDARD.encode(published.certificate_authority)).filter(|data| !data.is_empty()),
        scopes: Some(published.scopes.join(",")).filter(|scopes| !scopes.is_empty()),
        ..LoginSettings::default()
    })
}

pub(super) fn client(settings: &LoginSettings) -> Result<ClientSettings> {
    let mut client = ClientSettings::default();
    client.issuer = settings.oidc_issuer_url.clone().context("the kubeconfig's plugin needs --oidc-issuer-url")?;
    client.client_id = settings.oidc_client_id.clone().unwrap_or_default();
    let ca = STANDARD.decode(settings.oidc_ca_data.as_deref().unwrap_or_default());
    client.certificate_authority = String::from_utf8_lossy(&ca.context("--oidc-ca-data is not base64")?).into_owned();
    let scopes = settings.scopes.as_deref().unwrap_or_default().split([',', ' ']);
    client.scopes = scopes.filter(|scope| !scope.is_empty()).map(str::to_owned).collect();
    if let Some(path) = &settings.oidc_client_secret_file {
        client.client_secret = Some(read("oidc-client-secret-file", path)?.trim().to_owned());
    }
    Ok(client)
}

/// Each value is joined to its flag, so that nothing a master sends can become a flag.
pub(super) fn plugin_args(settings: &LoginSettings) -> Vec<String> {
    let flags = [
        ("oidc-issuer-url", settings.oidc_issuer_url.clone()),
        ("oidc-client-id", settings.oidc_client_id.clone()),
        ("oidc-client-secret-file", settings.oidc_client_secret_file.as_ref().map(|path| path.display().to_string())),
        ("oidc-ca-data", settings.oidc_ca_data.clone()),
        ("scopes", settings.scopes.clone()),
        ("account", settings.account.clone()),
        ("flow", (settings.flow == Some(LoginFlow::Device)).then(|| "device".to_owned())),
        ("port", settings.port.map(|port| port.to_string())),
    ];
    let flags = flags.into_iter().filter_map(|(flag, value)| Some(format!("--{flag}={}", value?)));
    ["login", "--get-token"].map(str::to_owned).into_iter().chain(flags).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn plugin_gets_the_same_settings_whatever_their_text() {
        let settings = LoginSettings {
            flow: Some(LoginFlow::Device),
            port: Some(18000),
            oidc_issuer_url: Some("https://id.example/a=b".to_owned()),
            oidc_client_id: Some("--logout".to_owned()),
            oidc_client_secret_file: Some("/my secret".into()),
            oidc_ca_file: None,
            account: Some("auth0|7".to_owned()),
            oidc_ca_data: Some("YQ==".to_owned()),
            scopes: Some("email,api://xebec/.default".to_owned()),
        };
        assert_eq!(LoginArguments::parse_from(plugin_args(&settings)).settings, settings);
    }
}
