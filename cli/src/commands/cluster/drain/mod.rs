//! Implements `xebec drain`: removes the pods from nodes for maintenance.
//!
//! All nodes are cordoned first, so that no pod moves from one drained node to the next. Then each node is emptied:
//! `pod_filter` selects the pods to evict, and `removal` evicts them.

mod pod_filter;
mod removal;
mod volumes;

use std::collections::BTreeMap;

use anyhow::{Result, bail};
use jiff::Timestamp;
use pod_filter::{DaemonSetName, DrainRules, LookupFailure};
use removal::EvictionOptions;
use serde_json::{Value, json};
use xebec_model::LabelSelector;
use xebec_proto::v1::{Representation, Target};

use super::cordon::{self, Schedulability};
use super::nodes::{self, fetch_selected};
use crate::args::{Connection, DrainArguments, DryRun, Filter};
use crate::client::{self, Kinds, ListQuery, Session};
use crate::commands::{ReportedFailures, confirm};
use crate::print;

/// A node that cannot be drained does not stop the others.
pub(crate) async fn run(connection: &Connection, arguments: DrainArguments) -> Result<()> {
    if let Err(problem) = LabelSelector::parse(arguments.pod_selector.as_deref().unwrap_or_default()) {
        bail!("--pod-selector=<pod_selector> must be a valid label selector: {problem}");
    }
    let (nodes, dry_run) = (&arguments.nodes, arguments.nodes.dry_run);
    let (session, found) = fetch_selected(connection, &nodes::choice(&nodes.names, nodes.selector.as_deref())).await?;
    let session = session.with_page_size(arguments.chunk_size);
    let kinds = Kinds::fetch(&session).await?;
    for node in &found {
        cordon::set(&session, node, Schedulability::Unschedulable, dry_run).await?;
    }
    let mut pending = Vec::new();
    for node in &found {
        let pods = NodePods { session: &session, kinds: &kinds, node: node.name() };
        match drain_node(&pods, &arguments).await {
            Ok(()) => confirm(&node.display_name, "drained", dry_run)?,
            Err(error) if print::is_closed_pipe(&error) => return Err(error),
            Err(error) => {
                let resource_args =
                    format!("error: unable to drain node {:?} due to error: {}", node.name(), error_message(&error));
                print::note(&print::escape(&format!("{resource_args}, continuing command...")));
                pending.push(node.name());
            }
        }
    }
    if pending.is_empty() {
        return Ok(());
    }
    print::note(&print::escape(&format!("There are pending nodes to be drained:\n {}", pending.join("\n "))));
    Err(ReportedFailures(None).into())
}

/// The pods of one node.
struct NodePods<'a> {
    session: &'a Session,
    kinds: &'a Kinds,
    node: &'a str,
}

impl NodePods<'_> {
    /// Lists the node's pods that match the selector, or all of them.
    async fn list(&self, selector: Option<String>) -> Result<Vec<Value>> {
        let field_selector = Some(format!("spec.nodeName={}", self.node));
        let filter = Filter { selector, field_selector, all_namespaces: true };
        let kind = self.kinds.find("pods")?;
        let listed = ListQuery { kind, name: None, filter: &filter, representation: Representation::Object };
        Ok(self.session.list(&listed).await?.items)
    }

    fn target(&self, pod: &Value, subresource: &str) -> Target {
        Target {
            version: "v1".to_owned(),
            resource: "pods".to_owned(),
            namespace: pod["metadata"]["namespace"].as_str().unwrap_or_default().to_owned(),
            name: print::name(pod).to_owned(),
            subresource: subresource.to_owned(),
            ..Target::default()
        }
    }

    /// Returns the owning DaemonSets of these pods that could not be fetched.
    async fn missing_daemon_sets(&self, pods: &[Value]) -> Result<BTreeMap<DaemonSetName, LookupFailure>> {
        let kind = self.kinds.find("daemonsets")?;
        let mut missing_daemon_sets = BTreeMap::new();
        let mut owners: Vec<DaemonSetName> = pods.iter().filter_map(pod_filter::daemon_set).collect();
        owners.sort();
        owners.dedup();
        for (namespace, name) in owners {
            let target = self.session.target(kind, Some(&namespace), &name);
            if let Err(error) = self.session.get(target, Representation::Object).await {
                let absence = LookupFailure {
                    is_not_found: client::has_code(&error, tonic::Code::NotFound),
                    message: error_message(&error),
                };
                missing_daemon_sets.insert((namespace, name), absence);
            }
        }
        Ok(missing_daemon_sets)
    }
}

async fn drain_node(pods: &NodePods<'_>, arguments: &DrainArguments) -> Result<()> {
    let node_pods = pods.list(arguments.pod_selector.clone()).await?;
    let missing_daemon_sets = pods.missing_daemon_sets(&node_pods).await?;
    let mut choice = pod_filter::filter_pods(&node_pods, &missing_daemon_sets, rules(arguments), Timestamp::now());
    let errors = choice.errors();
    if !errors.is_empty() {
        bail!("{}", aggregate(&errors));
    }
    if let Some(warnings) = choice.warnings() {
        print::note(&print::escape(&format!("Warning: {warnings}")));
    }
    if arguments.move_volumes {
        volumes::move_all(pods, &node_pods, &choice.to_evict, arguments).await?;
        // A moved pod's successor may have its name.
        let remaining = pods.list(None).await?;
        choice.to_evict.retain(|pod| remaining.iter().any(|other| other["metadata"]["uid"] == pod["metadata"]["uid"]));
    }
    if arguments.nodes.dry_run == DryRun::Client {
        let line = |pod: &&Value| format!("evicting pod {} (dry run)\n", pod_filter::full_name(pod));
        return print::out(&print::escape(&choice.to_evict.iter().map(line).collect::<String>()));
    }
    removal::remove(pods, &choice.to_evict, eviction_options(arguments), arguments.timeout.0).await
}

/// Returns the pods that a drain with `--ignore-daemonsets` would evict, and the errors that block it.
pub(in crate::commands) async fn preview(
    session: &Session,
    node: &str,
    force: bool,
    delete_emptydir_data: bool,
) -> Result<Value> {
    let pods = NodePods { session, kinds: &Kinds::fetch(session).await?, node };
    let node_pods = pods.list(None).await?;
    let rules = DrainRules { force, ignore_daemonsets: true, delete_emptydir_data, skip_wait_seconds: 0 };
    let plan =
        pod_filter::filter_pods(&node_pods, &pods.missing_daemon_sets(&node_pods).await?, rules, Timestamp::now());
    let identity = |pod: &&Value| json!({"namespace": pod["metadata"]["namespace"], "name": print::name(pod), "uid": pod["metadata"]["uid"]});
    Ok(json!({"pods": plan.to_evict.iter().map(identity).collect::<Vec<_>>(), "errors": plan.errors()}))
}

fn rules(arguments: &DrainArguments) -> DrainRules {
    DrainRules {
        force: arguments.force,
        ignore_daemonsets: arguments.ignore_daemonsets,
        delete_emptydir_data: arguments.delete_emptydir_data,
        skip_wait_seconds: arguments.skip_wait_for_delete_timeout,
    }
}

fn eviction_options(arguments: &DrainArguments) -> EvictionOptions {
    EvictionOptions {
        use_eviction: !arguments.disable_eviction,
        grace_period_seconds: u64::try_from(arguments.grace_period).ok(),
        dry_run: arguments.nodes.dry_run == DryRun::Server,
        skip_wait_seconds: arguments.skip_wait_for_delete_timeout,
    }
}

/// Joins several errors into one line, as kubectl does.
fn aggregate(errors: &[String]) -> String {
    match errors {
        [only] => only.clone(),
        several => format!("[{}]", several.join(", ")),
    }
}

/// Returns the server's message of an error, for embedding in a sentence.
fn error_message(error: &anyhow::Error) -> String {
    let message =
        error.downcast_ref::<tonic::Status>().map(tonic::Status::message).filter(|message| !message.is_empty());
    message.map_or_else(|| format!("{error:#}"), str::to_owned)
}
