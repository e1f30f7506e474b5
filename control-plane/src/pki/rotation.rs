//! The replicated state of a CA rotation: one record in the store, and a marker for each master that has applied the
//! current stage.
//!
//! | stage | trusted | signs certificates and ServiceAccount tokens | signs API server certificates |
//! | --- | --- | --- | --- |
//! | trust | old and new | old | old |
//! | renew | old and new | new | old |
//! | switch | old and new | new | new |
//! | drop | new | new | new |
//!
//! Only adjacent stages are compatible. The next stage therefore starts once every master has applied the current one,
//! and masters need not switch at the same instant. The API server certificates change late: until then, clients that
//! trust only the old CA can still connect and learn of the new one. If an old CA expires during the rotation, the new
//! one takes over in any stage, since the old one is no longer trusted.

use bytes::Bytes;
use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use xebec_apiserver::authn::service_account::TokenKeys;
use xebec_kv::{Compare, Op, State, Txn};
use xebec_proto::v1::AuthorityStage;

use super::leaf::Purpose;
use super::{Ca, PkiError};
pub use crate::compat::deprecated_pki_rotation_aliases::*;

/// The store key of the record. No API serves it, and the watch cache ignores it.
const ROTATION_KEY: &str = "/authorities/rotation";
/// Key prefix of the masters' markers, followed by the member id.
const MARKER_PREFIX: &str = "/authorities/masters/";

/// A stage of a CA rotation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum RotationStage {
    /// All components add the new CAs to those that they trust.
    Trust,
    /// The new CAs sign, and all components renew their certificates.
    Renew,
    /// The masters' API servers present certificates from the new CA.
    Switch,
    /// The old CAs are no longer trusted.
    Drop,
}

impl RotationStage {
    /// Returns the signing CA for a purpose in this stage, with the other trusted CAs. `current` has signed so far, and
    /// `next` replaces it.
    pub(super) fn ca(self, purpose: Purpose, current: &Ca, next: &Ca, now: Timestamp) -> Result<Ca, PkiError> {
        let next_signs_from = if purpose == Purpose::Serving { Self::Switch } else { Self::Renew };
        let signer = if self >= next_signs_from || current.is_expiring(now) { next } else { current };
        let others = if self == Self::Drop { Vec::new() } else { [current.trusted(), next.trusted()].concat() };
        signer.with_trusted(&others)
    }

    /// Returns the ServiceAccount token keys for this stage; they switch together with the client CA. Without a `next`
    /// key, the current one stays.
    pub(super) fn token_keys(self, current: &TokenKeys, next: &TokenKeys) -> TokenKeys {
        match self {
            Self::Drop if next.signer_id().is_some() => next.signer(),
            Self::Trust | Self::Drop => current.followed_by(next),
            Self::Renew | Self::Switch => next.followed_by(current),
        }
    }

    /// Whether the old CAs no longer sign client certificates but are still trusted.
    pub fn is_renewing_clients(self) -> bool {
        matches!(self, Self::Renew | Self::Switch)
    }
}

impl From<RotationStage> for AuthorityStage {
    fn from(stage: RotationStage) -> Self {
        match stage {
            RotationStage::Trust => Self::Trust,
            RotationStage::Renew => Self::Renew,
            RotationStage::Switch => Self::Switch,
            RotationStage::Drop => Self::Drop,
        }
    }
}

/// The record of a rotation in progress.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CaRotation {
    pub stage: RotationStage,
    /// The [id](super::CaSet::id) of the new CAs.
    pub to: String,
}

/// The store holds a record that this release cannot parse.
#[derive(Debug, thiserror::Error)]
#[error("cannot parse the store record {ROTATION_KEY}: it may have been written by a newer release")]
pub struct RotationError(#[from] serde_json::Error);

impl CaRotation {
    /// Returns the record and the revision of its last change, or `None` if no rotation is in progress.
    pub fn read(state: &State) -> Result<Option<(Self, u64)>, RotationError> {
        let Some(found) = state.get(ROTATION_KEY.as_bytes()) else { return Ok(None) };
        Ok(Some((serde_json::from_slice(&found.value)?, found.mod_revision)))
    }

    /// Returns the stage for status reports. A record written by a newer release yields `Unspecified`.
    pub fn stage_of(state: &State) -> AuthorityStage {
        let known = Self::read(state).ok().flatten();
        known.map_or(AuthorityStage::Unspecified, |(rotation, _)| rotation.stage.into())
    }

    /// Returns a transaction that stores this record if the current one was last changed at `revision`, where 0 means
    /// that there is none.
    pub fn replace(&self, revision: u64) -> Txn {
        guarded(revision, vec![put(Bytes::from_static(ROTATION_KEY.as_bytes()), self)])
    }

    /// Returns a transaction that deletes the record last changed at `revision`, and all markers.
    pub fn end(state: &State, revision: u64) -> Txn {
        let marks = state.range(MARKER_PREFIX.as_bytes(), None).map(|found| found.key);
        let all_keys = marks.chain([Bytes::from_static(ROTATION_KEY.as_bytes())]);
        guarded(revision, all_keys.map(|key| Op::Delete { key }).collect())
    }

    /// Returns a transaction that marks a master as having applied this stage, if the record is unchanged since
    /// `revision`.
    pub fn mark(&self, member: u64, revision: u64) -> Txn {
        guarded(revision, vec![put(marker_key(member), self)])
    }

    /// Whether a master has applied this stage.
    pub fn is_applied_by(&self, state: &State, member: u64) -> bool {
        let mark = state.get(&marker_key(member));
        mark.is_some_and(|found| serde_json::from_slice::<Self>(&found.value).is_ok_and(|mark| mark == *self))
    }
}

fn marker_key(member: u64) -> Bytes {
    format!("{MARKER_PREFIX}{member:x}").into()
}

fn put(key: Bytes, rotation: &CaRotation) -> Op {
    let value = serde_json::to_vec(rotation).expect("a rotation record serializes to JSON").into();
    Op::Put { key, value, lease: 0 }
}

fn guarded(revision: u64, success: Vec<Op>) -> Txn {
    Txn { compares: vec![Compare::unchanged(ROTATION_KEY, revision)], success, failure: Vec::new() }
}

#[cfg(test)]
mod tests {
    use jiff::SignedDuration;
    use xebec_kv::{Body, Command, RequestId};

    use super::*;

    fn apply(state: &mut State, txn: Txn) {
        state.apply(&Command { request_id: RequestId::default(), time_ms: 0, body: Body::Txn(txn) });
    }

    #[test]
    fn marker_applies_to_one_stage_and_is_deleted_with_the_record() {
        let mut state = State::default();
        let trust = CaRotation { stage: RotationStage::Trust, to: "ab".into() };
        apply(&mut state, trust.replace(0));
        let (found, revision) = CaRotation::read(&state).unwrap().unwrap();
        assert_eq!(found, trust);
        apply(&mut state, trust.mark(7, revision));
        assert_eq!([7, 8].map(|member| trust.is_applied_by(&state, member)), [true, false]);
        let renew = CaRotation { stage: RotationStage::Renew, ..trust.clone() };
        apply(&mut state, renew.replace(revision));
        assert!(!renew.is_applied_by(&state, 7));
        apply(&mut state, trust.mark(8, revision));
        assert!(!trust.is_applied_by(&state, 8), "a marker for an outdated record is ignored");
        let (_, revision) = CaRotation::read(&state).unwrap().unwrap();
        let end = CaRotation::end(&state, revision);
        apply(&mut state, end);
        assert!(CaRotation::read(&state).unwrap().is_none() && !trust.is_applied_by(&state, 7));
    }

    /// Existing stores contain this format.
    #[test]
    fn rotation_record_format_is_stable() {
        let rotation = CaRotation { stage: RotationStage::Switch, to: "ab".into() };
        assert_eq!(serde_json::to_string(&rotation).unwrap(), r#"{"stage":"switch","to":"ab"}"#);
    }

    /// Each stage must trust the signing CA of the previous stage, and vice versa.
    #[test]
    fn adjacent_stages_trust_each_other() {
        let now = Timestamp::now();
        let old = Ca::create("ca@c1", now).unwrap();
        let new = old.successor(now).unwrap();
        let stages = [RotationStage::Trust, RotationStage::Renew, RotationStage::Switch, RotationStage::Drop];
        for purpose in [Purpose::Serving, Purpose::Client, Purpose::Peer, Purpose::FrontProxy] {
            let mut before = old.with_trusted(&[]).unwrap();
            for stage in stages {
                let after = stage.ca(purpose, &before, &new, now).unwrap();
                assert!(after.trusted().contains(before.certificate()), "{purpose:?} {stage:?}");
                assert!(before.trusted().contains(after.certificate()), "{purpose:?} {stage:?}");
                assert!(
                    stage.ca(purpose, &after, &new, now).unwrap().trusted() == after.trusted(),
                    "applying a stage is idempotent"
                );
                before = after;
            }
            assert_eq!(before.trusted(), new.trusted());
        }
    }

    /// A rotation that is started and never finished does not lock anything out.
    #[test]
    fn expiring_ca_is_replaced_in_any_stage() {
        let created_at = "2026-01-01T00:00:00Z".parse::<Timestamp>().unwrap();
        let last_day = created_at + SignedDuration::from_hours((10 * 365 - 1) * 24 + 1);
        let old = Ca::create("ca@c1", created_at).unwrap();
        let new = old.successor(last_day).unwrap();
        let signer = |now| RotationStage::Trust.ca(Purpose::Serving, &old, &new, now).unwrap();
        assert_eq!(signer(created_at).certificate(), old.certificate());
        assert_eq!(signer(last_day).trusted(), [new.certificate().clone(), old.certificate().clone()]);
        assert!(!signer(last_day).is_expiring(last_day));
    }
}
