//! Authenticates requests, by the front proxy's request headers or by a TokenReview.

use std::collections::BTreeMap;

use anyhow::{Context, Result};
use serde_json::{Value, json};

use crate::api_client::ApiClient;
use crate::request::Request;

const AUTH_CONFIG_MAP: &str = "/api/v1/namespaces/kube-system/configmaps/extension-apiserver-authentication";
const TOKEN_REVIEWS: &str = "/apis/authentication.k8s.io/v1/tokenreviews";

/// A user, as identified in TokenReviews and SubjectAccessReviews.
#[derive(Debug, Default, PartialEq)]
pub(crate) struct User {
    pub(crate) name: String,
    pub(crate) uid: String,
    pub(crate) groups: Vec<String>,
    pub(crate) extra: BTreeMap<String, Vec<String>>,
}

/// The request header authentication settings that the control plane publishes.
pub(crate) struct Authenticator {
    proxy_ca: String,
    /// The allowed common names of front proxy certificates.
    allowed_names: Vec<String>,
    user_headers: Vec<String>,
    uid_headers: Vec<String>,
    group_headers: Vec<String>,
    extra_prefixes: Vec<String>,
}

impl Authenticator {
    /// Reads the settings from the `extension-apiserver-authentication` ConfigMap.
    pub(crate) fn read(masters: &ApiClient) -> Result<Authenticator> {
        Authenticator::from_config_data(&masters.get(AUTH_CONFIG_MAP)?["data"])
    }

    fn from_config_data(data: &Value) -> Result<Authenticator> {
        let text = |key: &str| data[key].as_str().with_context(|| format!("{AUTH_CONFIG_MAP} has no {key}"));
        let list = |key: &str| serde_json::from_str::<Vec<String>>(text(key)?).with_context(|| key.to_owned());
        let names =
            |key: &str| Ok::<_, anyhow::Error>(list(key)?.iter().map(|name| name.to_ascii_lowercase()).collect());
        Ok(Authenticator {
            proxy_ca: text("requestheader-client-ca-file")?.to_owned(),
            allowed_names: list("requestheader-allowed-names")?,
            user_headers: names("requestheader-username-headers")?,
            uid_headers: names("requestheader-uid-headers")?,
            group_headers: names("requestheader-group-headers")?,
            extra_prefixes: names("requestheader-extra-headers-prefix")?,
        })
    }

    /// Returns the front proxy CA in PEM format.
    pub(crate) fn proxy_ca(&self) -> &str {
        &self.proxy_ca
    }

    /// Returns the user who sent the request, or `None` if it is unauthenticated.
    pub(crate) fn user(&self, masters: &ApiClient, request: &Request) -> Result<Option<User>> {
        let client_name = request.certificate.as_deref().and_then(common_name);
        if client_name.is_some_and(|name| self.allowed_names.contains(&name)) {
            return Ok(self.user_from_headers(request));
        }
        match request.header_values("authorization").find_map(|value| value.strip_prefix("Bearer ")) {
            Some(token) => review_token(masters, token),
            None => Ok(None),
        }
    }

    /// Returns the user in the front proxy's headers.
    fn user_from_headers(&self, request: &Request) -> Option<User> {
        let all_values = |names: &[String]| -> Vec<String> {
            names.iter().flat_map(|name| request.header_values(name)).map(str::to_owned).collect()
        };
        let first = |names: &[String]| all_values(names).into_iter().next();
        let mut extra: BTreeMap<String, Vec<String>> = BTreeMap::new();
        for (key, value) in self.extra_prefixes.iter().flat_map(|prefix| request.headers_with_prefix(prefix)) {
            extra.entry(percent_decode(key)).or_default().push(value.to_owned());
        }
        let name = first(&self.user_headers)?;
        Some(User {
            name,
            uid: first(&self.uid_headers).unwrap_or_default(),
            groups: all_values(&self.group_headers),
            extra,
        })
    }
}

/// Returns the common name of the certificate's subject.
fn common_name(certificate: &[u8]) -> Option<String> {
    let (_, certificate) = x509_parser::parse_x509_certificate(certificate).ok()?;
    certificate.subject().iter_common_name().next()?.as_str().ok().map(str::to_owned)
}

/// Decodes percent escapes such as `%2f`.
fn percent_decode(text: &str) -> String {
    let mut parts = text.split('%');
    let mut out = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let byte = part.get(..2).and_then(|digits| u8::from_str_radix(digits, 16).ok());
        match byte {
            Some(byte) => {
                out.push(char::from(byte));
                out.push_str(&part[2..]);
            }
            None => out.extend(["%", part]),
        }
    }
    out
}

fn review_token(masters: &ApiClient, token: &str) -> Result<Option<User>> {
    let review = json!({"apiVersion": "authentication.k8s.io/v1", "kind": "TokenReview", "spec": {"token": token}});
    let status = &masters.review(TOKEN_REVIEWS, &review)?["status"];
    if status["authenticated"] != true {
        return Ok(None);
    }
    let (user, text) = (&status["user"], |value: &Value| value.as_str().unwrap_or_default().to_owned());
    let list = |value: &Value| -> Vec<String> { value.as_array().into_iter().flatten().map(text).collect() };
    let extra = user["extra"].as_object().into_iter().flatten().map(|(key, values)| (key.clone(), list(values)));
    Ok(Some(User {
        name: text(&user["username"]),
        uid: text(&user["uid"]),
        groups: list(&user["groups"]),
        extra: extra.collect(),
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn request_headers_identify_the_user() {
        let data = json!({
            "requestheader-client-ca-file": "", "requestheader-allowed-names": "[\"front\"]",
            "requestheader-username-headers": "[\"X-Remote-User\"]", "requestheader-uid-headers": "[\"X-Remote-Uid\"]",
            "requestheader-group-headers": "[\"X-Remote-Group\"]",
            "requestheader-extra-headers-prefix": "[\"X-Remote-Extra-\"]",
        });
        let authenticator = Authenticator::from_config_data(&data).unwrap();
        let head = "GET / HTTP/1.1\r\nx-remote-user: jane\r\nx-remote-group: a\r\nx-remote-group: b\r\nx-remote-extra-x%2fy: z\r\n\r\n";
        let user = authenticator.user_from_headers(&Request::read(&mut head.as_bytes()).unwrap());
        let extra = BTreeMap::from([("x/y".to_owned(), vec!["z".to_owned()])]);
        let groups = vec!["a".to_owned(), "b".to_owned()];
        assert_eq!(user, Some(User { name: "jane".to_owned(), uid: String::new(), groups, extra }));
    }
}
