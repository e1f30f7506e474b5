//! Implements `xebec secrets-encryption`: shows and changes the encryption of Secrets at rest on the masters.

use std::time::Duration;

use anyhow::Result;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};
use xebec_proto::v1::{SecretsChange, SecretsEncryptionRequest, SecretsEncryptionResponse};

use crate::args::{Connection, SecretsCommand, StatusArguments};
use crate::client::Session;
use crate::commands::wants_document;
use crate::print;

/// Interval between progress polls.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
const IN_PROGRESS_NOTE: &str = "The masters continue to rewrite the remaining Secrets; the leader's log names any Secret that cannot be \
     rewritten.";
const BACKUP_NOTE: &str =
    "New backups need this key: copy pki/ from a master again. It still contains the earlier keys.";

pub(crate) async fn run(connection: &Connection, command: SecretsCommand) -> Result<()> {
    let change = match command {
        SecretsCommand::Status(arguments) => return show(connection, &arguments).await,
        SecretsCommand::Enable => SecretsChange::Enable,
        SecretsCommand::RotateKeys => SecretsChange::RotateKeys,
        SecretsCommand::Disable => SecretsChange::Disable,
    };
    let session = Session::open(connection).await?;
    let deadline = Instant::now() + connection.request_timeout.0;
    let mut status = send_change(&session, change).await?;
    while status.outdated > 0 && Instant::now() < deadline {
        sleep(POLL_INTERVAL).await;
        // The change has been accepted; a leader election in the meantime is not a failure.
        status = send_change(&session, SecretsChange::Unspecified).await.unwrap_or(status);
    }
    print::out(&print::escape(&text(&status)))?;
    if status.outdated > 0 {
        print::note(IN_PROGRESS_NOTE);
    }
    if change == SecretsChange::RotateKeys {
        print::note(BACKUP_NOTE);
    }
    Ok(())
}

async fn show(connection: &Connection, arguments: &StatusArguments) -> Result<()> {
    let session = Session::open(connection).await?;
    let status = send_change(&session, SecretsChange::Unspecified).await?;
    if wants_document(arguments.output) {
        return print::out(&print::document(&document(&status), arguments.output)?);
    }
    print::out(&print::escape(&text(&status)))
}

async fn send_change(session: &Session, change: SecretsChange) -> Result<SecretsEncryptionResponse> {
    let message = SecretsEncryptionRequest { change: change.into() };
    Ok(session.cluster().secrets_encryption(session.request(message)).await?.into_inner())
}

fn text(status: &SecretsEncryptionResponse) -> String {
    let (state, key) = match status.key.as_str() {
        "" => ("in clear text", "-"),
        key => ("encrypted", key),
    };
    let rewritten = status.secrets.saturating_sub(status.outdated);
    format!("Secrets:   {state}\nKey:       {key}\nRewritten: {rewritten} of {}\n", status.secrets)
}

fn document(status: &SecretsEncryptionResponse) -> Value {
    json!({
        "encrypted": !status.key.is_empty(),
        "key": status.key,
        "secrets": status.secrets,
        "outdated": status.outdated,
    })
}

#[cfg(test)]
mod tests {
    use expect_test::expect;

    use super::*;

    #[test]
    fn status_shows_rewrite_progress() {
        let status = SecretsEncryptionResponse { key: "00000000000000ab".to_owned(), secrets: 7, outdated: 2 };
        expect![[r#"
            Secrets:   encrypted
            Key:       00000000000000ab
            Rewritten: 5 of 7
        "#]]
        .assert_eq(&text(&status));
        expect![[r#"
            Secrets:   in clear text
            Key:       -
            Rewritten: 7 of 7
        "#]]
        .assert_eq(&text(&SecretsEncryptionResponse { key: String::new(), outdated: 0, ..status }));
    }
}
