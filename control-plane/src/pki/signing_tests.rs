//! Requests, held against the rules of their signers.

use std::sync::Arc;

use rcgen::{KeyPair, PKCS_ED25519};
use rustls::pki_types::UnixTime;
use rustls::server::WebPkiClientVerifier;
use xebec_proto::tls;

use super::super::Authority;
use super::*;
use crate::authn::certificate::ClientCertificate;

const CLIENT: [&str; 2] = ["client auth", "digital signature"];
const SERVER: [&str; 3] = ["server auth", "digital signature", "key encipherment"];

fn request(common_name: &str, organizations: &[&str], names: &[&str]) -> String {
    let names: Vec<String> = names.iter().map(|name| (*name).to_owned()).collect();
    let mut params = CertificateParams::new(names).unwrap();
    params.distinguished_name = DistinguishedName::new();
    let mut attribute = DnType::OrganizationName;
    for group in organizations {
        params.distinguished_name.push(std::mem::replace(&mut attribute, organization_again()), *group);
    }
    params.distinguished_name.push(DnType::CommonName, common_name);
    params.serialize_request(&KeyPair::generate_for(&PKCS_ED25519).unwrap()).unwrap().pem().unwrap()
}

/// rcgen keeps one value of each attribute; this is the same attribute under its number.
fn organization_again() -> DnType {
    DnType::CustomDnType(vec![2, 5, 4, 10])
}

fn sign(signer: Signer, request: &str, usages: &[&str], seconds: Option<i64>) -> Result<Signable, SigningError> {
    let usages: Vec<String> = usages.iter().map(|usage| (*usage).to_owned()).collect();
    let asked = SigningRequest {
        signer,
        request: request.as_bytes(),
        usages: &usages,
        username: "system:node:n1",
        expiration_seconds: seconds,
    };
    check(&asked, Timestamp::now())
}

fn refused(signer: Signer, request: &str, usages: &[&str]) -> SigningError {
    sign(signer, request, usages, None).map(|_| ()).unwrap_err()
}

#[test]
fn a_caller_gets_a_certificate_in_the_name_that_was_asked_for() {
    let authority = Authority::create("client", Timestamp::now()).unwrap();
    let signable = sign(Signer::Client, &request("jane", &["dev"], &[]), &CLIENT, Some(3600)).unwrap();
    let chain = authority.sign_request(&signable).unwrap();
    let certificate = ClientCertificate::read(&tls::certificates(chain.as_bytes()).unwrap()[0]).unwrap();
    assert_eq!(certificate.user.name, "jane");
    assert_eq!(certificate.user.groups, ["dev", "system:authenticated"]);
    assert_eq!(certificate.key, signable.key_hash);
    let life = certificate.not_after.duration_since(Timestamp::now());
    assert!((3500..=3600).contains(&life.as_secs()), "{life}");
    let (params, _) = signable.parts();
    assert_eq!((params.not_after - params.not_before).whole_minutes(), 65);
}

#[test]
fn nobody_becomes_a_master_by_asking() {
    let masters = request("jane", &["system:masters"], &[]);
    assert!(matches!(refused(Signer::Client, &masters, &CLIENT), SigningError::Subject(_)));
    let server = request("jane", &["dev", "system:master-servers"], &[]);
    assert!(matches!(refused(Signer::Client, &server, &CLIENT), SigningError::Subject(_)));
    assert_eq!(subject(masters.as_bytes()).unwrap().organizations, ["system:masters"]);
}

#[test]
fn no_group_is_dropped_in_silence() {
    let two = request("jane", &["dev", "system:masters"], &[]);
    assert_eq!(subject(two.as_bytes()).unwrap().organizations, ["dev", "system:masters"]);
    assert!(matches!(refused(Signer::Client, &two, &CLIENT), SigningError::Subject(_)));
    let authority = Authority::create("client", Timestamp::now()).unwrap();
    let chain =
        authority.sign_request(&sign(Signer::Client, &request("jane", &["dev", "ops"], &[]), &CLIENT, None).unwrap());
    let chain = tls::certificates(chain.unwrap().as_bytes()).unwrap();
    assert_eq!(chain.len(), 1);
    let certificate = ClientCertificate::read(&chain[0]).unwrap();
    assert_eq!(
        (certificate.user.name.as_str(), &certificate.user.groups[..2]),
        ("jane", &["dev".to_owned(), "ops".to_owned()][..])
    );
    let roots = Arc::new(tls::roots(&tls::certificates(authority.pem().as_bytes()).unwrap()).unwrap());
    let verifier = WebPkiClientVerifier::builder_with_provider(roots, tls::provider()).build().unwrap();
    verifier.verify_client_cert(&chain[0], &[], UnixTime::now()).unwrap();
}

#[test]
fn a_node_asks_as_a_node_and_for_nothing_else() {
    let node = |names: &[&str]| request("system:node:n1", &["system:nodes"], names);
    assert!(sign(Signer::KubeletClient, &node(&[]), &CLIENT, None).is_ok());
    assert!(sign(Signer::KubeletServing, &node(&["n1", "10.0.0.1"]), &SERVER, None).is_ok());
    assert!(matches!(refused(Signer::KubeletClient, &node(&["n1"]), &CLIENT), SigningError::Names(_)));
    assert!(matches!(refused(Signer::KubeletServing, &node(&[]), &SERVER), SigningError::Names(_)));
    assert!(matches!(refused(Signer::KubeletClient, &node(&[]), &SERVER), SigningError::Usages(_)));
    for (name, groups) in [("n1", &["system:nodes"][..]), ("system:node:n1", &["system:nodes", "dev"])] {
        assert!(matches!(
            refused(Signer::KubeletClient, &request(name, groups, &[]), &CLIENT),
            SigningError::Subject(_)
        ));
    }
    let other = request("system:node:n2", &["system:nodes"], &["n2"]);
    assert!(matches!(refused(Signer::KubeletServing, &other, &SERVER), SigningError::Subject(_)));
}

#[test]
fn what_is_no_request_is_refused() {
    for text in ["", "jane", "-----BEGIN CERTIFICATE REQUEST-----\nAAAA\n-----END CERTIFICATE REQUEST-----\n"] {
        assert_eq!(refused(Signer::Client, text, &CLIENT), SigningError::Unreadable);
    }
    assert!(matches!(refused(Signer::Client, &request("jane", &[], &[]), &["any"]), SigningError::Usages(_)));
    let curve = include_str!("p521_request.pem");
    assert_eq!(refused(Signer::KubeletClient, curve, &CLIENT), SigningError::Key);
}

#[test]
fn signers_are_known_by_name() {
    assert_eq!(Signer::parse("kubernetes.io/kube-apiserver-client"), Some(Signer::Client));
    assert_eq!(Signer::parse("kubernetes.io/legacy-unknown"), None);
    assert_eq!(Signer::parse("example.com/kubelet-serving"), None);
}
