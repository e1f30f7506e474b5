//! A test webhook: a real HTTPS server on loopback that has programmable responses and records its requests.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use http::{Request, Response};
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use rustls::pki_types::PrivateKeyDer;
use serde_json::{Value, json};
use tokio::net::TcpListener;

/// The body of responses that are not an AdmissionReview. The master must never reveal it to API clients.
pub(crate) const SECRET_BODY: &str = "classified";

/// How the server responds to an AdmissionReview.
#[derive(Clone)]
pub(crate) enum Reply {
    /// An AdmissionReview with this response; a missing `uid` is filled in.
    Response(Value),
    /// This JSON document, unchanged.
    Document(Value),
    /// This status code and, for redirects, location.
    Code(u16, &'static str),
    /// No response for this long.
    Hang(Duration),
    /// This many bytes of [`SECRET_BODY`], repeated.
    Bytes(usize),
}

type Handler = dyn Fn(&str, &Value) -> Reply + Send + Sync;

pub(crate) struct Webhook {
    port: u16,
    ca: String,
    requests: Arc<Mutex<Vec<Value>>>,
    handler: Arc<Mutex<Box<Handler>>>,
}

impl Webhook {
    /// Starts a server that allows everything.
    pub(crate) async fn start() -> Webhook {
        let certified = rcgen::generate_simple_self_signed(vec!["127.0.0.1".to_owned()]).unwrap();
        let key = PrivateKeyDer::try_from(certified.signing_key.serialize_der()).unwrap();
        let config = rustls::ServerConfig::builder_with_provider(xebec_proto::tls::provider())
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_no_client_auth()
            .with_single_cert(vec![certified.cert.der().clone()], key)
            .unwrap();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let allow: Box<Handler> = Box::new(|_, _| Reply::Response(json!({"allowed": true})));
        let webhook = Webhook {
            port: listener.local_addr().unwrap().port(),
            ca: STANDARD.encode(certified.cert.pem()),
            requests: Arc::default(),
            handler: Arc::new(Mutex::new(allow)),
        };
        tokio::spawn(serve(listener, Arc::new(config), webhook.requests.clone(), webhook.handler.clone()));
        webhook
    }

    /// Sets the handler, which receives the URL path and the review's request, and clears the recorded requests.
    pub(crate) fn set_handler(&self, handler: impl Fn(&str, &Value) -> Reply + Send + Sync + 'static) {
        *self.handler.lock().unwrap() = Box::new(handler);
        self.requests.lock().unwrap().clear();
    }

    /// Returns the admission requests received since the handler was last set.
    pub(crate) fn requests(&self) -> Vec<Value> {
        self.requests.lock().unwrap().clone()
    }

    /// Returns the `clientConfig` for a path on this server.
    pub(crate) fn client_config(&self, path: &str) -> Value {
        json!({"url": format!("https://127.0.0.1:{}/{path}", self.port), "caBundle": self.ca})
    }
}

async fn serve(
    listener: TcpListener,
    config: Arc<rustls::ServerConfig>,
    requests: Arc<Mutex<Vec<Value>>>,
    handler: Arc<Mutex<Box<Handler>>>,
) {
    let acceptor = tokio_rustls::TlsAcceptor::from(config);
    loop {
        let Ok((tcp, _)) = listener.accept().await else { return };
        let (acceptor, requests, handler) = (acceptor.clone(), requests.clone(), handler.clone());
        tokio::spawn(async move {
            // A client that does not trust the certificate disconnects here.
            let Ok(stream) = acceptor.accept(tcp).await else { return };
            let service = service_fn(|request| handle(request, requests.clone(), handler.clone()));
            drop(hyper::server::conn::http1::Builder::new().serve_connection(TokioIo::new(stream), service).await);
        });
    }
}

async fn handle(
    request: Request<Incoming>,
    requests: Arc<Mutex<Vec<Value>>>,
    handler: Arc<Mutex<Box<Handler>>>,
) -> Result<Response<Full<Bytes>>, std::convert::Infallible> {
    let path = request.uri().path().trim_start_matches('/').to_owned();
    let body = request.into_body().collect().await.unwrap().to_bytes();
    let review: Value = serde_json::from_slice(&body).unwrap();
    requests.lock().unwrap().push(review["request"].clone());
    let reply = handler.lock().unwrap()(&path, &review["request"]);
    let json = |document: Value| Response::new(Full::from(document.to_string()));
    Ok(match reply {
        Reply::Document(document) => json(document),
        Reply::Response(mut response) => {
            if response.get("uid").is_none() {
                response["uid"] = review["request"]["uid"].clone();
            }
            json(json!({"apiVersion": review["apiVersion"], "kind": review["kind"], "response": response}))
        }
        Reply::Code(code, location) => {
            let builder = Response::builder().status(code).header("location", location);
            builder.body(Full::from(SECRET_BODY)).unwrap()
        }
        Reply::Hang(time) => {
            tokio::time::sleep(time).await;
            json(json!({}))
        }
        Reply::Bytes(count) => {
            let mut bytes = SECRET_BODY.repeat(count.div_ceil(SECRET_BODY.len())).into_bytes();
            bytes.truncate(count);
            Response::new(Full::from(bytes))
        }
    })
}

/// A response that allows the request with a JSON patch.
pub(crate) fn patch_response(patch: &Value) -> Reply {
    let encoded = STANDARD.encode(patch.to_string());
    Reply::Response(json!({"allowed": true, "patchType": "JSONPatch", "patch": encoded}))
}
