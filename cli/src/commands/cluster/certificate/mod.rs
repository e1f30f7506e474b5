//! Implements `xebec certificate`: lists and renews certificates, rotates the CAs, and approves or denies certificate
//! signing requests.

pub(in crate::commands) mod list;
mod renew;
mod rotate;

use anyhow::{Result, bail, ensure};
use jiff::Timestamp;
pub(in crate::commands) use rotate::{rotation_notice, stage_name};
use serde_json::{Value, json};
use xebec_proto::v1::Representation;

use crate::args::{CertificateCommand, Connection, DecisionArguments, DryRun, ObjectSelection};
use crate::client::{self, Session};
use crate::commands::selection::{SelectedObject, by_name, choose};
use crate::commands::show;

/// Attempts to write a decision. The signer updates the same conditions, which causes conflicts.
const ATTEMPTS: usize = 10;

/// An approval or denial: the condition to add, and the one that excludes it.
#[derive(Clone, Copy)]
struct Decision {
    condition: &'static str,
    opposite: &'static str,
    reason: &'static str,
    message: &'static str,
    done: &'static str,
}

const APPROVE: Decision = Decision {
    condition: "Approved",
    opposite: "Denied",
    reason: "XebecApprove",
    message: "This CSR was approved by xebec certificate approve.",
    done: "approved",
};
const DENY: Decision = Decision {
    condition: "Denied",
    opposite: "Approved",
    reason: "XebecDeny",
    message: "This CSR was denied by xebec certificate deny.",
    done: "denied",
};

pub(crate) async fn run(connection: &Connection, command: CertificateCommand) -> Result<()> {
    match command {
        CertificateCommand::List(arguments) => list::run(connection, &arguments).await,
        CertificateCommand::Renew(arguments) => renew::run(connection, &arguments).await,
        CertificateCommand::RotateAuthority(arguments) => rotate::run(connection, &arguments).await,
        CertificateCommand::Approve(arguments) => decide_all(connection, &arguments, APPROVE).await,
        CertificateCommand::Deny(arguments) => decide_all(connection, &arguments, DENY).await,
    }
}

/// Formats a Unix timestamp in seconds; 0 means unset.
pub(super) fn date(second: i64) -> Option<String> {
    let time = Timestamp::from_second(second).ok().filter(|_| second != 0);
    time.map(|time| time.to_string())
}

async fn decide_all(connection: &Connection, arguments: &DecisionArguments, decision: Decision) -> Result<()> {
    let by_files = !arguments.files.files.is_empty();
    ensure!(by_files || !arguments.names.is_empty(), "one or more CSRs must be specified as <name> or -f <filename>");
    let named = !arguments.names.is_empty();
    let resource_args = if named { by_name("certificatesigningrequests", &arguments.names) } else { Vec::new() };
    let choice = ObjectSelection { what: resource_args, files: arguments.files.clone(), ..ObjectSelection::default() };
    let (session, chosen, mut tally) = choose(connection, &choice).await?;
    for selected in &chosen {
        tally.count(decide(&session, selected, decision, arguments).await)?;
    }
    tally.finish()
}

async fn decide(
    session: &Session,
    selected: &SelectedObject,
    decision: Decision,
    arguments: &DecisionArguments,
) -> Result<&'static str> {
    let is_request =
        selected.target.resource == "certificatesigningrequests" && selected.target.group == "certificates.k8s.io";
    ensure!(is_request, "{} is not a CertificateSigningRequest", selected.name);
    let mut approval = selected.target.clone();
    approval.subresource = "approval".to_owned();
    let report = |request| show(&arguments.printing, decision.done, request, DryRun::None).map(|()| decision.done);
    for _ in 0..ATTEMPTS {
        let request = session.get(selected.target.clone(), Representation::Object).await?;
        let (decided, is_new) = decided(&request, decision, Timestamp::now())?;
        let response = match is_new || arguments.force {
            // Approvers have permission to update, which is also what kubectl uses.
            true => session.update(approval.clone(), &decided, false).await,
            false => Ok(request),
        };
        match response {
            Ok(request) => return report(request),
            Err(error) if client::has_code(&error, tonic::Code::Aborted) => {}
            Err(error) => return Err(error),
        }
    }
    bail!("{} keeps being modified concurrently; try again", selected.name)
}

/// Returns the request with the decision added, and whether it was not there before.
fn decided(request: &Value, decision: Decision, now: Timestamp) -> Result<(Value, bool)> {
    let mut conditions = request["status"]["conditions"].as_array().cloned().unwrap_or_default();
    let name = &request["metadata"]["name"];
    let has_condition = |condition: &str| conditions.iter().any(|entry| entry["type"] == condition);
    ensure!(!has_condition(decision.opposite), "certificate signing request {name} is already {}", decision.opposite);
    if has_condition(decision.condition) {
        return Ok((request.clone(), false));
    }
    conditions.push(json!({
        "type": decision.condition,
        "status": "True",
        "reason": decision.reason,
        "message": decision.message,
        "lastUpdateTime": now.strftime("%Y-%m-%dT%H:%M:%SZ").to_string(),
    }));
    let mut fields = request.as_object().cloned().unwrap_or_default();
    let mut status = fields.get("status").and_then(Value::as_object).cloned().unwrap_or_default();
    status.insert("conditions".to_owned(), json!(conditions));
    fields.insert("status".to_owned(), json!(status));
    Ok((Value::Object(fields), true))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(present: Value, decision: Decision, expected: Result<(&[&str], bool), &str>) {
        let request = json!({"metadata": {"name": "jane"}, "status": {"conditions": present}});
        let found = decided(&request, decision, "2030-01-01T00:00:00.5Z".parse().unwrap());
        let found = found.map(|(request, is_new)| {
            let conditions = request["status"]["conditions"].as_array().cloned().unwrap_or_default();
            (
                conditions
                    .iter()
                    .map(|entry| entry["type"].as_str().unwrap_or_default().to_owned())
                    .collect::<Vec<_>>(),
                is_new,
            )
        });
        let expected = expected.map(|(types, is_new)| (types.iter().map(|name| (*name).to_owned()).collect(), is_new));
        assert_eq!(found.map_err(|error| error.to_string()), expected.map_err(str::to_owned));
    }

    #[test]
    fn csr_is_approved_or_denied_only_once() {
        check(Value::Null, APPROVE, Ok((&["Approved"], true)));
        check(json!([{"type": "Failed"}]), DENY, Ok((&["Failed", "Denied"], true)));
        check(json!([{"type": "Approved"}]), APPROVE, Ok((&["Approved"], false)));
        let denied = "certificate signing request \"jane\" is already Denied";
        check(json!([{"type": "Denied"}]), APPROVE, Err(denied));
    }

    #[test]
    fn decision_preserves_the_rest_of_the_request() {
        let request = json!({"metadata": {"name": "jane", "resourceVersion": "7"}, "spec": {"username": "jane"}});
        let (mut decided, _) =
            decided(&request, APPROVE, "2030-01-01T00:00:00.5Z".parse().unwrap()).expect("the request is undecided");
        let status = decided["status"].take();
        assert_eq!(status["conditions"][0]["lastUpdateTime"], "2030-01-01T00:00:00Z");
        decided.as_object_mut().unwrap().remove("status");
        assert_eq!(decided, request);
    }
}
