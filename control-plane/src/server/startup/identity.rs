//! Establishes this master's identity at startup: from its data directory, by creating a cluster, or by joining one.
//!
//! The ports are opened first, because they must be advertised to the other masters. `master.json` is written last,
//! because the next start assumes that setup is complete if it exists. Anything left by an earlier crash is
//! overwritten.

use std::net::{IpAddr, Ipv6Addr, SocketAddr};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use tokio::net::TcpListener;
use xebec_model::networking::family::{Cidrs, Family};
use xebec_proto::causes::chain;
use xebec_proto::endpoint::Endpoint;
use xebec_proto::join::{JoinClient, JoinCredentials, JoinError, JoinIdentity};
use xebec_proto::v1::Role;

use super::start_wait::StartWait;
use super::{networks, saved_settings};
use crate::pki::directory::MasterNames;
use crate::pki::{CaSet, Pki, files};
use crate::server::config::{Join, ServerConfig, StartOptions};
use crate::server::error::ServerError;
use crate::server::master_file::{Ipv6Cidrs, MasterFile, Phase};

/// Longer than the 10 s within which a master responds to a join request.
const JOIN_TIMEOUT: Duration = Duration::from_secs(12);
const JOIN_RETRY_DELAY: Duration = Duration::from_millis(500);
/// Keeps ids exactly representable in every JSON parser.
const ID_BITS: u32 = 48;

/// A master's identity and its bound listeners.
pub(in crate::server) struct MasterIdentity {
    pub(in crate::server) file: MasterFile,
    pub(in crate::server) pki: Arc<Pki>,
    pub(in crate::server) names: MasterNames,
    pub(in crate::server) api: TcpListener,
    pub(in crate::server) peers: TcpListener,
}

/// Loads this master's identity, or creates one.
pub(in crate::server) async fn establish(
    config: &ServerConfig,
    options: &StartOptions,
) -> Result<MasterIdentity, ServerError> {
    files::create_directory(&config.data_dir)?;
    match (MasterFile::load(&config.data_dir)?, config.cluster_init, &config.join) {
        (Some(file), _, None) if file.phase == Phase::Removed => {
            Err(ServerError::Removed { path: config.data_dir.clone() })
        }
        (Some(file), _, Some(join)) if file.phase == Phase::Removed => {
            rename_to_old(&config.data_dir.join("store"))?;
            join_cluster(config, join).await
        }
        (Some(file), ..) => resume(config, options, file).await,
        (None, true, Some(_)) => Err(ServerError::Ambiguous),
        (None, true, None) => create_cluster(config, options),
        (None, false, Some(join)) => join_cluster(config, join).await,
        (None, false, None) => Err(ServerError::NoCluster { path: config.data_dir.clone() }),
    }
}

async fn resume(
    config: &ServerConfig,
    options: &StartOptions,
    saved: MasterFile,
) -> Result<MasterIdentity, ServerError> {
    let (mut file, warning) = saved_settings::at_start(&saved, config, options).await;
    if let Some(warning) = warning {
        tracing::warn!("{warning}");
    }
    if let Phase::Rebuilding { masters } = file.phase {
        rename_to_old(&config.data_dir.join("store"))?;
        tracing::warn!("moved the damaged store to store.old; rejoining the cluster");
        file.phase = Phase::Joining { masters };
    }
    // If the store is gone, it is unknown whether its id ever became a member, so the id cannot be reused.
    if matches!(file.phase, Phase::Joining { .. }) && !config.data_dir.join("store/member.json").exists() {
        file.node_id = random_member_id();
        file.save(&config.data_dir)?;
    }
    let listeners = Listeners::open([file.listen, file.peer_listen])?;
    let mut names = names(config, &file);
    // The other masters use the old address until the leader has accepted the new one.
    if saved.advertise_address != file.advertise_address {
        names.serving.push(saved.advertise_address.clone());
        names.peer.push(saved.advertise_address);
    }
    let pki = Pki::load_or_reissue(&config.data_dir, &names, Timestamp::now())?;
    let init_ca = options.init_token.as_ref().and_then(|token| token.serving_ca().ok()).map(|ca| ca.hash());
    if config
        .join
        .as_ref()
        .map(|join| join.token.ca_hash)
        .or(init_ca)
        .is_some_and(|hash| hash != pki.cas().serving.hash())
    {
        tracing::warn!(
            "--token is ignored: it is for another CA than that of cluster {}, to which this master belongs; remove the \
             flag, or empty the data directory to change clusters",
            file.cluster_id
        );
    }
    pki.renew(&names, Timestamp::now())?;
    listeners.identity(file, pki, names)
}

fn create_cluster(config: &ServerConfig, options: &StartOptions) -> Result<MasterIdentity, ServerError> {
    check(config)?;
    networks::check(&config.cluster_cidr, &config.service_cidr)?;
    let family = config.service_cidr.primary_family();
    let advertised = config.advertise_address.parse::<IpAddr>().ok().filter(|address| !address.is_loopback());
    if let Some(address) = advertised.filter(|address| Family::of(*address) != family) {
        return Err(ServerError::AdvertiseFamily { address, family });
    }
    let listeners = Listeners::open(listen_addresses(config))?;
    let cluster = ClusterInfo {
        id: uuid::Uuid::new_v4().to_string(),
        phase: Phase::Founding,
        cluster_cidr: config.cluster_cidr,
        service_cidr: config.service_cidr,
        supersedes: Vec::new(),
    };
    let file = listeners.master_file(config, cluster);
    let names = names(config, &file);
    let mut cas = CaSet::create(&file.cluster_id, Timestamp::now())?;
    if let Some(token) = &options.init_token {
        cas.serving = token.serving_ca()?;
    }
    let pki = Pki::create_with(&config.data_dir, cas, &names, Timestamp::now())?;
    file.save(&config.data_dir)?;
    listeners.identity(file, pki, names)
}

async fn join_cluster(config: &ServerConfig, to: &Join) -> Result<MasterIdentity, ServerError> {
    check(config)?;
    let listeners = Listeners::open(listen_addresses(config))?;
    let joined = tokio::select! {
        joined = join_with_retries(config, to) => joined?,
        never = turn_away(&listeners.api) => match never {},
    };
    let pki = Pki::adopt(&config.data_dir, &joined, Timestamp::now())?;
    let response = &joined.response;
    let [cluster_cidr, service_cidr] = networks::parse_join_response(
        (&response.cluster_cidr, &response.cluster_cidr_v6),
        (&response.service_cidr, &response.service_cidr_v6),
    )?;
    let listeners = listeners.rebind_if_needed(
        listen_addresses(config),
        listen_addresses(&ServerConfig { service_cidr, ..config.clone() }),
    )?;
    let cluster = ClusterInfo {
        id: response.cluster_id.clone(),
        phase: Phase::Joining { masters: join_endpoints(&to.server, &response.masters) },
        cluster_cidr,
        service_cidr,
        supersedes: response.supersedes.clone(),
    };
    let file = listeners.master_file(config, cluster);
    let names = names(config, &file);
    file.save(&config.data_dir)?;
    listeners.identity(file, pki, names)
}

/// Closes connections at once while there is no certificate, so that their clients try another master.
async fn turn_away(listener: &TcpListener) -> std::convert::Infallible {
    loop {
        if listener.accept().await.is_err() {
            tokio::time::sleep(JOIN_RETRY_DELAY).await;
        }
    }
}

async fn join_with_retries(config: &ServerConfig, to: &Join) -> Result<JoinCredentials, ServerError> {
    let applicant = JoinIdentity { role: Role::Server, name: config.name.clone(), addresses: own_addresses(config) };
    let joiner = JoinClient::new(&to.token, &applicant)?;
    let mut wait = StartWait::new("the master in --server");
    // A master that responds is alive, and may be waiting for a leader.
    let has_answered = |error: &JoinError| matches!(error, JoinError::Refused { .. });
    let cause =
        |error: &JoinError| format!("{}; check --server, and that the master runs and its port is open", chain(error));
    loop {
        match joiner.join(&to.server, JOIN_TIMEOUT).await {
            Ok(joined) => return Ok(joined),
            Err(error) if is_retryable(&error) && wait.because(cause(&error)).should_retry(has_answered(&error)) => {
                tracing::debug!(server = %to.server, error = %chain(&error), "cannot join yet");
                tokio::time::sleep(JOIN_RETRY_DELAY).await;
            }
            Err(error) => return Err(error.into()),
        }
    }
}

/// Whether to retry. A failed TLS handshake would fail again.
fn is_retryable(error: &JoinError) -> bool {
    error.is_transient() && !matches!(error, JoinError::Dial(dial) if dial.tls().is_some())
}

fn join_endpoints(dialled: &Endpoint, known: &[String]) -> Vec<String> {
    let dialled = dialled.to_string();
    let others = known.iter().filter(|address| **address != dialled).cloned();
    std::iter::once(dialled.clone()).chain(others).collect()
}

struct ClusterInfo {
    id: String,
    phase: Phase,
    cluster_cidr: Cidrs,
    service_cidr: Cidrs,
    supersedes: Vec<String>,
}

struct Listeners {
    api: TcpListener,
    peers: TcpListener,
    listen: SocketAddr,
    peer_listen: SocketAddr,
}

impl Listeners {
    fn open([listen, peer_listen]: [SocketAddr; 2]) -> Result<Self, ServerError> {
        let (api, listen) = open(listen)?;
        let (peers, peer_listen) = open(peer_listen)?;
        Ok(Self { api, peers, listen, peer_listen })
    }

    /// Rebinds if the joined cluster needs other listen addresses: a DNS name does not reveal the address family.
    fn rebind_if_needed(self, opened: [SocketAddr; 2], needed: [SocketAddr; 2]) -> Result<Self, ServerError> {
        if opened == needed {
            return Ok(self);
        }
        drop(self);
        Self::open(needed)
    }

    fn master_file(&self, config: &ServerConfig, cluster: ClusterInfo) -> MasterFile {
        MasterFile {
            cluster_id: cluster.id,
            node_id: random_member_id(),
            name: config.name.clone(),
            phase: cluster.phase,
            listen: self.listen,
            peer_listen: self.peer_listen,
            advertise_address: config.advertise_address.clone(),
            cluster_cidr: cluster.cluster_cidr.v4,
            service_cidr: cluster.service_cidr.v4,
            ipv6: Ipv6Cidrs::from_cidrs(&cluster.cluster_cidr, &cluster.service_cidr),
            supersedes: cluster.supersedes,
        }
    }

    fn identity(self, file: MasterFile, pki: Pki, names: MasterNames) -> Result<MasterIdentity, ServerError> {
        Ok(MasterIdentity { file, pki: Arc::new(pki), names, api: self.api, peers: self.peers })
    }
}

/// Returns the API and Raft listen addresses of a new master: all local addresses unless configured otherwise. A socket
/// at `0.0.0.0` accepts only IPv4; one at `::` accepts both families.
pub(in crate::server) fn listen_addresses(config: &ServerConfig) -> [SocketAddr; 2] {
    let default = ServerConfig::default();
    let is_ipv6_primary = config.service_cidr.primary_family() == Family::V6;
    let is_reached_by_ipv6 = is_ipv6_primary || config.advertise_address.parse::<Ipv6Addr>().is_ok();
    [(config.listen, default.listen), (config.peer_listen, default.peer_listen)].map(|(given, default)| {
        let use_ipv6_wildcard = given == default && is_reached_by_ipv6;
        if use_ipv6_wildcard { SocketAddr::new(Ipv6Addr::UNSPECIFIED.into(), given.port()) } else { given }
    })
}

/// Returns a random member id, almost certainly unique. Each data directory gets its own.
pub(in crate::server) fn random_member_id() -> u64 {
    (rand::random::<u64>() >> (u64::BITS - ID_BITS)).max(1)
}

/// Renames a directory to `<name>.old`, replacing any existing one.
pub(in crate::server) fn rename_to_old(directory: &Path) -> Result<(), ServerError> {
    let old = directory.with_added_extension("old");
    let move_error = |source| ServerError::Move { path: directory.to_owned(), source };
    if !directory.exists() {
        return Ok(());
    }
    if old.exists() {
        std::fs::remove_dir_all(&old).map_err(move_error)?;
    }
    std::fs::rename(directory, &old).map_err(move_error)
}

fn open(address: SocketAddr) -> Result<(TcpListener, SocketAddr), ServerError> {
    let listen = |source| ServerError::Listen { address, source };
    let listener = xebec_proto::listen::listen(address).map_err(listen)?;
    let bound = listener.local_addr().map_err(listen)?;
    Ok((listener, bound))
}

pub(in crate::server) fn check(config: &ServerConfig) -> Result<(), ServerError> {
    if xebec_model::names::dns_subdomain(&config.name).is_err() {
        return Err(ServerError::Name { name: config.name.clone() });
    }
    let address = &config.advertise_address;
    let is_unreachable = address.parse::<IpAddr>().is_ok_and(|ip| ip.is_unspecified() || ip.is_multicast());
    if is_unreachable || rustls::pki_types::ServerName::try_from(address.as_str()).is_err() {
        return Err(ServerError::Advertise { address: address.clone() });
    }
    Ok(())
}

/// Returns the names for the serving certificate: this master's own, and those shared by all masters.
pub(in crate::server) fn names(config: &ServerConfig, file: &MasterFile) -> MasterNames {
    let mut addresses = own_addresses(config);
    addresses.push(file.advertise_address.clone());
    addresses.sort();
    addresses.dedup();
    let serving = addresses.iter().cloned().chain(networks::shared_names(&file.service_cidrs())).collect();
    MasterNames { name: file.name.clone(), serving, peer: vec![file.advertise_address.clone()], member: file.node_id }
}

fn own_addresses(config: &ServerConfig) -> Vec<String> {
    let mut addresses = vec![config.name.clone(), config.advertise_address.clone()];
    addresses.extend(config.extra_sans.iter().cloned());
    let listen = config.listen.ip();
    if !listen.is_unspecified() {
        addresses.push(listen.to_string());
    }
    addresses.sort();
    addresses.dedup();
    addresses
}

/// Saves the new `phase` to `master.json`.
pub(in crate::server) fn save_phase(file: &mut MasterFile, phase: Phase, data_dir: &Path) -> Result<(), ServerError> {
    file.phase = phase;
    file.save(data_dir)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn listen_addresses_match_the_advertised_family() {
        let check_listen = |advertised: &str, listen: Option<&str>, expect: [&str; 2]| {
            let mut config = ServerConfig { advertise_address: advertised.to_owned(), ..ServerConfig::default() };
            config.listen = listen.map_or(config.listen, |listen| listen.parse().unwrap());
            assert_eq!(listen_addresses(&config).map(|at| at.to_string()), expect, "{advertised}");
        };
        check_listen("192.0.2.1", None, ["0.0.0.0:6443", "0.0.0.0:6444"]);
        check_listen("m1.example", None, ["0.0.0.0:6443", "0.0.0.0:6444"]);
        check_listen("2001:db8::1", None, ["[::]:6443", "[::]:6444"]);
        check_listen("2001:db8::1", Some("192.0.2.1:6443"), ["192.0.2.1:6443", "[::]:6444"]);
        let ipv6_config = ServerConfig { service_cidr: "fd00:43::/112".parse().unwrap(), ..ServerConfig::default() };
        let named = ServerConfig { advertise_address: "m1.example".to_owned(), ..ipv6_config };
        assert_eq!(listen_addresses(&named).map(|at| at.to_string()), ["[::]:6443", "[::]:6444"]);
    }

    #[tokio::test]
    async fn listeners_are_rebound_to_the_addresses_that_the_cluster_needs() {
        let [before, after] = ["127.0.0.1:0", "127.0.0.2:0"].map(|at| [at.parse::<SocketAddr>().unwrap(); 2]);
        let listeners = Listeners::open(before).unwrap().rebind_if_needed(before, after).unwrap();
        assert_eq!([listeners.listen.ip(), listeners.peer_listen.ip()], after.map(|at| at.ip()));
    }
}
