//! Tests which ID tokens are accepted, with keys that a provider on loopback publishes. ring signs them, not the library
//! that verifies them. `cli/console/tests/sign-in` has a real provider, and compares with kube-apiserver.

use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use jiff::Timestamp;
use p521::pkcs8::EncodePrivateKey;
use ring::rand::SystemRandom;
use ring::signature::{self, EcdsaKeyPair, KeyPair, RsaKeyPair};
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpListener;
use tokio_rustls::TlsAcceptor;

use super::{AuthenticationConfig, OidcAuthenticator};
use crate::authn::service_account::Issuers;

const NOW: i64 = 1_800_000_000;
const JANE: &str = r#"id:jane in ["id:crew", "system:authenticated"]"#;
const NOT_SIGNED: &str = "the token is not signed by a key of its issuer";

fn encode(bytes: impl AsRef<[u8]>) -> String {
    URL_SAFE_NO_PAD.encode(bytes)
}

enum Key {
    Ec(EcdsaKeyPair),
    Rsa(RsaKeyPair),
}

impl Key {
    fn ec() -> Key {
        let algorithm = &signature::ECDSA_P256_SHA256_FIXED_SIGNING;
        let der = EcdsaKeyPair::generate_pkcs8(algorithm, &SystemRandom::new()).unwrap();
        Key::Ec(EcdsaKeyPair::from_pkcs8(algorithm, der.as_ref(), &SystemRandom::new()).unwrap())
    }

    fn rsa() -> Key {
        let der = rsa::PrivateKey::new(&mut rand::rng(), 2048).unwrap().to_pkcs8_der().unwrap();
        Key::Rsa(RsaKeyPair::from_pkcs8(der.as_bytes()).unwrap())
    }

    fn jwk(&self, id: &str) -> Value {
        match self {
            Key::Ec(key) => {
                let (x, y) = key.public_key().as_ref()[1..].split_at(32);
                json!({"kid": id, "kty": "EC", "crv": "P-256", "x": encode(x), "y": encode(y)})
            }
            Key::Rsa(key) => {
                let public = ring::rsa::PublicKeyComponents::<Vec<u8>>::from(key.public());
                json!({"kid": id, "kty": "RSA", "n": encode(public.n), "e": encode(public.e)})
            }
        }
    }

    fn sign(&self, header: &Value, claims: &Value) -> String {
        let message = format!("{}.{}", encode(header.to_string()), encode(claims.to_string()));
        let signature = match self {
            Key::Ec(key) => encode(key.sign(&SystemRandom::new(), message.as_bytes()).unwrap()),
            Key::Rsa(key) => {
                let mut bytes = [0; 256];
                key.sign(&signature::RSA_PKCS1_SHA256, &SystemRandom::new(), message.as_bytes(), &mut bytes).unwrap();
                encode(bytes)
            }
        };
        format!("{message}.{signature}")
    }
}

/// Serves one document that is both the discovery document and the key set. Returns the URL and the certificate.
async fn publish(keys: &[Value]) -> (String, String) {
    let certified = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
    let config = rustls::ServerConfig::builder_with_provider(xebec_proto::tls::provider())
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(
            vec![certified.cert.der().clone()],
            certified.signing_key.serialize_der().try_into().unwrap(),
        );
    let acceptor = TlsAcceptor::from(Arc::new(config.unwrap()));
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("https://{}", listener.local_addr().unwrap());
    let body = json!({"issuer": url, "jwks_uri": url, "keys": keys}).to_string();
    let response = format!("HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: {}\r\n\r\n{body}", body.len());
    tokio::spawn(async move {
        while let Ok((tcp, _)) = listener.accept().await {
            let mut lines = BufReader::new(acceptor.accept(tcp).await.unwrap()).lines();
            while lines.next_line().await.unwrap().is_some_and(|line| !line.is_empty()) {}
            lines.get_mut().write_all(response.as_bytes()).await.unwrap();
            lines.get_mut().flush().await.unwrap();
        }
    });
    (url, certified.cert.pem())
}

/// Returns an authenticator that trusts the keys, and claims that it accepts.
async fn trust(keys: &[Value]) -> (OidcAuthenticator, Value) {
    let (url, ca) = publish(keys).await;
    let document = json!({"apiVersion": "apiserver.config.k8s.io/v1", "kind": "AuthenticationConfiguration", "jwt": [{
        "issuer": {"url": url, "audiences": ["xebec"], "certificateAuthority": ca},
        "claimValidationRules": [{"claim": "hd", "requiredValue": "ship"}],
        "claimMappings": {"username": {"claim": "sub", "prefix": "id:"}, "groups": {"claim": "groups", "prefix": "id:"}},
    }]});
    let algorithms = vec!["ES256".to_owned(), "RS256".to_owned()];
    let authenticator = OidcAuthenticator::default();
    authenticator.configure(AuthenticationConfig::read(document, algorithms, &Issuers::default()).unwrap());
    (
        authenticator,
        json!({"iss": url, "aud": "xebec", "sub": "jane", "groups": ["crew"], "hd": "ship", "exp": NOW + 9}),
    )
}

async fn outcome(authenticator: &OidcAuthenticator, token: &str, now: i64) -> String {
    match authenticator.authenticate(token, Timestamp::from_second(now).unwrap()).await {
        Some(Ok(user)) => format!("{} in {:?}", user.name, user.groups),
        Some(Err(reason)) => reason,
        None => "not an ID token".to_owned(),
    }
}

#[tokio::test]
async fn token_must_be_current_and_meant_for_this_cluster() {
    let key = Key::ec();
    let (authenticator, valid) = trust(&[key.jwk("a")]).await;
    let header = json!({"alg": "ES256"});
    for (claim, value, expected) in [
        ("exp", json!(NOW), JANE),
        ("exp", json!(NOW.to_string()), JANE),
        ("exp", json!(NOW - 1), "has expired"),
        ("exp", Value::Null, "has no expiry"),
        ("exp", json!("Infinity"), "exp is not a number"),
        ("nbf", json!(NOW + 60), JANE),
        ("nbf", json!(NOW + 61), "not valid yet"),
        ("iat", json!("today"), "iat is not a number"),
        ("aud", json!(["wiki", "xebec"]), JANE),
        ("aud", json!("wiki"), "audience is not one of"),
        ("aud", Value::Null, "audience is not one of"),
        ("iss", json!(format!("{}/", valid["iss"].as_str().unwrap())), "not an ID token"),
        ("sub", json!(7), "sub"),
        ("hd", json!("other"), "hd"),
        ("padding", json!("a".repeat(64 * 1024)), "not an ID token"),
    ] {
        let mut claims = valid.clone();
        claims[claim] = value;
        let outcome = outcome(&authenticator, &key.sign(&header, &claims), NOW).await;
        assert!(outcome.contains(expected), "{claim}: expected {expected:?}, got {outcome:?}");
    }
    // A remembered signature does not outlast the token.
    let token = key.sign(&header, &valid);
    assert_eq!(outcome(&authenticator, &token, NOW).await, JANE);
    assert_eq!(outcome(&authenticator, &token, NOW + 10).await, "the token has expired");
}

#[tokio::test]
async fn token_must_be_signed_by_a_published_key() {
    let [ec, rsa, foreign] = [Key::ec(), Key::rsa(), Key::ec()];
    let (authenticator, mut claims) = trust(&[ec.jwk("ec"), rsa.jwk("rsa")]).await;
    let wrong_algorithm = r#"the token's algorithm is not one of ["ES256", "RS256"]"#;
    for (key, header, expected) in [
        (&ec, json!({"alg": "ES256", "kid": "ec"}), JANE),
        (&rsa, json!({"alg": "RS256", "kid": "rsa"}), JANE),
        (&rsa, json!({"alg": "RS256"}), JANE),
        (&rsa, json!({"alg": "RS256", "kid": "ec"}), NOT_SIGNED),
        (&foreign, json!({"alg": "ES256", "kid": "ec", "jwk": foreign.jwk("ec")}), NOT_SIGNED),
        (&ec, json!({"alg": "none"}), wrong_algorithm),
        (&ec, json!({"alg": "HS256"}), wrong_algorithm),
        (&ec, json!({"alg": "ES256", "crit": ["b64"]}), "the token requires an unsupported extension (crit)"),
    ] {
        assert_eq!(outcome(&authenticator, &key.sign(&header, &claims), NOW).await, expected, "{header}");
    }
    let token = rsa.sign(&json!({"alg": "RS256"}), &claims);
    let signed = encode(claims.to_string());
    claims["sub"] = "root".into();
    assert_eq!(outcome(&authenticator, &token.replace(&signed, &encode(claims.to_string())), NOW).await, NOT_SIGNED);
}
