//! Propagates a ServiceAccount signing key rotation from the masters to the pod workers, and their progress back.
//!
//! The masters announce the new key (`renewal`). Each worker renews its pod's tokens and confirms that key. Once all
//! have done so, the node reports it to the masters, which may then reject the old key.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use k8s_openapi::api::core::v1::PodSpec;
use tokio::sync::watch;
use xebec_node_plan::desired::tokens::Tokens;

/// The node's rotation state. Clones share it.
#[derive(Clone, Default)]
pub(crate) struct TokenRotation {
    /// The id of the new key; empty outside a rotation.
    required: watch::Sender<String>,
    renewed: watch::Sender<bool>,
    workers: Arc<Mutex<Workers>>,
}

#[derive(Default)]
struct Workers {
    next_id: u64,
    /// The key that each worker has confirmed.
    confirmed: BTreeMap<u64, String>,
}

impl TokenRotation {
    /// Requires tokens to be signed by this key from now on. An empty ID allows any key.
    pub(crate) fn require(&self, id: &str) {
        self.required.send_if_modified(|required| std::mem::replace(required, id.to_owned()) != id);
        self.update(|_| ());
    }

    /// Watches whether a key is required and all pods have tokens signed by it.
    pub(crate) fn renewed(&self) -> watch::Receiver<bool> {
        self.renewed.subscribe()
    }

    fn update<T>(&self, change: impl FnOnce(&mut Workers) -> T) -> T {
        let mut workers = self.workers.lock().unwrap_or_else(PoisonError::into_inner);
        let result = change(&mut workers);
        let required = self.required.borrow().clone();
        let is_renewed = !required.is_empty() && workers.confirmed.values().all(|key| *key == required);
        self.renewed.send_if_modified(|renewed| std::mem::replace(renewed, is_renewed) != is_renewed);
        result
    }
}

/// One worker's handle on the rotation. The node waits for the worker's confirmation until this is dropped.
pub struct TokenKeyWatch {
    rotation: TokenRotation,
    required: watch::Receiver<String>,
    id: u64,
}

impl TokenKeyWatch {
    /// Creates the handle for a pod that has no tokens yet.
    pub(crate) fn new(rotation: TokenRotation) -> Self {
        let required = rotation.required.subscribe();
        let key = required.borrow().clone();
        let id = rotation.update(|workers| {
            workers.next_id += 1;
            workers.confirmed.insert(workers.next_id, key);
            workers.next_id
        });
        Self { rotation, required, id }
    }

    /// Waits until another key is required.
    pub async fn changed(&mut self) {
        self.required.changed().await.expect("`rotation` holds the sender");
    }

    /// Marks the pod's tokens as due if another key is required, and reports their progress. `spec` is `None` while the
    /// pod needs no tokens.
    pub fn sync(&mut self, tokens: &mut Tokens, spec: Option<&PodSpec>) {
        let required = self.required.borrow_and_update().clone();
        tokens.require_signer(&required);
        let confirmed = if spec.is_none_or(|spec| tokens.are_renewed(spec)) { required } else { String::new() };
        self.rotation.update(|workers| workers.confirmed.insert(self.id, confirmed));
    }
}

impl Drop for TokenKeyWatch {
    fn drop(&mut self) {
        self.rotation.update(|workers| workers.confirmed.remove(&self.id));
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use serde_json::json;
    use xebec_node_plan::desired::tokens::TokenKey;
    use xebec_node_plan::unix_millis::UnixMillis;

    use super::*;
    use crate::Uplink;

    /// A token with the header `{"kid":"new"}`.
    const TOKEN_WITH_NEW_KEY: &str = "eyJraWQiOiJuZXcifQ.e30.c2ln";

    #[test]
    fn rotation_completes_when_every_pod_has_renewed_or_is_deleted() {
        let volume = json!({"name": "v", "projected": {"sources": [{"serviceAccountToken": {"path": "t"}}]}});
        let spec: PodSpec = serde_json::from_value(json!({"containers": [], "volumes": [volume]})).unwrap();
        let (uplink, mut tokens) = (Uplink::new(), Tokens::default());
        let (mut pod, deleted_pod) = (uplink.watch_token_key(), uplink.watch_token_key());
        let renewed = uplink.token_rotation.renewed();
        uplink.token_rotation.require("new");
        pod.sync(&mut tokens, Some(&spec));
        drop(deleted_pod);
        assert!(!*renewed.borrow());
        tokens.put(TokenKey::new("", None), TOKEN_WITH_NEW_KEY.into(), Duration::from_secs(3600), UnixMillis(0));
        pod.sync(&mut tokens, Some(&spec));
        assert!(*renewed.borrow());
        for next in ["", "newer"] {
            uplink.token_rotation.require(next);
            assert!(!*renewed.borrow(), "{next}");
        }
    }
}
