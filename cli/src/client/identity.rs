//! Client credentials, refreshed while a command runs.
//!
//! `proxy`, `port-forward` and watches outlive the tokens of exec plugins and token files. As in client-go, a
//! credential is refreshed when it expires and after a 401; the rejected request is not retried.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use anyhow::{Context, Result, ensure};
use jiff::{SignedDuration, Timestamp};
use rustls::ClientConfig;
use tokio::sync::Mutex;
use xebec_proto::task;
use xebec_proto::tls::{ClientIdentity, client_config, system_config, unverified_config};

use super::credential_headers::CredentialHeaders;
use crate::kubeconfig::{ServerTrust, UserAuth};
use crate::print;

/// A credential is refreshed at most this long before it expires, so that it does not expire in flight.
const RENEWAL_MARGIN: SignedDuration = SignedDuration::from_secs(10);
/// Delay after a failed refresh. A plugin may open a browser on every attempt.
const RENEWAL_RETRY_DELAY: SignedDuration = SignedDuration::from_secs(5);

/// A credential in the form that requests use.
pub(crate) struct ActiveCredential {
    /// Remains the same `Arc` while the client certificate is unchanged.
    pub(crate) tls: Arc<ClientConfig>,
    pub(crate) headers: CredentialHeaders,
    proof: UserAuth,
    renew_at: Option<Timestamp>,
    is_rejected: AtomicBool,
}

/// Holds the current credential of a kubeconfig user.
pub(crate) struct Identity {
    trust: ServerTrust,
    /// Locked during a renewal, so that concurrent requests run a plugin once.
    newest: Mutex<Arc<ActiveCredential>>,
}

impl ActiveCredential {
    fn new(proof: UserAuth, tls: Arc<ClientConfig>) -> Result<ActiveCredential> {
        let now = Timestamp::now();
        let early = |end: Timestamp| end.checked_sub((end.duration_since(now) / 10).min(RENEWAL_MARGIN)).unwrap_or(end);
        let (headers, renew_at) = (CredentialHeaders::try_from(&proof)?, proof.expires.map(early));
        Ok(ActiveCredential { tls, headers, proof, renew_at, is_rejected: AtomicBool::new(false) })
    }

    /// Records a 401 response, so that the next request refreshes the credential.
    pub(crate) fn mark_rejected(&self) {
        self.is_rejected.store(true, Ordering::Relaxed);
    }

    fn needs_renewal(&self) -> bool {
        let is_expired = || self.renew_at.is_some_and(|time| time <= Timestamp::now());
        self.proof.source.is_some() && (self.is_rejected.load(Ordering::Relaxed) || is_expired())
    }
}

impl Identity {
    pub(super) fn new(trust: ServerTrust, proof: UserAuth) -> Result<Identity> {
        let tls = tls(&trust, &proof)?;
        Ok(Identity { newest: Mutex::new(Arc::new(ActiveCredential::new(proof, tls)?)), trust })
    }

    /// Returns the credential to use now. If the refresh fails, returns the old one and lets the server decide whether
    /// it is still valid.
    pub(crate) async fn current(&self) -> Arc<ActiveCredential> {
        let mut newest = self.newest.lock().await;
        if newest.needs_renewal() {
            let renewed = self.renew(&newest).await.unwrap_or_else(|error| {
                print::note(&print::escape(&format!("Warning: failed to refresh the credential: {error:#}")));
                let (tls, headers, proof) = (newest.tls.clone(), newest.headers.clone(), newest.proof.clone());
                let renew_at = Timestamp::now().checked_add(RENEWAL_RETRY_DELAY).ok();
                ActiveCredential { tls, headers, proof, renew_at, is_rejected: AtomicBool::new(false) }
            });
            *newest = Arc::new(renewed);
        }
        newest.clone()
    }

    async fn renew(&self, old: &ActiveCredential) -> Result<ActiveCredential> {
        let source = old.proof.source.clone().context("the credential has no plugin or token file to refresh from")?;
        let proof = task::spawn_blocking(move || source.renew()).await??;
        ensure!(proof.source.is_some(), "the token file is empty or missing");
        let tls = if proof.certificate == old.proof.certificate { old.tls.clone() } else { tls(&self.trust, &proof)? };
        ActiveCredential::new(proof, tls)
    }
}

fn tls(trust: &ServerTrust, proof: &UserAuth) -> Result<Arc<ClientConfig>> {
    let identity = proof.certificate.as_ref().map(|(chain, key)| ClientIdentity::from_pem(chain, key)).transpose();
    let identity = identity.context("invalid client certificate in the kubeconfig")?;
    let tls = match trust {
        ServerTrust::CaBundle(authorities) => client_config(authorities, identity),
        ServerTrust::System => system_config(identity),
        ServerTrust::Insecure => unverified_config(identity),
    };
    tls.context("cannot configure TLS with the certificates in the kubeconfig")
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use serde_json::{Value, json};
    use xebec_test_support::wait;

    use super::*;
    use crate::args::Connection;
    use crate::client::Link;

    fn identity(dir: &Path, user: &Value) -> Identity {
        let config = json!({
            "current-context": "c",
            "contexts": [{"name": "c", "context": {"cluster": "c", "user": "u"}}],
            "clusters": [{"name": "c", "cluster": {"server": "https://127.0.0.1:1", "insecure-skip-tls-verify": true}}],
            "users": [{"name": "u", "user": user}],
        });
        std::fs::write(dir.join("config"), config.to_string()).unwrap();
        let connection = Connection { kubeconfig: Some(dir.join("config")), ..Connection::default() };
        Link::of(&connection).unwrap().identity
    }

    async fn token(identity: &Identity) -> String {
        identity.current().await.proof.token.clone().unwrap_or_default()
    }

    #[tokio::test]
    async fn exec_plugin_reruns_when_token_expires_or_is_rejected() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let plugin_output = dir.path().join("answer");
        let set_token = |token: &str, until: &str| {
            let status = json!({"status": {"token": token, "expirationTimestamp": until}});
            std::fs::write(&plugin_output, status.to_string()).unwrap();
        };
        set_token("expired", "2000-01-01T00:00:00Z");
        let exec = json!({"apiVersion": "client.authentication.k8s.io/v1", "command": "cat", "args": [plugin_output]});
        let identity = identity(dir.path(), &json!({"exec": exec}));
        set_token("valid", "2100-01-01T00:00:00Z");
        assert_eq!(token(&identity).await, "valid");
        set_token("next", "2100-01-01T00:00:00Z");
        assert_eq!(token(&identity).await, "valid", "it has not expired");
        identity.current().await.mark_rejected();
        assert_eq!(token(&identity).await, "next");
    }

    #[tokio::test]
    async fn token_file_is_reread_and_ignored_when_empty() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let file = dir.path().join("token");
        std::fs::write(&file, "first").unwrap();
        let identity = identity(dir.path(), &json!({"tokenFile": file}));
        std::fs::write(&file, "second").unwrap();
        let reread =
            async || (token(&identity).await == "second").then_some(()).ok_or_else(|| wait::reason("old token"));
        wait::until_async("the new token", std::time::Duration::from_secs(60), reread)
            .await
            .expect("the file is read again");
        std::fs::write(&file, "").unwrap();
        identity.current().await.mark_rejected();
        assert_eq!(token(&identity).await, "second");
    }
}
