//! Applies host ownership ([`xebec_gateway::hosts`]) to certificates.
//!
//! The proxies answer ACME challenges for every host. Without this check, any user who may write an Ingress could
//! obtain a trusted certificate for another namespace's host.

use k8s_openapi::api::networking::v1::IngressSpec;
use serde::de::DeserializeOwned;
use xebec_apiserver::cache::{Cache, Stored};
use xebec_controllers::Resource;
use xebec_gateway::hosts::{self, Claimant, ClaimantKind, Claims, OwnerRecord, Owners};
use xebec_gateway::spec::GatewaySpec;
use xebec_gateway::{GROUP, RouteKind};
use xebec_kinds::kinds::{CONFIG_MAP, INGRESS, NAMESPACE};
use xebec_model::SpecOf;
use xebec_model::settings::security_settings::{self, Protection};

use super::desired::DesiredCertificate;
use super::error::AcmeError;

/// Returns the owners of all hosts. If ownership is not enforced, wildcards are ignored, as in earlier versions, so
/// that certificates for hosts below another namespace's wildcard are still renewed.
pub(super) fn owners(cache: &Cache) -> Owners {
    let claimant = |kind, stored: &Stored| Claimant::new(kind, stored.object.meta());
    let of_ingress = |stored: &Stored| {
        let hosts = hosts::of_ingress(&stored.object.meta().annotations, &spec::<IngressSpec>(stored)?);
        Some((claimant(ClaimantKind::Ingress, stored), hosts))
    };
    let ingresses: Vec<_> = cache.list(&INGRESS, None).iter().filter_map(of_ingress).collect();
    let mut gateways = list_gateway_api(cache, Resource::GATEWAYS.plural);
    gateways.retain(|stored| stored.object.meta().deletion_timestamp.is_none());
    let of_gateway = |stored: &Stored| Some((claimant(ClaimantKind::Gateway, stored), spec::<GatewaySpec>(stored)?));
    let gateways: Vec<_> = gateways.iter().filter_map(of_gateway).collect();
    let mut routes = Vec::new();
    for kind in RouteKind::ALL {
        let of_route =
            |stored: &Stored| Some((claimant(ClaimantKind::Route(kind), stored), kind.read(&stored.object).ok()?));
        routes.extend(list_gateway_api(cache, kind.plural()).iter().filter_map(of_route));
    }
    let namespaces = cache.list(&NAMESPACE, None);
    let mut claims = Claims::default();
    ingresses.iter().for_each(|(claimant, hosts)| claims.add_ingress(claimant, hosts));
    claims.add_gateways(
        &Vec::from_iter(gateways.iter().map(|(claimant, spec)| (claimant, spec))),
        &Vec::from_iter(routes.iter().map(|(claimant, spec)| (claimant, spec))),
        &|name| {
            namespaces
                .iter()
                .map(|namespace| namespace.object.meta())
                .find(|meta| meta.name == name)
                .map(|meta| &meta.labels)
        },
    );
    let config_map = |namespace, name| cache.get(&CONFIG_MAP, Some(namespace), name).map(|map| map.to_value());
    let security = config_map(security_settings::NAMESPACE, security_settings::NAME);
    if !Protection::IngressHosts.is_enforced(security.as_ref()) {
        claims.remove_wildcards();
    }
    let record = config_map(hosts::NAMESPACE, hosts::OWNERS_CONFIG_MAP).map(|map| map["data"].clone());
    claims.resolve(&record.and_then(|data| serde_json::from_value::<OwnerRecord>(data).ok()).unwrap_or_default()).0
}

/// Returns an error if one of the certificate's hosts belongs to another namespace.
pub(super) fn ownership_error(owners: &Owners, desired: &DesiredCertificate) -> Option<AcmeError> {
    desired.hosts.iter().find_map(|host| {
        let owner = owners.of(host).filter(|owner| !owner.permits(&desired.requester.0.namespace))?;
        Some(AcmeError::HostNotOwned { host: host.clone(), namespace: owner.claimant.namespace.clone() })
    })
}

/// Decodes an object's spec, or returns `None` if that fails.
pub(super) fn spec<T: DeserializeOwned>(stored: &Stored) -> Option<T> {
    stored.object.decode::<SpecOf<T>>().ok()?.spec
}

/// Lists the objects of a Gateway API kind; empty if the kind is not installed.
pub(super) fn list_gateway_api(cache: &Cache, plural: &str) -> Vec<Stored> {
    cache.catalogue().resource(GROUP, plural).map(|kind| cache.list(kind, None)).unwrap_or_default()
}
