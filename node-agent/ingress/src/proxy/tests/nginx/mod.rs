//! Sends the same requests to the proxy and to a real nginx.

mod servers;

use servers::{Nginx, Servers, exchange};

use super::*;

const TABLE: &str = include_str!("requests.txt");

/// Returns the request lines of the table as host, request and expectation.
fn cases() -> Vec<(&'static str, &'static str, &'static str)> {
    let mut host = "";
    let mut cases = Vec::new();
    for line in TABLE.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
        match line.split_once(' ').unwrap() {
            ("host", name) => host = name,
            ("ingress" | "nginx", _) => {}
            _ => cases.push(line.split_once(" => ").map(|(request, expected)| (host, request, expected)).expect(line)),
        }
    }
    cases
}

fn request_bytes(host: &str, line: &[u8], headers: &[&str]) -> Vec<u8> {
    let headers: String = headers.iter().flat_map(|header| [header, "\r\n"]).collect();
    [line, format!(" HTTP/1.1\r\nHost: {host}\r\n{headers}Connection: close\r\n\r\n").as_bytes()].concat()
}

/// Returns a response as a RESULT of the table.
fn result(response: &str) -> String {
    let (head, body) = response.split_once("\r\n\r\n").expect(response);
    let mut words = vec![head.split(' ').nth(1).unwrap()];
    words.extend(head.lines().find_map(|line| line.strip_prefix("Location: ").or(line.strip_prefix("location: "))));
    if let Some((service, request)) = body.strip_prefix("pod ").and_then(|echo| echo.split_once('\n')) {
        words.extend([service, request.split(' ').nth(1).unwrap()]);
    }
    words.join(" ")
}

fn holds(check: &str, response: &str) -> bool {
    match check.split_at(1) {
        ("=", text) => response.contains(text),
        ("!", text) => !holds(text, response),
        _ => response.to_lowercase().contains(&check.to_lowercase()),
    }
}

async fn check_table(is_nginx: bool, send: impl AsyncFn(&[u8]) -> String) {
    let mut failures = Vec::new();
    for (host, request, expected) in cases() {
        let parts: Vec<&str> = request.split(" ; ").collect();
        let response = send(&request_bytes(host, parts[0].as_bytes(), &parts[1..])).await;
        let mut checks = expected.split(" ; ");
        let mut results = checks.next().unwrap().split(", but nginx ");
        let expected = if is_nginx { results.last() } else { results.next() }.unwrap();
        let failed: Vec<&str> = checks.filter(|check| !holds(check, &response)).collect();
        if result(&response) != expected || !failed.is_empty() {
            failures.push(format!("{host} {request}: got {}, expected {expected} {failed:?}", result(&response)));
        }
    }
    assert!(failures.is_empty(), "{} of {} requests:\n{}", failures.len(), cases().len(), failures.join("\n"));
}

#[tokio::test]
async fn proxy_answers_as_the_table_states() {
    let servers = Servers::start(TABLE).await;
    check_table(false, async |request| servers.send(request).await).await;
}

#[tokio::test]
async fn nginx_answers_as_the_table_states() {
    let servers = Servers::start(TABLE).await;
    let Some(nginx) = Nginx::start(&servers).await else { return };
    check_table(true, async |request| nginx.send(request).await).await;
}

#[tokio::test]
async fn every_byte_of_a_target_reaches_the_pod_as_through_nginx() {
    let servers = Servers::start(TABLE).await;
    let Some(nginx) = Nginx::start(&servers).await else { return };
    let mut failures = Vec::new();
    // A fragment is not part of a request, and a line break ends the line.
    let literal = (0..=u8::MAX).filter(|byte| !b"#\r\n".contains(byte)).map(|byte| vec![byte]);
    for spelling in literal.chain((0..=u8::MAX).map(|byte| format!("%{byte:02x}").into_bytes())) {
        for start in ["/same/", "/same?", "/api/", "/api/x?", "/ware/%41"] {
            let line = [b"GET ", start.as_bytes(), &spelling, b"z"].concat();
            let request = request_bytes("rewrite.example", &line, &[]);
            let expected = result(&nginx.send(&request).await);
            let found = result(&servers.send(&request).await);
            failures.extend(
                (found != expected).then(|| format!("{}: got {found}, expected {expected}", line.escape_ascii())),
            );
        }
    }
    assert!(failures.is_empty(), "{} requests:\n{}", failures.len(), failures.join("\n"));
}

#[tokio::test]
async fn bodies_that_look_like_requests_are_not_changed() {
    let pod = EchoPod::start().await;
    let running = RunningProxy::start(&ingress_objects(&json!({}), Some("kubernetes.io/h2c"), &[pod.address])).await;
    let body = "GET /<body> HTTP/1.1\r\n\r\n";
    let head = "POST /?<a> HTTP/1.1\r\nHost: a.example\r\n";
    let requests = format!(
        "{head}Content-Length: {0}\r\n\r\n{body}{head}Transfer-Encoding: chunked\r\n\r\n{0:x}\r\n{body}\r\n0\r\n\r\n\
         {head}Connection: close\r\n\r\n",
        body.len()
    );
    let responses = exchange(TcpStream::connect(running.http).await.unwrap(), requests.as_bytes()).await;
    assert_eq!(responses.matches("POST /?%3Ca%3E").count(), 3, "{responses}");
    assert_eq!(responses.matches(&json!(body).to_string()).count(), 2, "{responses}");
}

#[tokio::test]
async fn http_1_0_request_needs_no_host() {
    let pod = EchoPod::start().await;
    let mut objects = service("web", None, &[pod.address]);
    objects.push(ingress("web", "", &json!({}), json!({"rules": [{"http": {"paths": [path("Prefix", "/", "web")]}}]})));
    let running = RunningProxy::start(&objects).await;
    let response = exchange(TcpStream::connect(running.http).await.unwrap(), b"GET / HTTP/1.0\r\n\r\n").await;
    assert_eq!(result(&response), "200");
}
