//! Finds the Secrets of type `kubernetes.io/service-account-token` whose token would become invalid when a key rotation
//! completes.
//!
//! The leader writes new tokens into them (`server/ca_rotation` in `xebec-control-plane`), and the rotation waits for
//! that (`cluster/rotation`).

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::Value;
use xebec_kinds::kinds::{SECRET, SERVICE_ACCOUNT};
use xebec_model::value::text;

use super::jwt;
use super::service_account::TokenKeys;
use crate::cache::Cache;

const TYPE: &str = "kubernetes.io/service-account-token";
const ACCOUNT_NAME: &str = "kubernetes.io/service-account.name";

/// A Secret that needs a new token.
pub struct OutdatedSecret {
    pub namespace: String,
    pub name: String,
    pub uid: String,
    pub revision: u64,
    pub account: String,
}

/// Returns the Secrets whose token was signed by one of `keys` that is no longer the signing key. Secrets that cannot
/// be updated are skipped, so that a tenant cannot use one to block a rotation.
pub fn outdated(cache: &Cache, keys: &TokenKeys) -> Vec<OutdatedSecret> {
    let secrets = cache.list(&SECRET, None);
    let outdated = secrets.iter().filter_map(|stored| {
        let meta = stored.object.meta();
        let (namespace, account) = (meta.namespace.as_deref()?, meta.annotations.get(ACCOUNT_NAME)?);
        let is_writable =
            meta.deletion_timestamp.is_none() && cache.get(&SERVICE_ACCOUNT, Some(namespace), account).is_some();
        (is_writable && is_outdated(&stored.to_value(), keys)).then(|| OutdatedSecret {
            namespace: namespace.to_owned(),
            name: meta.name.clone(),
            uid: meta.uid.clone(),
            revision: stored.revision,
            account: account.clone(),
        })
    });
    outdated.collect()
}

fn is_outdated(secret: &Value, keys: &TokenKeys) -> bool {
    let token = text(secret, "/data/token").and_then(|encoded| STANDARD.decode(encoded).ok()).unwrap_or_default();
    let signer = std::str::from_utf8(&token).ok().and_then(jwt::key_id);
    let is_outgoing = signer.is_some_and(|signer| keys.ids().skip(1).any(|id| id == signer));
    secret["type"] == TYPE && secret["immutable"] != true && is_outgoing
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_mutable_token_secrets_of_the_outgoing_key_are_outdated() {
        let [old, new, foreign] = [(); 3].map(|()| TokenKeys::from_pem(&jwt::TokenKey::new_pem().unwrap()).unwrap());
        let check = |signer: &TokenKeys, kind: &str, immutable: bool| {
            let token = STANDARD.encode(signer.sign(&json!({})).unwrap());
            is_outdated(
                &json!({"type": kind, "immutable": immutable, "data": {"token": token}}),
                &new.followed_by(&old),
            )
        };
        assert!(check(&old, TYPE, false));
        assert!(!check(&new, TYPE, false) && !check(&foreign, TYPE, false));
        assert!(!check(&old, "Opaque", false) && !check(&old, TYPE, true));
    }
}
