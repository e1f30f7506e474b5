//! What is parsed of an object beside its metadata: only what is asked for at every change.

use std::collections::BTreeMap;
use std::sync::Arc;

use k8s_openapi::api::core::v1::{Node, Service};
use k8s_openapi::api::discovery::v1::EndpointSlice;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use xebec_api::StringMap;
use xebec_api::gateway;
use xebec_api::gateway::spec::{ClassSpec, GatewaySpec, GrantSpec, TlsPolicySpec};
use xebec_api::node::NodeFacts;
use xebec_api::object::{Object, ObjectError, SpecOf};
use xebec_api::pod::{self, PodFacts};
use xebec_api::selectors::LabelSelector;
use xebec_api::storage::{AttachmentFacts, ClaimFacts, VolumeFacts};

use super::gateway::{GatewayFacts, RouteFacts};
use super::ingress::IngressFacts;
use crate::resource::Resource;

/// Facts by kind.
#[derive(Clone, Debug)]
pub enum Facts {
    /// Of a pod.
    Pod(Object),
    /// Of a node.
    Node(Object),
    /// Of a workload: which objects are its own. `None` if the selector cannot be read: it selects nothing.
    Workload(Option<Box<LabelSelector>>),
    /// Of a Service or a PodDisruptionBudget: which pods it is about. `None`: none.
    Chooser(Option<Box<LabelSelector>>),
    /// Of a ClusterRole: what chooses the parts that it is the sum of; empty: it is none.
    Sum(Vec<LabelSelector>),
    /// Of a definition: whether another has the names that it asks for.
    Definition {
        /// It waits for them.
        names_are_taken: bool,
    },
    /// Of an Ingress.
    Ingress(Box<IngressFacts>),
    /// Of an IngressClass: who serves it.
    IngressClass(String),
    /// Of a kind of the Gateway API.
    Gateway(Box<GatewayFacts>),
    /// Of a claim.
    Claim(Arc<ClaimFacts>),
    /// Of a volume.
    Volume(Arc<VolumeFacts>),
    /// Of a volume's attachment to a node.
    Attachment(Arc<AttachmentFacts>),
    /// Of an autoscaler: what it scales.
    Autoscaler(Box<Scaled>),
    /// Nothing but metadata matters.
    None,
}

/// What an autoscaler scales, in its own namespace.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct Scaled {
    kind: String,
    name: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Scaling {
    scale_target_ref: Scaled,
}

#[derive(Deserialize)]
struct Selecting<T> {
    spec: SelectingSpec<T>,
}

#[derive(Deserialize)]
struct SelectingSpec<T> {
    selector: Option<T>,
}

impl Facts {
    /// Reads the facts of a kind. An object that cannot be read as its kind has none.
    pub(super) fn read(resource: Resource, object: &Object) -> (Self, Option<ObjectError>) {
        let facts = match resource {
            Resource::PODS if object.pod().is_some() => Ok(Self::Pod(object.clone())),
            Resource::PODS => pod::decode(&object.to_value()).map(|_| Self::None).map_err(ObjectError::Decode),
            Resource::NODES if object.node().is_some() => Ok(Self::Node(object.clone())),
            Resource::NODES => object.decode::<Node>().map(|_| Self::None),
            Resource::DEPLOYMENTS | Resource::REPLICA_SETS | Resource::STATEFUL_SETS | Resource::DAEMON_SETS => {
                selector::<Value>(object).map(|value| Self::Workload(structured(value)))
            }
            Resource::JOBS => selector::<Value>(object).map(|value| Self::Workload(structured(value))),
            Resource::REPLICATION_CONTROLLERS => selector(object).map(|labels| Self::Workload(plain(labels))),
            Resource::BUDGETS => selector::<Value>(object).map(|value| Self::Chooser(structured(value))),
            Resource::SERVICES => match object.service() {
                Some(service) => Ok(Self::Chooser(plain(service.spec.selector.clone()))),
                None => object.decode::<Service>().map(|_| Self::None),
            },
            Resource::ENDPOINT_SLICES if object.endpoint_slice().is_none() => {
                object.decode::<EndpointSlice>().map(|_| Self::None)
            }
            Resource::CLUSTER_ROLES => object.decode::<Summing>().map(|role| Self::Sum(role.selectors())),
            Resource::INGRESSES => IngressFacts::read(object).map(|ingress| Self::Ingress(Box::new(ingress))),
            Resource::INGRESS_CLASSES => super::ingress::controller(object).map(Self::IngressClass),
            Resource::CLAIMS => object.claim().cloned().map(Self::Claim).ok_or(ObjectError::NoFacts),
            Resource::VOLUMES => object.volume().cloned().map(Self::Volume).ok_or(ObjectError::NoFacts),
            Resource::ATTACHMENTS => object.attachment().cloned().map(Self::Attachment).ok_or(ObjectError::NoFacts),
            Resource::DEVICE_CLAIMS if object.device_claim().is_none() => Err(ObjectError::NoFacts),
            Resource::AUTOSCALERS => object.decode::<SpecOf<Scaling>>().map(|read| match read.spec {
                Some(spec) => Self::Autoscaler(Box::new(spec.scale_target_ref)),
                None => Self::None,
            }),
            Resource::DEFINITIONS => object
                .decode::<Accepted>()
                .map(|definition| Self::Definition { names_are_taken: definition.names_are_taken() }),
            other if other.group == gateway::GROUP => GatewayFacts::read(other, object)
                .map(|facts| facts.map_or(Self::None, |facts| Self::Gateway(Box::new(facts)))),
            _ => Ok(Self::None),
        };
        facts.map_or_else(|error| (Self::None, Some(error)), |facts| (facts, None))
    }

    /// A pod's.
    pub fn pod(&self) -> Option<&PodFacts> {
        if let Self::Pod(object) = self { object.pod() } else { None }
    }

    /// A node's.
    pub fn node(&self) -> Option<&NodeFacts> {
        if let Self::Node(object) = self { object.node() } else { None }
    }

    /// An Ingress's.
    pub fn ingress(&self) -> Option<&IngressFacts> {
        if let Self::Ingress(facts) = self { Some(facts) } else { None }
    }

    /// Who serves the Ingresses of an IngressClass.
    pub fn served_by(&self) -> Option<&str> {
        if let Self::IngressClass(controller) = self { Some(controller) } else { None }
    }

    /// A GatewayClass's.
    pub fn gateway_class(&self) -> Option<&ClassSpec> {
        if let Some(GatewayFacts::Class(class)) = self.of_gateways() { Some(class) } else { None }
    }

    /// A Gateway's.
    pub fn gateway(&self) -> Option<&GatewaySpec> {
        if let Some(GatewayFacts::Gateway(gateway)) = self.of_gateways() { Some(gateway) } else { None }
    }

    /// An HTTPRoute's, or that of a route of another kind.
    pub fn route(&self) -> Option<&RouteFacts> {
        if let Some(GatewayFacts::Route(route)) = self.of_gateways() { Some(route) } else { None }
    }

    /// A ReferenceGrant's.
    pub fn grant(&self) -> Option<&GrantSpec> {
        if let Some(GatewayFacts::Grant(grant)) = self.of_gateways() { Some(grant) } else { None }
    }

    /// A BackendTLSPolicy's.
    pub fn tls_policy(&self) -> Option<&TlsPolicySpec> {
        if let Some(GatewayFacts::TlsPolicy(policy)) = self.of_gateways() { Some(policy) } else { None }
    }

    fn of_gateways(&self) -> Option<&GatewayFacts> {
        if let Self::Gateway(facts) = self { Some(facts) } else { None }
    }

    /// A claim's.
    pub fn claim(&self) -> Option<&ClaimFacts> {
        if let Self::Claim(facts) = self { Some(facts) } else { None }
    }

    /// A volume's.
    pub fn volume(&self) -> Option<&VolumeFacts> {
        if let Self::Volume(facts) = self { Some(facts) } else { None }
    }

    /// An attachment's.
    pub fn attachment(&self) -> Option<&AttachmentFacts> {
        if let Self::Attachment(facts) = self { Some(facts) } else { None }
    }

    /// What an autoscaler scales.
    pub fn scaled(&self) -> Option<&Scaled> {
        if let Self::Autoscaler(scaled) = self { Some(scaled) } else { None }
    }

    /// Which objects a workload selects as its own.
    pub fn selector(&self) -> Option<&LabelSelector> {
        if let Self::Workload(selector) = self { selector.as_deref() } else { None }
    }

    /// What chooses the parts of a ClusterRole that is a sum; of others nothing.
    pub fn summed(&self) -> &[LabelSelector] {
        if let Self::Sum(selectors) = self { selectors } else { &[] }
    }

    /// Whether a definition waits for names that another has.
    pub fn names_are_taken(&self) -> bool {
        matches!(self, Self::Definition { names_are_taken: true })
    }

    /// What a Service or a PodDisruptionBudget selects.
    pub fn chooser(&self) -> Option<&LabelSelector> {
        if let Self::Chooser(selector) = self { selector.as_deref() } else { None }
    }

    /// What a workload, a Service or a PodDisruptionBudget selects.
    pub(super) fn any_selector(&self) -> Option<&LabelSelector> {
        self.selector().or(self.chooser())
    }

    /// Whether a Service or a PodDisruptionBudget is about pods with these labels.
    pub fn chooses(&self, labels: &StringMap) -> bool {
        self.chooser().is_some_and(|selector| selector.matches(labels))
    }
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Summing {
    aggregation_rule: Option<AggregationRule>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct AggregationRule {
    cluster_role_selectors: Option<Vec<Value>>,
}

impl Summing {
    /// A selector that cannot be read chooses nothing.
    fn selectors(&self) -> Vec<LabelSelector> {
        let all = self.aggregation_rule.iter().flat_map(|rule| rule.cluster_role_selectors.iter().flatten());
        all.filter_map(|one| LabelSelector::from_json(one).ok()).collect()
    }
}

#[derive(Deserialize)]
struct Accepted {
    status: Option<AcceptedStatus>,
}

#[derive(Deserialize)]
struct AcceptedStatus {
    conditions: Option<Vec<Condition>>,
}

#[derive(Deserialize)]
struct Condition {
    #[serde(rename = "type")]
    of: String,
    status: String,
}

impl Accepted {
    fn names_are_taken(&self) -> bool {
        let mut conditions = self.status.iter().flat_map(|status| status.conditions.iter().flatten());
        conditions.any(|condition| condition.of == "NamesAccepted" && condition.status == "False")
    }
}

/// A selector of plain labels selects nothing if it names none.
fn plain(labels: Option<BTreeMap<String, String>>) -> Option<Box<LabelSelector>> {
    let labels = labels.filter(|labels| !labels.is_empty())?;
    Some(Box::new(LabelSelector::from_map(&labels)))
}

/// A selector that is not there, or cannot be read, selects nothing.
fn structured(value: Option<Value>) -> Option<Box<LabelSelector>> {
    value.and_then(|value| LabelSelector::from_json(&value).ok()).map(Box::new)
}

fn selector<T: DeserializeOwned>(object: &Object) -> Result<Option<T>, ObjectError> {
    object.decode::<Selecting<T>>().map(|read| read.spec.selector)
}
