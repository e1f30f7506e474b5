//! Holds the virtual address while this master is the leader. Raft has already solved the election, and a leader that is
//! cut off from the majority notices it within a second.

use std::net::{IpAddr, SocketAddr};

use tokio::sync::watch;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;
use xebec_node_network::virtual_address::VirtualAddress;
use xebec_proto::causes::chain;
use xebec_store::Store;

use super::SharedAddress;
use crate::warnings::Warnings;

pub(in crate::server) struct AddressHolder {
    pub(in crate::server) store: Store,
    pub(in crate::server) listen: SocketAddr,
    pub(in crate::server) warnings: Warnings,
}

impl AddressHolder {
    pub(in crate::server) async fn run(self, mut shared: watch::Receiver<SharedAddress>, shutdown: CancellationToken) {
        let mut leadership = self.store.leadership();
        while !shutdown.is_cancelled() {
            let is_leader = leadership.borrow().is_leader;
            let address = shared.borrow().address;
            let mut held = None;
            tokio::select! {
                () = self.hold(address.filter(|_| is_leader), &mut held) => {}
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
    async fn hold(&self, address: Option<IpAddr>, held: &mut Option<VirtualAddress>) {
        let Some(address) = address else { return std::future::pending().await };
        tracing::info!(%address, "taking over the API address");
        loop {
            if let Err(cause) = self.renew(address, held).await {
                *held = None;
                let message = format!("the leader cannot hold --api-address {address}: {cause}");
                self.warnings.about_masters("APIAddressFailed", &message);
            }
            sleep(VirtualAddress::RENEWAL_INTERVAL).await;
        }
    }

    async fn renew(&self, address: IpAddr, held: &mut Option<VirtualAddress>) -> Result<(), String> {
        let held = match held {
            Some(held) => held,
            None => {
                held.insert(locate(address, self.listen, &crate::server::view::masters(&self.store.status())).await?)
            }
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
