//! Keeps the tokens of one provider, client and account in `~/.kube/xebec-login`, readable only by the user.

use std::fs::{File, TryLockError};
use std::io::ErrorKind;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use sha2::{Digest, Sha256};
use xebec_apiserver::authn::oidc::{ClientSettings, Tokens};
use xebec_control_plane::pki::files;
use xebec_proto::token::hex;

use super::flows::SIGN_IN_TIMEOUT;
use crate::print;

const LOCK_POLL_INTERVAL: Duration = Duration::from_millis(20);
const SILENT_WAIT: Duration = Duration::from_secs(3);

pub(super) struct TokenFile(PathBuf);

impl TokenFile {
    /// Without `account`, it is the file of the first account that has signed in.
    pub(super) fn of(client: &ClientSettings, account: Option<&str>) -> Result<Self> {
        let directory = std::env::home_dir().context("set HOME, to keep tokens there")?.join(".kube/xebec-login");
        files::create_directory(&directory)?;
        let mut key =
            serde_json::to_vec(&(&client.issuer, &client.client_id, &client.certificate_authority, &client.scopes))?;
        key.extend(account.unwrap_or_default().bytes());
        Ok(Self(directory.join(hex(&Sha256::digest(key)[..16])).with_extension("json")))
    }

    /// Until the result is dropped, no other command refreshes or signs in.
    pub(super) async fn lock(&self) -> Result<File> {
        let path = self.0.with_extension("lock");
        let lock = File::create(&path).with_context(|| format!("create {}", path.display()))?;
        let start = Instant::now();
        let mut notice = Some("Waiting for another command that is signing in.");
        loop {
            match lock.try_lock() {
                Err(TryLockError::WouldBlock) => tokio::time::sleep(LOCK_POLL_INTERVAL).await,
                locked => return locked.map(|()| lock).with_context(|| format!("lock {}", path.display())),
            }
            ensure!(start.elapsed() < SIGN_IN_TIMEOUT, "another command is still signing in; finish or stop it");
            if let Some(notice) = notice.take_if(|_| start.elapsed() > SILENT_WAIT) {
                print::note(notice);
            }
        }
    }

    /// A damaged file counts as none.
    pub(super) fn read(&self) -> Result<Option<Tokens>> {
        match std::fs::read(&self.0) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            read => Ok(serde_json::from_slice(&read.with_context(|| format!("read {}", self.0.display()))?).ok()),
        }
    }

    /// A file stays with its account, also after a logout, because other kubeconfigs may use it.
    pub(super) fn is_for(&self, tokens: &Tokens) -> Result<bool> {
        let saved = self.read()?.and_then(|saved| saved.subject());
        let owner = saved.or_else(|| files::read(&self.0.with_extension("account")).ok());
        Ok(owner.is_none() || owner == tokens.subject())
    }

    pub(super) fn write(&self, tokens: &Tokens) -> Result<()> {
        Ok(files::write(&self.0, &serde_json::to_vec(tokens)?)?)
    }

    pub(super) fn remove(&self) -> Result<()> {
        if let Some(subject) = self.read()?.and_then(|saved| saved.subject()) {
            files::write(&self.0.with_extension("account"), subject.as_bytes())?;
        }
        Ok(files::remove(&self.0)?)
    }
}
