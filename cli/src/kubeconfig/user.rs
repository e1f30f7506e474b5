//! Who we are to the cluster: what a kubeconfig's user proves itself with. What we do not understand is refused by its name, because
//! who is taken for nobody in particular cannot tell why.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use jiff::{SignedDuration, Timestamp};
use xebec_proto::percent::encode;

use super::model::{Cluster, Plugin, User};
use super::{ChainAndKey, KubeconfigError, file, inline, plugin};
use crate::{kuberc, text};

/// A token file is read again after so long. Whatever rotates it does not say when the old token ends.
const TOKEN_FILE_LIFE: SignedDuration = SignedDuration::from_secs(1);

/// What goes with a connection and with each request on it.
#[derive(Clone, Default)]
pub(crate) struct Proof {
    /// For TLS.
    pub(crate) certificate: Option<ChainAndKey>,
    /// For the header `Authorization`.
    pub(crate) token: Option<String>,
    /// For the same header: a name and its password.
    pub(crate) login: Option<(String, String)>,
    /// Who to act as, by the headers of impersonation.
    pub(crate) acting: Vec<(String, String)>,
    /// When a new one is needed, if that is known.
    pub(crate) expires: Option<Timestamp>,
    /// Where a new one comes from, if it was read from a token file or given by a plugin.
    pub(crate) source: Option<Arc<ProofSource>>,
}

/// The entries of the kubeconfig as they were when the command began: a change of context must not affect a running command.
pub(crate) struct ProofSource {
    name: String,
    user: User,
    cluster: Cluster,
    preferences: Option<PathBuf>,
}

impl ProofSource {
    /// Reads the file, or runs the plugin, again. Blocking.
    pub(crate) fn renew(&self) -> Result<Proof, KubeconfigError> {
        prove(&self.name, &self.user, &self.cluster, self.preferences.as_deref())
    }
}

impl PartialEq for Proof {
    fn eq(&self, other: &Proof) -> bool {
        (&self.certificate, &self.token, &self.login, &self.acting)
            == (&other.certificate, &other.token, &other.login, &other.acting)
    }
}

/// A secret must not reach a log.
impl std::fmt::Debug for Proof {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Proof").field("acting", &self.acting).finish_non_exhaustive()
    }
}

/// Certificates, tokens and passwords as they stand in the kubeconfig; a plugin is asked only where there are none, as in kubectl.
/// `preferences` may forbid that.
pub(super) fn prove(
    name: &str,
    user: &User,
    cluster: &Cluster,
    preferences: Option<&Path>,
) -> Result<Proof, KubeconfigError> {
    let refused = |problem| KubeconfigError::User { user: name.to_owned(), problem };
    let token = token(user)?;
    let login = login(user).filter(|_| token.is_none());
    let own = Proof { certificate: certificate(name, user)?, token, login, acting: acting(user), ..Proof::default() };
    let (user_name, kuberc_file) = (name.to_owned(), preferences.map(Path::to_owned));
    let source =
        ProofSource { name: user_name, user: user.clone(), cluster: cluster.clone(), preferences: kuberc_file };
    let source = Some(Arc::new(source));
    // A pipe cannot be read twice.
    if own.token.is_some() && user.token_file.as_deref().is_some_and(Path::is_file) {
        return Ok(Proof { expires: Timestamp::now().checked_add(TOKEN_FILE_LIFE).ok(), source, ..own });
    }
    if own.certificate.is_some() || own.token.is_some() || own.login.is_some() {
        return Ok(own);
    }
    if let Some(plugin) = &user.exec {
        let failed = |source| KubeconfigError::Plugin { user: name.to_owned(), source };
        let command = kuberc::permitted(preferences, &plugin.command).map_err(|error| failed(error.into()))?;
        let plugin = Plugin { command, ..plugin.clone() };
        return Ok(Proof { acting: own.acting, source, ..plugin::ask(&plugin, cluster).map_err(failed)? });
    }
    match user.auth_provider {
        Some(_) => Err(refused("auth-provider is not understood; log in by exec, token or client-certificate")),
        None => Ok(own),
    }
}

/// A password alone is nobody's.
fn login(user: &User) -> Option<(String, String)> {
    let name = user.username.clone().filter(|name| !name.is_empty())?;
    Some((name, user.password.clone().unwrap_or_default()))
}

fn certificate(name: &str, user: &User) -> Result<Option<ChainAndKey>, KubeconfigError> {
    let chain = inline("client-certificate-data", user.client_certificate_data.as_deref())?;
    let chain = file::either(chain, user.client_certificate.as_deref())?;
    let key = inline("client-key-data", user.client_key_data.as_deref())?;
    let key = file::either(key, user.client_key.as_deref())?;
    if chain.is_some() && key.is_none() {
        let problem = "client-certificate needs its key, client-key or client-key-data";
        return Err(KubeconfigError::User { user: name.to_owned(), problem });
    }
    Ok(chain.zip(key))
}

/// The file is newer than what somebody has copied from it.
fn token(user: &User) -> Result<Option<String>, KubeconfigError> {
    let written = user.token.as_deref().map(str::trim).filter(|token| !token.is_empty()).map(str::to_owned);
    let Some(path) = user.token_file.as_deref().filter(|path| !path.as_os_str().is_empty()) else {
        return Ok(written);
    };
    match (text::read(path), written) {
        (Ok(token), _) if !token.trim().is_empty() => Ok(Some(token.trim().to_owned())),
        (_, Some(written)) => Ok(Some(written)),
        (Ok(_), None) => Ok(None),
        (Err(source), None) => Err(KubeconfigError::Read { path: path.to_owned(), source }),
    }
}

fn acting(user: &User) -> Vec<(String, String)> {
    let one = [("impersonate-user", &user.act_as), ("impersonate-uid", &user.as_uid)];
    let one = one.into_iter().filter_map(|(header, value)| Some((header.to_owned(), value.clone()?)));
    let groups = user.as_groups.iter().map(|group| ("impersonate-group".to_owned(), group.clone()));
    let extra = user.as_user_extra.iter().flat_map(|(key, values)| {
        // As a header may be called: `example.com%2fscopes`.
        let header = format!("impersonate-extra-{}", encode(&key.to_lowercase()).to_lowercase());
        values.iter().map(move |value| (header.clone(), value.clone()))
    });
    one.chain(groups).chain(extra).filter(|(_, value)| !value.is_empty()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn proof(user: &str) -> Result<Proof, String> {
        let user = crate::yaml::one(user).expect(user);
        prove("me", &user, &Cluster::default(), None).map_err(|error| error.to_string())
    }

    #[test]
    fn tokens_are_read_from_the_kubeconfig_and_from_files() {
        assert_eq!(proof("token: abc").expect("good").token.as_deref(), Some("abc"));
        let file = tempfile::NamedTempFile::new().expect("a file");
        std::fs::write(file.path(), "newer\n").expect("written");
        let both = format!("{{token: abc, tokenFile: {}}}", file.path().display());
        assert_eq!(proof(&both).expect("good").token.as_deref(), Some("newer"));
        assert_eq!(proof("{token: abc, tokenFile: /no/such}").expect("good").token.as_deref(), Some("abc"));
        assert!(proof("tokenFile: /no/such").expect_err("bad").contains("/no/such"));
    }

    #[test]
    fn a_name_and_a_password_count_where_there_is_no_token() {
        let login = |user: &str| proof(user).expect(user).login;
        let admin = ("admin".to_owned(), "x".to_owned());
        assert_eq!(login("{username: admin, password: x}"), Some(admin.clone()));
        assert_eq!(login("{username: admin, password: x, exec: {command: /no/such}}"), Some(admin));
        assert_eq!(login("{username: admin, password: x, token: abc}"), None);
        assert_eq!(login("{username: '', password: x}"), None);
    }

    #[test]
    fn who_has_nothing_is_nobody() {
        assert_eq!(proof("{}"), Ok(Proof::default()));
    }

    #[test]
    fn what_is_not_understood_is_named() {
        for (user, named) in
            [("auth-provider: {name: gcp}", "auth-provider"), ("client-certificate-data: Y2VydA==", "client-key")]
        {
            let refused = proof(user).expect_err(user);
            assert!(refused.contains(named) && refused.contains("\"me\""), "{refused}");
        }
    }

    #[test]
    fn who_acts_as_another_says_so() {
        let acting = |user: &str| -> Vec<String> {
            let acting = proof(user).expect(user).acting;
            acting.iter().map(|(header, value)| format!("{header}: {value}")).collect()
        };
        assert_eq!(
            acting("{token: a, as: jane, as-groups: [shop, till]}"),
            ["impersonate-user: jane", "impersonate-group: shop", "impersonate-group: till"]
        );
        assert_eq!(
            acting("{token: a, as: jane, as-user-extra: {Example.org/Scopes: [view, edit]}}")[1..],
            ["impersonate-extra-example.org%2fscopes: view", "impersonate-extra-example.org%2fscopes: edit"]
        );
    }
}
