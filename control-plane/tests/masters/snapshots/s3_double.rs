//! A test double of a store that speaks S3: on loopback, with objects in memory, and with as much of the protocol as snapshots need. It
//! fails as it is told.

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

/// Whom it lets in.
pub(crate) const ACCESS_KEY: &str = "key";

/// What becomes of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Trouble {
    /// It is answered with 500.
    Refuse,
    /// The connection is cut before there is an answer.
    HangUp,
    /// The connection is cut in the middle of the answer.
    BreakOff,
    /// None.
    Spare,
}

/// What it thinks of checksums in uploads.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Checksums {
    #[default]
    Optional,
    /// As in a bucket with Object Lock.
    Required,
    /// As on servers that do not know them.
    Refused,
}

#[derive(Default)]
struct Contents {
    checksums: Checksums,
    /// By bucket and key: `backups/a/b`.
    objects: BTreeMap<String, Bytes>,
    /// The parts of what is not complete, by id.
    uploads: BTreeMap<String, BTreeMap<u32, Bytes>>,
    begun: u32,
    troubles: VecDeque<Trouble>,
}

pub(crate) struct S3Double {
    port: u16,
    certificate: String,
    contents: Arc<Mutex<Contents>>,
}

type Body = UnsyncBoxBody<Bytes, io::Error>;
type Answer = Response<Body>;

impl S3Double {
    pub(crate) async fn start() -> S3Double {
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
        let double = S3Double { port, certificate: certified.cert.pem(), contents: Arc::default() };
        tokio::spawn(serve(listener, Arc::new(config), double.contents.clone()));
        double
    }

    pub(crate) fn endpoint(&self) -> String {
        format!("https://127.0.0.1:{}", self.port)
    }

    /// By which clients know it.
    pub(crate) fn certificate(&self) -> &str {
        &self.certificate
    }

    /// The next requests meet these, one each.
    pub(crate) fn fail(&self, troubles: &[Trouble]) {
        self.contents().troubles.extend(troubles);
    }

    pub(crate) fn set_checksums(&self, checksums: Checksums) {
        self.contents().checksums = checksums;
    }

    /// Those that no request has met yet.
    pub(crate) fn troubles(&self) -> usize {
        self.contents().troubles.len()
    }

    /// Somebody else puts something there.
    pub(crate) fn put(&self, path: &str) {
        self.contents().objects.insert(path.to_owned(), Bytes::from_static(b"theirs"));
    }

    /// Bucket and key of all objects.
    pub(crate) fn paths(&self) -> Vec<String> {
        self.contents().objects.keys().cloned().collect()
    }

    fn contents(&self) -> MutexGuard<'_, Contents> {
        self.contents.lock().unwrap()
    }
}

async fn serve(listener: TcpListener, config: Arc<rustls::ServerConfig>, contents: Arc<Mutex<Contents>>) {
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

async fn answer(request: Request<Incoming>, contents: Arc<Mutex<Contents>>) -> io::Result<Answer> {
    let (parts, body) = request.into_parts();
    let body = body.collect().await.map_err(io::Error::other)?.to_bytes();
    let header = |name: &str| parts.headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default();
    let mut contents = contents.lock().unwrap();
    let trouble = contents.troubles.pop_front();
    match trouble {
        Some(Trouble::Refuse) => return Ok(refusal(500, "InternalError")),
        Some(Trouble::HangUp) => return Err(io::ErrorKind::ConnectionAborted.into()),
        Some(Trouble::BreakOff | Trouble::Spare) | None => {}
    }
    let path = parts.uri.path().trim_matches('/');
    let query = Query(parts.uri.query().unwrap_or_default());
    if let Some(answer) = role(path, &query, header("x-aws-ec2-metadata-token")) {
        return Ok(answer);
    }
    let checksum = header("x-amz-checksum-sha256");
    let is_refused = match contents.checksums {
        Checksums::Optional => false,
        Checksums::Required => parts.method == Method::PUT && checksum != STANDARD.encode(Sha256::digest(&body)),
        Checksums::Refused => !checksum.is_empty(),
    };
    if is_refused {
        return Ok(refusal(400, "InvalidRequest"));
    }
    if !header("authorization").contains(&format!("Credential={ACCESS_KEY}/")) {
        return Ok(refusal(403, "InvalidAccessKeyId"));
    }
    Ok(match (&parts.method, query.get("uploadId")) {
        (&Method::GET, _) if query.get("list-type").is_some() => {
            contents.list(&format!("{path}/{}", query.get("prefix").unwrap_or_default()))
        }
        (&Method::GET, _) => contents.get(path, header("range"), trouble == Some(Trouble::BreakOff)),
        (&Method::POST, None) => contents.begin(),
        (&Method::PUT, Some(id)) => contents.take_part(&id, &query, body),
        (&Method::POST, Some(id)) => contents.complete(path, &id),
        (&Method::DELETE, Some(id)) => {
            contents.uploads.remove(&id);
            document(204, String::new())
        }
        (&Method::DELETE, None) => match contents.objects.remove(path) {
            Some(_) => document(204, String::new()),
            // Not as S3 has it, but as some other servers do.
            None => refusal(404, "NoSuchKey"),
        },
        _ => refusal(501, "NotImplemented"),
    })
}

/// It also stands in for the instance metadata service and for STS, which give out the key that it lets in.
fn role(path: &str, query: &Query<'_>, metadata_token: &str) -> Option<Answer> {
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
    Some(document(200, text))
}

impl Contents {
    fn list(&self, prefix: &str) -> Answer {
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
        document(200, format!("<ListBucketResult>{}</ListBucketResult>", found.map(entry).collect::<String>()))
    }

    /// All of an object, or what follows a place in it.
    fn get(&self, path: &str, range: &str, breaks_off: bool) -> Answer {
        let Some(object) = self.objects.get(path) else { return refusal(404, "NoSuchKey") };
        let start = range.trim_start_matches("bytes=").split('-').next().and_then(|start| start.parse().ok());
        let (rest, size) = (object.slice(start.unwrap_or(0)..), object.len());
        let answer = Response::builder().header("etag", "o").header("content-length", rest.len());
        let answer = match start {
            None => answer,
            Some(start) => answer.status(206).header("content-range", format!("bytes {start}-{}/{size}", size - 1)),
        };
        let body = if breaks_off {
            let half = Frame::data(rest.slice(..rest.len() / 2));
            let cut = async {
                // The half is sent first.
                tokio::task::yield_now().await;
                Err(io::Error::from(io::ErrorKind::ConnectionAborted))
            };
            StreamBody::new(stream::iter([Ok(half)]).chain(stream::once(cut))).boxed_unsync()
        } else {
            whole(rest)
        };
        answer.body(body).unwrap()
    }

    fn begin(&mut self) -> Answer {
        self.begun += 1;
        let id = format!("upload-{}", self.begun);
        self.uploads.insert(id.clone(), BTreeMap::new());
        document(
            200,
            format!("<InitiateMultipartUploadResult><UploadId>{id}</UploadId></InitiateMultipartUploadResult>"),
        )
    }

    fn take_part(&mut self, id: &str, query: &Query<'_>, body: Bytes) -> Answer {
        let Some(upload) = self.uploads.get_mut(id) else { return refusal(404, "NoSuchUpload") };
        upload.insert(query.get("partNumber").unwrap().parse().unwrap(), body);
        Response::builder().header("etag", "p").body(whole(Bytes::new())).unwrap()
    }

    fn complete(&mut self, path: &str, id: &str) -> Answer {
        let Some(parts) = self.uploads.remove(id) else { return refusal(404, "NoSuchUpload") };
        let object: Vec<u8> = parts.into_values().flatten().collect();
        self.objects.insert(path.to_owned(), object.into());
        document(200, "<CompleteMultipartUploadResult><ETag>o</ETag></CompleteMultipartUploadResult>".to_owned())
    }
}

struct Query<'a>(&'a str);

impl Query<'_> {
    fn get(&self, name: &str) -> Option<String> {
        let mut pairs = self.0.split('&').filter_map(|pair| pair.split_once('='));
        pairs.find(|(found, _)| *found == name).map(|(_, value)| value.replace("%2F", "/"))
    }
}

fn refusal(code: u16, word: &str) -> Answer {
    document(code, format!("<Error><Code>{word}</Code><Message>as told</Message></Error>"))
}

fn document(code: u16, text: String) -> Answer {
    Response::builder().status(code).body(whole(text.into())).unwrap()
}

fn whole(bytes: Bytes) -> Body {
    Full::new(bytes).map_err(|never| match never {}).boxed_unsync()
}
