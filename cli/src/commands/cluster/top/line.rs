//! The rows of `xebec top`: resource usage and, for nodes, utilization in percent.

use std::cmp::Reverse;

use serde_json::Value;
use xebec_model::Quantity;

use crate::args::{TopArguments, TopOrder};
use crate::print;

const MEBIBYTE: i64 = 1024 * 1024;
const UNKNOWN: &str = "<unknown>";

/// Amounts of CPU, memory and swap.
#[derive(Clone, Copy, Default)]
struct Amounts {
    millicores: i64,
    bytes: i64,
    /// Swap in bytes. `None` if it was not measured or the node has no swap.
    swap_bytes: Option<i64>,
}

/// One row of the table.
pub(super) struct Line {
    /// The name columns, including namespace and pod where those are shown.
    names: Vec<String>,
    /// `None` if there are no metrics.
    used: Option<Amounts>,
    /// For a container, the usage of its whole pod. Otherwise the same as `used`.
    pod_total: Amounts,
    /// The node's capacity or allocatable resources.
    capacity: Option<Amounts>,
}

impl Amounts {
    fn of(value: &Value) -> Amounts {
        let amount = |field: &str| value[field].as_str().and_then(|text| Quantity::parse(text).ok());
        Amounts {
            millicores: amount("cpu").map_or(0, |amount| amount.milli_value()),
            bytes: amount("memory").map_or(0, |amount| amount.value()),
            swap_bytes: amount("swap").map(|amount| amount.value()),
        }
    }

    fn plus(self, other: Amounts) -> Amounts {
        Amounts {
            millicores: self.millicores.saturating_add(other.millicores),
            bytes: self.bytes.saturating_add(other.bytes),
            swap_bytes: self.swap_bytes.into_iter().chain(other.swap_bytes).reduce(i64::saturating_add),
        }
    }
}

impl Line {
    /// Returns the row of a node. `metrics` holds the metrics of the nodes that have reported.
    pub(super) fn of_node(node: &Value, metrics: &[Value], shows_capacity: bool) -> Line {
        let name = print::name(node);
        let used = metrics.iter().find(|known| print::name(known) == name).map(|known| Amounts::of(&known["usage"]));
        let capacity = Amounts::of(&node["status"][if shows_capacity { "capacity" } else { "allocatable" }]);
        let capacity = Amounts { swap_bytes: node["status"]["nodeInfo"]["swap"]["capacity"].as_i64(), ..capacity };
        Line { names: vec![name.to_owned()], used, pod_total: used.unwrap_or_default(), capacity: Some(capacity) }
    }

    /// Returns one row for the pod, or one per container.
    pub(super) fn of_pod(pod: &Value, arguments: &TopArguments) -> Vec<Line> {
        let namespace = pod["metadata"]["namespace"].as_str().filter(|_| arguments.filter.all_namespaces);
        let names: Vec<String> = namespace.into_iter().chain([print::name(pod)]).map(str::to_owned).collect();
        let containers = pod["containers"].as_array().map(Vec::as_slice).unwrap_or_default();
        let pod_total =
            containers.iter().map(|entry| Amounts::of(&entry["usage"])).fold(Amounts::default(), Amounts::plus);
        if !arguments.containers {
            return vec![Line { names, used: Some(pod_total), pod_total, capacity: None }];
        }
        let entry = |container: &Value| {
            let name = container["name"].as_str().unwrap_or_default().to_owned();
            let names = names.iter().cloned().chain([name]).collect();
            Line { names, used: Some(Amounts::of(&container["usage"])), pod_total, capacity: None }
        };
        containers.iter().map(entry).collect()
    }

    /// Returns the table cells, with swap if `shows_swap` is set.
    pub(super) fn cells(self, shows_swap: bool) -> Vec<String> {
        let cpu = |used: Amounts| format!("{}m", used.millicores);
        let memory = |used: Amounts| mebibytes(used.bytes);
        let swapped = if shows_swap { self.swapped() } else { Vec::new() };
        let usage_cells = match (self.used, self.capacity) {
            (Some(used), None) => vec![cpu(used), memory(used)],
            (Some(used), Some(capacity)) => {
                vec![
                    cpu(used),
                    percentage(used.millicores, capacity.millicores),
                    memory(used),
                    percentage(used.bytes, capacity.bytes),
                ]
            }
            (None, _) => vec![UNKNOWN.to_owned(); 4],
        };
        self.names.into_iter().chain(usage_cells).chain(swapped).collect()
    }

    /// Returns the swap cells: usage and, for a node, the percentage of its swap capacity.
    fn swapped(&self) -> Vec<String> {
        let used = self.used.and_then(|used| used.swap_bytes);
        match (used, self.capacity) {
            (Some(used), None) => vec![mebibytes(used)],
            (None, None) => vec![UNKNOWN.to_owned()],
            (used, Some(capacity)) => match used.zip(capacity.swap_bytes) {
                Some((used, capacity)) => vec![mebibytes(used), percentage(used, capacity)],
                None => vec![UNKNOWN.to_owned(); 2],
            },
        }
    }
}

fn mebibytes(bytes: i64) -> String {
    format!("{}Mi", bytes / MEBIBYTE)
}

fn percentage(used: i64, capacity: i64) -> String {
    used.saturating_mul(100)
        .checked_div(capacity)
        .map_or_else(|| UNKNOWN.to_owned(), |percentage| format!("{percentage}%"))
}

/// Sorts the rows as requested and appends the total if requested. Containers stay grouped by pod.
pub(super) fn sort_and_total(lines: &mut Vec<Line>, arguments: &TopArguments) {
    let descending = |amount_of: fn(Amounts) -> i64| {
        move |line: &Line| Reverse((amount_of(line.pod_total), line.used.map(amount_of)))
    };
    match arguments.sort_by {
        Some(TopOrder::Cpu) => lines.sort_by_key(descending(|amounts| amounts.millicores)),
        Some(TopOrder::Memory) => lines.sort_by_key(descending(|amounts| amounts.bytes)),
        None => {}
    }
    if arguments.sum {
        let blank_columns = lines.first().map_or(0, |line| line.names.len() - 1);
        let names = vec![String::new(); blank_columns].into_iter().chain(["TOTAL".to_owned()]).collect();
        let used = lines.iter().filter_map(|line| line.used).fold(Amounts::default(), Amounts::plus);
        let capacity = lines.iter().filter_map(|line| line.capacity).reduce(Amounts::plus);
        lines.push(Line { names, used: Some(used), pod_total: used, capacity });
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::super::tests::parsed;
    use super::*;

    fn pod(name: &str, containers: &[(&str, &str, &str)]) -> Value {
        let container_metrics =
            |(name, cpu, memory): &(&str, &str, &str)| json!({"name": name, "usage": {"cpu": cpu, "memory": memory}});
        let containers: Vec<Value> = containers.iter().map(container_metrics).collect();
        json!({"metadata": {"name": name, "namespace": "n"}, "containers": containers})
    }

    fn top(line: &str) -> Vec<Vec<String>> {
        let arguments = parsed(line);
        let pods = [pod("a", &[("x", "1000000n", "3Mi")]), pod("b", &[("y", "500u", "1Mi"), ("z", "2m", "1Ki")])];
        let mut lines: Vec<Line> = pods.iter().flat_map(|pod| Line::of_pod(pod, &arguments)).collect();
        sort_and_total(&mut lines, &arguments);
        lines.into_iter().map(|line| line.cells(arguments.show_swap)).collect()
    }

    #[test]
    fn rows_are_sorted_by_usage_with_the_total_last() {
        assert_eq!(top("xebec top pods")[0], ["a", "1m", "3Mi"]);
        assert_eq!(top("xebec top pods -A --sort-by=cpu")[0], ["n", "b", "3m", "1Mi"]);
        assert_eq!(top("xebec top pods -A --sort-by=memory --sum")[2], ["", "TOTAL", "4m", "4Mi"]);
        assert_eq!(top("xebec top pods --containers --sort-by=cpu")[0], ["b", "z", "2m", "0Mi"]);
    }

    #[test]
    fn node_row_shows_utilization() {
        let node = |name: &str| {
            let amounts = |cpu: &str| json!({"cpu": cpu, "memory": "2Gi"});
            json!({"metadata": {"name": name}, "status": {"allocatable": amounts("2"), "capacity": amounts("4")}})
        };
        let metrics = [json!({"metadata": {"name": "n1"}, "usage": {"cpu": "500m", "memory": "1Gi"}})];
        let cells = |name: &str, capacity| Line::of_node(&node(name), &metrics, capacity).cells(false);
        assert_eq!(cells("n1", false), ["n1", "500m", "25%", "1024Mi", "50%"]);
        assert_eq!(cells("n1", true)[2], "12%");
        assert_eq!(cells("n2", false), ["n2", "<unknown>", "<unknown>", "<unknown>", "<unknown>"]);
    }

    #[test]
    fn swap_is_unknown_without_swap_capacity_or_metrics() {
        let node = |capacity: Value| {
            let node = json!({"metadata": {"name": "n"}, "status": {"nodeInfo": {"swap": {"capacity": capacity}}}});
            let metrics = json!({"metadata": {"name": "n"}, "usage": {"cpu": "1", "memory": "1Gi", "swap": "1Gi"}});
            Line::of_node(&node, &[metrics], false).cells(true).split_off(5)
        };
        assert_eq!(node(json!(4_294_967_296_i64)), ["1024Mi", "25%"]);
        assert_eq!(node(Value::Null), ["<unknown>", "<unknown>"]);
        assert_eq!(top("xebec top pods --show-swap")[0], ["a", "1m", "3Mi", "<unknown>"]);
        let container = |swap: &str| json!({"usage": {"cpu": "1m", "memory": "1Mi", "swap": swap}});
        let pod = json!({"metadata": {"name": "c"}, "containers": [container("2Mi"), container("1Mi")]});
        let lines = Line::of_pod(&pod, &parsed("xebec top pods --show-swap"));
        assert_eq!(lines.into_iter().flat_map(|line| line.cells(true)).collect::<Vec<_>>(), ["c", "2m", "2Mi", "3Mi"]);
    }
}
