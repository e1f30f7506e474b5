//! Nobody can use up the connections that others need.

use super::*;

#[tokio::test]
async fn a_client_that_holds_every_connection_does_not_keep_others_out() {
    let pod = Pod::start().await;
    let running = RunningProxy::start(&web(&json!({}), None, &[pod.address])).await;
    let mut held = Vec::new();
    for _ in 0..40 {
        let mut tcp = TcpStream::connect(running.http).await.unwrap();
        // The proxy may have closed it already.
        drop(tcp.write_all(b"GET /slow HTTP/1.1\r\nhost: a.example\r\n\r\n").await);
        let mut answer = [0; 16];
        tokio::select! {
            () = pod.is_asked.notified() => {}
            _ = tcp.read(&mut answer) => drop(tcp.write_all(b"GET / HT").await),
        }
        held.push(tcp);
    }
    let socket = TcpSocket::new_v4().unwrap();
    socket.bind(([127, 0, 0, 2], 0).into()).unwrap();
    let (mut client, connection) =
        http1::handshake(TokioIo::new(socket.connect(running.http).await.unwrap())).await.unwrap();
    tokio::spawn(connection);
    assert_eq!(ask(&mut client, request("GET", "/", "")).await.0, 200);
}
