//! Claims, volumes, attachments and pods by what ties them together; Gateways and routes by what they name; nodes by their zones; and load
//! balancers.

use super::facts::Facts;
use super::{Entry, ZonePlace};
use crate::resource::{ObjectRef, Resource};
use crate::service_lb::may_be_balanced;

/// By what they are found.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum IndexKey {
    /// Volumes that are for the claim of this name.
    Reserved(ObjectRef),
    /// Volumes of this class that are for no claim.
    Free(String),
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
    /// Nodes that count here.
    Zone(ZonePlace),
    /// Services that are load balancers, or were.
    Balanced,
}

impl IndexKey {
    pub(super) fn of(entry: &Entry) -> Vec<IndexKey> {
        let claim = |namespace: &str, name: &str| ObjectRef::new(Resource::CLAIMS, namespace, name);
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
            Facts::Volume(volume) => vec![match &volume.claim {
                Some(reference) => IndexKey::Reserved(claim(&reference.namespace, &reference.name)),
                None => IndexKey::Free(volume.class.clone()),
            }],
            Facts::Claim(claim) => vec![match &claim.volume {
                Some(volume) => IndexKey::Volume(volume.clone()),
                None => IndexKey::Waiting(claim.class.clone()),
            }],
            Facts::Attachment(attachment) => {
                let volume = attachment.volume.clone().map(IndexKey::Attached);
                volume.into_iter().chain([IndexKey::AttachedTo(attachment.node.clone())]).collect()
            }
            Facts::Gateway(facts) => facts.named(&entry.reference.namespace).into_iter().map(IndexKey::Named).collect(),
            Facts::Node(_) => ZonePlace::of(entry).map(IndexKey::Zone).into_iter().collect(),
            _ if entry.reference.resource == Resource::SERVICES && may_be_balanced(entry) => vec![IndexKey::Balanced],
            _ => Vec::new(),
        }
    }
}
