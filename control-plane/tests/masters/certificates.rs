//! Tests listing and renewing certificates on a running cluster.

use rustls::pki_types::CertificateDer;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tonic::Code;
use xebec_control_plane::server::Master;
use xebec_proto::dial::dial;
use xebec_proto::join::{JoinIdentity, join};
use xebec_proto::v1::cluster_client::ClusterClient;
use xebec_proto::v1::{Certificate, ListCertificatesRequest, ListCertificatesResponse, RenewCertificateRequest, Role};

use crate::fake_node::{FakeNode, Ports};
use crate::support::*;

async fn list(master: &Master) -> ListCertificatesResponse {
    cluster(master).await.list_certificates(ListCertificatesRequest {}).await.unwrap().into_inner()
}

async fn renew(master: &Master, name: &str) -> Result<Certificate, tonic::Status> {
    let request = RenewCertificateRequest { name: name.to_owned() };
    Ok(cluster(master).await.renew_certificate(request).await?.into_inner().certificate.unwrap())
}

/// Returns the serving certificate that a master presents to a new connection.
async fn served_certificate(master: &Master) -> CertificateDer<'static> {
    connect(master, &admin(master)).await.get_ref().1.peer_certificates().unwrap()[0].clone()
}

fn certificate_names(name: &str) -> Vec<String> {
    ["admin", "client", "front-proxy", "peer", "serving"].iter().map(|purpose| format!("{name}/{purpose}")).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn masters_renew_their_certificates_without_closing_connections() {
    let dirs = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let m1 = Master::start(init_config(dirs[0].path(), "m1")).await.unwrap();
    let join_token = token(&m1.join_commands().unwrap().server);
    let m2 = Master::start(joining_config(dirs[1].path(), "m2", &m1, join_token)).await.unwrap();
    ready(&m2).await;
    let all = async || Some(list(&m1).await).filter(|listed| listed.silent_masters.is_empty());
    let all = eventually("both masters to list their certificates", all).await.certificates;
    let names: Vec<String> = all.into_iter().map(|certificate| certificate.name).collect();
    let master_certificates = [certificate_names("m1"), certificate_names("m2")].concat();
    let cas = |names: &[&str]| names.iter().map(|name| (*name).to_owned()).collect::<Vec<_>>();
    let expected =
        [cas(&["client-ca", "front-proxy-ca"]), master_certificates.clone(), cas(&["peer-ca", "serving-ca"])];
    assert_eq!(names, expected.concat());

    let before = (served_certificate(&m1).await, served_certificate(&m2).await);
    let mut open = connect(&m2, &admin(&m2)).await;
    for name in &master_certificates {
        assert_eq!(renew(&m1, name).await.unwrap().name, *name);
    }
    assert!(
        served_certificate(&m1).await != before.0 && served_certificate(&m2).await != before.1,
        "new connections get the renewed certificates"
    );
    open.write_all(b"GET /livez HTTP/1.1\r\nhost: m2\r\n\r\n").await.unwrap();
    let mut response = [0; 12];
    open.read_exact(&mut response).await.unwrap();
    assert_eq!(&response, b"HTTP/1.1 200");
    create_with_retry(&m2, "/api/v1/namespaces/default/configmaps", config_map("after")).await;

    for (name, code) in
        [("serving-ca", Code::FailedPrecondition), ("m9/peer", Code::NotFound), ("m2/mast", Code::NotFound)]
    {
        assert_eq!(renew(&m1, name).await.unwrap_err().code(), code, "{name}");
    }
    m2.shutdown().await;
    assert_eq!(list(&m1).await.silent_masters, ["m2"]);
    m1.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_renews_its_certificate_on_request() {
    let dir = tempfile::tempdir().unwrap();
    let master = Master::start(init_config(dir.path(), "m1")).await.unwrap();
    ready(&master).await;
    let node = FakeNode::join(&master, "n1", Ports::new()).await;
    let node_certificate = async || {
        let mut known = list(&master).await.certificates.into_iter();
        known.find(|certificate| certificate.name == "n1/node" && certificate.renewed_from != 0)
    };
    let before = eventually("the node to report its certificate", node_certificate).await;
    assert_eq!((before.subject.as_str(), before.purpose.as_str()), ("system:node:n1", "node"));
    assert!(before.issuer.starts_with("xebec-client-ca@") && before.renewed_from < before.valid_until);
    let renewed = renew(&master, "n1/node").await.unwrap();
    assert!(renewed.name == "n1/node" && renewed.valid_until >= before.valid_until);
    assert_eq!(
        get(&master, &node.tls, "/api/v1/nodes/n1").await.0,
        200,
        "the old certificate stays valid until the new one is used"
    );

    let channel = dial(&endpoint(&master), node.tls.clone(), TIMEOUT).await.unwrap();
    let denied = ClusterClient::new(channel).list_certificates(ListCertificatesRequest {}).await.unwrap_err();
    assert_eq!(denied.code(), Code::PermissionDenied);
    let (_, metrics) = get(&master, &admin(&master), "/metrics").await;
    for purpose in ["serving", "node", "authority"] {
        let line = format!("xebec_certificate_expiration_seconds{{purpose=\"{purpose}\"}} ");
        assert!(metrics.as_str().unwrap().contains(&line), "{line} is missing");
    }

    let join_token = token(&master.join_commands().unwrap().agent);
    let offline_node = JoinIdentity { role: Role::Agent, name: "n2".into(), addresses: Vec::new() };
    join(&endpoint(&master), &join_token, &offline_node, TIMEOUT).await.unwrap();
    for (name, code) in [("n2/node", Code::FailedPrecondition), ("n9/node", Code::NotFound)] {
        assert_eq!(renew(&master, name).await.unwrap_err().code(), code, "{name}");
    }
    drop(node);
    master.shutdown().await;
}
