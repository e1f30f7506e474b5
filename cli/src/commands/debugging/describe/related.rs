//! Sections from related objects: the endpoints of a Service and the pods of a node.

use anyhow::Result;
use serde_json::Value;
use xebec_proto::endpoint::bracket_ipv6;
use xebec_proto::v1::{Kind, Representation};

use super::{allocated, ingress};
use crate::args::Filter;
use crate::client::{Kinds, ListQuery, Session};
use crate::commands::debugging::why::ignore_forbidden;
use crate::print::{self, ColumnOptions, Table};

/// The label of an EndpointSlice that names its Service.
const SERVICE_NAME_LABEL: &str = "kubernetes.io/service-name";
/// Maximum number of endpoints to show.
const MAX_ENDPOINTS: usize = 10;

/// Empty for other kinds, or if the user may not list the related objects.
pub(super) async fn render_sections(session: &Session, kinds: &Kinds, kind: &Kind, object: &Value) -> Result<String> {
    let name = print::name(object);
    let related = match (kind.group.as_str(), kind.plural.as_str()) {
        ("", "services") => endpoints_of(session, kinds, name).await?,
        ("networking.k8s.io", "ingresses") => Some(ingress::render(session, kinds, object).await?),
        ("", "nodes") => {
            let field_selector = Some(format!("spec.nodeName={name}"));
            let filter = Filter { field_selector, all_namespaces: true, ..Filter::default() };
            let kind = kinds.find("pods")?;
            let tables = list(session, kind, &filter, Representation::Table).await?;
            let objects = list(session, kind, &filter, Representation::Object).await?;
            tables.zip(objects).map(|(tables, objects)| pods(&tables) + &allocated::render_section(object, objects))
        }
        _ => None,
    };
    Ok(related.unwrap_or_default())
}

pub(super) async fn endpoints_of(session: &Session, kinds: &Kinds, service: &str) -> Result<Option<String>> {
    let filter = Filter { selector: Some(format!("{SERVICE_NAME_LABEL}={service}")), ..Filter::default() };
    let slices = kinds.find("endpointslices")?;
    Ok(list(session, slices, &filter, Representation::Object).await?.map(|slices| endpoints(&slices)))
}

async fn list(
    session: &Session,
    kind: &Kind,
    filter: &Filter,
    representation: Representation,
) -> Result<Option<Vec<Value>>> {
    let listed = ListQuery { kind, name: None, filter, representation };
    Ok(ignore_forbidden(session.list(&listed).await)?.map(|found| found.items))
}

/// Formats the ready endpoints.
fn endpoints(slices: &[Value]) -> String {
    let items = |list: &Value| list.as_array().cloned().unwrap_or_default();
    let mut entries = Vec::new();
    for slice in slices {
        for endpoint in items(&slice["endpoints"]).iter().filter(|candidate| candidate["conditions"]["ready"] != false)
        {
            let address = bracket_ipv6(endpoint["addresses"][0].as_str().unwrap_or_default());
            entries.extend(items(&slice["ports"]).iter().map(|port| format!("{address}:{}", port["port"])));
        }
    }
    let rest = entries.len().saturating_sub(MAX_ENDPOINTS);
    entries.truncate(MAX_ENDPOINTS);
    let rest = if rest > 0 { format!(" and {rest} more") } else { String::new() };
    let summary = if entries.is_empty() { "<none>".to_owned() } else { entries.join(", ") };
    format!("Endpoints:  {}{rest}\n", print::escape(&summary))
}

fn pods(tables: &[Value]) -> String {
    let mut table = Table::default();
    let column_options = ColumnOptions { namespace: true, ..ColumnOptions::default() };
    tables.iter().for_each(|server_table| table.append(server_table, column_options, "pod"));
    if table.is_empty() { "Pods:  <none>\n".to_owned() } else { format!("Pods:\n{}", table.render_with_header()) }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn slice(addresses: usize) -> Value {
        let endpoint = |index| json!({"addresses": [format!("10.42.0.{index}")], "conditions": {"ready": index > 0}});
        json!({"ports": [{"port": 80}], "endpoints": (0..=addresses).map(endpoint).collect::<Vec<_>>()})
    }

    #[test]
    fn only_ready_endpoints_are_listed() {
        assert_eq!(endpoints(&[slice(0)]), "Endpoints:  <none>\n");
        assert_eq!(endpoints(&[slice(1), slice(2)]), "Endpoints:  10.42.0.1:80, 10.42.0.1:80, 10.42.0.2:80\n");
        assert!(endpoints(&[slice(12)]).ends_with(", 10.42.0.10:80 and 2 more\n"));
        let of_ipv6 = json!({"ports": [{"port": 80}], "endpoints": [{"addresses": ["fd00:42::7"]}]});
        assert_eq!(endpoints(&[of_ipv6]), "Endpoints:  [fd00:42::7]:80\n");
    }

    #[test]
    fn pods_of_a_node_are_listed_with_their_namespaces() {
        let row = json!({"cells": ["web"], "object": {"metadata": {"name": "web", "namespace": "shop"}}});
        let server_table = json!({"columnDefinitions": [{"name": "Name", "priority": 0}], "rows": [row]});
        let section = pods(&[server_table]);
        let words: Vec<&str> = section.split_whitespace().collect();
        assert_eq!(words, ["Pods:", "NAMESPACE", "NAME", "shop", "web"]);
        assert_eq!(pods(&[]), "Pods:  <none>\n");
    }
}
