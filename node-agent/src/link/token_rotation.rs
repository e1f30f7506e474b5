//! Carries a rotation of the ServiceAccount key from the masters to the pods' workers, and their progress back.
//!
//! The masters name the new key (`renewal.rs`). Each worker renews the tokens of its pod and confirms that key. When all have done so the
//! masters are told, and may then refuse the old one.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use k8s_openapi::api::core::v1::PodSpec;
use tokio::sync::watch;
use xebec_node_plan::tokens::Tokens;

use super::Uplink;

/// The state of the node. A clone is another handle.
#[derive(Clone, Default)]
pub(super) struct TokenRotation {
    /// The id of the new key; empty outside a rotation.
    required: watch::Sender<String>,
    renewed: watch::Sender<bool>,
    workers: Arc<Mutex<Workers>>,
}

#[derive(Default)]
struct Workers {
    next_id: u64,
    /// The key that each has confirmed.
    confirmed: BTreeMap<u64, String>,
}

impl TokenRotation {
    /// From now on tokens are to be signed by this key. Empty: by any.
    pub(super) fn require(&self, id: &str) {
        self.required.send_if_modified(|required| std::mem::replace(required, id.to_owned()) != id);
        self.update(|_| ());
    }

    /// Whether a key is required and all pods have tokens by it.
    pub(super) fn renewed(&self) -> watch::Receiver<bool> {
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

/// One worker's part. The node waits for it until it is dropped.
pub(crate) struct TokenKeyWatch {
    rotation: TokenRotation,
    required: watch::Receiver<String>,
    id: u64,
}

impl TokenKeyWatch {
    /// For a pod that has no tokens yet.
    pub(crate) fn new(uplink: &Uplink) -> Self {
        let rotation = uplink.token_rotation.clone();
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
    pub(crate) async fn changed(&mut self) {
        self.required.changed().await.expect("`rotation` holds the sender");
    }

    /// Makes the pod's tokens due if another key is required, and reports how far they are. `spec` is `None` while the pod needs none.
    pub(crate) fn sync(&mut self, tokens: &mut Tokens, spec: Option<&PodSpec>) {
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
    use xebec_node_plan::moment::Moment;
    use xebec_node_plan::tokens::TokenKey;

    use super::*;

    /// With the header `{"kid":"new"}`.
    const BY_NEW_KEY: &str = "eyJraWQiOiJuZXcifQ.e30.c2ln";

    #[test]
    fn a_node_has_renewed_its_tokens_when_every_pod_has_or_is_gone() {
        let volume = json!({"name": "v", "projected": {"sources": [{"serviceAccountToken": {"path": "t"}}]}});
        let spec: PodSpec = serde_json::from_value(json!({"containers": [], "volumes": [volume]})).unwrap();
        let (uplink, mut tokens) = (Uplink::new(), Tokens::default());
        let (mut pod, leaving) = (TokenKeyWatch::new(&uplink), TokenKeyWatch::new(&uplink));
        let renewed = uplink.token_rotation.renewed();
        uplink.token_rotation.require("new");
        pod.sync(&mut tokens, Some(&spec));
        drop(leaving);
        assert!(!*renewed.borrow());
        tokens.put(TokenKey::new("", None), BY_NEW_KEY.into(), Duration::from_secs(3600), Moment(0));
        pod.sync(&mut tokens, Some(&spec));
        assert!(*renewed.borrow());
        for next in ["", "newer"] {
            uplink.token_rotation.require(next);
            assert!(!*renewed.borrow(), "{next}");
        }
    }
}
