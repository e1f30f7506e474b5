//! Refuses a start that would harm a running cluster, before anything is written.

use std::net::IpAddr;

use super::identity::listen_addresses;
use super::{existing_cluster, membership_check, saved_settings};
use crate::cluster::peers::MasterClient;
use crate::pki::{Pki, tls};
use crate::server::config::{ServerConfig, StartOptions};
use crate::server::master_file::{MasterFile, Phase};
use crate::server::shared_address::{SharedAddress, holder};

/// Why a master must not start.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum PreflightError {
    #[error("--api-address {address} cannot be used: {cause}")]
    ApiAddress { address: IpAddr, cause: String },
    /// Two copies of a member could vote twice.
    #[error(
        "master {name} already runs at {address}, and this data directory is a copy of its own; to add a master, empty the \
         directory and join with a token"
    )]
    Copy { name: String, address: String },
    #[error(
        "a cluster already runs at {url}; to join it, remove this master's old membership there (`xebec cluster \
         remove-member`), and replace --cluster-init with --server and a server token. To create a second cluster, add \
         --force-cluster-init"
    )]
    ClusterExists { url: String },
}

/// Checks the settings against this machine and its network. Files that cannot be read are left for the start to report.
pub async fn preflight(config: &ServerConfig, options: &StartOptions) -> Result<(), PreflightError> {
    let Ok(saved) = MasterFile::load(&config.data_dir) else { return Ok(()) };
    let mut listen = listen_addresses(config)[0];
    let mut known_address = None;
    if let Some(saved) = &saved {
        let file = saved_settings::with_addresses(saved, config, options);
        check_not_a_copy(config, saved, &file).await?;
        listen = file.listen;
        known_address = SharedAddress::at_start(&config.data_dir, saved, &StartOptions::default()).address;
    }
    // An address that was valid once must not keep the cluster from starting; the leader warns about it.
    if let Some(address) = options.api_address.flatten().filter(|address| Some(*address) != known_address) {
        let masters = membership_check::known_others(&config.data_dir, "").unwrap_or_default();
        holder::locate(address, listen, &masters)
            .await
            .map_err(|cause| PreflightError::ApiAddress { address, cause })?;
    }
    if saved.is_some() || !config.cluster_init || config.join.is_some() {
        return Ok(());
    }
    if !options.force_cluster_init
        && let Some(url) = existing_cluster::find(config, options).await
    {
        return Err(PreflightError::ClusterExists { url });
    }
    let Some(address) = options.api_address.flatten() else { return Ok(()) };
    holder::check_unanswered(address, listen).await.map_err(|cause| PreflightError::ApiAddress { address, cause })
}

async fn check_not_a_copy(config: &ServerConfig, saved: &MasterFile, file: &MasterFile) -> Result<(), PreflightError> {
    let address = saved.api_address();
    if saved.phase != Phase::Member
        || (address == file.api_address() && saved_settings::is_local(&saved.advertise_address).await)
    {
        return Ok(());
    }
    let Some(tls) = Pki::load(&config.data_dir).ok().and_then(|pki| tls::api_client(&pki).ok()) else { return Ok(()) };
    let responses = MasterClient::new(tls).query_statuses(std::slice::from_ref(&address)).await;
    if responses.iter().any(|response| response.cluster_id == saved.cluster_id && response.answered_by == saved.name) {
        return Err(PreflightError::Copy { name: saved.name.clone(), address });
    }
    Ok(())
}
