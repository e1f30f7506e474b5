//! Entry points for the targets in `fuzz/` to the private decoders of this crate. Not a stable interface.
//!
//! Each function panics if its input violates a property of the decoder.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use bytes::Bytes;
use http::header::ACCEPT;
use http::{HeaderMap, HeaderValue};
use serde_json::{Value, json};
use xebec_kinds::Catalogue;
use xebec_kinds::kinds::POD;
use xebec_kinds::patch::{self, PatchKind};

use crate::admission::webhooks::response;
use crate::authn::oidc::{AuthenticationConfig, UnverifiedToken};
use crate::authn::service_account::Issuers;
use crate::authn::users::UserToken;
use crate::conversion::review;
use crate::encryption::{Key, sealed};
use crate::registry::read::continue_token::ContinueToken;
use crate::request::DeleteOptions;
use crate::request::path::{self, Address, Route};
use crate::request::query::Query;
use crate::rest::negotiate;
use crate::rest::streams::channels::{self, Version};
pub use crate::rest::streams::spdy::fuzzing::{spdy_frames, spdy_headers};

/// The `response` of an AdmissionReview to the request `uid`: a denial always has an error code.
pub fn admission_response(response: &Value, version: &str, uid: &str) {
    let review =
        json!({"apiVersion": format!("admission.k8s.io/{version}"), "kind": "AdmissionReview", "response": response});
    let Ok(verdict) = response::read(&review, version, uid) else { return };
    let status = response::denial("hook", &verdict.result);
    assert!((400..600).contains(&status.code), "{status}");
    let changes = verdict.patch.and_then(|patch| xebec_model::encoding::decode::json(&patch).ok());
    if let Some(changes) = changes {
        drop(patch::apply(&POD, PatchKind::Json, &json!({"metadata": {"name": "p"}}), &changes));
    }
}

/// The `response` of a ConversionReview to the request `uid`: a converted object has the requested version and keeps
/// its UID.
pub fn conversion_response(response: &Value, uid: &str) {
    let sent = [json!({"apiVersion": "a.b/v1", "kind": "C", "metadata": {"name": "c", "uid": "1"}})];
    let review_body =
        json!({"apiVersion": "apiextensions.k8s.io/v1", "kind": "ConversionReview", "response": response});
    let Ok(converted) = review::converted_objects(&sent, &review_body, "a.b/v2", "v1", uid) else { return };
    for (sent, converted) in sent.iter().zip(&converted) {
        assert_eq!(converted["apiVersion"], "a.b/v2");
        assert_eq!(converted["metadata"]["uid"], sent["metadata"]["uid"]);
    }
}

/// A stored Secret: bytes that were produced without the key never decrypt.
pub fn encrypted_secret(bytes: &[u8]) {
    assert!(sealed::open(&Key::new([7; 32]), b"/registry/core/secrets/shop/till", bytes).is_none());
}

/// A person's token, the claims of an ID token, or an `AuthenticationConfiguration`: valid claims have an expiry.
pub fn sign_in(text: &str) {
    drop((UserToken::parse(text), UnverifiedToken::parse(text)));
    let Ok(json) = serde_json::from_str::<Value>(text) else { return };
    let token = [r#"{"alg":"RS256"}"#, text, ""].map(|part| URL_SAFE_NO_PAD.encode(part)).join(".");
    if let Some(token) = UnverifiedToken::parse(&token) {
        let checked = token.check(&["a".to_owned()], &["RS256".to_owned()], jiff::Timestamp::UNIX_EPOCH);
        assert!(checked.is_err() || !json["exp"].is_null());
    }
    drop(AuthenticationConfig::read(json, Vec::new(), &Issuers::default()));
}

/// A request path: no segment of the parsed address can be mistaken for another path.
pub fn request_path(text: &str) {
    drop(path::percent_decode(text));
    if let Ok(Some(address)) = path::remote_address(text) {
        assert_plain_segments(&address);
    }
    if let Ok(Route::Resource(address)) = path::parse(text) {
        assert_plain_segments(&address);
        drop(address.resource(&Catalogue::default()));
    }
}

fn assert_plain_segments(address: &Address) {
    let optional = [&address.namespace, &address.name, &address.subresource].into_iter().flatten();
    for segment in optional.chain([&address.version, &address.plural]) {
        let ambiguous = matches!(segment.as_str(), "" | "." | "..") || segment.contains(['/', '\\', '%', '\0']);
        assert!(!ambiguous, "{address:?}");
    }
}

/// A query string, parsed with the options of each verb.
pub fn query(text: &str) {
    let Ok(query) = Query::parse(text) else { return };
    if let Ok(options) = query.list(&POD) {
        assert!(options.continue_token.is_none_or(|token| !token.is_empty()));
    }
    drop((query.watch(&POD), query.write(), query.get_freshness(), query.include_object(), query.reject_force()));
    drop(query.delete(DeleteOptions::default()));
}

/// An `Accept` header: the only error is 406.
pub fn accept_header(text: &str) {
    let Ok(value) = HeaderValue::from_str(text) else { return };
    let mut headers = HeaderMap::new();
    headers.insert(ACCEPT, value);
    if let Err(status) = negotiate::form(&headers) {
        assert_eq!(status.code, 406);
    }
}

/// A continue token, or the JSON inside one: any token that decodes survives a round trip.
pub fn continue_token(text: &str) {
    let encoded = URL_SAFE_NO_PAD.encode(text);
    for text in [text, encoded.as_str()] {
        let Ok(token) = ContinueToken::decode(text) else { continue };
        assert_eq!(ContinueToken::decode(&token.encode()), Ok(token));
    }
}

/// A message of the channel protocols of exec and attach.
pub fn channel_message(bytes: &[u8]) {
    for version in [Version::V1, Version::V4, Version::V5] {
        drop(channels::read(version, Bytes::copy_from_slice(bytes)));
    }
}
