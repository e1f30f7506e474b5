//! Formats errors for the user: the error message, followed by a hint on how to fix it.
//!
//! Errors keep their types until they reach this module, which is the only place that maps them to hints.

use std::io::ErrorKind;

use rustls::CertificateError;
use serde_json::Value;
use tonic::Code;
use xebec_kinds::Kind;
use xebec_proto::dial::DialError;
use xebec_proto::status::details_json;

use crate::client::{AggregatedKind, UnknownKind};
use crate::kubeconfig::KubeconfigError;
use crate::print::escape;

/// Returns the full text to print for an error: message, invalid fields and hint.
pub(crate) fn explain(error: &anyhow::Error) -> String {
    let (causes, summary) = (field_causes(error), message(error));
    let summary = if causes.is_empty() { summary } else { strip_field_errors(&summary) };
    let causes = causes.iter().map(|cause| format!("\n  {}", escape(cause)));
    let hint = hint_for(error).map(|text| format!("\nhint: {}", escape(&text)));
    [format!("error: {}", escape(&summary))].into_iter().chain(causes).chain(hint).collect()
}

/// Joins the error chain, skipping duplicates: many errors already include their source in `Display`.
fn message(error: &anyhow::Error) -> String {
    let mut messages: Vec<String> = Vec::new();
    for cause in error.chain() {
        let text = cause.downcast_ref::<tonic::Status>().map_or_else(|| cause.to_string(), status_message);
        if !text.is_empty() && !messages.iter().any(|message| message.contains(&text)) {
            messages.push(text);
        }
    }
    messages.join(": ")
}

/// Removes the list of field errors from the message, because they are printed on separate lines below it.
fn strip_field_errors(text: &str) -> String {
    const INVALID: &str = " is invalid";
    match (text.find(&format!("{INVALID}: [")), text.rfind(']')) {
        (Some(start), Some(end)) if start < end => format!("{}{}", &text[..start + INVALID.len()], &text[end + 1..]),
        _ => text.to_owned(),
    }
}

fn status_message(status: &tonic::Status) -> String {
    let reason = kubernetes_status(status).and_then(|details| details["reason"].as_str().map(str::to_owned));
    match reason {
        Some(reason) => format!("{} ({reason})", status.message()),
        None if status.message().is_empty() => status.code().description().to_owned(),
        None => status.message().to_owned(),
    }
}

fn kubernetes_status(status: &tonic::Status) -> Option<Value> {
    serde_json::from_slice(details_json(status)?).ok()
}

/// Whether a server-side apply conflicted with other field managers. The message of such an error already names every
/// field.
fn is_field_manager_conflict(status: &tonic::Status) -> bool {
    let causes = kubernetes_status(status).unwrap_or_default()["details"]["causes"].take();
    causes.as_array().is_some_and(|causes| causes.iter().any(|cause| cause["reason"] == "FieldManagerConflict"))
}

/// Returns one line per invalid field if there are several. A single field is already named in the message.
fn field_causes(error: &anyhow::Error) -> Vec<String> {
    let rejection = find::<tonic::Status>(error).filter(|status| !is_field_manager_conflict(status));
    let status = rejection.and_then(kubernetes_status).unwrap_or_default();
    let causes = status["details"]["causes"].as_array().cloned().unwrap_or_default();
    let line = |cause: &Value| Some(format!("{}: {}", cause["field"].as_str()?, cause["message"].as_str()?));
    if causes.len() < 2 { Vec::new() } else { causes.iter().filter_map(line).collect() }
}

fn find<T: std::error::Error + Send + Sync + 'static>(error: &anyhow::Error) -> Option<&T> {
    error.chain().find_map(|cause| cause.downcast_ref::<T>())
}

/// Identifies a TLS alert. The server's rejection of a client certificate arrives after the connection is established,
/// with the first response.
const TLS_ALERT: &str = "received fatal alert";
/// Hint for a connection that broke before a response arrived.
const CONNECTION_LOST_HINT: &str = "the connection to the master was lost during the request; a write may still have been applied. Check the \
     result, then retry";
const EXPECTED_STRING: &str = "expected a string";

fn hint_for(error: &anyhow::Error) -> Option<String> {
    if let Some(hint) = crate::install::hint(error) {
        return Some(hint);
    }
    if let Some(unknown) = find::<UnknownKind>(error) {
        return Some(unknown.advice.clone());
    }
    if let Some(kind) = find::<AggregatedKind>(error) {
        return Some(kind.advice());
    }
    if error.chain().any(|cause| cause.to_string().contains(TLS_ALERT)) {
        let hint = "the cluster rejected the client certificate in the kubeconfig; check that it belongs to this \
             cluster and has not expired";
        return Some(hint.to_owned());
    }
    if let Some(status) = find::<tonic::Status>(error) {
        let reason = kubernetes_status(status).unwrap_or_default()["reason"].clone();
        if reason == "InsufficientStorage" {
            return Some("free disk space on the leader master; the change is detected within a second".to_owned());
        }
        if is_field_manager_conflict(status) {
            let force_hint = "--force-conflicts takes ownership of these fields";
            return Some(format!(
                "{force_hint}; alternatively, remove them from the manifest or set them to their current values"
            ));
        }
        if status.message().contains(EXPECTED_STRING) {
            return Some("quote numbers, yes and no to use them as strings: \"8080\"".to_owned());
        }
        if let Some(hint) = unknown_field_hint(status.message()) {
            return Some(hint);
        }
        if status.code() == Code::NotFound {
            return not_found_hint(&kubernetes_status(status)?["details"]).map(str::to_owned);
        }
        if status.code() == Code::Unknown && find::<std::io::Error>(error).is_some() {
            return Some(CONNECTION_LOST_HINT.to_owned());
        }
        // Admission refuses with the same code as a missing role.
        if ["violates PodSecurity", "exceeded quota", "denied request", "denied the request"]
            .iter()
            .any(|text| status.message().contains(text))
        {
            return None;
        }
        let exists = kubernetes_status(status).is_some_and(|status| status["reason"] == "AlreadyExists");
        return status_hint(if exists { Code::AlreadyExists } else { status.code() }).map(str::to_owned);
    }
    if let Some(dial) = find::<DialError>(error) {
        return Some(dial_hint(dial).to_owned());
    }
    if find::<std::io::Error>(error).is_some_and(|error| error.kind() == ErrorKind::AddrInUse) {
        return Some("another process is using that port; run `ss -lntup` to find it".to_owned());
    }
    find::<KubeconfigError>(error).and_then(kubeconfig_hint).map(str::to_owned)
}

/// Returns the hint for a NotFound error. There is none if the missing item is not an API object (a token, for
/// example).
fn not_found_hint(details: &Value) -> Option<&'static str> {
    let text = |field: &str| details[field].as_str().unwrap_or_default();
    let name = match (text("kind"), text("group")) {
        ("", _) => return None,
        ("namespaces", "") => return Some("`xebec get namespaces` lists the existing namespaces; create it first"),
        (plural, "") => plural.to_owned(),
        (plural, group) => format!("{plural}.{group}"),
    };
    let is_namespaced = xebec_kinds::resolve(&name).is_none_or(Kind::is_namespaced);
    is_namespaced.then_some("is it in another namespace? Use -n NAME for a specific namespace or -A for all namespaces")
}

/// For an unknown field, returns a hint with the command that lists the valid fields.
fn unknown_field_hint(message: &str) -> Option<String> {
    let (object, path) = message.strip_suffix(": field not declared in schema")?.rsplit_once("): .")?;
    let (_, kind) = object.rsplit_once("Kind=")?;
    let (parent, _) = path.rsplit_once('.').unwrap_or_default();
    let names = parent.split('.').map(|name| name.split('[').next().unwrap_or_default());
    let field_path = names
        .filter(|name| !name.is_empty())
        .fold(kind.to_lowercase(), |field_path, name| format!("{field_path}.{name}"));
    Some(format!("`xebec explain {field_path}` lists the valid fields"))
}

fn status_hint(code: Code) -> Option<&'static str> {
    match code {
        Code::AlreadyExists => {
            Some("use `xebec apply` to update an existing object; `xebec create` only creates new ones")
        }
        Code::PermissionDenied => {
            Some("this user's roles do not grant the permission; use --context to select another user")
        }
        Code::Unauthenticated => Some(
            "the cluster cannot authenticate this user; check that the kubeconfig belongs to this cluster and \
             that its certificate or token is still valid",
        ),
        Code::Aborted => Some("the object was modified by another client; get the latest version and try again"),
        Code::ResourceExhausted => Some("the cluster is busy; try again later"),
        Code::Unavailable => Some(
            "part of the cluster is not responding; check the masters with `xebec cluster status` and the \
             nodes with `xebec get nodes`",
        ),
        Code::Unimplemented => Some("the master runs an older version than this client; upgrade the master first"),
        Code::DeadlineExceeded | Code::Cancelled => Some(
            "the request timed out; a write may still have been applied. Increase --request-timeout to \
                 wait longer",
        ),
        _ => None,
    }
}

fn dial_hint(error: &DialError) -> &'static str {
    match error {
        DialError::Tls { .. } => tls_hint(error.tls()),
        _ => {
            "is the master running? Use --context to select another cluster or --kubeconfig to select another \
             file"
        }
    }
}

fn tls_hint(error: Option<&rustls::Error>) -> &'static str {
    use CertificateError::{
        Expired, ExpiredContext, NotValidForName, NotValidForNameContext, NotValidYet, NotValidYetContext,
    };
    match error {
        Some(rustls::Error::InvalidCertificate(NotValidForName | NotValidForNameContext { .. })) => {
            "the master's certificate is not valid for this name; add the name on each master with `xebec \
             install server --tls-san NAME`"
        }
        Some(rustls::Error::InvalidCertificate(
            Expired | ExpiredContext { .. } | NotValidYet | NotValidYetContext { .. },
        )) => "check that the clocks of this machine and the master are correct",
        _ => "does the kubeconfig belong to this cluster? A recreated cluster has a new CA",
    }
}

fn kubeconfig_hint(error: &KubeconfigError) -> Option<&'static str> {
    match error {
        KubeconfigError::NotFound { .. } => Some(
            "specify one with --kubeconfig or KUBECONFIG; the administrator's kubeconfig is at \
             <data-dir>/admin.kubeconfig on each master",
        ),
        KubeconfigError::Read { source, .. } if source.kind() == std::io::ErrorKind::PermissionDenied => Some(
            "the file contains a private key, so only its owner can read it; use sudo or your own \
                 kubeconfig",
        ),
        KubeconfigError::NoContext { .. } => Some("select a context with --context"),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn status_is_printed_with_reason_and_hint() {
        let json = br#"{"kind":"Status","reason":"NotFound","code":404,"details":{"name":"a","kind":"pods"}}"#;
        let status = xebec_proto::status::to_tonic(404, json.to_vec().into(), "pods \"a\" not found");
        let text = explain(&anyhow::Error::new(status));
        assert!(
            text.starts_with("error: pods \"a\" not found (NotFound)\nhint: is it in another namespace?"),
            "{text}"
        );
    }

    #[test]
    fn not_found_without_an_object_has_no_namespace_hint() {
        let text = explain(&anyhow::Error::new(tonic::Status::not_found("there is no token a")));
        assert_eq!(text, "error: there is no token a");
        let json = br#"{"reason":"NotFound"}"#;
        let part = xebec_proto::status::to_tonic(404, json.to_vec().into(), "services have no scale");
        assert_eq!(explain(&anyhow::Error::new(part)), "error: services have no scale (NotFound)");
    }

    #[test]
    fn namespace_hint_is_only_for_namespaced_kinds() {
        let hint = |name: &str| {
            let (kind, group) = name.split_once('.').unwrap_or((name, ""));
            let details = format!("{{\"kind\":\"{kind}\",\"group\":\"{group}\"}}");
            let json = format!("{{\"reason\":\"NotFound\",\"details\":{details}}}");
            let status = xebec_proto::status::to_tonic(404, json.into_bytes().into(), "not found");
            explain(&anyhow::Error::new(status)).split_once("hint: ").map(|(_, hint)| hint.to_owned())
        };
        for kind in ["nodes", "runtimeclasses.node.k8s.io", "flowschemas.flowcontrol.apiserver.k8s.io"] {
            assert_eq!(hint(kind), None, "{kind}");
        }
        assert!(hint("namespaces").is_some_and(|hint| hint.ends_with("create it first")));
        for kind in ["pods", "deployments.apps", "carts.shop.example"] {
            assert!(hint(kind).is_some_and(|hint| hint.starts_with("is it in another namespace")), "{kind}");
        }
    }

    #[test]
    fn multiple_invalid_fields_are_listed() {
        let json = br#"{"reason":"Invalid","details":{"causes":[{"field":"a","message":"Required value"},{"field":"b.c","message":"Too long"}]}}"#;
        let message = "Pod \"x\" is invalid: [a: Required value, b.c: Too long]";
        let status = xebec_proto::status::to_tonic(422, json.to_vec().into(), message);
        assert_eq!(
            explain(&anyhow::Error::new(status)),
            "error: Pod \"x\" is invalid (Invalid)\n  a: Required value\n  b.c: Too long"
        );
    }

    #[test]
    fn field_manager_conflict_suggests_force_conflicts() {
        let json = br#"{"reason":"Conflict","details":{"causes":[{"reason":"FieldManagerConflict","field":".a","message":"x"},{"reason":"FieldManagerConflict","field":".b","message":"x"}]}}"#;
        let status = xebec_proto::status::to_tonic(409, json.to_vec().into(), "Apply failed with 2 conflicts");
        let text = explain(&anyhow::Error::new(status));
        assert!(text.starts_with("error: Apply failed with 2 conflicts (Conflict)\nhint: --force-conflicts"), "{text}");
    }

    #[test]
    fn number_in_string_field_suggests_quotes() {
        let message = "spec.containers[0].env[0].value: invalid type: integer `8080`, expected a string";
        let text = explain(&anyhow::Error::new(tonic::Status::invalid_argument(message)));
        assert!(text.ends_with("hint: quote numbers, yes and no to use them as strings: \"8080\""), "{text}");
    }

    #[test]
    fn unknown_field_suggests_explain() {
        let hint = |path: &str| {
            let object = "failed to create typed patch object (shop/web; apps/v1, Kind=Deployment)";
            let message = format!("{object}: .{path}: field not declared in schema");
            let text = explain(&anyhow::Error::new(tonic::Status::invalid_argument(message)));
            text.split_once("hint: ").map(|(_, hint)| hint.to_owned())
        };
        let listed = |field_path: &str| Some(format!("`xebec explain {field_path}` lists the valid fields"));
        let containers = "deployment.spec.template.spec.containers";
        assert_eq!(hint("spec.template.spec.containers[0].imagePullpolicy"), listed(containers));
        assert_eq!(hint("sepc"), listed("deployment"));
    }

    #[test]
    fn port_in_use_suggests_finding_the_process() {
        let taken = std::io::Error::from(ErrorKind::AddrInUse);
        let text = explain(&anyhow::Error::new(taken).context("listen on port 80 of 127.0.0.1"));
        assert!(text.contains("hint: another process is using that port"), "{text}");
    }

    #[test]
    fn tls_alert_is_reported_as_rejected_client_certificate() {
        let alert = std::io::Error::other("received fatal alert: CertificateUnknown");
        let text = explain(&anyhow::Error::new(tonic::Status::from_error(Box::new(alert))));
        assert!(text.contains("hint: the cluster rejected the client certificate"), "{text}");
    }

    #[test]
    fn lost_connection_warns_that_the_outcome_is_unknown() {
        let broken = std::io::Error::new(std::io::ErrorKind::BrokenPipe, "stream closed");
        let text = explain(&anyhow::Error::new(tonic::Status::from_error(Box::new(broken))));
        assert!(text.contains("hint: the connection to the master was lost"), "{text}");
        assert!(!explain(&anyhow::Error::new(tonic::Status::unknown("a riddle"))).contains("hint"));
    }

    #[test]
    fn control_characters_from_the_server_are_escaped() {
        let text = explain(&anyhow::anyhow!("evil \u{1b}[31m name"));
        assert_eq!(text, "error: evil \\u{1b}[31m name");
    }

    #[test]
    fn certificate_name_mismatch_suggests_tls_san() {
        let hint = |rejection_reason: CertificateError| {
            let source = std::io::Error::new(ErrorKind::InvalidData, rustls::Error::from(rejection_reason));
            let endpoint = "m1:6443".parse().unwrap();
            explain(&anyhow::Error::new(DialError::Tls { endpoint, source }))
        };
        let expected = "k8s.example.com".try_into().unwrap();
        assert!(
            hint(CertificateError::NotValidForNameContext { expected, presented: Vec::new() }).contains("--tls-san")
        );
        assert!(hint(CertificateError::NotValidYet).contains("clocks"));
        assert!(hint(CertificateError::UnknownIssuer).contains("belong to this cluster"));
    }
}
