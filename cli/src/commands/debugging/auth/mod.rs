//! Implements `xebec auth`: queries the caller's permissions and identity. The server answers with the same rules that
//! authorize requests.

mod reconcile;
mod rules;

use std::process::ExitCode;

use anyhow::{Result, bail};
use serde_json::{Value, json};
use xebec_proto::v1::Kind;

use crate::args::{AuthCommand, CanIArguments, Connection, PrintOptions};
use crate::client::{Kinds, Session};
use crate::print::{self, Table};

const RESOURCE_VERBS: [&str; 16] = [
    "get",
    "list",
    "watch",
    "create",
    "update",
    "patch",
    "delete",
    "deletecollection",
    "use",
    "bind",
    "impersonate",
    "*",
    "approve",
    "sign",
    "escalate",
    "attest",
];
const PATH_VERBS: [&str; 8] = ["get", "put", "post", "head", "options", "delete", "patch", "*"];
/// Impersonation targets, which are valid here although they are not served resources.
const IMPERSONATION_RESOURCES: [&str; 2] = ["users", "groups"];

/// Runs a subcommand. `can-i` exits with 1 if the action is denied.
pub(crate) async fn run(connection: &Connection, command: AuthCommand) -> Result<ExitCode> {
    let done = match command {
        AuthCommand::CanI(arguments) if arguments.list => list(connection, !arguments.no_headers).await,
        AuthCommand::CanI(arguments) => return can_i(connection, &arguments).await,
        AuthCommand::Whoami(printing) => whoami(connection, &printing).await,
        AuthCommand::Reconcile(arguments) => reconcile::run(connection, &arguments).await,
    };
    done.map(|()| ExitCode::SUCCESS)
}

async fn open(connection: &Connection) -> Result<(Session, Kinds)> {
    let session = Session::open(connection).await?;
    let kinds = Kinds::fetch(&session).await?;
    Ok((session, kinds))
}

/// Creates a review object and returns the server's response.
async fn review(session: &Session, kinds: &Kinds, plural: &str, spec: Option<Value>) -> Result<Value> {
    let kind = kinds.find(plural)?;
    let mut request = json!({ "apiVersion": format!("{}/{}", kind.group, kind.version), "kind": kind.kind });
    if let Some(spec) = spec {
        request["spec"] = spec;
    }
    session.create(session.target(kind, None, ""), &request, false).await
}

async fn can_i(connection: &Connection, arguments: &CanIArguments) -> Result<ExitCode> {
    let (Some(verb), Some(resource_arg)) = (&arguments.verb, &arguments.what) else {
        bail!("you must specify two arguments: verb resource or verb resource/resourceName.");
    };
    let (session, kinds) = open(connection).await?;
    let namespace = if arguments.all_namespaces { "" } else { session.namespace() };
    let (spec, warnings) = access_review_spec(&kinds, verb, resource_arg, &arguments.subresource, namespace)?;
    for warning in warnings {
        print::note(&print::escape(&format!("Warning: {warning}")));
    }
    let review = review(&session, &kinds, "selfsubjectaccessreviews", Some(spec)).await?;
    let status = &review["status"];
    if !arguments.quiet {
        print::line(&print::escape(&format_decision(status)))?;
    }
    Ok(if status["allowed"] == true { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// Builds the SelfSubjectAccessReview spec, and warnings about suspicious arguments.
fn access_review_spec(
    kinds: &Kinds,
    verb: &str,
    resource_arg: &str,
    subresource: &str,
    namespace: &str,
) -> Result<(Value, Vec<String>)> {
    let unknown = |verbs: &[&str]| (!verbs.contains(&verb)).then(|| format!("verb '{verb}' is not a known verb"));
    if resource_arg.starts_with('/') {
        if !subresource.is_empty() {
            bail!("--subresource can not be used with NonResourceURL");
        }
        let spec = json!({ "nonResourceAttributes": { "verb": verb, "path": resource_arg } });
        return Ok((spec, unknown(&PATH_VERBS).into_iter().collect()));
    }
    let (word, name) = resource_arg.split_once('/').unwrap_or((resource_arg, ""));
    let kind = if word == "*" { None } else { kinds.find(word).ok() };
    let (group, resource) = kind.map_or(("", word), |kind| (kind.group.as_str(), kind.plural.as_str()));
    // Namespaced rules do not apply to cluster-scoped resources.
    let review_namespace = if kind.is_none_or(|kind| kind.namespaced) { namespace } else { "" };
    let spec = json!({ "resourceAttributes": {
        "verb": verb, "group": group, "resource": resource, "subresource": subresource, "name": name, "namespace": review_namespace,
    } });
    let warning = match kind {
        Some(kind) if !kind.namespaced && !namespace.is_empty() => Some(cluster_scoped_warning(kind)),
        None if word != "*" && !IMPERSONATION_RESOURCES.contains(&word) => {
            Some(format!("the server doesn't have a resource type '{word}'"))
        }
        _ => None,
    };
    Ok((spec, warning.into_iter().chain(unknown(&RESOURCE_VERBS)).collect()))
}

fn cluster_scoped_warning(kind: &Kind) -> String {
    let group = if kind.group.is_empty() { String::new() } else { format!(" in group '{}'", kind.group) };
    format!("resource '{}' is not namespace scoped{group}", kind.plural)
}

/// Formats `yes`, or `no` with the server's reason.
fn format_decision(status: &Value) -> String {
    if status["allowed"] == true {
        return "yes".to_owned();
    }
    let reason = ["reason", "evaluationError"].into_iter().filter_map(|field| status[field].as_str());
    std::iter::once("no").chain(reason.filter(|reason| !reason.is_empty())).collect::<Vec<_>>().join(" - ")
}

async fn list(connection: &Connection, with_header: bool) -> Result<()> {
    let (session, kinds) = open(connection).await?;
    let spec = json!({ "namespace": session.namespace() });
    let review = review(&session, &kinds, "selfsubjectrulesreviews", Some(spec)).await?;
    let status = &review["status"];
    if status["incomplete"] == true {
        let reason = status["evaluationError"].as_str().unwrap_or_default();
        print::note(&print::escape(&format!("Warning: the list may be incomplete: {reason}")));
    }
    let mut table = Table::new(&["Resources", "Non-Resource URLs", "Resource Names", "Verbs"]);
    rules::rows(status).into_iter().for_each(|row| table.push(row));
    print::out(&table.render_pending(with_header))
}

async fn whoami(connection: &Connection, printing: &PrintOptions) -> Result<()> {
    let (session, kinds) = open(connection).await?;
    let review = review(&session, &kinds, "selfsubjectreviews", None).await?;
    if let Some(text) = print::formatted(&review, printing)? {
        return print::out(&text);
    }
    let mut table = Table::new(&["ATTRIBUTE", "VALUE"]);
    attributes(&review["status"]["userInfo"]).into_iter().for_each(|(name, value)| table.push(vec![name, value]));
    print::out(&table.render_with_header())
}

fn attributes(user: &Value) -> Vec<(String, String)> {
    let single = |field: &str, name: &str| Some((name.to_owned(), user[field].as_str()?.to_owned()));
    let several = |name: String, values: &Value| Some((name, rules::bracketed(values.as_array()?)));
    let extra = user["extra"].as_object().into_iter().flatten();
    let extra = extra.map(|(key, values)| several(format!("Extra: {key}"), values));
    let first = [single("username", "Username"), single("uid", "UID"), several("Groups".to_owned(), &user["groups"])];
    first.into_iter().chain(extra).flatten().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn kinds() -> Kinds {
        let kind = |group: &str, plural: &str, namespaced| Kind {
            group: group.to_owned(),
            plural: plural.to_owned(),
            namespaced,
            ..Kind::default()
        };
        Kinds::from(vec![kind("", "pods", true), kind("", "nodes", false), kind("apps", "deployments", true)])
    }

    fn check(verb: &str, resource_arg: &str, expected: [&str; 4], warnings: &[&str]) {
        let (spec, actual_warnings) =
            access_review_spec(&kinds(), verb, resource_arg, "", "shop").expect("a valid review");
        let attributes = &spec["resourceAttributes"];
        let found =
            ["group", "resource", "name", "namespace"].map(|field| attributes[field].as_str().unwrap_or_default());
        assert_eq!(
            (found, actual_warnings.iter().map(String::as_str).collect::<Vec<_>>().as_slice()),
            (expected, warnings)
        );
    }

    #[test]
    fn access_review_has_the_resource_attributes() {
        check("get", "pods", ["", "pods", "", "shop"], &[]);
        check("get", "deployments.apps/web", ["apps", "deployments", "web", "shop"], &[]);
        check("*", "*", ["", "*", "", "shop"], &[]);
        check("impersonate", "users", ["", "users", "", "shop"], &[]);
        check("get", "nodes", ["", "nodes", "", ""], &["resource 'nodes' is not namespace scoped"]);
        check("fly", "pods", ["", "pods", "", "shop"], &["verb 'fly' is not a known verb"]);
        let unknown = "the server doesn't have a resource type 'certificates.k8s.io'";
        check("approve", "certificates.k8s.io", ["", "certificates.k8s.io", "", "shop"], &[unknown]);
    }

    #[test]
    fn path_uses_non_resource_attributes() {
        let (spec, warnings) = access_review_spec(&kinds(), "get", "/metrics", "", "shop").expect("a valid review");
        assert_eq!(spec, json!({"nonResourceAttributes": {"verb": "get", "path": "/metrics"}}));
        assert!(warnings.is_empty() && access_review_spec(&kinds(), "get", "/metrics", "log", "").is_err());
    }

    #[test]
    fn denial_includes_the_reason() {
        let check = |status: Value, expected: &str| assert_eq!(format_decision(&status), expected);
        check(json!({"allowed": true, "reason": "x"}), "yes");
        check(json!({"allowed": false}), "no");
        check(json!({"reason": "no rule allows it"}), "no - no rule allows it");
    }

    #[test]
    fn whoami_attributes_have_a_fixed_order() {
        let user = json!({"username": "jane", "groups": ["a", "b"], "extra": {"k": ["v"]}});
        let found: Vec<String> = attributes(&user).iter().map(|(name, value)| format!("{name}={value}")).collect();
        assert_eq!(found, ["Username=jane", "Groups=[a b]", "Extra: k=[v]"]);
    }
}
