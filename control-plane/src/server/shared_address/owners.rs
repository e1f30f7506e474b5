//! Finds the object that an address belongs to, which need not answer for it at the moment.

use std::net::IpAddr;

use serde_json::Value;
use xebec_apiserver::cache::Cache;
use xebec_kinds::kinds::{NODE, SERVICE};
use xebec_model::value::list;

/// Returns the kind and name of a Node or Service with this address.
pub(super) fn find(cache: &Cache, address: IpAddr) -> Option<String> {
    [&NODE, &SERVICE].into_iter().find_map(|kind| {
        let owner = cache.list(kind, None).into_iter().find(|stored| has_address(&stored.to_value(), address))?;
        Some(format!("{} {}", kind.kind, owner.object.meta().name))
    })
}

fn has_address(object: &Value, address: IpAddr) -> bool {
    let of_node = list(object, "/status/addresses").iter().map(|entry| &entry["address"]);
    let of_balancer = list(object, "/status/loadBalancer/ingress").iter().map(|entry| &entry["ip"]);
    of_node
        .chain(of_balancer)
        .chain(list(object, "/spec/externalIPs"))
        .any(|text| text.as_str().is_some_and(|text| text.parse() == Ok(address)))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn nodes_and_load_balancers_own_their_addresses() {
        let node = json!({"status": {"addresses": [{"address": "w1"}, {"address": "fd00:0::9"}]}});
        let service = json!({"status": {"loadBalancer": {"ingress": [{"ip": "fd00::9"}]}}});
        for object in [node, service, json!({"spec": {"externalIPs": ["fd00::9"]}})] {
            assert_eq!(
                ["fd00::9", "fd00::8"].map(|address| has_address(&object, address.parse().unwrap())),
                [true, false]
            );
        }
    }
}
