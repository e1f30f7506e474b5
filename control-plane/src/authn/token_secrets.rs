//! Finds the Secrets of type `kubernetes.io/service-account-token` whose token the end of a key rotation would invalidate.
//!
//! The leader writes new tokens into them (`server/authorities.rs`), and the rotation waits for that (`cluster/rotation`).

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::Value;
use xebec_api::kinds::{SECRET, SERVICE_ACCOUNT};
use xebec_api::value::text;

use super::jwt;
use super::service_account::TokenKeys;
use crate::cache::Cache;

const TYPE: &str = "kubernetes.io/service-account-token";
const ACCOUNT_NAME: &str = "kubernetes.io/service-account.name";

/// A Secret that needs a new token.
pub(crate) struct OutdatedSecret {
    pub(crate) namespace: String,
    pub(crate) name: String,
    pub(crate) uid: String,
    pub(crate) revision: u64,
    pub(crate) account: String,
}

/// Those with a token by one of `keys` that does not sign any more. Secrets that cannot get a new token are left out, so that no tenant can
/// hold a rotation up with one.
pub(crate) fn outdated(cache: &Cache, keys: &TokenKeys) -> Vec<OutdatedSecret> {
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
