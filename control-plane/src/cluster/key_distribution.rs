//! Distributes keys that every master must have before they are used. Keys are sent directly from master to master,
//! because they must not be in the store.

use std::time::Duration;

use futures::future::join_all;
use tonic::{Code, Status};
use xebec_apiserver::encryption::Key;
use xebec_proto::causes::chain;
use xebec_store::Member;

use super::service::ClusterService;
use super::status::others;
use crate::pki::{CaSet, PkiError};

/// Allows time for a master to write a few small files.
pub(super) const KEY_EXCHANGE_TIMEOUT: Duration = Duration::from_secs(4);
/// This and the following phrases complete the error message for a master that runs an older release.
pub(super) const NO_ENCRYPTION_SUPPORT: &str = "cannot read encrypted Secrets";
pub(super) const NO_CA_ROTATION_SUPPORT: &str = "does not support CA rotation";
pub(super) const NO_TOKEN_KEY_SUPPORT: &str = "cannot rotate the ServiceAccount token signing key";

/// Key material to distribute to masters.
#[derive(Clone, Copy)]
pub(super) enum SharedKeys<'a> {
    /// The key that will encrypt Secrets.
    SecretsEncryption(&'a Key),
    /// The CAs that will sign certificates.
    Cas(&'a CaSet),
}

impl ClusterService {
    /// Stores keys on the disk of every other master. A first round without keys checks that all masters can accept
    /// them; if any cannot, none receives them.
    pub(super) async fn distribute_keys(&self, keys: SharedKeys<'_>) -> Result<(), Status> {
        let status = self.store.status();
        let others: Vec<&Member> = others(&status).collect();
        for include_keys in [false, true] {
            let shared = others.iter().map(|member| self.send_keys(member, keys, include_keys));
            join_all(shared).await.into_iter().collect::<Result<(), Status>>()?;
        }
        Ok(())
    }

    async fn send_keys(&self, member: &Member, keys: SharedKeys<'_>, include_keys: bool) -> Result<(), Status> {
        let address = &member.api_address;
        let (shared, missing_feature) = match keys {
            SharedKeys::SecretsEncryption(key) => (
                self.masters.share_secrets_keys(address, include_keys.then_some(key)).await.map(drop),
                NO_ENCRYPTION_SUPPORT,
            ),
            SharedKeys::Cas(new) => {
                let stored = self.masters.share_authorities(address, include_keys.then_some(new)).await;
                if include_keys && stored.as_ref().is_ok_and(|stored| stored.token_keys.signer_id().is_none()) {
                    return Err(Status::failed_precondition(older_release_message(&member.name, NO_TOKEN_KEY_SUPPORT)));
                }
                (stored.map(drop), NO_CA_ROTATION_SUPPORT)
            }
        };
        shared.map_err(|status| distribution_error(&member.name, missing_feature, &status))
    }
}

pub(super) fn pki_status(error: &PkiError) -> Status {
    Status::internal(chain(error))
}

pub(super) fn older_release_message(name: &str, missing_feature: &str) -> String {
    format!("{name} runs an older release, which {missing_feature}: upgrade it first")
}

/// Builds the error for a master that blocks key distribution, including the fix.
fn distribution_error(name: &str, missing_feature: &str, status: &Status) -> Status {
    Status::failed_precondition(match status.code() {
        Code::Unimplemented => older_release_message(name, missing_feature),
        Code::Unavailable | Code::DeadlineExceeded => format!(
            "{name} cannot be reached, and every master must have a key before it is used: start it, or \
             remove it with `xebec cluster remove-member {name}`"
        ),
        _ => format!("{name} cannot store the key: {}", status.message()),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn distribution_error_names_the_master_and_the_fix() {
        let message = |status: Status| distribution_error("m2", NO_ENCRYPTION_SUPPORT, &status).message().to_owned();
        assert!(message(Status::unimplemented("")).starts_with("m2 runs an older release"));
        assert!(message(Status::unavailable("")).contains("`xebec cluster remove-member m2`"));
        let full = std::io::Error::other("no space");
        let full = PkiError::File { operation: "write", path: "pki/a.key".into(), source: full };
        assert_eq!(message(pki_status(&full)), "m2 cannot store the key: cannot write pki/a.key: no space");
    }
}
