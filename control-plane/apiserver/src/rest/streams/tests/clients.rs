//! Tests with clients that use the channel protocols as other client libraries do.

use futures::{SinkExt, StreamExt};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::client::IntoClientRequest;
use tokio_tungstenite::tungstenite::{Error, Message};

use super::*;

type Socket = WebSocketStream<TcpStream>;

impl Server {
    /// Opens a WebSocket to a pod, or returns the status code and message of the error.
    async fn socket(&self, path: &str, protocols: &'static str) -> Result<Socket, (u16, String)> {
        self.open(&format!("pods/{path}"), protocols).await
    }

    async fn open(&self, path: &str, protocols: &'static str) -> Result<Socket, (u16, String)> {
        let url = format!("ws://{}/api/v1/namespaces/default/{path}", self.address);
        let mut request = url.into_client_request().unwrap();
        request.headers_mut().insert("sec-websocket-protocol", protocols.parse().unwrap());
        let tcp = TcpStream::connect(&self.address).await.unwrap();
        match tokio_tungstenite::client_async(request, tcp).await {
            Ok((socket, _)) => Ok(socket),
            Err(Error::Http(response)) => {
                let body: Value =
                    serde_json::from_slice(response.body().as_deref().unwrap_or_default()).unwrap_or_default();
                Err((response.status().as_u16(), body["message"].as_str().unwrap_or_default().to_owned()))
            }
            Err(other) => panic!("{other}"),
        }
    }

    async fn rejection(&self, path: &str, protocols: &'static str) -> (u16, String) {
        self.socket(path, protocols).await.map(drop).unwrap_err()
    }
}

/// Collects all output by channel until the server closes.
async fn read_channels(socket: &mut Socket) -> [String; 4] {
    let mut channels: [String; 4] = Default::default();
    while let Some(Ok(message)) = socket.next().await {
        let Message::Binary(bytes) = message else { continue };
        channels[usize::from(bytes[0])].push_str(&String::from_utf8_lossy(&bytes[1..]));
    }
    channels
}

#[tokio::test]
async fn exec_output_uses_the_right_channels() {
    let server = Server::start("jane").await;
    for protocols in ["v4.channel.k8s.io", "v5.channel.k8s.io, v4.channel.k8s.io"] {
        let path = "p/exec?command=sh&command=-c&command=echo%20out;echo%20err%20%3E%262;exit%203&stdout=true&stderr=1";
        let [_, stdout, stderr, status] = read_channels(&mut server.socket(path, protocols).await.unwrap()).await;
        assert_eq!((stdout.as_str(), stderr.as_str()), ("out\n", "err\n"));
        let status: Value = serde_json::from_str(&status).unwrap();
        assert_eq!(status["details"]["causes"], json!([{"reason": "ExitCode", "message": "3"}]));
    }
}

#[tokio::test]
async fn v1_protocols_report_failure_as_plain_text() {
    let server = Server::start("jane").await;
    let path = |code: u8| format!("p/exec?command=sh&command=-c&command=echo%20out;exit%20{code}&stdout=true");
    let bytes = "channel.k8s.io";
    let [_, stdout, _, status] = read_channels(&mut server.socket(&path(0), bytes).await.unwrap()).await;
    assert_eq!((stdout.as_str(), status.as_str()), ("out\n", ""));
    let [_, _, _, status] = read_channels(&mut server.socket(&path(3), bytes).await.unwrap()).await;
    assert_eq!(status, "command terminated with exit code 3");
    let texts = texts(server.socket(&path(0), "base64.channel.k8s.io").await.unwrap()).await;
    assert_eq!(texts, ["1b3V0Cg=="]);
}

#[tokio::test]
async fn logs_are_served_over_a_websocket() {
    let server = Server::start("jane").await;
    let mut socket = server.socket("p/log", "binary.k8s.io").await.unwrap();
    assert_eq!(socket.next().await.unwrap().unwrap(), Message::Binary(b"ahoy\n".as_ref().into()));
    assert!(matches!(socket.next().await, Some(Ok(Message::Close(_)))));
    assert_eq!(texts(server.socket("p/log", "base64.binary.k8s.io").await.unwrap()).await, ["YWhveQo="]);
    assert_eq!(server.rejection("p/log", "v4.channel.k8s.io").await.0, 400);
    assert_eq!(server.rejection("q/log", "binary.k8s.io").await.0, 404);
}

/// Dashboards watch this way.
#[tokio::test]
async fn watch_events_are_served_over_a_websocket() {
    let server = Server::start("jane").await;
    let protocols = "base64.binary.k8s.io, base64url.bearer.authorization.k8s.io.YS5iLmM";
    let mut socket = server.open("pods?watch=true", protocols).await.unwrap();
    let Some(Ok(Message::Text(event))) = socket.next().await else { panic!("an event is text") };
    let event: Value = serde_json::from_str(&event).unwrap();
    assert_eq!((&event["type"], &event["object"]["metadata"]["name"]), (&json!("ADDED"), &json!("p")));
}

/// Collects all text messages until the server closes.
async fn texts(mut socket: Socket) -> Vec<String> {
    let mut texts = Vec::new();
    while let Some(Ok(message)) = socket.next().await {
        if let Message::Text(text) = message {
            texts.push(text.to_string());
        }
    }
    texts
}

#[tokio::test]
async fn close_message_ends_stdin() {
    let server = Server::start("jane").await;
    let mut socket = server.socket("p/exec?command=cat&stdin=true&stdout=true", "v5.channel.k8s.io").await.unwrap();
    socket.send(Message::Binary(b"\0hello ".as_ref().into())).await.unwrap();
    socket.send(Message::Text("\0world".into())).await.unwrap();
    socket.send(Message::Binary(b"\xff\0".as_ref().into())).await.unwrap();
    let [_, stdout, _, status] = read_channels(&mut socket).await;
    assert_eq!((stdout.as_str(), status.as_str()), ("hello world", r#"{"metadata":{},"status":"Success"}"#));
}

#[tokio::test]
async fn protocol_violation_closes_with_1002() {
    let server = Server::start("jane").await;
    let mut socket = server.socket("p/attach?stdin=true&stdout=true", "v4.channel.k8s.io").await.unwrap();
    socket.send(Message::Binary(b"\xff\0".as_ref().into())).await.unwrap();
    let codes = socket.filter_map(|message| {
        std::future::ready(match message {
            Ok(Message::Close(Some(frame))) => Some(u16::from(frame.code)),
            _ => None,
        })
    });
    assert_eq!(codes.collect::<Vec<u16>>().await, [1002]);
}

#[tokio::test]
async fn errors_are_returned_before_the_upgrade() {
    let server = Server::start("jane").await;
    let v5 = "v5.channel.k8s.io";
    assert_eq!(server.rejection("q/exec?command=x&stdout=1", v5).await.0, 404);
    assert_eq!(server.rejection("p/exec?stdout=1", v5).await.0, 400);
    assert_eq!(server.rejection("p/exec?command=x", v5).await.0, 400);
    assert_eq!(server.rejection("p/exec?command=x&stdout=1&container=y", v5).await.0, 400);
    assert_eq!(server.rejection("p/exec?command=x&stdout=1", "v9").await.0, 400);
    assert_eq!(server.rejection("p/portforward", "v4.channel.k8s.io").await.0, 400);
    let unauthorized = Server::start("denied-user").await;
    let (code, message) = unauthorized.rejection("p/exec?command=x&stdout=1", v5).await;
    assert_eq!(code, 403, "{message}");
}

#[tokio::test]
async fn ports_have_two_channels_each() {
    let server = Server::start("jane").await;
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let (open, closed) = (listener.local_addr().unwrap().port(), unused_port().await);
    tokio::spawn(async move {
        let (mut tcp, _) = listener.accept().await.unwrap();
        let mut word = [0; 5];
        tcp.read_exact(&mut word).await.unwrap();
        tcp.write_all(&word).await.unwrap();
    });
    let path = format!("p/portforward?ports={open}&ports={closed}");
    let mut socket = server.socket(&path, "v5.channel.k8s.io,v4.channel.k8s.io").await.unwrap();
    socket.send(Message::Binary(b"\0hello".as_ref().into())).await.unwrap();
    let mut channels: [Vec<u8>; 4] = Default::default();
    while let Some(Ok(message)) = socket.next().await {
        let Message::Binary(bytes) = message else { continue };
        channels[usize::from(bytes[0])].extend_from_slice(&bytes[1..]);
    }
    let [data, errors, other_data, other_errors] = channels;
    assert_eq!(data, [&open.to_le_bytes()[..], b"hello"].concat());
    assert_eq!(errors, open.to_le_bytes());
    assert_eq!(other_data, closed.to_le_bytes());
    assert!(String::from_utf8_lossy(&other_errors[2..]).contains("refused"));
}

async fn unused_port() -> u16 {
    TcpListener::bind("127.0.0.1:0").await.unwrap().local_addr().unwrap().port()
}
