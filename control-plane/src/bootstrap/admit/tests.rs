//! Tests of what joining nodes and masters receive.

use xebec_apiserver::authn::certificate::ClientCertificate;
use xebec_proto::join::{JoinIdentity, signing_request};
use xebec_proto::tls;

use super::*;
use crate::pki::directory::MasterNames;

fn admitter() -> (tempfile::TempDir, Admitter) {
    let dir = tempfile::tempdir().unwrap();
    let names = MasterNames { name: "m1".into(), serving: vec!["m1".into()], peer: vec!["m1".into()], member: 7 };
    let pki = Pki::create(dir.path(), "c1", &names, Timestamp::now()).unwrap();
    (dir, Admitter::new(Arc::new(pki)))
}

fn cluster_info() -> JoinClusterInfo {
    JoinClusterInfo {
        cluster_id: "c1".into(),
        cluster_cidr: "10.42.0.0/16".parse().unwrap(),
        service_cidr: "10.43.0.0/16".parse().unwrap(),
        masters: vec!["m1:6443".into()],
        shared_names: vec!["kubernetes".into()],
        supersedes: Vec::new(),
        name_taken: false,
    }
}

fn request(role: TokenRole, name: &str) -> JoinRequest {
    let applicant = JoinIdentity { role: role.to_wire(), name: name.into(), addresses: vec!["10.0.0.9".into()] };
    let csr = || signing_request(&xebec_proto::key::generate().unwrap(), &applicant).unwrap();
    JoinRequest {
        name: name.into(),
        client_csr: csr(),
        serving_csr: csr(),
        peer_csr: csr(),
        addresses: applicant.addresses.clone(),
        ..JoinRequest::default()
    }
}

#[test]
fn agent_gets_client_certificate_and_no_keys() {
    let (_dir, admitter) = admitter();
    let response =
        admitter.admit(TokenRole::Agent, &request(TokenRole::Agent, "n1"), &cluster_info(), Timestamp::now()).unwrap();
    let leaf = &tls::certificates(response.client_certificate.as_bytes()).unwrap()[0];
    assert_eq!(ClientCertificate::read(leaf).unwrap().user.node_name(), Some("n1"));
    let withheld = [
        response.serving_certificate,
        response.peer_certificate,
        response.serving_ca_key,
        response.client_ca_key,
        response.peer_ca_key,
        response.front_proxy_ca_key,
        response.service_account_key,
    ];
    assert!(withheld.iter().all(String::is_empty));
}

#[test]
fn server_gets_ca_keys() {
    let (_dir, admitter) = admitter();
    let response = admitter
        .admit(TokenRole::Server, &request(TokenRole::Server, "m2"), &cluster_info(), Timestamp::now())
        .unwrap();
    let leaf = &tls::certificates(response.client_certificate.as_bytes()).unwrap()[0];
    let user = ClientCertificate::read(leaf).unwrap().user;
    assert_eq!(user.name, "system:master:m2");
    assert!(!user.in_group("system:masters"));
    assert!(Ca::from_pem(&response.client_ca, &response.client_ca_key).is_ok());
    assert!(tls::certificates(response.serving_certificate.as_bytes()).is_ok());
}

#[test]
fn agent_token_cannot_sign_server_request() {
    let (_dir, admitter) = admitter();
    let join_request = request(TokenRole::Server, "m2");
    let result = admitter.admit(TokenRole::Agent, &join_request, &cluster_info(), Timestamp::now());
    assert!(matches!(result, Err(AdmitError::Request { purpose: "client", source: RequestError::Subject { .. } })));
}

#[test]
fn taken_or_invalid_name_is_rejected() {
    let (_dir, admitter) = admitter();
    let taken = JoinClusterInfo { name_taken: true, ..cluster_info() };
    let join_request = request(TokenRole::Agent, "n1");
    assert!(matches!(
        admitter.admit(TokenRole::Agent, &join_request, &taken, Timestamp::now()),
        Err(AdmitError::Taken { .. })
    ));
    for name in ["", "N1", "a_b", "-a", "a..b", "a/b", "system:x"] {
        let join_request = request(TokenRole::Agent, name);
        let result = admitter.admit(TokenRole::Agent, &join_request, &cluster_info(), Timestamp::now());
        assert!(matches!(result, Err(AdmitError::Name { .. })), "{name}");
    }
}

#[test]
fn renewal_with_slow_clock_does_not_shorten_certificate() {
    let (_dir, admitter) = admitter();
    let until = Timestamp::now() + jiff::SignedDuration::from_hours(100 * 24);
    let expiry = |now| {
        let response = admitter.renew(&request(TokenRole::Agent, "n1"), &cluster_info(), now, until).unwrap();
        let leaf = &tls::certificates(response.client_certificate.as_bytes()).unwrap()[0];
        ClientCertificate::read(leaf).unwrap().not_after.as_second()
    };
    assert_eq!(expiry(Timestamp::UNIX_EPOCH), until.as_second());
    assert!(expiry(Timestamp::now()) > until.as_second());
}
