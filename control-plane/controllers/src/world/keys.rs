//! Claims, volumes, attachments and pods by what ties them together; Gateways and routes by what they name; Ingresses by their classes; nodes
//! by their zones, addresses and ranges; and load balancers.

use std::net::IpAddr;

use ipnetwork::IpNetwork;
use xebec_api::family::Family;

use super::facts::Facts;
use super::{AttachmentFacts, ClaimFacts, Entry, NodeFacts, Readiness, VolumeFacts, World, ZonePlace};
use crate::ingress::restricts;
use crate::resource::{ObjectRef, Resource};
use crate::service_lb::{Port, addresses, may_be_balanced, ports};
use crate::storage_protection::attributes;

/// By what they are found.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum IndexKey {
    /// Volumes that are for the claim of this name.
    Reserved(ObjectRef),
    /// Volumes of this class that are for no claim.
    Free(String),
    /// Volumes whose files are on this node.
    KeptOn(String),
    /// Volumes of this driver.
    Driver(String),
    /// Claims and volumes that name this class of attributes.
    Attributes(String),
    /// Claims that have this volume, or name it.
    Volume(String),
    /// Claims that wait for a volume of this class, if they name one.
    Waiting(Option<String>),
    /// Pods with this claim, be it of a volume or of devices, or with a claim from this template.
    User(ObjectRef),
    /// Attachments of this volume.
    Attached(String),
    /// Attachments to this node.
    AttachedTo(String),
    /// Gateways and routes that name this object.
    Named(ObjectRef),
    /// Ingresses that name this class, or none.
    IngressOf(Option<String>),
    /// Those of them that admit clients by their addresses.
    RestrictingOf(Option<String>),
    /// Nodes that count here.
    Zone(ZonePlace),
    /// Nodes of this zone, or of none, that are not ready, whether they count or not.
    Unready(Option<String>),
    /// Services that are load balancers, or were.
    Balanced,
    /// Those of them with this port.
    BalancedAt(Port),
    /// Nodes that take traffic for others, and have an address of this family.
    Balancing(Family),
    /// Nodes with this address.
    Address(IpAddr),
    /// The IPAddress of this name.
    Given(IpAddr),
    /// Nodes without a range for pods.
    WithoutRange,
    /// The same, and those that have one of IPv4 alone.
    WithoutIpv6Range,
}

impl IndexKey {
    pub(super) fn of(entry: &Entry) -> Vec<IndexKey> {
        match &entry.facts {
            Facts::Pod(pod) => {
                let facts = pod.pod();
                let volumes = facts.into_iter().flat_map(|pod| pod.claims()).map(|name| (Resource::CLAIMS, name));
                let devices = facts.into_iter().flat_map(|pod| pod.device_claims.iter()).flat_map(|one| {
                    let claim = one.claim.as_deref().map(|name| (Resource::DEVICE_CLAIMS, name));
                    let template = one.template.as_deref().map(|name| (Resource::DEVICE_CLAIM_TEMPLATES, name));
                    claim.into_iter().chain(template)
                });
                volumes.chain(devices).map(|(of, name)| IndexKey::User(entry.reference.sibling(of, name))).collect()
            }
            Facts::Volume(volume) => with_attributes(entry, of_volume(volume)),
            Facts::Claim(claim) => with_attributes(entry, vec![of_claim(claim)]),
            Facts::Attachment(attachment) => {
                let volume = attachment.volume.clone().map(IndexKey::Attached);
                volume.into_iter().chain([IndexKey::AttachedTo(attachment.node.clone())]).collect()
            }
            Facts::Gateway(facts) => facts.named(&entry.reference.namespace).into_iter().map(IndexKey::Named).collect(),
            Facts::Node(node) => node.node().map(|node| of_node(entry, node)).unwrap_or_default(),
            _ if entry.reference.resource == Resource::SERVICES && may_be_balanced(entry) => of_balancer(entry),
            _ if entry.reference.resource == Resource::IP_ADDRESSES => {
                entry.reference.name.parse().map(IndexKey::Given).into_iter().collect()
            }
            _ => of_ingress(entry),
        }
    }
}

fn of_volume(volume: &VolumeFacts) -> Vec<IndexKey> {
    let mut keys = vec![match &volume.claim {
        Some(claim) => IndexKey::Reserved(ObjectRef::new(Resource::CLAIMS, &claim.namespace, &claim.name)),
        None => IndexKey::Free(volume.class.clone()),
    }];
    keys.extend(volume.kept_on.clone().map(IndexKey::KeptOn));
    keys.extend(volume.csi.as_ref().map(|csi| IndexKey::Driver(csi.driver.clone())));
    keys
}

/// What ties a claim or a volume to others, and the classes of attributes that it names.
fn with_attributes(entry: &Entry, mut keys: Vec<IndexKey>) -> Vec<IndexKey> {
    keys.extend(attributes(entry).into_iter().map(|class| IndexKey::Attributes(class.to_owned())));
    keys
}

fn of_claim(claim: &ClaimFacts) -> IndexKey {
    match &claim.volume {
        Some(volume) => IndexKey::Volume(volume.clone()),
        None => IndexKey::Waiting(claim.class.clone()),
    }
}

fn of_ingress(entry: &Entry) -> Vec<IndexKey> {
    let Some(facts) = entry.facts.ingress() else { return Vec::new() };
    let restricting = restricts(entry).then(|| IndexKey::RestrictingOf(facts.class.clone()));
    restricting.into_iter().chain([IndexKey::IngressOf(facts.class.clone())]).collect()
}

fn of_node(entry: &Entry, node: &NodeFacts) -> Vec<IndexKey> {
    let mut keys: Vec<IndexKey> = node.all_ips().filter_map(|ip| ip.parse().ok()).map(IndexKey::Address).collect();
    keys.extend(ZonePlace::of(entry).map(IndexKey::Zone));
    keys.extend((node.readiness != Readiness::Ready).then(|| IndexKey::Unready(node.zone.clone())));
    keys.extend(node.pod_cidrs.is_empty().then_some(IndexKey::WithoutRange));
    keys.extend(node.pod_cidrs.iter().all(IpNetwork::is_ipv4).then_some(IndexKey::WithoutIpv6Range));
    keys.extend(addresses(entry).map(|address| IndexKey::Balancing(Family::of_text(address))));
    keys
}

fn of_balancer(service: &Entry) -> Vec<IndexKey> {
    let ports = service.object.service().into_iter().flat_map(|facts| ports(&facts.spec));
    ports.map(IndexKey::BalancedAt).chain([IndexKey::Balanced]).collect()
}

impl World {
    /// The volumes that are for the claim of this name.
    pub fn volumes_for<'a>(
        &'a self,
        claim: &ObjectRef,
    ) -> impl Iterator<Item = (&'a Entry, &'a VolumeFacts)> + use<'a> {
        self.volumes(&IndexKey::Reserved(claim.clone()))
    }

    /// The volumes of this class that are for no claim.
    pub fn free_volumes<'a>(&'a self, class: &str) -> impl Iterator<Item = (&'a Entry, &'a VolumeFacts)> + use<'a> {
        self.volumes(&IndexKey::Free(class.to_owned()))
    }

    fn volumes<'a>(&'a self, key: &IndexKey) -> impl Iterator<Item = (&'a Entry, &'a VolumeFacts)> + use<'a> {
        self.index.found_by(key).filter_map(|entry| Some((entry, entry.facts.volume()?)))
    }

    /// The volumes whose files are on a node.
    pub(crate) fn volumes_kept_on<'a>(&'a self, node: &str) -> impl Iterator<Item = &'a Entry> + use<'a> {
        self.index.found_by(&IndexKey::KeptOn(node.to_owned()))
    }

    /// The volumes of a driver.
    pub(crate) fn volumes_of<'a>(&'a self, driver: &str) -> impl Iterator<Item = &'a Entry> + use<'a> {
        self.index.found_by(&IndexKey::Driver(driver.to_owned()))
    }

    /// Whether a claim or a volume names a class of attributes.
    pub(crate) fn has_attributes(&self, class: &str) -> bool {
        self.index.count_by(&IndexKey::Attributes(class.to_owned())) > 0
    }

    /// The claims that have this volume, or name it.
    pub fn claims_of<'a>(&'a self, volume: &str) -> impl Iterator<Item = &'a Entry> + use<'a> {
        self.index.found_by(&IndexKey::Volume(volume.to_owned()))
    }

    /// The claims that wait for a volume of this class; `None`: those that name no class.
    pub fn waiting_claims<'a>(&'a self, class: Option<&str>) -> impl Iterator<Item = &'a Entry> + use<'a> {
        self.index.found_by(&IndexKey::Waiting(class.map(str::to_owned)))
    }

    /// The pods that have a claim, be it of a volume or of devices, or one that is made from this template.
    pub fn pods_with<'a>(&'a self, claim: &ObjectRef) -> impl Iterator<Item = &'a Entry> + use<'a> {
        self.index.found_by(&IndexKey::User(claim.clone()))
    }

    /// The attachments of a volume.
    pub fn attachments_of<'a>(
        &'a self,
        volume: &str,
    ) -> impl Iterator<Item = (&'a Entry, &'a AttachmentFacts)> + use<'a> {
        self.attachments(&IndexKey::Attached(volume.to_owned()))
    }

    /// The attachments to a node.
    pub fn attachments_to<'a>(
        &'a self,
        node: &str,
    ) -> impl Iterator<Item = (&'a Entry, &'a AttachmentFacts)> + use<'a> {
        self.attachments(&IndexKey::AttachedTo(node.to_owned()))
    }

    fn attachments<'a>(&'a self, key: &IndexKey) -> impl Iterator<Item = (&'a Entry, &'a AttachmentFacts)> + use<'a> {
        self.index.found_by(key).filter_map(|entry| Some((entry, entry.facts.attachment()?)))
    }

    /// The Gateways that have this Secret for a certificate, the routes that attach to this Gateway, or those that lead to this Service.
    pub fn naming<'a>(&'a self, object: &ObjectRef) -> impl Iterator<Item = &'a Entry> + use<'a> {
        self.index.found_by(&IndexKey::Named(object.clone()))
    }

    /// The same for all objects of a resource in a namespace. One that names several comes several times.
    pub fn naming_in<'a>(&'a self, resource: Resource, namespace: &'a str) -> impl Iterator<Item = &'a Entry> {
        self.index.naming_in(resource, namespace)
    }

    /// The Ingresses that name this class, or none.
    pub(crate) fn ingresses_of<'a>(&'a self, class: Option<&str>) -> impl Iterator<Item = &'a Entry> + use<'a> {
        self.index.found_by(&IndexKey::IngressOf(class.map(str::to_owned)))
    }

    /// Whether one of them admits clients by their addresses.
    pub(crate) fn has_restricting(&self, class: Option<&str>) -> bool {
        self.index.count_by(&IndexKey::RestrictingOf(class.map(str::to_owned))) > 0
    }

    /// The nodes of this zone, or of none, that are not ready.
    pub(crate) fn unready_nodes<'a>(&'a self, zone: Option<&str>) -> impl Iterator<Item = &'a Entry> + use<'a> {
        self.index.found_by(&IndexKey::Unready(zone.map(str::to_owned)))
    }

    /// The nodes that count here.
    pub fn nodes_at<'a>(&'a self, place: &ZonePlace) -> impl Iterator<Item = &'a Entry> + use<'a> {
        self.index.found_by(&IndexKey::Zone(place.clone()))
    }

    /// How many they are.
    pub fn count_at(&self, place: &ZonePlace) -> usize {
        self.index.count_by(&IndexKey::Zone(place.clone()))
    }

    /// The Services that have the type or the addresses of a load balancer, or a node that answered for them.
    pub(crate) fn balanced_services(&self) -> impl Iterator<Item = &Entry> {
        self.index.found_by(&IndexKey::Balanced)
    }

    /// Those of them that have this port.
    pub(crate) fn balanced_at<'a>(&'a self, port: &Port) -> impl Iterator<Item = &'a Entry> + use<'a> {
        self.index.found_by(&IndexKey::BalancedAt(port.clone()))
    }

    /// The nodes that take traffic for others and have an address of this family, by name.
    pub(crate) fn balancing_nodes(&self, family: Family) -> impl Iterator<Item = &Entry> {
        self.index.found_by(&IndexKey::Balancing(family))
    }

    /// The nodes that have this address.
    pub(crate) fn nodes_with(&self, address: IpAddr) -> impl Iterator<Item = &Entry> {
        self.index.found_by(&IndexKey::Address(address))
    }

    /// The nodes that have an address in this range.
    pub(crate) fn nodes_in(&self, range: IpNetwork) -> impl Iterator<Item = &Entry> {
        self.index.found_between(IndexKey::Address(range.network()), IndexKey::Address(range.broadcast()))
    }

    /// The IPAddresses in this range.
    pub(crate) fn addresses_in(&self, range: IpNetwork) -> impl Iterator<Item = &Entry> {
        self.index.found_between(IndexKey::Given(range.network()), IndexKey::Given(range.broadcast()))
    }

    /// The nodes that lack a range for pods of a family that the cluster has, by name.
    pub(crate) fn nodes_without_range(&self) -> impl Iterator<Item = &Entry> {
        let has_ipv6 = self.settings.cluster_cidr.v6.is_some();
        self.index.found_by(if has_ipv6 { &IndexKey::WithoutIpv6Range } else { &IndexKey::WithoutRange })
    }
}
