//! An extension server that runs in a pod, as third-party ones do. It serves `metrics.k8s.io/v1beta1` behind an
//! APIService from the usage that nodes report, an external metric for autoscalers, and admission webhooks.
//!
//! ```text
//!  kubectl top ─► master ─ front proxy's certificate, X-Remote-* ─► authentication ─► authorization ─► metrics
//!  a bearer token ─────────────────────────────────────────────────► (TokenReview)     (SubjectAccessReview)  └─► nodes/proxy
//!  master ─ AdmissionReview ─► admission
//! ```
//!
//! At startup it reads its authentication settings from the ConfigMap `kube-system/extension-apiserver-authentication`.
//! Its serving certificate is in `/tls`. It reaches the API server with its ServiceAccount only.

mod admission;
mod api_client;
mod authentication;
mod authorization;
mod metrics;
mod reply;
mod request;
mod server;

use std::process::ExitCode;

use anyhow::Result;

use api_client::ApiClient;
use authentication::Authenticator;
use reply::Reply;
use request::Request;

fn main() -> ExitCode {
    match run() {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("extension: {error:#}");
            ExitCode::FAILURE
        }
    }
}

fn run() -> Result<()> {
    let api = ApiClient::in_cluster()?;
    let authenticator = Authenticator::read(&api)?;
    let tls = server::tls(authenticator.proxy_ca())?;
    server::serve(&tls, &|request: &Request| handle(&api, &authenticator, request))
}

/// Routes a request. An internal error becomes a 500 response with the reason.
fn handle(api: &ApiClient, authenticator: &Authenticator, request: &Request) -> Reply {
    let result = match request.path() {
        "/readyz" => Ok(Reply::text("ok")),
        "/mutate" => admission::mutate(request),
        "/validate" => admission::validate(request),
        _ => serve(api, authenticator, request),
    };
    result.unwrap_or_else(|error| {
        eprintln!("{} {}: {error:#}", request.method, request.uri);
        Reply::status(500, "InternalError", &format!("{error:#}"))
    })
}

fn serve(api: &ApiClient, authenticator: &Authenticator, request: &Request) -> Result<Reply> {
    let Some(user) = authenticator.user(api, request)? else {
        return Ok(Reply::status(401, "Unauthorized", "Unauthorized"));
    };
    if let Some(reason) = authorization::denial_reason(api, &user, request)? {
        return Ok(Reply::status(403, "Forbidden", &reason));
    }
    metrics::handle(api, request)
}
