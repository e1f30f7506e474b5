//! Shows how many nodes each master receives heartbeats from. A master that workers cannot reach looks healthy in every
//! other line of `cluster status`.

use serde_json::{Value, json};
use xebec_proto::v1::HeardNodes;

/// Returns one line with the counts, and a warning for each master that sees fewer nodes than another. Empty if there
/// are no nodes.
pub(super) fn text(masters: &[HeardNodes]) -> String {
    let registered = masters.iter().map(|counts_of_master| counts_of_master.registered).max().unwrap_or(0);
    if registered == 0 {
        return String::new();
    }
    let masters = by_name(masters);
    let counts: Vec<String> = masters
        .iter()
        .map(|counts_of_master| format!("{} sees {}", counts_of_master.master, counts_of_master.heard))
        .collect();
    let mut text = format!("Nodes:     {registered} ({})\n", counts.join(", "));
    let most = masters.iter().map(|counts_of_master| counts_of_master.heard).max().unwrap_or(0);
    for HeardNodes { master, heard, .. } in masters.into_iter().filter(|counts_of_master| counts_of_master.heard < most)
    {
        text += &format!(
            "\nWARNING:   {master} receives heartbeats from {heard} of {registered} nodes, another master \
             from {most}; check that all nodes can reach its API address (`xebec cluster members`)\n"
        );
    }
    text
}

pub(super) fn document(masters: &[HeardNodes]) -> Value {
    let entry = |counts_of_master: &HeardNodes| json!({"master": counts_of_master.master, "heard": counts_of_master.heard, "registered": counts_of_master.registered});
    by_name(masters).into_iter().map(entry).collect()
}

fn by_name(masters: &[HeardNodes]) -> Vec<&HeardNodes> {
    let mut sorted: Vec<&HeardNodes> = masters.iter().collect();
    sorted.sort_by(|a, b| a.master.cmp(&b.master));
    sorted
}

#[cfg(test)]
mod tests {
    use super::*;

    fn master(name: &str, heard: u32, registered: u32) -> HeardNodes {
        HeardNodes { master: name.to_owned(), heard, registered }
    }

    #[test]
    fn master_that_sees_fewer_nodes_gets_a_warning() {
        assert_eq!(text(&[master("m1", 0, 0)]), "");
        assert_eq!(text(&[master("m2", 2, 3), master("m1", 2, 3)]), "Nodes:     3 (m1 sees 2, m2 sees 2)\n");
        let uneven = text(&[master("m1", 2, 2), master("m3", 0, 2)]);
        assert!(
            uneven.contains("\nWARNING:   m3 receives heartbeats from 0 of 2 nodes, another master from 2; check"),
            "{uneven}"
        );
        assert!(!uneven.contains("WARNING:   m1"), "{uneven}");
    }
}
