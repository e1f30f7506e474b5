//! The cluster's backup key, from which each repository's password follows.
//!
//! It is kept in a Secret. Its first value is derived from `pki/`, so that a cluster finds its backups even if it was
//! restored from a snapshot without that Secret.

use std::io;

use k8s_openapi::api::core::v1::Secret;
use serde_json::json;
use sha2::{Digest, Sha256};
use xebec_apiserver::encryption::Key;
use xebec_apiserver::registry::{Registry, Target};
use xebec_apiserver::request::RequestContext;
use xebec_kinds::kinds::SECRET;

use super::files::Files;
use crate::pki::Pki;

const NAMESPACE: &str = "kube-system";
const NAME: &str = "xebec-volume-backups";
/// Annotation of the Secret: the place that is known to hold the marker.
const LOCATION: &str = "xebec.dev/location";
const MARKER: &str = "Volume backups of a Xebec cluster. Each NAMESPACE/CLAIM is a restic repository.\n";

#[derive(Clone)]
pub(super) struct BackupKey(String);

pub(super) fn sha256(content: &[u8]) -> String {
    Sha256::digest(content).iter().map(|byte| format!("{byte:02x}")).collect()
}

impl BackupKey {
    /// Fails if the place has lost the cluster's backups, or is not the same on all masters.
    pub(super) async fn establish(files: &Files, location: &str, registry: &Registry, pki: &Pki) -> io::Result<Self> {
        let secret = registry.cache().get(&SECRET, Some(NAMESPACE), NAME).map(|secret| secret.object);
        let key = match &secret {
            Some(secret) => secret.decode().ok().and_then(BackupKey::read).ok_or_else(|| {
                io::Error::other(format!("the Secret {NAMESPACE}/{NAME} needs a `key` of at least 32 characters"))
            })?,
            None => BackupKey::derive(files, pki).await?,
        };
        let is_known = secret
            .as_ref()
            .is_some_and(|secret| secret.meta().annotations.get(LOCATION).is_some_and(|known| known == location));
        if files.size(&key.marker()).await?.is_none() {
            if is_known {
                return Err(io::Error::other(format!(
                    "{} is missing: mount the same storage on all masters or, to start without the earlier backups, \
                     run `xebec annotate -n {NAMESPACE} secret {NAME} {LOCATION}-`",
                    key.marker()
                )));
            }
            files.write(&key.marker(), MARKER.into()).await?;
        }
        if !is_known {
            let mut body = json!({"apiVersion": "v1", "kind": "Secret",
                "metadata": {"name": NAME, "namespace": NAMESPACE, "annotations": {LOCATION: location}}});
            if secret.is_none() {
                body["stringData"] = json!({"key": key.0});
            }
            let target = Target::new(&SECRET, Some(NAMESPACE), NAME);
            let written = registry.merge_or_create(&RequestContext::internal(), &target, body, "xebec-volumes").await;
            written.map_err(|status| io::Error::other(status.message))?;
        }
        Ok(key)
    }

    pub(super) fn from_secrets_key(key: &Key) -> BackupKey {
        BackupKey(sha256(format!("volume backups {}", key.reveal()).as_bytes()))
    }

    /// Clusters that share a store have different directories.
    pub(super) fn directory(&self) -> String {
        format!("volumes/{}", &sha256(format!("directory {}", self.0).as_bytes())[..16])
    }

    pub(super) fn password(&self, namespace: &str, claim: &str) -> String {
        sha256(format!("{namespace}/{claim}/{}", self.0).as_bytes())
    }

    fn marker(&self) -> String {
        format!("{}/README", self.directory())
    }

    fn read(secret: Secret) -> Option<BackupKey> {
        let key = String::from_utf8(secret.data?.remove("key")?.0).ok()?;
        (key.trim().len() >= 32).then(|| BackupKey(key.trim().to_owned()))
    }

    /// A CA rotation changes the first key, and keeps the earlier one.
    async fn derive(files: &Files, pki: &Pki) -> io::Result<BackupKey> {
        for key in pki.secrets_keys.all() {
            let key = BackupKey::from_secrets_key(&key);
            if files.size(&key.marker()).await?.is_some() {
                return Ok(key);
            }
        }
        pki.first_secrets_key().map(|key| BackupKey::from_secrets_key(&key)).map_err(io::Error::other)
    }
}
