//! Reads a master's `--oidc-*` flags or its `--authentication-config`, and follows changes to their files.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, anyhow, bail, ensure};
use serde_json::{Value, json};
use xebec_apiserver::authn::oidc::{AuthenticationConfig, OidcAuthenticator, SIGNING_ALGORITHMS};
use xebec_apiserver::authn::service_account::Issuers;
use xebec_apiserver::blocking::run_blocking;
use xebec_cli_input::text;
use xebec_model::encoding::decode;
use xebec_proto::task;

use crate::args::ServerArguments;
use crate::settings;

const RELOAD_INTERVAL: Duration = Duration::from_secs(2);
/// The flag that sets each field of the configuration.
const FLAGS: [(&str, &str); 5] = [
    ("issuer.url", "--oidc-issuer-url"),
    ("issuer.audiences", "--oidc-client-id"),
    ("issuer.certificateAuthority", "--oidc-ca-file"),
    ("claimMappings.username", "--oidc-username-claim"),
    ("claimValidationRules", "--oidc-required-claim"),
];

pub(super) fn check(settings: &ServerArguments) -> Result<()> {
    unconfigured(settings)?;
    document(settings)?.map_or(Ok(()), |document| compile(settings, document).map(drop))
}

/// Does not wait for any provider.
pub(super) fn start(settings: &ServerArguments) -> Result<Arc<OidcAuthenticator>> {
    let authenticator = Arc::new(unconfigured(settings)?);
    let Some(document) = document(settings)? else { return Ok(authenticator) };
    apply(&authenticator, settings, document.clone())?;
    // A pipe can be read only once.
    if settings.authentication_config.iter().chain(&settings.oidc_ca_file).any(|path| path.is_file()) {
        task::spawn(follow(authenticator.clone(), settings.clone(), document));
    }
    Ok(authenticator)
}

fn unconfigured(settings: &ServerArguments) -> Result<OidcAuthenticator> {
    let file = settings.console_client_secret_file.as_ref();
    ensure!(file.is_none() || settings.console_listen.is_some(), "--console-client-secret-file needs --console-listen");
    let has_provider = settings.oidc_issuer_url.is_some() || settings.authentication_config.is_some();
    ensure!(
        has_provider || (file.is_none() && settings.login_scopes.is_empty()),
        "--login-scopes and --console-client-secret-file need --oidc-issuer-url or --authentication-config"
    );
    let secret = file.map(|path| read("console-client-secret-file", path)).transpose()?;
    Ok(OidcAuthenticator::new(settings.login_scopes.clone(), secret.map(|secret| secret.trim().to_owned())))
}

/// A change applies once two reads agree: a half-written file could be valid, and lack its last rules.
async fn follow(authenticator: Arc<OidcAuthenticator>, settings: ServerArguments, initial: Value) {
    let mut handled = Ok(initial);
    let mut previous = handled.clone();
    loop {
        tokio::time::sleep(RELOAD_INTERVAL).await;
        let read = run_blocking(true, || document(&settings));
        let current = read.map(Option::unwrap_or_default).map_err(|error| format!("{error:#}"));
        if current == previous && current != handled {
            match current.clone().map_err(anyhow::Error::msg).and_then(|new| apply(&authenticator, &settings, new)) {
                Ok(()) => tracing::info!("reloaded the authentication configuration"),
                Err(error) => {
                    tracing::error!(error = format!("{error:#}"), "keeping the previous authentication configuration");
                }
            }
            handled = current.clone();
        }
        previous = current;
    }
}

fn apply(authenticator: &OidcAuthenticator, settings: &ServerArguments, document: Value) -> Result<()> {
    let config = compile(settings, document)?;
    if !["/healthz", "/livez", "/readyz", "/version"].iter().all(|path| config.allows_anonymous(path)) {
        tracing::warn!("`anonymous` in --authentication-config does not close /healthz, /livez, /readyz and /version");
    }
    authenticator.configure(config);
    Ok(())
}

fn compile(settings: &ServerArguments, document: Value) -> Result<AuthenticationConfig> {
    let accounts = Issuers { names: settings.service_account_issuer.clone(), jwks_uri: None };
    AuthenticationConfig::read(document, algorithms(settings)?, &accounts).map_err(|error| {
        match (&settings.authentication_config, FLAGS.iter().find(|(field, _)| error.field.contains(field))) {
            (Some(path), _) => anyhow!("--authentication-config {}: {error}", path.display()),
            (None, Some((_, flag))) => anyhow!("{flag}: {}", error.problem),
            (None, None) => error.into(),
        }
    })
}

fn algorithms(settings: &ServerArguments) -> Result<Vec<String>> {
    if let Some(unknown) = settings.oidc_signing_algs.iter().find(|name| !SIGNING_ALGORITHMS.contains(&name.as_str())) {
        bail!("--oidc-signing-algs: {unknown:?} is not one of {}", SIGNING_ALGORITHMS.join(", "));
    }
    Ok(match settings.oidc_signing_algs.as_slice() {
        _ if settings.authentication_config.is_some() => SIGNING_ALGORITHMS.map(str::to_owned).to_vec(),
        [] => vec!["RS256".to_owned()],
        names => names.to_vec(),
    })
}

/// Returns the `AuthenticationConfiguration` in the file, or the one that the flags stand for.
fn document(settings: &ServerArguments) -> Result<Option<Value>> {
    let flag =
        settings::explicit_values(settings)?.into_iter().map(|(flag, _)| flag).find(|flag| flag.starts_with("oidc-"));
    match (&settings.authentication_config, flag) {
        (None, None) => Ok(None),
        (Some(_), Some(flag)) => {
            bail!("--{flag} cannot be combined with --authentication-config; move it into the file")
        }
        (Some(path), None) => {
            let document = decode::json_or_yaml(read("authentication-config", path)?.as_bytes());
            document
                .map(Some)
                .map_err(|status| anyhow!("--authentication-config {}: {}", path.display(), status.message))
        }
        (None, Some(flag)) => {
            let issuer =
                settings.oidc_issuer_url.as_ref().with_context(|| format!("--{flag} needs --oidc-issuer-url"))?;
            let jwt = [from_flags(issuer, settings)?];
            Ok(Some(
                json!({"apiVersion": "apiserver.config.k8s.io/v1", "kind": "AuthenticationConfiguration", "jwt": jwt}),
            ))
        }
    }
}

fn from_flags(issuer: &str, settings: &ServerArguments) -> Result<Value> {
    let username = settings.oidc_username_claim.as_deref().unwrap_or("sub");
    let username_prefix = match settings.oidc_username_prefix.as_deref().unwrap_or_default() {
        "" if username != "email" => format!("{issuer}#"),
        "-" => String::new(),
        prefix => prefix.to_owned(),
    };
    let groups_prefix = settings.oidc_groups_prefix.as_deref().unwrap_or_default();
    let groups = &settings.oidc_groups_claim;
    ensure!(groups.is_some() || groups_prefix.is_empty(), "--oidc-groups-prefix needs --oidc-groups-claim");
    let mut rules = Vec::new();
    for pair in &settings.oidc_required_claim {
        let parts = pair.split_once('=').filter(|(claim, _)| !claim.trim().is_empty());
        let (claim, value) = parts.with_context(|| format!("--oidc-required-claim: {pair:?} is not CLAIM=VALUE"))?;
        rules.push(json!({"claim": claim.trim(), "requiredValue": value.trim()}));
    }
    let ca = settings.oidc_ca_file.as_ref().map(|path| read("oidc-ca-file", path)).transpose()?;
    Ok(json!({
        "issuer": {"url": issuer, "audiences": settings.oidc_client_id.as_slice(), "certificateAuthority": ca},
        "claimValidationRules": rules,
        "claimMappings": {
            "username": {"claim": username, "prefix": username_prefix},
            "groups": {"claim": groups, "prefix": groups_prefix},
        },
    }))
}

/// Reads the file that a flag names. An empty CA file must not mean the system's CAs.
pub(crate) fn read(flag: &str, path: &Path) -> Result<String> {
    let content = text::read(path).with_context(|| format!("--{flag} {}", path.display()))?;
    ensure!(!content.trim().is_empty(), "--{flag} {} is empty", path.display());
    Ok(content)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_name_their_flag() {
        let valid = json!({"oidc-issuer-url": "https://id.example", "oidc-client-id": "xebec"});
        let checked = |settings| check(&serde_json::from_value(settings).unwrap());
        checked(valid.clone()).unwrap();
        for (flag, value) in [
            ("oidc-issuer-url", Value::Null),
            ("oidc-issuer-url", json!("id.example")),
            ("oidc-client-id", Value::Null),
            ("oidc-ca-file", json!("/dev/null")),
            ("oidc-ca-file", json!("Cargo.toml")),
            ("oidc-username-claim", json!("")),
            ("oidc-groups-prefix", json!("oidc:")),
            ("oidc-signing-algs", json!("RS256,HS256")),
            ("oidc-required-claim", json!(["hd"])),
            ("oidc-required-claim", json!(["hd=a", "hd=b"])),
            ("authentication-config", json!("file")),
        ] {
            let mut settings = valid.clone();
            settings[flag] = value;
            let error = checked(settings).expect_err(flag).to_string();
            assert!(error.contains(&format!("--{flag}")), "{error}");
        }
    }
}
