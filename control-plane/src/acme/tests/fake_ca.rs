//! A fake ACME CA on loopback that implements just enough for an order. It validates a host by looking up the challenge
//! response in the ConfigMap that the proxies read, and fails hosts whose name starts with `unreachable`. It rate
//! limits orders for `limited.example` for a day.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use axum::Router;
use axum::body::Body;
use axum::extract::Request;
use axum::response::Response;
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use http::header::LOCATION;
use http_body_util::BodyExt;
use rcgen::{BasicConstraints, CertificateParams, CertificateSigningRequestParams, IsCa, Issuer, KeyPair};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use tokio::net::TcpListener;
use xebec_apiserver::cache::Cache;
use xebec_kinds::kinds::CONFIG_MAP;
use xebec_model::certificates::acme::{CHALLENGES_CONFIG_MAP, NAMESPACE};

pub(super) struct FakeCa {
    pub(super) directory: String,
    server: Arc<CaServer>,
}

struct CaServer {
    address: String,
    cache: Arc<Cache>,
    issuer: Issuer<'static, KeyPair>,
    /// The template for issued certificates, apart from names and key.
    template: CertificateParams,
    state: Mutex<CaState>,
}

#[derive(Default)]
struct CaState {
    /// The key thumbprints of the accounts.
    accounts: Vec<String>,
    orders: Vec<Order>,
    /// Whether to serve renewal information, according to which every certificate was due for renewal in 2029.
    suggests_renewal: bool,
}

#[derive(Default)]
struct Order {
    /// The validation result of each host; `None` if it has not been attempted yet.
    hosts: BTreeMap<String, Option<bool>>,
    certificate: Option<String>,
    replaces: Value,
}

impl FakeCa {
    /// Starts a CA whose certificates are valid from 2029-12-01 until this day of 2030.
    pub(super) async fn start(cache: Arc<Cache>, (month, day): (u8, u8)) -> FakeCa {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = format!("http://{}", listener.local_addr().unwrap());
        let mut ca_params = CertificateParams::default();
        ca_params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let issuer = Issuer::new(ca_params, xebec_proto::key::generate().unwrap());
        let mut template = CertificateParams::default();
        template.not_before = rcgen::date_time_ymd(2029, 12, 1);
        template.not_after = rcgen::date_time_ymd(2030, month, day);
        let directory = format!("{address}/directory");
        let server = Arc::new(CaServer { address, cache, issuer, template, state: Mutex::default() });
        let shared = server.clone();
        let app = Router::new().fallback(move |request: Request| serve(shared.clone(), request));
        tokio::spawn(async move { axum::serve(listener, app).await });
        FakeCa { directory, server }
    }

    pub(super) fn orders(&self) -> usize {
        self.server.state.lock().unwrap().orders.len()
    }

    pub(super) fn suggest_renewals(&self) {
        self.server.state.lock().unwrap().suggests_renewal = true;
    }

    /// Returns the identifier of the certificate that the last order replaces.
    pub(super) fn replaced(&self) -> Value {
        self.server.state.lock().unwrap().orders.last().unwrap().replaces.clone()
    }

    pub(super) fn accounts(&self) -> usize {
        self.server.state.lock().unwrap().accounts.len()
    }
}

/// Handles one request. Signatures are not verified.
async fn serve(server: Arc<CaServer>, request: Request) -> Response {
    let (parts, body) = request.into_parts();
    let jws: Value = serde_json::from_slice(&body.collect().await.unwrap().to_bytes()).unwrap_or_default();
    let part = |name: &str| {
        let text = URL_SAFE_NO_PAD.decode(jws[name].as_str().unwrap_or_default()).unwrap();
        serde_json::from_slice::<Value>(&text).unwrap_or_default()
    };
    let path: Vec<&str> = parts.uri.path().split('/').skip(1).collect();
    let number = path.get(1).and_then(|number| number.parse::<usize>().ok()).unwrap_or_default();
    let (location, body) = match path[..] {
        ["directory"] => (None, server.directory()),
        ["nonce"] => (None, Value::Null),
        ["account"] => (Some("account/0".to_owned()), server.register_account(&part("protected")["jwk"])),
        ["renewal", _] => {
            (None, json!({"suggestedWindow": {"start": "2029-12-20T00:00:00Z", "end": "2029-12-21T00:00:00Z"}}))
        }
        ["orders"] if part("payload")["identifiers"][0]["value"] == "limited.example" => {
            let rejection = Response::builder().status(429).header("retry-after", "86400");
            return rejection.body(Body::from(json!({"detail": "too many certificates"}).to_string())).unwrap();
        }
        ["orders"] => {
            let number = server.create_order(&part("payload"));
            (Some(format!("orders/{number}")), server.order(number))
        }
        ["orders", _] => (None, server.order(number)),
        ["orders", _, "finalize"] => (None, server.sign(number, &part("payload"))),
        ["orders", _, "certificate"] => return respond(None, server.certificate(number), &server.address),
        ["orders", _, host] => (None, server.authorization(number, host)),
        ["orders", _, host, "challenge"] => (None, server.challenge(number, host)),
        _ => panic!("{path:?}"),
    };
    respond(location, body.to_string(), &server.address)
}

fn respond(location: Option<String>, body: String, address: &str) -> Response {
    let builder = Response::builder().header("replay-nonce", "once");
    let builder = match location {
        Some(location) => builder.status(201).header(LOCATION, format!("{address}/{location}")),
        None => builder,
    };
    builder.body(Body::from(body)).unwrap()
}

fn token(number: usize, host: &str) -> String {
    format!("token-{number}-{host}")
}

impl CaServer {
    fn directory(&self) -> Value {
        let url = |path: &str| format!("{}/{path}", self.address);
        let renewal = self.state.lock().unwrap().suggests_renewal.then(|| url("renewal"));
        json!({"newNonce": url("nonce"), "newAccount": url("account"), "newOrder": url("orders"), "renewalInfo": renewal})
    }

    fn register_account(&self, key: &Value) -> Value {
        let (x, y) = (key["x"].as_str().unwrap(), key["y"].as_str().unwrap());
        let thumb = Sha256::digest(format!(r#"{{"crv":"P-256","kty":"EC","x":"{x}","y":"{y}"}}"#));
        self.state.lock().unwrap().accounts.push(URL_SAFE_NO_PAD.encode(thumb));
        json!({"status": "valid"})
    }

    fn create_order(&self, payload: &Value) -> usize {
        let hosts = payload["identifiers"].as_array().unwrap().iter();
        let hosts = hosts.map(|host| (host["value"].as_str().unwrap().to_owned(), None)).collect();
        let mut state = self.state.lock().unwrap();
        state.orders.push(Order { hosts, certificate: None, replaces: payload["replaces"].clone() });
        state.orders.len() - 1
    }

    fn order(&self, number: usize) -> Value {
        let state = self.state.lock().unwrap();
        let Order { hosts, certificate, replaces } = &state.orders[number];
        let status = match certificate {
            Some(_) => "valid",
            None if hosts.values().any(|validated| *validated == Some(false)) => "invalid",
            None if hosts.values().all(|validated| *validated == Some(true)) => "ready",
            None => "pending",
        };
        let url = |part: &str| format!("{}/orders/{number}/{part}", self.address);
        json!({
            "status": status, "authorizations": hosts.keys().map(|host| url(host)).collect::<Vec<_>>(),
            "finalize": url("finalize"), "certificate": certificate.as_ref().map(|_| url("certificate")),
            "replaces": replaces,
        })
    }

    fn authorization(&self, number: usize, host: &str) -> Value {
        let validated = self.state.lock().unwrap().orders[number].hosts[host];
        let status = match validated {
            None => "pending",
            Some(true) => "valid",
            Some(false) => "invalid",
        };
        let identifier = json!({"type": "dns", "value": host});
        json!({"identifier": identifier, "status": status, "challenges": [self.challenge_json(number, host, status)]})
    }

    fn challenge_json(&self, number: usize, host: &str, status: &str) -> Value {
        let problem = json!({"type": "urn:ietf:params:acme:error:connection", "detail": "connection refused"});
        json!({
            "type": "http-01", "url": format!("{}/orders/{number}/{host}/challenge", self.address),
            "token": token(number, host), "status": status, "error": (status == "invalid").then_some(problem),
        })
    }

    /// Validates a challenge.
    fn challenge(&self, number: usize, host: &str) -> Value {
        let token = token(number, host);
        let responses = self.cache.get(&CONFIG_MAP, Some(NAMESPACE), CHALLENGES_CONFIG_MAP).unwrap().to_value();
        let mut state = self.state.lock().unwrap();
        let expected = format!("{token}.{}", state.accounts.last().unwrap());
        let is_valid = responses["data"][&token] == expected && !host.starts_with("unreachable");
        state.orders[number].hosts.insert(host.to_owned(), Some(is_valid));
        drop(state);
        self.challenge_json(number, host, "processing")
    }

    fn sign(&self, number: usize, payload: &Value) -> Value {
        let request = URL_SAFE_NO_PAD.decode(payload["csr"].as_str().unwrap()).unwrap();
        let mut request = CertificateSigningRequestParams::from_der(&request.into()).unwrap();
        (request.params.not_before, request.params.not_after) = (self.template.not_before, self.template.not_after);
        request.params.use_authority_key_identifier_extension = true;
        let certificate = request.signed_by(&self.issuer).unwrap().pem();
        self.state.lock().unwrap().orders[number].certificate = Some(certificate);
        self.order(number)
    }

    fn certificate(&self, number: usize) -> String {
        self.state.lock().unwrap().orders[number].certificate.clone().unwrap()
    }
}
