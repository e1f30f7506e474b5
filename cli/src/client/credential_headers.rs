//! Who asks, where a certificate does not say it: headers that go with every request.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use http::{HeaderMap, HeaderName, HeaderValue};

use crate::kubeconfig::Proof;

/// `Authorization`, and the headers of impersonation.
#[derive(Clone, Default)]
pub(crate) struct CredentialHeaders(Vec<(HeaderName, HeaderValue)>);

/// A token or name with a line break in it, say.
#[derive(Debug, thiserror::Error)]
#[error("the {0} of the kubeconfig's user cannot be sent: it holds characters that no header may have")]
pub(crate) struct NoHeader(String);

impl TryFrom<&Proof> for CredentialHeaders {
    type Error = NoHeader;

    fn try_from(proof: &Proof) -> Result<CredentialHeaders, NoHeader> {
        let token = proof.token.as_ref().map(|token| format!("Bearer {token}"));
        let login = proof.login.as_ref().map(|(name, password)| STANDARD.encode(format!("{name}:{password}")));
        let own = token.or(login.map(|login| format!("Basic {login}")));
        let own = own.map(|own| ("authorization".to_owned(), own));
        let headers = own.into_iter().chain(proof.acting.iter().cloned());
        headers.map(|(name, value)| header(&name, &value)).collect::<Result<_, _>>().map(CredentialHeaders)
    }
}

fn header(name: &str, value: &str) -> Result<(HeaderName, HeaderValue), NoHeader> {
    let parsed = name.parse().ok().zip(value.parse().ok());
    parsed.ok_or_else(|| NoHeader(name.to_owned()))
}

impl CredentialHeaders {
    /// Adds them to a request's.
    pub(crate) fn add_to(&self, headers: &mut HeaderMap) {
        for (name, value) in &self.0 {
            headers.append(name.clone(), value.clone());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sent(proof: &Proof) -> HeaderMap {
        let mut headers = HeaderMap::new();
        CredentialHeaders::try_from(proof).expect("good headers").add_to(&mut headers);
        headers
    }

    #[test]
    fn a_request_says_who_asks_and_as_whom() {
        let acting = ["shop", "till"].map(|group| ("impersonate-group".to_owned(), group.to_owned())).to_vec();
        let proof = Proof { token: Some("abc".to_owned()), acting, ..Proof::default() };
        let headers = sent(&proof);
        assert_eq!(headers["authorization"], "Bearer abc");
        assert_eq!((headers.get_all("impersonate-group").iter().count(), headers.len()), (2, 3));
    }

    #[test]
    fn a_password_goes_with_its_name() {
        let proof = Proof { login: Some(("jane".to_owned(), "s:cret".to_owned())), ..Proof::default() };
        assert_eq!(sent(&proof)["authorization"], "Basic amFuZTpzOmNyZXQ=");
    }

    #[test]
    fn what_is_no_header_is_refused_and_not_shown() {
        let proof = Proof { token: Some("se\ncret".to_owned()), ..Proof::default() };
        let refused = CredentialHeaders::try_from(&proof).err().expect("a line break").to_string();
        assert!(!refused.contains("cret"), "{refused}");
    }
}
