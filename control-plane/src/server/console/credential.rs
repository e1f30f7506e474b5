//! The credential of a request, in a form that can be stored and presented again.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::extract::Request;
use http::header::AUTHORIZATION;
use http::request::Parts;
use http::{HeaderName, HeaderValue};
use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use xebec_apiserver::authn::User;
use xebec_apiserver::authn::certificate::{ClientCertificate, KeyHash};

#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct Credential {
    certificate: Option<Certificate>,
    /// The bearer token and impersonation.
    headers: Vec<(String, String)>,
}

/// What the listener read from a verified client certificate.
#[derive(Clone, Serialize, Deserialize)]
struct Certificate {
    name: String,
    groups: Vec<String>,
    extra: BTreeMap<String, Vec<String>>,
    key: KeyHash,
    not_after: Timestamp,
    signer: Vec<u8>,
}

impl Credential {
    /// Returns `None` for an anonymous request.
    pub(super) fn of(request: &Parts) -> Option<Credential> {
        let certificate = request.extensions.get::<Arc<ClientCertificate>>().map(|verified| Certificate {
            name: verified.user.name.clone(),
            groups: verified.user.groups.clone(),
            extra: verified.user.extra.clone(),
            key: verified.key,
            not_after: verified.not_after,
            signer: verified.signer.clone(),
        });
        let mut headers = Vec::new();
        for (name, value) in &request.headers {
            if name == AUTHORIZATION || name.as_str().starts_with("impersonate-") {
                headers.push((name.to_string(), value.to_str().ok()?.to_owned()));
            }
        }
        let is_present = certificate.is_some() || request.headers.contains_key(AUTHORIZATION);
        is_present.then_some(Credential { certificate, headers })
    }

    pub(super) fn bearer(token: &str) -> Credential {
        Credential { certificate: None, headers: vec![(AUTHORIZATION.to_string(), format!("Bearer {token}"))] }
    }

    pub(super) fn add_to(&self, request: &mut Request) {
        if let Some(Certificate { name, groups, extra, key, not_after, signer }) = self.certificate.clone() {
            let user = Arc::new(User { name, uid: None, groups, extra });
            request.extensions_mut().insert(Arc::new(ClientCertificate { user, key, not_after, signer }));
        }
        for (name, value) in &self.headers {
            if let (Ok(name), Ok(value)) = (HeaderName::try_from(name), HeaderValue::try_from(value)) {
                request.headers_mut().append(name, value);
            }
        }
    }
}
