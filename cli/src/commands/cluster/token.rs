//! Implements `xebec token`: manages join tokens and revokes bootstrap tokens.

use anyhow::{Context, Result, ensure};
use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};
use xebec_control_plane::bootstrap::init_token::InitToken;
use xebec_control_plane::bootstrap::record::MAX_TTL;
use xebec_proto::v1::{CreateTokenRequest, DeleteTokenRequest, ListTokensRequest, Role, Target, Token};

use crate::args::{Connection, Output, RoleName, Span, TokenCommand};
use crate::client::Session;
use crate::commands::wants_document;
use crate::print::{self, Table};

pub(crate) async fn run(connection: &Connection, command: TokenCommand) -> Result<()> {
    let session = Session::open(connection);
    match command {
        TokenCommand::Generate { ttl, output } => generate(ttl, output),
        TokenCommand::Create { role, ttl, description } => create(&session.await?, role, ttl, description).await,
        TokenCommand::List(arguments) => list(&session.await?, arguments.output).await,
        TokenCommand::Delete { id } => delete(&session.await?, id).await,
        TokenCommand::Revoke { id } => revoke(&session.await?, &id).await,
    }
}

fn generate(ttl: Span, output: Output) -> Result<()> {
    let ttl = SignedDuration::try_from(ttl.0).ok().filter(|ttl| ttl.is_positive() && *ttl <= MAX_TTL);
    let (init, [server, agent]) =
        InitToken::generate(ttl.context("--ttl must be above zero and at most one year")?, Timestamp::now())?;
    let [init, server, agent] = [init.reveal(), server.reveal(), agent.reveal()];
    if wants_document(output) {
        return print::out(&print::document(&json!({"init": init, "server": server, "agent": agent}), output)?);
    }
    print::line(&format!("INIT_TOKEN={init}\nSERVER_TOKEN={server}\nAGENT_TOKEN={agent}"))
}

async fn create(session: &Session, role: RoleName, ttl: Span, description: String) -> Result<()> {
    let role = match role {
        RoleName::Server => Role::Server,
        RoleName::Agent => Role::Agent,
    };
    print::line(&create_join_token(session, role, ttl, description).await?)
}

/// Creates a join token and returns it.
pub(crate) async fn create_join_token(session: &Session, role: Role, ttl: Span, description: String) -> Result<String> {
    let message = CreateTokenRequest { role: role.into(), ttl_seconds: ttl.0.as_secs().max(1), description };
    Ok(session.cluster().create_token(session.request(message)).await?.into_inner().token)
}

async fn list(session: &Session, output: Output) -> Result<()> {
    let tokens = session.cluster().list_tokens(session.request(ListTokensRequest {})).await?.into_inner().tokens;
    if wants_document(output) {
        let tokens: Vec<_> = tokens.iter().map(document).collect();
        return print::out(&print::document(&json!({ "tokens": tokens }), output)?);
    }
    let mut table = Table::new(&["ID", "ROLE", "CREATED", "EXPIRES", "STATE", "DESCRIPTION"]);
    for token in tokens {
        let state = if token.expired { "expired" } else { "valid" };
        let role = role(&token).to_owned();
        table.push(vec![token.id, role, token.created, token.expires, state.to_owned(), token.description]);
    }
    print::out(&table.render_with_header())
}

async fn delete(session: &Session, id: String) -> Result<()> {
    let message = DeleteTokenRequest { id: id.clone() };
    session.cluster().delete_token(session.request(message)).await?;
    print::line(&print::escape(&format!("token {id} deleted")))
}

/// Revokes a bootstrap token by deleting its Secret. The token is invalid as soon as the Secret is terminating.
async fn revoke(session: &Session, word: &str) -> Result<()> {
    let id = bootstrap_id(word)?;
    let target = Target {
        version: "v1".to_owned(),
        resource: "secrets".to_owned(),
        namespace: "kube-system".to_owned(),
        name: format!("bootstrap-token-{id}"),
        ..Target::default()
    };
    let deleted = session.delete(target, &json!({ "apiVersion": "v1", "kind": "DeleteOptions" })).await;
    deleted.with_context(|| format!("cannot revoke bootstrap token {id}"))?;
    print::line(&format!("bootstrap token {id} revoked"))
}

/// Extracts the id from a token id or a full token. The secret part is never sent or printed.
fn bootstrap_id(word: &str) -> Result<&str> {
    let id = word.split_once('.').map_or(word, |(id, _)| id);
    let is_id = id.len() == 6 && id.bytes().all(|byte| byte.is_ascii_lowercase() || byte.is_ascii_digit());
    ensure!(
        is_id,
        "a bootstrap token id is six lowercase letters and digits; to remove a join token, use `xebec token \
         delete`"
    );
    Ok(id)
}

fn document(token: &Token) -> Value {
    json!({
        "id": token.id,
        "role": role(token),
        "description": token.description,
        "created": token.created,
        "expires": token.expires,
        "expired": token.expired,
    })
}

fn role(token: &Token) -> &'static str {
    match token.role() {
        Role::Server => "server",
        Role::Agent => "agent",
        Role::Unspecified => "",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bootstrap_id_accepts_an_id_or_a_full_token() {
        assert_eq!(bootstrap_id("abc012").unwrap(), "abc012");
        assert_eq!(bootstrap_id("abc012.0123456789abcdef").unwrap(), "abc012");
        for word in ["", "abc01", "abc0123", "ABC012", "XB100ff::abc012.0123", "../abc"] {
            let error = bootstrap_id(word).unwrap_err().to_string();
            assert!(error.contains("six lowercase letters and digits"), "{word}");
        }
    }
}
