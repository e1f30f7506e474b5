//! Tests what gRPC needs from a proxy: bidirectional streaming and response trailers.

use futures::channel::mpsc::{UnboundedReceiver, UnboundedSender, unbounded};
use http::HeaderMap;
use http_body::Frame;
use http_body_util::StreamBody;

use super::*;

type Part = Result<Frame<Bytes>, Infallible>;
type Stream = StreamBody<UnboundedReceiver<Part>>;

fn channel() -> (UnboundedSender<Part>, Stream) {
    let (sender, parts) = unbounded();
    (sender, StreamBody::new(parts))
}

/// Echoes each message, then sends the trailer `grpc-status: 0`.
async fn echo(request: Request<Incoming>) -> Result<Response<Stream>, Infallible> {
    assert_eq!(request.headers()["te"], "trailers");
    let ((response_sender, response), mut received) = (channel(), request.into_body());
    tokio::spawn(async move {
        while let Some(frame) = received.frame().await {
            response_sender.unbounded_send(Ok(frame.unwrap())).unwrap();
        }
        let status = HeaderMap::from_iter([("grpc-status".parse().unwrap(), "0".parse().unwrap())]);
        response_sender.unbounded_send(Ok(Frame::trailers(status))).unwrap();
    });
    Ok(Response::new(response))
}

#[tokio::test]
async fn bidirectional_stream_is_forwarded_with_trailers() {
    let pod = listener().await;
    let running =
        RunningProxy::start(&ingress_objects(&json!({}), Some("kubernetes.io/h2c"), &[pod.local_addr().unwrap()]))
            .await;
    tokio::spawn(async move {
        let tcp = TokioIo::new(pod.accept().await.unwrap().0);
        auto::Builder::new(TokioExecutor::new()).serve_connection(tcp, service_fn(echo)).await.is_ok()
    });
    let stream = TokioIo::new(running.tls("a.example", b"h2").await);
    let (mut client, connection) = http2::handshake(TokioExecutor::new(), stream).await.unwrap();
    tokio::spawn(connection);
    let (request_sender, body) = channel();
    let call = Request::post("https://a.example/Till/Talk").header("content-type", "application/grpc");
    let mut response =
        client.send_request(call.header("te", "trailers").body(body).unwrap()).await.unwrap().into_body();
    for message in ["one", "two"] {
        request_sender.unbounded_send(Ok(Frame::data(message.into()))).unwrap();
        assert_eq!(response.frame().await.unwrap().unwrap().into_data().unwrap(), message);
    }
    drop(request_sender);
    assert_eq!(response.collect().await.unwrap().trailers().unwrap()["grpc-status"], "0");
}
