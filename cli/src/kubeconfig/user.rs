//! Resolves the credentials of a kubeconfig user. An unsupported authentication method is an explicit error, because
//! silently falling back to anonymous access would be hard to diagnose.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use jiff::{SignedDuration, Timestamp};
use xebec_cli_input::text;
use xebec_proto::percent::encode;

use super::model::{Cluster, ExecConfig, User};
use super::{ChainAndKey, KubeconfigError, file, inline, plugin};
use crate::kuberc;

/// A token file is reread after this time, because the expiry of a rotated token is unknown.
const TOKEN_FILE_REREAD_INTERVAL: SignedDuration = SignedDuration::from_secs(1);

/// The credentials that are presented with a connection and its requests.
#[derive(Clone, Default)]
pub(crate) struct UserAuth {
    /// TLS client certificate.
    pub(crate) certificate: Option<ChainAndKey>,
    /// Bearer token.
    pub(crate) token: Option<String>,
    /// Username and password for basic authentication.
    pub(crate) basic_auth: Option<(String, String)>,
    /// Impersonation headers.
    pub(crate) impersonation: Vec<(String, String)>,
    /// When the credentials must be refreshed, if known.
    pub(crate) expires: Option<Timestamp>,
    /// How to refresh the credentials, if they came from a token file or a plugin.
    pub(crate) source: Option<Arc<AuthSource>>,
}

/// The kubeconfig entries as they were when the command started: a context switch must not affect a running command.
pub(crate) struct AuthSource {
    name: String,
    user: User,
    cluster: Cluster,
    preferences: Option<PathBuf>,
}

impl AuthSource {
    /// Rereads the token file or reruns the plugin. Blocking.
    pub(crate) fn renew(&self) -> Result<UserAuth, KubeconfigError> {
        resolve_auth(&self.name, &self.user, &self.cluster, self.preferences.as_deref())
    }
}

impl PartialEq for UserAuth {
    fn eq(&self, other: &UserAuth) -> bool {
        (&self.certificate, &self.token, &self.basic_auth, &self.impersonation)
            == (&other.certificate, &other.token, &other.basic_auth, &other.impersonation)
    }
}

/// Omits the secrets, so that they never appear in logs.
impl std::fmt::Debug for UserAuth {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Proof").field("acting", &self.impersonation).finish_non_exhaustive()
    }
}

/// Resolves the user's credentials. As in kubectl, a plugin runs only if there is no certificate, token or password.
/// The kuberc file `preferences` may forbid the plugin.
pub(super) fn resolve_auth(
    name: &str,
    user: &User,
    cluster: &Cluster,
    preferences: Option<&Path>,
) -> Result<UserAuth, KubeconfigError> {
    let invalid = |problem| KubeconfigError::User { user: name.to_owned(), problem };
    let token = token(user)?;
    let basic_auth = basic_auth(user).filter(|_| token.is_none());
    let explicit = UserAuth {
        certificate: certificate(name, user)?,
        token,
        basic_auth,
        impersonation: impersonation(user),
        ..UserAuth::default()
    };
    let (user_name, kuberc_file) = (name.to_owned(), preferences.map(Path::to_owned));
    let source = AuthSource { name: user_name, user: user.clone(), cluster: cluster.clone(), preferences: kuberc_file };
    let source = Some(Arc::new(source));
    // A pipe cannot be read twice.
    if explicit.token.is_some() && user.token_file.as_deref().is_some_and(Path::is_file) {
        return Ok(UserAuth {
            expires: Timestamp::now().checked_add(TOKEN_FILE_REREAD_INTERVAL).ok(),
            source,
            ..explicit
        });
    }
    if explicit.certificate.is_some() || explicit.token.is_some() || explicit.basic_auth.is_some() {
        return Ok(explicit);
    }
    if let Some(plugin) = &user.exec {
        let failed = |source| KubeconfigError::Plugin { user: name.to_owned(), source };
        let command = kuberc::permitted(preferences, &plugin.command).map_err(|error| failed(error.into()))?;
        let plugin = ExecConfig { command, ..plugin.clone() };
        return Ok(UserAuth {
            impersonation: explicit.impersonation,
            source,
            ..plugin::get_credentials(&plugin, cluster).map_err(failed)?
        });
    }
    match user.auth_provider {
        Some(_) => Err(invalid("auth-provider is not supported; use exec, token or client-certificate")),
        None => Ok(explicit),
    }
}

/// Returns the basic authentication credentials. A password without a username is ignored.
fn basic_auth(user: &User) -> Option<(String, String)> {
    let name = user.username.clone().filter(|name| !name.is_empty())?;
    Some((name, user.password.clone().unwrap_or_default()))
}

fn certificate(name: &str, user: &User) -> Result<Option<ChainAndKey>, KubeconfigError> {
    let chain = inline("client-certificate-data", user.client_certificate_data.as_deref())?;
    let chain = file::inline_or_file(chain, user.client_certificate.as_deref())?;
    let key = inline("client-key-data", user.client_key_data.as_deref())?;
    let key = file::inline_or_file(key, user.client_key.as_deref())?;
    if chain.is_some() && key.is_none() {
        let problem = "client-certificate requires client-key or client-key-data";
        return Err(KubeconfigError::User { user: name.to_owned(), problem });
    }
    Ok(chain.zip(key))
}

/// The token file takes precedence, because an inline token may be a stale copy of it.
fn token(user: &User) -> Result<Option<String>, KubeconfigError> {
    let inline_token = user.token.as_deref().map(str::trim).filter(|token| !token.is_empty()).map(str::to_owned);
    let Some(path) = user.token_file.as_deref().filter(|path| !path.as_os_str().is_empty()) else {
        return Ok(inline_token);
    };
    match (text::read(path), inline_token) {
        (Ok(token), _) if !token.trim().is_empty() => Ok(Some(token.trim().to_owned())),
        (_, Some(inline_token)) => Ok(Some(inline_token)),
        (Ok(_), None) => Ok(None),
        (Err(source), None) => Err(KubeconfigError::Read { path: path.to_owned(), source }),
    }
}

fn impersonation(user: &User) -> Vec<(String, String)> {
    let user_and_uid = [("impersonate-user", &user.act_as), ("impersonate-uid", &user.as_uid)];
    let user_and_uid = user_and_uid.into_iter().filter_map(|(header, value)| Some((header.to_owned(), value.clone()?)));
    let groups = user.as_groups.iter().map(|group| ("impersonate-group".to_owned(), group.clone()));
    let extra = user.as_user_extra.iter().flat_map(|(key, values)| {
        // Percent-encode the key to get a valid header name: `example.com%2fscopes`.
        let header = format!("impersonate-extra-{}", encode(&key.to_lowercase()).to_lowercase());
        values.iter().map(move |value| (header.clone(), value.clone()))
    });
    user_and_uid.chain(groups).chain(extra).filter(|(_, value)| !value.is_empty()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn auth_of(user: &str) -> Result<UserAuth, String> {
        let user = xebec_cli_input::yaml::parse_single(user).expect(user);
        resolve_auth("me", &user, &Cluster::default(), None).map_err(|error| error.to_string())
    }

    #[test]
    fn tokens_are_read_from_the_kubeconfig_and_from_files() {
        assert_eq!(auth_of("token: abc").unwrap().token.as_deref(), Some("abc"));
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), "newer\n").unwrap();
        let both = format!("{{token: abc, tokenFile: {}}}", file.path().display());
        assert_eq!(auth_of(&both).unwrap().token.as_deref(), Some("newer"));
        assert_eq!(auth_of("{token: abc, tokenFile: /no/such}").unwrap().token.as_deref(), Some("abc"));
        assert!(auth_of("tokenFile: /no/such").unwrap_err().contains("/no/such"));
    }

    #[test]
    fn basic_auth_is_used_only_without_a_token() {
        let basic_auth = |user: &str| auth_of(user).expect(user).basic_auth;
        let admin = ("admin".to_owned(), "x".to_owned());
        assert_eq!(basic_auth("{username: admin, password: x}"), Some(admin.clone()));
        assert_eq!(basic_auth("{username: admin, password: x, exec: {command: /no/such}}"), Some(admin));
        assert_eq!(basic_auth("{username: admin, password: x, token: abc}"), None);
        assert_eq!(basic_auth("{username: '', password: x}"), None);
    }

    #[test]
    fn empty_user_is_anonymous() {
        assert_eq!(auth_of("{}"), Ok(UserAuth::default()));
    }

    #[test]
    fn unsupported_or_incomplete_user_is_named_in_the_error() {
        for (user, named) in
            [("auth-provider: {name: gcp}", "auth-provider"), ("client-certificate-data: Y2VydA==", "client-key")]
        {
            let error = auth_of(user).expect_err(user);
            assert!(error.contains(named) && error.contains("\"me\""), "{error}");
        }
    }

    #[test]
    fn impersonation_fields_become_headers() {
        let impersonation = |user: &str| -> Vec<String> {
            let impersonation = auth_of(user).expect(user).impersonation;
            impersonation.iter().map(|(header, value)| format!("{header}: {value}")).collect()
        };
        assert_eq!(
            impersonation("{token: a, as: jane, as-groups: [shop, till]}"),
            ["impersonate-user: jane", "impersonate-group: shop", "impersonate-group: till"]
        );
        assert_eq!(
            impersonation("{token: a, as: jane, as-user-extra: {Example.org/Scopes: [view, edit]}}")[1..],
            ["impersonate-extra-example.org%2fscopes: view", "impersonate-extra-example.org%2fscopes: edit"]
        );
    }
}
