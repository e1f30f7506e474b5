//! Implements `xebec cluster hash-check`: verifies that all masters hold the same state.

use anyhow::{Result, bail};
use serde_json::{Value, json};
use xebec_proto::v1::{HashCheckRequest, HashCheckResponse, MemberHash};

use crate::args::{Connection, StatusArguments};
use crate::client::Session;
use crate::commands::wants_document;
use crate::print::{self, Table};

/// A master whose hash differs is an error; one that does not respond is only listed.
pub(super) async fn run(connection: &Connection, arguments: &StatusArguments) -> Result<()> {
    let session = Session::open(connection).await?;
    let report = session.cluster().hash_check(session.request(HashCheckRequest {})).await?.into_inner();
    // A master that was shut out no longer computes hashes. The user may lack the right to read the status.
    let divergence = super::fetch(&session).await.ok().and_then(|(_, divergence)| divergence).unwrap_or_default();
    let shut_out = &divergence.masters;
    if wants_document(arguments.output) {
        print::out(&print::document(&document(&report, shut_out), arguments.output)?)?;
    } else {
        print::out(&text(&report, shut_out))?;
    }
    if !shut_out.is_empty() {
        bail!("{}", divergence.message);
    }
    let differing = names(&report, shut_out, "differs");
    if !differing.is_empty() {
        bail!(
            "the state of {differing} differs from the majority of masters: remove it from the cluster, empty \
             its data directory, and join it again"
        );
    }
    Ok(())
}

fn text(report: &HashCheckResponse, shut_out: &[String]) -> String {
    let mut table = Table::new(&["NAME", "HASH", "STATE"]);
    for member in &report.members {
        let hash = member.hash.map_or_else(|| "-".to_owned(), |hash| format!("{hash:016x}"));
        table.push(vec![member.name.clone(), hash, member_state(report, shut_out, member).to_owned()]);
    }
    format!("Revision:  {}\n\n{}", report.revision, table.render_with_header())
}

fn member_state(report: &HashCheckResponse, shut_out: &[String], member: &MemberHash) -> &'static str {
    match member.hash {
        _ if shut_out.contains(&member.name) => "differs",
        Some(hash) if hash == report.hash => "equal",
        Some(_) => "differs",
        None => "no answer",
    }
}

fn names(report: &HashCheckResponse, shut_out: &[String], wanted: &str) -> String {
    let found = report.members.iter().filter(|member| member_state(report, shut_out, member) == wanted);
    found.map(|member| member.name.as_str()).collect::<Vec<_>>().join(", ")
}

fn document(report: &HashCheckResponse, shut_out: &[String]) -> Value {
    let member = |member: &MemberHash| {
        json!({
            "id": member.id,
            "name": member.name,
            "hash": member.hash.map(|hash| format!("{hash:016x}")),
            "state": member_state(report, shut_out, member),
        })
    };
    json!({
        "revision": report.revision,
        "hash": format!("{:016x}", report.hash),
        "equal": names(report, shut_out, "differs").is_empty(),
        "members": report.members.iter().map(member).collect::<Vec<_>>(),
    })
}

#[cfg(test)]
mod tests {
    use expect_test::expect;

    use super::*;

    #[test]
    fn differing_and_unresponsive_members_are_listed() {
        let member = |name: &str, hash| MemberHash { id: 1, name: name.to_owned(), hash };
        let members = vec![member("m1", Some(0xabc)), member("m2", Some(0xabd)), member("m3", None)];
        let report = HashCheckResponse { revision: 7, hash: 0xabc, members };
        expect![[r#"
            Revision:  7

            NAME   HASH               STATE
            m1     0000000000000abc   equal
            m2     0000000000000abd   differs
            m3     -                  no answer
        "#]]
        .assert_eq(&text(&report, &[]));
        assert_eq!(names(&report, &[], "differs"), "m2");
        assert_eq!(names(&report, &["m3".to_owned()], "differs"), "m2, m3");
        assert_eq!(document(&report, &[])["equal"], false);
    }
}
