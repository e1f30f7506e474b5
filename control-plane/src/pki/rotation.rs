//! How far the authorities are replaced, as all masters know it: one record in the store, and a mark of each master that has followed.
//!
//! | stage | trusted | signs certificates and ServiceAccount tokens | signs what the API shows |
//! | --- | --- | --- | --- |
//! | trust | old and new | old | old |
//! | renew | old and new | new | old |
//! | switch | old and new | new | new |
//! | drop | new | new | new |
//!
//! Two neighbouring stages go well together, others do not. So the next one begins when every master has followed, and none of them need
//! change at the same moment. What the API shows changes late: until then whoever trusts the old authority alone can connect, and learn of
//! the new one. An old authority that ends meanwhile is followed by the new one in any stage, for nobody believes it any longer.

use bytes::Bytes;
use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use xebec_kv::{Compare, Op, State, Txn};
use xebec_proto::v1::AuthorityStage;

use super::leaf::Purpose;
use super::{Authority, PkiError};
use crate::authn::service_account::TokenKeys;

/// Where the record lies. No API serves this place, and the watch cache ignores it.
const PLACE: &str = "/authorities/rotation";
/// The masters' marks, by the member's id.
const MARKS: &str = "/authorities/masters/";

/// How far it is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Stage {
    /// Everybody learns to trust the new authorities beside the old ones.
    Trust,
    /// The new ones sign, and everybody renews.
    Renew,
    /// The masters' APIs show certificates by the new one.
    Switch,
    /// The old ones are not trusted any more.
    Drop,
}

impl Stage {
    /// Who signs for a purpose, and who is trusted beside it, where `present` has signed so far and `next` takes its place.
    pub(super) fn authority(
        self,
        purpose: Purpose,
        present: &Authority,
        next: &Authority,
        now: Timestamp,
    ) -> Result<Authority, PkiError> {
        let next_signs_from = if purpose == Purpose::Serving { Self::Switch } else { Self::Renew };
        let signs = if self >= next_signs_from || present.is_ending(now) { next } else { present };
        let others = if self == Self::Drop { Vec::new() } else { [present.trusted(), next.trusted()].concat() };
        signs.beside(&others)
    }

    /// The keys of ServiceAccount tokens, which change with the authority of clients. Without a `next` key the present one stays.
    pub(super) fn token_keys(self, present: &TokenKeys, next: &TokenKeys) -> TokenKeys {
        match self {
            Self::Drop if next.signer_id().is_some() => next.signer(),
            Self::Trust | Self::Drop => present.followed_by(next),
            Self::Renew | Self::Switch => next.followed_by(present),
        }
    }

    /// Whether the old authorities sign no callers any more, but are trusted still.
    pub fn renews_callers(self) -> bool {
        matches!(self, Self::Renew | Self::Switch)
    }
}

impl From<Stage> for AuthorityStage {
    fn from(stage: Stage) -> Self {
        match stage {
            Stage::Trust => Self::Trust,
            Stage::Renew => Self::Renew,
            Stage::Switch => Self::Switch,
            Stage::Drop => Self::Drop,
        }
    }
}

/// The record.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rotation {
    /// How far it is.
    pub stage: Stage,
    /// The [id](super::Authorities::id) of the new authorities.
    pub to: String,
}

/// The store holds a record that this release cannot read.
#[derive(Debug, thiserror::Error)]
#[error("the store's record {PLACE} cannot be read: was it written by a newer release?")]
pub struct RotationError(#[from] serde_json::Error);

impl Rotation {
    /// What a state says, and the revision of its last change. `None`: nobody replaces the authorities.
    pub fn read(state: &State) -> Result<Option<(Self, u64)>, RotationError> {
        let Some(found) = state.get(PLACE.as_bytes()) else { return Ok(None) };
        Ok(Some((serde_json::from_slice(&found.value)?, found.mod_revision)))
    }

    /// The stage for people and programs, of a state that may be a newer release's.
    pub fn stage_of(state: &State) -> AuthorityStage {
        let known = Self::read(state).ok().flatten();
        known.map_or(AuthorityStage::Unspecified, |(rotation, _)| rotation.stage.into())
    }

    /// Takes the place of the record that was last changed at `revision`; 0: there is none.
    pub fn replace(&self, revision: u64) -> Txn {
        guarded(revision, vec![put(Bytes::from_static(PLACE.as_bytes()), self)])
    }

    /// Ends what was last changed at `revision`, and forgets the marks.
    pub fn end(state: &State, revision: u64) -> Txn {
        let marks = state.range(MARKS.as_bytes(), None).map(|found| found.key);
        let all = marks.chain([Bytes::from_static(PLACE.as_bytes())]);
        guarded(revision, all.map(|key| Op::Delete { key }).collect())
    }

    /// Notes that a master has followed, as long as the record is as it was at `revision`.
    pub fn mark(&self, member: u64, revision: u64) -> Txn {
        guarded(revision, vec![put(mark_of(member), self)])
    }

    /// Whether a master has followed.
    pub fn is_followed(&self, state: &State, member: u64) -> bool {
        let mark = state.get(&mark_of(member));
        mark.is_some_and(|found| serde_json::from_slice::<Self>(&found.value).is_ok_and(|mark| mark == *self))
    }
}

fn mark_of(member: u64) -> Bytes {
    format!("{MARKS}{member:x}").into()
}

fn put(key: Bytes, rotation: &Rotation) -> Op {
    let value = serde_json::to_vec(rotation).expect("two words have a JSON form").into();
    Op::Put { key, value, lease: 0 }
}

fn guarded(revision: u64, success: Vec<Op>) -> Txn {
    Txn { compares: vec![Compare::unchanged(PLACE, revision)], success, failure: Vec::new() }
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
    fn a_mark_is_for_one_stage_and_goes_with_the_record() {
        let mut state = State::default();
        let trust = Rotation { stage: Stage::Trust, to: "ab".into() };
        apply(&mut state, trust.replace(0));
        let (found, revision) = Rotation::read(&state).unwrap().unwrap();
        assert_eq!(found, trust);
        apply(&mut state, trust.mark(7, revision));
        assert_eq!([7, 8].map(|member| trust.is_followed(&state, member)), [true, false]);
        let renew = Rotation { stage: Stage::Renew, ..trust.clone() };
        apply(&mut state, renew.replace(revision));
        assert!(!renew.is_followed(&state, 7));
        apply(&mut state, trust.mark(8, revision));
        assert!(!trust.is_followed(&state, 8), "it is late");
        let (_, revision) = Rotation::read(&state).unwrap().unwrap();
        let end = Rotation::end(&state, revision);
        apply(&mut state, end);
        assert!(Rotation::read(&state).unwrap().is_none() && !trust.is_followed(&state, 7));
    }

    /// Stores have it.
    #[test]
    fn the_record_stays() {
        let rotation = Rotation { stage: Stage::Switch, to: "ab".into() };
        assert_eq!(serde_json::to_string(&rotation).unwrap(), r#"{"stage":"switch","to":"ab"}"#);
    }

    /// Who shows what, and whether somebody of a neighbouring stage believes it.
    #[test]
    fn neighbouring_stages_believe_each_other() {
        let now = Timestamp::now();
        let old = Authority::create("ca@c1", now).unwrap();
        let new = old.successor(now).unwrap();
        let all = [Stage::Trust, Stage::Renew, Stage::Switch, Stage::Drop];
        for purpose in [Purpose::Serving, Purpose::Client, Purpose::Peer, Purpose::FrontProxy] {
            let mut before = old.beside(&[]).unwrap();
            for stage in all {
                let after = stage.authority(purpose, &before, &new, now).unwrap();
                assert!(after.trusted().contains(before.certificate()), "{purpose:?} {stage:?}");
                assert!(before.trusted().contains(after.certificate()), "{purpose:?} {stage:?}");
                assert!(
                    stage.authority(purpose, &after, &new, now).unwrap().trusted() == after.trusted(),
                    "twice is once"
                );
                before = after;
            }
            assert_eq!(before.trusted(), new.trusted());
        }
    }

    /// Whoever has begun and forgets to finish loses nothing.
    #[test]
    fn an_authority_that_ends_hands_over_in_any_stage() {
        let born = "2026-01-01T00:00:00Z".parse::<Timestamp>().unwrap();
        let last_day = born + SignedDuration::from_hours((10 * 365 - 1) * 24 + 1);
        let old = Authority::create("ca@c1", born).unwrap();
        let new = old.successor(last_day).unwrap();
        let signer = |now| Stage::Trust.authority(Purpose::Serving, &old, &new, now).unwrap();
        assert_eq!(signer(born).certificate(), old.certificate());
        assert_eq!(signer(last_day).trusted(), [new.certificate().clone(), old.certificate().clone()]);
        assert!(!signer(last_day).is_ending(last_day));
    }
}
