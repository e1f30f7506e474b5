//! Front-proxy headers, which pass the caller's identity to an extension API server.
//!
//! The server trusts these headers because of the proxy's client certificate. The ConfigMap
//! `kube-system/extension-apiserver-authentication` specifies which certificates it accepts.

use http::{HeaderMap, HeaderName, HeaderValue};
use serde_json::{Value, json};
use xebec_proto::percent::encode;

use crate::authn::User;

/// The identity of a master towards aggregated API servers, which trust the user information that it forwards.
pub const FRONT_PROXY: &str = "front-proxy-client";

/// The prefix of all identity headers.
pub const PREFIX: &str = "x-remote-";
const USER: HeaderName = HeaderName::from_static("x-remote-user");
const UID: HeaderName = HeaderName::from_static("x-remote-uid");
const GROUP: HeaderName = HeaderName::from_static("x-remote-group");
const EXTRA: &str = "x-remote-extra-";

/// Builds the identity headers for `user`. Values that are not valid in a header are omitted.
pub fn headers(user: &User) -> HeaderMap {
    let mut headers = HeaderMap::new();
    let mut append = |name: &HeaderName, text: &str| {
        if let Ok(value) = HeaderValue::from_bytes(text.as_bytes()) {
            headers.append(name.clone(), value);
        }
    };
    append(&USER, &user.name);
    user.uid.iter().for_each(|uid| append(&UID, uid));
    user.groups.iter().for_each(|group| append(&GROUP, group));
    for (key, values) in &user.extra {
        let Ok(name) = HeaderName::try_from(format!("{EXTRA}{}", encode(key))) else { continue };
        values.iter().for_each(|value| append(&name, value));
    }
    headers
}

/// Builds the ConfigMap from which extension API servers read the client CA (`client_ca`) and the front-proxy CA
/// (`proxy_ca`), both in PEM.
pub fn config_map(client_ca: &str, proxy_ca: &str) -> Value {
    let list = |item: &str| json!([item]).to_string();
    json!({
        "apiVersion": "v1", "kind": "ConfigMap",
        "metadata": {"name": "extension-apiserver-authentication", "namespace": "kube-system"},
        "data": {
            "client-ca-file": client_ca,
            "requestheader-client-ca-file": proxy_ca,
            "requestheader-allowed-names": list(FRONT_PROXY),
            "requestheader-username-headers": list("X-Remote-User"),
            "requestheader-uid-headers": list("X-Remote-Uid"),
            "requestheader-group-headers": list("X-Remote-Group"),
            "requestheader-extra-headers-prefix": list("X-Remote-Extra-"),
        },
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn headers_carry_name_uid_groups_and_extra() {
        let mut user = User::new("jane", ["dev".to_owned()]);
        user.uid = Some("u1".to_owned());
        user.extra.insert("authentication.kubernetes.io/pod-name".to_owned(), vec!["a".to_owned(), "b".to_owned()]);
        let sent = headers(&user);
        let header_values =
            |name: &str| sent.get_all(name).iter().map(|v| v.to_str().unwrap().to_owned()).collect::<Vec<_>>();
        assert_eq!(header_values("x-remote-user"), ["jane"]);
        assert_eq!(header_values("x-remote-uid"), ["u1"]);
        assert_eq!(header_values("x-remote-group"), ["dev", "system:authenticated"]);
        assert_eq!(header_values("x-remote-extra-authentication.kubernetes.io%2fpod-name"), ["a", "b"]);
    }

    #[test]
    fn user_name_cannot_inject_headers() {
        let sent = headers(&User::new("jane\r\nx-remote-group: system:masters", []));
        assert_eq!(sent.get(USER), None);
        assert_eq!(sent.get_all(GROUP).iter().collect::<Vec<_>>(), ["system:authenticated"]);
    }
}
