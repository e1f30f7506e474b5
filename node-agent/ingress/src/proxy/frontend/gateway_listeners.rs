//! Opens and closes the dedicated listeners of Gateways to match the routing table.

use std::collections::BTreeMap;
use std::io;
use std::net::IpAddr;
use std::sync::{Arc, Mutex, PoisonError};

use tokio::net::{TcpListener, UdpSocket};
use tokio_util::sync::CancellationToken;
use xebec_gateway::protocol::PortProtocol;

use super::listener::{self, Listener};
use super::tls;
use crate::proxy::Shared;
use crate::proxy::udp::datagrams;
use crate::table::EntryPoint;

/// The open listeners, each with the token that closes it.
pub(in crate::proxy) struct GatewayListeners {
    /// The local address to bind to.
    address: IpAddr,
    open: Mutex<BTreeMap<EntryPoint, CancellationToken>>,
}

impl GatewayListeners {
    pub(in crate::proxy) fn new(address: IpAddr) -> GatewayListeners {
        GatewayListeners { address, open: Mutex::default() }
    }
}

/// Opens the entry points in the table and closes all others. An entry point that fails to open is retried on the next
/// call.
pub(in crate::proxy) fn reconcile(shared: &Arc<Shared>) {
    let desired = shared.table.load().entry_points();
    let mut open = shared.gateway_listeners.open.lock().unwrap_or_else(PoisonError::into_inner);
    open.retain(|entry_point, closing| {
        let is_desired = desired.contains(entry_point);
        if !is_desired {
            closing.cancel();
        }
        is_desired
    });
    for entry_point in desired {
        if open.contains_key(&entry_point) {
            continue;
        }
        match start(shared, entry_point) {
            Ok(closing) => drop(open.insert(entry_point, closing)),
            Err(error) => tracing::warn!(?entry_point, %error, "failed to open Gateway listener"),
        }
    }
}

fn start(shared: &Arc<Shared>, entry_point: EntryPoint) -> io::Result<CancellationToken> {
    let EntryPoint::Own { pod_port, port_protocol, .. } = entry_point else {
        return Err(io::ErrorKind::InvalidInput.into());
    };
    let (address, closing) = ((shared.gateway_listeners.address, pod_port), shared.closing.child_token());
    if port_protocol == PortProtocol::Udp {
        let socket = std::net::UdpSocket::bind(address)?;
        socket.set_nonblocking(true)?;
        spawn_listener(
            shared,
            datagrams::run(shared.clone(), entry_point, UdpSocket::from_std(socket)?, closing.clone()),
        );
        return Ok(closing);
    }
    let socket = std::net::TcpListener::bind(address)?;
    socket.set_nonblocking(true)?;
    let socket = TcpListener::from_std(socket)?;
    let tls = tls::server_configs(shared, entry_point).map_err(io::Error::other)?;
    spawn_listener(
        shared,
        listener::run(shared.clone(), Listener { entry_point, socket, tls, closing: closing.clone() }),
    );
    Ok(closing)
}

/// Spawns a task that serves an entry point until it closes.
fn spawn_listener(shared: &Arc<Shared>, serving: impl Future<Output = ()> + Send + 'static) {
    let shared = shared.clone();
    shared.tasks.clone().spawn(async move {
        serving.await;
        // The port may now belong to another entry point.
        reconcile(&shared);
    });
}
