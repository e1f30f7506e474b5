//! Tests graceful shutdown: connected clients lose no requests.

use xebec_test_support::wait;

use super::*;

/// Sends a request and returns the `Connection` header of the response.
async fn connection_header(client: &mut Client, request: Request<Full<Bytes>>) -> Option<String> {
    client.ready().await.unwrap();
    let response = client.send_request(request).await.unwrap();
    let header = response.headers().get(CONNECTION).map(|header| header.to_str().unwrap().to_owned());
    if response.status() != StatusCode::SWITCHING_PROTOCOLS {
        assert_eq!(read(response).await.0, 200);
    }
    header
}

#[tokio::test]
async fn draining_proxy_responds_with_connection_close() {
    let pod = EchoPod::start().await;
    let running = RunningProxy::start(&ingress_objects(&json!({}), None, &[pod.address])).await;
    let mut reused = running.client().await;
    assert_eq!(connection_header(&mut reused, request("GET", "/", "")).await, None);
    let proxy = running.proxy.clone();
    let shutdown = tokio::spawn(async move { proxy.shutdown().await });
    running.proxy.shared.draining.cancelled().await;
    // New connections are still served, because the client may have no other proxy to use.
    assert_eq!(connection_header(&mut running.client().await, request("GET", "/", "")).await.as_deref(), Some("close"));
    assert_eq!(connection_header(&mut running.client().await, upgrade()).await.as_deref(), Some("upgrade"));
    assert_eq!(connection_header(&mut reused, request("GET", "/", "")).await.as_deref(), Some("close"));
    // Shutdown completes once the last client has disconnected.
    tokio::time::timeout(Duration::from_secs(20), shutdown).await.expect("shutdown did not complete").unwrap();
}

#[tokio::test]
async fn shutdown_waits_for_requests_in_flight() {
    let pod = EchoPod::start().await;
    let running = RunningProxy::start_at(listeners().await, Duration::from_secs(10));
    let ready = async || send(&mut client(running.status).await, request("GET", "/ready", "")).await.0;
    assert_eq!(ready().await, 503);
    running.proxy.publish(fixture(&ingress_objects(&json!({}), None, &[pod.address])).table());
    assert_eq!(ready().await, 200);
    let mut slow = running.client().await;
    let mut idle = running.client().await;
    assert_eq!(send(&mut idle, request("GET", "/", "")).await.0, 200);
    let pending = tokio::spawn(async move { send(&mut slow, request("GET", "/slow", "")).await.0 });
    pod.slow_started.notified().await;
    let proxy = running.proxy.clone();
    let shutdown = tokio::spawn(async move { proxy.shutdown().await });
    running.proxy.shared.closing.cancelled().await;
    // Idle connections are closed first.
    wait::until_async("the idle connection and the port to close", Duration::from_secs(60), async || {
        let is_open = idle.ready().await.is_ok() || TcpStream::connect(running.http).await.is_ok();
        if is_open { Err(wait::reason("still open")) } else { Ok(()) }
    })
    .await
    .unwrap();
    assert_eq!(ready().await, 503);
    assert!(!shutdown.is_finished());
    pod.slow_released.notify_one();
    assert_eq!(pending.await.unwrap(), 200);
    shutdown.await.unwrap();
}
