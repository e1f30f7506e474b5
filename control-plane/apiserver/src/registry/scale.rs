//! The `scale` subresource: the same view of every kind that has replicas.

use serde_json::{Value, json};
use xebec_kinds::Kind;
use xebec_model::{Object, Status, value};

use super::decode;
use crate::cache::Stored;
use crate::request::Target;

/// Returns the Scale of an object, at the object's revision.
pub(super) fn view(kind: &Kind, stored: &Stored) -> Result<Stored, Status> {
    if !kind.has(xebec_model::Subresource::Scale) {
        return Err(Status::no_such_resource());
    }
    let object = Object::from_value(xebec_kinds::scale::read(kind, &stored.to_value()))?;
    Ok(Stored { object, revision: stored.revision })
}

/// Converts an applied Scale to a configuration of the object that sets its replicas.
pub(super) fn configuration(kind: &Kind, scale: &Value) -> Result<Value, Status> {
    let found = (value::text(scale, "/apiVersion"), value::text(scale, "/kind"));
    if found != (Some("autoscaling/v1"), Some("Scale")) {
        return Err(Status::bad_request(
            "an applied configuration for the scale subresource must be an autoscaling/v1 Scale",
        ));
    }
    let mut config = json!({ "apiVersion": kind.api_version(), "kind": kind.kind, "metadata": scale.get("metadata") });
    if scale.pointer("/spec/replicas").is_some() {
        xebec_kinds::scale::write(kind, &mut config, scale)?;
    }
    Ok(config)
}

/// Returns the object, in the version of the request, with its Scale modified by `propose`.
pub(super) fn apply(
    target: &Target,
    current: &Stored,
    old: &Value,
    propose: &(dyn Fn(&Value) -> Result<Value, Status> + Send + Sync),
) -> Result<Value, Status> {
    let proposed = propose(&xebec_kinds::scale::read(target.kind, old))?;
    decode::check_preconditions(target, current, &proposed)?;
    let mut object = old.clone();
    xebec_kinds::scale::write(target.kind, &mut object, &proposed)?;
    Ok(object)
}
