//! Cumulative traffic counters of network interfaces.

use xebec_node_plan::network::routes::HOST_DEVICE_PREFIX;
use xebec_proto::v1::InterfaceUsage;

/// Name prefixes of interfaces that are not reported: the host ends of pod interfaces, and the bridges between them.
/// Their traffic is also counted on other interfaces.
const IGNORED_PREFIXES: [&str; 6] = [HOST_DEVICE_PREFIX, "veth", "cali", "lxc", "docker", "nerdctl"];

/// Reads the interfaces of a network namespace from a file such as `/proc/PID/net/dev`.
pub(super) fn interfaces(file: &str) -> Vec<InterfaceUsage> {
    std::fs::read_to_string(file).unwrap_or_default().lines().filter_map(interface).collect()
}

/// Parses a line with a name and eight counters per direction. Header lines have no colon.
fn interface(line: &str) -> Option<InterfaceUsage> {
    let (name, numbers) = line.split_once(':')?;
    let name = name.trim();
    if name == "lo" || IGNORED_PREFIXES.iter().any(|prefix| name.starts_with(prefix)) {
        return None;
    }
    let numbers: Vec<u64> = numbers.split_whitespace().map_while(|number| number.parse().ok()).collect();
    let &[
        received_bytes,
        received_packets,
        receive_errors,
        receive_drops,
        _,
        _,
        _,
        _,
        sent_bytes,
        sent_packets,
        send_errors,
        send_drops,
        ..,
    ] = numbers.as_slice()
    else {
        return None;
    };
    Some(InterfaceUsage {
        name: name.to_owned(),
        received_bytes,
        received_packets,
        receive_errors,
        receive_drops,
        sent_bytes,
        sent_packets,
        send_errors,
        send_drops,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn receive_and_transmit_counters_are_parsed() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let table = "Inter-|   Receive                            |  Transmit\n \
            face |bytes    packets errs drop fifo frame compressed multicast|bytes    packets errs drop fifo colls carrier compressed\n    \
            lo:     100       1    0    0    0     0          0         0      100       1    0    0    0     0       0          0\n  \
            eth0:    5000      50    3    4    0     0          0         7     6000      60    1    2    0     0       0          0\n\
            xv1f2e3d: 9       9    0    0    0     0          0         0        9       9    0    0    0     0       0          0\n";
        std::fs::write(file.path(), table).unwrap();
        let eth0 = InterfaceUsage {
            name: "eth0".into(),
            received_bytes: 5000,
            received_packets: 50,
            receive_errors: 3,
            receive_drops: 4,
            sent_bytes: 6000,
            sent_packets: 60,
            send_errors: 1,
            send_drops: 2,
        };
        assert_eq!(interfaces(file.path().to_str().unwrap()), [eth0]);
        assert!(interfaces("/proc/none/net/dev").is_empty());
    }
}
