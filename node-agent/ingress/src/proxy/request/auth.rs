//! Basic authentication and external authentication (`auth-url`).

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

use super::headers;
use super::rejection::Rejection;
use super::upload::Upload;
use crate::proxy::Shared;
use crate::proxy::frontend::client::Client;
use crate::table::{Options, Protocol, Route, Variables, password_fits};

/// The number of concurrent password checks. Each may occupy a core for seconds.
const MAX_CONCURRENT_CHECKS: usize = 2;
/// Namespaces are hashed to this many queues, each of which runs one check at a time.
const QUEUE_COUNT: usize = 64;
/// The timeout for a password check, including its time in the queue.
const PASSWORD_CHECK_TIMEOUT: Duration = Duration::from_secs(10);
/// The maximum number of cached successful checks.
const MAX_CACHED_PASSWORDS: usize = 4096;
/// The maximum number of addresses of an authentication service to try.
const MAX_ADDRESSES_TRIED: usize = 3;
/// Headers that the proxy sends to pods but not to the authentication service.
const POD_ONLY_HEADERS: [&str; 3] = ["x-forwarded-host", "x-forwarded-port", "x-forwarded-proto"];

/// Verifies passwords and caches the password and hash pairs that matched. Verification is slow by design, and one page
/// causes many requests.
pub(in crate::proxy) struct PasswordVerifier {
    cache: Mutex<BTreeSet<[u8; 32]>>,
    checks: Arc<Semaphore>,
    /// A flood of wrong passwords for one namespace waits in its own queue instead of delaying all others.
    queues: [Arc<Semaphore>; QUEUE_COUNT],
    hasher: RandomState,
}

impl Default for PasswordVerifier {
    fn default() -> PasswordVerifier {
        PasswordVerifier {
            cache: Mutex::default(),
            checks: Arc::new(Semaphore::new(MAX_CONCURRENT_CHECKS)),
            queues: std::array::from_fn(|_| Arc::new(Semaphore::new(1))),
            hasher: RandomState::new(),
        }
    }
}

impl PasswordVerifier {
    async fn verify(&self, namespace: &str, hash: String, password: Vec<u8>) -> bool {
        let key: [u8; 32] = Sha256::digest([hash.as_bytes(), b"\0", &password].concat()).into();
        if self.cache().contains(&key) {
            return true;
        }
        let queue = self.queues[self.hasher.hash_one(namespace) as usize % QUEUE_COUNT].clone();
        let Ok(queue_permit) = queue.acquire_owned().await else { return false };
        let Ok(check_permit) = self.checks.clone().acquire_owned().await else { return false };
        let check = tokio::task::spawn_blocking(move || {
            let is_match = password_fits(&hash, &password);
            drop((check_permit, queue_permit));
            is_match
        });
        let is_valid = check.await.unwrap_or_default();
        if is_valid {
            let mut cache = self.cache();
            if cache.len() >= MAX_CACHED_PASSWORDS {
                cache.clear();
            }
            cache.insert(key);
        }
        is_valid
    }

    /// Keeps all checks from starting until the result is dropped.
    #[cfg(test)]
    pub(in crate::proxy) fn pause(&self) -> impl Drop {
        self.checks.try_acquire_many(MAX_CONCURRENT_CHECKS as u32).unwrap()
    }

    fn cache(&self) -> MutexGuard<'_, BTreeSet<[u8; 32]>> {
        self.cache.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The headers that authentication adds to the request and to the response.
#[derive(Default)]
pub(in crate::proxy) struct AuthHeaders {
    /// Replace the client's headers in the request to the pod. `None` removes the header.
    for_pod: Vec<(HeaderName, Option<HeaderValue>)>,
    /// `Set-Cookie` values for the client.
    cookies: Vec<HeaderValue>,
    /// An authentication service allowed the request, so the pod may rely on its headers.
    is_externally_authenticated: bool,
}

impl AuthHeaders {
    pub(in crate::proxy) fn apply_to_request(&self, headers: &mut HeaderMap) {
        if self.is_externally_authenticated {
            headers::drop_ambiguous(headers);
        }
        for (name, value) in &self.for_pod {
            headers.remove(name);
            if let Some(value) = value {
                headers.insert(name, value.clone());
            }
        }
    }

    pub(in crate::proxy) fn apply_to_response(self, headers: &mut HeaderMap) {
        for cookie in self.cookies {
            headers.append(SET_COOKIE, cookie);
        }
    }
}

/// Authenticates one request, by password or through an external service.
pub(in crate::proxy) struct Authentication<'a> {
    pub(in crate::proxy) shared: &'a Shared,
    pub(in crate::proxy) client: Client,
    pub(in crate::proxy) variables: Variables<'a>,
    pub(in crate::proxy) parts: &'a Parts,
}

impl Authentication<'_> {
    /// Performs the authentication that the route requires.
    pub(in crate::proxy) async fn admit(&self, route: &Route) -> Result<AuthHeaders, Rejection> {
        let mut auth_headers = AuthHeaders::default();
        if route.options.login.is_wanted {
            Box::pin(self.check_basic_auth(route)).await?;
            auth_headers.for_pod.push((AUTHORIZATION, None));
        }
        let Some(url) = route.options.external_auth.url_with(self.variables) else { return Ok(auth_headers) };
        let response = Box::pin(self.call_auth_service(&url, route)).await?;
        self.decide(&response, &route.options, auth_headers)
    }

    async fn check_basic_auth(&self, route: &Route) -> Result<(), Rejection> {
        let unauthorized = || Rejection::Unauthorized(route.options.login.challenge());
        let table = self.shared.table.load_full();
        if !table.has_passwords(route) {
            return Err(Rejection::FailedClosed);
        }
        let (name, mut password) = credentials(&self.parts.headers).ok_or_else(unauthorized)?;
        let hash = table.password(route, &name);
        let is_known = hash.is_some();
        // A quick rejection would reveal that the user does not exist. So would a cache hit with another user's password.
        if !is_known {
            rand::fill(password.as_mut_slice());
        }
        let hash = hash.or_else(|| table.decoy_password(route, &name)).ok_or_else(unauthorized)?;
        match timeout(PASSWORD_CHECK_TIMEOUT, self.shared.logins.verify(&route.owner.name.namespace, hash, password))
            .await
        {
            Ok(true) if is_known => Ok(()),
            Ok(_) => Err(unauthorized()),
            Err(_) => Err(Rejection::TooManyLogins),
        }
    }

    async fn call_auth_service(&self, url: &str, route: &Route) -> Result<Response<Incoming>, Rejection> {
        if self.shared.table.load().forbids_auth_url(route) {
            return Err(Rejection::FailedClosed);
        }
        let options = &route.options;
        let url: Uri = url.parse().map_err(|_| Rejection::AuthFailed)?;
        let sending = self.send(&url, self.auth_request(&url, options)?, route);
        timeout(options.read_timeout, sending).await.unwrap_or(Err(Rejection::AuthFailed))
    }

    /// Builds the subrequest: the original request without its body, plus headers that describe it.
    fn auth_request(&self, url: &Uri, options: &Options) -> Result<Request<Upload>, Rejection> {
        let (auth, requested) = (&options.external_auth, self.variables.url);
        let mut headers = self.parts.headers.clone();
        let authority = url.authority().ok_or(Rejection::AuthFailed)?;
        headers::prepare_request(&mut headers, self.client, authority, false);
        headers::drop_ambiguous(&mut headers);
        headers.remove(CONTENT_LENGTH);
        POD_ONLY_HEADERS.iter().for_each(|name| drop(headers.remove(*name)));
        let path_and_query = requested.uri.path_and_query().map_or("/", PathAndQuery::as_str);
        let mut extra_headers = vec![
            ("x-original-url", format!("{}://{}{path_and_query}", requested.scheme(), requested.authority)),
            ("x-original-method", self.parts.method.to_string()),
            ("x-auth-request-redirect", auth.redirect_with(self.variables)),
            ("x-sent-from", "nginx-ingress-controller".to_owned()),
        ];
        if auth.method.is_some() {
            extra_headers
                .extend([("x-original-uri", path_and_query.to_owned()), ("x-scheme", requested.scheme().to_owned())]);
        }
        for (name, value) in extra_headers {
            headers.insert(name, HeaderValue::try_from(value).map_err(|_| Rejection::Malformed)?);
        }
        let mut request = Request::new(Upload::empty());
        *request.method_mut() = auth.method.clone().unwrap_or(Method::GET);
        *request.uri_mut() = url.path_and_query().cloned().unwrap_or_else(|| PathAndQuery::from_static("/")).into();
        *request.headers_mut() = headers;
        Ok(request)
    }

    async fn send(&self, url: &Uri, request: Request<Upload>, route: &Route) -> Result<Response<Incoming>, Rejection> {
        let is_secure = url.scheme_str() == Some("https");
        let (protocol, default_port) = if is_secure { (Protocol::Https, 443) } else { (Protocol::Http, 80) };
        let host = url.host().unwrap_or_default();
        let addresses = self.shared.addresses(host, url.port_u16().unwrap_or(default_port), route).await;
        for address in addresses.into_iter().take(MAX_ADDRESSES_TRIED) {
            match self.shared.connector.connect(address, protocol, Some(host), route.options.connect_timeout).await {
                Ok(mut sender) => return sender.send(request).await.map_err(|_| Rejection::AuthFailed),
                Err(error) => tracing::debug!(%address, %error, "failed to connect to the authentication service"),
            }
        }
        Err(Rejection::AuthFailed)
    }

    fn decide(
        &self,
        response: &Response<Incoming>,
        options: &Options,
        mut auth_headers: AuthHeaders,
    ) -> Result<AuthHeaders, Rejection> {
        let auth = &options.external_auth;
        match response.status() {
            status if status.is_success() => {
                let extra_headers =
                    auth.response_headers.iter().map(|name| (name.clone(), response.headers().get(name).cloned()));
                auth_headers.for_pod.extend(extra_headers);
                auth_headers.is_externally_authenticated = true;
                auth_headers.cookies.extend(response.headers().get_all(SET_COOKIE).iter().cloned());
                Ok(auth_headers)
            }
            StatusCode::UNAUTHORIZED => Err(match auth.signin_with(self.variables) {
                Some(location) => {
                    Rejection::SignIn(location, response.headers().get_all(SET_COOKIE).iter().cloned().collect())
                }
                None => Rejection::Unauthorized(response.headers().get(WWW_AUTHENTICATE).cloned()),
            }),
            StatusCode::FORBIDDEN => Err(Rejection::Denied),
            _ => Err(Rejection::AuthFailed),
        }
    }
}

/// Parses the user name and password of a Basic `Authorization` header.
fn credentials(headers: &HeaderMap) -> Option<(String, Vec<u8>)> {
    let (scheme, encoded) = headers.get(AUTHORIZATION)?.to_str().ok()?.split_once(' ')?;
    let decoded = STANDARD.decode(encoded.trim()).ok().filter(|_| scheme.eq_ignore_ascii_case("basic"))?;
    let end = decoded.iter().position(|byte| *byte == b':')?;
    Some((String::from_utf8(decoded[..end].to_vec()).ok()?, decoded[end + 1..].to_vec()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_password_may_have_colons() {
        let parse = |value: &str| {
            let headers = [(AUTHORIZATION, value.parse().unwrap())].into_iter().collect();
            credentials(&headers)
        };
        let encoded = STANDARD.encode("jane:a:b");
        assert_eq!(parse(&format!("basic {encoded}")), Some(("jane".to_owned(), b"a:b".to_vec())));
        for other in [format!("Bearer {encoded}"), encoded, format!("Basic {}", STANDARD.encode("jane"))] {
            assert_eq!(parse(&other), None, "{other}");
        }
    }

    #[tokio::test]
    async fn correct_password_is_cached_per_hash() {
        let verifier = PasswordVerifier::default();
        let hash = "{SHA}5en6G6MezRroT3XKqkdPOmY/BfQ=";
        let check = async |hash: &str, password: &str| verifier.verify("shop", hash.to_owned(), password.into()).await;
        assert!(check(hash, "secret").await && check(hash, "secret").await);
        assert!(!check(hash, "other").await && !check("{SHA}other", "secret").await);
        assert_eq!(verifier.cache().len(), 1);
    }
}
