//! ServiceAccount tokens, both raw and correctly signed, and client certificates.

use std::sync::LazyLock;

use jiff::Timestamp;
use serde_json::json;
use xebec_apiserver::authn::certificate::ClientCertificate;
use xebec_apiserver::authn::jwt::TokenKey;
use xebec_apiserver::authn::service_account::claims::Claims;
use xebec_apiserver::authn::service_account::verify;
use xebec_apiserver::authn::service_account::verify::{ObjectLookup, ReferencedObject, TokenError};
use xebec_apiserver::authn::service_account::{ISSUER, ServiceAccountTokens};
use xebec_apiserver::cache::{Cache, Limits};
use xebec_kinds::Kind;
use xebec_kinds::kinds::POD;
use xebec_kinds::patch::{self, PatchKind};

static KEY: LazyLock<String> =
    LazyLock::new(|| TokenKey::new_pem().expect("key generation does not depend on the input"));
static TOKENS: LazyLock<ServiceAccountTokens> = LazyLock::new(|| {
    ServiceAccountTokens::new(&KEY, Cache::new(Limits::default())).expect("a newly generated key is valid")
});
static SIGNER: LazyLock<TokenKey> = LazyLock::new(|| TokenKey::from_pem(&KEY).expect("a newly generated key is valid"));

/// A cluster in which every object exists, with the UID `u`.
struct EveryObject;

impl ObjectLookup for EveryObject {
    fn find(&self, _: &'static Kind, _: Option<&str>, _: &str) -> Option<ReferencedObject> {
        Some(ReferencedObject { uid: "u".to_owned(), deleted: None })
    }
}

fn now() -> Timestamp {
    Timestamp::from_second(1_900_000_000).expect("the constant is a valid timestamp")
}

/// Arbitrary input never has a valid signature.
pub(crate) fn token(text: &str) {
    // `Gone` is not accepted: the cache is empty, so that error would mean that the signature had passed verification.
    assert!(matches!(TOKENS.verify(text, &[], now()), Err(TokenError::Jwt(_))));
}

/// Patches the claims of a valid token with the input and signs them. An accepted token must authenticate as the
/// ServiceAccount that it names.
pub(crate) fn claims(changes: &[u8]) {
    let Ok(changes) = xebec_model::encoding::decode::json(changes) else { return };
    let valid = json!({
        "aud": [ISSUER], "exp": i64::MAX, "iat": 0, "iss": ISSUER, "jti": "t", "nbf": 0,
        "kubernetes.io": {"namespace": "shop", "serviceaccount": {"name": "till", "uid": "u"}, "pod": {"name": "p", "uid": "u"}},
        "sub": "system:serviceaccount:shop:till",
    });
    let claims = patch::apply(&POD, PatchKind::Merge, &valid, &changes).unwrap_or(valid);
    let token = SIGNER.sign(&claims).expect("JSON can be signed");
    let Ok(decoded) = SIGNER.verify::<Claims>(&token) else { return };
    let Ok(holder) = verify::validate_claims(&decoded, &[ISSUER.to_owned()], &EveryObject, now()) else { return };
    let account = &claims["kubernetes.io"];
    let names =
        [&account["namespace"], &account["serviceaccount"]["name"]].map(|word| word.as_str().unwrap_or_default());
    assert_eq!(holder.user.name, format!("system:serviceaccount:{}:{}", names[0], names[1]));
}

pub(crate) fn certificate(der: &[u8]) {
    if let Ok(certificate) = ClientCertificate::read(&der.into()) {
        assert!(!certificate.user.name.is_empty());
    }
}
