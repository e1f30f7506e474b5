//! The fields that are parsed from an object in addition to its metadata: only those that are read on every change.

use std::collections::BTreeMap;
use std::sync::Arc;

use k8s_openapi::api::core::v1::{Node, Service};
use k8s_openapi::api::discovery::v1::EndpointSlice;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use xebec_gateway::spec::{GatewayClassSpec, GatewaySpec, GrantSpec, TlsPolicySpec};
use xebec_model::node::NodeInfo;
use xebec_model::object::{Object, ObjectError, SpecOf};
use xebec_model::pod::PodInfo;
use xebec_model::selectors::LabelSelector;
use xebec_model::storage::{AttachmentInfo, ClaimInfo, VolumeInfo};
use xebec_model::{StringMap, pod};

use super::gateway::{GatewayApiInfo, RouteInfo};
use super::ingress::IngressInfo;
use crate::resource::Resource;

/// The parsed fields of an object, by kind.
#[derive(Clone, Debug)]
pub enum ObjectInfo {
    Pod(Object),
    Node(Object),
    /// A workload's selector. `None` if it cannot be parsed; it then selects nothing.
    Workload(Option<Box<LabelSelector>>),
    /// The pod selector of a Service or PodDisruptionBudget. `None` selects nothing.
    Chooser(Option<Box<LabelSelector>>),
    /// The selectors of a ClusterRole's `aggregationRule`; empty if it is not aggregated.
    Sum(Vec<LabelSelector>),
    /// A CustomResourceDefinition.
    Definition {
        /// Whether another definition already uses the requested names.
        names_are_taken: bool,
    },
    Ingress(Box<IngressInfo>),
    /// The controller name of an IngressClass.
    IngressClass(String),
    /// Any Gateway API kind.
    Gateway(Box<GatewayApiInfo>),
    Claim(Arc<ClaimInfo>),
    Volume(Arc<VolumeInfo>),
    Attachment(Arc<AttachmentInfo>),
    /// The scale target of a HorizontalPodAutoscaler.
    Autoscaler(Box<ScaleTarget>),
    /// Only the metadata is needed.
    None,
}

/// The scale target of an autoscaler, in the same namespace.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct ScaleTarget {
    kind: String,
    name: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct AutoscalerSpec {
    scale_target_ref: ScaleTarget,
}

#[derive(Deserialize)]
struct WithSelector<T> {
    spec: SelectorSpec<T>,
}

#[derive(Deserialize)]
struct SelectorSpec<T> {
    selector: Option<T>,
}

impl ObjectInfo {
    /// Parses an object. If it cannot be decoded as its kind, returns `None` with the error.
    pub(super) fn read(resource: Resource, object: &Object) -> (Self, Option<ObjectError>) {
        let info = match resource {
            Resource::PODS if object.pod().is_some() => Ok(Self::Pod(object.clone())),
            Resource::PODS => pod::decode(&object.to_value()).map(|_| Self::None).map_err(ObjectError::Decode),
            Resource::NODES if object.node().is_some() => Ok(Self::Node(object.clone())),
            Resource::NODES => object.decode::<Node>().map(|_| Self::None),
            Resource::DEPLOYMENTS | Resource::REPLICA_SETS | Resource::STATEFUL_SETS | Resource::DAEMON_SETS => {
                selector::<Value>(object).map(|value| Self::Workload(from_label_selector(value)))
            }
            Resource::JOBS => selector::<Value>(object).map(|value| Self::Workload(from_label_selector(value))),
            Resource::REPLICATION_CONTROLLERS => selector(object).map(|labels| Self::Workload(from_label_map(labels))),
            Resource::BUDGETS => selector::<Value>(object).map(|value| Self::Chooser(from_label_selector(value))),
            Resource::SERVICES => match object.service() {
                Some(service) => Ok(Self::Chooser(from_label_map(service.spec.selector.clone()))),
                None => object.decode::<Service>().map(|_| Self::None),
            },
            Resource::ENDPOINT_SLICES if object.endpoint_slice().is_none() => {
                object.decode::<EndpointSlice>().map(|_| Self::None)
            }
            Resource::CLUSTER_ROLES => object.decode::<AggregatedRole>().map(|role| Self::Sum(role.selectors())),
            Resource::INGRESSES => IngressInfo::read(object).map(|ingress| Self::Ingress(Box::new(ingress))),
            Resource::INGRESS_CLASSES => super::ingress::controller(object).map(Self::IngressClass),
            Resource::CLAIMS => object.claim().cloned().map(Self::Claim).ok_or(ObjectError::NoFacts),
            Resource::VOLUMES => object.volume().cloned().map(Self::Volume).ok_or(ObjectError::NoFacts),
            Resource::ATTACHMENTS => object.attachment().cloned().map(Self::Attachment).ok_or(ObjectError::NoFacts),
            Resource::DEVICE_CLAIMS if object.device_claim().is_none() => Err(ObjectError::NoFacts),
            Resource::AUTOSCALERS => object.decode::<SpecOf<AutoscalerSpec>>().map(|read| match read.spec {
                Some(spec) => Self::Autoscaler(Box::new(spec.scale_target_ref)),
                None => Self::None,
            }),
            Resource::DEFINITIONS => object
                .decode::<DefinitionView>()
                .map(|definition| Self::Definition { names_are_taken: definition.names_are_taken() }),
            other if other.group == xebec_gateway::GROUP => GatewayApiInfo::read(other, object)
                .map(|info| info.map_or(Self::None, |info| Self::Gateway(Box::new(info)))),
            _ => Ok(Self::None),
        };
        info.map_or_else(|error| (Self::None, Some(error)), |info| (info, None))
    }

    pub fn pod(&self) -> Option<&PodInfo> {
        if let Self::Pod(object) = self { object.pod() } else { None }
    }

    pub fn node(&self) -> Option<&NodeInfo> {
        if let Self::Node(object) = self { object.node() } else { None }
    }

    pub fn ingress(&self) -> Option<&IngressInfo> {
        if let Self::Ingress(info) = self { Some(info) } else { None }
    }

    /// Returns the controller name of an IngressClass.
    pub fn ingress_controller(&self) -> Option<&str> {
        if let Self::IngressClass(controller) = self { Some(controller) } else { None }
    }

    pub fn gateway_class(&self) -> Option<&GatewayClassSpec> {
        if let Some(GatewayApiInfo::Class(class)) = self.gateway_api() { Some(class) } else { None }
    }

    pub fn gateway(&self) -> Option<&GatewaySpec> {
        if let Some(GatewayApiInfo::Gateway(gateway)) = self.gateway_api() { Some(gateway) } else { None }
    }

    /// Returns the info of a route of any kind.
    pub fn route(&self) -> Option<&RouteInfo> {
        if let Some(GatewayApiInfo::Route(route)) = self.gateway_api() { Some(route) } else { None }
    }

    pub fn grant(&self) -> Option<&GrantSpec> {
        if let Some(GatewayApiInfo::Grant(grant)) = self.gateway_api() { Some(grant) } else { None }
    }

    pub fn tls_policy(&self) -> Option<&TlsPolicySpec> {
        if let Some(GatewayApiInfo::TlsPolicy(policy)) = self.gateway_api() { Some(policy) } else { None }
    }

    fn gateway_api(&self) -> Option<&GatewayApiInfo> {
        if let Self::Gateway(info) = self { Some(info) } else { None }
    }

    pub fn claim(&self) -> Option<&ClaimInfo> {
        if let Self::Claim(info) = self { Some(info) } else { None }
    }

    pub fn volume(&self) -> Option<&VolumeInfo> {
        if let Self::Volume(info) = self { Some(info) } else { None }
    }

    pub fn attachment(&self) -> Option<&AttachmentInfo> {
        if let Self::Attachment(info) = self { Some(info) } else { None }
    }

    /// Returns an autoscaler's scale target.
    pub fn scale_target(&self) -> Option<&ScaleTarget> {
        if let Self::Autoscaler(scale_target) = self { Some(scale_target) } else { None }
    }

    /// Returns a workload's selector.
    pub fn selector(&self) -> Option<&LabelSelector> {
        if let Self::Workload(selector) = self { selector.as_deref() } else { None }
    }

    /// Returns the aggregation selectors of a ClusterRole; empty for any other object.
    pub fn aggregation_selectors(&self) -> &[LabelSelector] {
        if let Self::Sum(selectors) = self { selectors } else { &[] }
    }

    /// Whether a CustomResourceDefinition has a name conflict with another.
    pub fn names_are_taken(&self) -> bool {
        matches!(self, Self::Definition { names_are_taken: true })
    }

    /// Returns the pod selector of a Service or PodDisruptionBudget.
    pub fn pod_selector(&self) -> Option<&LabelSelector> {
        if let Self::Chooser(selector) = self { selector.as_deref() } else { None }
    }

    /// Returns the selector of a workload, Service or PodDisruptionBudget.
    pub(super) fn any_selector(&self) -> Option<&LabelSelector> {
        self.selector().or(self.pod_selector())
    }

    /// Whether a Service or PodDisruptionBudget selects pods with these labels.
    pub fn selects(&self, labels: &StringMap) -> bool {
        self.pod_selector().is_some_and(|selector| selector.matches(labels))
    }
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct AggregatedRole {
    aggregation_rule: Option<AggregationRule>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct AggregationRule {
    cluster_role_selectors: Option<Vec<Value>>,
}

impl AggregatedRole {
    /// A selector that cannot be parsed selects nothing.
    fn selectors(&self) -> Vec<LabelSelector> {
        let selectors = self.aggregation_rule.iter().flat_map(|rule| rule.cluster_role_selectors.iter().flatten());
        selectors.filter_map(|selector| LabelSelector::from_json(selector).ok()).collect()
    }
}

#[derive(Deserialize)]
struct DefinitionView {
    status: Option<DefinitionStatus>,
}

#[derive(Deserialize)]
struct DefinitionStatus {
    conditions: Option<Vec<Condition>>,
}

#[derive(Deserialize)]
struct Condition {
    #[serde(rename = "type")]
    of: String,
    status: String,
}

impl DefinitionView {
    fn names_are_taken(&self) -> bool {
        let mut conditions = self.status.iter().flat_map(|status| status.conditions.iter().flatten());
        conditions.any(|condition| condition.of == "NamesAccepted" && condition.status == "False")
    }
}

/// Converts a label map to a selector. An empty map selects nothing.
fn from_label_map(labels: Option<BTreeMap<String, String>>) -> Option<Box<LabelSelector>> {
    let labels = labels.filter(|labels| !labels.is_empty())?;
    Some(Box::new(LabelSelector::from_map(&labels)))
}

/// Parses a label selector. A missing or invalid one selects nothing.
fn from_label_selector(value: Option<Value>) -> Option<Box<LabelSelector>> {
    value.and_then(|value| LabelSelector::from_json(&value).ok()).map(Box::new)
}

fn selector<T: DeserializeOwned>(object: &Object) -> Result<Option<T>, ObjectError> {
    object.decode::<WithSelector<T>>().map(|read| read.spec.selector)
}
