//! Who is let in by a password, and whom another service lets in.

use std::collections::BTreeSet;
use std::hash::{BuildHasher, RandomState};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use http::header::{AUTHORIZATION, CONTENT_LENGTH, SET_COOKIE, WWW_AUTHENTICATE};
use http::request::Parts;
use http::uri::PathAndQuery;
use http::{HeaderMap, HeaderName, HeaderValue, Method, Request, Response, StatusCode, Uri};
use hyper::body::Incoming;
use sha2::{Digest, Sha256};
use tokio::sync::Semaphore;
use tokio::time::timeout;

use super::client::Client;
use super::refusal::Refusal;
use super::request_target::RequestTarget;
use super::upload::Upload;
use super::{Shared, headers};
use crate::table::{Options, Protocol, RequestUrl, Route, password_fits};

/// Passwords that are compared at once. Each may take a core for seconds.
const CHECKS: usize = 2;
/// Namespaces are spread over so many queues, each of which has one comparison at a time.
const QUEUES: usize = 64;
/// For a password to be compared, while others wait too.
const PATIENCE: Duration = Duration::from_secs(10);
/// Right passwords that are remembered.
const MOST: usize = 4096;
/// Addresses of a service that are tried.
const TRIES: usize = 3;
/// What only the proxy says to the pod, and not to who lets people in.
const OF_PODS: [&str; 3] = ["x-forwarded-host", "x-forwarded-port", "x-forwarded-proto"];

/// Passwords that were right before, with the hashes that they fit. To find that out takes long on purpose, and a page has many parts.
pub(super) struct Logins {
    known: Mutex<BTreeSet<[u8; 32]>>,
    checks: Arc<Semaphore>,
    /// A flood of wrong passwords for one namespace waits here, not ahead of all others.
    queues: [Arc<Semaphore>; QUEUES],
    hasher: RandomState,
}

impl Default for Logins {
    fn default() -> Logins {
        Logins {
            known: Mutex::default(),
            checks: Arc::new(Semaphore::new(CHECKS)),
            queues: std::array::from_fn(|_| Arc::new(Semaphore::new(1))),
            hasher: RandomState::new(),
        }
    }
}

impl Logins {
    async fn is_right(&self, namespace: &str, hash: String, password: Vec<u8>) -> bool {
        let key: [u8; 32] = Sha256::digest([hash.as_bytes(), b"\0", &password].concat()).into();
        if self.known().contains(&key) {
            return true;
        }
        let queue = self.queues[self.hasher.hash_one(namespace) as usize % QUEUES].clone();
        let Ok(place) = queue.acquire_owned().await else { return false };
        let Ok(turn) = self.checks.clone().acquire_owned().await else { return false };
        let check = tokio::task::spawn_blocking(move || {
            let fits = password_fits(&hash, &password);
            drop((turn, place));
            fits
        });
        let is_right = check.await.unwrap_or_default();
        if is_right {
            let mut known = self.known();
            if known.len() >= MOST {
                known.clear();
            }
            known.insert(key);
        }
        is_right
    }

    fn known(&self) -> MutexGuard<'_, BTreeSet<[u8; 32]>> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// What an authentication says to others.
#[derive(Default)]
pub(super) struct AuthHeaders {
    /// Headers for the pod in place of the client's; absent: none of that name.
    for_pod: Vec<(HeaderName, Option<HeaderValue>)>,
    /// For the client.
    cookies: Vec<HeaderValue>,
    /// An authentication service let the request in, so the pod may trust headers.
    is_vouched_for: bool,
}

impl AuthHeaders {
    /// Tells the pod.
    pub(super) fn tell_pod(&self, headers: &mut HeaderMap) {
        if self.is_vouched_for {
            headers::drop_ambiguous(headers);
        }
        for (name, value) in &self.for_pod {
            headers.remove(name);
            if let Some(value) = value {
                headers.insert(name, value.clone());
            }
        }
    }

    /// Tells the client.
    pub(super) fn tell_client(self, headers: &mut HeaderMap) {
        for cookie in self.cookies {
            headers.append(SET_COOKIE, cookie);
        }
    }
}

/// That of a request, by a password or another service.
pub(super) struct Authentication<'a> {
    pub(super) shared: &'a Shared,
    pub(super) client: Client,
    pub(super) asked: &'a RequestTarget,
    pub(super) parts: &'a Parts,
}

impl Authentication<'_> {
    /// Asks whoever the rule names.
    pub(super) async fn admit(&self, route: &Route) -> Result<AuthHeaders, Refusal> {
        let mut auth_headers = AuthHeaders::default();
        if route.options.login.is_wanted {
            Box::pin(self.log_in(route)).await?;
            auth_headers.for_pod.push((AUTHORIZATION, None));
        }
        let Some(url) = route.options.external_auth.url(self.requested()) else { return Ok(auth_headers) };
        let answer = Box::pin(self.ask(&url, route)).await?;
        self.decide(&answer, &route.options, auth_headers)
    }

    async fn log_in(&self, route: &Route) -> Result<(), Refusal> {
        let wanted = || Refusal::Unauthorized(route.options.login.challenge());
        let table = self.shared.table.load_full();
        if !table.has_passwords(route) {
            return Err(Refusal::Closed);
        }
        let (name, password) = credentials(&self.parts.headers).ok_or_else(wanted)?;
        let hash = table.password(route, &name).ok_or_else(wanted)?;
        match timeout(PATIENCE, self.shared.logins.is_right(&route.owner.name.namespace, hash, password)).await {
            Ok(true) => Ok(()),
            Ok(false) => Err(wanted()),
            Err(_) => Err(Refusal::TooManyLogins),
        }
    }

    async fn ask(&self, url: &str, route: &Route) -> Result<Response<Incoming>, Refusal> {
        if self.shared.table.load().refuses_auth_url(route) {
            return Err(Refusal::Closed);
        }
        let options = &route.options;
        let url: Uri = url.parse().map_err(|_| Refusal::AuthFailed)?;
        let asking = self.send(&url, self.auth_request(&url, options)?, route);
        timeout(options.read_timeout, asking).await.unwrap_or(Err(Refusal::AuthFailed))
    }

    /// The request without its body, and what it is about.
    fn auth_request(&self, url: &Uri, options: &Options) -> Result<Request<Upload>, Refusal> {
        let (auth, requested) = (&options.external_auth, self.requested());
        let mut headers = self.parts.headers.clone();
        let authority = url.authority().ok_or(Refusal::AuthFailed)?;
        headers::onward(&mut headers, self.client, authority, false);
        headers::drop_ambiguous(&mut headers);
        headers.remove(CONTENT_LENGTH);
        OF_PODS.iter().for_each(|name| drop(headers.remove(*name)));
        let rest = requested.uri.path_and_query().map_or("/", PathAndQuery::as_str);
        let mut told = vec![
            ("x-original-url", format!("{}://{}{rest}", requested.scheme(), requested.authority)),
            ("x-original-method", self.parts.method.to_string()),
            ("x-auth-request-redirect", auth.redirect(requested)),
            ("x-sent-from", "nginx-ingress-controller".to_owned()),
        ];
        if auth.method.is_some() {
            told.extend([("x-original-uri", rest.to_owned()), ("x-scheme", requested.scheme().to_owned())]);
        }
        for (name, value) in told {
            headers.insert(name, HeaderValue::try_from(value).map_err(|_| Refusal::Malformed)?);
        }
        let mut request = Request::new(Upload::empty());
        *request.method_mut() = auth.method.clone().unwrap_or(Method::GET);
        *request.uri_mut() = url.path_and_query().cloned().unwrap_or_else(|| PathAndQuery::from_static("/")).into();
        *request.headers_mut() = headers;
        Ok(request)
    }

    async fn send(&self, url: &Uri, request: Request<Upload>, route: &Route) -> Result<Response<Incoming>, Refusal> {
        let is_secure = url.scheme_str() == Some("https");
        let (protocol, usual) = if is_secure { (Protocol::Https, 443) } else { (Protocol::Http, 80) };
        let host = url.host().unwrap_or_default();
        let addresses = self.shared.addresses(host, url.port_u16().unwrap_or(usual), route).await;
        for address in addresses.into_iter().take(TRIES) {
            match self.shared.connector.connect(address, protocol, Some(host), route.options.connect_timeout).await {
                Ok(mut sender) => return sender.send(request).await.map_err(|_| Refusal::AuthFailed),
                Err(error) => tracing::debug!(%address, %error, "who lets people in cannot be reached"),
            }
        }
        Err(Refusal::AuthFailed)
    }

    fn decide(
        &self,
        answer: &Response<Incoming>,
        options: &Options,
        mut auth_headers: AuthHeaders,
    ) -> Result<AuthHeaders, Refusal> {
        let auth = &options.external_auth;
        match answer.status() {
            status if status.is_success() => {
                let told = auth.response_headers.iter().map(|name| (name.clone(), answer.headers().get(name).cloned()));
                auth_headers.for_pod.extend(told);
                auth_headers.is_vouched_for = true;
                auth_headers.cookies.extend(answer.headers().get_all(SET_COOKIE).iter().cloned());
                Ok(auth_headers)
            }
            StatusCode::UNAUTHORIZED => Err(match auth.signin(self.requested()) {
                Some(place) => Refusal::Elsewhere(StatusCode::FOUND, place),
                None => Refusal::Unauthorized(answer.headers().get(WWW_AUTHENTICATE).cloned()),
            }),
            StatusCode::FORBIDDEN => Err(Refusal::Denied),
            _ => Err(Refusal::AuthFailed),
        }
    }

    fn requested(&self) -> RequestUrl<'_> {
        let (is_secure, authority) = (self.client.is_secure, &self.asked.authority);
        RequestUrl { is_secure, authority, uri: &self.parts.uri }
    }
}

/// The name and the password that a client says.
fn credentials(headers: &HeaderMap) -> Option<(String, Vec<u8>)> {
    let (scheme, encoded) = headers.get(AUTHORIZATION)?.to_str().ok()?.split_once(' ')?;
    let said = STANDARD.decode(encoded.trim()).ok().filter(|_| scheme.eq_ignore_ascii_case("basic"))?;
    let end = said.iter().position(|byte| *byte == b':')?;
    Some((String::from_utf8(said[..end].to_vec()).ok()?, said[end + 1..].to_vec()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_password_may_have_colons() {
        let said = |value: &str| {
            let headers = [(AUTHORIZATION, value.parse().unwrap())].into_iter().collect();
            credentials(&headers)
        };
        let encoded = STANDARD.encode("jane:a:b");
        assert_eq!(said(&format!("basic {encoded}")), Some(("jane".to_owned(), b"a:b".to_vec())));
        for other in [format!("Bearer {encoded}"), encoded, format!("Basic {}", STANDARD.encode("jane"))] {
            assert_eq!(said(&other), None, "{other}");
        }
    }

    #[tokio::test]
    async fn a_right_password_is_remembered_for_its_hash() {
        let logins = Logins::default();
        let hash = "{SHA}5en6G6MezRroT3XKqkdPOmY/BfQ=";
        let check = async |hash: &str, password: &str| logins.is_right("shop", hash.to_owned(), password.into()).await;
        assert!(check(hash, "secret").await && check(hash, "secret").await);
        assert!(!check(hash, "other").await && !check("{SHA}other", "secret").await);
        assert_eq!(logins.known().len(), 1);
    }
}
