//! Tests the effect of Ingress annotations on proxied traffic.

use http::header::{COOKIE, SET_COOKIE};

use super::trusted_proxies::settings;
use super::*;

/// Sends a request with `cookie`. Returns the port of the pod that responded and the client's resulting cookie.
async fn send_with_cookie(client: &mut Client, cookie: Option<&str>) -> (u64, Option<String>) {
    let mut sent_request = request("GET", "/", "");
    if let Some(cookie) = cookie {
        sent_request.headers_mut().insert(COOKIE, cookie.parse().unwrap());
    }
    client.ready().await.unwrap();
    let response = client.send_request(sent_request).await.unwrap();
    let set_cookie = response.headers().get(SET_COOKIE).map(|set_cookie| set_cookie.to_str().unwrap().to_owned());
    let set_cookie = set_cookie.map(|set_cookie| set_cookie.split_once(';').unwrap().0.to_owned());
    let pod = read(response).await.1["pod"].as_u64().unwrap();
    (pod, set_cookie.or_else(|| cookie.map(str::to_owned)))
}

#[tokio::test]
async fn basic_auth_admits_only_valid_credentials() {
    let pod = EchoPod::start().await;
    let annotations = json!({
        "nginx.ingress.kubernetes.io/auth-type": "basic",
        "nginx.ingress.kubernetes.io/auth-secret": "people",
        "nginx.ingress.kubernetes.io/auth-realm": "shop",
    });
    let mut objects = ingress_objects(&annotations, None, &[pod.address]);
    let running = RunningProxy::start(&objects).await;
    let mut client = running.client().await;
    assert_eq!(send(&mut client, request("GET", "/", "")).await.0, 503, "the password Secret does not exist yet");
    let file = k8s_openapi::ByteString(b"jane:$apr1$r31.....$G/cElGhD0cboYkZN5h5Ne/".to_vec());
    let metadata = json!({"name": "people", "namespace": "shop"});
    objects.push(json!({"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "data": {"auth": file}}));
    running.proxy.publish(fixture(&objects).table());
    client.ready().await.unwrap();
    let rejected = client.send_request(request("GET", "/", "")).await.unwrap();
    assert_eq!(
        (rejected.status().as_u16(), &rejected.headers()["www-authenticate"]),
        (401, &"Basic realm=\"shop\"".parse().unwrap())
    );
    drop(read(rejected).await);
    // jane:secret, jane:other, john:secret
    for (credentials, expected) in [("amFuZTpzZWNyZXQ=", 200), ("amFuZTpvdGhlcg==", 401), ("am9objpzZWNyZXQ=", 401)] {
        let mut sent_request = request("GET", "/", "");
        sent_request.headers_mut().insert(http::header::AUTHORIZATION, format!("Basic {credentials}").parse().unwrap());
        assert_eq!(send(&mut client, sent_request).await.0, expected, "{credentials}");
    }
    let paused = running.proxy.shared.logins.pause();
    let mut unknown_user = request("GET", "/", "");
    unknown_user.headers_mut().insert(http::header::AUTHORIZATION, "Basic am9objpzZWNyZXQ=".parse().unwrap());
    let mut response = Box::pin(send(&mut client, unknown_user));
    let early = tokio::time::timeout(Duration::from_millis(200), &mut response).await;
    assert!(early.is_err(), "an unknown user was rejected without a password check");
    drop(paused);
    assert_eq!(response.await.0, 401);
}

/// A fake authentication service that admits requests with the cookie `in=1` as user jane, and sends each request to
/// `auth_requests`.
async fn fake_auth_service(listener: TcpListener, auth_requests: tokio::sync::mpsc::UnboundedSender<String>) {
    while let Ok((mut tcp, _)) = listener.accept().await {
        let mut received = Vec::new();
        while !received.ends_with(b"\r\n\r\n") {
            assert!(tcp.read_buf(&mut received).await.unwrap() > 0);
        }
        let received = String::from_utf8(received).unwrap();
        let verdict = if received.contains("in=1") { "200 OK\r\nx-note: jane\r\nset-cookie: seen=1" } else { "401 No" };
        let response = format!("HTTP/1.1 {verdict}\r\ncontent-length: 0\r\nconnection: close\r\n\r\n");
        tcp.write_all(response.as_bytes()).await.unwrap();
        auth_requests.send(received).unwrap();
    }
}

#[tokio::test]
async fn external_auth_service_controls_access() {
    let (pod, listener) = (EchoPod::start().await, listener().await);
    let service = listener.local_addr().unwrap();
    let (sender, mut auth_requests) = tokio::sync::mpsc::unbounded_channel();
    tokio::spawn(fake_auth_service(listener, sender));
    let annotations = json!({
        "nginx.ingress.kubernetes.io/auth-url": format!("http://{service}/auth"),
        "nginx.ingress.kubernetes.io/auth-signin": "https://login.example/",
        "nginx.ingress.kubernetes.io/auth-response-headers": "X-Note",
    });
    let running = RunningProxy::start(&ingress_objects(&annotations, None, &[pod.address])).await;
    let mut client = running.client().await;
    let sent = client.send_request(request("POST", "/x", "hello")).await.unwrap();
    let location = sent.headers()["location"].to_str().unwrap();
    assert_eq!((sent.status().as_u16(), location), (302, "https://login.example/?rd=http://a.example%2Fx"));
    drop(read(sent).await);
    let auth_request = auth_requests.recv().await.unwrap();
    assert!(auth_request.starts_with("GET /auth HTTP/1.1\r\n"), "{auth_request}");
    for line in [
        format!("host: {service}"),
        "x-original-url: http://a.example/x".to_owned(),
        "x-original-method: POST".to_owned(),
    ] {
        assert!(auth_request.contains(&format!("\r\n{line}\r\n")), "{line} in {auth_request}");
    }
    let mut allowed = request("POST", "/x", "hello");
    for (name, value) in [("cookie", "in=1"), ("x-note", "admin"), ("x_note", "admin")] {
        allowed.headers_mut().insert(name, value.parse().unwrap());
    }
    let response = running.client().await.send_request(allowed).await.unwrap();
    assert_eq!(response.headers()[SET_COOKIE], "seen=1");
    let (status, echoed) = read(response).await;
    assert_eq!((status, &echoed["note"], &echoed["body"]), (200, &json!("jane"), &json!("hello")));
}

#[tokio::test]
async fn external_name_service_is_resolved_through_dns() {
    let pod = EchoPod::start().await;
    let mut objects = ingress_objects(&json!({"nginx.ingress.kubernetes.io/upstream-vhost": "api.example"}), None, &[]);
    objects[0]["spec"] = json!({"type": "ExternalName", "externalName": "api.example"});
    let running = RunningProxy::start(&objects).await;
    running.proxy.shared.resolver.store(("api.example".to_owned(), 80), vec![pod.address]);
    let (status, echoed) = send(&mut running.client().await, request("GET", "/x", "")).await;
    assert_eq!((status, &echoed["line"], &echoed["host"]), (200, &json!("GET /x"), &json!("api.example")));
}

#[tokio::test]
async fn hsts_header_is_sent_only_over_https() {
    let pod = EchoPod::start().await;
    let mut objects = ingress_objects(&json!({}), None, &[pod.address]);
    objects.push(secret("tls", &["a.example"]));
    objects.push(settings(json!({"hsts": "true"})));
    let running = RunningProxy::start(&objects).await;
    let stream = running.tls("a.example", b"http/1.1").await;
    let (mut client, connection) = http1::handshake(TokioIo::new(stream)).await.unwrap();
    tokio::spawn(connection);
    let response = client.send_request(request("GET", "/", "")).await.unwrap();
    assert_eq!(response.headers()["strict-transport-security"], "max-age=31536000; includeSubDomains");
    let plain = running.client().await.send_request(request("GET", "/", "")).await.unwrap();
    assert_eq!((plain.status().as_u16(), plain.headers().get("strict-transport-security")), (308, None));
}

#[tokio::test]
async fn cookie_affinity_lasts_until_the_pod_is_removed() {
    let pods = [EchoPod::start().await.address, EchoPod::start().await.address, EchoPod::start().await.address];
    let annotations = json!({"nginx.ingress.kubernetes.io/affinity": "cookie"});
    let running = RunningProxy::start(&ingress_objects(&annotations, None, &pods)).await;
    let mut client = running.client().await;
    let (first, cookie) = send_with_cookie(&mut client, None).await;
    for _ in 0..20 {
        assert_eq!(send_with_cookie(&mut client, cookie.as_deref()).await, (first, cookie.clone()));
    }
    let others: Vec<SocketAddr> = pods.into_iter().filter(|pod| u64::from(pod.port()) != first).collect();
    running.proxy.publish(fixture(&ingress_objects(&annotations, None, &others)).table());
    let (second, changed) = send_with_cookie(&mut client, cookie.as_deref()).await;
    assert!(second != first && changed.is_some() && changed != cookie);
    assert_eq!(send_with_cookie(&mut client, changed.as_deref()).await, (second, changed));
}
