//! The address and name at which clients reach whichever master is available (`--api-address`, `--api-host`).
//!
//! They are one record in the store, which a master's flags change when it starts, and which every master follows. The
//! record names its cluster, so that a copy restored on another machine does not take the original's address. Each master
//! also keeps a file with the last values, which carries them through a recovery or a restore in place.

pub(super) mod holder;
mod owners;

use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use tokio::time::{Instant, sleep};
use xebec_apiserver::blocking::run_blocking;
use xebec_kv::{Compare, Op, Txn};
use xebec_proto::causes::chain;
use xebec_proto::endpoint::Endpoint;
use xebec_proto::log_retry;
use xebec_proto::retries::FailureStreak;
use xebec_store::{Store, StoreError};

use self::holder::AddressHolder;
use super::config::StartOptions;
use super::error::ServerError;
use super::master_file::{MasterFile, Phase};
use crate::pki::directory::SharedNames;
use crate::pki::{OwnCertificates, files};

/// No API serves this key: the right to write it would yield certificates for any name.
const RECORD_KEY: &str = "/network/api";
const FILE: &str = "api.json";
const POLL_INTERVAL: Duration = Duration::from_millis(500);
const STORE_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct SharedAddress {
    cluster_id: String,
    pub(super) address: Option<IpAddr>,
    host: Option<String>,
}

impl SharedAddress {
    /// Returns the values that apply until the store can be read.
    pub(super) fn at_start(data_dir: &Path, file: &MasterFile, options: &StartOptions) -> Self {
        let saved = files::read(&data_dir.join(FILE)).ok().and_then(|text| serde_json::from_str::<Self>(&text).ok());
        let saved =
            saved.filter(|saved| saved.cluster_id == file.cluster_id || file.supersedes.contains(&saved.cluster_id));
        let saved = Self { cluster_id: file.cluster_id.clone(), ..saved.unwrap_or_default() };
        // Only a first master has checked by now that a new address is free.
        let is_unchecked = file.phase != Phase::Founding && options.api_address.flatten().is_some();
        let flagged = saved.clone().with_flags(options);
        if is_unchecked { Self { address: saved.address, ..flagged } } else { flagged }
    }

    pub(super) fn with_flags(self, options: &StartOptions) -> Self {
        let address = options.api_address.unwrap_or(self.address);
        Self { address, host: options.api_host.clone().unwrap_or(self.host), ..self }
    }

    /// Returns the name before the address. `port` is the API's.
    pub(super) fn endpoints(&self, port: u16) -> Vec<Endpoint> {
        let with_port = |host: &String| format!("{host}:{port}").parse().or_else(|_| host.parse()).ok();
        let address = self.address.map(|address| Endpoint::new(address.to_string(), port));
        self.host.as_ref().and_then(with_port).into_iter().chain(address).collect()
    }

    pub(super) fn names(&self, port: u16) -> SharedNames {
        let endpoints = self.endpoints(port);
        let names = endpoints.iter().map(|endpoint| endpoint.host().to_owned()).collect();
        SharedNames { names, url: endpoints.first().map(Endpoint::url) }
    }

    fn to_json(&self) -> Vec<u8> {
        serde_json::to_vec(self).expect("strings and addresses serialize to JSON")
    }
}

/// Returns the virtual address of this cluster, or of the one that it is a copy of.
pub(super) fn stored_address(store: &Store) -> Option<IpAddr> {
    serde_json::from_slice::<SharedAddress>(&store.state().get(RECORD_KEY.as_bytes())?.value).ok()?.address
}

/// Writes this master's flags to the record, and then follows it.
pub(super) struct SharedAddressSync {
    store: Store,
    holder: AddressHolder,
    certificates: Arc<OwnCertificates>,
    path: PathBuf,
    port: u16,
    /// Present until the flags are in the record.
    flags: Option<StartOptions>,
    pub(super) current: watch::Sender<SharedAddress>,
    is_saved: bool,
    failures: FailureStreak,
}

impl SharedAddressSync {
    pub(super) fn new(
        holder: &AddressHolder,
        certificates: &Arc<OwnCertificates>,
        data_dir: &Path,
        file: &MasterFile,
        options: &StartOptions,
    ) -> Self {
        Self {
            store: holder.store.clone(),
            holder: holder.clone(),
            certificates: certificates.clone(),
            path: data_dir.join(FILE),
            port: file.listen.port(),
            flags: Some(options.clone()),
            current: watch::Sender::new(SharedAddress::at_start(data_dir, file, options)),
            is_saved: false,
            failures: FailureStreak::default(),
        }
    }

    pub(super) async fn run(mut self) {
        loop {
            self.sync().await;
            sleep(POLL_INTERVAL).await;
        }
    }

    pub(super) async fn sync(&mut self) {
        if !self.store.is_in_contact_with_leader() {
            return;
        }
        let published = self.publish().await.map_err(|source| ServerError::Store { operation: "be updated", source });
        match published.and_then(|()| self.follow()) {
            Ok(()) => self.failures.reset(),
            Err(error) => log_retry!(self.failures, error = chain(&error), "cannot apply --api-address and --api-host"),
        }
    }

    /// Returns this cluster's record, and the revision of its key.
    fn read(&self) -> (Option<SharedAddress>, u64) {
        let Some(found) = self.store.state().get(RECORD_KEY.as_bytes()) else { return (None, 0) };
        let record = serde_json::from_slice::<SharedAddress>(&found.value).ok();
        (record.filter(|record| record.cluster_id == self.current.borrow().cluster_id), found.mod_revision)
    }

    /// A flag must not take an address from its owner, or replace the cluster's with one that is left over from before
    /// a move.
    async fn drop_unusable_address(&mut self) -> Result<(), StoreError> {
        let Some(address) = self.flags.as_ref().and_then(|flags| flags.api_address?) else { return Ok(()) };
        if self.is_in_force(address).await? {
            return Ok(());
        }
        let Err(cause) = self.holder.check_new(address).await else { return Ok(()) };
        // Another master may have set the same address meanwhile.
        if !self.is_in_force(address).await?
            && let Some(flags) = &mut self.flags
        {
            flags.api_address = None;
            let message = format!("master {} ignores its --api-address {address}: {cause}", self.holder.name);
            self.holder.warnings.about_masters("APIAddressFailed", &message);
        }
        Ok(())
    }

    async fn is_in_force(&self, address: IpAddr) -> Result<bool, StoreError> {
        self.store.read_barrier(Instant::now() + STORE_TIMEOUT).await?;
        Ok(self.read().0.map_or(self.current.borrow().address, |record| record.address) == Some(address))
    }

    async fn publish(&mut self) -> Result<(), StoreError> {
        self.drop_unusable_address().await?;
        let deadline = Instant::now() + STORE_TIMEOUT;
        while let Some(flags) = &self.flags {
            self.store.read_barrier(deadline).await?;
            let (record, revision) = self.read();
            let wanted = record.clone().unwrap_or_else(|| self.current.borrow().clone()).with_flags(flags);
            // After a recovery, `none` needs a record too, or the masters' files would bring the old value back.
            let needs_record = record.is_none() && (flags.api_address.is_some() || flags.api_host.is_some());
            let known = record.unwrap_or_default();
            if !needs_record && (&known.address, &known.host) == (&wanted.address, &wanted.host) {
                self.flags = None;
                break;
            }
            let [old, new] = [&known, &wanted].map(|record| record.names(self.port).names.join(", "));
            if !old.is_empty() {
                tracing::warn!(
                    old,
                    new,
                    "changing the cluster's --api-address or --api-host; give no master the old value"
                );
            }
            let put = Op::Put { key: RECORD_KEY.into(), value: wanted.to_json().into(), lease: 0 };
            let txn = Txn {
                compares: vec![Compare::unchanged(RECORD_KEY, revision)],
                success: vec![put],
                failure: Vec::new(),
            };
            self.store.txn(txn, deadline).await?;
        }
        Ok(())
    }

    fn follow(&mut self) -> Result<(), ServerError> {
        let (Some(record), _) = self.read() else { return Ok(()) };
        if record != *self.current.borrow() {
            run_blocking(true, || self.certificates.set_shared_names(record.names(self.port), Timestamp::now()))?;
            self.current.send_replace(record.clone());
            self.is_saved = false;
        }
        if !self.is_saved {
            run_blocking(true, || files::write(&self.path, &record.to_json()))?;
            self.is_saved = true;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clients_get_the_host_if_there_is_one_and_else_the_address() {
        let url = |host: Option<&str>| {
            let shared = SharedAddress {
                address: "fd00::9".parse().ok(),
                host: host.map(str::to_owned),
                ..SharedAddress::default()
            };
            shared.names(7443).url.unwrap()
        };
        assert_eq!(url(None), "https://[fd00::9]:7443");
        assert_eq!(url(Some("api.example")), "https://api.example:7443");
        assert_eq!(url(Some("api.example:443")), "https://api.example:443");
    }
}
