//! Tests of the signers' rules for CertificateSigningRequests.

use std::sync::Arc;

use rcgen::{KeyPair, PKCS_ED25519};
use rustls::pki_types::UnixTime;
use rustls::server::WebPkiClientVerifier;
use xebec_apiserver::authn::certificate::ClientCertificate;
use xebec_apiserver::authn::csr::subject;
use xebec_proto::tls;

use super::super::Ca;
use super::*;

const CLIENT: [&str; 2] = ["client auth", "digital signature"];
const SERVER: [&str; 3] = ["server auth", "digital signature", "key encipherment"];

fn request(common_name: &str, organizations: &[&str], names: &[&str]) -> String {
    let names: Vec<String> = names.iter().map(|name| (*name).to_owned()).collect();
    let mut params = CertificateParams::new(names).unwrap();
    params.distinguished_name = DistinguishedName::new();
    let mut attribute = DnType::OrganizationName;
    for group in organizations {
        params.distinguished_name.push(std::mem::replace(&mut attribute, second_organization()), *group);
    }
    params.distinguished_name.push(DnType::CommonName, common_name);
    params.serialize_request(&KeyPair::generate_for(&PKCS_ED25519).unwrap()).unwrap().pem().unwrap()
}

/// rcgen holds one value per attribute type, so a second organization is added by its OID.
fn second_organization() -> DnType {
    DnType::CustomDnType(vec![2, 5, 4, 10])
}

fn sign(signer: Signer, request: &str, usages: &[&str], seconds: Option<i64>) -> Result<Signable, SigningError> {
    let usages: Vec<String> = usages.iter().map(|usage| (*usage).to_owned()).collect();
    let csr = SigningRequest {
        signer,
        request: request.as_bytes(),
        usages: &usages,
        username: "system:node:n1",
        expiration_seconds: seconds,
    };
    check(&csr, Timestamp::now())
}

fn rejection(signer: Signer, request: &str, usages: &[&str]) -> SigningError {
    sign(signer, request, usages, None).map(|_| ()).unwrap_err()
}

#[test]
fn client_certificate_has_the_requested_subject_and_lifetime() {
    let ca = Ca::create("client", Timestamp::now()).unwrap();
    let signable = sign(Signer::Client, &request("jane", &["dev"], &[]), &CLIENT, Some(3600)).unwrap();
    let chain = ca.sign_request(&signable).unwrap();
    let certificate = ClientCertificate::read(&tls::certificates(chain.as_bytes()).unwrap()[0]).unwrap();
    assert_eq!(certificate.user.name, "jane");
    assert_eq!(certificate.user.groups, ["dev", "system:authenticated"]);
    assert_eq!(certificate.key, signable.key_hash);
    let lifetime = certificate.not_after.duration_since(Timestamp::now());
    assert!((3500..=3600).contains(&lifetime.as_secs()), "{lifetime}");
    let (params, _) = signable.parts();
    assert_eq!((params.not_after - params.not_before).whole_minutes(), 65);
}

#[test]
fn privileged_groups_cannot_be_requested() {
    let masters = request("jane", &["system:masters"], &[]);
    assert!(matches!(rejection(Signer::Client, &masters, &CLIENT), SigningError::Subject(_)));
    let server = request("jane", &["dev", "system:master-servers"], &[]);
    assert!(matches!(rejection(Signer::Client, &server, &CLIENT), SigningError::Subject(_)));
    assert_eq!(subject(masters.as_bytes()).unwrap().organizations, ["system:masters"]);
}

#[test]
fn all_requested_groups_are_checked_and_signed() {
    let two = request("jane", &["dev", "system:masters"], &[]);
    assert_eq!(subject(two.as_bytes()).unwrap().organizations, ["dev", "system:masters"]);
    assert!(matches!(rejection(Signer::Client, &two, &CLIENT), SigningError::Subject(_)));
    let ca = Ca::create("client", Timestamp::now()).unwrap();
    let chain = ca.sign_request(&sign(Signer::Client, &request("jane", &["dev", "ops"], &[]), &CLIENT, None).unwrap());
    let chain = tls::certificates(chain.unwrap().as_bytes()).unwrap();
    assert_eq!(chain.len(), 1);
    let certificate = ClientCertificate::read(&chain[0]).unwrap();
    assert_eq!(
        (certificate.user.name.as_str(), &certificate.user.groups[..2]),
        ("jane", &["dev".to_owned(), "ops".to_owned()][..])
    );
    let roots = Arc::new(tls::roots(&tls::certificates(ca.pem().as_bytes()).unwrap()).unwrap());
    let verifier = WebPkiClientVerifier::builder_with_provider(roots, tls::provider()).build().unwrap();
    verifier.verify_client_cert(&chain[0], &[], UnixTime::now()).unwrap();
}

#[test]
fn kubelet_signers_accept_only_node_subjects_and_usages() {
    let node = |names: &[&str]| request("system:node:n1", &["system:nodes"], names);
    assert!(sign(Signer::KubeletClient, &node(&[]), &CLIENT, None).is_ok());
    assert!(sign(Signer::KubeletServing, &node(&["n1", "10.0.0.1"]), &SERVER, None).is_ok());
    assert!(matches!(rejection(Signer::KubeletClient, &node(&["n1"]), &CLIENT), SigningError::Names(_)));
    assert!(matches!(rejection(Signer::KubeletServing, &node(&[]), &SERVER), SigningError::Names(_)));
    assert!(matches!(rejection(Signer::KubeletClient, &node(&[]), &SERVER), SigningError::Usages(_)));
    for (name, groups) in [("n1", &["system:nodes"][..]), ("system:node:n1", &["system:nodes", "dev"])] {
        assert!(matches!(
            rejection(Signer::KubeletClient, &request(name, groups, &[]), &CLIENT),
            SigningError::Subject(_)
        ));
    }
    let other = request("system:node:n2", &["system:nodes"], &["n2"]);
    assert!(matches!(rejection(Signer::KubeletServing, &other, &SERVER), SigningError::Subject(_)));
}

#[test]
fn malformed_or_unsupported_requests_are_rejected() {
    for text in ["", "jane", "-----BEGIN CERTIFICATE REQUEST-----\nAAAA\n-----END CERTIFICATE REQUEST-----\n"] {
        assert_eq!(rejection(Signer::Client, text, &CLIENT), SigningError::Unreadable);
    }
    assert!(matches!(rejection(Signer::Client, &request("jane", &[], &[]), &["any"]), SigningError::Usages(_)));
    let curve = include_str!("../p521_request.pem");
    assert_eq!(rejection(Signer::KubeletClient, curve, &CLIENT), SigningError::Key);
}

#[test]
fn signers_are_known_by_name() {
    assert_eq!(Signer::parse("kubernetes.io/kube-apiserver-client"), Some(Signer::Client));
    assert_eq!(Signer::parse("kubernetes.io/legacy-unknown"), None);
    assert_eq!(Signer::parse("example.com/kubelet-serving"), None);
}
