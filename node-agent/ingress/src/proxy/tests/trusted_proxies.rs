//! Tests trusted load balancers and CDNs in front of the proxy.

use super::*;

pub(super) fn settings(data: Value) -> Value {
    let metadata = json!({"name": "xebec-network", "namespace": "kube-system"});
    json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": data})
}

#[tokio::test]
async fn forwarded_headers_of_a_trusted_proxy_are_used() {
    let pod = EchoPod::start().await;
    let annotations = json!({
        "nginx.ingress.kubernetes.io/force-ssl-redirect": "true",
        "nginx.ingress.kubernetes.io/whitelist-source-range": "192.0.2.0/24",
    });
    let mut objects = ingress_objects(&annotations, None, &[pod.address]);
    let running = RunningProxy::start(&objects).await;
    let mut client = running.client().await;
    let forwarded_request = || {
        let mut forwarded_request = request("GET", "/", "");
        let echoed = [("for", "192.0.2.7"), ("proto", "https"), ("host", "shop.example")];
        for (name, value) in echoed {
            let name = http::HeaderName::try_from(format!("x-forwarded-{name}")).unwrap();
            forwarded_request.headers_mut().insert(name, value.parse().unwrap());
        }
        forwarded_request
    };
    assert_eq!(send(&mut client, forwarded_request()).await.0, 308);
    objects.push(settings(json!({"use-forwarded-headers": "true", "proxy-real-ip-cidr": "127.0.0.0/8"})));
    running.proxy.publish(fixture(&objects).table());
    let (status, echoed) = send(&mut client, forwarded_request()).await;
    let echoed = json!([echoed["from"], echoed["scheme"], echoed["host"]]);
    assert_eq!((status, echoed), (200, json!(["192.0.2.7", "https", "shop.example"])));
}

#[tokio::test]
async fn proxy_protocol_header_sets_the_client_address() {
    let pod = EchoPod::start().await;
    let mut objects = ingress_objects(&json!({}), None, &[pod.address]);
    objects.push(settings(json!({"use-proxy-protocol": "true"})));
    let running = RunningProxy::start(&objects).await;
    let mut tcp = TcpStream::connect(running.http).await.unwrap();
    let raw_request = "GET / HTTP/1.1\r\nhost: a.example\r\nconnection: close\r\n\r\n";
    tcp.write_all(format!("PROXY TCP4 192.0.2.7 192.0.2.9 5 443\r\n{raw_request}").as_bytes()).await.unwrap();
    let mut response = String::new();
    tcp.read_to_string(&mut response).await.unwrap();
    assert!(response.contains(r#""from":"192.0.2.7""#) && response.contains(r#""scheme":"https""#), "{response}");
    let mut other = TcpStream::connect(running.http).await.unwrap();
    other.write_all(raw_request.as_bytes()).await.unwrap();
    assert!(
        matches!(other.read(&mut [0; 64]).await, Ok(0) | Err(_)),
        "a connection without a PROXY header must get no response"
    );
}
