//! Tracks the service account tokens for a pod's projected volumes and CSI drivers, and when each must be renewed.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use k8s_openapi::api::core::v1::{PodSpec, ServiceAccountTokenProjection};

use crate::pod_spec::restart::retry_delay;
use crate::unix_millis::UnixMillis;

/// The default token lifetime.
const DEFAULT_SECONDS: i64 = 3600;
/// The fraction of its lifetime after which a token is renewed.
const RENEWAL_FRACTION: f64 = 0.8;
/// Longer-lived tokens are still renewed daily.
const MAX_RENEWAL_INTERVAL: Duration = Duration::from_secs(24 * 60 * 60);
/// After this many consecutive failures (about a minute), a token no longer blocks a signing key rotation: its service
/// account may have been deleted.
const MAX_FAILURES: u32 = 7;

/// Identifies a token within a pod. Projections with the same audience and lifetime share a token.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct TokenKey {
    /// The audience; empty means the API server.
    pub audience: String,
    /// The requested lifetime.
    pub seconds: i64,
}

/// A token with its renewal and expiry times.
#[derive(Clone, PartialEq, Eq)]
pub struct HeldToken {
    token: String,
    /// The `kid` in its header.
    signer: Option<String>,
    renew_at: UnixMillis,
    expires_at: UnixMillis,
}

impl std::fmt::Debug for HeldToken {
    /// Omits the token itself.
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(formatter, "a token to be renewed at {:?}", self.renew_at)
    }
}

/// The back-off after failed requests for a token.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct TokenBackoff {
    failures: u32,
    retry_at: UnixMillis,
}

/// The tokens of one pod.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Tokens {
    held: BTreeMap<TokenKey, HeldToken>,
    backoffs: BTreeMap<TokenKey, TokenBackoff>,
    /// The tokens that CSI drivers request.
    for_drivers: BTreeSet<TokenKey>,
    /// During a key rotation, the ID of the key that must have signed all tokens; otherwise empty.
    signer: String,
}

impl TokenKey {
    /// Returns the key for a projection.
    pub fn of(source: &ServiceAccountTokenProjection) -> TokenKey {
        TokenKey::new(source.audience.as_deref().unwrap_or_default(), source.expiration_seconds)
    }

    pub fn new(audience: &str, seconds: Option<i64>) -> TokenKey {
        TokenKey { audience: audience.to_owned(), seconds: seconds.unwrap_or(DEFAULT_SECONDS) }
    }
}

impl Tokens {
    /// Stores a token that was just issued with the lifetime `granted`.
    pub fn put(&mut self, key: TokenKey, token: String, granted: Duration, now: UnixMillis) {
        let renew_at = now.after(granted.mul_f64(RENEWAL_FRACTION).min(MAX_RENEWAL_INTERVAL));
        let held = HeldToken { signer: signer_of(&token), token, renew_at, expires_at: now.after(granted) };
        self.backoffs.remove(&key);
        if self.is_outdated(&held) {
            // The master that responded has not switched to the new key yet.
            self.backoffs.insert(key.clone(), TokenBackoff { failures: 0, retry_at: now.after(retry_delay(3)) });
        }
        self.held.insert(key, held);
    }

    /// Makes all tokens due that were not signed by the key with this ID. An empty ID accepts any key.
    pub fn require_signer(&mut self, id: &str) {
        if self.signer != id {
            id.clone_into(&mut self.signer);
            self.retry_now();
        }
    }

    /// Whether all tokens that the pod needs and can obtain are signed by the required key.
    pub fn are_renewed(&self, spec: &PodSpec) -> bool {
        let is_renewed = |key: &TokenKey| self.held.get(key).is_some_and(|held| !self.is_outdated(held));
        let has_given_up =
            |key: &TokenKey| self.backoffs.get(key).is_some_and(|backoff| backoff.failures >= MAX_FAILURES);
        self.signer.is_empty() || self.required(spec).iter().all(|key| is_renewed(key) || has_given_up(key))
    }

    fn is_outdated(&self, held: &HeldToken) -> bool {
        !self.signer.is_empty() && held.signer.as_ref() != Some(&self.signer)
    }

    /// Sets the additional tokens that the pod's CSI drivers need.
    pub fn set_driver_tokens(&mut self, keys: BTreeSet<TokenKey>) {
        self.for_drivers = keys;
    }

    /// Records a failed token request. The back-off grows with consecutive failures.
    pub fn record_failure(&mut self, key: TokenKey, now: UnixMillis) {
        let failures = self.backoffs.get(&key).map_or(0, |backoff| backoff.failures).saturating_add(1);
        self.backoffs.insert(key, TokenBackoff { failures, retry_at: now.after(retry_delay(failures)) });
    }

    /// Clears the back-offs, because a change may let failed requests succeed.
    pub fn retry_now(&mut self) {
        self.backoffs.clear();
    }

    /// Returns the token, if it has been issued.
    pub fn get(&self, key: &TokenKey) -> Option<&str> {
        self.held.get(key).map(|held| held.token.as_str())
    }

    /// Returns the token's expiry time, if it has been issued.
    pub fn expires_at(&self, key: &TokenKey) -> Option<UnixMillis> {
        self.held.get(key).map(|held| held.expires_at)
    }

    /// Returns the needed tokens that are missing or due for renewal, and are not backing off.
    pub fn due(&self, spec: &PodSpec, now: UnixMillis) -> Vec<TokenKey> {
        self.required(spec).into_iter().filter(|key| self.due_at(key) <= now).collect()
    }

    /// Whether any due token has never been issued.
    pub fn is_missing_any(&self, spec: &PodSpec, now: UnixMillis) -> bool {
        self.due(spec, now).iter().any(|key| self.get(key).is_none())
    }

    /// Returns when the next token request is due, or `None` if the pod needs no tokens.
    pub fn next_due(&self, spec: &PodSpec) -> Option<UnixMillis> {
        self.required(spec).iter().map(|key| self.due_at(key)).min()
    }

    fn required(&self, spec: &PodSpec) -> BTreeSet<TokenKey> {
        projected_tokens(spec).into_iter().chain(self.for_drivers.iter().cloned()).collect()
    }

    fn due_at(&self, key: &TokenKey) -> UnixMillis {
        let current = self.held.get(key).filter(|held| !self.is_outdated(held));
        let renewed = current.map_or(UnixMillis::default(), |held| held.renew_at);
        self.backoffs.get(key).map_or(renewed, |backoff| renewed.max(backoff.retry_at))
    }
}

fn signer_of(token: &str) -> Option<String> {
    let header = URL_SAFE_NO_PAD.decode(token.split('.').next()?).ok()?;
    serde_json::from_slice::<serde_json::Value>(&header).ok()?["kid"].as_str().map(str::to_owned)
}

/// Returns the tokens that the pod's volumes project.
fn projected_tokens(spec: &PodSpec) -> BTreeSet<TokenKey> {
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
        let [api, vault] = <[TokenKey; 2]>::try_from(tokens.due(&spec, UnixMillis(0))).unwrap();
        assert_eq!((api.audience.as_str(), api.seconds), ("", 3600));
        assert_eq!((vault.audience.as_str(), vault.seconds), ("vault", 1000));
        tokens.put(api, "t".into(), Duration::from_secs(3600), UnixMillis(0));
        tokens.put(vault.clone(), "v".into(), Duration::from_secs(1000), UnixMillis(0));
        assert_eq!(tokens.get(&vault), Some("v"));
        assert!(tokens.due(&spec, UnixMillis(799_999)).is_empty());
        assert_eq!(tokens.due(&spec, UnixMillis(800_000)), [vault]);
        assert_eq!(
            [Tokens::default().is_missing_any(&spec, UnixMillis(0)), tokens.is_missing_any(&spec, UnixMillis(800_000))],
            [true, false]
        );
    }

    #[test]
    fn failed_requests_back_off_exponentially() {
        let (mut tokens, spec, mut now, mut pauses) = (Tokens::default(), spec(), UnixMillis(0), Vec::new());
        for _ in 0..8 {
            tokens.due(&spec, now).into_iter().for_each(|key| tokens.record_failure(key, now));
            assert!(tokens.due(&spec, now).is_empty());
            let next = tokens.next_due(&spec).unwrap();
            pauses.push(next.since(now).as_secs());
            now = next;
        }
        assert_eq!(pauses, [1, 2, 4, 8, 16, 32, 60, 60]);
        let [api, vault] = <[TokenKey; 2]>::try_from(tokens.due(&spec, now)).unwrap();
        tokens.put(api.clone(), "t".into(), Duration::from_secs(1000), now);
        tokens.record_failure(vault.clone(), now);
        let aged = now.after(Duration::from_secs(800));
        assert_eq!(tokens.due(&spec, aged), [api.clone(), vault.clone()]);
        tokens.record_failure(api, aged);
        tokens.record_failure(vault.clone(), aged);
        assert_eq!(tokens.next_due(&spec), Some(aged.after(Duration::from_secs(1))), "a success resets the back-off");
        tokens.retry_now();
        assert_eq!(tokens.due(&spec, aged).len(), 2);
    }

    #[test]
    fn csi_driver_tokens_are_renewed_like_projected_ones() {
        let (mut tokens, spec) = (Tokens::default(), PodSpec::default());
        assert_eq!(tokens.next_due(&spec), None);
        let key = TokenKey { audience: "vault".into(), seconds: 600 };
        tokens.set_driver_tokens(BTreeSet::from([key.clone()]));
        assert!(tokens.is_missing_any(&spec, UnixMillis(0)));
        tokens.put(key.clone(), "t".into(), Duration::from_secs(600), UnixMillis(0));
        assert_eq!(
            (tokens.next_due(&spec), tokens.expires_at(&key)),
            (Some(UnixMillis(480_000)), Some(UnixMillis(600_000)))
        );
    }

    #[test]
    fn long_lived_token_is_renewed_daily() {
        let mut tokens = Tokens::default();
        let spec = spec();
        for key in tokens.due(&spec, UnixMillis(0)) {
            tokens.put(key, "t".into(), Duration::from_secs(365 * 24 * 3600), UnixMillis(0));
        }
        assert!(tokens.due(&spec, UnixMillis(86_399_999)).is_empty());
        assert_eq!(tokens.due(&spec, UnixMillis(86_400_000)).len(), 2);
    }

    fn grant_due(tokens: &mut Tokens, signer: &str, now: UnixMillis) {
        let token = format!("{}.e30.c2ln", URL_SAFE_NO_PAD.encode(json!({"kid": signer}).to_string()));
        for key in tokens.due(&spec(), now) {
            tokens.put(key, token.clone(), Duration::from_secs(3600), now);
        }
    }

    #[test]
    fn tokens_are_renewed_at_once_when_their_key_is_rotated() {
        let (mut tokens, spec) = (Tokens::default(), spec());
        grant_due(&mut tokens, "old", UnixMillis(0));
        tokens.require_signer("new");
        assert_eq!((tokens.due(&spec, UnixMillis(1)).len(), tokens.are_renewed(&spec)), (2, false));
        grant_due(&mut tokens, "old", UnixMillis(1));
        assert!(tokens.due(&spec, UnixMillis(2)).is_empty(), "a lagging master is not queried in a tight loop");
        assert!(!tokens.are_renewed(&spec));
        grant_due(&mut tokens, "new", UnixMillis(10_000));
        assert!(tokens.are_renewed(&spec) && tokens.due(&spec, UnixMillis(60_000)).is_empty());
    }

    #[test]
    fn failing_token_requests_do_not_block_a_rotation_forever() {
        let (mut tokens, spec) = (Tokens::default(), spec());
        grant_due(&mut tokens, "old", UnixMillis(0));
        tokens.require_signer("new");
        for _ in 0..MAX_FAILURES {
            assert!(!tokens.are_renewed(&spec));
            projected_tokens(&spec).into_iter().for_each(|key| tokens.record_failure(key, UnixMillis(0)));
        }
        assert!(tokens.are_renewed(&spec));
    }
}
