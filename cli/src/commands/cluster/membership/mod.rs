//! Implements `xebec cluster`: shows Raft membership and lag, and changes the leader or the members.

mod direct;
mod hash_check;
mod node_heartbeats;
mod protections;
mod recover;

use anyhow::Result;
use serde_json::{Value, json};
use xebec_control_plane::server::RecoveredCluster;
use xebec_proto::v1::{
    ClusterStatusRequest, ClusterStatusResponse, Divergence, ManifestFault, MemberStatus, RemoveMemberRequest,
    SnapshotStanding, TransferLeaderRequest,
};

use super::certificate::{date, rotation_notice, stage_name};
use crate::args::{ClusterCommand, Connection, ServerArguments, StatusArguments};
use crate::client::Session;
use crate::commands::wants_document;
use crate::print::{self, Table};

const NO_SPACE_ALARM: &str = "ALARM:     the disk of the responding master is nearly full; free up space on it";

pub(crate) async fn run(connection: &Connection, command: ClusterCommand) -> Result<()> {
    match command {
        ClusterCommand::Status(arguments) => status(connection, &arguments).await,
        ClusterCommand::Members(arguments) => {
            show(&Session::open(connection).await?, &arguments, |status, _| members(status)).await
        }
        ClusterCommand::HashCheck(arguments) => hash_check::run(connection, &arguments).await,
        ClusterCommand::TransferLeader { to } => transfer_leader(connection, to).await,
        ClusterCommand::RemoveMember { member } => remove_member(connection, member).await,
        ClusterCommand::Recover { data_dir, config, advertise_address } => {
            recover::run(&ServerArguments { data_dir, config, advertise_address, ..ServerArguments::default() }).await
        }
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
    text: fn(&ClusterStatusResponse, Option<&Divergence>) -> String,
) -> Result<()> {
    let (mut status, divergence) = fetch(session).await?;
    status.members.sort_by_cached_key(name);
    if wants_document(arguments.output) {
        return print::out(&print::document(&document(&status, divergence.as_ref()), arguments.output)?);
    }
    print::out(&text(&status, divergence.as_ref()))
}

pub(in crate::commands) async fn fetch(session: &Session) -> Result<(ClusterStatusResponse, Option<Divergence>)> {
    let (metadata, status, _) = session.cluster().status(session.request(ClusterStatusRequest {})).await?.into_parts();
    Ok((status, Divergence::read_from(&metadata)))
}

async fn transfer_leader(connection: &Connection, to: String) -> Result<()> {
    let session = direct::open(connection).await?;
    let response = session.cluster().transfer_leader(session.request(TransferLeaderRequest { to })).await?;
    let leader = response.into_inner().leader.unwrap_or_default().name;
    print::line(&print::escape(&format!("{leader} is now the leader")))
}

async fn remove_member(connection: &Connection, member: String) -> Result<()> {
    let session = direct::open(connection).await?;
    let response = session.cluster().remove_member(session.request(RemoveMemberRequest { member })).await?.into_inner();
    let removed = response.removed.unwrap_or_default().name;
    let mut remaining: Vec<String> = response.members.into_iter().map(|member| member.name).collect();
    remaining.sort_unstable();
    print::line(&print::escape(&format!("{removed} removed; remaining masters: {}", remaining.join(", "))))
}

/// Describes a recovered cluster and the operator's next steps.
pub(super) fn next_steps_text(recovered: &RecoveredCluster) -> String {
    let RecoveredCluster { summary, cluster_id, revision, name } = recovered;
    format!(
        "{name} is now the only master of cluster {cluster_id}, created from cluster {} at revision {}.\n\
         It continues at revision {revision}. The previous store is preserved next to the new one, as \
         store.old.\n\n\
         Start it as before: xebec server. Masters of the old cluster rejoin automatically once they start and \
         can reach it;\n\
         permanently lost masters need no action. New masters need a token: xebec token create --role server\n",
        summary.cluster_id, summary.revision
    )
}

fn overview(status: &ClusterStatusResponse, divergence: Option<&Divergence>) -> String {
    let mut head = format!(
        "Cluster:   {}\nLeader:    {}\nTerm:      {}\nRevision:  {}\nAnswered:  {} (xebec {})\n",
        status.cluster_id,
        leader(status),
        status.term,
        status.revision,
        status.answered_by,
        status.version
    );
    if let Some(newest) =
        status.snapshots.iter().filter(|snapshot| !snapshot.saved.is_empty()).max_by_key(|snapshot| &snapshot.saved)
    {
        head += &format!("Snapshot:  {} on {}\n", newest.saved, newest.master);
    }
    let mut heard = status.heard_nodes.clone();
    heard.retain(|counts| divergence.is_none_or(|found| !found.masters.contains(&counts.master)));
    head += &node_heartbeats::text(&heard);
    for alarm in alarms(status, divergence) {
        head += &format!("\n{alarm}\n");
    }
    head += "\n";
    let mut table = Table::new(&["NAME", "ROLE", "STATE", "MATCHED", "LAG"]);
    for member in &status.members {
        let matched = if member.matched_index == 0 { "-".to_owned() } else { member.matched_index.to_string() };
        let lag = if member.matched_index == 0 { "-".to_owned() } else { member.lag.to_string() };
        let is_diverged = divergence.is_some_and(|found| found.masters.contains(&name(member)));
        let state = if is_diverged { "diverged" } else { state(member) };
        table.push(vec![name(member), role(member).to_owned(), state.to_owned(), matched, lag]);
    }
    format!("{}{}{}", print::escape(&head), table.render_with_header(), manifests(status))
}

/// Returns what needs the operator's attention. Each entry starts with `ALARM:`, `WARNING:` or `NOTE:`.
pub(in crate::commands) fn alarms(status: &ClusterStatusResponse, divergence: Option<&Divergence>) -> Vec<String> {
    let failures = status.snapshots.iter().filter(|snapshot| !snapshot.failure.is_empty());
    let failures =
        failures.map(|snapshot| format!("ALARM:     snapshots fail on {}: {}", snapshot.master, snapshot.failure));
    let no_space = status.no_space.then(|| NO_SPACE_ALARM.to_owned());
    let rotation = rotation_notice(status.authority_stage()).map(|note| format!("NOTE:      {note}"));
    let diverged = divergence.map(|found| format!("ALARM:     {}", found.message));
    let is_shut_out = divergence.is_some_and(|found| found.masters.contains(&status.answered_by));
    let of_store =
        diverged.into_iter().chain(leader_alarm(status).filter(|_| !is_shut_out)).chain(no_space).chain(quota(status));
    of_store.chain(failures).chain(expiry(status)).chain(rotation).collect()
}

/// Returns the names of the unreachable voters if the others are no majority.
fn lost_quorum(status: &ClusterStatusResponse) -> Option<Vec<String>> {
    let voters = status.members.iter().filter(|entry| entry.member.as_ref().is_some_and(|member| member.voter));
    let missing: Vec<String> = voters.clone().filter(|entry| !entry.reachable).map(name).collect();
    (status.leader_id == 0 && !missing.is_empty() && missing.len() * 2 >= voters.count()).then_some(missing)
}

fn leader_alarm(status: &ClusterStatusResponse) -> Option<String> {
    let own = &status.answered_by;
    match lost_quorum(status) {
        Some(missing) => Some(format!(
            "ALARM:     quorum is lost: {own} cannot reach {}. Pods keep running, but nothing can be changed.\n           \
             Start or reconnect those masters. If they are lost for good, run `xebec cluster recover` on {own}.",
            missing.join(" and ")
        )),
        None => (status.leader_id == 0 && !status.members.is_empty()).then(|| {
            format!(
                "WARNING:   {own} has no leader; if this lasts, check the PEER addresses in `xebec cluster members`"
            )
        }),
    }
}

/// Formats the problems in the masters' manifest directories; empty if there are none.
fn manifests(status: &ClusterStatusResponse) -> String {
    let mut table = Table::new(&["MASTER", "MANIFEST", "PROBLEM"]);
    for manifest_error in &status.manifest_faults {
        for problem in manifest_error.problem.lines() {
            table.push(vec![manifest_error.master.clone(), manifest_error.file.clone(), problem.to_owned()]);
        }
    }
    if table.is_empty() { String::new() } else { format!("\n{}", table.render_with_header()) }
}

/// Returns a warning if the store is near its quota, or an alarm if it is over.
fn quota(status: &ClusterStatusResponse) -> Option<String> {
    let usage = status.store_usage.as_ref().filter(|usage| !usage.warning.is_empty())?;
    let level = if usage.enforced && usage.used_bytes >= usage.quota_bytes { "ALARM:  " } else { "WARNING:" };
    Some(format!("{level}   {} ({} in use)", usage.warning, super::snapshot::size(usage.used_bytes)))
}

/// Returns a warning about certificates that expire soon or have expired.
fn expiry(status: &ClusterStatusResponse) -> Option<String> {
    let first = status.first_to_end.as_ref()?;
    let (name, until) = (&first.name, date(first.valid_until).unwrap_or_else(|| "-".to_owned()));
    let others = match status.ending_certificates {
        0 | 1 => String::new(),
        count => format!(", and {} more expire within 30 days or have expired", count - 1),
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
    table.render_with_header()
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

pub(in crate::commands) fn document(status: &ClusterStatusResponse, divergence: Option<&Divergence>) -> Value {
    json!({
        "clusterId": status.cluster_id,
        "answeredBy": status.answered_by,
        "leaderId": status.leader_id,
        "quorumLost": lost_quorum(status).is_some(),
        "divergence": divergence.map(|found| json!({"masters": found.masters, "message": found.message})),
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
        "authorityStage": stage_name(status.authority_stage()),
        "snapshots": status.snapshots.iter().map(snapshot_document).collect::<Vec<_>>(),
        "heardNodes": node_heartbeats::document(&status.heard_nodes),
        "members": status.members.iter().map(member_document).collect::<Vec<_>>(),
        "manifestFaults": status.manifest_faults.iter().map(manifest_error_document).collect::<Vec<_>>(),
    })
}

fn snapshot_document(snapshot: &SnapshotStanding) -> Value {
    json!({ "master": snapshot.master, "saved": snapshot.saved, "failure": snapshot.failure })
}

fn manifest_error_document(manifest_error: &ManifestFault) -> Value {
    json!({"master": manifest_error.master, "file": manifest_error.file, "problem": manifest_error.problem})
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
    use expect_test::expect;
    use xebec_proto::v1::{AuthorityStage, Certificate, Member};

    use super::*;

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
    fn full_store_is_an_alarm_and_a_nearly_full_one_a_warning() {
        let overview_for = |used_bytes, warning: &str| {
            let usage =
                xebec_proto::v1::StoreUsage { used_bytes, quota_bytes: 10, enforced: true, warning: warning.into() };
            overview(&ClusterStatusResponse { store_usage: Some(usage), ..ClusterStatusResponse::default() }, None)
        };
        assert!(overview_for(9, "nearly full").contains("\nWARNING:   nearly full (9 B in use)\n"));
        assert!(overview_for(10, "full").contains("\nALARM:     full (10 B in use)\n"));
        assert!(!overview_for(1, "").contains("in use"));
    }

    #[test]
    fn status_shows_the_newest_snapshot_and_failures() {
        let snapshot = |master: &str, saved: &str, failure: &str| SnapshotStanding {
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
                snapshot("m1", "2030-01-31T00:00:00Z", ""),
                snapshot("m2", "2030-01-31T00:05:00Z", ""),
                snapshot("m3", "", "cannot write /srv: No space left on device"),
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
        .assert_eq(&overview(&status, None));
    }

    #[test]
    fn unreachable_member_shows_no_lag() {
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
        .assert_eq(&overview(&status, None));
    }

    #[test]
    fn expiring_certificates_produce_a_warning() {
        let first = Certificate { name: "n1/node".to_owned(), valid_until: 1_000_000_000, ..Certificate::default() };
        let status = |ending_certificates| ClusterStatusResponse {
            ending_certificates,
            first_to_end: Some(first.clone()),
            ..ClusterStatusResponse::default()
        };
        let single =
            "WARNING:   the certificate n1/node is valid until 2001-09-09T01:46:40Z; see `xebec certificate list`\n";
        assert!(overview(&status(1), None).contains(single), "{}", overview(&status(1), None));
        assert!(overview(&status(3), None).contains(":40Z, and 2 more expire within 30 days or have expired; see"));
        assert!(!overview(&ClusterStatusResponse::default(), None).contains("WARNING"));
    }

    #[test]
    fn ca_rotation_stage_produces_a_note() {
        let status = ClusterStatusResponse { authority_stage: AuthorityStage::Renew.into(), ..Default::default() };
        assert!(overview(&status, None).contains("\nNOTE:      a CA rotation is in progress, stage 2 of 3"));
        assert_eq!(document(&status, None)["authorityStage"], "renew");
        assert!(!overview(&ClusterStatusResponse::default(), None).contains("NOTE"));
    }
}
