//! Cookie-based session affinity (`affinity: cookie` and `session-cookie-…`).
//!
//! The cookie identifies the pod by a hash of its address, so it works with the proxy on every node and across
//! restarts. A pod keeps its clients as long as it is an endpoint, as with `affinity-mode: persistent`; sessions are
//! never rebalanced to new pods.
//!
//! Several Services may share one cookie, so it is a list of such hashes, newest last. A Service that is not in the list
//! picks its pod by the first entry, which never changes. Concurrent requests thus agree on the pod, even if the browser
//! keeps only one of their cookies.

use std::net::SocketAddr;

use http::HeaderValue;
use http::request::Parts;
use sha2::{Digest, Sha256};
use xebec_proto::token::hex;

use super::canary::cookies;
use crate::table::values::{ValueError, boolean};

/// The maximum number of entries in a cookie.
const MAX_PODS: usize = 16;
const ID_BYTES: usize = 8;

/// Session affinity settings.
#[derive(Clone, Debug, PartialEq)]
pub struct Affinity {
    pub(in crate::table) is_enabled: bool,
    name: String,
    path: Option<String>,
    domain: Option<String>,
    same_site: Option<&'static str>,
    max_age: Option<u64>,
    /// Whether the cookie is `Secure`. If unset, it is when the client uses TLS.
    is_secure: Option<bool>,
    changes_on_failure: bool,
    /// Set on a canary by `affinity-canary-behavior: legacy`: affinity does not affect the choice between primary and
    /// canary.
    pub(in crate::table) is_legacy_canary: bool,
}

impl Default for Affinity {
    fn default() -> Affinity {
        Affinity {
            is_enabled: false,
            name: "INGRESSCOOKIE".to_owned(),
            path: None,
            domain: None,
            same_site: None,
            max_age: None,
            is_secure: None,
            changes_on_failure: false,
            is_legacy_canary: false,
        }
    }
}

impl Affinity {
    pub(super) fn set(&mut self, name: &str, value: &str) -> Result<(), ValueError> {
        match name {
            "affinity" if value == "cookie" => self.is_enabled = true,
            "affinity" => return Err(ValueError::Expected("cookie")),
            "affinity-mode" if ["balanced", "persistent"].contains(&value) => {}
            "affinity-mode" => return Err(ValueError::Expected("balanced or persistent")),
            "affinity-canary-behavior" => self.is_legacy_canary = value == "legacy",
            "session-cookie-name" => self.name = cookie_token(value)?,
            "session-cookie-path" => self.path = Some(cookie_token(value)?),
            "session-cookie-domain" => self.domain = Some(cookie_token(value)?),
            "session-cookie-samesite" => {
                let known = ["None", "Lax", "Strict"].into_iter().find(|known| known.eq_ignore_ascii_case(value));
                self.same_site = Some(known.ok_or(ValueError::Expected("None, Lax or Strict"))?);
            }
            // All browsers support `Max-Age`, which is equivalent to `Expires`.
            "session-cookie-max-age" | "session-cookie-expires" => {
                self.max_age = Some(value.parse().map_err(|_| ValueError::Expected("a number of seconds"))?);
            }
            "session-cookie-secure" => self.is_secure = Some(boolean(value)?),
            "session-cookie-change-on-failure" => self.changes_on_failure = boolean(value)?,
            _ => return Err(ValueError::Unknown),
        }
        Ok(())
    }

    /// Returns the pod named by the request's cookie, if it is in `endpoints`.
    pub fn find(&self, request: &Parts, endpoints: &[SocketAddr]) -> Option<SocketAddr> {
        let ids: Vec<String> = self.sessions(request).take(MAX_PODS).flat_map(|ids| ids.into_iter().rev()).collect();
        if ids.is_empty() {
            return None;
        }
        let rank = |endpoint: &SocketAddr| {
            let wanted = pod_id(*endpoint);
            Some((ids.iter().position(|id| *id == wanted)?, *endpoint))
        };
        endpoints.iter().filter_map(rank).min().map(|(_, endpoint)| endpoint)
    }

    /// Returns the entries of each cookie. A value in another format, such as that of ingress-nginx, becomes one entry.
    pub(in crate::table) fn sessions(&self, request: &Parts) -> impl Iterator<Item = Vec<String>> {
        let values = self.is_enabled.then(|| cookies(request, &self.name)).into_iter().flatten();
        values.filter(|value| !value.is_empty()).map(|value| {
            let ids: Vec<String> =
                String::from_utf8_lossy(value).split('.').take(MAX_PODS).map(str::to_owned).collect();
            let is_id = |id: &String| id.len() == 2 * ID_BYTES && id.bytes().all(|byte| byte.is_ascii_hexdigit());
            if ids.iter().all(is_id) { ids } else { vec![id_of(value)] }
        })
    }

    /// Returns the `Set-Cookie` value, if one is needed, after `pod` responded to a client pinned to `pinned`. The
    /// cookie's path defaults to the rule's path.
    pub fn set_cookie(
        &self,
        pinned: Option<SocketAddr>,
        pod: SocketAddr,
        path: &str,
        is_secure: bool,
    ) -> Option<HeaderValue> {
        self.extend_cookie(Vec::new(), pinned, pod, path, is_secure)
    }

    /// Like [`Affinity::set_cookie`], but keeps the entries that the client's cookie has for other Services.
    pub(in crate::table) fn extend_cookie(
        &self,
        mut ids: Vec<String>,
        pinned: Option<SocketAddr>,
        pod: SocketAddr,
        path: &str,
        is_secure: bool,
    ) -> Option<HeaderValue> {
        let is_new = pinned.is_none_or(|pinned| pinned != pod && self.changes_on_failure);
        if !self.is_enabled || !is_new {
            return None;
        }
        if ids.len() >= MAX_PODS {
            ids.remove(1);
        }
        ids.push(pod_id(pod));
        let path = self.path.as_deref().unwrap_or(path);
        let mut cookie = format!("{}={}; Path={path}; HttpOnly", self.name, ids.join("."));
        let extra = [
            self.domain.as_ref().map(|domain| format!("; Domain={domain}")),
            self.max_age.map(|age| format!("; Max-Age={age}")),
            self.same_site.map(|same_site| format!("; SameSite={same_site}")),
            self.is_secure.unwrap_or(is_secure).then(|| "; Secure".to_owned()),
        ];
        cookie.extend(extra.into_iter().flatten());
        HeaderValue::try_from(cookie).ok()
    }
}

/// Returns the cookie value that identifies a pod.
fn pod_id(pod: SocketAddr) -> String {
    id_of(pod.to_string().as_bytes())
}

fn id_of(bytes: &[u8]) -> String {
    hex(&Sha256::digest(bytes)[..ID_BYTES])
}

/// Validates a cookie name or attribute value.
fn cookie_token(value: &str) -> Result<String, ValueError> {
    let is_valid = !value.is_empty() && value.bytes().all(|byte| byte.is_ascii_graphic() && !b";,=\"".contains(&byte));
    is_valid.then(|| value.to_owned()).ok_or(ValueError::Expected("a string without spaces, commas or semicolons"))
}

#[cfg(test)]
mod tests {
    use http::Request;

    use super::*;

    fn affinity(annotations: &[(&str, &str)]) -> Affinity {
        let mut affinity = Affinity::default();
        annotations.iter().for_each(|(name, value)| assert_eq!(affinity.set(name, value), Ok(()), "{name}"));
        affinity
    }

    #[test]
    fn cookie_selects_the_pod() {
        let pods: [SocketAddr; 2] = [([10, 0, 0, 1], 80).into(), ([10, 0, 0, 2], 80).into()];
        let affinity = affinity(&[("affinity", "cookie"), ("session-cookie-name", "route")]);
        let cookie = affinity.set_cookie(None, pods[1], "/", false).unwrap();
        let cookie = cookie.to_str().unwrap().split_once(';').unwrap().0.to_owned();
        let (request, ()) = Request::get("/").header("cookie", format!("a=b; {cookie}")).body(()).unwrap().into_parts();
        assert_eq!(affinity.find(&request, &pods), Some(pods[1]));
        assert_eq!(affinity.find(&request, &pods[..1]), None);
        assert_eq!(Affinity { is_enabled: false, ..affinity }.find(&request, &pods), None);
    }

    #[test]
    fn cookie_attributes_follow_the_annotations() {
        let pod: SocketAddr = ([10, 0, 0, 1], 80).into();
        let attributes = |extra: &[(&str, &str)], is_secure: bool| {
            let affinity = affinity(&[&[("affinity", "cookie")][..], extra].concat());
            let cookie = affinity.set_cookie(None, pod, "/shop", is_secure).unwrap();
            cookie.to_str().unwrap().split_once("; ").unwrap().1.to_owned()
        };
        assert_eq!(attributes(&[], false), "Path=/shop; HttpOnly");
        assert_eq!(attributes(&[], true), "Path=/shop; HttpOnly; Secure");
        let extra = [
            ("session-cookie-path", "/"),
            ("session-cookie-domain", "a.example"),
            ("session-cookie-max-age", "60"),
            ("session-cookie-samesite", "none"),
            ("session-cookie-secure", "true"),
        ];
        assert_eq!(attributes(&extra, false), "Path=/; HttpOnly; Domain=a.example; Max-Age=60; SameSite=None; Secure");
    }

    #[test]
    fn cookie_is_set_only_for_unpinned_clients_or_on_failure() {
        let [pod, other]: [SocketAddr; 2] = [([10, 0, 0, 1], 80).into(), ([10, 0, 0, 2], 80).into()];
        let sets_cookie = |affinity: &Affinity, pinned| affinity.set_cookie(pinned, pod, "/", false).is_some();
        let default = affinity(&[("affinity", "cookie")]);
        assert_eq!([None, Some(pod), Some(other)].map(|pinned| sets_cookie(&default, pinned)), [true, false, false]);
        let changing = affinity(&[("affinity", "cookie"), ("session-cookie-change-on-failure", "true")]);
        assert!(sets_cookie(&changing, Some(other)));
        assert!(!sets_cookie(&Affinity::default(), None));
    }
}
