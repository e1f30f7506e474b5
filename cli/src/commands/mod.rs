//! The commands, grouped much as in `kubectl --help`, and their shared output helpers. The daemons are in
//! [`crate::daemon`].
//!
//! ```text
//! basic      create, expose, run, set, get, edit, delete, label, annotate
//! deploy     rollout, scale, autoscale, plan, up
//! cluster    cluster, certificate, cluster-info, top, cordon, drain, taint, token, user, snapshot, secrets-encryption
//! debugging  describe, logs, attach, exec, port-forward, proxy, cp, auth, debug, events, why
//! history    history, undo
//! console    console
//! login      login
//! advanced   diff, apply, patch, replace, wait, kustomize
//! discovery  api-resources, api-versions, explain, version
//! settings   config, plugin, completion, options, man
//! machine    check, install, uninstall, image, dev
//! ```
//!
//! `operators` dispatches some of them. The other modules are shared by several groups.

pub(crate) mod advanced;
pub(crate) mod basic;
mod browser;
pub(crate) mod cluster;
pub(crate) mod console;
pub(crate) mod debugging;
pub(crate) mod deploy;
pub(crate) mod discovery;
mod files;
mod history;
mod login;
pub(crate) mod machine;
pub(crate) mod operators;
mod overrides;
mod pods;
mod poll;
mod raw;
mod selection;
pub(crate) mod settings;
mod tally;

use std::sync::atomic::{AtomicBool, Ordering};

use serde_json::{Value, json};
pub(crate) use tally::ReportedFailures;
use tally::Tally;
use xebec_proto::v1::{Representation, Target};

use crate::args::{DryRun, Format, Output, PrintOptions};
use crate::client::{self, ListQuery, Selected, Session};
use crate::print;

/// Prints a confirmation such as `deployment.apps/web scaled`.
fn confirm(name: &str, done: &str, dry_run: DryRun) -> anyhow::Result<()> {
    print::line(&print::escape(&format!("{name} {done}{}", dry_run_suffix(dry_run))))
}

fn dry_run_suffix(dry_run: DryRun) -> &'static str {
    match dry_run {
        DryRun::None => "",
        DryRun::Client => " (dry run)",
        DryRun::Server => " (server dry run)",
    }
}

/// Prints a created or modified object in the requested format.
fn show(printing: impl Into<PrintOptions>, done: &str, object: Value, dry_run: DryRun) -> anyhow::Result<()> {
    let name = print::qualified_name_of(&object);
    show_as(&name, &printing.into(), done, &object, dry_run)
}

/// Like `show`, with an explicit name for an object that is reported under another kind.
fn show_as(name: &str, printing: &PrintOptions, done: &str, object: &Value, dry_run: DryRun) -> anyhow::Result<()> {
    match print::formatted(object, printing)? {
        // Separate several objects into YAML documents.
        Some(text) if printing.format == Some(Format::Plain(Output::Yaml)) => {
            static HAS_PRINTED: AtomicBool = AtomicBool::new(false);
            let separator = if HAS_PRINTED.swap(true, Ordering::Relaxed) { "---\n" } else { "" };
            print::out(&format!("{separator}{text}"))
        }
        Some(text) => print::out(&text),
        None => confirm(name, done, dry_run),
    }
}

/// Wraps objects in a `List`.
fn list_of(items: Vec<Value>) -> Value {
    let mut list = json!({ "apiVersion": "v1", "kind": "List", "metadata": { "resourceVersion": "" } });
    list["items"] = Value::Array(items); // `json!` would copy them.
    list
}

/// How to handle a name that does not exist.
#[derive(Clone, Copy, PartialEq, Eq)]
enum OnMissing {
    Report,
    Skip,
}

/// Gets the named objects or their subresource, reporting each failure to `tally`.
async fn get_named(
    session: &Session,
    selected: &Selected,
    representation: Representation,
    missing: OnMissing,
    tally: &mut Tally,
) -> anyhow::Result<Vec<Value>> {
    let mut found = Vec::new();
    for name in &selected.names {
        let mut target = session.target(&selected.kind, selected.namespace.as_deref(), name);
        target.subresource.clone_from(&selected.subresource);
        let object = session.get(target, representation).await;
        if missing == OnMissing::Skip
            && object.as_ref().is_err_and(|error| client::has_code(error, tonic::Code::NotFound))
        {
            continue;
        }
        found.extend(tally.count_value("found", object)?);
    }
    Ok(found)
}

/// Lists all matching objects. A failure is reported to `tally`, so that other kinds are still shown.
async fn list_all(session: &Session, listed: &ListQuery<'_>, tally: &mut Tally) -> anyhow::Result<Vec<Value>> {
    match session.list(listed).await {
        Ok(response) => Ok(response.items),
        Err(error) => tally.count_failure(Err(error)).map(|()| Vec::new()),
    }
}

/// Printed if nothing is found and no namespace applies.
const NO_RESOURCES: &str = "No resources found";

/// Returns kubectl's message for an empty namespace, which scripts match on. Adds a hint if the namespace does not
/// exist.
async fn no_resources_message(session: &Session, resources: &str) -> String {
    let (version, resource, name) = ("v1".to_owned(), "namespaces".to_owned(), session.namespace().to_owned());
    let target = Target { version, resource, name, ..Target::default() };
    let found = session.get(target, Representation::Object).await;
    let is_missing = found.is_err_and(|error| client::has_code(&error, tonic::Code::NotFound));
    let namespace = session.namespace();
    let hint = if is_missing { format!("\nhint: there is no namespace {namespace}") } else { String::new() };
    format!("No {resources} found in {namespace} namespace.{hint}")
}

/// Whether the format is a document rather than a table or names.
fn wants_document(output: Output) -> bool {
    matches!(output, Output::Json | Output::Yaml | Output::Kyaml)
}
