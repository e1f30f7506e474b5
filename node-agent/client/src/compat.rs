//! Deprecated aliases that keep renamed and moved exports working.

use k8s_openapi::api::core::v1::Pod;
use tokio::sync::watch::Receiver;
use xebec_model::networking::family::Family;

use crate::{Cluster, RequestedUsage, Uplink};

impl Cluster {
    #[deprecated(note = "use `primary_family`")]
    pub fn first_family(&self) -> Family {
        self.primary_family()
    }
}

impl Uplink {
    #[deprecated(note = "use `removed_drivers`")]
    pub fn gone_drivers(&self, names: Vec<String>) {
        self.removed_drivers(names)
    }

    #[deprecated(note = "use `remove_static_pod`")]
    pub fn hide_pod(&self, uid: &str) {
        self.remove_static_pod(uid)
    }

    #[deprecated(note = "use `is_volume_acknowledged`")]
    pub fn is_noted(&self, volume: &str) -> bool {
        self.is_volume_acknowledged(volume)
    }

    #[deprecated(note = "use `volume_acknowledged`")]
    pub async fn noted(&self, volume: &str) {
        self.volume_acknowledged(volume).await
    }

    #[deprecated(note = "use `add_static_pod`")]
    pub fn show_pod(&self, pod: &Pod) {
        self.add_static_pod(pod)
    }

    #[deprecated(note = "use `volume_expanded`")]
    pub fn volume_grown(&self, name: &str, bytes: i64) {
        self.volume_expanded(name, bytes)
    }

    #[deprecated(note = "use `requested_usage`")]
    pub fn wanted_usage(&self) -> Receiver<RequestedUsage> {
        self.requested_usage()
    }
}
