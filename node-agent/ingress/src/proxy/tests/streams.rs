//! Tests TLS, TCP and UDP routes.

use std::io::ErrorKind;

use tokio::net::UdpSocket;

use super::*;
use crate::table::testing::{gateway, route};

/// Returns a Gateway with one listener, and a route to a Service backed by `pods`.
fn gateway_objects(kind: &str, listener: &Value, pods: &[SocketAddr]) -> Vec<Value> {
    let hostnames = if kind == "TLSRoute" { &["a.example"][..] } else { &[] };
    let rules = json!([{"backendRefs": [{"name": "web", "port": 80}]}]);
    let route = route(kind, "web", "web", hostnames, &rules);
    [gateway("web", "", &json!([listener])), service("web", None, pods), vec![route]].concat()
}

/// Like `led`, with the listener on port 5000, which maps to the proxy port `dedicated`.
fn gateway_objects_on_port(dedicated: SocketAddr, protocol: &str, pods: &[SocketAddr]) -> Vec<Value> {
    let listener = json!({"name": "own", "port": 5000, "protocol": protocol});
    let mut objects = gateway_objects(&format!("{protocol}Route"), &listener, pods);
    for object in &mut objects {
        for pointer in ["/spec/ports/0/protocol", "/ports/0/protocol"] {
            if let Some(present) = object.pointer_mut(pointer) {
                *present = json!(protocol);
            }
        }
    }
    let annotations = json!({"xebec.dev/gateway": "shop/web"});
    objects.push(json!({
        "apiVersion": "v1", "kind": "Service",
        "metadata": {"name": "gateway-web", "namespace": "kube-system", "annotations": annotations},
        "spec": {"ports": [{"port": 5000, "targetPort": dedicated.port(), "protocol": protocol}]},
    }));
    objects
}

fn passthrough_listener() -> Value {
    json!({"name": "tls", "port": 443, "protocol": "TLS", "hostname": "*.example", "tls": {"mode": "Passthrough"}})
}

/// Returns the bytes of a ClientHello for `host`.
async fn client_hello(host: &'static str) -> Vec<u8> {
    let (client_end, mut server_end) = tokio::io::duplex(1 << 16);
    let connecting = tokio::spawn(async move {
        let name = ServerName::try_from(host).unwrap();
        backend::connect::tls(b"echo").unwrap().connect(name, client_end).await.is_ok()
    });
    let mut hello = vec![0; 5];
    server_end.read_exact(&mut hello).await.unwrap();
    let length = usize::from(u16::from_be_bytes([hello[3], hello[4]]));
    hello.resize(5 + length, 0);
    server_end.read_exact(&mut hello[5..]).await.unwrap();
    connecting.abort();
    hello
}

#[tokio::test]
async fn tls_passthrough_forwards_all_bytes_and_supports_half_close() {
    let pod = listener().await;
    let running =
        RunningProxy::start(&gateway_objects("TLSRoute", &passthrough_listener(), &[pod.local_addr().unwrap()])).await;
    let hello = client_hello("a.example").await;
    let mut client = TcpStream::connect(running.https).await.unwrap();
    client.set_nodelay(true).unwrap();
    for piece in hello.chunks(7) {
        client.write_all(piece).await.unwrap();
        tokio::task::yield_now().await;
    }
    client.shutdown().await.unwrap();
    let (mut tcp, _) = pod.accept().await.unwrap();
    let mut received = Vec::new();
    tcp.read_to_end(&mut received).await.unwrap();
    assert!(received == hello);
    tcp.write_all(b"bye").await.unwrap();
    drop(tcp);
    let mut response = String::new();
    client.read_to_string(&mut response).await.unwrap();
    assert_eq!(response, "bye");
}

#[tokio::test]
async fn unrouted_listener_host_is_disconnected_and_unknown_host_gets_404() {
    let pod = listener().await;
    let running =
        RunningProxy::start(&gateway_objects("TLSRoute", &passthrough_listener(), &[pod.local_addr().unwrap()])).await;
    let mut client = TcpStream::connect(running.https).await.unwrap();
    client.write_all(&client_hello("b.example").await).await.unwrap();
    assert_eq!(client.read(&mut [0; 16]).await.unwrap(), 0);
    let tls = running.tls("b.test", b"http/1.1").await;
    let (mut client, connection) = http1::handshake(TokioIo::new(tls)).await.unwrap();
    tokio::spawn(connection);
    assert_eq!(send(&mut client, request("GET", "/", "")).await.0, 404);
}

#[tokio::test]
async fn terminated_tls_is_forwarded_as_plaintext() {
    let pod = listener().await;
    let tls = json!({"mode": "Terminate", "certificateRefs": [{"name": "tls"}]});
    let listener = json!({"name": "tls", "port": 443, "protocol": "TLS", "tls": tls});
    let mut objects = gateway_objects("TLSRoute", &listener, &[pod.local_addr().unwrap()]);
    objects.push(secret("tls", &["a.example"]));
    let running = RunningProxy::start(&objects).await;
    let mut client = running.tls("a.example", b"echo").await;
    client.write_all(b"hello").await.unwrap();
    let (mut tcp, _) = pod.accept().await.unwrap();
    let mut received = [0; 5];
    tcp.read_exact(&mut received).await.unwrap();
    assert_eq!(&received, b"hello");
    tcp.write_all(b"bye").await.unwrap();
    drop(tcp);
    let mut response = String::new();
    client.read_to_string(&mut response).await.unwrap();
    assert_eq!(response, "bye");
}

#[tokio::test]
async fn tcp_connections_survive_endpoint_removal() {
    let [old, new] = [listener().await, listener().await];
    let [to_old, to_new] = [&old, &new].map(|pod| pod.local_addr().unwrap());
    let dedicated = listener().await.local_addr().unwrap();
    let running = RunningProxy::start(&gateway_objects_on_port(dedicated, "TCP", &[to_old])).await;
    let mut first = TcpStream::connect(dedicated).await.unwrap();
    let (mut old_pod_stream, _) = old.accept().await.unwrap();
    running.proxy.publish(fixture(&gateway_objects_on_port(dedicated, "TCP", &[to_new])).table());
    let _second = TcpStream::connect(dedicated).await.unwrap();
    new.accept().await.unwrap();
    old_pod_stream.write_all(b"still here").await.unwrap();
    let mut received = [0; 10];
    first.read_exact(&mut received).await.unwrap();
    assert_eq!(&received, b"still here");
    // A reset by the pod is propagated to the client.
    old_pod_stream.set_zero_linger().unwrap();
    drop(old_pod_stream);
    assert_eq!(first.read(&mut received).await.unwrap_err().kind(), ErrorKind::ConnectionReset);
    running.proxy.publish(fixture(&gateway_objects_on_port(dedicated, "TCP", &[])).table());
    let mut refused = TcpStream::connect(dedicated).await.unwrap();
    assert_eq!(refused.read(&mut received).await.unwrap_err().kind(), ErrorKind::ConnectionReset);
}

#[tokio::test]
async fn udp_clients_get_separate_flows_and_receive_replies() {
    let socket = || UdpSocket::bind("127.0.0.1:0");
    let (pod, dedicated) = (socket().await.unwrap(), socket().await.unwrap().local_addr().unwrap());
    let running = RunningProxy::start(&gateway_objects_on_port(dedicated, "UDP", &[pod.local_addr().unwrap()])).await;
    let clients = [socket().await.unwrap(), socket().await.unwrap()];
    let (mut datagram, mut sources) = ([0; 16], Vec::new());
    for (client, text) in clients.iter().zip(["one", "two"]).cycle().take(4) {
        client.send_to(text.as_bytes(), dedicated).await.unwrap();
        let (length, source) = pod.recv_from(&mut datagram).await.unwrap();
        assert_eq!(&datagram[..length], text.as_bytes());
        sources.push(source);
        pod.send_to(text.as_bytes(), source).await.unwrap();
        let (length, from) = client.recv_from(&mut datagram).await.unwrap();
        assert_eq!((&datagram[..length], from), (text.as_bytes(), dedicated));
    }
    assert_eq!(sources[..2], sources[2..]);
    assert_ne!(sources[0], sources[1]);
    let (_, metrics) = send(&mut super::client(running.status).await, request("GET", "/metrics", "")).await;
    let line = r#"xebec_ingress_requests_total{namespace="shop",udproute="web",code="200"} 2"#;
    assert!(metrics.as_str().unwrap().lines().any(|found| found == line), "{metrics}");
}

#[tokio::test]
async fn ingress_passes_tls_through_for_allowed_clients() {
    let pod = listener().await;
    let objects = |sources: &str| {
        let annotations = json!({
            "nginx.ingress.kubernetes.io/ssl-passthrough": "true",
            "nginx.ingress.kubernetes.io/whitelist-source-range": sources,
        });
        ingress_objects(&annotations, None, &[pod.local_addr().unwrap()])
    };
    let running = RunningProxy::start(&objects("127.0.0.1")).await;
    let hello = client_hello("a.example").await;
    let mut client = TcpStream::connect(running.https).await.unwrap();
    client.write_all(&hello).await.unwrap();
    let (mut tcp, _) = tokio::time::timeout(Duration::from_secs(60), pod.accept()).await.unwrap().unwrap();
    let mut received = vec![0; hello.len()];
    tcp.read_exact(&mut received).await.unwrap();
    assert!(received == hello);
    running.proxy.publish(fixture(&objects("192.0.2.0/24")).table());
    let mut denied = TcpStream::connect(running.https).await.unwrap();
    denied.write_all(&hello).await.unwrap();
    let read = tokio::time::timeout(Duration::from_secs(60), denied.read_u8()).await.unwrap();
    assert_eq!(read.unwrap_err().kind(), ErrorKind::ConnectionReset);
}
