//! Tests of a single master: the endpoints it serves and who may access them.

use serde_json::{Value, json};
use xebec_control_plane::server::{Master, ServerError};
use xebec_proto::v1::{ClusterStatusRequest, CreateTokenRequest, DeleteTokenRequest, ListTokensRequest, Role};

use crate::support::*;

/// The RoleBinding that lets the ingress proxy read the TLS Secrets of Ingresses.
const INGRESS_ROLE_BINDING: &str = "rbac.authorization.k8s.io/v1/namespaces/default/rolebindings/system:ingress";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn new_cluster_serves_anonymous_and_admin_clients() {
    let dir = tempfile::tempdir().unwrap();
    let master = Master::start(init_config(dir.path(), "m1")).await.unwrap();
    ready(&master).await;
    anonymous_clients_get_only_public_endpoints(&master).await;
    the_admin_finds_the_default_objects(&master).await;
    unknown_server_names_do_not_change_the_certificate(&master).await;
    tokens_are_created_listed_and_deleted(&master).await;
    controllers_and_scheduler_run(&master).await;
    let status = cluster(&master).await.status(ClusterStatusRequest {}).await.unwrap().into_inner();
    assert_eq!((status.answered_by.as_str(), status.members.len()), ("m1", 1));
    assert_eq!(status.leader_id, status.members[0].member.as_ref().unwrap().id);
    master.shutdown().await;
    restarts_from_its_data_directory(dir.path()).await;
}

async fn anonymous_clients_get_only_public_endpoints(master: &Master) {
    let anonymous_tls = anonymous(master);
    for path in ["/healthz", "/livez", "/readyz", "/version", "/version/"] {
        assert_eq!(get(master, &anonymous_tls, path).await.0, 200, "{path}");
    }
    for page in ["livez", "readyz"] {
        let (code, checks) = get(master, &anonymous_tls, &format!("/{page}?verbose")).await;
        let hook_line = "[+]poststarthook/kube-apiserver-autoregistration ok\n";
        assert!(code == 200 && checks.as_str().unwrap().contains(hook_line), "{checks}");
    }
    for path in ["/", "/api", "/api/v1/namespaces", "/apis", "/metrics", "/openapi/v2"] {
        let (code, body) = get(master, &anonymous_tls, path).await;
        assert_eq!((code, &body["reason"]), (401, &json!("Unauthorized")), "{path}");
    }
    let (keys, group) = ("/openid/v1/jwks", "rbac.authorization.k8s.io");
    assert_eq!(get(master, &anonymous_tls, keys).await.0, 401);
    let binding = json!({
        "apiVersion": format!("{group}/v1"), "kind": "ClusterRoleBinding", "metadata": {"name": "keys-for-all"},
        "roleRef": {"apiGroup": group, "kind": "ClusterRole", "name": "system:service-account-issuer-discovery"},
        "subjects": [{"apiGroup": group, "kind": "Group", "name": "system:unauthenticated"}],
    });
    let bindings = format!("/apis/{group}/v1/clusterrolebindings");
    assert_eq!(rest(master, &admin(master), "POST", &bindings, Some(binding)).await.0, 201);
    let open = async || (get(master, &anonymous_tls, keys).await.0 == 200).then_some(());
    eventually("the JWKS is readable anonymously", open).await;
}

async fn the_admin_finds_the_default_objects(master: &Master) {
    let admin = admin(master);
    for (timeout, code) in [("30s", 200), ("soon", 400)] {
        assert_eq!(get(master, &admin, &format!("/api/v1/namespaces?timeout={timeout}")).await.0, code, "{timeout}");
    }
    let names = |list: &Value| -> Vec<String> {
        let items = list["items"].as_array().unwrap();
        items.iter().map(|item| item["metadata"]["name"].as_str().unwrap().to_owned()).collect()
    };
    let service = "/api/v1/namespaces/default/services/kubernetes";
    eventually("the kubernetes Service", async || (get(master, &admin, service).await.0 == 200).then_some(())).await;
    let (_, namespaces) = get(master, &admin, "/api/v1/namespaces").await;
    assert_eq!(names(&namespaces), ["default", "kube-node-lease", "kube-public", "kube-system"]);
    let (_, service) = get(master, &admin, service).await;
    assert_eq!(service["spec"]["clusterIP"], "10.43.0.1");
    let (code, _) = get(master, &admin, "/apis/rbac.authorization.k8s.io/v1/clusterroles/cluster-admin").await;
    assert_eq!(code, 200);
}

/// Checks that a Deployment results in pods bound to a node, with the real permissions of the controllers and
/// scheduler.
async fn controllers_and_scheduler_run(master: &Master) {
    let admin = admin(master);
    let create = async |path: &str, object| rest(master, &admin, "POST", path, Some(object)).await;
    let resources = json!({"cpu": "4", "memory": "8Gi", "pods": "110"});
    let ready = json!([{"type": "Ready", "status": "True", "reason": "Test", "message": "",
        "lastHeartbeatTime": "2030-01-01T00:00:00Z", "lastTransitionTime": "2030-01-01T00:00:00Z"}]);
    let status = json!({"capacity": resources, "allocatable": resources, "conditions": ready});
    let node = json!({"apiVersion": "v1", "kind": "Node", "metadata": {"name": "n1"}, "status": status});
    let (code, body) = create("/api/v1/nodes", node).await;
    assert_eq!(code, 201, "{body}");
    let labels = json!({"app": "till"});
    let deployment = json!({
        "apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "till"},
        "spec": {"replicas": 2, "selector": {"matchLabels": labels}, "template": {
            "metadata": {"labels": labels}, "spec": {"containers": [{"name": "c", "image": "till"}]}}},
    });
    let (code, body) = create("/apis/apps/v1/namespaces/default/deployments", deployment).await;
    assert_eq!(code, 201, "{body}");
    let bound = async || {
        let pods = get(master, &admin, "/api/v1/namespaces/default/pods").await.1;
        let on_node = |pod: &&Value| pod["spec"]["nodeName"] == "n1";
        (pods["items"].as_array()?.iter().filter(on_node).count() == 2).then_some(())
    };
    eventually("two pods bound to the node", bound).await;
    let backend = json!({"service": {"name": "till", "port": {"number": 80}}});
    let ingress = json!({
        "apiVersion": "networking.k8s.io/v1", "kind": "Ingress", "metadata": {"name": "door"},
        "spec": {"ingressClassName": "xebec", "defaultBackend": backend, "tls": [{"secretName": "key"}]},
    });
    let (code, body) = create("/apis/networking.k8s.io/v1/namespaces/default/ingresses", ingress).await;
    assert_eq!(code, 201, "{body}");
    for object_path in ["apps/v1/namespaces/kube-system/daemonsets/ingress", INGRESS_ROLE_BINDING] {
        let path = format!("/apis/{object_path}");
        eventually("the ingress DaemonSet and RoleBinding exist", async || {
            (get(master, &admin, &path).await.0 == 200).then_some(())
        })
        .await;
    }
    let namespace = json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "shop"}});
    assert_eq!(create("/api/v1/namespaces", namespace).await.0, 201);
    let account = "/api/v1/namespaces/shop/serviceaccounts/default";
    eventually("the default service account exists", async || {
        (get(master, &admin, account).await.0 == 200).then_some(())
    })
    .await;
    rest(master, &admin, "DELETE", "/api/v1/namespaces/shop", None).await;
    let is_deleted = async || (get(master, &admin, "/api/v1/namespaces/shop").await.0 == 404).then_some(());
    eventually("the namespace is deleted", is_deleted).await;
}

/// A client that requests an unknown server name gets the existing certificate, and the name is not added to it.
async fn unknown_server_names_do_not_change_the_certificate(master: &Master) {
    let served_certificate = async || {
        let stream = connect(master, &anonymous(master)).await;
        stream.get_ref().1.peer_certificates().unwrap()[0].clone()
    };
    let before = served_certificate().await;
    let connector = tokio_rustls::TlsConnector::from(anonymous(master));
    for number in 0..100 {
        let tcp = tokio::net::TcpStream::connect(endpoint(master).to_string()).await.unwrap();
        let name = format!("stranger-{number}.example.com").try_into().unwrap();
        let refused = connector.connect(name, tcp).await.unwrap_err().to_string();
        assert!(refused.contains("not valid for name"), "{refused}");
    }
    assert_eq!(served_certificate().await, before);
}

async fn tokens_are_created_listed_and_deleted(master: &Master) {
    let mut cluster = cluster(master).await;
    let create = CreateTokenRequest { role: Role::Agent.into(), ttl_seconds: 60, description: "rack 7".into() };
    let created: xebec_proto::token::JoinToken =
        cluster.create_token(create).await.unwrap().into_inner().token.parse().unwrap();
    let listed = cluster.list_tokens(ListTokensRequest {}).await.unwrap().into_inner().tokens;
    let entry = listed.iter().find(|token| token.id == created.id).unwrap();
    assert_eq!((entry.description.as_str(), entry.expired, listed.len()), ("rack 7", false, 3));
    cluster.delete_token(DeleteTokenRequest { id: created.id.clone() }).await.unwrap();
    let not_found = cluster.delete_token(DeleteTokenRequest { id: created.id }).await.unwrap_err();
    assert_eq!(not_found.code(), tonic::Code::NotFound);
}

async fn restarts_from_its_data_directory(dir: &std::path::Path) {
    let master = Master::start(restart_config(dir)).await.unwrap();
    assert!(master.join_commands().is_none());
    ready(&master).await;
    let admin = admin(&master);
    assert_eq!(get(&master, &admin, "/api/v1/namespaces/kube-system").await.0, 200);
    master.shutdown().await;
}

#[tokio::test]
async fn incomplete_or_invalid_config_is_rejected() {
    let dir = tempfile::tempdir().unwrap();
    let start_with = |edit: fn(&mut xebec_control_plane::server::ServerConfig)| {
        let mut config = config(dir.path(), "m1");
        edit(&mut config);
        Master::start(config)
    };
    assert!(matches!(start_with(|_| ()).await, Err(ServerError::NoCluster { .. })));
    let bad_name = start_with(|config| (config.cluster_init, config.name) = (true, "M 1".into())).await;
    assert!(matches!(bad_name, Err(ServerError::Name { .. })));
    let unspecified_address =
        start_with(|config| (config.cluster_init, config.advertise_address) = (true, "0.0.0.0".into())).await;
    assert!(matches!(unspecified_address, Err(ServerError::Advertise { .. })));
    let wrong_family =
        start_with(|config| (config.cluster_init, config.advertise_address) = (true, "2001:db8::1".into())).await;
    assert!(matches!(wrong_family, Err(ServerError::AdvertiseFamily { .. })));
    let overlap = start_with(|config| (config.cluster_init, config.service_cidr) = (true, config.cluster_cidr)).await;
    assert!(matches!(overlap, Err(ServerError::Network { .. })));
}
