//! Secondary indexes: claims, volumes, attachments and pods by their relations; Gateways and routes by the objects that
//! they refer to; Ingresses by class; nodes by zone, address and pod CIDR; and load balancer Services.

use std::net::IpAddr;

use ipnetwork::IpNetwork;
use xebec_model::networking::family::Family;

use super::ingress::restricts_source_ips;
use super::load_balancer::{Port, addresses, may_be_load_balancer, ports};
use super::object_info::ObjectInfo;
use super::{AttachmentInfo, ClaimInfo, ClusterState, Entry, NodeInfo, Readiness, VolumeInfo, ZoneBucket};
use crate::resource::{ObjectRef, Resource};

/// A key of the secondary indexes. Each variant describes the objects found under it.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum IndexKey {
    /// Volumes whose `claimRef` names this claim.
    Reserved(ObjectRef),
    /// Volumes of this class without a `claimRef`.
    Free(String),
    /// Local-path volumes on this node.
    LocalTo(String),
    /// Volumes of this CSI driver.
    Driver(String),
    /// Claims and volumes that refer to this VolumeAttributesClass.
    Attributes(String),
    /// Claims that are bound to this volume or request it by name.
    Volume(String),
    /// Claims that wait for a volume of this class; `None` if they have no class.
    Waiting(Option<String>),
    /// Pods that use this PersistentVolumeClaim, ResourceClaim or ResourceClaimTemplate.
    UsedByPod(ObjectRef),
    /// Attachments of this volume.
    Attached(String),
    /// Attachments to this node.
    AttachedTo(String),
    /// Gateways and routes that refer to this object.
    Referenced(ObjectRef),
    /// Ingresses of this class; `None` if they have no class.
    IngressOf(Option<String>),
    /// Ingresses of this class that restrict clients by source IP.
    SourceRestricted(Option<String>),
    /// The ready or the not-ready nodes that count towards a zone's health.
    Zone(ZoneBucket),
    /// The not-ready nodes of this zone (`None`: no zone), including those that do not count towards its health.
    Unready(Option<String>),
    /// Services that are or were load balancers.
    LoadBalancer,
    /// Load balancer Services with this port.
    LoadBalancerPort(Port),
    /// Nodes that are eligible for load balancer traffic and have an address of this family.
    LoadBalancerNode(Family),
    /// Nodes with this address.
    Address(IpAddr),
    /// The IPAddress object for this address.
    IpAddressObject(IpAddr),
    /// Nodes without a pod CIDR.
    WithoutRange,
    /// Nodes without an IPv6 pod CIDR, including those with no pod CIDR at all.
    WithoutIpv6Range,
}

impl IndexKey {
    pub(super) fn of(entry: &Entry) -> Vec<IndexKey> {
        match &entry.facts {
            ObjectInfo::Pod(pod) => {
                let info = pod.pod();
                let volumes = info.into_iter().flat_map(|pod| pod.claims()).map(|name| (Resource::CLAIMS, name));
                let devices = info.into_iter().flat_map(|pod| pod.device_claims.iter()).flat_map(|pod_claim| {
                    let claim = pod_claim.claim.as_deref().map(|name| (Resource::DEVICE_CLAIMS, name));
                    let template = pod_claim.template.as_deref().map(|name| (Resource::DEVICE_CLAIM_TEMPLATES, name));
                    claim.into_iter().chain(template)
                });
                volumes
                    .chain(devices)
                    .map(|(used_resource, name)| IndexKey::UsedByPod(entry.reference.sibling(used_resource, name)))
                    .collect()
            }
            ObjectInfo::Volume(volume) => with_attributes(entry, of_volume(volume)),
            ObjectInfo::Claim(claim) => with_attributes(entry, vec![of_claim(claim)]),
            ObjectInfo::Attachment(attachment) => {
                let volume = attachment.volume.clone().map(IndexKey::Attached);
                volume.into_iter().chain([IndexKey::AttachedTo(attachment.node.clone())]).collect()
            }
            ObjectInfo::Gateway(info) => {
                info.references(&entry.reference.namespace).into_iter().map(IndexKey::Referenced).collect()
            }
            ObjectInfo::Node(node) => node.node().map(|node| of_node(entry, node)).unwrap_or_default(),
            _ if entry.reference.resource == Resource::SERVICES && may_be_load_balancer(entry) => {
                of_load_balancer(entry)
            }
            _ if entry.reference.resource == Resource::IP_ADDRESSES => {
                entry.reference.name.parse().map(IndexKey::IpAddressObject).into_iter().collect()
            }
            _ => of_ingress(entry),
        }
    }
}

fn of_volume(volume: &VolumeInfo) -> Vec<IndexKey> {
    let mut keys = vec![match &volume.claim {
        Some(claim) => IndexKey::Reserved(ObjectRef::new(Resource::CLAIMS, &claim.namespace, &claim.name)),
        None => IndexKey::Free(volume.class.clone()),
    }];
    keys.extend(volume.kept_on.clone().map(IndexKey::LocalTo));
    keys.extend(volume.csi.as_ref().map(|csi| IndexKey::Driver(csi.driver.clone())));
    keys
}

/// Returns the VolumeAttributesClasses that a claim or volume refers to.
pub(crate) fn attributes_classes(entry: &Entry) -> Vec<&str> {
    let of_claim = entry.facts.claim().into_iter();
    let of_claim = of_claim.flat_map(|claim| std::iter::once(&claim.attributes).chain(&claim.applied_attributes));
    let all = of_claim.chain(entry.facts.volume().map(|volume| &volume.attributes));
    all.map(String::as_str).filter(|name| !name.is_empty()).collect()
}

/// Appends the keys of the VolumeAttributesClasses that a claim or volume refers to.
fn with_attributes(entry: &Entry, mut keys: Vec<IndexKey>) -> Vec<IndexKey> {
    keys.extend(attributes_classes(entry).into_iter().map(|class| IndexKey::Attributes(class.to_owned())));
    keys
}

fn of_claim(claim: &ClaimInfo) -> IndexKey {
    match &claim.volume {
        Some(volume) => IndexKey::Volume(volume.clone()),
        None => IndexKey::Waiting(claim.class.clone()),
    }
}

fn of_ingress(entry: &Entry) -> Vec<IndexKey> {
    let Some(info) = entry.facts.ingress() else { return Vec::new() };
    let restricting = restricts_source_ips(entry).then(|| IndexKey::SourceRestricted(info.class.clone()));
    restricting.into_iter().chain([IndexKey::IngressOf(info.class.clone())]).collect()
}

fn of_node(entry: &Entry, node: &NodeInfo) -> Vec<IndexKey> {
    let mut keys: Vec<IndexKey> = node.all_ips().filter_map(|ip| ip.parse().ok()).map(IndexKey::Address).collect();
    keys.extend(ZoneBucket::of(entry).map(IndexKey::Zone));
    keys.extend((node.readiness != Readiness::Ready).then(|| IndexKey::Unready(node.zone.clone())));
    keys.extend(node.pod_cidrs.is_empty().then_some(IndexKey::WithoutRange));
    keys.extend(node.pod_cidrs.iter().all(IpNetwork::is_ipv4).then_some(IndexKey::WithoutIpv6Range));
    keys.extend(addresses(entry).map(|address| IndexKey::LoadBalancerNode(Family::of_text(address))));
    keys
}

fn of_load_balancer(service: &Entry) -> Vec<IndexKey> {
    let ports = service.object.service().into_iter().flat_map(|info| ports(&info.spec));
    ports.map(IndexKey::LoadBalancerPort).chain([IndexKey::LoadBalancer]).collect()
}

impl ClusterState {
    /// Returns the volumes whose `claimRef` names this claim.
    pub fn volumes_for<'a>(&'a self, claim: &ObjectRef) -> impl Iterator<Item = (&'a Entry, &'a VolumeInfo)> + use<'a> {
        self.volumes(&IndexKey::Reserved(claim.clone()))
    }

    /// Returns the volumes of this class without a `claimRef`.
    pub fn free_volumes<'a>(&'a self, class: &str) -> impl Iterator<Item = (&'a Entry, &'a VolumeInfo)> + use<'a> {
        self.volumes(&IndexKey::Free(class.to_owned()))
    }

    fn volumes<'a>(&'a self, key: &IndexKey) -> impl Iterator<Item = (&'a Entry, &'a VolumeInfo)> + use<'a> {
        self.index.found_by(key).filter_map(|entry| Some((entry, entry.facts.volume()?)))
    }

    /// Returns the local-path volumes on a node.
    pub(crate) fn local_volumes_on<'a>(&'a self, node: &str) -> impl Iterator<Item = &'a Entry> + use<'a> {
        self.index.found_by(&IndexKey::LocalTo(node.to_owned()))
    }

    /// Returns the volumes of a CSI driver.
    pub(crate) fn volumes_of<'a>(&'a self, driver: &str) -> impl Iterator<Item = &'a Entry> + use<'a> {
        self.index.found_by(&IndexKey::Driver(driver.to_owned()))
    }

    /// Whether any claim or volume refers to this VolumeAttributesClass.
    pub(crate) fn has_attributes(&self, class: &str) -> bool {
        self.index.count_by(&IndexKey::Attributes(class.to_owned())) > 0
    }

    /// Returns the claims that are bound to this volume or request it by name.
    pub fn claims_of<'a>(&'a self, volume: &str) -> impl Iterator<Item = &'a Entry> + use<'a> {
        self.index.found_by(&IndexKey::Volume(volume.to_owned()))
    }

    /// Returns the claims that wait for a volume of this class, or, for `None`, those without a class.
    pub fn waiting_claims<'a>(&'a self, class: Option<&str>) -> impl Iterator<Item = &'a Entry> + use<'a> {
        self.index.found_by(&IndexKey::Waiting(class.map(str::to_owned)))
    }

    /// Returns the pods that use a PersistentVolumeClaim, ResourceClaim or ResourceClaimTemplate.
    pub fn pods_using<'a>(&'a self, claim: &ObjectRef) -> impl Iterator<Item = &'a Entry> + use<'a> {
        self.index.found_by(&IndexKey::UsedByPod(claim.clone()))
    }

    /// Returns the attachments of a volume.
    pub fn attachments_of<'a>(
        &'a self,
        volume: &str,
    ) -> impl Iterator<Item = (&'a Entry, &'a AttachmentInfo)> + use<'a> {
        self.attachments(&IndexKey::Attached(volume.to_owned()))
    }

    /// Returns the attachments to a node.
    pub fn attachments_to<'a>(&'a self, node: &str) -> impl Iterator<Item = (&'a Entry, &'a AttachmentInfo)> + use<'a> {
        self.attachments(&IndexKey::AttachedTo(node.to_owned()))
    }

    fn attachments<'a>(&'a self, key: &IndexKey) -> impl Iterator<Item = (&'a Entry, &'a AttachmentInfo)> + use<'a> {
        self.index.found_by(key).filter_map(|entry| Some((entry, entry.facts.attachment()?)))
    }

    /// Returns the Gateways that use this Secret as a certificate, the routes attached to this Gateway, or the routes
    /// with this Service as a backend.
    pub fn referrers<'a>(&'a self, object: &ObjectRef) -> impl Iterator<Item = &'a Entry> + use<'a> {
        self.index.found_by(&IndexKey::Referenced(object.clone()))
    }

    /// Like [`Self::referrers`], for all objects of a resource in a namespace. A referrer appears once for each object
    /// that it refers to.
    pub fn referrers_in<'a>(&'a self, resource: Resource, namespace: &'a str) -> impl Iterator<Item = &'a Entry> {
        self.index.referrers_in(resource, namespace)
    }

    /// Returns the Ingresses of this class, or, for `None`, those without a class.
    pub(crate) fn ingresses_of<'a>(&'a self, class: Option<&str>) -> impl Iterator<Item = &'a Entry> + use<'a> {
        self.index.found_by(&IndexKey::IngressOf(class.map(str::to_owned)))
    }

    /// Whether any Ingress of this class restricts clients by source IP.
    pub(crate) fn has_source_restricted_ingress(&self, class: Option<&str>) -> bool {
        self.index.count_by(&IndexKey::SourceRestricted(class.map(str::to_owned))) > 0
    }

    /// Returns the not-ready nodes of this zone, or, for `None`, those without a zone.
    pub(crate) fn unready_nodes<'a>(&'a self, zone: Option<&str>) -> impl Iterator<Item = &'a Entry> + use<'a> {
        self.index.found_by(&IndexKey::Unready(zone.map(str::to_owned)))
    }

    /// Returns the ready or the not-ready nodes that count towards a zone's health.
    pub fn zone_nodes<'a>(&'a self, bucket: &ZoneBucket) -> impl Iterator<Item = &'a Entry> + use<'a> {
        self.index.found_by(&IndexKey::Zone(bucket.clone()))
    }

    /// Counts the nodes that [`Self::zone_nodes`] returns.
    pub fn zone_node_count(&self, bucket: &ZoneBucket) -> usize {
        self.index.count_by(&IndexKey::Zone(bucket.clone()))
    }

    /// Returns the Services that have type LoadBalancer, load balancer addresses or an announcer.
    pub(crate) fn load_balancer_services(&self) -> impl Iterator<Item = &Entry> {
        self.index.found_by(&IndexKey::LoadBalancer)
    }

    /// Returns the load balancer Services with this port.
    pub(crate) fn load_balancers_on_port<'a>(&'a self, port: &Port) -> impl Iterator<Item = &'a Entry> + use<'a> {
        self.index.found_by(&IndexKey::LoadBalancerPort(port.clone()))
    }

    /// Returns the nodes that are eligible for load balancer traffic and have an address of this family, ordered by
    /// name.
    pub(crate) fn load_balancer_nodes(&self, family: Family) -> impl Iterator<Item = &Entry> {
        self.index.found_by(&IndexKey::LoadBalancerNode(family))
    }

    /// Returns the nodes that have this address.
    pub(crate) fn nodes_with_address(&self, address: IpAddr) -> impl Iterator<Item = &Entry> {
        self.index.found_by(&IndexKey::Address(address))
    }

    /// Returns the nodes that have an address in this range.
    pub(crate) fn nodes_in(&self, range: IpNetwork) -> impl Iterator<Item = &Entry> {
        self.index.found_between(IndexKey::Address(range.network()), IndexKey::Address(range.broadcast()))
    }

    /// Returns the IPAddress objects in this range.
    pub(crate) fn addresses_in(&self, range: IpNetwork) -> impl Iterator<Item = &Entry> {
        self.index
            .found_between(IndexKey::IpAddressObject(range.network()), IndexKey::IpAddressObject(range.broadcast()))
    }

    /// Returns the nodes that lack a pod CIDR for one of the cluster's families, ordered by name.
    pub(crate) fn nodes_without_range(&self) -> impl Iterator<Item = &Entry> {
        let has_ipv6 = self.settings.cluster_cidr.v6.is_some();
        self.index.found_by(if has_ipv6 { &IndexKey::WithoutIpv6Range } else { &IndexKey::WithoutRange })
    }
}
