//! The devices that drivers publish, in pools that are each described by one or more ResourceSlices.
//!
//! A driver updates a pool by writing slices with a higher generation. No device is allocated from the pool until all
//! of them exist.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use k8s_openapi::api::core::v1::NodeSelector;
use k8s_openapi::api::resource::v1 as resource;
use xebec_model::cel::{Value, devices};
use xebec_model::fit::{SelectorTerm, selector_term};
use xebec_model::{Object, ObjectError};

use super::DeviceId;
use crate::node::{NodeAttributes, NodeState};

/// Driver name and pool name.
pub(super) type PoolId = (Arc<str>, Arc<str>);
/// A set of node names.
pub(super) type Nodes = BTreeSet<Arc<str>>;

#[derive(Debug)]
pub(super) struct Device {
    pub(super) id: DeviceId,
    /// The device as a CEL value, for selectors.
    pub(super) value: Value,
    attributes: BTreeMap<String, resource::DeviceAttribute>,
    pub(super) accessible_from: Arc<AccessibleFrom>,
}

/// The nodes that can access a device.
#[derive(Debug)]
pub(super) enum AccessibleFrom {
    Node(Arc<str>),
    Nodes(NodeSelector, Vec<SelectorTerm>),
    AllNodes,
}

impl AccessibleFrom {
    /// Returns `None` if no node selection is set, or it has an unknown form.
    fn read(node: Option<&str>, nodes: Option<&NodeSelector>, all_nodes: Option<bool>) -> Option<Self> {
        match (node, nodes) {
            (Some(node), _) => Some(Self::Node(node.into())),
            (None, Some(nodes)) => {
                Some(Self::Nodes(nodes.clone(), nodes.node_selector_terms.iter().map(selector_term).collect()))
            }
            (None, None) => (all_nodes == Some(true)).then_some(Self::AllNodes),
        }
    }

    fn includes(&self, node: &NodeState) -> bool {
        match self {
            Self::Node(name) => *name == node.name,
            Self::Nodes(_, terms) => {
                let includes =
                    |attributes: &NodeAttributes| terms.iter().any(|term| term.matches(&attributes.labels, &node.name));
                node.offer.as_deref().is_some_and(includes)
            }
            Self::AllNodes => true,
        }
    }
}

impl Device {
    /// Returns `None` for a device that is never allocated because it uses unsupported features.
    fn read(pool: &PoolId, device: &resource::Device, accessible_from: Option<&Arc<AccessibleFrom>>) -> Option<Self> {
        let is_non_empty = |list: Option<usize>| list.is_some_and(|length| length > 0);
        let is_unsupported = is_non_empty(device.taints.as_ref().map(Vec::len))
            || is_non_empty(device.consumes_counters.as_ref().map(Vec::len))
            || is_non_empty(device.binding_conditions.as_ref().map(Vec::len));
        if is_unsupported {
            return None;
        }
        let device_access =
            || AccessibleFrom::read(device.node_name.as_deref(), device.node_selector.as_ref(), device.all_nodes);
        Some(Self {
            id: DeviceId { driver: pool.0.clone(), pool: pool.1.clone(), device: device.name.as_str().into() },
            value: devices::value(&pool.0, device),
            attributes: device.attributes.clone().unwrap_or_default(),
            accessible_from: accessible_from.cloned().or_else(|| device_access().map(Arc::new))?,
        })
    }

    /// Returns an attribute by its fully qualified name. Attributes stored without a domain belong to the driver's
    /// domain.
    pub(super) fn attribute(&self, name: &str) -> Option<&resource::DeviceAttribute> {
        let unqualified_name = || name.strip_prefix(&*self.id.driver)?.strip_prefix('/');
        self.attributes.get(name).or_else(|| self.attributes.get(unqualified_name()?))
    }
}

struct Slice {
    pool: PoolId,
    generation: i64,
    /// The number of slices in its pool.
    pool_slice_count: i64,
    /// The names of all devices, including unsupported ones.
    names: Vec<String>,
    devices: Vec<Device>,
}

impl Slice {
    fn read(object: &Object) -> Result<Self, ObjectError> {
        let spec = object.decode::<resource::ResourceSlice>()?.spec;
        let pool: PoolId = (spec.driver.into(), spec.pool.name.into());
        let accessible_from =
            AccessibleFrom::read(spec.node_name.as_deref(), spec.node_selector.as_ref(), spec.all_nodes).map(Arc::new);
        // A device's own node selection applies only with `perDeviceNodeSelection`.
        let is_placed = accessible_from.is_some() || spec.per_device_node_selection == Some(true);
        let listed = spec.devices.unwrap_or_default();
        let devices = listed.iter().filter(|_| is_placed);
        let devices = devices.filter_map(|device| Device::read(&pool, device, accessible_from.as_ref())).collect();
        let names = listed.iter().map(|device| device.name.clone()).collect();
        Ok(Self {
            generation: spec.pool.generation,
            pool_slice_count: spec.pool.resource_slice_count,
            names,
            devices,
            pool,
        })
    }
}

#[derive(Default)]
struct Pool {
    slices: BTreeSet<Arc<str>>,
    /// The slices of the latest generation.
    current: Vec<Arc<str>>,
    /// Whether all slices of that generation exist and no device name is duplicated.
    is_complete: bool,
    /// The nodes that have its devices; `None` if any device is not local to a single node.
    nodes: Option<Nodes>,
}

/// Returns the union of two node sets, where `None` means all nodes.
fn union(left: Option<Nodes>, right: Option<Nodes>) -> Option<Nodes> {
    let (mut all, right) = left.zip(right)?;
    all.extend(right);
    Some(all)
}

/// The devices accessible from a node.
#[derive(Debug)]
pub(super) struct NodeDevices<'a> {
    pub(super) devices: Vec<&'a Device>,
    /// Whether the list is complete, which it is not while a pool is being updated.
    pub(super) is_complete: bool,
}

#[derive(Default)]
pub(super) struct Inventory {
    slices: BTreeMap<Arc<str>, Slice>,
    pools: BTreeMap<PoolId, Pool>,
    /// The node-local pools, by node.
    local: BTreeMap<Arc<str>, BTreeSet<PoolId>>,
    /// All other pools.
    shared: BTreeSet<PoolId>,
}

impl Inventory {
    /// Adds, updates or, for `None`, removes a slice. Returns the affected nodes; `None` means all.
    pub(super) fn apply(&mut self, name: &str, current: Option<&Object>) -> Result<Option<Nodes>, ObjectError> {
        let slice = current.map(Slice::read).transpose()?;
        let mut affected = Some(Nodes::new());
        if let Some(before) = self.slices.remove(name) {
            affected = self.change(&before.pool, |slices| drop(slices.take(name)));
        }
        if let Some(slice) = slice {
            let (name, pool): (Arc<str>, PoolId) = (name.into(), slice.pool.clone());
            self.slices.insert(name.clone(), slice);
            affected = union(affected, self.change(&pool, |slices| drop(slices.replace(name))));
        }
        Ok(affected)
    }

    /// Changes a pool's slices and updates the derived state. Returns the nodes that had or now have its devices.
    fn change(&mut self, id: &PoolId, change: impl FnOnce(&mut BTreeSet<Arc<str>>)) -> Option<Nodes> {
        let unknown = || Pool { nodes: Some(Nodes::new()), ..Pool::default() };
        let mut pool = self.pools.remove(id).unwrap_or_else(unknown);
        for node in pool.nodes.iter().flatten() {
            let Some(pools) = self.local.get_mut(node) else { continue };
            pools.remove(id);
            if pools.is_empty() {
                self.local.remove(node);
            }
        }
        self.shared.remove(id);
        let before = pool.nodes.take();
        change(&mut pool.slices);
        if pool.slices.is_empty() {
            return before;
        }
        self.refresh_pool(&mut pool);
        for node in pool.nodes.iter().flatten() {
            self.local.entry(node.clone()).or_default().insert(id.clone());
        }
        if pool.nodes.is_none() {
            self.shared.insert(id.clone());
        }
        let affected = union(before, pool.nodes.clone());
        self.pools.insert(id.clone(), pool);
        affected
    }

    fn refresh_pool(&self, pool: &mut Pool) {
        let slices = pool.slices.iter().filter_map(|name| Some((name, self.slices.get(name)?)));
        let mut current: Vec<(&Arc<str>, &Slice)> = slices.collect();
        let newest = current.iter().map(|(_, slice)| slice.generation).max();
        current.retain(|(_, slice)| Some(slice.generation) == newest);
        let names: Vec<&String> = current.iter().flat_map(|(_, slice)| &slice.names).collect();
        let is_distinct = names.iter().collect::<BTreeSet<_>>().len() == names.len();
        let count = i64::try_from(current.len()).unwrap_or(i64::MAX);
        let is_complete = is_distinct && current.iter().all(|(_, slice)| slice.pool_slice_count == count);
        let devices = current.iter().flat_map(|(_, slice)| &slice.devices);
        let nodes = devices.map(|device| match &*device.accessible_from {
            AccessibleFrom::Node(name) => Some(name.clone()),
            AccessibleFrom::Nodes(..) | AccessibleFrom::AllNodes => None,
        });
        let nodes: Option<Nodes> = nodes.collect();
        let current: Vec<Arc<str>> = current.into_iter().map(|(name, _)| name.clone()).collect();
        (pool.nodes, pool.current, pool.is_complete) = (nodes, current, is_complete);
    }

    /// Returns the nodes that have a pool's devices, or `None` if any node may have them.
    pub(super) fn nodes_of(&self, pool: &PoolId) -> Option<&Nodes> {
        self.pools.get(pool)?.nodes.as_ref()
    }

    /// Returns the devices accessible from a node.
    pub(super) fn accessible_devices(&self, node: &NodeState) -> NodeDevices<'_> {
        let mut view = NodeDevices { devices: Vec::new(), is_complete: true };
        let local = self.local.get(&node.name).into_iter().flatten();
        for pool in local.chain(&self.shared).filter_map(|id| self.pools.get(id)) {
            let slices = pool.current.iter().filter_map(|name| self.slices.get(name));
            let mut devices =
                slices.flat_map(|slice| &slice.devices).filter(|device| device.accessible_from.includes(node));
            if pool.is_complete {
                view.devices.extend(devices);
            } else {
                view.is_complete &= devices.next().is_none();
            }
        }
        view
    }
}
