//! Holds the virtual address while this master is the leader. Raft has already solved the election, and a leader that is
//! cut off from the majority notices it within a second.
//!
//! Each master records in the store whether it could hold the address, and a leader that cannot makes way for one that can.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;
use xebec_apiserver::cache::Cache;
use xebec_kv::{Op, Txn};
use xebec_node_network::virtual_address::VirtualAddress;
use xebec_proto::causes::chain;
use xebec_store::Store;

use super::{STORE_TIMEOUT, SharedAddress, owners};
use crate::server::serving::is_stopping;
use crate::server::view;
use crate::warnings::Warnings;

/// Longer than a previous leader keeps the address.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);

#[derive(Clone)]
pub(in crate::server) struct AddressHolder {
    pub(in crate::server) store: Store,
    pub(in crate::server) cache: Arc<Cache>,
    pub(in crate::server) name: String,
    pub(in crate::server) listen: SocketAddr,
    pub(in crate::server) warnings: Warnings,
}

/// Holds the address that the member can hold.
fn ability_key(member: u64) -> Bytes {
    format!("/masters/api-address/{member:x}").into()
}

impl AddressHolder {
    pub(in crate::server) async fn run(self, mut shared: watch::Receiver<SharedAddress>, shutdown: CancellationToken) {
        let mut leadership = self.store.leadership();
        while !shutdown.is_cancelled() {
            let is_leader = leadership.borrow().is_leader;
            let address = shared.borrow().address;
            let mut held = None;
            let yields = watch::Sender::new(false);
            tokio::select! {
                () = self.hold(address.filter(|_| is_leader), &mut held, &yields) => {}
                () = self.keep_checking(address, is_leader, &yields) => {}
                Ok(_) = leadership.wait_for(|now| now.is_leader != is_leader) => {}
                Ok(_) = shared.wait_for(|now| now.address != address) => {}
                () = shutdown.cancelled() => {}
            }
            if let Some(held) = held
                && let Err(error) = held.release().await
            {
                tracing::warn!(error = chain(&error), "cannot release the API address; it expires within seconds");
            }
        }
    }

    /// Never returns.
    async fn hold(&self, address: Option<IpAddr>, held: &mut Option<VirtualAddress>, yields: &watch::Sender<bool>) {
        let Some(address) = address else { return std::future::pending().await };
        tracing::info!(%address, "taking over the API address");
        loop {
            if *yields.borrow() {
                // The address expires.
                *held = None;
            } else if let Err(cause) = self.renew(address, held).await {
                *held = None;
                let message = format!("the leader cannot hold --api-address {address}: {cause}");
                self.warnings.about_masters("APIAddressFailed", &message);
                self.record_ability(None).await;
                self.make_way(address).await;
            }
            sleep(VirtualAddress::RENEWAL_INTERVAL).await;
        }
    }

    /// Never returns. Finds problems before this master leads, and a second holder while it does.
    async fn keep_checking(&self, address: Option<IpAddr>, is_leader: bool, yields: &watch::Sender<bool>) {
        let Some(address) = address else { return std::future::pending().await };
        let mut previous = None;
        loop {
            let found = async { self.locate(address).await?.other_holder().await.map_err(|error| chain(&error)) }.await;
            let status = self.store.status();
            self.record_ability(Some(address).filter(|_| found.is_ok() && !status.no_space)).await;
            let other = found.clone().ok().flatten().filter(|_| is_leader);
            let conflict = std::mem::replace(&mut previous, other.clone()).and(other);
            // A single master may be one that was reinstalled while it could not reach its cluster.
            yields.send_replace(conflict.is_some() && status.members.len() == 1);
            let problem = match found {
                Err(cause) if !is_leader => {
                    Some(format!("master {} cannot hold --api-address {address}: {cause}", self.name))
                }
                _ => conflict.map(|mac| {
                    format!("the machine {mac} also answers for --api-address {address}; take it off that address")
                }),
            };
            if let Some(problem) = problem {
                self.warnings.about_masters("APIAddressFailed", &problem);
            }
            sleep(CHECK_INTERVAL).await;
        }
    }

    fn ability(&self, member: u64) -> Option<IpAddr> {
        std::str::from_utf8(&self.store.state().get(&ability_key(member))?.value).ok()?.parse().ok()
    }

    async fn record_ability(&self, address: Option<IpAddr>) {
        let id = self.store.status().node_id;
        if self.ability(id) == address {
            return;
        }
        let op = match address {
            Some(address) => Op::Put { key: ability_key(id), value: address.to_string().into(), lease: 0 },
            None => Op::Delete { key: ability_key(id) },
        };
        let txn = Txn { compares: Vec::new(), success: vec![op], failure: Vec::new() };
        // The next check tries again.
        self.store.txn(txn, Instant::now() + STORE_TIMEOUT).await.ok();
    }

    async fn make_way(&self, address: IpAddr) {
        let members = self.store.status().members;
        let able = members.iter().filter(|entry| {
            let is_available = entry.reachable == Some(true) && !is_stopping(&self.store, entry.member.id);
            entry.voter && !entry.leader && is_available && self.ability(entry.member.id) == Some(address)
        });
        let Some(successor) = able.max_by_key(|entry| entry.matched_index) else { return };
        tracing::warn!(to = successor.member.name, "transferring leadership to a master that can hold the API address");
        if let Err(error) = self.store.transfer_leader(successor.member.id, Instant::now() + STORE_TIMEOUT).await {
            tracing::warn!(%error, "cannot transfer leadership");
        }
    }

    /// Fails with cause and remedy unless the cluster may take this address.
    pub(super) async fn check_new(&self, address: IpAddr) -> Result<(), String> {
        self.locate(address).await?;
        if let Some(owner) = owners::find(&self.cache, address) {
            return Err(format!("it belongs to {owner}; choose a free address in the masters' subnet"));
        }
        check_unanswered(address, self.listen).await
    }

    async fn locate(&self, address: IpAddr) -> Result<VirtualAddress, String> {
        locate(address, self.listen, &view::masters(&self.store.status())).await
    }

    async fn renew(&self, address: IpAddr, held: &mut Option<VirtualAddress>) -> Result<(), String> {
        let held = match held {
            Some(held) => held,
            None => held.insert(self.locate(address).await?),
        };
        held.hold().await.map_err(|error| chain(&error))
    }
}

/// Fails with cause and remedy unless a master that listens at `listen` can serve the address.
pub(in crate::server) async fn locate(
    address: IpAddr,
    listen: SocketAddr,
    masters: &[String],
) -> Result<VirtualAddress, String> {
    if !listen.ip().is_unspecified() || (listen.is_ipv4() && address.is_ipv6()) {
        let any = if address.is_ipv4() { "0.0.0.0" } else { "[::]" };
        return Err(format!("the master listens only on {listen}; set --listen {any}:{}", listen.port()));
    }
    if masters.iter().any(|master| master.parse().is_ok_and(|master: SocketAddr| master.ip() == address)) {
        return Err("it is a master's own address; choose a free address in the masters' subnet".to_owned());
    }
    VirtualAddress::locate(address).await.map_err(|error| chain(&error))
}

/// Fails if another machine answers for the address.
pub(in crate::server) async fn check_unanswered(address: IpAddr, listen: SocketAddr) -> Result<(), String> {
    match locate(address, listen, &[]).await?.other_holder().await {
        Ok(Some(mac)) => Err(format!("the machine {mac} already has it; choose a free address in the masters' subnet")),
        // A master without the right to ask is reported once the address is set.
        Ok(None) | Err(_) => Ok(()),
    }
}
