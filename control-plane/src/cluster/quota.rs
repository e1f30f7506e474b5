//! The store quota: a bound on the size of the cluster's state, all of which every master holds in memory.
//!
//! Each master checks the API's writes against its own copy of the state, before it proposes them. At the quota, new
//! objects and large growth are refused. Deletes and writes that add nothing always pass. Events and small updates pass
//! within a bounded headroom, because cleaning up needs them: scaling a leaking operator down, the status of pods,
//! releasing volumes. Writes of membership, join tokens and certificates bypass the quota.

use std::str::FromStr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use tokio::time::Instant;
use xebec_apiserver::backend::Backend;
use xebec_apiserver::cache::{Cache, keys};
use xebec_apiserver::registry::Stamp;
use xebec_kinds::kinds::CONFIG_MAP;
use xebec_kv::{Op, State, Txn, TxnOutcome};
use xebec_model::Quantity;
use xebec_model::settings::security_settings::{self, Protection};
use xebec_proto::v1::StoreUsage;
use xebec_store::StoreError;

/// Upper bound of the default quota, equal to etcd's default.
const MAX_DEFAULT_QUOTA: u64 = 2 << 30;
const MIN_DEFAULT_QUOTA: u64 = 256 << 20;
/// A stored byte takes up to 2.3 bytes of memory, so a full store leaves about 40 % of the machine's memory for
/// everything else.
const MEMORY_PER_QUOTA_BYTE: u64 = 4;
/// The objects of a new cluster already use part of this.
const MIN_QUOTA: u64 = 1 << 20;
const WARNING_PERCENT: u64 = 80;
/// Maximum number of bytes that an update may add and still count as small.
const MAX_SMALL_UPDATE_BYTES: u64 = 8 << 10;
/// The headroom above the quota is a tenth of the quota, but at least this many bytes.
const MIN_HEADROOM: u64 = 8 << 20;

/// The value of `--store-quota`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum QuotaSetting {
    /// Derived from the machine's memory size. A cluster that was created without a quota only gets warnings, since it
    /// may already exceed it.
    #[default]
    Automatic,
    /// Maximum total size of live keys and values.
    Bytes(u64),
    Off,
}

#[derive(Debug, thiserror::Error)]
#[error("expected a size of at least 1Mi, or `off`")]
pub struct QuotaSettingError;

impl FromStr for QuotaSetting {
    type Err = QuotaSettingError;

    fn from_str(text: &str) -> Result<Self, QuotaSettingError> {
        if text == "off" {
            return Ok(Self::Off);
        }
        let bytes = Quantity::parse(text).ok().and_then(|size| u64::try_from(size.value()).ok());
        bytes.filter(|bytes| *bytes >= MIN_QUOTA).map(Self::Bytes).ok_or(QuotaSettingError)
    }
}

/// A store backend that enforces the quota on writes.
pub struct StoreQuota {
    store: Arc<dyn Backend>,
    cache: Arc<Cache>,
    setting: QuotaSetting,
    quota: Option<u64>,
    /// The store's size when it was first found full, or 0. The headroom is counted from here, even if the quota was
    /// set below the store's size.
    full_at: AtomicU64,
}

/// How much a transaction grows the state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Growth {
    None,
    /// Events, and small updates of existing objects.
    Small,
    /// New objects, and large updates.
    Large,
}

impl StoreQuota {
    /// Reads the machine's memory size if the setting needs it.
    pub fn new(store: Arc<dyn Backend>, cache: Arc<Cache>, setting: QuotaSetting) -> Self {
        let quota = match setting {
            QuotaSetting::Automatic => {
                Some(default_quota(&std::fs::read_to_string("/proc/meminfo").unwrap_or_default()))
            }
            QuotaSetting::Bytes(bytes) => Some(bytes),
            QuotaSetting::Off => None,
        };
        Self { store, cache, setting, quota, full_at: AtomicU64::new(0) }
    }

    /// Returns the store's usage. The warning text does not change with every write, so that repeated events are
    /// aggregated.
    pub fn usage(&self) -> StoreUsage {
        let (used_bytes, enforced) = (self.store.state().live_bytes(), self.is_enforced());
        let warning = self.quota.and_then(|quota| warning(used_bytes, quota, enforced)).unwrap_or_default();
        StoreUsage { used_bytes, quota_bytes: self.quota.unwrap_or_default(), enforced, warning }
    }

    fn is_enforced(&self) -> bool {
        if self.setting != QuotaSetting::Automatic {
            return self.quota.is_some();
        }
        let settings = self.cache.get(&CONFIG_MAP, Some(security_settings::NAMESPACE), security_settings::NAME);
        Protection::StoreQuota.is_enforced(settings.map(|settings| settings.to_value()).as_ref())
    }

    fn check(&self, txn: &Txn) -> Result<(), StoreError> {
        let state = self.store.state();
        let used = state.live_bytes();
        let Some(quota) = self.quota.filter(|quota| used >= *quota && self.is_enforced()) else {
            self.full_at.store(0, Ordering::Relaxed);
            return Ok(());
        };
        let first = self.full_at.compare_exchange(0, used, Ordering::Relaxed, Ordering::Relaxed);
        let ceiling = first.err().unwrap_or(used).saturating_add((quota / 10).max(MIN_HEADROOM));
        match growth(&state, txn) {
            Growth::None => Ok(()),
            Growth::Small if used < ceiling => Ok(()),
            Growth::Small | Growth::Large => Err(StoreError::QuotaExceeded { quota }),
        }
    }
}

#[async_trait]
impl Backend for StoreQuota {
    async fn txn(&self, txn: Txn, deadline: Instant) -> Result<TxnOutcome, StoreError> {
        self.check(&txn)?;
        self.store.txn(txn, deadline).await
    }

    async fn txn_freeing(&self, txn: Txn, deadline: Instant) -> Result<TxnOutcome, StoreError> {
        self.store.txn_freeing(txn, deadline).await
    }

    async fn shared_lease(&self, ttl: Duration, deadline: Instant) -> Result<u64, StoreError> {
        self.store.shared_lease(ttl, deadline).await
    }

    async fn read_barrier(&self, deadline: Instant) -> Result<u64, StoreError> {
        self.store.read_barrier(deadline).await
    }

    fn state(&self) -> Arc<State> {
        self.store.state()
    }
}

/// Computes the default quota from the contents of `/proc/meminfo`.
fn default_quota(meminfo: &str) -> u64 {
    let total = meminfo.lines().find_map(|line| line.strip_prefix("MemTotal:")?.split_whitespace().next());
    let bytes = total.and_then(|kibibytes| kibibytes.parse::<u64>().ok()).map(|total| total.saturating_mul(1024));
    bytes.map_or(MAX_DEFAULT_QUOTA, |bytes| (bytes / MEMORY_PER_QUOTA_BYTE).clamp(MIN_DEFAULT_QUOTA, MAX_DEFAULT_QUOTA))
}

fn growth(state: &State, txn: &Txn) -> Growth {
    let (mut added, mut replaced, mut has_event) = (0, 0, false);
    for op in &txn.success {
        let Op::Put { key, value, .. } = op else { continue };
        match (state.get(key), keys::parse(key)) {
            _ if key == Stamp::KEY => continue,
            (Some(old), _) => replaced += old.value.len() as u64,
            (None, Some(object)) if object.group.is_empty() && object.plural == "events" => has_event = true,
            (None, Some(_)) => return Growth::Large,
            (None, None) => {}
        }
        added += value.len() as u64;
    }
    match added.saturating_sub(replaced) {
        0 => Growth::None,
        bytes if bytes <= MAX_SMALL_UPDATE_BYTES || has_event => Growth::Small,
        _ => Growth::Large,
    }
}

fn warning(used: u64, quota: u64, is_enforced: bool) -> Option<String> {
    let size = quota >> 20;
    let state = match used {
        used if used >= quota => format!("the store has reached its quota of {size} MiB"),
        used if used >= quota / 100 * WARNING_PERCENT => {
            format!("the store uses more than {WARNING_PERCENT} % of its quota of {size} MiB")
        }
        _ => return None,
    };
    let consequence = match (is_enforced, used >= quota) {
        (true, true) => "new objects are refused".to_owned(),
        (true, false) => "new objects will be refused when it is full".to_owned(),
        (false, _) => format!("growth beyond it is still allowed; {}", Protection::StoreQuota.hint()),
    };
    Some(format!("{state}: {consequence}. Delete objects, or raise --store-quota on all masters"))
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use xebec_apiserver::testing::{Fixture, target};

    use super::*;

    fn put(key: &str, bytes: usize) -> Txn {
        let op = Op::Put { key: key.to_owned().into(), value: vec![b' '; bytes].into(), lease: 0 };
        Txn { success: vec![op], ..Txn::default() }
    }

    async fn write(quota: &StoreQuota, key: &str, bytes: usize) -> bool {
        match quota.txn(put(key, bytes), Instant::now() + Duration::from_secs(60)).await {
            Err(StoreError::QuotaExceeded { .. }) => false,
            written => written.unwrap().succeeded,
        }
    }

    #[test]
    fn quota_parses_size_or_off_and_default_scales_with_memory() {
        let read = |text: &str| text.parse::<QuotaSetting>().ok();
        assert_eq!([read("4Gi"), read("off")], [Some(QuotaSetting::Bytes(4 << 30)), Some(QuotaSetting::Off)]);
        assert_eq!(["", "0", "2", "-1Gi", "much"].map(read), [None; 5]);
        let quota_mib =
            |mebibytes: u64| default_quota(&format!("MemTotal:   {} kB\nMemFree: 1 kB\n", mebibytes << 10)) >> 20;
        assert_eq!(
            [quota_mib(512), quota_mib(4096), quota_mib(65_536), default_quota("") >> 20],
            [256, 1024, 2048, 2048]
        );
    }

    #[tokio::test]
    async fn full_store_accepts_small_updates_only_within_headroom() {
        let fixture = Fixture::new().await;
        let quota = StoreQuota::new(fixture.store.clone(), fixture.cache.clone(), QuotaSetting::Bytes(1 << 20));
        let object = "/registry/example.org/things/a";
        assert!(write(&quota, object, 16 << 20).await, "far beyond quota and headroom, as after lowering the quota");
        assert!(!write(&quota, "/registry/example.org/things/b", 1).await);
        assert!(!write(&quota, object, 17 << 20).await);
        assert!(write(&quota, object, (16 << 20) + 100).await);
        assert!(write(&quota, "/registry/core/events/default/a", 8 << 20).await);
        assert!(!write(&quota, "/registry/core/events/default/b", 1).await, "the headroom is used up");
        assert!(!write(&quota, object, (16 << 20) + 200).await);
        assert!(write(&quota, object, 16 << 20).await, "shrinking an object is allowed");
    }

    #[tokio::test]
    async fn the_default_quota_only_warns_in_a_cluster_that_has_not_enabled_it() {
        let fixture = Fixture::new().await;
        let default_quota = StoreQuota::new(fixture.store.clone(), fixture.cache.clone(), QuotaSetting::Automatic);
        let quota = StoreQuota { quota: Some(1), ..default_quota };
        assert!(write(&quota, "/registry/example.org/things/a", 1).await);
        assert!(quota.usage().warning.contains("store-quota=enforce"), "{:?}", quota.usage());
        fixture.create(&target("namespaces", None, security_settings::NAMESPACE), json!({})).await.unwrap();
        let settings = target("configmaps", Some(security_settings::NAMESPACE), security_settings::NAME);
        fixture.create(&settings, json!({"data": {"store-quota": "enforce"}})).await.unwrap();
        assert!(!write(&quota, "/registry/example.org/things/b", 1).await);
    }
}
