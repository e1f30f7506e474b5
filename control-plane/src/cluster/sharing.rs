//! Keys that every master must have before one of them is used. They go from master to master directly, as the store must not have them.

use std::time::Duration;

use futures::future::join_all;
use tonic::{Code, Status};
use xebec_proto::causes::chain;
use xebec_store::Member;

use super::service::ClusterService;
use super::status::others;
use crate::encryption::Key;
use crate::pki::{Authorities, PkiError};

/// For a master to write some small files.
pub(super) const SHARING: Duration = Duration::from_secs(4);
/// What masters of older releases cannot do.
pub(super) const NO_READER: &str = "cannot read encrypted Secrets";
pub(super) const NO_FOLLOWER: &str = "cannot replace certificate authorities";
pub(super) const NO_TOKEN_KEY: &str = "cannot rotate the key of ServiceAccount tokens";

/// What masters are given.
#[derive(Clone, Copy)]
pub(super) enum Keys<'a> {
    /// What Secrets are to be encrypted with.
    OfSecrets(&'a Key),
    /// Authorities that are to sign certificates.
    OfAuthorities(&'a Authorities),
}

impl ClusterService {
    /// Puts keys on every other master's disk; on none, if one of them would not take them.
    pub(super) async fn give_to_all(&self, keys: Keys<'_>) -> Result<(), Status> {
        let status = self.store.status();
        let others: Vec<&Member> = others(&status).collect();
        for is_given in [false, true] {
            let shared = others.iter().map(|member| self.give(member, keys, is_given));
            join_all(shared).await.into_iter().collect::<Result<(), Status>>()?;
        }
        Ok(())
    }

    async fn give(&self, member: &Member, keys: Keys<'_>, is_given: bool) -> Result<(), Status> {
        let address = &member.api_address;
        let (shared, lack) = match keys {
            Keys::OfSecrets(key) => {
                (self.masters.share_secrets_keys(address, is_given.then_some(key)).await.map(drop), NO_READER)
            }
            Keys::OfAuthorities(new) => {
                let kept = self.masters.share_authorities(address, is_given.then_some(new)).await;
                if is_given && kept.as_ref().is_ok_and(|kept| kept.token_keys.signer_id().is_none()) {
                    return Err(Status::failed_precondition(too_old(&member.name, NO_TOKEN_KEY)));
                }
                (kept.map(drop), NO_FOLLOWER)
            }
        };
        shared.map_err(|status| refused(&member.name, lack, &status))
    }
}

pub(super) fn broken(error: &PkiError) -> Status {
    Status::internal(chain(error))
}

pub(super) fn too_old(name: &str, lack: &str) -> String {
    format!("{name} runs an older release, which {lack}: upgrade it first")
}

/// Why a master keeps the others from using a key, and what to do.
fn refused(name: &str, lack: &str, status: &Status) -> Status {
    Status::failed_precondition(match status.code() {
        Code::Unimplemented => too_old(name, lack),
        Code::Unavailable | Code::DeadlineExceeded => format!(
            "{name} cannot be reached, and every master must have a key before it is used: start it, or remove it with \
             `xebec cluster remove-member {name}`"
        ),
        _ => format!("{name} cannot take a key: {}", status.message()),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_master_that_cannot_follow_is_named_with_what_to_do() {
        let told = |status: Status| refused("m2", NO_READER, &status).message().to_owned();
        assert!(told(Status::unimplemented("")).starts_with("m2 runs an older release"));
        assert!(told(Status::unavailable("")).contains("`xebec cluster remove-member m2`"));
        let full = std::io::Error::other("no space");
        let full = PkiError::File { operation: "write", path: "pki/a.key".into(), source: full };
        assert_eq!(told(broken(&full)), "m2 cannot take a key: cannot write pki/a.key: no space");
    }
}
