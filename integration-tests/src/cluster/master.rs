//! A master of a test cluster: `xebec server` on its own host.

use std::net::{IpAddr, SocketAddr};
use std::ops::{Deref, DerefMut};
use std::path::Path;

use anyhow::Result;

use super::Daemon;
use crate::hosts::ClusterPlan;

pub(super) const API_PORT: u16 = 6443;

/// A master and its host.
pub struct Master(Daemon);

impl Master {
    /// Creates the `index`-th master without starting it.
    pub fn new(plan: &ClusterPlan, index: u8) -> Master {
        Master(Daemon::new(plan, plan.master(index)))
    }

    /// Returns the `https://address:port` URL that joining nodes use.
    pub fn api(&self) -> String {
        format!("https://{}", self.api_address())
    }

    pub fn api_address(&self) -> SocketAddr {
        SocketAddr::new(self.host.address, API_PORT)
    }

    /// Starts the master. It joins the server `join_url` with `token` if both are given, and initializes a new cluster
    /// otherwise.
    pub fn start(&mut self, binary: &Path, join_url: Option<String>, token: Option<&str>) -> Result<()> {
        let mut flags = vec![
            ("--name", self.host.name.clone()),
            ("--data-dir", self.directory().display().to_string()),
            ("--advertise-address", self.host.address.to_string()),
        ];
        if let Some([pods, services]) = self.cidrs() {
            flags.extend([("--cluster-cidr", pods.to_owned()), ("--service-cidr", services.to_owned())]);
        }
        let rest = match (join_url, token) {
            (Some(server), Some(token)) => vec!["--server".to_owned(), server, "--token".to_owned(), token.to_owned()],
            _ => vec!["--cluster-init".to_owned()],
        };
        self.start_as(binary, "server", &flags, rest)
    }

    /// Returns the pod and Service CIDRs, if they differ from the defaults.
    fn cidrs(&self) -> Option<[&'static str; 2]> {
        match (self.host.address, self.host.address_v6) {
            (IpAddr::V6(_), _) => Some(["fd00:42::/56", "fd00:43::/112"]),
            (IpAddr::V4(_), Some(_)) => Some(["10.42.0.0/16,fd00:42::/56", "10.43.0.0/16,fd00:43::/112"]),
            (IpAddr::V4(_), None) => None,
        }
    }
}

impl Deref for Master {
    type Target = Daemon;

    fn deref(&self) -> &Daemon {
        &self.0
    }
}

impl DerefMut for Master {
    fn deref_mut(&mut self) -> &mut Daemon {
        &mut self.0
    }
}
