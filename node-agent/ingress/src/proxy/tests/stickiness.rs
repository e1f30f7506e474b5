//! Tests affinity cookies that several rules share, and `upstream-hash-by`.

use std::collections::BTreeSet;

use http::header::{COOKIE, SET_COOKIE};

use super::*;

async fn pods(count: usize) -> Vec<SocketAddr> {
    futures::future::join_all((0..count).map(async |_| EchoPod::start().await.address)).await
}

/// Routes `/` and `/api` to two Services with these annotations, and `/plain` to the first without them.
fn site(annotations: &[(&str, &str)], web: &[SocketAddr], api: &[SocketAddr]) -> Vec<Value> {
    let annotations = annotations.iter().map(|(name, value)| (format!("nginx.ingress.kubernetes.io/{name}"), *value));
    let spec = |paths: &[Value]| json!({"rules": [{"host": "a.example", "http": {"paths": paths}}]});
    let ingresses = vec![
        ingress(
            "sticky",
            "",
            &annotations.collect(),
            spec(&[path("Prefix", "/", "web"), path("Prefix", "/api", "api")]),
        ),
        ingress("plain", "", &json!({}), spec(&[path("Prefix", "/plain", "web")])),
    ];
    [ingresses, service("web", None, web), service("api", None, api)].concat()
}

/// Returns the port of the pod that responded, and updates the cookie as a browser does.
async fn visit(client: &mut Client, target: &str, cookie: &mut String) -> u64 {
    let mut request = request("GET", target, "");
    request.headers_mut().insert(COOKIE, cookie.parse().unwrap());
    client.ready().await.unwrap();
    let response = client.send_request(request).await.unwrap();
    if let Some(set_cookie) = response.headers().get(SET_COOKIE) {
        *cookie = set_cookie.to_str().unwrap().split_once(';').unwrap().0.to_owned();
    }
    read(response).await.1["pod"].as_u64().unwrap()
}

/// Returns the pods that answer many requests with the same cookie.
async fn pods_for(client: &mut Client, target: &str, cookie: &str) -> BTreeSet<u64> {
    let mut seen = BTreeSet::new();
    for _ in 0..64 {
        seen.insert(visit(client, target, &mut cookie.to_owned()).await);
    }
    seen
}

#[tokio::test]
async fn one_cookie_keeps_a_client_on_one_pod_of_each_service() {
    let annotations = [("affinity", "cookie"), ("session-cookie-path", "/")];
    let web = pods(3).await;
    let api = pods(12).await;
    let running = RunningProxy::start(&site(&annotations, &web, &api[..2])).await;
    let client = &mut running.client().await;
    for start in ["", "INGRESSCOOKIE=1767089743.33.41.7|0f5a"] {
        running.proxy.publish(fixture(&site(&annotations, &web, &api[..2])).table());
        let mut cookie = start.to_owned();
        let web_pod = visit(client, "/", &mut cookie).await;
        let concurrent = pods_for(client, "/api", &cookie).await;
        assert_eq!(concurrent, [visit(client, "/api", &mut cookie).await].into());
        running.proxy.publish(fixture(&site(&annotations, &web, &api)).table());
        assert_eq!(pods_for(client, "/api", &cookie).await, concurrent);
        assert_eq!(pods_for(client, "/", &cookie).await, [web_pod].into());
        assert_eq!(pods_for(client, "/plain", &cookie).await, [web_pod].into());
        assert_eq!(pods_for(client, "/", &format!("INGRESSCOOKIE=other; {cookie}")).await, [web_pod].into());
    }
}

#[tokio::test]
async fn cookie_stays_short_while_pods_are_replaced() {
    let running = RunningProxy::start(&[]).await;
    let client = &mut running.client().await;
    let mut cookie = String::new();
    for pod in pods(20).await {
        running.proxy.publish(fixture(&site(&[("affinity", "cookie")], &[pod], &[])).table());
        assert_eq!(visit(client, "/", &mut cookie).await, u64::from(pod.port()));
    }
    assert_eq!(cookie.split('.').count(), 16);
}

#[tokio::test]
async fn requests_with_the_same_key_go_to_the_same_pods() {
    let web = pods(4).await;
    let key = ("upstream-hash-by", "${remote_addr}-$arg_room$cookie_user");
    let running = RunningProxy::start(&site(&[key], &web, &[])).await;
    let client = &mut running.client().await;
    let pod = visit(client, "/?room=1", &mut "user=jane".to_owned()).await;
    assert_eq!(pods_for(client, "/plain?page=2&room=1", "a=b; user=jane").await, [pod].into());
    let mut seen = BTreeSet::new();
    for user in 0..100 {
        seen.insert(visit(client, "/", &mut format!("user={user}")).await);
    }
    assert_eq!(seen.len(), 4);
    let subsets = [key, ("upstream-hash-by-subset", "true"), ("upstream-hash-by-subset-size", "2")];
    running.proxy.publish(fixture(&site(&subsets, &web, &[])).table());
    assert_eq!(pods_for(client, "/", "user=jane").await.len(), 2);
}
