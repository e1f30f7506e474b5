//! Oversized bodies and deeply nested documents are rejected, idle connections are closed, and the master's memory
//! stays bounded.

use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use super::victim::Victim;
use super::{MAX_MEMORY_GROWTH, MIB};
use crate::contract::clients::Rest;

const CONFIG_MAPS_PATH: &str = "/api/v1/namespaces/default/configmaps";
/// A size in bytes above every request body limit.
const TOO_LARGE: usize = 10 << 20;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn oversized_deeply_nested_and_slow_requests_are_rejected() {
    let victim = Victim::start().await;
    let rest = victim.rest().await;
    let before = victim.resident_bytes();
    check_bad_bodies(&rest).await;
    check_concurrent_oversized_bodies(&rest).await;
    check_bad_connections(&victim).await;
    let grown = victim.resident_bytes().saturating_sub(before);
    eprintln!("hostile input: the master's memory grew by {} MiB", grown / MIB);
    assert!(grown < MAX_MEMORY_GROWTH, "grew by {grown} bytes");
    assert_eq!(rest.get("/livez").await.code, 200);
    victim.stop().await;
}

fn alias_bomb() -> String {
    let mut bomb = String::from("a0: &a0 [x,x,x,x,x,x,x,x,x,x]\n");
    for level in 1..10 {
        let before = format!("*a{}", level - 1);
        bomb.push_str(&format!("a{level}: &a{level} [{}]\n", vec![before; 10].join(",")));
    }
    bomb
}

async fn check_bad_bodies(rest: &Rest) {
    let operations = |count: usize| {
        let operation = r#"{"op":"add","path":"/data/k","value":"v"}"#;
        format!("[{}]", vec![operation; count].join(","))
    };
    let cases: [(&str, &str, String, &[u16]); 9] = [
        ("POST", "application/json", " ".repeat(TOO_LARGE), &[413]),
        ("POST", "application/yaml", "a: b\n".repeat(TOO_LARGE / 5), &[413]),
        ("POST", "application/json", "[".repeat(100_000), &[400]),
        ("POST", "application/json", "{\"a\":".repeat(100_000), &[400]),
        ("POST", "application/yaml", "[".repeat(100_000), &[400]),
        ("POST", "application/yaml", alias_bomb(), &[400]),
        ("POST", "application/vnd.kubernetes.protobuf", format!("k8s\0{}", "\x0a".repeat(1 << 20)), &[400]),
        ("PATCH", "application/json-patch+json", operations(10_001), &[413, 422, 400]),
        ("PATCH", "application/merge-patch+json", format!("{{\"data\":{}", "{\"a\":".repeat(50_000)), &[400]),
    ];
    rest.send(
        "POST",
        CONFIG_MAPS_PATH,
        &[("content-type", "application/json")],
        r#"{"metadata":{"name":"target"},"data":{}}"#,
    )
    .await;
    for (method, content_type, body, expect) in &cases {
        let path = if *method == "PATCH" { format!("{CONFIG_MAPS_PATH}/target") } else { CONFIG_MAPS_PATH.to_owned() };
        let reply = rest.send(method, &path, &[("content-type", content_type)], body.clone()).await;
        assert!(expect.contains(&reply.code), "{content_type} of {} bytes: {}", body.len(), reply.code);
        assert_eq!(reply.json()["kind"], "Status", "{content_type}");
    }
}

/// Sends many oversized bodies concurrently from one client.
async fn check_concurrent_oversized_bodies(rest: &Rest) {
    let body = bytes::Bytes::from(vec![b' '; TOO_LARGE]);
    let sends = (0..32).map(|_| {
        let (rest, body) = (rest.clone(), body.clone());
        tokio::spawn(async move {
            rest.send("POST", CONFIG_MAPS_PATH, &[("content-type", "application/json")], body).await.code
        })
    });
    for sent in sends.collect::<Vec<_>>() {
        let code = sent.await.unwrap();
        assert!(matches!(code, 413 | 429), "{code}");
    }
}

/// Tests connections that never start TLS, that send plain text, or that send oversized headers.
async fn check_bad_connections(victim: &Victim) {
    let address = victim.endpoint.to_string();
    let mut silent = Vec::new();
    for _ in 0..200 {
        silent.push(TcpStream::connect(&address).await.unwrap());
    }
    let mut garbage = TcpStream::connect(&address).await.unwrap();
    garbage.write_all(b"GET / HTTP/1.1\r\n\r\n").await.unwrap();
    assert!(is_closed(&mut garbage, Duration::from_secs(5)).await, "a plain-text connection is closed");
    let mut long = victim.connect(&victim.admin).await.unwrap();
    let head = format!("GET /livez HTTP/1.1\r\nhost: x\r\nx-long: {}\r\n\r\n", "y".repeat(200 * 1024));
    // The server may close the connection before it has read the whole request.
    drop(long.write_all(head.as_bytes()).await);
    let response = read_some(&mut long).await;
    assert!(response.is_empty() || response.starts_with("HTTP/1.1 4"), "{response}");
    let rest = victim.rest().await;
    assert_eq!(rest.get("/livez").await.code, 200, "other clients are still served");
    assert!(is_closed(&mut silent[0], Duration::from_secs(20)).await, "the TLS handshake times out");
}

async fn is_closed(stream: &mut TcpStream, limit: Duration) -> bool {
    let mut rest = Vec::new();
    tokio::time::timeout(limit, stream.read_to_end(&mut rest)).await.is_ok()
}

async fn read_some(stream: &mut (impl AsyncReadExt + Unpin)) -> String {
    let mut buffer = vec![0; 1024];
    let read = tokio::time::timeout(Duration::from_secs(10), stream.read(&mut buffer)).await;
    let read = read.ok().and_then(Result::ok).unwrap_or_default();
    String::from_utf8_lossy(&buffer[..read]).into_owned()
}
