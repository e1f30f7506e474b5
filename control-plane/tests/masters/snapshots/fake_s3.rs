//! A fake S3 server on loopback, with in-memory objects and fault injection. Implements only the operations that
//! snapshots use.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::sync::{Arc, Mutex, MutexGuard};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use futures::{StreamExt, stream};
use http::{Method, Request, Response};
use http_body::Frame;
use http_body_util::combinators::UnsyncBoxBody;
use http_body_util::{BodyExt, Full, StreamBody};
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use rustls::pki_types::PrivateKeyDer;
use sha2::{Digest, Sha256};
use tokio::net::TcpListener;

/// The only access key that the server accepts.
pub(crate) const ACCESS_KEY: &str = "key";

/// A fault to inject into one request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fault {
    /// Responds with status 500.
    ServerError,
    /// Closes the connection before responding.
    CloseBeforeResponse,
    /// Closes the connection in the middle of the response.
    CloseMidResponse,
    /// Handles the request normally.
    Normal,
}

/// How the server treats checksums in uploads.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Checksums {
    #[default]
    Optional,
    /// As in a bucket with Object Lock.
    Required,
    /// As on servers that do not support checksums.
    Rejected,
}

#[derive(Default)]
struct State {
    checksums: Checksums,
    /// By bucket and key: `backups/a/b`.
    objects: BTreeMap<String, Bytes>,
    /// The parts of incomplete multipart uploads, by upload ID.
    uploads: BTreeMap<String, BTreeMap<u32, Bytes>>,
    uploads_started: u32,
    faults: VecDeque<Fault>,
}

pub(crate) struct FakeS3 {
    port: u16,
    certificate: String,
    contents: Arc<Mutex<State>>,
}

type Body = UnsyncBoxBody<Bytes, io::Error>;
type HttpResponse = Response<Body>;

impl FakeS3 {
    pub(crate) async fn start() -> FakeS3 {
        let certified = rcgen::generate_simple_self_signed(vec!["127.0.0.1".to_owned()]).unwrap();
        let key = PrivateKeyDer::try_from(certified.signing_key.serialize_der()).unwrap();
        let config = rustls::ServerConfig::builder_with_provider(xebec_proto::tls::provider())
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_no_client_auth()
            .with_single_cert(vec![certified.cert.der().clone()], key)
            .unwrap();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = listener.local_addr().unwrap().port();
        let server = FakeS3 { port, certificate: certified.cert.pem(), contents: Arc::default() };
        tokio::spawn(serve(listener, Arc::new(config), server.contents.clone()));
        server
    }

    pub(crate) fn endpoint(&self) -> String {
        format!("https://127.0.0.1:{}", self.port)
    }

    /// Returns the server's self-signed certificate in PEM.
    pub(crate) fn certificate(&self) -> &str {
        &self.certificate
    }

    /// Queues faults for the next requests, one per request.
    pub(crate) fn inject_faults(&self, faults: &[Fault]) {
        self.contents().faults.extend(faults);
    }

    pub(crate) fn set_checksums(&self, checksums: Checksums) {
        self.contents().checksums = checksums;
    }

    /// Returns the number of queued faults.
    pub(crate) fn faults(&self) -> usize {
        self.contents().faults.len()
    }

    /// Stores an object as another client would.
    pub(crate) fn put(&self, path: &str) {
        self.contents().objects.insert(path.to_owned(), Bytes::from_static(b"theirs"));
    }

    /// Returns `bucket/key` for every object.
    pub(crate) fn paths(&self) -> Vec<String> {
        self.contents().objects.keys().cloned().collect()
    }

    fn contents(&self) -> MutexGuard<'_, State> {
        self.contents.lock().unwrap()
    }
}

async fn serve(listener: TcpListener, config: Arc<rustls::ServerConfig>, contents: Arc<Mutex<State>>) {
    let acceptor = tokio_rustls::TlsAcceptor::from(config);
    loop {
        let Ok((tcp, _)) = listener.accept().await else { return };
        let (acceptor, contents) = (acceptor.clone(), contents.clone());
        tokio::spawn(async move {
            let Ok(stream) = acceptor.accept(tcp).await else { return };
            let service = service_fn(|request| answer(request, contents.clone()));
            drop(hyper::server::conn::http1::Builder::new().serve_connection(TokioIo::new(stream), service).await);
        });
    }
}

async fn answer(request: Request<Incoming>, contents: Arc<Mutex<State>>) -> io::Result<HttpResponse> {
    let (parts, body) = request.into_parts();
    let body = body.collect().await.map_err(io::Error::other)?.to_bytes();
    let header = |name: &str| parts.headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default();
    let mut contents = contents.lock().unwrap();
    let fault = contents.faults.pop_front();
    match fault {
        Some(Fault::ServerError) => return Ok(error_response(500, "InternalError")),
        Some(Fault::CloseBeforeResponse) => return Err(io::ErrorKind::ConnectionAborted.into()),
        Some(Fault::CloseMidResponse | Fault::Normal) | None => {}
    }
    let path = parts.uri.path().trim_matches('/');
    let query = Query(parts.uri.query().unwrap_or_default());
    if let Some(response) = credentials_response(path, &query, header("x-aws-ec2-metadata-token")) {
        return Ok(response);
    }
    let checksum = header("x-amz-checksum-sha256");
    let is_refused = match contents.checksums {
        Checksums::Optional => false,
        Checksums::Required => parts.method == Method::PUT && checksum != STANDARD.encode(Sha256::digest(&body)),
        Checksums::Rejected => !checksum.is_empty(),
    };
    if is_refused {
        return Ok(error_response(400, "InvalidRequest"));
    }
    if !header("authorization").contains(&format!("Credential={ACCESS_KEY}/")) {
        return Ok(error_response(403, "InvalidAccessKeyId"));
    }
    Ok(match (&parts.method, query.get("uploadId")) {
        (&Method::GET, _) if query.get("list-type").is_some() => {
            contents.list(&format!("{path}/{}", query.get("prefix").unwrap_or_default()))
        }
        (&Method::GET, _) => contents.get(path, header("range"), fault == Some(Fault::CloseMidResponse)),
        (&Method::POST, None) => contents.create_upload(),
        (&Method::PUT, Some(id)) => contents.upload_part(&id, &query, body),
        (&Method::POST, Some(id)) => contents.complete_upload(path, &id),
        (&Method::DELETE, Some(id)) => {
            contents.uploads.remove(&id);
            text_response(204, String::new())
        }
        (&Method::DELETE, None) => match contents.objects.remove(path) {
            Some(_) => text_response(204, String::new()),
            // S3 itself does not fail here, but some compatible servers do.
            None => error_response(404, "NoSuchKey"),
        },
        _ => error_response(501, "NotImplemented"),
    })
}

/// Fakes the instance metadata service and STS, both of which issue the accepted access key.
fn credentials_response(path: &str, query: &Query<'_>, metadata_token: &str) -> Option<HttpResponse> {
    const EXPIRATION: &str = "2100-01-01T00:00:00Z";
    let text = match (path, metadata_token) {
        ("latest/api/token", _) => "session".to_owned(),
        ("latest/meta-data/iam/security-credentials", "session") => "backup".to_owned(),
        ("latest/meta-data/iam/security-credentials/backup", "session") => {
            serde_json::json!({"AccessKeyId": ACCESS_KEY, "SecretAccessKey": "s", "Token": "t", "Expiration": EXPIRATION})
                .to_string()
        }
        ("", _) if query.get("WebIdentityToken").as_deref() == Some("identity") => format!(
            "<AssumeRoleWithWebIdentityResponse><AssumeRoleWithWebIdentityResult><Credentials>\
             <AccessKeyId>{ACCESS_KEY}</AccessKeyId><SecretAccessKey>s</SecretAccessKey><SessionToken>t</SessionToken>\
             <Expiration>{EXPIRATION}</Expiration></Credentials></AssumeRoleWithWebIdentityResult>\
             </AssumeRoleWithWebIdentityResponse>"
        ),
        _ => return None,
    };
    Some(text_response(200, text))
}

impl State {
    fn list(&self, prefix: &str) -> HttpResponse {
        let (bucket, _) = prefix.split_once('/').unwrap_or_default();
        let found = self.objects.iter().filter(|(path, _)| path.starts_with(prefix));
        let entry = |(path, object): (&String, &Bytes)| {
            let key = path.trim_start_matches(bucket).trim_start_matches('/');
            let size = object.len();
            format!(
                "<Contents><Key>{key}</Key><LastModified>2030-01-31T12:00:00.000Z</LastModified><ETag>o</ETag>\
                 <Size>{size}</Size></Contents>"
            )
        };
        text_response(200, format!("<ListBucketResult>{}</ListBucketResult>", found.map(entry).collect::<String>()))
    }

    /// Returns an object, or the part of it from the start of `range`.
    fn get(&self, path: &str, range: &str, truncate: bool) -> HttpResponse {
        let Some(object) = self.objects.get(path) else { return error_response(404, "NoSuchKey") };
        let start = range.trim_start_matches("bytes=").split('-').next().and_then(|start| start.parse().ok());
        let (rest, size) = (object.slice(start.unwrap_or(0)..), object.len());
        let response = Response::builder().header("etag", "o").header("content-length", rest.len());
        let response = match start {
            None => response,
            Some(start) => response.status(206).header("content-range", format!("bytes {start}-{}/{size}", size - 1)),
        };
        let body = if truncate {
            let half = Frame::data(rest.slice(..rest.len() / 2));
            let cut = async {
                // Let the first half be sent before the error.
                tokio::task::yield_now().await;
                Err(io::Error::from(io::ErrorKind::ConnectionAborted))
            };
            StreamBody::new(stream::iter([Ok(half)]).chain(stream::once(cut))).boxed_unsync()
        } else {
            full_body(rest)
        };
        response.body(body).unwrap()
    }

    fn create_upload(&mut self) -> HttpResponse {
        self.uploads_started += 1;
        let id = format!("upload-{}", self.uploads_started);
        self.uploads.insert(id.clone(), BTreeMap::new());
        text_response(
            200,
            format!("<InitiateMultipartUploadResult><UploadId>{id}</UploadId></InitiateMultipartUploadResult>"),
        )
    }

    fn upload_part(&mut self, id: &str, query: &Query<'_>, body: Bytes) -> HttpResponse {
        let Some(upload) = self.uploads.get_mut(id) else { return error_response(404, "NoSuchUpload") };
        upload.insert(query.get("partNumber").unwrap().parse().unwrap(), body);
        Response::builder().header("etag", "p").body(full_body(Bytes::new())).unwrap()
    }

    fn complete_upload(&mut self, path: &str, id: &str) -> HttpResponse {
        let Some(parts) = self.uploads.remove(id) else { return error_response(404, "NoSuchUpload") };
        let object: Vec<u8> = parts.into_values().flatten().collect();
        self.objects.insert(path.to_owned(), object.into());
        text_response(200, "<CompleteMultipartUploadResult><ETag>o</ETag></CompleteMultipartUploadResult>".to_owned())
    }
}

struct Query<'a>(&'a str);

impl Query<'_> {
    fn get(&self, name: &str) -> Option<String> {
        let mut pairs = self.0.split('&').filter_map(|pair| pair.split_once('='));
        pairs.find(|(found, _)| *found == name).map(|(_, value)| value.replace("%2F", "/"))
    }
}

fn error_response(code: u16, error_code: &str) -> HttpResponse {
    text_response(code, format!("<Error><Code>{error_code}</Code><Message>injected fault</Message></Error>"))
}

fn text_response(code: u16, text: String) -> HttpResponse {
    Response::builder().status(code).body(full_body(text.into())).unwrap()
}

fn full_body(bytes: Bytes) -> Body {
    Full::new(bytes).map_err(|never| match never {}).boxed_unsync()
}
