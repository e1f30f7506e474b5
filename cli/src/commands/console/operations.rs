//! The console's operations that are more than one REST request. They run the code of the `xebec` commands.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context, Result};
use serde::Deserialize;
use serde_json::{Value, json};
use xebec_proto::v1::{Kind, ListCertificatesRequest, ListHistoryRequest, Representation, Role, Target};

use super::{search, usage};
use crate::args::Span;
use crate::client::{Kinds, Session};
use crate::commands::cluster::{certificate, drain, membership, token, volume};
use crate::commands::debugging::why::{self, CrashLogs, Health};
use crate::commands::deploy::rollout;
use crate::commands::history::{Timeline, undo};

const HISTORY_PAGE: u32 = 50;
const JOIN_TOKEN_TTL: Span = Span(Duration::from_secs(60 * 60));

#[derive(Deserialize)]
#[serde(tag = "operation", rename_all = "camelCase", rename_all_fields = "camelCase")]
pub(super) enum Operation {
    Session,
    Kinds,
    Cluster,
    Certificates,
    JoinCommand,
    Why {
        object: Reference,
    },
    RollBack {
        object: Reference,
        revision: u64,
    },
    /// Empty parts of the reference match all.
    History {
        object: Reference,
        routine: bool,
        through: u64,
    },
    /// A dry run, unless `approved` is the outline that a dry run has returned.
    Undo {
        revision: u64,
        approved: Option<String>,
    },
    DrainPlan {
        node: String,
        force: bool,
        delete_emptydir_data: bool,
    },
    Search {
        text: String,
        namespace: String,
    },
    NodeUsage {
        names: BTreeSet<String>,
    },
    Volumes {
        namespace: String,
        claim: String,
    },
    PodUsage {
        namespace: String,
        selector: String,
        name: String,
    },
}

#[derive(Deserialize)]
pub(super) struct Reference {
    /// Such as `pods` or `deployments.apps`.
    resource: String,
    namespace: String,
    name: String,
}

pub(super) async fn run(session: &Session, operation: Operation) -> Result<Value> {
    match operation {
        // The token is valid, or the request would not have come this far.
        Operation::Session => Ok(Value::Null),
        Operation::Kinds => {
            Ok(search::listable(&Kinds::fetch(session).await?).into_iter().map(kind_document).collect())
        }
        Operation::Cluster => {
            let (status, divergence) = membership::fetch(session).await?;
            let alarms = membership::alarms(&status, divergence.as_ref());
            Ok(json!({"status": membership::document(&status, divergence.as_ref()), "alarms": alarms}))
        }
        Operation::Certificates => {
            let listed = session.cluster().list_certificates(session.request(ListCertificatesRequest {})).await?;
            Ok(certificate::list::document(listed.get_ref(), jiff::Timestamp::now().as_second()))
        }
        Operation::JoinCommand => join_command(session).await.map(Value::String),
        Operation::Why { object } => explain(&session.in_namespace(&object.namespace), &object).await,
        Operation::RollBack { object, revision } => {
            let kinds = Kinds::fetch(session).await?;
            let target = session.target(kinds.find(&object.resource)?, Some(&object.namespace), &object.name);
            rollout::roll_back(session, target, revision).await.map(|()| Value::Null)
        }
        Operation::History { object, routine, through } => timeline(session, object, routine, through).await,
        Operation::Undo { revision, approved } => {
            let plan = undo::undo(session, revision, approved.as_deref()).await?;
            Ok(json!({"outline": plan.outline(), "plan": plan}))
        }
        Operation::DrainPlan { node, force, delete_emptydir_data } => {
            drain::preview(session, &node, force, delete_emptydir_data).await
        }
        Operation::Search { text, namespace } => search::find(session, &text, &namespace).await,
        Operation::NodeUsage { names } => usage::of_nodes(session, &names).await,
        Operation::Volumes { namespace, claim } => {
            Ok(session.list_volumes(&namespace, &claim).await?.iter().map(volume::document).collect())
        }
        Operation::PodUsage { namespace, selector, name } => {
            usage::of_pods(session, &namespace, &selector, &name).await
        }
    }
}

async fn timeline(session: &Session, object: Reference, include_routine: bool, through: u64) -> Result<Value> {
    let kinds = Kinds::fetch(session).await?;
    let target = if object.resource.is_empty() {
        Target { namespace: object.namespace, ..Target::default() }
    } else {
        session.target(kinds.find(&object.resource)?, Some(&object.namespace), &object.name)
    };
    let request = ListHistoryRequest {
        target: Some(target),
        include_routine,
        through,
        limit: HISTORY_PAGE,
        ..Default::default()
    };
    Ok(serde_json::to_value(Timeline::fetch(session, &kinds, request).await?)?)
}

fn kind_document(kind: &Kind) -> Value {
    json!({
        "resource": search::resource(kind),
        "group": kind.group,
        "version": kind.version,
        "kind": kind.kind,
        "plural": kind.plural,
        "shortNames": kind.short_names,
        "namespaced": kind.namespaced,
    })
}

/// Names a master's advertised address, because the kubeconfig's may be a tunnel that the new worker cannot use.
async fn join_command(session: &Session) -> Result<String> {
    let (status, _) = membership::fetch(session).await?;
    let leader = status.members.into_iter().find(|entry| entry.leader).and_then(|entry| entry.member);
    let server = format!("https://{}", leader.context("the cluster has no leader")?.api_address);
    let token =
        token::create_join_token(session, Role::Agent, JOIN_TOKEN_TTL, "made in the console".to_owned()).await?;
    Ok(format!("XEBEC_TOKEN={token} xebec install agent --server {}", shlex::try_quote(&server)?))
}

async fn explain(session: &Session, reference: &Reference) -> Result<Value> {
    let kinds = Kinds::fetch(session).await?;
    let kind = kinds.find(&reference.resource)?;
    let object = session.get(session.target(kind, None, &reference.name), Representation::Object).await?;
    let mut finding = why::explain(session, &kinds, kind, &object, &mut CrashLogs::blocking()).await?;
    let state = match finding.state {
        Health::Healthy => "healthy",
        Health::Pending => "pending",
        Health::Unhealthy => "unhealthy",
    };
    let change = why::last_change::explain(session, &kinds, kind, &object, &mut finding).await;
    Ok(json!({"state": state, "explanation": finding.explanation, "advice": finding.advice, "change": change}))
}
