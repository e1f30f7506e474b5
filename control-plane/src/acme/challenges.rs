//! Publishes HTTP-01 challenge responses in a ConfigMap that the proxies watch. The CA requests a token from the host,
//! and expects the key authorization that only the holder of the account key can compute.

use serde_json::{Value, json};
use xebec_apiserver::registry::{Registry, RequestContext, Target};
use xebec_kinds::kinds::CONFIG_MAP;
use xebec_model::Status;
use xebec_model::certificates::acme::{CHALLENGES_CONFIG_MAP, NAMESPACE};
use xebec_model::value::entries;

use super::FIELD_MANAGER;

/// Publishes the response for a token.
pub(super) async fn publish(registry: &Registry, token: &str, response: &str) -> Result<(), Status> {
    let body = json!({"data": {token: response}});
    registry.merge_or_create(&RequestContext::internal(), &target(), body, FIELD_MANAGER).await
}

/// Removes all responses. Call it when no order is in progress.
pub(super) async fn clear(registry: &Registry) -> Result<(), Status> {
    let existing = registry.cache().get(&CONFIG_MAP, Some(NAMESPACE), CHALLENGES_CONFIG_MAP).map(|map| map.to_value());
    if existing.is_none_or(|map| entries(&map, "/data").next().is_none()) {
        return Ok(());
    }
    registry.merge(&RequestContext::internal(), &target(), json!({"data": Value::Null}), FIELD_MANAGER).await
}

fn target() -> Target {
    Target::new(&CONFIG_MAP, Some(NAMESPACE), CHALLENGES_CONFIG_MAP)
}
