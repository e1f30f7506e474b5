//! Validates the claims of a correctly signed token against the current time and the objects in the cluster.

use std::collections::BTreeMap;

use jiff::{SignedDuration, Timestamp};
use xebec_kinds::Kind;
use xebec_kinds::kinds::{NODE, POD, SECRET, SERVICE_ACCOUNT};

use super::claims::{Claims, Reference};
use super::{Issuers, VerifiedToken, groups, user_name};
use crate::authn::User;
use crate::authn::jwt::JwtError;

/// The tolerated clock skew between masters, in seconds. A token whose `nbf` is at most this far in the future is
/// accepted.
const CLOCK_SKEW: i64 = 30;
/// The tokens of a terminating object stay valid for this long after its grace period ends.
const DELETION_LEEWAY: SignedDuration = SignedDuration::from_secs(60);

/// The reason why a ServiceAccount token was rejected.
#[derive(Debug, thiserror::Error, PartialEq, Eq)]
pub enum TokenError {
    /// The token is malformed or not signed by this cluster.
    #[error(transparent)]
    Jwt(#[from] JwtError),
    #[error("the token has an unknown issuer")]
    Issuer,
    #[error("the token has expired")]
    Expired,
    #[error("the token is not valid yet")]
    NotYet,
    #[error("token audiences {have:?} are invalid for the target audiences {want:?}")]
    Audience {
        /// The audiences in the token.
        have: Vec<String>,
        /// The accepted audiences.
        want: Vec<String>,
    },
    /// The `sub` claim does not match the account in the private claims.
    #[error("the token's subject does not match its service account")]
    Subject,
    /// The account, or the bound pod, Secret or node, does not exist.
    #[error("the {what} that the token is bound to no longer exists")]
    Gone {
        /// `service account`, `pod`, `secret` or `node`.
        what: &'static str,
    },
}

/// Looks up the objects that a token refers to.
pub trait ObjectLookup {
    fn find(&self, kind: &'static Kind, namespace: Option<&str>, name: &str) -> Option<ReferencedObject>;
}

/// The metadata of an object that is relevant to token validation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReferencedObject {
    pub uid: String,
    /// The deletion timestamp (RFC 3339) of a terminating object.
    pub deleted: Option<String>,
}

/// Validates the claims for any of the `wanted` audiences, with the default issuer, and returns the token's user.
pub fn validate_claims(
    claims: &Claims,
    wanted: &[String],
    lookup: &dyn ObjectLookup,
    now: Timestamp,
) -> Result<VerifiedToken, TokenError> {
    validate_claims_with_issuers(&Issuers::default(), claims, wanted, lookup, now)
}

/// Like [`validate_claims`], with the given issuers.
pub(super) fn validate_claims_with_issuers(
    issuers: &Issuers,
    claims: &Claims,
    wanted: &[String],
    lookup: &dyn ObjectLookup,
    now: Timestamp,
) -> Result<VerifiedToken, TokenError> {
    if !issuers.accepts(claims) {
        return Err(TokenError::Issuer);
    }
    check_validity_period(claims, now.as_second())?;
    let audiences: Vec<String> =
        wanted.iter().filter(|audience| issuers.has_audience(claims, audience)).cloned().collect();
    if audiences.is_empty() {
        return Err(TokenError::Audience { have: claims.aud.clone(), want: wanted.to_vec() });
    }
    let private = &claims.kubernetes;
    if claims.sub != user_name(&private.namespace, &private.serviceaccount.name) {
        return Err(TokenError::Subject);
    }
    check_objects_exist(claims, lookup, now)?;
    Ok(VerifiedToken { user: user(claims), audiences })
}

fn check_validity_period(claims: &Claims, now: i64) -> Result<(), TokenError> {
    if now >= claims.exp {
        return Err(TokenError::Expired);
    }
    if now.saturating_add(CLOCK_SKEW) < claims.nbf {
        return Err(TokenError::NotYet);
    }
    Ok(())
}

fn check_objects_exist(claims: &Claims, lookup: &dyn ObjectLookup, now: Timestamp) -> Result<(), TokenError> {
    let private = &claims.kubernetes;
    let namespace = Some(private.namespace.as_str());
    let exists = |kind, namespace, reference: &Reference, kind_name| {
        let found = lookup.find(kind, namespace, &reference.name).filter(|found| found.uid == reference.uid);
        found
            .filter(|found| is_within_deletion_leeway(found, now))
            .map(drop)
            .ok_or(TokenError::Gone { what: kind_name })
    };
    exists(&SERVICE_ACCOUNT, namespace, &private.serviceaccount, "service account")?;
    if let Some(pod) = &private.pod {
        // For a pod-bound token the node claim is informational. Only the pod must exist.
        return exists(&POD, namespace, pod, "pod");
    }
    if let Some(secret) = &private.secret {
        exists(&SECRET, namespace, secret, "secret")?;
    }
    private.node.as_ref().map_or(Ok(()), |node| exists(&NODE, None, node, "node"))
}

fn is_within_deletion_leeway(found: &ReferencedObject, now: Timestamp) -> bool {
    let Some(deleted) = &found.deleted else { return true };
    let ends = deleted.parse::<Timestamp>().ok().and_then(|at| at.checked_add(DELETION_LEEWAY).ok());
    ends.is_some_and(|ends| now < ends)
}

fn user(claims: &Claims) -> User {
    let private = &claims.kubernetes;
    let mut user = User::new(claims.sub.clone(), groups(&private.namespace));
    user.uid = Some(private.serviceaccount.uid.clone());
    user.extra = extra(claims);
    user
}

fn extra(claims: &Claims) -> BTreeMap<String, Vec<String>> {
    let mut extra = BTreeMap::new();
    let mut put = |key: &str, value: String| extra.insert(format!("authentication.kubernetes.io/{key}"), vec![value]);
    put("credential-id", format!("JTI={}", claims.jti));
    for (kind_name, reference) in [("pod", &claims.kubernetes.pod), ("node", &claims.kubernetes.node)] {
        let Some(reference) = reference else { continue };
        put(&format!("{kind_name}-name"), reference.name.clone());
        if !reference.uid.is_empty() {
            put(&format!("{kind_name}-uid"), reference.uid.clone());
        }
    }
    extra
}

#[cfg(test)]
mod tests {
    use super::super::ISSUER;
    use super::super::claims::{TokenBinding, TokenParams};
    use super::*;

    /// Objects as `plural/name uid`, or `plural/name uid deletionTimestamp`.
    struct Objects(Vec<&'static str>);

    impl ObjectLookup for Objects {
        fn find(&self, kind: &'static Kind, _: Option<&str>, name: &str) -> Option<ReferencedObject> {
            let plural = kind.plural;
            let lines = self.0.iter().map(|line| line.split(' ').collect::<Vec<_>>());
            let mut found = lines.filter(|words| words[0] == format!("{plural}/{name}"));
            let words = found.next()?;
            Some(ReferencedObject { uid: words[1].to_owned(), deleted: words.get(2).map(|at| (*at).to_owned()) })
        }
    }

    fn reference(name: &str) -> Reference {
        Reference { name: name.into(), uid: format!("uid-{name}") }
    }

    fn claims(bound: TokenBinding) -> Claims {
        let (namespace, account) = ("shop".to_owned(), reference("till"));
        let audiences = vec![ISSUER.to_owned(), "vault".to_owned()];
        TokenParams { namespace, account, audiences, seconds: 3600, bound, now: 1000, id: "t1".into() }.claims()
    }

    fn check(claims: &Claims, objects: &[&'static str], at: i64, expect: Result<(), TokenError>) {
        let now = Timestamp::from_second(at).unwrap();
        let found = validate_claims(claims, &[ISSUER.to_owned()], &Objects(objects.to_vec()), now);
        assert_eq!(found.map(drop), expect);
    }

    const ALL: [&str; 3] = ["serviceaccounts/till uid-till", "pods/p uid-p", "nodes/n uid-n"];

    fn on_pod() -> Claims {
        claims(TokenBinding::Pod { pod: reference("p"), node: Some(reference("n")) })
    }

    #[test]
    fn token_is_valid_between_nbf_and_exp() {
        let claims = claims(TokenBinding::Account);
        check(&claims, &ALL, 1000, Ok(()));
        check(&claims, &ALL, 980, Ok(()));
        check(&claims, &ALL, 900, Err(TokenError::NotYet));
        check(&claims, &ALL, 4599, Ok(()));
        check(&claims, &ALL, 4600, Err(TokenError::Expired));
    }

    #[test]
    fn token_is_revoked_when_bound_object_is_deleted() {
        let not_found = |kind_name| Err(TokenError::Gone { what: kind_name });
        check(&on_pod(), &ALL, 1000, Ok(()));
        check(&on_pod(), &ALL[..2], 1000, Ok(()));
        check(&on_pod(), &[ALL[0]], 1000, not_found("pod"));
        check(&on_pod(), &[ALL[0], "pods/p another"], 1000, not_found("pod"));
        check(&on_pod(), &["serviceaccounts/till another", ALL[1]], 1000, not_found("service account"));
        check(&claims(TokenBinding::Node(reference("n"))), &ALL[..2], 1000, not_found("node"));
        check(&claims(TokenBinding::Secret(reference("s"))), &ALL, 1000, not_found("secret"));
    }

    #[test]
    fn terminating_pod_token_is_valid_during_leeway() {
        let terminating = [ALL[0], "pods/p uid-p 1970-01-01T00:20:00Z"];
        check(&on_pod(), &terminating, 1200, Ok(()));
        check(&on_pod(), &terminating, 1259, Ok(()));
        check(&on_pod(), &terminating, 1260, Err(TokenError::Gone { what: "pod" }));
    }

    #[test]
    fn token_is_valid_only_for_its_audiences() {
        let validate = |wanted: &[&str]| {
            let wanted: Vec<String> = wanted.iter().map(|word| (*word).to_owned()).collect();
            let now = Timestamp::from_second(1000).unwrap();
            validate_claims(&claims(TokenBinding::Account), &wanted, &Objects(ALL.to_vec()), now)
                .map(|verified| verified.audiences)
        };
        assert_eq!(validate(&["vault", "other"]), Ok(vec!["vault".to_owned()]));
        assert!(matches!(validate(&["other"]), Err(TokenError::Audience { .. })));
    }

    #[test]
    fn user_has_account_groups_and_pod_extras() {
        let user = user(&on_pod());
        assert_eq!(user.name, "system:serviceaccount:shop:till");
        assert_eq!(user.uid.as_deref(), Some("uid-till"));
        assert_eq!(user.groups, ["system:authenticated", "system:serviceaccounts", "system:serviceaccounts:shop"]);
        let extra = |key: &str| user.extra[&format!("authentication.kubernetes.io/{key}")][0].as_str();
        let values = ["credential-id", "pod-name", "pod-uid", "node-name", "node-uid"].map(extra);
        assert_eq!(values, ["JTI=t1", "p", "uid-p", "n", "uid-n"]);
    }

    #[test]
    fn mismatched_subject_or_unknown_issuer_is_rejected() {
        let mut other = claims(TokenBinding::Account);
        other.sub = "system:serviceaccount:kube-system:admin".into();
        check(&other, &ALL, 1000, Err(TokenError::Subject));
        let mut foreign = claims(TokenBinding::Account);
        foreign.iss = "https://elsewhere".into();
        check(&foreign, &ALL, 1000, Err(TokenError::Issuer));
    }

    #[test]
    fn tokens_stay_valid_while_the_issuer_is_changed() {
        let (a, b) = ("https://a.example", "https://b.example");
        let accepts = |configured: &[&str], iss: &str, aud: &str, wanted: &str| {
            let issuers = Issuers { names: configured.iter().map(|name| (*name).to_owned()).collect(), jwks_uri: None };
            let claims = Claims { iss: iss.to_owned(), aud: vec![aud.to_owned()], ..claims(TokenBinding::Account) };
            let now = Timestamp::from_second(1000).unwrap();
            validate_claims_with_issuers(&issuers, &claims, &[wanted.to_owned()], &Objects(ALL.to_vec()), now).is_ok()
        };
        assert!(accepts(&[a], ISSUER, ISSUER, a), "issued before the issuer was configured");
        assert!(accepts(&[], a, a, ISSUER), "issued by a master that already has the new issuer");
        assert!(accepts(&[b], a, a, b), "issued under the previous issuer");
        assert!(accepts(&[b, a], a, "vault", "vault") && !accepts(&[b], a, "vault", "vault"));
        assert!(!accepts(&[a], a, "vault", a), "a token for another audience is not valid for the API server");
        assert!(!accepts(&[a], a, a, "vault"));
    }
}
