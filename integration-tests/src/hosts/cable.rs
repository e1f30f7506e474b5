//! A host's virtual network cable. It is unplugged at the bridge, which looks like a dead switch to the host.

use anyhow::Result;

use super::{ClusterPlan, Host};
use crate::command::run_line;

/// One host's connection to the bridge.
#[derive(Clone, Debug)]
pub struct Cable {
    bridge: String,
    port: String,
}

impl Cable {
    pub fn of(plan: &ClusterPlan, host: &Host) -> Cable {
        Cable { bridge: plan.bridge_namespace(), port: host.name.clone() }
    }

    /// Disconnects the host, so that it can neither send nor receive packets.
    pub fn unplug(&self) -> Result<()> {
        run_line(&format!("ip -n {} link set {} nomaster", self.bridge, self.port)).map(drop)
    }

    /// Reconnects the host.
    pub fn plug(&self) -> Result<()> {
        run_line(&format!("ip -n {} link set {} master br0", self.bridge, self.port)).map(drop)
    }
}
