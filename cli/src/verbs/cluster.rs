//! `xebec cluster`: the masters, who leads them, who lags, and changing that.

mod hash_check;
mod heard_nodes;
mod protections;
mod recover;

use anyhow::Result;
use serde_json::{Value, json};
use xebec_control_plane::server::RecoveredCluster;
use xebec_proto::v1::{
    ClusterStatusRequest, ClusterStatusResponse, ManifestFault, MemberStatus, RemoveMemberRequest, SnapshotStanding,
    TransferLeaderRequest,
};

use super::certificate::{date, rotation, word};
use super::wants_document;
use crate::args::{ClusterCommand, Connection, StatusArguments};
use crate::client::Session;
use crate::print::{self, Table};

const NO_SPACE: &str = "ALARM:     the disk of the master that answers is nearly full; free space on it";

/// Runs it.
pub(crate) async fn run(connection: &Connection, command: ClusterCommand) -> Result<()> {
    match command {
        ClusterCommand::Status(arguments) => status(connection, &arguments).await,
        ClusterCommand::Members(arguments) => show(&Session::open(connection).await?, &arguments, members).await,
        ClusterCommand::HashCheck(arguments) => hash_check::run(connection, &arguments).await,
        ClusterCommand::TransferLeader { to } => transfer_leader(connection, to).await,
        ClusterCommand::RemoveMember { member } => remove_member(connection, member).await,
        ClusterCommand::Recover { data_dir } => recover::run(&data_dir).await,
    }
}

async fn status(connection: &Connection, arguments: &StatusArguments) -> Result<()> {
    let session = Session::open(connection).await?;
    show(&session, arguments, overview).await?;
    if wants_document(arguments.output) {
        return Ok(());
    }
    protections::note(&session).await.map_or(Ok(()), |note| print::out(&note))
}

async fn show(
    session: &Session,
    arguments: &StatusArguments,
    text: fn(&ClusterStatusResponse) -> String,
) -> Result<()> {
    let mut status = session.cluster().status(session.request(ClusterStatusRequest {})).await?.into_inner();
    status.members.sort_by_cached_key(name);
    if wants_document(arguments.output) {
        return print::out(&print::document(&document(&status), arguments.output)?);
    }
    print::out(&text(&status))
}

async fn transfer_leader(connection: &Connection, to: String) -> Result<()> {
    let session = Session::open(connection).await?;
    let answer = session.cluster().transfer_leader(session.request(TransferLeaderRequest { to })).await?;
    let leader = answer.into_inner().leader.unwrap_or_default().name;
    print::line(&print::escape(&format!("{leader} leads")))
}

async fn remove_member(connection: &Connection, member: String) -> Result<()> {
    let session = Session::open(connection).await?;
    let answer = session.cluster().remove_member(session.request(RemoveMemberRequest { member })).await?.into_inner();
    let removed = answer.removed.unwrap_or_default().name;
    let mut left: Vec<String> = answer.members.into_iter().map(|member| member.name).collect();
    left.sort_unstable();
    print::line(&print::escape(&format!("{removed} removed; the masters are {}", left.join(", "))))
}

/// What a new cluster's operator does next.
pub(super) fn begun_text(begun: &RecoveredCluster) -> String {
    let RecoveredCluster { summary, cluster_id, revision, name } = begun;
    format!(
        "{name} is the one master of cluster {cluster_id}, made from cluster {} at revision {}.\n\
         It goes on at revision {revision}. What its store was before is kept beside it, as store.old.\n\n\
         Start it as before: xebec server. Masters of the old cluster join by themselves when they start and can reach it;\n\
         those that will not come back need nothing. New ones take a token: xebec token create --role server\n",
        summary.cluster_id, summary.revision
    )
}

fn overview(status: &ClusterStatusResponse) -> String {
    let mut head = format!(
        "Cluster:   {}\nLeader:    {}\nTerm:      {}\nRevision:  {}\nAnswered:  {} (xebec {})\n",
        status.cluster_id,
        leader(status),
        status.term,
        status.revision,
        status.answered_by,
        status.version
    );
    if let Some(newest) = status.snapshots.iter().filter(|one| !one.saved.is_empty()).max_by_key(|one| &one.saved) {
        head += &format!("Snapshot:  {} on {}\n", newest.saved, newest.master);
    }
    head += &heard_nodes::text(&status.heard_nodes);
    let failures = status.snapshots.iter().filter(|one| !one.failure.is_empty());
    let failures = failures.map(|one| format!("ALARM:     snapshots fail on {}: {}", one.master, one.failure));
    let no_space = status.no_space.then(|| NO_SPACE.to_owned());
    let rotation = rotation(status.authority_stage()).map(|note| format!("NOTE:      {note}"));
    for alarm in no_space.into_iter().chain(quota(status)).chain(failures).chain(expiry(status)).chain(rotation) {
        head += &format!("\n{alarm}\n");
    }
    head += "\n";
    let mut table = Table::new(&["NAME", "ROLE", "STATE", "MATCHED", "LAG"]);
    for member in &status.members {
        let matched = if member.matched_index == 0 { "-".to_owned() } else { member.matched_index.to_string() };
        let lag = if member.matched_index == 0 { "-".to_owned() } else { member.lag.to_string() };
        table.push(vec![name(member), role(member).to_owned(), state(member).to_owned(), matched, lag]);
    }
    format!("{}{}{}", print::escape(&head), table.drain(true), manifests(status))
}

/// What is wrong in the masters' folders; nothing where nothing is.
fn manifests(status: &ClusterStatusResponse) -> String {
    let mut table = Table::new(&["MASTER", "MANIFEST", "PROBLEM"]);
    for fault in &status.manifest_faults {
        for problem in fault.problem.lines() {
            table.push(vec![fault.master.clone(), fault.file.clone(), problem.to_owned()]);
        }
    }
    if table.is_empty() { String::new() } else { format!("\n{}", table.drain(true)) }
}

/// A store that is near or over its quota.
fn quota(status: &ClusterStatusResponse) -> Option<String> {
    let usage = status.store_usage.as_ref().filter(|usage| !usage.warning.is_empty())?;
    let level = if usage.enforced && usage.used_bytes >= usage.quota_bytes { "ALARM:  " } else { "WARNING:" };
    Some(format!("{level}   {} ({} in use)", usage.warning, super::snapshot::size(usage.used_bytes)))
}

/// Which certificates people should look after.
fn expiry(status: &ClusterStatusResponse) -> Option<String> {
    let first = status.first_to_end.as_ref()?;
    let (name, until) = (&first.name, date(first.valid_until).unwrap_or_else(|| "-".to_owned()));
    let others = match status.ending_certificates {
        0 | 1 => String::new(),
        count => format!(", and {} more end within 30 days or have ended", count - 1),
    };
    Some(format!("WARNING:   the certificate {name} is valid until {until}{others}; see `xebec certificate list`"))
}

fn members(status: &ClusterStatusResponse) -> String {
    let mut table = Table::new(&["ID", "NAME", "ROLE", "API", "PEER"]);
    for status in &status.members {
        let member = status.member.clone().unwrap_or_default();
        let id = format!("{:x}", member.id);
        table.push(vec![id, member.name, role(status).to_owned(), member.api_address, member.peer_address]);
    }
    table.drain(true)
}

fn name(member: &MemberStatus) -> String {
    member.member.as_ref().map(|member| member.name.clone()).unwrap_or_default()
}

fn leader(status: &ClusterStatusResponse) -> String {
    let leader = status.members.iter().find(|member| member.leader);
    leader.map_or_else(|| "none: a majority of masters is needed to elect one".to_owned(), name)
}

fn role(member: &MemberStatus) -> &'static str {
    match &member.member {
        Some(known) if known.voter && member.leader => "leader",
        Some(known) if known.voter => "voter",
        _ => "learner",
    }
}

fn state(member: &MemberStatus) -> &'static str {
    if member.reachable { "reachable" } else { "unreachable" }
}

fn document(status: &ClusterStatusResponse) -> Value {
    json!({
        "clusterId": status.cluster_id,
        "answeredBy": status.answered_by,
        "leaderId": status.leader_id,
        "term": status.term,
        "revision": status.revision,
        "lastLogIndex": status.last_log_index,
        "appliedIndex": status.applied_index,
        "version": status.version,
        "noSpace": status.no_space,
        "store": status.store_usage.as_ref().map(|usage| json!({
            "usedBytes": usage.used_bytes,
            "quotaBytes": usage.quota_bytes,
            "enforced": usage.enforced,
            "warning": usage.warning,
        })),
        "endingCertificates": status.ending_certificates,
        "authorityStage": word(status.authority_stage()),
        "snapshots": status.snapshots.iter().map(snapshot_document).collect::<Vec<_>>(),
        "heardNodes": heard_nodes::document(&status.heard_nodes),
        "members": status.members.iter().map(member_document).collect::<Vec<_>>(),
        "manifestFaults": status.manifest_faults.iter().map(fault_document).collect::<Vec<_>>(),
    })
}

fn snapshot_document(standing: &SnapshotStanding) -> Value {
    json!({ "master": standing.master, "saved": standing.saved, "failure": standing.failure })
}

fn fault_document(fault: &ManifestFault) -> Value {
    json!({"master": fault.master, "file": fault.file, "problem": fault.problem})
}

fn member_document(status: &MemberStatus) -> Value {
    let member = status.member.clone().unwrap_or_default();
    json!({
        "id": member.id,
        "name": member.name,
        "apiAddress": member.api_address,
        "peerAddress": member.peer_address,
        "voter": member.voter,
        "leader": status.leader,
        "reachable": status.reachable,
        "matchedIndex": status.matched_index,
        "lag": status.lag,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use expect_test::expect;
    use xebec_proto::v1::{AuthorityStage, Certificate, Member};

    fn member(id: u64, leader: bool, matched_index: u64) -> MemberStatus {
        let member = Member {
            id,
            name: format!("m{id}"),
            peer_address: format!("10.0.0.{id}:6444"),
            api_address: format!("10.0.0.{id}:6443"),
            voter: true,
        };
        MemberStatus {
            member: Some(member),
            leader,
            reachable: matched_index > 0,
            matched_index,
            lag: 9u64.saturating_sub(matched_index),
        }
    }

    #[test]
    fn a_full_store_is_an_alarm_and_a_nearly_full_one_a_warning() {
        let shown = |used_bytes, warning: &str| {
            let usage =
                xebec_proto::v1::StoreUsage { used_bytes, quota_bytes: 10, enforced: true, warning: warning.into() };
            overview(&ClusterStatusResponse { store_usage: Some(usage), ..ClusterStatusResponse::default() })
        };
        assert!(shown(9, "nearly full").contains("\nWARNING:   nearly full (9 B in use)\n"));
        assert!(shown(10, "full").contains("\nALARM:     full (10 B in use)\n"));
        assert!(!shown(1, "").contains("in use"));
    }

    #[test]
    fn the_newest_snapshot_is_told_and_whose_fail() {
        let standing = |master: &str, saved: &str, failure: &str| SnapshotStanding {
            master: master.to_owned(),
            saved: saved.to_owned(),
            failure: failure.to_owned(),
        };
        let status = ClusterStatusResponse {
            cluster_id: "c".to_owned(),
            answered_by: "m1".to_owned(),
            leader_id: 1,
            term: 3,
            revision: 41,
            members: vec![member(1, true, 9)],
            version: "0.1.0".to_owned(),
            snapshots: vec![
                standing("m1", "2030-01-31T00:00:00Z", ""),
                standing("m2", "2030-01-31T00:05:00Z", ""),
                standing("m3", "", "cannot write /srv: No space left on device"),
            ],
            ..ClusterStatusResponse::default()
        };
        expect![[r#"
            Cluster:   c
            Leader:    m1
            Term:      3
            Revision:  41
            Answered:  m1 (xebec 0.1.0)
            Snapshot:  2030-01-31T00:05:00Z on m2

            ALARM:     snapshots fail on m3: cannot write /srv: No space left on device

            NAME   ROLE     STATE       MATCHED   LAG
            m1     leader   reachable   9         0
        "#]]
        .assert_eq(&overview(&status));
    }

    #[test]
    fn a_silent_member_has_no_lag_but_a_word() {
        let status = ClusterStatusResponse {
            cluster_id: "c".to_owned(),
            answered_by: "m1".to_owned(),
            leader_id: 1,
            term: 3,
            revision: 41,
            members: vec![member(1, true, 9), member(2, false, 8), member(3, false, 0)],
            version: "0.1.0".to_owned(),
            manifest_faults: vec![ManifestFault {
                master: "m2".to_owned(),
                file: "shop/web.yaml".to_owned(),
                problem: "Service web: it is refused\nService db: it too".to_owned(),
            }],
            ..ClusterStatusResponse::default()
        };
        expect![[r#"
            Cluster:   c
            Leader:    m1
            Term:      3
            Revision:  41
            Answered:  m1 (xebec 0.1.0)

            NAME   ROLE     STATE         MATCHED   LAG
            m1     leader   reachable     9         0
            m2     voter    reachable     8         1
            m3     voter    unreachable   -         -

            MASTER   MANIFEST        PROBLEM
            m2       shop/web.yaml   Service web: it is refused
            m2       shop/web.yaml   Service db: it too
        "#]]
        .assert_eq(&overview(&status));
    }

    #[test]
    fn certificates_that_end_are_a_line() {
        let first = Certificate { name: "n1/node".to_owned(), valid_until: 1_000_000_000, ..Certificate::default() };
        let status = |ending_certificates| ClusterStatusResponse {
            ending_certificates,
            first_to_end: Some(first.clone()),
            ..ClusterStatusResponse::default()
        };
        let one =
            "WARNING:   the certificate n1/node is valid until 2001-09-09T01:46:40Z; see `xebec certificate list`\n";
        assert!(overview(&status(1)).contains(one), "{}", overview(&status(1)));
        assert!(overview(&status(3)).contains(":40Z, and 2 more end within 30 days or have ended; see"));
        assert!(!overview(&ClusterStatusResponse::default()).contains("WARNING"));
    }

    #[test]
    fn the_stage_of_new_authorities_is_a_line() {
        let status = ClusterStatusResponse { authority_stage: AuthorityStage::Renew.into(), ..Default::default() };
        assert!(
            overview(&status).contains("\nNOTE:      the certificate authorities are being replaced, stage 2 of 3")
        );
        assert_eq!(document(&status)["authorityStage"], "renew");
        assert!(!overview(&ClusterStatusResponse::default()).contains("NOTE"));
    }
}
