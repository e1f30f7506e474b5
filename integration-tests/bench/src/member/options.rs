//! Command-line options of a store member.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::str::FromStr;

use anyhow::{Context, Result, ensure};
use clap::Args;

/// One store member that serves etcd's gRPC API.
#[derive(Args, Clone, Debug)]
pub struct MemberOptions {
    /// Data directory; created if missing
    #[arg(long)]
    pub data_dir: PathBuf,
    /// This member's id, one of those in --members
    #[arg(long)]
    pub id: u64,
    /// All members as ID=HOST:PORT, with the peer port. The first initializes the cluster, and the leader adds the rest
    #[arg(long, value_delimiter = ',', required = true)]
    pub members: Vec<MemberAddress>,
    /// Address for clients. It has no TLS, so it must not be reachable by others
    #[arg(long)]
    pub client_address: SocketAddr,
    /// Directory with ca.pem, leaf.pem and key.pem for peer TLS
    #[arg(long)]
    pub tls_dir: PathBuf,
    /// The cluster's name
    #[arg(long, default_value = "bench")]
    pub cluster_id: String,
    /// The member has run before, so reject an empty data directory
    #[arg(long)]
    pub has_history: bool,
    /// Number of server threads; 0 means one per core. One is fastest here, because no work passes between threads
    #[arg(long, default_value_t = 1)]
    pub threads: usize,
}

impl MemberOptions {
    /// Returns this member's entry in `members`.
    pub fn me(&self) -> Result<&MemberAddress> {
        let local_member = self.members.iter().find(|member| member.id == self.id);
        local_member.with_context(|| format!("--members has no member {}", self.id))
    }
}

/// A member's id and peer address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberAddress {
    /// Not 0.
    pub id: u64,
    /// `host:port`.
    pub address: String,
}

impl MemberAddress {
    /// Returns the display name.
    pub fn name(&self) -> String {
        format!("m{}", self.id)
    }

    /// Whether this member initializes the cluster.
    pub fn is_first(&self, members: &[MemberAddress]) -> bool {
        members.first() == Some(self)
    }
}

impl FromStr for MemberAddress {
    type Err = anyhow::Error;

    fn from_str(text: &str) -> Result<MemberAddress> {
        let (id, address) = text.split_once('=').with_context(|| format!("`{text}` is not ID=HOST:PORT"))?;
        let id = id.parse().with_context(|| format!("`{id}` is not a member's id"))?;
        ensure!(id != 0, "a member's id must not be 0");
        Ok(MemberAddress { id, address: address.to_owned() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_member_address_reports_the_problem() {
        let member = MemberAddress { id: 2, address: "127.0.0.1:4".to_owned() };
        assert_eq!("2=127.0.0.1:4".parse::<MemberAddress>().unwrap(), member);
        let error_of = |text: &str| text.parse::<MemberAddress>().unwrap_err().to_string();
        assert_eq!(error_of("127.0.0.1:4"), "`127.0.0.1:4` is not ID=HOST:PORT");
        assert_eq!(error_of("x=127.0.0.1:4"), "`x` is not a member's id");
        assert_eq!(error_of("0=127.0.0.1:4"), "a member's id must not be 0");
    }
}
