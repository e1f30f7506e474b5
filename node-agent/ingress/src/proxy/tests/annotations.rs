//! What annotations change in what passes.

use http::header::{COOKIE, SET_COOKIE};

use super::trusted::settings;
use super::*;

/// The pod that answers a client with this cookie, and the cookie that the client has then.
async fn ask_with(client: &mut Client, cookie: Option<&str>) -> (u64, Option<String>) {
    let mut asked = request("GET", "/", "");
    if let Some(cookie) = cookie {
        asked.headers_mut().insert(COOKIE, cookie.parse().unwrap());
    }
    client.ready().await.unwrap();
    let answer = client.send_request(asked).await.unwrap();
    let told = answer.headers().get(SET_COOKIE).map(|told| told.to_str().unwrap().to_owned());
    let told = told.map(|told| told.split_once(';').unwrap().0.to_owned());
    let pod = read(answer).await.1["pod"].as_u64().unwrap();
    (pod, told.or_else(|| cookie.map(str::to_owned)))
}

#[tokio::test]
async fn who_has_a_password_comes_in() {
    let pod = Pod::start().await;
    let annotations = json!({
        "nginx.ingress.kubernetes.io/auth-type": "basic",
        "nginx.ingress.kubernetes.io/auth-secret": "people",
        "nginx.ingress.kubernetes.io/auth-realm": "shop",
    });
    let mut objects = web(&annotations, None, &[pod.address]);
    let running = RunningProxy::start(&objects).await;
    let mut client = running.client().await;
    assert_eq!(ask(&mut client, request("GET", "/", "")).await.0, 503, "there are no passwords");
    let file = k8s_openapi::ByteString(b"jane:$apr1$r31.....$G/cElGhD0cboYkZN5h5Ne/".to_vec());
    let metadata = json!({"name": "people", "namespace": "shop"});
    objects.push(json!({"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "data": {"auth": file}}));
    running.proxy.publish(world(&objects).table());
    client.ready().await.unwrap();
    let refused = client.send_request(request("GET", "/", "")).await.unwrap();
    assert_eq!(
        (refused.status().as_u16(), &refused.headers()["www-authenticate"]),
        (401, &"Basic realm=\"shop\"".parse().unwrap())
    );
    drop(read(refused).await);
    // jane:secret, jane:other, john:secret
    for (said, expected) in [("amFuZTpzZWNyZXQ=", 200), ("amFuZTpvdGhlcg==", 401), ("am9objpzZWNyZXQ=", 401)] {
        let mut asked = request("GET", "/", "");
        asked.headers_mut().insert(http::header::AUTHORIZATION, format!("Basic {said}").parse().unwrap());
        assert_eq!(ask(&mut client, asked).await.0, expected, "{said}");
    }
}

/// Lets in who has the cookie `in=1`, and calls them jane. Sends what it was asked.
async fn judge(listener: TcpListener, asked: tokio::sync::mpsc::UnboundedSender<String>) {
    while let Ok((mut tcp, _)) = listener.accept().await {
        let mut heard = Vec::new();
        while !heard.ends_with(b"\r\n\r\n") {
            assert!(tcp.read_buf(&mut heard).await.unwrap() > 0);
        }
        let heard = String::from_utf8(heard).unwrap();
        let verdict = if heard.contains("in=1") { "200 OK\r\nx-note: jane\r\nset-cookie: seen=1" } else { "401 No" };
        let answer = format!("HTTP/1.1 {verdict}\r\ncontent-length: 0\r\nconnection: close\r\n\r\n");
        tcp.write_all(answer.as_bytes()).await.unwrap();
        asked.send(heard).unwrap();
    }
}

#[tokio::test]
async fn another_service_says_who_comes_in() {
    let (pod, listener) = (Pod::start().await, listener().await);
    let service = listener.local_addr().unwrap();
    let (sender, mut asked) = tokio::sync::mpsc::unbounded_channel();
    tokio::spawn(judge(listener, sender));
    let annotations = json!({
        "nginx.ingress.kubernetes.io/auth-url": format!("http://{service}/auth"),
        "nginx.ingress.kubernetes.io/auth-signin": "https://login.example/",
        "nginx.ingress.kubernetes.io/auth-response-headers": "X-Note",
    });
    let running = RunningProxy::start(&web(&annotations, None, &[pod.address])).await;
    let mut client = running.client().await;
    let sent = client.send_request(request("POST", "/x", "hello")).await.unwrap();
    let place = sent.headers()["location"].to_str().unwrap();
    assert_eq!((sent.status().as_u16(), place), (302, "https://login.example/?rd=http://a.example%2Fx"));
    drop(read(sent).await);
    let question = asked.recv().await.unwrap();
    assert!(question.starts_with("GET /auth HTTP/1.1\r\n"), "{question}");
    for line in [
        format!("host: {service}"),
        "x-original-url: http://a.example/x".to_owned(),
        "x-original-method: POST".to_owned(),
    ] {
        assert!(question.contains(&format!("\r\n{line}\r\n")), "{line} in {question}");
    }
    let mut allowed = request("POST", "/x", "hello");
    for (name, value) in [("cookie", "in=1"), ("x-note", "admin"), ("x_note", "admin")] {
        allowed.headers_mut().insert(name, value.parse().unwrap());
    }
    let answer = running.client().await.send_request(allowed).await.unwrap();
    assert_eq!(answer.headers()[SET_COOKIE], "seen=1");
    let (status, told) = read(answer).await;
    assert_eq!((status, &told["note"], &told["body"]), (200, &json!("jane"), &json!("hello")));
}

#[tokio::test]
async fn a_host_outside_is_asked_where_dns_says() {
    let pod = Pod::start().await;
    let mut objects = web(&json!({"nginx.ingress.kubernetes.io/upstream-vhost": "api.example"}), None, &[]);
    objects[0]["spec"] = json!({"type": "ExternalName", "externalName": "api.example"});
    let running = RunningProxy::start(&objects).await;
    running.proxy.shared.resolver.keep(("api.example".to_owned(), 80), vec![pod.address]);
    let (status, told) = ask(&mut running.client().await, request("GET", "/x", "")).await;
    assert_eq!((status, &told["line"], &told["host"]), (200, &json!("GET /x"), &json!("api.example")));
}

#[tokio::test]
async fn browsers_are_told_to_stay_with_https() {
    let pod = Pod::start().await;
    let mut objects = web(&json!({}), None, &[pod.address]);
    objects.push(secret("tls", &["a.example"]));
    objects.push(settings(json!({"hsts": "true"})));
    let running = RunningProxy::start(&objects).await;
    let stream = running.tls("a.example", b"http/1.1").await;
    let (mut client, connection) = http1::handshake(TokioIo::new(stream)).await.unwrap();
    tokio::spawn(connection);
    let answer = client.send_request(request("GET", "/", "")).await.unwrap();
    assert_eq!(answer.headers()["strict-transport-security"], "max-age=31536000; includeSubDomains");
    let plain = running.client().await.send_request(request("GET", "/", "")).await.unwrap();
    assert_eq!((plain.status().as_u16(), plain.headers().get("strict-transport-security")), (308, None));
}

#[tokio::test]
async fn a_client_stays_with_its_pod_while_that_is_there() {
    let pods = [Pod::start().await.address, Pod::start().await.address, Pod::start().await.address];
    let annotations = json!({"nginx.ingress.kubernetes.io/affinity": "cookie"});
    let running = RunningProxy::start(&web(&annotations, None, &pods)).await;
    let mut client = running.client().await;
    let (first, cookie) = ask_with(&mut client, None).await;
    for _ in 0..20 {
        assert_eq!(ask_with(&mut client, cookie.as_deref()).await, (first, cookie.clone()));
    }
    let others: Vec<SocketAddr> = pods.into_iter().filter(|pod| u64::from(pod.port()) != first).collect();
    running.proxy.publish(world(&web(&annotations, None, &others)).table());
    let (second, changed) = ask_with(&mut client, cookie.as_deref()).await;
    assert!(second != first && changed.is_some() && changed != cookie);
    assert_eq!(ask_with(&mut client, changed.as_deref()).await, (second, changed));
}
