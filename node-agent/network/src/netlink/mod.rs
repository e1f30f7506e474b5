//! The rtnetlink requests that the node's network needs. Each is safe to retry. The submodules cover the rest of
//! netlink: raw sockets, notifications and connection tracking.

pub(crate) mod conntrack;
pub(crate) mod notifications;
pub(crate) mod raw_socket;
pub(crate) mod snapshot;
pub(crate) mod wire;

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::sync::Arc;

use futures::TryStreamExt;
use ipnetwork::IpNetwork;
use netlink_packet_route::AddressFamily;
use netlink_packet_route::address::{AddressAttribute, AddressHeaderFlags, AddressMessage, AddressScope, CacheInfo};
use netlink_packet_route::link::{LinkAttribute, LinkFlags, LinkMessage};
use netlink_packet_route::neighbour::{NeighbourAddress, NeighbourAttribute, NeighbourFlags, NeighbourMessage};
use netlink_packet_route::route::{RouteAddress, RouteAttribute, RouteHeader, RouteMessage, RouteScope, RouteType};
use rtnetlink::{Handle, LinkMessageBuilder, LinkUnspec, RouteMessageBuilder};
use tokio::sync::Mutex;
use xebec_model::networking::family::Family;
use xebec_proto::task;

use super::NetworkError;

/// A netlink socket in the network namespace of the thread that opened it.
#[derive(Clone)]
pub(crate) struct Netlink {
    handle: Handle,
    /// The kernel allows one dump per socket at a time, and rejects a second one as busy.
    listing: Arc<Mutex<()>>,
}

/// A network device as the kernel reports it.
pub(crate) struct Device {
    pub(crate) index: u32,
    pub(crate) name: String,
    pub(crate) message: LinkMessage,
}

impl Device {
    fn from_message(message: LinkMessage) -> Device {
        let name = message.attributes.iter().find_map(|attribute| match attribute {
            LinkAttribute::IfName(name) => Some(name.clone()),
            _ => None,
        });
        Device { index: message.header.index, name: name.unwrap_or_default(), message }
    }

    pub(crate) fn mtu(&self) -> Option<u32> {
        self.message.attributes.iter().find_map(|attribute| match attribute {
            LinkAttribute::Mtu(mtu) => Some(*mtu),
            _ => None,
        })
    }

    pub(crate) fn is_up(&self) -> bool {
        self.message.header.flags.contains(LinkFlags::Up)
    }

    pub(crate) fn is_in_group(&self, group: u32) -> bool {
        self.message.attributes.contains(&LinkAttribute::Group(group))
    }

    pub(crate) fn mac(&self) -> Option<&[u8]> {
        self.message.attributes.iter().find_map(|attribute| match attribute {
            LinkAttribute::Address(mac) => Some(mac.as_slice()),
            _ => None,
        })
    }
}

/// Returns a function that adds the failed operation to an error.
pub(crate) fn failed(operation: impl Into<String>) -> impl FnOnce(rtnetlink::Error) -> NetworkError {
    let operation = operation.into();
    move |source| NetworkError::Netlink { operation, source: Box::new(source) }
}

/// Whether the kernel returned this errno.
pub(crate) fn is_errno(error: &rtnetlink::Error, errno: i32) -> bool {
    matches!(error, rtnetlink::Error::NetlinkError(message) if message.raw_code() == -errno)
}

impl Netlink {
    /// Opens a socket in the calling thread's namespace. Its driver runs on the current runtime.
    pub(crate) fn open() -> Result<Netlink, NetworkError> {
        let (connection, handle, _) = rtnetlink::new_connection().map_err(|source| NetworkError::Io {
            operation: "open a socket of",
            path: "netlink".into(),
            source,
        })?;
        task::spawn(connection);
        Ok(Netlink { handle, listing: Arc::default() })
    }

    pub(crate) fn handle(&self) -> &Handle {
        &self.handle
    }

    /// Returns the device with this name, if it exists.
    pub(crate) async fn device(&self, name: &str) -> Result<Option<Device>, NetworkError> {
        let found = self.handle.link().get().match_name(name).execute().try_next().await;
        match found {
            Ok(message) => Ok(message.map(Device::from_message)),
            Err(error) if is_errno(&error, libc::ENODEV) => Ok(None),
            Err(error) => Err(failed(format!("look up device {name}"))(error)),
        }
    }

    /// Returns the device with this name, or an error if it does not exist.
    pub(crate) async fn require_device(&self, name: &str) -> Result<Device, NetworkError> {
        self.device(name).await?.ok_or_else(|| NetworkError::NoDevice(name.to_owned()))
    }

    pub(crate) async fn devices(&self) -> Result<Vec<Device>, NetworkError> {
        let _listing = self.listing.lock().await;
        let messages: Vec<LinkMessage> =
            self.handle.link().get().execute().try_collect().await.map_err(failed("list devices"))?;
        Ok(messages.into_iter().map(Device::from_message).collect())
    }

    /// Returns the device that has this address.
    pub(crate) async fn device_with(&self, address: IpAddr) -> Result<Option<Device>, NetworkError> {
        let addresses = self.addresses().await?;
        let Some(found) = addresses.iter().find(|message| local_address(message) == Some(address)) else {
            return Ok(None);
        };
        self.device_at(found.header.index).await
    }

    /// Returns the device with this index, if it exists.
    pub(crate) async fn device_at(&self, index: u32) -> Result<Option<Device>, NetworkError> {
        match self.handle.link().get().match_index(index).execute().try_next().await {
            Ok(message) => Ok(message.map(Device::from_message)),
            Err(error) if is_errno(&error, libc::ENODEV) => Ok(None),
            Err(error) => Err(failed(format!("look up device {index}"))(error)),
        }
    }

    /// Returns each of the node's addresses with its prefix and device index.
    pub(crate) async fn networks(&self) -> Result<Vec<(u32, IpNetwork)>, NetworkError> {
        let network = |message: &AddressMessage| {
            Some((message.header.index, IpNetwork::new(local_address(message)?, message.header.prefix_len).ok()?))
        };
        Ok(self.addresses().await?.iter().filter_map(network).collect())
    }

    pub(crate) async fn addresses(&self) -> Result<Vec<AddressMessage>, NetworkError> {
        let _listing = self.listing.lock().await;
        self.handle.address().get().execute().try_collect().await.map_err(failed("list addresses"))
    }

    /// Returns the addresses of a device, which must exist.
    pub(crate) async fn addresses_of(&self, device: &str) -> Result<Vec<IpAddr>, NetworkError> {
        let index = self.require_device(device).await?.index;
        let addresses = self.addresses().await?;
        Ok(addresses.iter().filter(|message| message.header.index == index).filter_map(local_address).collect())
    }

    /// Creates a device. Fails if the name is taken.
    pub(crate) async fn create(&self, name: &str, message: LinkMessage) -> Result<(), rtnetlink::Error> {
        tracing::debug!(name, "creating device");
        self.handle.link().add(message).execute().await
    }

    pub(crate) async fn set_up(&self, index: u32) -> Result<(), NetworkError> {
        let message = LinkMessageBuilder::<LinkUnspec>::new().index(index).up().build();
        self.handle.link().set(message).execute().await.map_err(failed(format!("set device {index} up")))
    }

    pub(crate) async fn set_mtu(&self, index: u32, mtu: u32) -> Result<(), NetworkError> {
        let message = LinkMessageBuilder::<LinkUnspec>::new().index(index).mtu(mtu).build();
        self.handle.link().set(message).execute().await.map_err(failed(format!("set the MTU of device {index}")))
    }

    pub(crate) async fn set_attribute(&self, index: u32, attribute: LinkAttribute) -> Result<(), NetworkError> {
        let operation = format!("set {attribute:?} of device {index}");
        let message = LinkMessageBuilder::<LinkUnspec>::new().index(index).append_extra_attribute(attribute).build();
        self.handle.link().set(message).execute().await.map_err(failed(operation))
    }

    /// Deletes a device if it exists.
    pub(crate) async fn delete(&self, name: &str) -> Result<(), NetworkError> {
        let Some(device) = self.device(name).await? else { return Ok(()) };
        match self.handle.link().del(device.index).execute().await {
            Err(error) if !is_errno(&error, libc::ENODEV) => Err(failed(format!("delete device {name}"))(error)),
            _ => Ok(()),
        }
    }

    /// Adds an address. An IPv6 address skips duplicate address detection, since it is unique, and is usable at once.
    pub(crate) async fn set_address(&self, index: u32, address: IpAddr) -> Result<(), NetworkError> {
        let mut request = self.handle.address().add(index, address, host_prefix_len(address)).replace();
        if address.is_ipv6() {
            request.message_mut().header.flags = AddressHeaderFlags::Nodad;
        }
        request.execute().await.map_err(failed(format!("set address {address}")))
    }

    /// Adds an address for use inside this namespace. Unlike others, the kernel never selects it as the source of
    /// outgoing packets.
    pub(crate) async fn set_host_scoped_address(&self, index: u32, address: IpAddr) -> Result<(), NetworkError> {
        let mut request = self.handle.address().add(index, address, host_prefix_len(address)).replace();
        let message = request.message_mut();
        message.header.scope = AddressScope::Host;
        if address.is_ipv6() {
            // A deprecated address is used for replies, but never selected as a source.
            let mut lifetime = CacheInfo::default();
            lifetime.ifa_valid = u32::MAX;
            message.header.flags = AddressHeaderFlags::Nodad;
            message.attributes.push(AddressAttribute::CacheInfo(lifetime));
        }
        request.execute().await.map_err(failed(format!("set address {address}")))
    }

    /// Removes an address from a device, if present. The device must exist.
    pub(crate) async fn delete_address(&self, device: &str, address: IpAddr) -> Result<(), NetworkError> {
        let index = self.require_device(device).await?.index;
        let found = self.addresses().await?.into_iter();
        let mut found =
            found.filter(|message| message.header.index == index && local_address(message) == Some(address));
        let Some(message) = found.next() else { return Ok(()) };
        match self.handle.address().del(message).execute().await {
            Err(error) if !is_errno(&error, libc::EADDRNOTAVAIL) => {
                Err(failed(format!("delete address {address}"))(error))
            }
            _ => Ok(()),
        }
    }

    pub(crate) async fn set_route(&self, message: RouteMessage) -> Result<(), NetworkError> {
        let operation = format!("set route to {}", describe(&message));
        self.handle.route().add(message).replace().execute().await.map_err(failed(operation))
    }

    /// Deletes a route if it exists.
    pub(crate) async fn delete_route(&self, message: RouteMessage) -> Result<(), NetworkError> {
        let operation = format!("delete route to {}", describe(&message));
        match self.handle.route().del(message).execute().await {
            Err(error) if !is_errno(&error, libc::ESRCH) => Err(failed(operation)(error)),
            _ => Ok(()),
        }
    }

    pub(crate) async fn routes(&self, family: Family) -> Result<Vec<RouteMessage>, NetworkError> {
        let _listing = self.listing.lock().await;
        let query = match family {
            Family::V4 => RouteMessageBuilder::<Ipv4Addr>::new().build(),
            Family::V6 => RouteMessageBuilder::<Ipv6Addr>::new().build(),
        };
        self.handle.route().get(query).execute().try_collect().await.map_err(failed("list routes"))
    }

    pub(crate) async fn set_neighbour(&self, index: u32, address: IpAddr, mac: [u8; 6]) -> Result<(), NetworkError> {
        let request = self.handle.neighbours().add(index, address).link_layer_address(&mac).replace();
        request.execute().await.map_err(failed(format!("set neighbour {address}")))
    }

    pub(crate) async fn neighbours(&self, family: AddressFamily) -> Result<Vec<NeighbourMessage>, NetworkError> {
        let _listing = self.listing.lock().await;
        let query = self.handle.neighbours().get().set_address_family(family);
        query.execute().try_collect().await.map_err(failed("list neighbours"))
    }

    /// Returns the proxy neighbor entries of both IP families: addresses that the kernel answers for although no device
    /// has them.
    pub(crate) async fn proxies(&self) -> Result<Vec<NeighbourMessage>, NetworkError> {
        let _listing = self.listing.lock().await;
        let query = self.handle.neighbours().get().set_address_family(AddressFamily::Unspec).proxies();
        query.execute().try_collect().await.map_err(failed("list proxied neighbours"))
    }

    /// Adds a proxy neighbor entry for the address on this device.
    pub(crate) async fn set_proxy(&self, index: u32, address: IpAddr) -> Result<(), NetworkError> {
        let request = self.handle.neighbours().add(index, address).flags(NeighbourFlags::Proxy).replace();
        request.execute().await.map_err(failed(format!("add proxy neighbour {address}")))
    }

    /// Deletes a neighbor or forwarding entry if it exists.
    pub(crate) async fn delete_neighbour(&self, message: NeighbourMessage) -> Result<(), NetworkError> {
        match self.handle.neighbours().del(message).execute().await {
            Err(error) if !is_errno(&error, libc::ENOENT) => Err(failed("delete a neighbour")(error)),
            _ => Ok(()),
        }
    }
}

/// Returns the prefix length of a single address.
pub(crate) fn host_prefix_len(address: IpAddr) -> u8 {
    if address.is_ipv4() { 32 } else { 128 }
}

/// Returns the address in an address message. The kernel uses different attributes for IPv4 and IPv6.
pub(crate) fn local_address(message: &AddressMessage) -> Option<IpAddr> {
    let local = message.attributes.iter().find_map(|attribute| match attribute {
        AddressAttribute::Local(address) => Some(*address),
        _ => None,
    });
    local.or_else(|| {
        message.attributes.iter().find_map(|attribute| match attribute {
            AddressAttribute::Address(address @ IpAddr::V6(_)) => Some(*address),
            _ => None,
        })
    })
}

/// Builds a neighbor entry on a device, with an optional hardware address.
pub(crate) fn neighbour(index: u32, address: IpAddr, mac: Option<[u8; 6]>) -> NeighbourMessage {
    let mut message = NeighbourMessage::default();
    message.header.family = if address.is_ipv4() { AddressFamily::Inet } else { AddressFamily::Inet6 };
    message.header.ifindex = index;
    message.attributes.push(NeighbourAttribute::Destination(address.into()));
    message.attributes.extend(mac.map(|mac| NeighbourAttribute::LinkLayerAddress(mac.to_vec())));
    message
}

/// Builds a route in the main table.
pub(crate) fn route_to(destination: IpAddr, prefix: u8) -> RouteMessage {
    match destination {
        IpAddr::V4(to) => RouteMessageBuilder::<Ipv4Addr>::new().destination_prefix(to, prefix).build(),
        IpAddr::V6(to) => RouteMessageBuilder::<Ipv6Addr>::new().destination_prefix(to, prefix).build(),
    }
}

/// Builds a link-scoped route in the main table.
pub(crate) fn link_route(destination: IpAddr, prefix: u8, index: u32, source: Option<IpAddr>) -> RouteMessage {
    let mut route = route_to(destination, prefix);
    route.header.scope = RouteScope::Link;
    route.attributes.push(RouteAttribute::Oif(index));
    route.attributes.extend(source.map(|source| RouteAttribute::PrefSource(source.into())));
    route
}

/// Builds an `unreachable` route.
pub(crate) fn unreachable_route(destination: IpAddr, prefix: u8) -> RouteMessage {
    let mut route = route_to(destination, prefix);
    route.header.kind = RouteType::Unreachable;
    route
}

pub(crate) fn in_main_table(route: &RouteMessage) -> bool {
    route.header.table == RouteHeader::RT_TABLE_MAIN
}

/// Returns the route's destination network address; `None` for a default route.
pub(crate) fn destination(route: &RouteMessage) -> Option<IpAddr> {
    route.attributes.iter().find_map(|attribute| match attribute {
        RouteAttribute::Destination(address) => ip(address),
        _ => None,
    })
}

/// Returns the IP address in a route attribute.
pub(crate) fn ip(address: &RouteAddress) -> Option<IpAddr> {
    match address {
        RouteAddress::Inet(address) => Some((*address).into()),
        RouteAddress::Inet6(address) => Some((*address).into()),
        _ => None,
    }
}

/// Parses an IPv4 or IPv6 address from its bytes.
pub(crate) fn ip_of(bytes: &[u8]) -> Option<IpAddr> {
    let v4 = || <[u8; 4]>::try_from(bytes).map(IpAddr::from).ok();
    <[u8; 16]>::try_from(bytes).map(IpAddr::from).ok().or_else(v4)
}

/// Returns the index of the route's output device.
pub(crate) fn output_device(route: &RouteMessage) -> Option<u32> {
    route.attributes.iter().find_map(|attribute| match attribute {
        RouteAttribute::Oif(index) => Some(*index),
        _ => None,
    })
}

/// Returns the route's preferred source address, if it has one.
pub(crate) fn source(route: &RouteMessage) -> Option<IpAddr> {
    route.attributes.iter().find_map(|attribute| match attribute {
        RouteAttribute::PrefSource(address) => ip(address),
        _ => None,
    })
}

fn describe(route: &RouteMessage) -> String {
    let destination = destination(route).map_or_else(|| "anywhere".to_owned(), |address| address.to_string());
    format!("{destination}/{}", route.header.destination_prefix_length)
}

/// Returns the address and MAC of a neighbor or forwarding entry.
pub(crate) fn address_and_mac(message: &NeighbourMessage) -> Option<(IpAddr, [u8; 6])> {
    let address = message.attributes.iter().find_map(|attribute| match attribute {
        NeighbourAttribute::Destination(NeighbourAddress::Inet(address)) => Some((*address).into()),
        NeighbourAttribute::Destination(NeighbourAddress::Inet6(address)) => Some((*address).into()),
        NeighbourAttribute::Destination(NeighbourAddress::Other(bytes)) => ip_of(bytes),
        _ => None,
    })?;
    let mac = message.attributes.iter().find_map(|attribute| match attribute {
        NeighbourAttribute::LinkLayerAddress(mac) => mac.as_slice().try_into().ok(),
        _ => None,
    })?;
    Some((address, mac))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn concurrent_dumps_all_succeed() {
        let netlink = Netlink::open().unwrap();
        let requests = (0..50)
            .map(|_| async { netlink.devices().await.and(netlink.device_with(Ipv4Addr::LOCALHOST.into()).await) });
        for result in futures::future::join_all(requests).await {
            assert_eq!(result.unwrap().map(|device| device.name).as_deref(), Some("lo"));
        }
    }
}
