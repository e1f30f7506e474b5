//! Resolves the nodes that a command selects.

use anyhow::{Result, ensure};
use serde_json::Value;
use xebec_proto::v1::{Representation, Target};

use crate::args::{Connection, Filter, ObjectSelection};
use crate::client::Session;
use crate::commands::selection::{by_name, choose};
use crate::print;

/// A selected node.
pub(super) struct SelectedNode {
    /// Display name, such as `node/n1`.
    pub(super) display_name: String,
    pub(super) target: Target,
    /// The object as last fetched.
    pub(super) object: Value,
}

impl SelectedNode {
    pub(super) fn name(&self) -> &str {
        &self.target.name
    }

    /// Fetches the node again.
    pub(super) async fn refetch(self, session: &Session) -> Result<SelectedNode> {
        Ok(SelectedNode { object: session.get(self.target.clone(), Representation::Object).await?, ..self })
    }
}

/// Connects and fetches the selected nodes. Fails if any is missing, so that none is changed.
pub(super) async fn fetch_selected(
    connection: &Connection,
    choice: &ObjectSelection,
) -> Result<(Session, Vec<SelectedNode>)> {
    let (session, chosen, _) = choose(connection, choice).await?;
    let mut nodes = Vec::new();
    for selected in chosen {
        let is_node = selected.target.resource == "nodes" && selected.target.group.is_empty();
        ensure!(is_node, "{} is not a node: only node types are supported", selected.name);
        nodes.push(
            SelectedNode { display_name: selected.name, target: selected.target, object: Value::Null }
                .refetch(&session)
                .await?,
        );
    }
    if nodes.is_empty() {
        print::note("No nodes found.");
    }
    Ok((session, nodes))
}

/// Selects nodes by name (`n1`, `node/n1`) or by label.
pub(super) fn choice(names: &[String], selector: Option<&str>) -> ObjectSelection {
    let filter = Filter { selector: selector.map(str::to_owned), ..Filter::default() };
    ObjectSelection { what: by_name("nodes", names), filter, ..ObjectSelection::default() }
}
