//! Decides at the start whether a node keeps its saved identity: a deleted node and a copy of another join again if
//! they have a token. A running agent never does, so that a deleted Node stays deleted.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use rustls::ClientConfig;
use tokio::time::{Instant, timeout, timeout_at};
use xebec_proto::causes::chain;
use xebec_proto::endpoint::Endpoint;
use xebec_proto::tls::certificates;
use xebec_proto::token::JoinToken;
use xebec_proto::validity::Validity;

use super::LinkError;
use super::machine::{Machine, Origin};
use super::membership::{LinkConfig, join_and_save, read_credentials, read_servers};
use super::pki::{Credentials, Pki, SavedCluster};
use super::session::{self, Answer};

/// A master detects a duplicate at the original's next heartbeat, which may take four seconds.
const PROBE_TIMEOUT: Duration = Duration::from_secs(5);
/// A node that cannot join again must still look after its pods.
const REJOIN_TIMEOUT: Duration = Duration::from_secs(10);

/// The result of [`review_identity`].
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct IdentityReview {
    /// The node has a new identity, and the pods in its data directory are those of another machine.
    pub has_foreign_pods: bool,
}

#[derive(Debug, PartialEq, Eq)]
enum Decision {
    Keep,
    /// Keep the identity if joining fails.
    TryRejoin,
    JoinAsNew,
    Refuse,
}

fn decide(origin: Origin, answer: Answer, is_renamed: bool, has_token: bool) -> Decision {
    let is_taken = origin == Origin::Duplicate || answer == Answer::InUse;
    let is_copy = is_taken || origin == Origin::Copy;
    if has_token && is_copy && is_renamed {
        Decision::JoinAsNew
    } else if is_taken {
        Decision::Refuse
    } else if has_token && answer == Answer::Rejected {
        Decision::TryRejoin
    } else {
        Decision::Keep
    }
}

/// Replaces the saved identity if the settings call for it, and fails if it is another machine's. Call it before anything
/// acts on the data directory.
pub async fn review_identity(config: &LinkConfig) -> Result<IdentityReview, LinkError> {
    let pki = Pki::new(&config.data_dir);
    let Some((saved, credentials)) = pki.load()? else { return Ok(IdentityReview::default()) };
    let machine = Machine::load(&pki);
    let origin = machine.origin();
    let is_renamed = config.node_name != saved.node_name;
    let has_token = config.token.is_some();
    // A probe counts as a heartbeat, so a duplicate in a restart loop would keep a dead original Ready.
    let needs_answer = origin != Origin::Duplicate && (!machine.is_established() || is_renamed || has_token);
    let answer = if needs_answer { ask(config, &saved, &credentials, &machine).await } else { Answer::None };
    if answer == Answer::InUse {
        // A second process in a running agent's directory must change nothing.
        if !machine.has_run_here() {
            machine.record_duplicate()?;
        } else if origin == Origin::Original {
            return Err(machine.duplicate_error(&saved.node_name));
        }
    }
    let servers = read_servers(&if config.servers.is_empty() { saved.addresses() } else { config.servers.clone() })?;
    let join = join_and_save(config, &servers, &pki);
    let joined = |is_copy: bool| IdentityReview { has_foreign_pods: is_copy && !machine.has_run_here() };
    match decide(origin, answer, is_renamed, has_token) {
        Decision::Refuse => return Err(machine.duplicate_error(&saved.node_name)),
        Decision::JoinAsNew => return join.await.map(|_| joined(true)),
        Decision::TryRejoin => match timeout(REJOIN_TIMEOUT, join).await {
            Ok(Ok(_)) => return Ok(joined(origin == Origin::Copy)),
            Ok(Err(error)) => tracing::warn!(error = chain(&error), "this node must join again, but cannot"),
            Err(_) => tracing::warn!("this node must join again, but no master in --server responds"),
        },
        Decision::Keep => warn_about_ignored_flags(config, &saved, &credentials),
    }
    if let Err(error) = machine.record_run() {
        tracing::warn!(error = chain(&error), "cannot record on which machine this node runs");
    }
    Ok(IdentityReview::default())
}

async fn ask(config: &LinkConfig, saved: &SavedCluster, credentials: &Credentials, machine: &Machine) -> Answer {
    let validity = certificates(&credentials.certificate).ok().and_then(|chain| Validity::of(chain.first()?).ok());
    let is_current = validity.is_some_and(|validity| validity.until > jiff::Timestamp::now().as_second());
    let Some(tls) = read_credentials(credentials).ok().filter(|_| is_current) else { return Answer::Rejected };
    ask_masters([saved.addresses(), config.servers.clone()].concat(), &tls, &saved.node_name, machine).await
}

/// Returns the weightiest answer. A new copy waits for all masters, because one that has just started may not know
/// the original yet.
async fn ask_masters(addresses: Vec<String>, tls: &Arc<ClientConfig>, node: &str, machine: &Machine) -> Answer {
    let is_copy = machine.origin() != Origin::Original;
    let endpoints: BTreeSet<Endpoint> = addresses.iter().filter_map(|address| address.parse().ok()).collect();
    let mut probes: FuturesUnordered<_> =
        endpoints.into_iter().map(|master| session::probe(master, tls.clone(), node, is_copy)).collect();
    let deadline = Instant::now() + PROBE_TIMEOUT;
    let sufficient = if machine.is_established() { Answer::Accepted } else { Answer::InUse };
    let mut weightiest = Answer::None;
    while weightiest < sufficient
        && let Ok(Some(answer)) = timeout_at(deadline, probes.next()).await
    {
        weightiest = weightiest.max(answer);
    }
    weightiest
}

fn warn_about_ignored_flags(config: &LinkConfig, saved: &SavedCluster, credentials: &Credentials) {
    let SavedCluster { node_name, cluster_id, .. } = saved;
    if config.node_name != *node_name {
        tracing::warn!(
            "the name {} is ignored, because this node joined as {node_name}: set --node-name {node_name}; or, to rename \
             the node, run `xebec delete node {node_name}` and restart the agent with a join token",
            config.node_name
        );
    }
    let cas = certificates(&credentials.serving_ca).unwrap_or_default();
    let token = config.token.as_ref().and_then(|token| token.parse::<JoinToken>().ok());
    if token.is_some_and(|token| !cas.iter().any(|ca| token.matches_ca(ca))) {
        tracing::warn!(
            "--token is ignored: it is for another CA than that of cluster {cluster_id}, to which this node belongs; remove \
             the flag, or delete the Node there and restart the agent to change clusters"
        );
    }
}

#[cfg(test)]
mod tests {
    use super::Decision::{JoinAsNew, Keep, Refuse, TryRejoin};
    use super::*;

    #[test]
    fn only_a_copy_or_a_rejected_node_gives_up_its_identity() {
        // Without a token and with one, under the same name and then under another.
        let cases = [
            (Origin::Original, Answer::Accepted, [Keep, Keep, Keep, Keep]),
            (Origin::Unknown, Answer::None, [Keep, Keep, Keep, Keep]),
            (Origin::Original, Answer::Rejected, [Keep, TryRejoin, Keep, TryRejoin]),
            (Origin::Copy, Answer::Accepted, [Keep, Keep, Keep, JoinAsNew]),
            (Origin::Unknown, Answer::InUse, [Refuse, Refuse, Refuse, JoinAsNew]),
            (Origin::Duplicate, Answer::None, [Refuse, Refuse, Refuse, JoinAsNew]),
        ];
        for (origin, answer, expected) in cases {
            let inputs = [(false, false), (false, true), (true, false), (true, true)];
            assert_eq!(
                inputs.map(|(renamed, token)| decide(origin, answer, renamed, token)),
                expected,
                "{origin:?} {answer:?}"
            );
        }
    }
}
