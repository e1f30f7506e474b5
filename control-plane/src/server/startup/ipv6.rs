//! The cluster's IPv6 CIDRs, shared by all masters through one record in the store. The first master started with IPv6
//! CIDRs creates the record, and it never changes. IPv4 CIDRs need no record: they are fixed when the cluster is
//! created, and passed to each master that joins.

use std::time::Duration;

use bytes::Bytes;
use tokio_util::sync::CancellationToken;
use xebec_kv::{Compare, Op, OpResponse, State, Txn};
use xebec_proto::ticks::every;
use xebec_store::{Store, StoreError};

use super::{membership, networks};
use crate::server::config::ServerConfig;
use crate::server::error::ServerError;
use crate::server::master_file::{Ipv6Cidrs, MasterFile, Phase};

/// The key of the record. No API serves it, and the watch cache ignores it.
const RECORD_KEY: &str = "/network/ipv6";
/// How often the record is polled.
const POLL_INTERVAL: Duration = Duration::from_secs(10);

/// Reads the record. `None` means that the cluster is IPv4-only.
pub(in crate::server) fn read(state: &State) -> Result<Option<Ipv6Cidrs>, ServerError> {
    state.get(RECORD_KEY.as_bytes()).map(|found| parse(&found.value)).transpose()
}

fn parse(value: &[u8]) -> Result<Ipv6Cidrs, ServerError> {
    serde_json::from_slice(value).map_err(|source| ServerError::Ipv6Record { place: RECORD_KEY, source })
}

/// Returns a transaction that creates the record, or reads it if it exists.
fn propose(ranges: &Ipv6Cidrs) -> Txn {
    let key = Bytes::from_static(RECORD_KEY.as_bytes());
    let value = serde_json::to_vec(ranges).expect("two CIDRs serialize to JSON").into();
    Txn {
        compares: vec![Compare::absent(RECORD_KEY)],
        success: vec![Op::Put { key: key.clone(), value, lease: 0 }],
        failure: vec![Op::Get { key }],
    }
}

/// Ensures that the master knows the cluster's CIDRs before it allocates any address. Fails if it is configured with
/// different ones. Waits for a quorum only when it adds IPv6 CIDRs to a cluster that has none.
pub(in crate::server) async fn sync_cidrs(
    store: &Store,
    config: &ServerConfig,
    file: &mut MasterFile,
) -> Result<(), ServerError> {
    let recorded = read(&store.state())?;
    let mut known = MasterFile { ipv6: recorded.or(file.ipv6), ..file.clone() };
    let requested = networks::requested_ipv6(config, &known)?;
    // A joining master has no state yet, and received the CIDRs from the master that admitted it.
    let may_propose = recorded.is_none() && !matches!(file.phase, Phase::Joining { .. });
    if let Some(ranges) = known.ipv6.or(requested).filter(|_| may_propose) {
        known.ipv6 = Some(record_cidrs(store, ranges).await?);
        // Another master may have recorded different CIDRs first.
        networks::requested_ipv6(config, &known)?;
    }
    if requested.is_some() && known.ipv6.is_none() {
        tracing::warn!("IPv6 is not enabled yet; the IPv6 CIDRs are applied when this master restarts as a member");
    }
    if known.ipv6 != file.ipv6 {
        file.ipv6 = known.ipv6;
        tracing::info!(pods = %file.pod_cidrs(), services = %file.service_cidrs(), "IPv6 is enabled for the cluster");
        // Persist only the CIDRs. Other overrides apply to this start only.
        let saved = MasterFile::load(&config.data_dir)?.unwrap_or(known);
        MasterFile { ipv6: file.ipv6, ..saved }.save(&config.data_dir)?;
    }
    Ok(())
}

/// Proposes `wanted` and returns the CIDRs that the store has recorded.
async fn record_cidrs(store: &Store, wanted: Ipv6Cidrs) -> Result<Ipv6Cidrs, ServerError> {
    let outcome = match membership::write_with_retries(store, &propose(&wanted)).await {
        Ok(outcome) => outcome,
        // The master detects its removal later and stops.
        Err(StoreError::Removed { .. }) => return Ok(wanted),
        Err(source) => return Err(ServerError::Store { operation: "record the IPv6 CIDRs", source }),
    };
    let found = outcome.responses.into_iter().find_map(|response| match response {
        OpResponse::Get { current } => current,
        _ => None,
    });
    found.map_or(Ok(wanted), |found| parse(&found.value))
}

/// Logs one warning if IPv6 CIDRs are added to the cluster after this master has started.
pub(in crate::server) async fn watch(store: Store, known: Option<Ipv6Cidrs>, shutdown: CancellationToken) {
    let mut ticks = every(POLL_INTERVAL);
    while shutdown.run_until_cancelled(ticks.tick()).await.is_some() {
        if let Ok(Some(recorded)) = read(&store.state())
            && Some(recorded) != known
        {
            let (pods, services) = (recorded.cluster_cidr, recorded.service_cidr);
            tracing::warn!(%pods, %services, "IPv6 was enabled for the cluster; restart this master to apply it");
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use xebec_kv::{Body, Command, Outcome, RequestId};

    use super::*;

    fn ranges(pods: &str) -> Ipv6Cidrs {
        Ipv6Cidrs { cluster_cidr: pods.parse().unwrap(), service_cidr: "fd00:43::/112".parse().unwrap() }
    }

    #[test]
    fn first_proposed_cidrs_win() {
        let mut state = State::default();
        assert!(matches!(read(&state), Ok(None)));
        let mut proposed = |pods: &str| {
            let body = Body::Txn(propose(&ranges(pods)));
            let applied = state.apply(&Command { request_id: RequestId::default(), time_ms: 0, body });
            let Outcome::Txn(outcome) = applied.outcome else { panic!("expected a transaction outcome") };
            (outcome.succeeded, read(&state).unwrap())
        };
        let first = Some(ranges("fd00:42::/56"));
        assert_eq!(proposed("fd00:42::/56"), (true, first));
        assert_eq!(proposed("fd00:44::/56"), (false, first));
    }

    /// Existing stores contain this format.
    #[test]
    fn record_format_is_stable() {
        let text = r#"{"clusterCidr":"fd00:42::/56","serviceCidr":"fd00:43::/112"}"#;
        assert_eq!(serde_json::to_string(&ranges("fd00:42::/56")).unwrap(), text);
        assert_eq!(parse(text.as_bytes()).unwrap(), ranges("fd00:42::/56"));
    }
}
