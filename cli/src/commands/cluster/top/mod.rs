//! Implements `xebec top`: shows the current resource usage of nodes and pods from `metrics.k8s.io`.

mod line;

use anyhow::Result;
use line::Line;
use serde_json::Value;
use xebec_proto::percent::encode;
use xebec_proto::v1::Representation;

use crate::args::{Connection, TopArguments, TopResource};
use crate::client::{Kinds, ListQuery, Session};
use crate::commands::{NO_RESOURCES, no_resources_message};
use crate::print::{self, Table};

const API: &str = "/apis/metrics.k8s.io/v1beta1";

pub(crate) async fn run(connection: &Connection, arguments: TopArguments) -> Result<()> {
    let session = Session::open(connection).await?;
    let response = session.fetch(&path(&arguments, session.namespace())).await?;
    let metrics = response["items"].as_array().map_or(std::slice::from_ref(&response), Vec::as_slice);
    let mut lines: Vec<Line> = match arguments.what {
        TopResource::Nodes => {
            let nodes = list_objects(&session, &arguments).await?;
            nodes.iter().map(|node| Line::of_node(node, metrics, arguments.show_capacity)).collect()
        }
        TopResource::Pods => metrics.iter().flat_map(|pod| Line::of_pod(pod, &arguments)).collect(),
    };
    if lines.is_empty() {
        print::note(&empty_message(&session, &arguments).await?);
        return Ok(());
    }
    line::sort_and_total(&mut lines, &arguments);
    let mut table = Table::new(&columns(&arguments));
    lines.into_iter().for_each(|line| table.push(line.cells(arguments.show_swap)));
    print::out(&table.render_pending(!arguments.no_headers))
}

fn columns(arguments: &TopArguments) -> Vec<&'static str> {
    let swap = ["SWAP(bytes)", "SWAP(%)"].into_iter().filter(|_| arguments.show_swap);
    if arguments.what == TopResource::Nodes {
        return ["NAME", "CPU(cores)", "CPU(%)", "MEMORY(bytes)", "MEMORY(%)"].into_iter().chain(swap).collect();
    }
    let first = [("NAMESPACE", arguments.filter.all_namespaces), ("POD", arguments.containers)];
    let first = first.into_iter().filter(|(_, is_shown)| *is_shown).map(|(name, _)| name);
    first.chain(["NAME", "CPU(cores)", "MEMORY(bytes)"]).chain(swap.take(1)).collect()
}

/// Returns the metrics API path for the request.
fn path(arguments: &TopArguments, namespace: &str) -> String {
    let plural = plural(arguments);
    let is_namespaced = arguments.what == TopResource::Pods && !arguments.filter.all_namespaces;
    let collection = if is_namespaced {
        format!("{API}/namespaces/{}/{plural}", encode(namespace))
    } else {
        format!("{API}/{plural}")
    };
    if let Some(name) = &arguments.name {
        return format!("{collection}/{}", encode(name));
    }
    let filter = [("labelSelector", &arguments.filter.selector), ("fieldSelector", &arguments.filter.field_selector)];
    let query = filter.iter().filter_map(|(name, value)| Some(format!("{name}={}", encode(value.as_deref()?))));
    let query = query.collect::<Vec<_>>().join("&");
    if query.is_empty() { collection } else { format!("{collection}?{query}") }
}

fn plural(arguments: &TopArguments) -> &'static str {
    if arguments.what == TopResource::Pods { "pods" } else { "nodes" }
}

/// Lists the nodes or pods themselves, with or without metrics.
async fn list_objects(session: &Session, arguments: &TopArguments) -> Result<Vec<Value>> {
    let kinds = Kinds::fetch(session).await?;
    let kind = kinds.find(plural(arguments))?;
    let (name, filter) = (arguments.name.as_deref(), &arguments.filter);
    let listed = ListQuery { kind, name, filter, representation: Representation::Object };
    Ok(session.list(&listed).await?.items)
}

/// Returns the message for an empty result: either there are no metrics yet, or there are no objects.
async fn empty_message(session: &Session, arguments: &TopArguments) -> Result<String> {
    if !list_objects(session, arguments).await?.is_empty() {
        return Ok("No metrics are available yet; agents report every 10 s.".to_owned());
    }
    Ok(match arguments.what == TopResource::Pods && !arguments.filter.all_namespaces {
        true => no_resources_message(session, "resources").await,
        false => NO_RESOURCES.to_owned(),
    })
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;
    use crate::args::{Arguments, Command, PodCommand};

    pub(super) fn parsed(line: &str) -> TopArguments {
        let parsed = Arguments::try_parse_from(line.split(' ')).expect(line).command;
        let Command::Pod(PodCommand::Top(arguments)) = parsed else { panic!("{line} is not a top command") };
        arguments
    }

    #[test]
    fn metrics_path_follows_the_arguments() {
        let check =
            |line: &str, expected: &str| assert_eq!(path(&parsed(line), "shop"), format!("{API}/{expected}"), "{line}");
        check("xebec top nodes", "nodes");
        check("xebec top pod web-1", "namespaces/shop/pods/web-1");
        check("xebec top pods -A", "pods");
        check("xebec top pods -l a=b,c", "namespaces/shop/pods?labelSelector=a%3Db%2Cc");
    }

    #[test]
    fn columns_match_kubectl() {
        assert_eq!(columns(&parsed("xebec top pods")), ["NAME", "CPU(cores)", "MEMORY(bytes)"]);
        let all_columns = ["NAMESPACE", "POD", "NAME", "CPU(cores)", "MEMORY(bytes)"];
        assert_eq!(columns(&parsed("xebec top pods -A --containers")), all_columns);
        assert_eq!(columns(&parsed("xebec top pods --show-swap"))[3..], ["SWAP(bytes)"]);
        assert_eq!(columns(&parsed("xebec top nodes --show-swap"))[5..], ["SWAP(bytes)", "SWAP(%)"]);
    }
}
