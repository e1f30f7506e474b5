//! Deprecated aliases that keep renamed and moved exports working.

use std::net::IpAddr;
use std::path::PathBuf;

use crate::cni::CniConfig;
use crate::dns::Resolvers;
use crate::{LocalAddresses, NetworkScope};

impl LocalAddresses {
    #[deprecated(note = "use `contains`")]
    pub fn has(&self, address: IpAddr) -> bool {
        self.contains(address)
    }
}

impl CniConfig {
    #[deprecated(note = "use `managed_parts`")]
    pub fn beside(config: Option<&CniConfig>) -> NetworkScope {
        Self::managed_parts(config)
    }
}

impl Resolvers {
    #[deprecated(note = "use `from_resolv_conf`")]
    pub fn of_node(configured: Option<PathBuf>) -> Resolvers {
        Self::from_resolv_conf(configured)
    }
}
