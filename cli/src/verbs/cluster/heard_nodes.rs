//! How many nodes each master hears. A master that workers cannot reach looks healthy in every other line of `cluster status`.

use serde_json::{Value, json};
use xebec_proto::v1::HeardNodes;

/// One line with the counts, and a warning for each master that hears fewer nodes than another. Empty without nodes.
pub(super) fn text(masters: &[HeardNodes]) -> String {
    let registered = masters.iter().map(|one| one.registered).max().unwrap_or(0);
    if registered == 0 {
        return String::new();
    }
    let masters = by_name(masters);
    let counts: Vec<String> = masters.iter().map(|one| format!("{} hears {}", one.master, one.heard)).collect();
    let mut text = format!("Nodes:     {registered} ({})\n", counts.join(", "));
    let most = masters.iter().map(|one| one.heard).max().unwrap_or(0);
    for HeardNodes { master, heard, .. } in masters.into_iter().filter(|one| one.heard < most) {
        text += &format!(
            "\nWARNING:   {master} hears {heard} of {registered} nodes, another master {most}; check that all nodes can reach \
             its API address (`xebec cluster members`)\n"
        );
    }
    text
}

pub(super) fn document(masters: &[HeardNodes]) -> Value {
    let entry = |one: &HeardNodes| json!({"master": one.master, "heard": one.heard, "registered": one.registered});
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
    fn a_master_that_hears_fewer_nodes_than_another_gets_a_warning() {
        assert_eq!(text(&[master("m1", 0, 0)]), "");
        assert_eq!(text(&[master("m2", 2, 3), master("m1", 2, 3)]), "Nodes:     3 (m1 hears 2, m2 hears 2)\n");
        let uneven = text(&[master("m1", 2, 2), master("m3", 0, 2)]);
        assert!(uneven.contains("\nWARNING:   m3 hears 0 of 2 nodes, another master 2; check"), "{uneven}");
        assert!(!uneven.contains("WARNING:   m1"), "{uneven}");
    }
}
