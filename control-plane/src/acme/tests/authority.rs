//! A small certificate authority on loopback. It speaks as much ACME as an order takes, and signs for hosts whose answers it finds where the
//! proxies find them; but for those that are called `unreachable`. It refuses orders for `limited.example` for a day.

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
use xebec_api::acme::{ANSWERS, NAMESPACE};
use xebec_api::kinds::CONFIG_MAP;

use crate::cache::Cache;

pub(super) struct Authority {
    pub(super) directory: String,
    desk: Arc<Desk>,
}

struct Desk {
    address: String,
    cache: Arc<Cache>,
    issuer: Issuer<'static, KeyPair>,
    /// The certificate that all others are like, but for names and key.
    sample: CertificateParams,
    books: Mutex<Books>,
}

#[derive(Default)]
struct Books {
    /// The thumbprints of their keys.
    accounts: Vec<String>,
    orders: Vec<Order>,
    /// It gives renewal information: all certificates should have been renewed in 2029.
    wants_renewals: bool,
}

#[derive(Default)]
struct Order {
    /// Whether each is proven; absent: it was not asked for yet.
    hosts: BTreeMap<String, Option<bool>>,
    certificate: Option<String>,
    replaces: Value,
}

impl Authority {
    /// One whose certificates begin on the first of December 2029, and last until this day of 2030.
    pub(super) async fn start(cache: Arc<Cache>, (month, day): (u8, u8)) -> Authority {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = format!("http://{}", listener.local_addr().unwrap());
        let mut own = CertificateParams::default();
        own.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let issuer = Issuer::new(own, xebec_proto::key::generate().unwrap());
        let mut sample = CertificateParams::default();
        sample.not_before = rcgen::date_time_ymd(2029, 12, 1);
        sample.not_after = rcgen::date_time_ymd(2030, month, day);
        let directory = format!("{address}/directory");
        let desk = Arc::new(Desk { address, cache, issuer, sample, books: Mutex::default() });
        let served = desk.clone();
        let app = Router::new().fallback(move |request: Request| serve(served.clone(), request));
        tokio::spawn(async move { axum::serve(listener, app).await });
        Authority { directory, desk }
    }

    pub(super) fn orders(&self) -> usize {
        self.desk.books.lock().unwrap().orders.len()
    }

    pub(super) fn ask_for_renewals(&self) {
        self.desk.books.lock().unwrap().wants_renewals = true;
    }

    /// The identifier of the certificate that the last order replaces.
    pub(super) fn replaced(&self) -> Value {
        self.desk.books.lock().unwrap().orders.last().unwrap().replaces.clone()
    }

    pub(super) fn accounts(&self) -> usize {
        self.desk.books.lock().unwrap().accounts.len()
    }
}

/// Whoever asks may: signatures are not looked at.
async fn serve(desk: Arc<Desk>, request: Request) -> Response {
    let (parts, body) = request.into_parts();
    let said: Value = serde_json::from_slice(&body.collect().await.unwrap().to_bytes()).unwrap_or_default();
    let part = |name: &str| {
        let text = URL_SAFE_NO_PAD.decode(said[name].as_str().unwrap_or_default()).unwrap();
        serde_json::from_slice::<Value>(&text).unwrap_or_default()
    };
    let path: Vec<&str> = parts.uri.path().split('/').skip(1).collect();
    let number = path.get(1).and_then(|number| number.parse::<usize>().ok()).unwrap_or_default();
    let (place, body) = match path[..] {
        ["directory"] => (None, desk.directory()),
        ["nonce"] => (None, Value::Null),
        ["account"] => (Some("account/0".to_owned()), desk.enrol(&part("protected")["jwk"])),
        ["renewal", _] => {
            (None, json!({"suggestedWindow": {"start": "2029-12-20T00:00:00Z", "end": "2029-12-21T00:00:00Z"}}))
        }
        ["orders"] if part("payload")["identifiers"][0]["value"] == "limited.example" => {
            let refusal = Response::builder().status(429).header("retry-after", "86400");
            return refusal.body(Body::from(json!({"detail": "too many certificates"}).to_string())).unwrap();
        }
        ["orders"] => {
            let number = desk.open(&part("payload"));
            (Some(format!("orders/{number}")), desk.order(number))
        }
        ["orders", _] => (None, desk.order(number)),
        ["orders", _, "finalize"] => (None, desk.sign(number, &part("payload"))),
        ["orders", _, "certificate"] => return answer(None, desk.certificate(number), &desk.address),
        ["orders", _, host] => (None, desk.authorization(number, host)),
        ["orders", _, host, "challenge"] => (None, desk.challenge(number, host)),
        _ => panic!("{path:?}"),
    };
    answer(place, body.to_string(), &desk.address)
}

fn answer(place: Option<String>, body: String, address: &str) -> Response {
    let answer = Response::builder().header("replay-nonce", "once");
    let answer = match place {
        Some(place) => answer.status(201).header(LOCATION, format!("{address}/{place}")),
        None => answer,
    };
    answer.body(Body::from(body)).unwrap()
}

fn token(number: usize, host: &str) -> String {
    format!("token-{number}-{host}")
}

impl Desk {
    fn directory(&self) -> Value {
        let url = |path: &str| format!("{}/{path}", self.address);
        let renewal = self.books.lock().unwrap().wants_renewals.then(|| url("renewal"));
        json!({"newNonce": url("nonce"), "newAccount": url("account"), "newOrder": url("orders"), "renewalInfo": renewal})
    }

    fn enrol(&self, key: &Value) -> Value {
        let (x, y) = (key["x"].as_str().unwrap(), key["y"].as_str().unwrap());
        let thumb = Sha256::digest(format!(r#"{{"crv":"P-256","kty":"EC","x":"{x}","y":"{y}"}}"#));
        self.books.lock().unwrap().accounts.push(URL_SAFE_NO_PAD.encode(thumb));
        json!({"status": "valid"})
    }

    fn open(&self, wish: &Value) -> usize {
        let hosts = wish["identifiers"].as_array().unwrap().iter();
        let hosts = hosts.map(|host| (host["value"].as_str().unwrap().to_owned(), None)).collect();
        let mut books = self.books.lock().unwrap();
        books.orders.push(Order { hosts, certificate: None, replaces: wish["replaces"].clone() });
        books.orders.len() - 1
    }

    fn order(&self, number: usize) -> Value {
        let books = self.books.lock().unwrap();
        let Order { hosts, certificate, replaces } = &books.orders[number];
        let status = match certificate {
            Some(_) => "valid",
            None if hosts.values().any(|proven| *proven == Some(false)) => "invalid",
            None if hosts.values().all(|proven| *proven == Some(true)) => "ready",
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
        let proven = self.books.lock().unwrap().orders[number].hosts[host];
        let status = match proven {
            None => "pending",
            Some(true) => "valid",
            Some(false) => "invalid",
        };
        let identifier = json!({"type": "dns", "value": host});
        json!({"identifier": identifier, "status": status, "challenges": [self.shown(number, host, status)]})
    }

    fn shown(&self, number: usize, host: &str, status: &str) -> Value {
        let problem = json!({"type": "urn:ietf:params:acme:error:connection", "detail": "connection refused"});
        json!({
            "type": "http-01", "url": format!("{}/orders/{number}/{host}/challenge", self.address),
            "token": token(number, host), "status": status, "error": (status == "invalid").then_some(problem),
        })
    }

    /// Looks for the answer.
    fn challenge(&self, number: usize, host: &str) -> Value {
        let token = token(number, host);
        let answers = self.cache.get(&CONFIG_MAP, Some(NAMESPACE), ANSWERS).unwrap().to_value();
        let mut books = self.books.lock().unwrap();
        let expected = format!("{token}.{}", books.accounts.last().unwrap());
        let is_proven = answers["data"][&token] == expected && !host.starts_with("unreachable");
        books.orders[number].hosts.insert(host.to_owned(), Some(is_proven));
        drop(books);
        self.shown(number, host, "processing")
    }

    fn sign(&self, number: usize, wish: &Value) -> Value {
        let request = URL_SAFE_NO_PAD.decode(wish["csr"].as_str().unwrap()).unwrap();
        let mut request = CertificateSigningRequestParams::from_der(&request.into()).unwrap();
        (request.params.not_before, request.params.not_after) = (self.sample.not_before, self.sample.not_after);
        request.params.use_authority_key_identifier_extension = true;
        let certificate = request.signed_by(&self.issuer).unwrap().pem();
        self.books.lock().unwrap().orders[number].certificate = Some(certificate);
        self.order(number)
    }

    fn certificate(&self, number: usize) -> String {
        self.books.lock().unwrap().orders[number].certificate.clone().unwrap()
    }
}
