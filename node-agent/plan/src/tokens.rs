//! The ServiceAccount tokens that a pod's volumes show, or their storage drivers are given: which, and when each is to be renewed.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use k8s_openapi::api::core::v1::{PodSpec, ServiceAccountTokenProjection};

use crate::moment::Moment;
use crate::restart::retry_delay;

/// When nobody says.
const DEFAULT_SECONDS: i64 = 3600;
/// Part of its life after which a token is renewed.
const RENEWED_AFTER: f64 = 0.8;
/// A token that lives for longer is renewed daily all the same.
const RENEWED_AT_LEAST: Duration = Duration::from_secs(24 * 60 * 60);
/// A token that was refused so often in a row, about a minute, does not hold up the rotation of its key: its account may be gone.
const MAX_REFUSALS: u32 = 7;

/// Names a token within a pod. Projections that agree in both share it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct TokenKey {
    /// For whom; empty: for the API.
    pub audience: String,
    /// For how long it is asked for.
    pub seconds: i64,
}

/// A token, until when it need not be renewed, and until when it is good.
#[derive(Clone, PartialEq, Eq)]
pub struct HeldToken {
    token: String,
    /// The `kid` of its header.
    signer: Option<String>,
    renew_at: Moment,
    expires_at: Moment,
}

impl std::fmt::Debug for HeldToken {
    /// Without the token.
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(formatter, "a token to be renewed at {:?}", self.renew_at)
    }
}

/// A token that could not be had lately.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct TokenBackoff {
    times: u32,
    retry_at: Moment,
}

/// The tokens of one pod.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Tokens {
    held: BTreeMap<TokenKey, HeldToken>,
    refused: BTreeMap<TokenKey, TokenBackoff>,
    /// Those that storage drivers ask for.
    for_drivers: BTreeSet<TokenKey>,
    /// During a rotation, the key that is to have signed all tokens; else empty.
    signer: String,
}

impl TokenKey {
    /// The token of a projection.
    pub fn of(source: &ServiceAccountTokenProjection) -> TokenKey {
        TokenKey::new(source.audience.as_deref().unwrap_or_default(), source.expiration_seconds)
    }

    /// One for this audience.
    pub fn new(audience: &str, seconds: Option<i64>) -> TokenKey {
        TokenKey { audience: audience.to_owned(), seconds: seconds.unwrap_or(DEFAULT_SECONDS) }
    }
}

impl Tokens {
    /// Keeps a token that was granted now for so many seconds.
    pub fn put(&mut self, key: TokenKey, token: String, granted: Duration, now: Moment) {
        let renew_at = now.after(granted.mul_f64(RENEWED_AFTER).min(RENEWED_AT_LEAST));
        let held = HeldToken { signer: signer_of(&token), token, renew_at, expires_at: now.after(granted) };
        self.refused.remove(&key);
        if self.is_outdated(&held) {
            // The master that answered is about to use the new key.
            self.refused.insert(key.clone(), TokenBackoff { times: 0, retry_at: now.after(retry_delay(3)) });
        }
        self.held.insert(key, held);
    }

    /// Makes tokens due that the key with this id has not signed. Empty: any key will do.
    pub fn require_signer(&mut self, id: &str) {
        if self.signer != id {
            id.clone_into(&mut self.signer);
            self.retry_now();
        }
    }

    /// Whether all tokens that the pod needs and can get are by the required key.
    pub fn are_renewed(&self, spec: &PodSpec) -> bool {
        let is_renewed = |key: &TokenKey| self.held.get(key).is_some_and(|held| !self.is_outdated(held));
        let is_hopeless = |key: &TokenKey| self.refused.get(key).is_some_and(|refused| refused.times >= MAX_REFUSALS);
        self.signer.is_empty() || self.wanted(spec).iter().all(|key| is_renewed(key) || is_hopeless(key))
    }

    fn is_outdated(&self, held: &HeldToken) -> bool {
        !self.signer.is_empty() && held.signer.as_ref() != Some(&self.signer)
    }

    /// Has these tokens kept too, for the pod's storage drivers.
    pub fn want_for_drivers(&mut self, keys: BTreeSet<TokenKey>) {
        self.for_drivers = keys;
    }

    /// Notes that a token could not be had now. The oftener that happens in a row, the longer it is not asked for.
    pub fn refused(&mut self, key: TokenKey, now: Moment) {
        let times = self.refused.get(&key).map_or(0, |refused| refused.times).saturating_add(1);
        self.refused.insert(key, TokenBackoff { times, retry_at: now.after(retry_delay(times)) });
    }

    /// What was refused may be granted now: something has changed.
    pub fn retry_now(&mut self) {
        self.refused.clear();
    }

    /// The token, if it is there.
    pub fn get(&self, key: &TokenKey) -> Option<&str> {
        self.held.get(key).map(|held| held.token.as_str())
    }

    /// Until when the token is good, if it is there.
    pub fn expires_at(&self, key: &TokenKey) -> Option<Moment> {
        self.held.get(key).map(|held| held.expires_at)
    }

    /// Those that the pod's volumes need and that are missing, or to be renewed, and that were not refused just now.
    pub fn due(&self, spec: &PodSpec, now: Moment) -> Vec<TokenKey> {
        self.wanted(spec).into_iter().filter(|key| self.due_at(key) <= now).collect()
    }

    /// Whether one of those that are due has never been had.
    pub fn lacks(&self, spec: &PodSpec, now: Moment) -> bool {
        self.due(spec, now).iter().any(|key| self.get(key).is_none())
    }

    /// When a token is to be asked for next; `None` where the pod's volumes need none.
    pub fn wake(&self, spec: &PodSpec) -> Option<Moment> {
        self.wanted(spec).iter().map(|key| self.due_at(key)).min()
    }

    fn wanted(&self, spec: &PodSpec) -> BTreeSet<TokenKey> {
        named_by(spec).into_iter().chain(self.for_drivers.iter().cloned()).collect()
    }

    fn due_at(&self, key: &TokenKey) -> Moment {
        let current = self.held.get(key).filter(|held| !self.is_outdated(held));
        let renewed = current.map_or(Moment::default(), |held| held.renew_at);
        self.refused.get(key).map_or(renewed, |refused| renewed.max(refused.retry_at))
    }
}

fn signer_of(token: &str) -> Option<String> {
    let header = URL_SAFE_NO_PAD.decode(token.split('.').next()?).ok()?;
    serde_json::from_slice::<serde_json::Value>(&header).ok()?["kid"].as_str().map(str::to_owned)
}

/// Every token that the pod's volumes show.
fn named_by(spec: &PodSpec) -> BTreeSet<TokenKey> {
    let projected = spec.volumes.iter().flatten().filter_map(|volume| volume.projected.as_ref());
    let sources = projected.flat_map(|projected| projected.sources.iter().flatten());
    sources.filter_map(|source| source.service_account_token.as_ref()).map(TokenKey::of).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn spec() -> PodSpec {
        let token = |path: &str, audience: &str| json!({"serviceAccountToken": {"path": path, "audience": audience, "expirationSeconds": 1000}});
        let sources = json!([token("a", "vault"), token("b", "vault"), {"serviceAccountToken": {"path": "c"}}]);
        let volumes = json!([{"name": "v", "projected": {"sources": sources}}]);
        serde_json::from_value(json!({"containers": [], "volumes": volumes})).unwrap()
    }

    #[test]
    fn a_token_is_due_when_it_is_missing_and_at_four_fifths_of_its_life() {
        let (mut tokens, spec) = (Tokens::default(), spec());
        let [api, vault] = <[TokenKey; 2]>::try_from(tokens.due(&spec, Moment(0))).unwrap();
        assert_eq!((api.audience.as_str(), api.seconds), ("", 3600));
        assert_eq!((vault.audience.as_str(), vault.seconds), ("vault", 1000));
        tokens.put(api, "t".into(), Duration::from_secs(3600), Moment(0));
        tokens.put(vault.clone(), "v".into(), Duration::from_secs(1000), Moment(0));
        assert_eq!(tokens.get(&vault), Some("v"));
        assert!(tokens.due(&spec, Moment(799_999)).is_empty());
        assert_eq!(tokens.due(&spec, Moment(800_000)), [vault]);
        assert_eq!([Tokens::default().lacks(&spec, Moment(0)), tokens.lacks(&spec, Moment(800_000))], [true, false]);
    }

    #[test]
    fn what_is_refused_is_asked_for_ever_more_rarely() {
        let (mut tokens, spec, mut now, mut pauses) = (Tokens::default(), spec(), Moment(0), Vec::new());
        for _ in 0..8 {
            tokens.due(&spec, now).into_iter().for_each(|key| tokens.refused(key, now));
            assert!(tokens.due(&spec, now).is_empty());
            let next = tokens.wake(&spec).unwrap();
            pauses.push(next.since(now).as_secs());
            now = next;
        }
        assert_eq!(pauses, [1, 2, 4, 8, 16, 32, 60, 60]);
        let [api, vault] = <[TokenKey; 2]>::try_from(tokens.due(&spec, now)).unwrap();
        tokens.put(api.clone(), "t".into(), Duration::from_secs(1000), now);
        tokens.refused(vault.clone(), now);
        let aged = now.after(Duration::from_secs(800));
        assert_eq!(tokens.due(&spec, aged), [api.clone(), vault.clone()]);
        tokens.refused(api, aged);
        tokens.refused(vault.clone(), aged);
        assert_eq!(tokens.wake(&spec), Some(aged.after(Duration::from_secs(1))), "a success starts anew");
        tokens.retry_now();
        assert_eq!(tokens.due(&spec, aged).len(), 2);
    }

    #[test]
    fn what_storage_drivers_ask_for_is_renewed_like_what_volumes_show() {
        let (mut tokens, spec) = (Tokens::default(), PodSpec::default());
        assert_eq!(tokens.wake(&spec), None);
        let key = TokenKey { audience: "vault".into(), seconds: 600 };
        tokens.want_for_drivers(BTreeSet::from([key.clone()]));
        assert!(tokens.lacks(&spec, Moment(0)));
        tokens.put(key.clone(), "t".into(), Duration::from_secs(600), Moment(0));
        assert_eq!((tokens.wake(&spec), tokens.expires_at(&key)), (Some(Moment(480_000)), Some(Moment(600_000))));
    }

    #[test]
    fn a_long_life_is_renewed_daily() {
        let mut tokens = Tokens::default();
        let spec = spec();
        for key in tokens.due(&spec, Moment(0)) {
            tokens.put(key, "t".into(), Duration::from_secs(365 * 24 * 3600), Moment(0));
        }
        assert!(tokens.due(&spec, Moment(86_399_999)).is_empty());
        assert_eq!(tokens.due(&spec, Moment(86_400_000)).len(), 2);
    }

    fn grant_due(tokens: &mut Tokens, signer: &str, now: Moment) {
        let token = format!("{}.e30.c2ln", URL_SAFE_NO_PAD.encode(json!({"kid": signer}).to_string()));
        for key in tokens.due(&spec(), now) {
            tokens.put(key, token.clone(), Duration::from_secs(3600), now);
        }
    }

    #[test]
    fn tokens_are_renewed_at_once_when_their_key_is_rotated() {
        let (mut tokens, spec) = (Tokens::default(), spec());
        grant_due(&mut tokens, "old", Moment(0));
        tokens.require_signer("new");
        assert_eq!((tokens.due(&spec, Moment(1)).len(), tokens.are_renewed(&spec)), (2, false));
        grant_due(&mut tokens, "old", Moment(1));
        assert!(tokens.due(&spec, Moment(2)).is_empty(), "a master that is behind is not asked in a loop");
        assert!(!tokens.are_renewed(&spec));
        grant_due(&mut tokens, "new", Moment(10_000));
        assert!(tokens.are_renewed(&spec) && tokens.due(&spec, Moment(60_000)).is_empty());
    }

    #[test]
    fn a_pod_that_gets_no_tokens_does_not_hold_a_rotation_up_for_ever() {
        let (mut tokens, spec) = (Tokens::default(), spec());
        grant_due(&mut tokens, "old", Moment(0));
        tokens.require_signer("new");
        for _ in 0..MAX_REFUSALS {
            assert!(!tokens.are_renewed(&spec));
            named_by(&spec).into_iter().for_each(|key| tokens.refused(key, Moment(0)));
        }
        assert!(tokens.are_renewed(&spec));
    }
}
