//! An address that moves between machines of one link, such as that of the masters' API.
//!
//! It is announced like a load balancer address, but assigned to the device, because a master has no Service rules. Its
//! lifetime is short, so the kernel removes it if the holder is killed or hangs.

use std::io;
use std::net::IpAddr;
use std::time::Duration;

use netlink_packet_route::address::{
    AddressAttribute, AddressFlags, AddressHeaderFlags, AddressMessage, AddressScope, CacheInfo,
};

use crate::links::announce::announce_once;
use crate::links::probe;
use crate::netlink::{Device, Netlink, failed, host_prefix_len, local_address};
use crate::{NetworkError, neighbours};

const LIFETIME_SECONDS: u32 = 3;
/// This many renewals are all announced, which outlasts the previous holder's answers. Later, one in this many is.
const ANNOUNCED_RENEWALS: u64 = 20;

/// Why this machine cannot hold a virtual address.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum VirtualAddressError {
    #[error("it is in none of this machine's networks; choose a free address in the masters' subnet")]
    NotOnLink,
    #[error("it is already an address of this machine; choose a free address in the masters' subnet")]
    Assigned,
    #[error("it cannot be announced, which needs the capability CAP_NET_RAW")]
    Announce(#[source] io::Error),
    #[error("it cannot be assigned, which needs the capability CAP_NET_ADMIN")]
    Network(#[from] NetworkError),
    #[error("it is the network or broadcast address; choose a free address in the masters' subnet")]
    Reserved,
}

/// A virtual address and the device of its network.
pub struct VirtualAddress {
    netlink: Netlink,
    device: Device,
    address: IpAddr,
    renewals: u64,
}

impl VirtualAddress {
    /// How often the holder must call [`VirtualAddress::hold`].
    pub const RENEWAL_INTERVAL: Duration = Duration::from_millis(500);

    /// Finds the device, without changing anything.
    pub async fn locate(address: IpAddr) -> Result<VirtualAddress, VirtualAddressError> {
        let netlink = Netlink::open()?;
        // An address of the administrator's would get the short lifetime, and be lost.
        let is_foreign = |found: &AddressMessage| local_address(found) == Some(address) && !is_virtual(found);
        if netlink.addresses().await?.iter().any(is_foreign) {
            return Err(VirtualAddressError::Assigned);
        }
        let networks = netlink.networks().await?;
        let on_link = networks.iter().filter(|(_, network)| network.contains(address) && network.ip() != address);
        let (index, network) =
            on_link.max_by_key(|(_, network)| network.prefix()).ok_or(VirtualAddressError::NotOnLink)?;
        let is_reserved = address == network.network() || (address.is_ipv4() && address == network.broadcast());
        if is_reserved && network.prefix() + 1 < host_prefix_len(address) {
            return Err(VirtualAddressError::Reserved);
        }
        let device = netlink.device_at(*index).await?.ok_or(VirtualAddressError::NotOnLink)?;
        Ok(VirtualAddress { netlink, device, address, renewals: 0 })
    }

    /// Returns the hardware address of another machine that answers for the address, which takes a second if none does.
    /// While this machine holds an IPv6 address, no other is found. Fails without the rights that holding needs.
    pub async fn other_holder(&self) -> Result<Option<String>, VirtualAddressError> {
        probe::icmp_socket(self.address).map_err(VirtualAddressError::Announce)?;
        let is_held = self.netlink.networks().await?.iter().any(|(_, network)| network.ip() == self.address);
        let answer = match self.address {
            IpAddr::V4(address) if is_held => {
                probe::arp(&self.device, address).await.map_err(VirtualAddressError::Announce)?
            }
            address => neighbours::ask(&self.netlink, self.device.index, [address].into()).await?,
        };
        let Some(mac) = answer else { return Ok(None) };
        let is_own = self.netlink.devices().await?.iter().any(|device| device.mac() == Some(&mac));
        Ok((!is_own).then(|| mac.map(|byte| format!("{byte:02x}")).join(":")))
    }

    /// Assigns the address or extends its lifetime, and announces it.
    pub async fn hold(&mut self) -> Result<(), VirtualAddressError> {
        let address = self.address;
        let mut request =
            self.netlink.handle().address().add(self.device.index, address, host_prefix_len(address)).replace();
        // It must not become the source of the machine's own connections. For IPv4 the scope ensures that, and for IPv6
        // the preferred lifetime of zero.
        let mut lifetime = CacheInfo::default();
        lifetime.ifa_valid = LIFETIME_SECONDS;
        let message = request.message_mut();
        message.header.scope = AddressScope::Link;
        message.attributes.retain(|attribute| !matches!(attribute, AddressAttribute::Broadcast(_)));
        message.attributes.push(AddressAttribute::CacheInfo(lifetime));
        message.attributes.push(AddressAttribute::Flags(AddressFlags::Nodad | AddressFlags::Noprefixroute));
        request.execute().await.map_err(failed(format!("set address {address}")))?;
        self.renewals += 1;
        if self.renewals < ANNOUNCED_RENEWALS || self.renewals.is_multiple_of(ANNOUNCED_RENEWALS) {
            announce_once(&self.device, address).map_err(VirtualAddressError::Announce)?;
        }
        Ok(())
    }

    /// Removes the address before its lifetime ends.
    pub async fn release(self) -> Result<(), NetworkError> {
        self.netlink.delete_address(&self.device.name, self.address).await
    }
}

fn is_virtual(address: &AddressMessage) -> bool {
    let flags = address.header.flags;
    let is_single = local_address(address).map(host_prefix_len) == Some(address.header.prefix_len);
    is_single && flags.contains(AddressHeaderFlags::Deprecated) && !flags.contains(AddressHeaderFlags::Permanent)
}
