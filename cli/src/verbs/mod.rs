//! The client's verbs, one file each: ask, then print.

mod api_resources;
mod api_versions;
pub(crate) mod apply;
pub(crate) mod attach;
mod auth;
pub(crate) mod autoscale;
mod certificate;
pub(crate) mod cluster;
mod cluster_info;
pub(crate) mod completion;
mod config;
mod cordon;
pub(crate) mod cp;
pub(crate) mod create;
pub(crate) mod debug;
pub(crate) mod delete;
pub(crate) mod describe;
pub(crate) mod diff;
mod drain;
pub(crate) mod edit;
pub(crate) mod events;
pub(crate) mod exec;
mod explain;
pub(crate) mod expose;
mod files;
pub(crate) mod get;
pub(crate) mod image;
pub(crate) mod kustomize;
pub(crate) mod label;
mod laid;
pub(crate) mod logs;
pub(crate) mod man;
mod nodes;
pub(crate) mod operators;
pub(crate) mod options;
pub(crate) mod patch;
pub(crate) mod plan;
pub(crate) mod plugin;
mod pods;
pub(crate) mod port_forward;
pub(crate) mod proxy;
mod raw;
pub(crate) mod replace;
pub(crate) mod rollout;
pub(crate) mod run;
pub(crate) mod scale;
pub(crate) mod secrets_encryption;
mod selection;
mod selector;
pub(crate) mod set;
pub(crate) mod snapshot;
mod taint;
mod tally;
pub(crate) mod token;
pub(crate) mod top;
mod until;
pub(crate) mod up;
pub(crate) mod version;
pub(crate) mod wait;
pub(crate) mod why;

pub(crate) use laid::patched;
pub(crate) use pods::containers_of;
pub(crate) use tally::ReportedFailures;

use serde_json::{Value, json};
use tally::Tally;
use xebec_proto::v1::{Representation, Target};

use crate::args::{DryRun, Format, Output, Printing};
use crate::client::{self, Listed, Selected, Session};
use crate::print;

/// `deployment.apps/web scaled`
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

/// An object that was made or changed, in the form asked for.
fn show(printing: impl Into<Printing>, done: &str, object: Value, dry_run: DryRun) -> anyhow::Result<()> {
    let name = print::own_name(&object);
    show_as(&name, &printing.into(), done, &object, dry_run)
}

/// The same where the object is not called by its own kind.
fn show_as(name: &str, printing: &Printing, done: &str, object: &Value, dry_run: DryRun) -> anyhow::Result<()> {
    match print::formatted(object, printing)? {
        // So that several objects are several documents.
        Some(text) if printing.format == Some(Format::Plain(Output::Yaml)) => print::out(&format!("---\n{text}")),
        Some(text) => print::out(&text),
        None => confirm(name, done, dry_run),
    }
}

/// Several objects in one document.
fn list_of(items: Vec<Value>) -> Value {
    let mut list = json!({ "apiVersion": "v1", "kind": "List", "metadata": {} });
    list["items"] = Value::Array(items); // `json!` would copy them.
    list
}

/// What becomes of a name that nothing has.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Missing {
    Told,
    Skipped,
}

/// The objects asked for by name, or a part of each. Each that cannot be had is told of.
async fn named(
    session: &Session,
    one: &Selected,
    representation: Representation,
    missing: Missing,
    tally: &mut Tally,
) -> anyhow::Result<Vec<Value>> {
    let mut found = Vec::new();
    for name in &one.names {
        let mut target = session.target(&one.kind, one.namespace.as_deref(), name);
        target.subresource.clone_from(&one.part);
        let object = session.get(target, representation).await;
        if missing == Missing::Skipped && object.as_ref().is_err_and(|error| client::is(error, tonic::Code::NotFound)) {
            continue;
        }
        found.extend(tally.keep("found", object)?);
    }
    Ok(found)
}

/// All that there are. A kind that cannot be listed is told of, and keeps nobody from seeing the others.
async fn all(session: &Session, listed: &Listed<'_>, tally: &mut Tally) -> anyhow::Result<Vec<Value>> {
    match session.list(listed).await {
        Ok(answer) => Ok(answer.items),
        Err(error) => tally.fail_if(Err(error)).map(|()| Vec::new()),
    }
}

/// Said where nothing is found, whatever the namespace.
const NOTHING: &str = "No resources found";

/// That a namespace has no `resources`, in kubectl's words: scripts look for them. Who has mistyped it is told that there is none.
async fn nothing_there(session: &Session, resources: &str) -> String {
    let (version, resource, name) = ("v1".to_owned(), "namespaces".to_owned(), session.namespace().to_owned());
    let target = Target { version, resource, name, ..Target::default() };
    let found = session.get(target, Representation::Object).await;
    let is_missing = found.is_err_and(|error| client::is(&error, tonic::Code::NotFound));
    let namespace = session.namespace();
    let hint = if is_missing { format!("\nhint: there is no namespace {namespace}") } else { String::new() };
    format!("No {resources} found in {namespace} namespace.{hint}")
}

/// Whether a document is asked for, and not columns or names.
fn wants_document(output: Output) -> bool {
    matches!(output, Output::Json | Output::Yaml | Output::Kyaml)
}
