//! Follows an Ingress through its class, Services and certificates to the first thing that is missing.

use anyhow::Result;
use serde_json::Value;
use xebec_model::networking::ingress_class::{CONTROLLER, IS_DEFAULT, NO_CLASS_REASON, RESERVATION_CLASS};

use super::finding::{Finding, Health, Subject};
use super::pod_context::{first_line, list, text};
use super::{CrashLogs, ignore_forbidden, list_if_allowed};
use crate::client::{Kinds, Session};
use crate::print;

pub(super) async fn explain(
    session: &Session,
    kinds: &Kinds,
    ingress: &Value,
    events: &[Value],
    logs: &mut CrashLogs,
) -> Result<Finding> {
    let name = print::name(ingress);
    let edit = format!("`xebec edit ingress {name}`");
    let address = &ingress["status"]["loadBalancer"]["ingress"][0];
    let classes = list_if_allowed(session, kinds.find("ingressclasses")?).await?;
    let class = classes.as_deref().and_then(|classes| class_of(ingress, classes));
    let missing_class = (classes.is_some() && class.is_none()).then(|| explain_missing_class(ingress, &edit));
    // With an address, it may be served by a controller that needs no IngressClass.
    if let Some(finding) = missing_class.filter(|_| address.is_null()) {
        return Ok(finding);
    }
    let paths = list(ingress, "/spec/rules").iter().flat_map(|rule| list(rule, "/http/paths"));
    let mut backends: Vec<&Value> = paths.filter_map(|path| path.pointer("/backend/service")).collect();
    backends.extend(ingress.pointer("/spec/defaultBackend/service"));
    backends.dedup();
    for backend in backends {
        if let Some(found) = backend_problem(session, kinds, backend, &edit, logs).await? {
            let explanation = format!("routes to Service {}, which {}", text(backend, "/name"), found.explanation);
            let subject = match found.subject {
                Subject::Itself => Subject::Service(text(backend, "/name").to_owned()),
                pod => pod,
            };
            return Ok(Finding { explanation, subject, ..found });
        }
    }
    for tls in list(ingress, "/spec/tls") {
        let secret = text(tls, "/secretName");
        if is_missing(session, kinds, "secrets", secret).await? {
            let advice =
                format!("Wait for its issuer, or run `xebec create secret tls {secret} --cert=FILE --key=FILE`");
            return Ok(Finding::unhealthy(format!("has no certificate: Secret {secret} does not exist"), advice));
        }
    }
    let is_resolved = |event: &Value| event["reason"] == NO_CLASS_REASON && class.is_some();
    let warning = events.iter().rev().find(|event| event["type"] == "Warning" && !is_resolved(event));
    let warning = warning.map(|event| format!("Its last warning was: {}", first_line(text(event, "/message"))));
    Ok(match address["ip"].as_str().or(address["hostname"].as_str()) {
        Some(address) => {
            Finding { advice: warning.unwrap_or_default(), ..Finding::healthy(format!("is served at {address}")) }
        }
        None => {
            let advice = "Check its class and controller; for the built-in one, run `xebec why daemonset/ingress -n kube-system`";
            let warning = warning.or_else(|| class.and_then(other_controller_advice));
            Finding::pending("has no address yet", warning.as_deref().unwrap_or(advice))
        }
    })
}

fn class_name(ingress: &Value) -> Option<&str> {
    let legacy = &ingress["metadata"]["annotations"]["kubernetes.io/ingress.class"];
    ingress["spec"]["ingressClassName"].as_str().or(legacy.as_str())
}

fn class_of<'a>(ingress: &Value, classes: &'a [Value]) -> Option<&'a Value> {
    classes.iter().find(|class| match class_name(ingress) {
        Some(name) => print::name(class) == name,
        None => class["metadata"]["annotations"][IS_DEFAULT] == "true",
    })
}

fn explain_missing_class(ingress: &Value, edit: &str) -> Finding {
    let advice = format!("Set ingressClassName to a class from `xebec get ingressclasses`: {edit}");
    match class_name(ingress) {
        Some(RESERVATION_CLASS) => {
            Finding::healthy(format!("only reserves its hosts: its class is {RESERVATION_CLASS}"))
        }
        Some(class) => Finding::unhealthy(
            format!("is not served: IngressClass {class} does not exist"),
            format!("{advice}, or create the IngressClass with spec.controller: {CONTROLLER}"),
        ),
        None => Finding::unhealthy("is not served: it has no class, and no IngressClass is the default", advice),
    }
}

fn other_controller_advice(class: &Value) -> Option<String> {
    let name = print::name(class);
    let controller = text(class, "/spec/controller");
    (controller != CONTROLLER).then(|| {
        format!(
            "Check that the controller {controller} runs, or recreate IngressClass {name} with spec.controller: \
             {CONTROLLER}"
        )
    })
}

async fn is_missing(session: &Session, kinds: &Kinds, resource: &str, name: &str) -> Result<bool> {
    let target = session.target(kinds.find(resource)?, None, name);
    Ok(!name.is_empty() && ignore_forbidden(session.find(target).await)? == Some(None))
}

async fn backend_problem(
    session: &Session,
    kinds: &Kinds,
    backend: &Value,
    edit: &str,
    logs: &mut CrashLogs,
) -> Result<Option<Finding>> {
    let kind = kinds.find("services")?;
    let Some(service) = session.find(session.target(kind, None, text(backend, "/name"))).await? else {
        return Ok(Some(Finding::unhealthy(
            "does not exist",
            format!("Create it in this namespace, or fix its name: {edit}"),
        )));
    };
    let wanted = backend["port"].get("name").unwrap_or(&backend["port"]["number"]);
    let has_port = list(&service, "/spec/ports").iter().any(|port| port["name"] == *wanted || port["port"] == *wanted);
    if !has_port && service["spec"]["type"] != "ExternalName" {
        let advice = format!("Use a `port` of the Service, not its `targetPort`: {edit}");
        return Ok(Some(Finding::unhealthy(format!("has no port {wanted}"), advice)));
    }
    let found = super::explain_by_pods(session, kinds, kind, &service, &[], logs).await?;
    Ok(Some(found).filter(|found| found.state != Health::Healthy))
}
