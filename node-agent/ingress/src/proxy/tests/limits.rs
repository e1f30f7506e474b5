//! Tests that one client cannot exhaust the connection limit.

use super::*;

#[tokio::test]
async fn a_client_that_holds_every_connection_does_not_keep_others_out() {
    let pod = EchoPod::start().await;
    let running = RunningProxy::start(&ingress_objects(&json!({}), None, &[pod.address])).await;
    let mut held = Vec::new();
    for _ in 0..40 {
        let mut tcp = TcpStream::connect(running.http).await.unwrap();
        // The proxy may have closed it already.
        drop(tcp.write_all(b"GET /slow HTTP/1.1\r\nhost: a.example\r\n\r\n").await);
        let mut response = [0; 16];
        tokio::select! {
            () = pod.slow_started.notified() => {}
            _ = tcp.read(&mut response) => drop(tcp.write_all(b"GET / HT").await),
        }
        held.push(tcp);
    }
    let socket = TcpSocket::new_v4().unwrap();
    socket.bind(([127, 0, 0, 2], 0).into()).unwrap();
    let (mut client, connection) =
        http1::handshake(TokioIo::new(socket.connect(running.http).await.unwrap())).await.unwrap();
    tokio::spawn(connection);
    assert_eq!(send(&mut client, request("GET", "/", "")).await.0, 200);
}
