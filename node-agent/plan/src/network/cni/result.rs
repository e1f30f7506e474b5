//! Parses the results and errors of CNI plugins.

use std::net::IpAddr;

use ipnetwork::IpNetwork;
use serde_json::Value;

use super::DEVICE;
use crate::network::addresses::Addresses;

/// An unusable CNI result.
#[derive(Debug, thiserror::Error)]
pub enum ResultError {
    #[error("the CNI plugins assigned no IP address to the pod")]
    NoAddress,
}

/// The network configuration that a pod received.
#[derive(Clone, Debug, PartialEq)]
pub struct Attachment {
    /// The addresses of the pod's primary interface.
    pub addresses: Addresses,
    /// The network's DNS settings in `resolv.conf` format.
    pub resolv_conf: Option<String>,
}

/// Parses the result of the last plugin.
pub fn parse_result(result: &Value) -> Result<Attachment, ResultError> {
    let ips = result["ips"].as_array().into_iter().flatten().filter(|ip| is_on_primary_interface(result, ip));
    let all: Vec<IpAddr> = ips.filter_map(|ip| Some(ip["address"].as_str()?.parse::<IpNetwork>().ok()?.ip())).collect();
    let v6 = all.iter().find_map(|address| match address {
        IpAddr::V6(address) => Some(*address),
        IpAddr::V4(_) => None,
    });
    let addresses = match (all.iter().find(|address| address.is_ipv4()), v6) {
        (Some(first), v6) => Addresses { first: *first, v6 },
        (None, Some(only)) => IpAddr::V6(only).into(),
        (None, None) => return Err(ResultError::NoAddress),
    };
    Ok(Attachment { addresses, resolv_conf: resolv_conf(&result["dns"]) })
}

/// Whether an IP belongs to the pod's primary interface. Results also list host interfaces and additional pod
/// interfaces.
fn is_on_primary_interface(result: &Value, ip: &Value) -> bool {
    let Some(number) = ip["interface"].as_u64().and_then(|number| usize::try_from(number).ok()) else { return true };
    let device = &result["interfaces"][number];
    device["name"] == DEVICE && device["sandbox"].as_str().is_some_and(|sandbox| !sandbox.is_empty())
}

fn resolv_conf(dns: &Value) -> Option<String> {
    let strings = |field: &str| {
        let all = dns[field].as_array().into_iter().flatten().filter_map(Value::as_str);
        // Drop values with whitespace, which could inject additional lines.
        all.filter(|word| !word.contains(char::is_whitespace)).map(str::to_owned).collect::<Vec<_>>()
    };
    let servers = strings("nameservers");
    let line = |name: &str, strings: Vec<String>| {
        if strings.is_empty() { String::new() } else { format!("{name} {}\n", strings.join(" ")) }
    };
    let text: String = servers.iter().map(|server| format!("nameserver {server}\n")).collect();
    (!servers.is_empty()).then(|| text + &line("search", strings("search")) + &line("options", strings("options")))
}

/// Extracts the error message from a failed plugin's output.
pub fn error_message(output: &[u8]) -> Option<String> {
    let error: Value = serde_json::from_slice(output).ok()?;
    let message = error["msg"].as_str().filter(|message| !message.is_empty())?;
    match error["details"].as_str().filter(|details| !details.is_empty()) {
        Some(details) => Some(format!("{message}: {details}")),
        None => Some(message.to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn pod_addresses_are_those_of_the_primary_interface() {
        let interfaces = json!([
            {"name": "cni0"}, {"name": "veth1"}, {"name": "eth0", "sandbox": "/x/net"}, {"name": "net1", "sandbox": "/x/net"},
        ]);
        let ip = |address: &str, interface: usize| json!({"address": address, "interface": interface});
        let ips = json!([ip("10.9.0.1/24", 0), ip("10.8.0.2/24", 3), ip("fd00::5/64", 2), ip("10.9.0.5/24", 2)]);
        let dns = json!({"nameservers": ["10.9.0.53"], "search": ["a.example", "b c"], "domain": "a.example"});
        let parsed = parse_result(&json!({"interfaces": interfaces, "ips": ips, "dns": dns})).unwrap();
        let addresses = Addresses { first: "10.9.0.5".parse().unwrap(), v6: Some("fd00::5".parse().unwrap()) };
        assert_eq!(parsed.addresses, addresses);
        assert_eq!(parsed.resolv_conf.as_deref(), Some("nameserver 10.9.0.53\nsearch a.example\n"));
        let plain = parse_result(&json!({"ips": [{"address": "fd00::7/64"}], "dns": {}})).unwrap();
        assert_eq!((plain.addresses.first.to_string().as_str(), plain.resolv_conf), ("fd00::7", None));
        assert!(parse_result(&json!({"ips": [ip("10.9.0.1/24", 0)], "interfaces": interfaces})).is_err());
    }

    #[test]
    fn plugin_error_includes_message_and_details() {
        let error = json!({"cniVersion": "1.0.0", "code": 7, "msg": "no range", "details": "set ipam.ranges"});
        assert_eq!(error_message(error.to_string().as_bytes()).as_deref(), Some("no range: set ipam.ranges"));
        assert_eq!(error_message(b"panic"), None);
    }
}
