//! What gRPC needs of a proxy: both sides speak while the request lasts, and the answer ends with trailers.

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

/// Says each message again, and at the end that all is well.
async fn echo(request: Request<Incoming>) -> Result<Response<Stream>, Infallible> {
    assert_eq!(request.headers()["te"], "trailers");
    let ((answering, answer), mut heard) = (channel(), request.into_body());
    tokio::spawn(async move {
        while let Some(frame) = heard.frame().await {
            answering.unbounded_send(Ok(frame.unwrap())).unwrap();
        }
        let status = HeaderMap::from_iter([("grpc-status".parse().unwrap(), "0".parse().unwrap())]);
        answering.unbounded_send(Ok(Frame::trailers(status))).unwrap();
    });
    Ok(Response::new(answer))
}

#[tokio::test]
async fn a_stream_passes_both_ways_and_ends_with_its_status() {
    let pod = listener().await;
    let running = RunningProxy::start(&web(&json!({}), Some("kubernetes.io/h2c"), &[pod.local_addr().unwrap()])).await;
    tokio::spawn(async move {
        let tcp = TokioIo::new(pod.accept().await.unwrap().0);
        auto::Builder::new(TokioExecutor::new()).serve_connection(tcp, service_fn(echo)).await.is_ok()
    });
    let stream = TokioIo::new(running.tls("a.example", b"h2").await);
    let (mut client, connection) = http2::handshake(TokioExecutor::new(), stream).await.unwrap();
    tokio::spawn(connection);
    let (asking, body) = channel();
    let call = Request::post("https://a.example/Till/Talk").header("content-type", "application/grpc");
    let mut answer = client.send_request(call.header("te", "trailers").body(body).unwrap()).await.unwrap().into_body();
    for message in ["one", "two"] {
        asking.unbounded_send(Ok(Frame::data(message.into()))).unwrap();
        assert_eq!(answer.frame().await.unwrap().unwrap().into_data().unwrap(), message);
    }
    drop(asking);
    assert_eq!(answer.collect().await.unwrap().trailers().unwrap()["grpc-status"], "0");
}
