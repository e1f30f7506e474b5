//! Tests route filters, retries and timeouts, and the dedicated ports of Gateways.

use xebec_test_support::wait;

use super::*;
use crate::table::testing::{gateway, route};

/// Returns a Gateway, an HTTPRoute with `rule`, and Service `web` backed by `pods`.
fn gateway_objects(port: u16, mut rule: Value, pods: &[SocketAddr]) -> Vec<Value> {
    rule["backendRefs"] = json!([{"name": "web", "port": 80}]);
    let listeners = json!([{"name": "web", "port": port, "protocol": "HTTP"}]);
    let route = route("HTTPRoute", "web", "web", &[], &json!([rule]));
    [gateway("web", "", &listeners), service("web", None, pods), vec![route]].concat()
}

#[tokio::test]
async fn filters_modify_headers_and_rewrite_the_url() {
    let pod = EchoPod::start().await;
    let path = json!({"type": "ReplacePrefixMatch", "replacePrefixMatch": "/b"});
    let rule = json!({
        "matches": [{"path": {"type": "PathPrefix", "value": "/a"}}],
        "filters": [
            {"type": "RequestHeaderModifier", "requestHeaderModifier": {"set": [{"name": "X-Note", "value": "read"}]}},
            {"type": "ResponseHeaderModifier", "responseHeaderModifier": {"set": [{"name": "X-Note", "value": "seen"}]}},
            {"type": "URLRewrite", "urlRewrite": {"hostname": "b.example", "path": path}},
        ],
    });
    let running = RunningProxy::start(&gateway_objects(80, rule, &[pod.address])).await;
    let response = running.client().await.send_request(request("GET", "/a/x?c=d", "")).await.unwrap();
    assert_eq!(response.headers()["x-note"], "seen");
    let (status, echoed) = read(response).await;
    let echoed = json!([echoed["line"], echoed["host"], echoed["note"]]);
    assert_eq!((status, echoed), (200, json!(["GET /b/x?c=d", "b.example", "read"])));
    assert_eq!(send(&mut running.client().await, request("GET", "/c", "")).await.0, 404);
}

#[tokio::test]
async fn mirrored_request_includes_the_body() {
    let pod = EchoPod::start().await;
    let listener = listener().await;
    let filter = json!({"type": "RequestMirror", "requestMirror": {"backendRef": {"name": "copy", "port": 80}}});
    let mut objects = gateway_objects(80, json!({"filters": [filter]}), &[pod.address]);
    objects.extend(service("copy", None, &[listener.local_addr().unwrap()]));
    let running = RunningProxy::start(&objects).await;
    assert_eq!(send(&mut running.client().await, request("POST", "/x", "hello")).await.1["body"], "hello");
    let (mut tcp, _) = listener.accept().await.unwrap();
    let mut received = Vec::new();
    while !received.ends_with(b"hello") {
        assert!(tcp.read_buf(&mut received).await.unwrap() > 0);
    }
    assert!(received.starts_with(b"POST /x HTTP/1.1\r\n"));
}

#[tokio::test]
async fn retries_and_timeouts_follow_the_rule() {
    let listener = listener().await;
    let flaky = listener.local_addr().unwrap();
    tokio::spawn(async move {
        for status in ["500 No", "200 Yes", "500 No", "500 No"] {
            let (mut tcp, _) = listener.accept().await.unwrap();
            assert!(tcp.read(&mut [0; 4096]).await.unwrap() > 0);
            let response = format!("HTTP/1.1 {status}\r\ncontent-length: 0\r\nconnection: close\r\n\r\n");
            tcp.write_all(response.as_bytes()).await.unwrap();
        }
    });
    let running =
        RunningProxy::start(&gateway_objects(80, json!({"retry": {"codes": [500], "attempts": 1}}), &[flaky])).await;
    let mut client = running.client().await;
    assert_eq!(send(&mut client, request("GET", "/", "")).await.0, 200);
    assert_eq!(send(&mut client, request("GET", "/", "")).await.0, 500);
    let pod = EchoPod::start().await;
    running
        .proxy
        .publish(fixture(&gateway_objects(80, json!({"timeouts": {"request": "1ms"}}), &[pod.address])).table());
    assert_eq!(send(&mut client, request("GET", "/slow", "")).await.0, 504);
}

#[tokio::test]
async fn dedicated_port_is_open_only_while_the_gateway_exists() {
    let pod = EchoPod::start().await;
    let dedicated = listener().await.local_addr().unwrap();
    let annotations = json!({"xebec.dev/gateway": "shop/web"});
    let mut objects = gateway_objects(8080, json!({}), &[pod.address]);
    objects.push(json!({
        "apiVersion": "v1", "kind": "Service",
        "metadata": {"name": "gateway-web", "namespace": "kube-system", "annotations": annotations},
        "spec": {"ports": [{"port": 8080, "targetPort": dedicated.port()}]},
    }));
    let running = RunningProxy::start(&objects).await;
    let mut reused = client(dedicated).await;
    assert_eq!(send(&mut reused, request("GET", "/", "")).await.0, 200);
    assert_eq!(send(&mut running.client().await, request("GET", "/", "")).await.0, 404);
    running.proxy.publish(fixture(&[]).table());
    // The port may be reassigned to another Gateway, which this connection must not be able to reach.
    wait::until_async("the connection and the port to close", Duration::from_secs(60), async || {
        let is_open = reused.ready().await.is_ok() || TcpStream::connect(dedicated).await.is_ok();
        if is_open { Err(wait::reason("still open")) } else { Ok(()) }
    })
    .await
    .unwrap();
}
