//! Authentication and impersonation headers, which are sent with every request.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use http::{HeaderMap, HeaderName, HeaderValue};

use crate::kubeconfig::UserAuth;

/// The `Authorization` and impersonation headers.
#[derive(Clone, Default)]
pub(crate) struct CredentialHeaders(Vec<(HeaderName, HeaderValue)>);

/// A credential that is not valid in a header, such as a token with a line break.
#[derive(Debug, thiserror::Error)]
#[error(
    "cannot send the {0} header of the kubeconfig user: it contains characters that are invalid in an HTTP \
     header"
)]
pub(crate) struct InvalidHeaderError(String);

impl TryFrom<&UserAuth> for CredentialHeaders {
    type Error = InvalidHeaderError;

    fn try_from(proof: &UserAuth) -> Result<CredentialHeaders, InvalidHeaderError> {
        let token = proof.token.as_ref().map(|token| format!("Bearer {token}"));
        let login = proof.basic_auth.as_ref().map(|(name, password)| STANDARD.encode(format!("{name}:{password}")));
        let authorization = token.or(login.map(|login| format!("Basic {login}")));
        let authorization = authorization.map(|authorization| ("authorization".to_owned(), authorization));
        let headers = authorization.into_iter().chain(proof.impersonation.iter().cloned());
        headers.map(|(name, value)| header(&name, &value)).collect::<Result<_, _>>().map(CredentialHeaders)
    }
}

fn header(name: &str, value: &str) -> Result<(HeaderName, HeaderValue), InvalidHeaderError> {
    let parsed = name.parse().ok().zip(value.parse().ok());
    parsed.ok_or_else(|| InvalidHeaderError(name.to_owned()))
}

impl CredentialHeaders {
    /// Appends the headers to those of a request.
    pub(crate) fn add_to(&self, headers: &mut HeaderMap) {
        for (name, value) in &self.0 {
            headers.append(name.clone(), value.clone());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn headers_for(proof: &UserAuth) -> HeaderMap {
        let mut headers = HeaderMap::new();
        CredentialHeaders::try_from(proof).expect("valid headers").add_to(&mut headers);
        headers
    }

    #[test]
    fn sends_bearer_token_and_impersonation_headers() {
        let acting = ["shop", "till"].map(|group| ("impersonate-group".to_owned(), group.to_owned())).to_vec();
        let proof = UserAuth { token: Some("abc".to_owned()), impersonation: acting, ..UserAuth::default() };
        let headers = headers_for(&proof);
        assert_eq!(headers["authorization"], "Bearer abc");
        assert_eq!((headers.get_all("impersonate-group").iter().count(), headers.len()), (2, 3));
    }

    #[test]
    fn sends_username_and_password_as_basic_auth() {
        let proof = UserAuth { basic_auth: Some(("jane".to_owned(), "s:cret".to_owned())), ..UserAuth::default() };
        assert_eq!(headers_for(&proof)["authorization"], "Basic amFuZTpzOmNyZXQ=");
    }

    #[test]
    fn invalid_header_is_rejected_without_leaking_its_value() {
        let proof = UserAuth { token: Some("se\ncret".to_owned()), ..UserAuth::default() };
        let error = CredentialHeaders::try_from(&proof).err().expect("a line break").to_string();
        assert!(!error.contains("cret"), "{error}");
    }
}
