//! Implements `xebec user`: adds, lists and revokes people who sign in with a token.

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use xebec_proto::v1::{AddUserRequest, ListUsersRequest, ManagedUser, RevokeUserRequest};

use crate::args::{Connection, Output, UserCommand};
use crate::client::Session;
use crate::commands::wants_document;
use crate::kubeconfig::handout::Handout;
use crate::print::{self, Table};

pub(crate) async fn run(connection: &Connection, command: UserCommand) -> Result<()> {
    // `-n "$UNSET"` must not grant a role in all namespaces.
    ensure!(connection.namespace.as_deref() != Some(""), "--namespace is empty; omit it for all namespaces");
    let namespace = connection.namespace.clone().unwrap_or_default();
    let session = Session::open(connection).await?;
    match command {
        UserCommand::Add { name, role, ttl } => {
            add(&session, AddUserRequest { name, role, namespace, ttl_seconds: ttl.0.as_secs() }).await
        }
        UserCommand::List(arguments) => list(&session, namespace, arguments.output).await,
        UserCommand::Revoke { name } => {
            session.heed(session.users().revoke_user(session.request(RevokeUserRequest { name: name.clone() })).await?);
            print::line(&print::escape(&format!("user {name} revoked")))
        }
    }
}

async fn add(session: &Session, request: AddUserRequest) -> Result<()> {
    let added = session.heed(session.users().add_user(session.request(request)).await?);
    let ManagedUser { name, role, namespace, expires, .. } = added.user.context("the master returned no user")?;
    let handout = Handout {
        server: session.server(),
        server_name: session.server_name(),
        ca: Some(added.serving_ca.as_bytes()),
        user: &name,
        credential: json!({"token": added.token}),
        namespace: Some(namespace.as_str()).filter(|namespace| !namespace.is_empty()),
    };
    let scope = handout.namespace.map_or("all namespaces".to_owned(), |namespace| format!("namespace {namespace}"));
    handout.print().with_context(|| format!("the kubeconfig is lost; run `xebec user revoke {name}` and try again"))?;
    print::note(&print::escape(&format!("Added user {name} with the role {role} in {scope}, until {expires}.")));
    Ok(())
}

async fn list(session: &Session, namespace: String, output: Output) -> Result<()> {
    let users = session.users().list_users(session.request(ListUsersRequest { namespace })).await?.into_inner().users;
    if wants_document(output) {
        let users: Vec<Value> = users.iter().map(document).collect();
        return print::out(&print::document(&json!({ "users": users }), output)?);
    }
    if matches!(output, Output::Name) {
        return print::out(&users.iter().map(|user| format!("{}\n", print::escape(&user.name))).collect::<String>());
    }
    let or = |text: String, empty: &str| if text.is_empty() { empty.to_owned() } else { text };
    let mut table = Table::new(&["NAME", "ROLE", "NAMESPACE", "STATE", "LAST USED", "EXPIRES", "ADDED BY"]);
    for user in users {
        let namespace = or(user.namespace, "<all>");
        let last_used = or(user.last_used, "<never>");
        table.push(vec![user.name, user.role, namespace, user.state, last_used, user.expires, user.created_by]);
    }
    print::out(&table.render_with_header())
}

fn document(user: &ManagedUser) -> Value {
    json!({
        "name": user.name,
        "role": user.role,
        "namespace": Some(&user.namespace).filter(|namespace| !namespace.is_empty()),
        "state": user.state,
        "created": user.created,
        "createdBy": user.created_by,
        "expires": user.expires,
        "lastUsed": Some(&user.last_used).filter(|time| !time.is_empty()),
    })
}
