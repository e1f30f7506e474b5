//! The scheduler's view of a ResourceClaim: its allocated devices or its requests.

use std::collections::BTreeSet;
use std::sync::Arc;

use k8s_openapi::api::resource::v1 as resource;
use xebec_model::cel::devices::DeviceSelector;
use xebec_model::devices::device_claim::DeviceClaimInfo;
use xebec_model::fit::{SelectorTerm, selector_term};
use xebec_model::kinds::POD;
use xebec_model::{Object, ObjectError};

use super::DeviceId;
use crate::volumes::ClaimKey;

const EXACT_COUNT: &str = "ExactCount";
const ALL: &str = "All";

pub(super) struct Claim {
    pub(super) uid: Arc<str>,
    /// The UID of the pod that the claim was created for, if any.
    pub(super) owner: Option<Arc<str>>,
    pub(super) is_deleting: bool,
    /// The UIDs in `reservedFor`.
    pub(super) consumers: BTreeSet<Arc<str>>,
    pub(super) state: ClaimState,
}

pub(super) enum ClaimState {
    Allocated {
        /// The devices held exclusively, that is, without admin access.
        devices: Vec<DeviceId>,
        /// The nodes that can access the devices; `None` for all nodes.
        accessible_from: Option<Vec<SelectorTerm>>,
    },
    /// Not allocated yet.
    Unallocated(Arc<ClaimRequests>),
    /// The requests are invalid or unsupported, for this reason.
    Invalid(String),
}

/// A claim's device requests.
pub(super) struct ClaimRequests {
    /// The serialized spec, which is equal for claims with the same requests.
    pub(super) spec: Arc<[u8]>,
    pub(super) requests: Vec<Vec<RequestOption>>,
    info: Arc<DeviceClaimInfo>,
}

/// A request, or one of its `firstAvailable` alternatives.
#[derive(Debug)]
pub(super) struct RequestOption {
    /// The name of the top-level request.
    pub(super) request: String,
    /// The name in allocation results: `<request>` or `<request>/<alternative>`.
    pub(super) name: String,
    pub(super) class: Arc<str>,
    pub(super) selectors: Vec<DeviceSelector>,
    /// The number of devices; `None` for all matching devices.
    pub(super) count: Option<usize>,
    /// Whether it has admin access, which allows devices that are allocated to others.
    pub(super) is_admin: bool,
}

impl RequestOption {
    /// Whether it is one of these requests. An empty list means all requests.
    pub(super) fn is_among(&self, requests: Option<&[String]>) -> bool {
        let requests = requests.unwrap_or_default();
        requests.is_empty() || requests.contains(&self.request) || requests.contains(&self.name)
    }
}

impl Claim {
    pub(super) fn read(key: &ClaimKey, object: &Object) -> Result<Self, ObjectError> {
        let (meta, info) = (object.meta(), object.device_claim().ok_or(ObjectError::NoFacts)?);
        let state = match &info.allocation {
            Some(allocation) => allocated(info, allocation),
            None => match ClaimRequests::read(info, object.member("spec").unwrap_or_default()) {
                Ok(claim_requests) => ClaimState::Unallocated(Arc::new(claim_requests)),
                Err(error) => ClaimState::Invalid(format!("claim {}/{}{error}", key.0, key.1)),
            },
        };
        Ok(Self {
            uid: meta.uid.as_str().into(),
            owner: meta.controller().filter(|owner| owner.is(&POD)).map(|owner| owner.uid.as_str().into()),
            is_deleting: meta.deletion_timestamp.is_some(),
            consumers: info.reserved_for.iter().map(|item| item.uid.as_str().into()).collect(),
            state,
        })
    }

    /// Returns the devices that the claim holds exclusively.
    pub(super) fn devices(&self) -> &[DeviceId] {
        if let ClaimState::Allocated { devices, .. } = &self.state { devices } else { &[] }
    }
}

fn allocated(info: &DeviceClaimInfo, allocation: &resource::AllocationResult) -> ClaimState {
    let exclusive = info.results().filter(|result| result.admin_access != Some(true));
    let nodes = allocation.node_selector.as_ref();
    ClaimState::Allocated {
        devices: exclusive.map(|result| DeviceId::new(&result.driver, &result.pool, &result.device)).collect(),
        accessible_from: nodes.map(|nodes| nodes.node_selector_terms.iter().map(selector_term).collect()),
    }
}

impl ClaimRequests {
    /// The error is a message suffix, to be appended to the claim's name.
    fn read(info: &Arc<DeviceClaimInfo>, spec: &[u8]) -> Result<Self, String> {
        Ok(Self {
            spec: spec.into(),
            requests: info.devices.requests.iter().flatten().map(choices).collect::<Result<_, _>>()?,
            info: info.clone(),
        })
    }

    /// Returns the attribute constraints across the devices of several requests.
    pub(super) fn constraints(&self) -> &[resource::DeviceConstraint] {
        self.info.devices.constraints.as_deref().unwrap_or_default()
    }

    /// Returns the configuration for the drivers.
    pub(super) fn config(&self) -> &[resource::DeviceClaimConfiguration] {
        self.info.devices.config.as_deref().unwrap_or_default()
    }
}

/// The fields that exact requests and subrequests have in common.
struct RequestFields<'a> {
    class: &'a str,
    mode: Option<&'a str>,
    count: Option<i64>,
    selectors: Option<&'a [resource::DeviceSelector]>,
    has_capacity: bool,
    is_admin: bool,
}

fn choices(request: &resource::DeviceRequest) -> Result<Vec<RequestOption>, String> {
    let exactly = request.exactly.as_ref().map(|item| {
        let fields = RequestFields {
            class: &item.device_class_name,
            mode: item.allocation_mode.as_deref(),
            count: item.count,
            selectors: item.selectors.as_deref(),
            has_capacity: item.capacity.is_some(),
            is_admin: item.admin_access == Some(true),
        };
        choice(request, request.name.clone(), &fields)
    });
    let first = request.first_available.iter().flatten().map(|item| {
        let fields = RequestFields {
            class: &item.device_class_name,
            mode: item.allocation_mode.as_deref(),
            count: item.count,
            selectors: item.selectors.as_deref(),
            has_capacity: item.capacity.is_some(),
            is_admin: false,
        };
        choice(request, format!("{}/{}", request.name, item.name), &fields)
    });
    exactly.into_iter().chain(first).collect()
}

fn choice(
    request: &resource::DeviceRequest,
    name: String,
    fields: &RequestFields<'_>,
) -> Result<RequestOption, String> {
    if fields.has_capacity {
        return Err(format!(", request {name}: asks for capacity, which is not supported"));
    }
    let count = match fields.mode.unwrap_or(EXACT_COUNT) {
        EXACT_COUNT => Some(usize::try_from(fields.count.unwrap_or(1)).unwrap_or(usize::MAX)),
        ALL => None,
        mode => return Err(format!(", request {name}: unsupported count mode {mode}")),
    };
    Ok(RequestOption {
        request: request.name.clone(),
        class: fields.class.into(),
        selectors: compile(fields.selectors).map_err(|error| format!(": {error}"))?,
        count,
        is_admin: fields.is_admin,
        name,
    })
}

/// Compiles the CEL selectors of a request or a DeviceClass.
pub(super) fn compile(selectors: Option<&[resource::DeviceSelector]>) -> Result<Vec<DeviceSelector>, String> {
    let compiled = selectors.unwrap_or_default().iter().enumerate().map(|(index, selector)| {
        let text = selector.cel.as_ref().map_or("", |cel| cel.expression.as_str());
        DeviceSelector::compile(text).map_err(|error| format!("selector #{index}: CEL compile error: {error}"))
    });
    compiled.collect()
}
