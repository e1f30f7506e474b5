//! The status of this controller's GatewayClasses: whether the class is accepted, its supported features, and whether
//! the installed CRD version is supported. Other versions are served as far as they match the supported ones.

use std::collections::BTreeSet;

use serde_json::{Value, json};
use xebec_gateway::{CONTROLLER, GROUP, Rejection};
use xebec_model::value::list;

use super::conditions::{Condition, ConditionStamp, merged};
use crate::action::{Action, Outcome};
use crate::key::{Controller, Key};
use crate::resource::{ObjectRef, Resource};
use crate::state::{ClusterState, Entry, Transition};
use crate::time::ClockReading;

/// The CRD annotation that holds the Gateway API release.
const BUNDLE_VERSION_ANNOTATION: &str = "gateway.networking.k8s.io/bundle-version";
/// The supported minor releases of v1.
const SUPPORTED_MINORS: std::ops::RangeInclusive<u32> = 1..=7;
/// The first minor release with the current format of `supportedFeatures`. Earlier ones lack the field or use another
/// format.
const FIRST_MINOR_WITH_FEATURES: u32 = 4;
/// The supported features, by their conformance test names, in alphabetical order.
const FEATURES: [&str; 39] = [
    "GRPCRoute",
    "GRPCRouteNamedRouteRule",
    "GRPCRouteRequestHeaderModifier",
    "Gateway",
    "GatewayAddressEmpty",
    "GatewayHTTPListenerIsolation",
    "GatewayPort8080",
    "HTTPRoute",
    "HTTPRoute303RedirectStatusCode",
    "HTTPRoute307RedirectStatusCode",
    "HTTPRoute308RedirectStatusCode",
    "HTTPRouteBackendProtocolH2C",
    "HTTPRouteBackendProtocolWebSocket",
    "HTTPRouteBackendRequestHeaderModification",
    "HTTPRouteBackendTimeout",
    "HTTPRouteBackendURLRewrite",
    "HTTPRouteCORS",
    "HTTPRouteHostRewrite",
    "HTTPRouteMethodMatching",
    "HTTPRouteNamedRouteRule",
    "HTTPRouteParentRefPort",
    "HTTPRoutePathRedirect",
    "HTTPRoutePathRewrite",
    "HTTPRoutePortRedirect",
    "HTTPRouteQueryParamMatching",
    "HTTPRouteRequestMirror",
    "HTTPRouteRequestMultipleMirrors",
    "HTTPRouteRequestPercentageMirror",
    "HTTPRouteRequestTimeout",
    "HTTPRouteResponseHeaderModification",
    "HTTPRouteRetryCodes",
    "HTTPRouteRetryConnectionError",
    "HTTPRouteSchemeRedirect",
    "ReferenceGrant",
    "TCPRoute",
    "TLSRoute",
    "TLSRouteModeMixed",
    "TLSRouteModeTerminate",
    "UDPRoute",
];

pub(crate) fn interest(state: &ClusterState, change: &Transition<'_>, keys: &mut BTreeSet<Key>) {
    let key = |class: &ObjectRef| Key::new(Controller::GatewayClass, class.clone());
    match change.object.resource {
        Resource::GATEWAY_CLASSES if change.spec_changed() => {
            keys.insert(key(change.object));
        }
        Resource::DEFINITIONS if change.object.name.ends_with(GROUP) => {
            keys.extend(state.all(Resource::GATEWAY_CLASSES).map(|class| key(&class.reference)));
        }
        _ => {}
    }
}

pub(crate) fn reconcile(state: &ClusterState, object: &ObjectRef, now: ClockReading) -> Outcome {
    let action =
        state.get(object).filter(|class| !class.is_deleting()).and_then(|class| status_patch(state, class, now));
    Outcome::of(action.into_iter().collect())
}

fn status_patch(state: &ClusterState, class: &Entry, now: ClockReading) -> Option<Action> {
    let spec = class.facts.gateway_class().filter(|spec| spec.controller_name == CONTROLLER)?;
    let parameters = "parametersRef is not supported: this controller has no parameters";
    let parameters = spec.parameters_ref.as_ref().map(|_| Rejection::new("InvalidParameters", parameters));
    let releases: BTreeSet<&str> = releases(state).collect();
    let unsupported =
        releases.iter().any(|release| minor(release).is_none_or(|minor| !SUPPORTED_MINORS.contains(&minor)));
    let message = format!(
        "the installed Gateway API CRDs are from {}; supported versions are v1.{} to v1.{}",
        Vec::from_iter(releases.iter().copied()).join(", "),
        SUPPORTED_MINORS.start(),
        SUPPORTED_MINORS.end(),
    );
    let unsupported = unsupported.then(|| Rejection::new("UnsupportedVersion", message));
    let desired = vec![
        Condition::true_unless("Accepted", parameters.as_ref(), ""),
        Condition::true_unless("SupportedVersion", unsupported.as_ref(), ""),
    ];
    let present = class.object.to_value();
    let now = now.rfc3339();
    let stamp = ConditionStamp { now: &now, generation: class.meta().generation };
    let mut status = json!({"conditions": merged(list(&present, "/status/conditions"), desired, stamp)});
    if releases.iter().all(|release| minor(release).is_some_and(|minor| minor >= FIRST_MINOR_WITH_FEATURES)) {
        status["supportedFeatures"] = FEATURES.iter().map(|name| json!({"name": name})).collect();
    }
    let is_current =
        status.as_object()?.iter().all(|(field, value): (&String, &Value)| present["status"][field] == *value);
    (!is_current).then(|| Action::Patch {
        target: class.exact_target(),
        status: true,
        patch: json!({"status": status}),
    })
}

/// Returns the release of each installed Gateway API CRD, or a placeholder for a CRD without the annotation.
fn releases(state: &ClusterState) -> impl Iterator<Item = &str> {
    let definitions = state.all(Resource::DEFINITIONS).filter(|definition| definition.reference.name.ends_with(GROUP));
    definitions.map(|definition| {
        definition.meta().annotations.get(BUNDLE_VERSION_ANNOTATION).map_or("an unnamed release", String::as_str)
    })
}

fn minor(release: &str) -> Option<u32> {
    release.strip_prefix("v1.")?.split(['.', '-']).next()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn minor_version_is_parsed_from_v1_releases() {
        assert_eq!(["v1.7.0", "v1.10.1-rc.1", "v1.2"].map(minor), [Some(7), Some(10), Some(2)]);
        assert_eq!(["v2.1.0", "", "an unnamed release"].map(minor), [None, None, None]);
    }

    #[test]
    fn supported_features_are_sorted() {
        assert!(FEATURES.is_sorted());
    }
}
