//! Tests of invalid configurations.

use serde_json::{Value, json};

use super::AuthenticationConfig;
use crate::authn::service_account::Issuers;

fn read(mut document: Value) -> Result<AuthenticationConfig, String> {
    document["apiVersion"] = "apiserver.config.k8s.io/v1beta1".into();
    document["kind"] = "AuthenticationConfiguration".into();
    AuthenticationConfig::read(document, Vec::new(), &Issuers::default()).map_err(|error| error.field)
}

fn valid() -> Value {
    json!({"issuer": {"url": "https://id.example", "audiences": ["xebec"]}, "userValidationRules": null,
        "claimMappings": {"username": {"expression": "claims.emails[0]"}}})
}

#[test]
fn error_names_the_invalid_field() {
    assert_eq!(read(json!({"jwt": [valid()]})).err(), None);
    assert_eq!(read(json!({"jwt": [valid(), valid()]})).err().unwrap(), "jwt[1].issuer.url");
    let extra = |key| json!([{"key": key, "valueExpression": "'a'"}]);
    for (path, value, below) in [
        ("issuer.url", json!("http://id.example"), ""),
        ("issuer.url", json!("https://id.example?tenant=1"), ""),
        ("issuer.url", json!("https://jane@id.example"), ""),
        ("issuer.url", json!(Issuers::default().current()), ""),
        ("issuer.discoveryURL", json!("https://id.example/"), ""),
        ("issuer.audiences", json!([]), ""),
        ("issuer.audiences", json!("xebec"), ""),
        ("issuer.audienceMatchPolicy", json!("MatchAll"), ""),
        ("issuer.certificateAuthority", json!("/etc/ca.crt"), ""),
        ("issuer.egressSelectorType", json!("cluster"), ""),
        ("claimValidationRule", json!([]), ""),
        ("claimValidationRules", json!([{}]), "[0].expression"),
        ("claimValidationRules", json!([{"expression": "'yes'"}]), "[0].expression"),
        ("claimValidationRules", json!([{"claim": "hd", "expression": "true"}]), "[0].expression"),
        ("claimValidationRules", json!([{"claim": "hd"}, {"claim": "hd"}]), "[1].claim"),
        ("claimMappings.username", json!({}), ""),
        ("claimMappings.username", json!({"claim": "sub"}), ".prefix"),
        ("claimMappings.username.prefix", json!("oidc:"), ""),
        ("claimMappings.username.expression", json!("claims.email"), ""),
        ("claimMappings.groups.expression", json!("claims.roles.split("), ""),
        ("claimMappings.uid", json!({"claim": "sub", "prefix": ""}), ".prefix"),
        ("claimMappings.extra", extra("tenant"), "[0].key"),
        ("claimMappings.extra", extra("authentication.kubernetes.io/pod-uid"), "[0].key"),
        ("userValidationRules", json!([{"expression": "user.name == ''"}]), "[0].expression"),
    ] {
        let mut item = valid();
        *path.split('.').fold(&mut item, |parent, name| &mut parent[name]) = value.clone();
        assert_eq!(read(json!({"jwt": [item]})).err(), Some(format!("jwt[0].{path}{below}")), "{value}");
    }
}

#[test]
fn anonymous_requests_can_be_limited_to_exact_paths() {
    let allowed = |anonymous: Value| {
        read(json!({"anonymous": anonymous}))
            .map(|config| ["/api", "/api/v1"].map(|path| config.allows_anonymous(path)))
    };
    assert_eq!(allowed(Value::Null), Ok([true, true]));
    assert_eq!(allowed(json!({"enabled": true})), Ok([true, true]));
    assert_eq!(allowed(json!({"enabled": false})), Ok([false, false]));
    assert_eq!(allowed(json!({"enabled": true, "conditions": [{"path": "/api"}]})), Ok([true, false]));
    assert_eq!(allowed(json!({"conditions": [{"path": "/api"}]})), Err("anonymous.conditions".to_owned()));
}
