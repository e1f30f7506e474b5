//! Gets ID tokens from a provider, for `xebec login` and the console. Only the API server verifies them.

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use jiff::{SignedDuration, Timestamp};
use oauth2::basic::{
    BasicErrorResponse, BasicRevocationErrorResponse, BasicTokenIntrospectionResponse, BasicTokenType,
};
use oauth2::{
    AsyncHttpClient, AuthType, AuthUrl, AuthorizationCode, ClientId, ClientSecret, CsrfToken, DeviceAuthorizationUrl,
    EndpointSet, ErrorResponse, ExtraTokenFields, HttpRequest, HttpResponse, PkceCodeChallenge, PkceCodeVerifier,
    RedirectUrl, RefreshToken, RequestTokenError, RevocationUrl, Scope, StandardDeviceAuthorizationResponse,
    StandardRevocableToken, StandardTokenResponse, TokenResponse, TokenUrl,
};
use reqwest::Url;
use serde::{Deserialize, Serialize};

use super::provider::{Discovery, Provider, ProviderError};
use super::token::UnverifiedToken;

/// Requested by default, if the provider lists them.
const USUAL_SCOPES: [&str; 4] = ["email", "profile", "groups", OFFLINE_ACCESS];
const OFFLINE_ACCESS: &str = "offline_access";
const ENTRA_ISSUERS: [&str; 2] = ["https://login.microsoftonline.", "https://sts.windows.net/"];
/// A token is refreshed this long before it expires, or after three quarters of a short life.
const REFRESH_MARGIN: SignedDuration = SignedDuration::from_secs(60);

/// Where and as which client people sign in. Only the secret is confidential, and it is never serialized.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct ClientSettings {
    pub issuer: String,
    pub client_id: String,
    /// In PEM. Empty for the system's CAs.
    pub certificate_authority: String,
    /// Beside `openid`. Empty for the usual ones.
    pub scopes: Vec<String>,
    #[serde(skip)]
    pub client_secret: Option<String>,
}

/// A sign-in that waits for the browser to return. The caller must compare the `state` that it returns with.
#[derive(Serialize, Deserialize)]
pub struct Attempt {
    pub state: String,
    nonce: String,
    verifier: PkceCodeVerifier,
}

#[derive(Clone, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Tokens {
    pub id_token: String,
    pub refresh_token: Option<String>,
    pub refresh_at: Timestamp,
    pub expires: Timestamp,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct IdTokenField {
    id_token: Option<String>,
}

impl ExtraTokenFields for IdTokenField {}

type Granted = StandardTokenResponse<IdTokenField, BasicTokenType>;
type OAuthClient = oauth2::Client<
    BasicErrorResponse,
    Granted,
    BasicTokenIntrospectionResponse,
    StandardRevocableToken,
    BasicRevocationErrorResponse,
>;

pub struct OidcClient {
    pub(super) settings: ClientSettings,
    pub(super) provider: Provider,
    pub(super) discovery: Arc<Discovery>,
}

impl OidcClient {
    pub async fn discover(settings: ClientSettings) -> Result<Self, ProviderError> {
        let provider = Provider::new(&settings.issuer, None, &settings.certificate_authority)?;
        Ok(Self { discovery: provider.discover().await?.into(), provider, settings })
    }

    pub fn settings(&self) -> &ClientSettings {
        &self.settings
    }

    /// Starts the authorization code flow with PKCE, and returns the URL for the browser.
    pub fn begin(&self, redirect: &str) -> Result<(String, Attempt), ProviderError> {
        let url = endpoint("authorization_endpoint", &self.discovery.authorization_endpoint)?;
        let client = self.oauth().set_auth_uri(AuthUrl::from_url(url)).set_redirect_uri(redirect_url(redirect)?);
        let (challenge, verifier) = PkceCodeChallenge::new_random_sha256();
        let nonce = CsrfToken::new_random().into_secret();
        let request = client.authorize_url(CsrfToken::new_random).set_pkce_challenge(challenge);
        // `access_type` is Google's way to ask for a refresh token.
        let mut request = request.add_extra_param("nonce", nonce.clone()).add_extra_param("access_type", "offline");
        // Both ways need consent. Entra ID does not, and would send users to their administrator for it.
        let is_entra = ENTRA_ISSUERS.iter().any(|start| self.settings.issuer.starts_with(start));
        let wants_refresh = self.scopes().iter().any(|scope| **scope == OFFLINE_ACCESS)
            || !lists(&self.discovery.scopes_supported, OFFLINE_ACCESS);
        if wants_refresh && !is_entra {
            request = request.add_extra_param("prompt", "consent");
        }
        let (url, state) = request.add_scopes(self.scopes()).url();
        Ok((url.into(), Attempt { state: state.into_secret(), nonce, verifier }))
    }

    pub async fn finish(&self, redirect: &str, attempt: Attempt, code: String) -> Result<Tokens, ProviderError> {
        let client = self.oauth().set_token_uri(self.token_url()?).set_redirect_uri(redirect_url(redirect)?);
        let request = client.exchange_code(AuthorizationCode::new(code)).set_pkce_verifier(attempt.verifier);
        let tokens = Tokens::read(&request.request_async(&self.provider).await.map_err(failure)?, Timestamp::now())?;
        let is_ours =
            UnverifiedToken::parse(&tokens.id_token).is_some_and(|token| token.claims["nonce"] == attempt.nonce);
        is_ours.then_some(tokens).ok_or_else(|| invalid("the ID token belongs to another sign-in"))
    }

    /// Runs the device flow. `show` gets the URL and the code for the user.
    pub async fn sign_in_on_another_device(&self, show: impl FnOnce(&str, &str)) -> Result<Tokens, ProviderError> {
        let url = endpoint("device_authorization_endpoint", &self.discovery.device_authorization_endpoint)?;
        let client = self.oauth().set_token_uri(self.token_url()?);
        let client = client.set_device_authorization_url(DeviceAuthorizationUrl::from_url(url));
        // Keycloak requires PKCE here too if the client enforces it. Providers must ignore unknown parameters.
        let (challenge, verifier) = PkceCodeChallenge::new_random_sha256();
        let start = async |client: &oauth2::Client<_, _, _, _, _, _, EndpointSet, _, _, _>| {
            let request = client.exchange_device_code().add_scopes(self.scopes());
            let request = request.add_extra_param("code_challenge", challenge.as_str());
            request.add_extra_param("code_challenge_method", "S256").request_async(&self.provider).await
        };
        // Dex reads this request's client only from the form, and says so too late. Others insist on their listed method.
        let mut started = start(&client.clone().set_auth_type(AuthType::RequestBody)).await;
        if started.is_err() && self.settings.client_secret.is_some() {
            started = start(&client).await;
        }
        let started: StandardDeviceAuthorizationResponse = started.map_err(failure)?;
        let complete = started.verification_uri_complete().map(|url| url.secret());
        show(complete.unwrap_or(started.verification_uri()), started.user_code().secret());
        let pause = |interval: Duration| tokio::time::sleep(interval.max(Duration::from_secs(1)));
        let poll = client.exchange_device_access_token(&started).add_extra_param("code_verifier", verifier.secret());
        let granted = poll.request_async(&self.provider, pause, None).await;
        Tokens::read(&granted.map_err(failure)?, Timestamp::now())
    }

    /// The provider may take a second use of `refresh_token` for a theft, so callers must exclude each other.
    pub async fn refresh(&self, refresh_token: &str) -> Result<Tokens, ProviderError> {
        let client = self.oauth().set_token_uri(self.token_url()?);
        let token = RefreshToken::new(refresh_token.to_owned());
        let granted = client.exchange_refresh_token(&token).request_async(&self.provider).await;
        let granted = granted.map_err(|error| match &error {
            RequestTokenError::Request(_) => failure(error),
            RequestTokenError::ServerResponse(response) if is_final(response.error().as_ref()) => failure(error),
            _ => ProviderError::request(client.token_uri().as_str(), &failure(error)),
        })?;
        let mut tokens = Tokens::read(&granted, Timestamp::now())?;
        tokens.refresh_token.get_or_insert(token.into_secret());
        Ok(tokens)
    }

    pub async fn revoke(&self, refresh_token: String) -> Result<(), ProviderError> {
        let url = endpoint("revocation_endpoint", &self.discovery.revocation_endpoint)?;
        let client = self.oauth().set_revocation_url(RevocationUrl::from_url(url));
        let request = client.revoke_token(RefreshToken::new(refresh_token).into()).map_err(invalid)?;
        request.request_async(&self.provider).await.map_err(failure)
    }

    fn oauth(&self) -> OAuthClient {
        let client = OAuthClient::new(ClientId::new(self.settings.client_id.clone()));
        let Some(secret) = self.settings.client_secret.clone() else { return client };
        let has_basic = lists(&self.discovery.token_endpoint_auth_methods_supported, "client_secret_basic");
        let method = if has_basic { AuthType::BasicAuth } else { AuthType::RequestBody };
        client.set_client_secret(ClientSecret::new(secret)).set_auth_type(method)
    }

    fn token_url(&self) -> Result<TokenUrl, ProviderError> {
        endpoint("token_endpoint", &self.discovery.token_endpoint).map(TokenUrl::from_url)
    }

    fn scopes(&self) -> Vec<Scope> {
        let mut names = vec!["openid"];
        names.extend(self.settings.scopes.iter().map(String::as_str).filter(|name| *name != "openid"));
        if self.settings.scopes.is_empty() {
            names.extend(USUAL_SCOPES.into_iter().filter(|name| lists(&self.discovery.scopes_supported, name)));
        }
        names.into_iter().map(|name| Scope::new(name.to_owned())).collect()
    }
}

impl Tokens {
    /// The provider's ID of the account, unverified.
    pub fn subject(&self) -> Option<String> {
        UnverifiedToken::parse(&self.id_token)?.claims["sub"].as_str().map(str::to_owned)
    }

    /// The times are by this machine's clock, which may differ from the provider's.
    fn read(granted: &Granted, now: Timestamp) -> Result<Self, ProviderError> {
        let id_token =
            granted.extra_fields().id_token.clone().ok_or_else(|| invalid("the provider sent no ID token"))?;
        let lifetime = UnverifiedToken::parse(&id_token).and_then(|token| token.lifetime(now));
        let times = lifetime.and_then(|lifetime| Some((lifetime, now.checked_add(lifetime).ok()?)));
        let (lifetime, expires) =
            times.ok_or_else(|| invalid("the new ID token is unreadable or expired; check the clock"))?;
        let refresh_token = granted.refresh_token().map(|token| token.secret().clone());
        Ok(Self { id_token, refresh_token, refresh_at: expires - REFRESH_MARGIN.min(lifetime / 4), expires })
    }
}

impl<'c> AsyncHttpClient<'c> for Provider {
    type Error = ProviderError;
    type Future = BoxFuture<'c, Result<HttpResponse, ProviderError>>;

    fn call(&'c self, request: HttpRequest) -> Self::Future {
        Box::pin(async move { Ok(self.send(request.try_into().map_err(invalid)?).await?.map(unquote_numbers)) })
    }
}

/// Entra ID's first version of the protocol sends them as strings.
fn unquote_numbers(body: Vec<u8>) -> Vec<u8> {
    let Ok(mut response) = serde_json::from_slice::<serde_json::Value>(&body) else { return body };
    for field in ["expires_in", "interval"] {
        if let Some(number) = response[field].as_str().and_then(|text| text.parse::<u64>().ok()) {
            response[field] = number.into();
        }
    }
    response.to_string().into_bytes()
}

/// Whether an error code is the provider's own refusal, and not an outage or the answer of a proxy in front of it.
fn is_final(code: &str) -> bool {
    let parts = ["invalid_", "unauthorized_", "unsupported_", "access_", "admin_", "token", "_required"];
    parts.iter().any(|part| code.contains(part))
}

/// A provider that omits the list is assumed to support the item.
fn lists(supported: &Option<Vec<String>>, item: &str) -> bool {
    supported.as_ref().is_none_or(|items| items.iter().any(|other| other == item))
}

fn endpoint(name: &str, url: &Option<String>) -> Result<Url, ProviderError> {
    let url = url.as_ref().and_then(|url| Url::parse(url).ok()).filter(|url| url.scheme() == "https");
    url.ok_or_else(|| invalid(format!("the provider has no {name} with HTTPS")))
}

fn redirect_url(url: &str) -> Result<RedirectUrl, ProviderError> {
    RedirectUrl::new(url.to_owned()).map_err(invalid)
}

fn invalid(problem: impl ToString) -> ProviderError {
    ProviderError::Invalid(problem.to_string())
}

fn failure<T: ErrorResponse>(error: RequestTokenError<ProviderError, T>) -> ProviderError {
    match error {
        RequestTokenError::ServerResponse(response) => ProviderError::Refused(response.to_string()),
        RequestTokenError::Request(error) => error,
        RequestTokenError::Parse(error, _) => {
            invalid(format!("the provider's response is invalid at `{}`", error.path()))
        }
        RequestTokenError::Other(problem) => invalid(format!("the provider's response is invalid: {problem}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quoted_lifetime_is_read() {
        let body = br#"{"access_token": "7", "token_type": "Bearer", "expires_in": "3599"}"#;
        let granted: Granted = serde_json::from_slice(&unquote_numbers(body.into())).unwrap();
        assert_eq!(granted.expires_in(), Some(Duration::from_secs(3599)));
        assert_eq!(unquote_numbers(b"[1]".into()), b"[1]");
    }

    #[test]
    fn only_a_refusal_ends_a_sign_in() {
        assert!(["invalid_grant", "interaction_required", "token_inactive"].into_iter().all(is_final));
        assert!(!["temporarily_unavailable", "server_error", "Not Found"].into_iter().any(is_final));
    }

    #[test]
    fn consent_is_requested_where_a_refresh_token_needs_it() {
        for (issuer, scope, expected) in [
            ("https://accounts.google.com", "email", true),
            ("https://id.example", OFFLINE_ACCESS, true),
            ("https://sts.windows.net/tenant/", "openid", false),
        ] {
            let discovery = serde_json::json!({"issuer": issuer, "jwks_uri": issuer, "authorization_endpoint": issuer, "scopes_supported": [scope]});
            let client = OidcClient {
                settings: ClientSettings { issuer: issuer.to_owned(), ..ClientSettings::default() },
                provider: Provider::new(issuer, None, "").unwrap(),
                discovery: Arc::new(serde_json::from_value(discovery).unwrap()),
            };
            assert_eq!(client.begin("http://localhost").unwrap().0.contains("prompt=consent"), expected, "{issuer}");
        }
    }
}
