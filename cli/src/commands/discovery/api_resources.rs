//! Implements `xebec api-resources`: lists the served resources, each in its preferred version.

use std::collections::BTreeSet;

use anyhow::Result;
use serde_json::{Value, json};
use xebec_proto::v1::Kind;

use crate::args::{ApiResourcesArguments, Connection, Output, ResourceOrder};
use crate::client::{Kinds, Session, api_version_of};
use crate::commands::wants_document;
use crate::print::{self, Table};

pub(crate) async fn run(connection: &Connection, arguments: ApiResourcesArguments) -> Result<()> {
    let kinds = Kinds::fetch(&Session::open(connection).await?).await?;
    let chosen = choose(kinds.all(), &arguments);
    if wants_document(arguments.output) {
        return print::out(&print::document(&document(&chosen), arguments.output)?);
    }
    if arguments.output == Output::Name {
        return print::out(&print::escape(&chosen.iter().map(|kind| format!("{}\n", name(kind))).collect::<String>()));
    }
    print::out(&table(&chosen, arguments.output == Output::Wide).render_pending(!arguments.no_headers))
}

/// Filters and sorts the kinds according to the flags.
fn choose<'a>(kinds: &'a [Kind], arguments: &ApiResourcesArguments) -> Vec<&'a Kind> {
    let contains_all = |actual: &[String], wanted: &[String]| wanted.iter().all(|word| actual.contains(word));
    let mut seen = BTreeSet::new();
    let mut chosen: Vec<&Kind> = kinds
        .iter()
        .filter(|kind| seen.insert((&kind.group, &kind.plural)))
        .filter(|kind| arguments.api_group.as_ref().is_none_or(|group| *group == kind.group))
        .filter(|kind| arguments.namespaced.is_none_or(|namespaced| namespaced == kind.namespaced))
        .filter(|kind| {
            contains_all(&kind.verbs, &arguments.verbs) && contains_all(&kind.categories, &arguments.categories)
        })
        .collect();
    let key = |kind: &&Kind| match arguments.sort_by {
        None => kind.group.clone(),
        Some(ResourceOrder::Name) => kind.plural.clone(),
        Some(ResourceOrder::Kind) => kind.kind.clone(),
    };
    chosen.sort_by_key(|kind| (key(kind), kind.plural.clone()));
    chosen
}

/// Formats a resource name such as `deployments.apps`.
fn name(kind: &Kind) -> String {
    if kind.group.is_empty() { kind.plural.clone() } else { format!("{}.{}", kind.plural, kind.group) }
}

fn table(kinds: &[&Kind], wide: bool) -> Table {
    let columns = ["NAME", "SHORTNAMES", "APIVERSION", "NAMESPACED", "KIND", "VERBS", "CATEGORIES"];
    let column_count = if wide { columns.len() } else { columns.len() - 2 };
    let mut table = Table::new(&columns[..column_count]);
    for kind in kinds {
        let mut row = vec![
            kind.plural.clone(),
            kind.short_names.join(","),
            api_version_of(kind),
            kind.namespaced.to_string(),
            kind.kind.clone(),
            kind.verbs.join(","),
            kind.categories.join(","),
        ];
        row.truncate(column_count);
        table.push(row);
    }
    table
}

/// Returns the kinds as an `APIResourceList`.
fn document(kinds: &[&Kind]) -> Value {
    let resource = |kind: &&Kind| {
        json!({
            "name": kind.plural, "singularName": kind.singular, "namespaced": kind.namespaced, "kind": kind.kind,
            "group": kind.group, "version": kind.version, "verbs": kind.verbs, "shortNames": kind.short_names,
            "categories": kind.categories,
        })
    };
    let resources: Vec<Value> = kinds.iter().map(resource).collect();
    json!({ "apiVersion": "v1", "kind": "APIResourceList", "groupVersion": "", "resources": resources })
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;
    use crate::args::{Arguments, Command, OperatorCommand};

    fn kind(group: &str, version: &str, kind: &str, plural: &str, namespaced: bool) -> Kind {
        Kind {
            group: group.to_owned(),
            version: version.to_owned(),
            kind: kind.to_owned(),
            plural: plural.to_owned(),
            namespaced,
            verbs: vec!["get".to_owned(), "list".to_owned()],
            categories: if plural == "pods" { vec!["all".to_owned()] } else { Vec::new() },
            ..Kind::default()
        }
    }

    fn check(flags: &str, expected: &[&str]) {
        let kinds = [
            kind("", "v1", "Pod", "pods", true),
            kind("", "v1", "Node", "nodes", false),
            kind("autoscaling", "v2", "HorizontalPodAutoscaler", "horizontalpodautoscalers", true),
            kind("autoscaling", "v1", "HorizontalPodAutoscaler", "horizontalpodautoscalers", true),
            kind("apps", "v1", "Deployment", "deployments", true),
        ];
        let line = format!("xebec api-resources {flags}");
        let Command::Operator(OperatorCommand::ApiResources(arguments)) =
            Arguments::parse_from(line.split_whitespace()).command
        else {
            panic!("{line} should parse as api-resources")
        };
        let found: Vec<String> = choose(&kinds, &arguments)
            .into_iter()
            .map(|kind| format!("{}/{}", api_version_of(kind), kind.plural))
            .collect();
        assert_eq!(found, expected, "{flags}");
    }

    #[test]
    fn resources_are_filtered_and_sorted_like_kubectl() {
        let scaler = "autoscaling/v2/horizontalpodautoscalers";
        check("", &["v1/nodes", "v1/pods", "apps/v1/deployments", scaler]);
        check("--sort-by name", &["apps/v1/deployments", scaler, "v1/nodes", "v1/pods"]);
        check("--sort-by kind", &["apps/v1/deployments", scaler, "v1/nodes", "v1/pods"]);
        check("--namespaced=false", &["v1/nodes"]);
        check("--namespaced --api-group=", &["v1/pods"]);
        check("--api-group=apps", &["apps/v1/deployments"]);
        check("--verbs=get,delete", &[]);
        check("--verbs=list --categories all", &["v1/pods"]);
    }

    #[test]
    fn wide_table_has_two_more_columns() {
        let pod = kind("", "v1", "Pod", "pods", true);
        assert_eq!(table(&[&pod], true).render_pending(false), "pods         v1    true   Pod   get,list   all\n");
        assert_eq!(table(&[&pod], false).render_pending(false), "pods         v1    true   Pod\n");
    }
}
