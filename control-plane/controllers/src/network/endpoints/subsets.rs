//! Converts a Service's endpoints to Endpoints subsets: one per set of ports, with ready and not-ready addresses listed
//! separately.

use k8s_openapi::api::core::v1::ServiceSpec;
use serde_json::{Value, json};
use xebec_model::networking::service::families;
use xebec_model::value::{list, text};

use crate::network::endpoint_slice;
use crate::network::endpoint_slice::EndpointGroup;
use crate::resource::ObjectRef;
use crate::state::ClusterState;

/// Maximum addresses per object, because watchers receive all of them on every change.
const MAX_ADDRESSES: usize = 1_000;

struct Subset {
    ports: Vec<Value>,
    ready: Vec<Value>,
    not_ready: Vec<Value>,
}

/// Returns the subsets, and whether addresses were truncated.
pub(super) fn desired(state: &ClusterState, service: &ObjectRef, spec: &ServiceSpec) -> (Vec<Value>, bool) {
    let first_family = families(spec).first().map_or("IPv4", |family| family.name());
    let groups = endpoint_slice::desired_groups(state, service, spec).into_iter();
    // A Service without ports is valid; a pod that has none of the Service's ports is omitted.
    let has_ports = |group: &EndpointGroup| !group.ports.is_empty() || spec.ports.iter().flatten().next().is_none();
    let mut subsets: Vec<Subset> = groups
        .filter(|((family, _), group)| *family == first_family && has_ports(group))
        .map(|(_, group)| subset(group, spec.publish_not_ready_addresses == Some(true)))
        .collect();
    let is_truncated = truncate(&mut subsets);
    (subsets.into_iter().filter_map(Subset::into_value).collect(), is_truncated)
}

/// Counts the addresses in these subsets.
pub(super) fn count(subsets: &[Value]) -> usize {
    subsets.iter().map(|subset| list(subset, "/addresses").len() + list(subset, "/notReadyAddresses").len()).sum()
}

/// Omits terminating pods, unless the Service sets `publishNotReadyAddresses`.
fn subset(group: EndpointGroup, publish_not_ready: bool) -> Subset {
    let has_condition = |endpoint: &Value, condition: &str| endpoint["conditions"][condition] == true;
    let mut endpoints: Vec<Value> = group.endpoints.into_values().collect();
    endpoints.retain(|endpoint| publish_not_ready || !has_condition(endpoint, "terminating"));
    endpoints.sort_by(|left, right| text(left, "/addresses/0").cmp(&text(right, "/addresses/0")));
    let (ready, not_ready): (Vec<Value>, Vec<Value>) =
        endpoints.into_iter().partition(|endpoint| has_condition(endpoint, "ready"));
    let addresses = |endpoints: Vec<Value>| endpoints.into_iter().map(address).collect();
    Subset {
        ports: group.ports.into_iter().map(port).collect(),
        ready: addresses(ready),
        not_ready: addresses(not_ready),
    }
}

fn address(mut endpoint: Value) -> Value {
    let mut address = json!({"ip": endpoint["addresses"][0].take()});
    for field in ["hostname", "nodeName", "targetRef"] {
        if let Some(value) = endpoint.get_mut(field) {
            address[field] = value.take();
        }
    }
    address
}

/// Removes an empty port name, which Endpoints omit, unlike slices.
fn port(mut port: Value) -> Value {
    if let Some(fields) = port.as_object_mut().filter(|fields| fields.get("name").is_some_and(|name| name == "")) {
        fields.remove("name");
    }
    port
}

/// Truncates to the address limit, preferring ready addresses and shrinking the subsets proportionally. Returns whether
/// any were dropped.
fn truncate(subsets: &mut [Subset]) -> bool {
    let ready: usize = subsets.iter().map(|subset| subset.ready.len()).sum();
    let not_ready: usize = subsets.iter().map(|subset| subset.not_ready.len()).sum();
    if ready + not_ready <= MAX_ADDRESSES {
        return false;
    }
    share(subsets.iter_mut().map(|subset| &mut subset.ready), ready, MAX_ADDRESSES);
    share(subsets.iter_mut().map(|subset| &mut subset.not_ready), not_ready, MAX_ADDRESSES.saturating_sub(ready));
    true
}

/// Truncates the lists proportionally to at most `limit` addresses in total.
fn share<'a>(lists: impl Iterator<Item = &'a mut Vec<Value>>, total: usize, limit: usize) {
    let mut remaining = limit.min(total);
    for list in lists {
        let share = (list.len() * limit).div_ceil(total.max(1)).min(list.len()).min(remaining);
        list.truncate(share);
        remaining -= share;
    }
}

impl Subset {
    /// Returns `None` if the subset has no addresses.
    fn into_value(self) -> Option<Value> {
        let fields = [("addresses", self.ready), ("notReadyAddresses", self.not_ready), ("ports", self.ports)];
        let non_empty = fields.into_iter().filter(|(_, list)| !list.is_empty());
        let subset: serde_json::Map<String, Value> =
            non_empty.map(|(field, list)| (field.to_owned(), Value::Array(list))).collect();
        (subset.contains_key("addresses") || subset.contains_key("notReadyAddresses")).then_some(Value::Object(subset))
    }
}
