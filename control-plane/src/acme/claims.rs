//! Applies the ownership of hosts ([`xebec_api::hosts`]) to certificates.
//!
//! The proxies answer the authority for every host. Without this, whoever may write an Ingress would get a key that others' clients trust.

use k8s_openapi::api::networking::v1::IngressSpec;
use serde::de::DeserializeOwned;
use xebec_api::SpecOf;
use xebec_api::gateway::spec::GatewaySpec;
use xebec_api::gateway::{GROUP, RouteKind};
use xebec_api::hosts::{self, Claimant, ClaimantKind, Claims, Owners, Record};
use xebec_api::kinds::{CONFIG_MAP, INGRESS, NAMESPACE};
use xebec_api::security_settings::{self, Protection};
use xebec_controllers::Resource;

use super::desired::DesiredCertificate;
use super::error::AcmeError;
use crate::cache::{Cache, Stored};

/// The owners of all hosts. Where ownership is not enforced, wildcards do not count, as in earlier versions: certificates for hosts
/// below another namespace's wildcard must still be renewed.
pub(super) fn owners(cache: &Cache) -> Owners {
    let by = |kind, stored: &Stored| Claimant::new(kind, stored.object.meta());
    let of_ingress = |stored: &Stored| {
        let hosts = hosts::of_ingress(&stored.object.meta().annotations, &spec::<IngressSpec>(stored)?);
        Some((by(ClaimantKind::Ingress, stored), hosts))
    };
    let ingresses: Vec<_> = cache.list(&INGRESS, None).iter().filter_map(of_ingress).collect();
    let mut gateways = custom(cache, Resource::GATEWAYS.plural);
    gateways.retain(|stored| stored.object.meta().deletion_timestamp.is_none());
    let of_gateway = |stored: &Stored| Some((by(ClaimantKind::Gateway, stored), spec::<GatewaySpec>(stored)?));
    let gateways: Vec<_> = gateways.iter().filter_map(of_gateway).collect();
    let mut routes = Vec::new();
    for kind in RouteKind::ALL {
        let of_route = |stored: &Stored| Some((by(ClaimantKind::Route(kind), stored), kind.read(&stored.object).ok()?));
        routes.extend(custom(cache, kind.plural()).iter().filter_map(of_route));
    }
    let namespaces = cache.list(&NAMESPACE, None);
    let mut claims = Claims::default();
    ingresses.iter().for_each(|(by, hosts)| claims.add_ingress(by, hosts));
    claims.add_gateways(
        &Vec::from_iter(gateways.iter().map(|(by, spec)| (by, spec))),
        &Vec::from_iter(routes.iter().map(|(by, spec)| (by, spec))),
        &|name| namespaces.iter().map(|one| one.object.meta()).find(|meta| meta.name == name).map(|meta| &meta.labels),
    );
    let config_map = |namespace, name| cache.get(&CONFIG_MAP, Some(namespace), name).map(|map| map.to_value());
    let security = config_map(security_settings::NAMESPACE, security_settings::NAME);
    if !Protection::IngressHosts.is_enforced(security.as_ref()) {
        claims.remove_wildcards();
    }
    let record = config_map(hosts::NAMESPACE, hosts::RECORD).map(|map| map["data"].clone());
    claims.decide(&record.and_then(|data| serde_json::from_value::<Record>(data).ok()).unwrap_or_default()).0
}

/// Why a certificate is not to be had: one of its hosts belongs to another namespace.
pub(super) fn refusal(owners: &Owners, wanted: &DesiredCertificate) -> Option<AcmeError> {
    wanted.hosts.iter().find_map(|host| {
        let owner = owners.of(host).filter(|owner| !owner.permits(&wanted.by.0.namespace))?;
        Some(AcmeError::Foreign { host: host.clone(), namespace: owner.claimant.namespace.clone() })
    })
}

/// What an object asks for, if that can be read.
pub(super) fn spec<T: DeserializeOwned>(stored: &Stored) -> Option<T> {
    stored.object.decode::<SpecOf<T>>().ok()?.spec
}

/// The objects of a kind of the Gateway API, if it is defined.
pub(super) fn custom(cache: &Cache, plural: &str) -> Vec<Stored> {
    cache.catalogue().resource(GROUP, plural).map(|kind| cache.list(kind, None)).unwrap_or_default()
}
