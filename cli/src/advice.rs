//! Errors that teach: what went wrong, then what to do about it.
//!
//! Errors keep their types up to here; this is the one place that knows what a person can do about each.

use std::io::ErrorKind;

use rustls::CertificateError;
use serde_json::Value;
use tonic::Code;
use xebec_api::Kind;
use xebec_proto::dial::DialError;
use xebec_proto::status::details_json;

use crate::client::{AggregatedKind, UnknownKind};
use crate::kubeconfig::KubeconfigError;
use crate::print::escape;

/// Everything to be shown of an error.
pub(crate) fn explain(error: &anyhow::Error) -> String {
    let (causes, said) = (field_causes(error), message(error));
    let said = if causes.is_empty() { said } else { without_list(&said) };
    let causes = causes.iter().map(|cause| format!("\n  {}", escape(cause)));
    let hint = advice(error).map(|advice| format!("\nhint: {}", escape(&advice)));
    [format!("error: {}", escape(&said))].into_iter().chain(causes).chain(hint).collect()
}

/// The chain, each link once: many Display their source already.
fn message(error: &anyhow::Error) -> String {
    let mut links: Vec<String> = Vec::new();
    for cause in error.chain() {
        let said = cause.downcast_ref::<tonic::Status>().map_or_else(|| cause.to_string(), said);
        if !said.is_empty() && !links.iter().any(|link| link.contains(&said)) {
            links.push(said);
        }
    }
    links.join(": ")
}

/// What stands below line by line need not stand in the sentence too.
fn without_list(said: &str) -> String {
    const INVALID: &str = " is invalid";
    match (said.find(&format!("{INVALID}: [")), said.rfind(']')) {
        (Some(start), Some(end)) if start < end => format!("{}{}", &said[..start + INVALID.len()], &said[end + 1..]),
        _ => said.to_owned(),
    }
}

fn said(status: &tonic::Status) -> String {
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

/// Whether an apply would have changed what others own. Its message names every field.
fn is_conflict_of_managers(status: &tonic::Status) -> bool {
    let causes = kubernetes_status(status).unwrap_or_default()["details"]["causes"].take();
    causes.as_array().is_some_and(|causes| causes.iter().any(|cause| cause["reason"] == "FieldManagerConflict"))
}

/// One line a field, where there are several; a single one is in the message already.
fn field_causes(error: &anyhow::Error) -> Vec<String> {
    let refused = find::<tonic::Status>(error).filter(|status| !is_conflict_of_managers(status));
    let status = refused.and_then(kubernetes_status).unwrap_or_default();
    let causes = status["details"]["causes"].as_array().cloned().unwrap_or_default();
    let line = |cause: &Value| Some(format!("{}: {}", cause["field"].as_str()?, cause["message"].as_str()?));
    if causes.len() < 2 { Vec::new() } else { causes.iter().filter_map(line).collect() }
}

fn find<T: std::error::Error + Send + Sync + 'static>(error: &anyhow::Error) -> Option<&T> {
    error.chain().find_map(|cause| cause.downcast_ref::<T>())
}

/// What the other side says of a user's certificate comes after the connection stands, with the first answer.
const ALERT: &str = "received fatal alert";
/// The connection broke before there was an answer.
const GONE: &str =
    "the master went away in the middle of the request; a write may still have happened. Look, and repeat";
const NO_TEXT: &str = "expected a string";

fn advice(error: &anyhow::Error) -> Option<String> {
    if let Some(advice) = crate::install::hint(error) {
        return Some(advice);
    }
    if let Some(unknown) = find::<UnknownKind>(error) {
        return Some(unknown.advice.clone());
    }
    if let Some(kind) = find::<AggregatedKind>(error) {
        return Some(kind.advice());
    }
    if error.chain().any(|cause| cause.to_string().contains(ALERT)) {
        let advice = "the cluster does not take the certificate of the kubeconfig's user: does it belong to this cluster, and is it still valid?";
        return Some(advice.to_owned());
    }
    if let Some(status) = find::<tonic::Status>(error) {
        let reason = kubernetes_status(status).unwrap_or_default()["reason"].clone();
        if reason == "InsufficientStorage" {
            return Some("free space on the disk of the master that leads; it is noticed within a second".to_owned());
        }
        if is_conflict_of_managers(status) {
            let take = "--force-conflicts takes these fields over";
            return Some(format!("{take}; else leave them out of the file, or give them the values that they have"));
        }
        if status.message().contains(NO_TEXT) {
            return Some("numbers, yes and no are text only in quotes: \"8080\"".to_owned());
        }
        if let Some(advice) = of_field(status.message()) {
            return Some(advice);
        }
        if status.code() == Code::NotFound {
            return not_found(&kubernetes_status(status)?["details"]).map(str::to_owned);
        }
        if status.code() == Code::Unknown && find::<std::io::Error>(error).is_some() {
            return Some(GONE.to_owned());
        }
        return of_status(status.code()).map(str::to_owned);
    }
    if let Some(dial) = find::<DialError>(error) {
        return Some(of_dial(dial).to_owned());
    }
    if find::<std::io::Error>(error).is_some_and(|error| error.kind() == ErrorKind::AddrInUse) {
        return Some("another program has that port; `ss -lntup` shows which".to_owned());
    }
    find::<KubeconfigError>(error).and_then(of_kubeconfig).map(str::to_owned)
}

/// Of what is no object, such as a token, nothing more is known.
fn not_found(details: &Value) -> Option<&'static str> {
    let text = |field: &str| details[field].as_str().unwrap_or_default();
    let name = match (text("kind"), text("group")) {
        ("", _) => return None,
        ("namespaces", "") => return Some("`xebec get namespaces` shows those that there are; create it first"),
        (plural, "") => plural.to_owned(),
        (plural, group) => format!("{plural}.{group}"),
    };
    let is_in_one = xebec_api::resolve(&name).is_none_or(Kind::is_namespaced);
    is_in_one.then_some("is it in another namespace? -n NAME looks there, -A looks in all")
}

/// Who has mistyped a field learns where the others are listed.
fn of_field(message: &str) -> Option<String> {
    let (object, path) = message.strip_suffix(": field not declared in schema")?.rsplit_once("): .")?;
    let (_, kind) = object.rsplit_once("Kind=")?;
    let (parent, _) = path.rsplit_once('.').unwrap_or_default();
    let names = parent.split('.').map(|name| name.split('[').next().unwrap_or_default());
    let place =
        names.filter(|name| !name.is_empty()).fold(kind.to_lowercase(), |place, name| format!("{place}.{name}"));
    Some(format!("`xebec explain {place}` lists the fields that there are"))
}

fn of_status(code: Code) -> Option<&'static str> {
    match code {
        Code::AlreadyExists => Some("`xebec apply` changes what exists; `xebec create` does not"),
        Code::PermissionDenied => Some("this user's roles do not allow it; --context chooses another user"),
        Code::Unauthenticated => Some(
            "the cluster does not know this user; does the kubeconfig belong to it, and is its certificate or token still valid?",
        ),
        Code::Aborted => Some("somebody else changed it meanwhile; look at it again and repeat"),
        Code::ResourceExhausted => Some("the cluster is busy; wait a little and repeat"),
        Code::Unavailable => Some(
            "a part of the cluster does not answer; `xebec cluster status` shows the masters, `xebec get nodes` the nodes",
        ),
        Code::Unimplemented => Some("the master that answers is older than this program: upgrade it first"),
        Code::DeadlineExceeded | Code::Cancelled => {
            Some("the answer did not come in time; a write may still have happened. --request-timeout waits longer")
        }
        _ => None,
    }
}

fn of_dial(error: &DialError) -> &'static str {
    match error {
        DialError::Tls { .. } => of_tls(error.tls()),
        _ => "is the master running? --context chooses another cluster, --kubeconfig another file",
    }
}

fn of_tls(error: Option<&rustls::Error>) -> &'static str {
    use CertificateError::{
        Expired, ExpiredContext, NotValidForName, NotValidForNameContext, NotValidYet, NotValidYetContext,
    };
    match error {
        Some(rustls::Error::InvalidCertificate(NotValidForName | NotValidForNameContext { .. })) => {
            "the master's certificate lacks this name; add it on each master with `xebec install server --tls-san NAME`"
        }
        Some(rustls::Error::InvalidCertificate(
            Expired | ExpiredContext { .. } | NotValidYet | NotValidYetContext { .. },
        )) => "are the clocks of this machine and of the master right?",
        _ => "does the kubeconfig belong to this cluster? A cluster made anew has a new CA",
    }
}

fn of_kubeconfig(error: &KubeconfigError) -> Option<&'static str> {
    match error {
        KubeconfigError::NotFound { .. } => Some(
            "name one with --kubeconfig or KUBECONFIG; a master keeps the administrator's in <data-dir>/admin.kubeconfig",
        ),
        KubeconfigError::Read { source, .. } if source.kind() == std::io::ErrorKind::PermissionDenied => {
            Some("it holds a key, so only its owner may read it; use sudo, or a kubeconfig of your own")
        }
        KubeconfigError::NoContext { .. } => Some("choose one with --context"),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_status_is_shown_with_its_reason_and_what_to_do() {
        let json = br#"{"kind":"Status","reason":"NotFound","code":404,"details":{"name":"a","kind":"pods"}}"#;
        let status = xebec_proto::status::to_tonic(404, json.to_vec().into(), "pods \"a\" not found");
        let text = explain(&anyhow::Error::new(status));
        assert!(
            text.starts_with("error: pods \"a\" not found (NotFound)\nhint: is it in another namespace?"),
            "{text}"
        );
    }

    #[test]
    fn what_is_no_object_is_in_no_namespace() {
        let text = explain(&anyhow::Error::new(tonic::Status::not_found("there is no token a")));
        assert_eq!(text, "error: there is no token a");
        let json = br#"{"reason":"NotFound"}"#;
        let part = xebec_proto::status::to_tonic(404, json.to_vec().into(), "services have no scale");
        assert_eq!(explain(&anyhow::Error::new(part)), "error: services have no scale (NotFound)");
    }

    #[test]
    fn only_what_is_in_namespaces_may_be_in_another() {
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
    fn several_wrong_fields_are_listed() {
        let json = br#"{"reason":"Invalid","details":{"causes":[{"field":"a","message":"Required value"},{"field":"b.c","message":"Too long"}]}}"#;
        let message = "Pod \"x\" is invalid: [a: Required value, b.c: Too long]";
        let status = xebec_proto::status::to_tonic(422, json.to_vec().into(), message);
        assert_eq!(
            explain(&anyhow::Error::new(status)),
            "error: Pod \"x\" is invalid (Invalid)\n  a: Required value\n  b.c: Too long"
        );
    }

    #[test]
    fn who_meets_fields_of_others_learns_how_to_take_them() {
        let json = br#"{"reason":"Conflict","details":{"causes":[{"reason":"FieldManagerConflict","field":".a","message":"x"},{"reason":"FieldManagerConflict","field":".b","message":"x"}]}}"#;
        let status = xebec_proto::status::to_tonic(409, json.to_vec().into(), "Apply failed with 2 conflicts");
        let text = explain(&anyhow::Error::new(status));
        assert!(text.starts_with("error: Apply failed with 2 conflicts (Conflict)\nhint: --force-conflicts"), "{text}");
    }

    #[test]
    fn who_writes_a_number_for_a_text_learns_of_quotes() {
        let message = "spec.containers[0].env[0].value: invalid type: integer `8080`, expected a string";
        let text = explain(&anyhow::Error::new(tonic::Status::invalid_argument(message)));
        assert!(text.ends_with("hint: numbers, yes and no are text only in quotes: \"8080\""), "{text}");
    }

    #[test]
    fn who_mistypes_a_field_learns_where_all_are_listed() {
        let hint = |path: &str| {
            let object = "failed to create typed patch object (shop/web; apps/v1, Kind=Deployment)";
            let message = format!("{object}: .{path}: field not declared in schema");
            let text = explain(&anyhow::Error::new(tonic::Status::invalid_argument(message)));
            text.split_once("hint: ").map(|(_, hint)| hint.to_owned())
        };
        let listed = |place: &str| Some(format!("`xebec explain {place}` lists the fields that there are"));
        let containers = "deployment.spec.template.spec.containers";
        assert_eq!(hint("spec.template.spec.containers[0].imagePullpolicy"), listed(containers));
        assert_eq!(hint("sepc"), listed("deployment"));
    }

    #[test]
    fn who_wants_a_port_that_is_taken_learns_how_to_find_its_owner() {
        let taken = std::io::Error::from(ErrorKind::AddrInUse);
        let text = explain(&anyhow::Error::new(taken).context("listen on port 80 of 127.0.0.1"));
        assert!(text.contains("hint: another program has that port"), "{text}");
    }

    #[test]
    fn a_certificate_that_is_not_taken_is_no_silent_cluster() {
        let alert = std::io::Error::other("received fatal alert: CertificateUnknown");
        let text = explain(&anyhow::Error::new(tonic::Status::from_error(Box::new(alert))));
        assert!(text.contains("hint: the cluster does not take the certificate"), "{text}");
    }

    #[test]
    fn who_loses_his_master_learns_that_nobody_knows_what_happened() {
        let broken = std::io::Error::new(std::io::ErrorKind::BrokenPipe, "stream closed");
        let text = explain(&anyhow::Error::new(tonic::Status::from_error(Box::new(broken))));
        assert!(text.contains("hint: the master went away"), "{text}");
        assert!(!explain(&anyhow::Error::new(tonic::Status::unknown("a riddle"))).contains("hint"));
    }

    #[test]
    fn a_terminal_is_safe_from_what_a_server_says() {
        let text = explain(&anyhow::anyhow!("evil \u{1b}[31m name"));
        assert_eq!(text, "error: evil \\u{1b}[31m name");
    }

    #[test]
    fn a_name_that_the_certificate_lacks_points_to_tls_san() {
        let hint = |refusal: CertificateError| {
            let source = std::io::Error::new(ErrorKind::InvalidData, rustls::Error::from(refusal));
            let endpoint = "m1:6443".parse().expect("an endpoint");
            explain(&anyhow::Error::new(DialError::Tls { endpoint, source }))
        };
        let expected = "k8s.example.com".try_into().expect("a name");
        assert!(
            hint(CertificateError::NotValidForNameContext { expected, presented: Vec::new() }).contains("--tls-san")
        );
        assert!(hint(CertificateError::NotValidYet).contains("clocks"));
        assert!(hint(CertificateError::UnknownIssuer).contains("belong to this cluster"));
    }
}
