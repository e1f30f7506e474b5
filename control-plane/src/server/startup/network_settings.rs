//! Applies this master's network flags to the whole cluster at startup. The settings are stored in a ConfigMap, so
//! users can change them at run time, and masters started without the flags change nothing.

use std::time::Duration;

use serde_json::json;
use tokio_util::sync::CancellationToken;
use xebec_apiserver::registry::{Registry, RequestContext, Target};
use xebec_kinds::kinds::CONFIG_MAP;
use xebec_model::Status;
use xebec_model::settings::network_settings::{ENCRYPTION, Encryption, NAME, NAMESPACE};
use xebec_proto::log_retry;
use xebec_proto::retries::FailureStreak;

/// The same field manager as in Kubernetes.
const FIELD_MANAGER: &str = "kube-apiserver";
/// The cluster may not have a leader or the namespace yet.
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// Writes the setting, retrying until it succeeds or the master shuts down.
pub(in crate::server) async fn set(registry: Registry, encryption: Encryption, shutdown: CancellationToken) {
    let mut failures = FailureStreak::default();
    let work = async {
        while let Err(status) = write(&registry, encryption).await {
            log_retry!(failures, %status, "cannot set node-to-node encryption yet");
            tokio::time::sleep(RETRY_DELAY).await;
        }
    };
    shutdown.run_until_cancelled(work).await;
}

async fn write(registry: &Registry, encryption: Encryption) -> Result<(), Status> {
    let (cx, target) = (RequestContext::internal(), Target::new(&CONFIG_MAP, Some(NAMESPACE), NAME));
    let body = json!({"data": {ENCRYPTION: encryption.as_str()}});
    registry.merge_or_create(&cx, &target, body, FIELD_MANAGER).await
}

#[cfg(test)]
mod tests {
    use xebec_apiserver::testing::{Fixture, target};

    use super::*;

    #[tokio::test]
    async fn other_config_map_keys_are_preserved() {
        let fixture = Fixture::new().await;
        let data = || fixture.cache.get(&CONFIG_MAP, Some(NAMESPACE), NAME).map(|map| map.to_value()["data"].clone());
        write(&fixture.registry, Encryption::Wireguard).await.expect_err("the namespace does not exist yet");
        fixture.create(&target("namespaces", None, NAMESPACE), json!({})).await.unwrap();
        write(&fixture.registry, Encryption::Wireguard).await.unwrap();
        assert_eq!(data(), Some(json!({"encryption": "wireguard"})));
        let with_other_key = json!({"data": {"encryption": "wireguard", "own": "a"}});
        fixture.update(&target("configmaps", Some(NAMESPACE), NAME), with_other_key).await.unwrap();
        write(&fixture.registry, Encryption::None).await.unwrap();
        assert_eq!(data(), Some(json!({"encryption": "none", "own": "a"})));
    }
}
