//! Sends every HTTP method through the pod, Service and node proxy subresources.

use super::clients::Rest;
use crate::proxy;
use crate::support::eventually;
use xebec_control_plane::server::Master;

const VERBS: [&str; 5] = ["GET", "POST", "PUT", "PATCH", "DELETE"];

/// Runs all checks and returns the number of requests.
pub(super) async fn run(master: &Master, rest: &Rest) -> usize {
    let node = proxy::start_echo_backend(master).await;
    for target in ["pods/web:8080", "services/web:80"] {
        for verb in VERBS {
            let uri = format!("/api/v1/namespaces/default/{target}/proxy/a");
            let reply = rest.send(verb, &uri, &[], "b").await;
            assert_eq!((reply.code, reply.json()), (200, format!("{verb} /a b").into()), "{uri}");
        }
    }
    let health = async || (rest.get("/api/v1/nodes/n1/proxy/healthz").await.code == 200).then_some(());
    eventually("the node's health check succeeds", health).await;
    for verb in VERBS.iter().skip(1) {
        let reply = rest.send(verb, "/api/v1/nodes/n1/proxy/healthz", &[], "").await;
        assert_eq!((reply.code, verb), (200, verb));
    }
    drop(node);
    3 * VERBS.len()
}
