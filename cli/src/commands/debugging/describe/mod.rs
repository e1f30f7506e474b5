//! Implements `xebec describe`: shows an object of any kind, and its events, in readable form.
//!
//! Except for Ingresses, fields are shown as a tree with readable labels, and conditions and events as tables.
//! So new kinds are described as well as pods.

mod allocated;
mod ingress;
mod related;
mod secret;
mod summary;
mod tree;

use anyhow::Result;
pub(in crate::commands) use secret::conceal_values;
use serde_json::Value;
use xebec_proto::v1::{Kind, Representation};

use super::events;
use super::why::ignore_forbidden;
use crate::args::{Connection, DescribeArguments, Filter};
use crate::client::{Kinds, ListQuery, Selected, Session};
use crate::commands::basic::get;
use crate::commands::selection::check_names;
use crate::commands::tally::Tally;
use crate::commands::{OnMissing, files, get_named, list_all};
use crate::print;

pub(crate) async fn run(connection: &Connection, arguments: DescribeArguments) -> Result<()> {
    let (session, kinds, manifests) = files::open(connection, &arguments.files).await?;
    let session = session.with_page_size(arguments.chunk_size);
    let selected = match manifests.is_empty() {
        true => kinds.select(&arguments.what)?,
        false => files::selected(&kinds, &manifests)?,
    };
    let allows_prefix = has_one_name(&arguments.what);
    let mut first = true;
    let mut tally = Tally::default();
    for selection in &selected {
        for object in find(&session, selection, (&arguments.filter, allows_prefix), &mut tally).await? {
            let gap = if std::mem::take(&mut first) { "" } else { "\n\n" };
            let scoped = object["metadata"]["namespace"].as_str().map(|namespace| session.in_namespace(namespace));
            let scoped = scoped.as_ref().unwrap_or(&session);
            let related = related::render_sections(scoped, &kinds, &selection.kind, &object).await?;
            let events = match arguments.show_events {
                true => events_table(scoped, &kinds, &selection.kind, &object).await?,
                false => String::new(),
            };
            print::out(&format!("{gap}{}{related}{events}", print::escape(&tree::render(&secret::conceal(object)))))?;
        }
    }
    if first && !tally.has_failed() {
        print::note(&get::empty_message(&session, &selected, &arguments.filter).await);
    }
    tally.finish()
}

/// Whether the arguments have the form `pod web-`, where the name may be a prefix. `pod/web-` and `pod web- db-` name
/// exact objects.
fn has_one_name(resource_args: &[String]) -> bool {
    matches!(resource_args, [kind, name] if !kind.contains('/') && !name.is_empty())
}

async fn find(
    session: &Session,
    selection: &Selected,
    (filter, allows_prefix): (&Filter, bool),
    tally: &mut Tally,
) -> Result<Vec<Value>> {
    if selection.names.is_empty() {
        let listed = ListQuery { kind: &selection.kind, name: None, filter, representation: Representation::Object };
        return list_all(session, &listed, tally).await;
    }
    check_names(filter, &selection.kind)?;
    if allows_prefix {
        let found = find_by_prefix(session, selection, filter).await?;
        if !found.is_empty() {
            return Ok(found);
        }
    }
    get_named(session, selection, Representation::Object, OnMissing::Report, tally).await
}

/// Returns the objects whose names have this prefix, unless one has exactly this name.
async fn find_by_prefix(session: &Session, selection: &Selected, filter: &Filter) -> Result<Vec<Value>> {
    let name = &selection.names[0];
    // An error is reported later, when the object is fetched by name.
    if !matches!(session.find(session.target(&selection.kind, None, name)).await, Ok(None)) {
        return Ok(Vec::new());
    }
    let listed = ListQuery { kind: &selection.kind, name: None, filter, representation: Representation::Object };
    let mut found = ignore_forbidden(session.list(&listed).await)?.map(|response| response.items).unwrap_or_default();
    found.retain(|object| print::name(object).starts_with(name.as_str()));
    Ok(found)
}

/// Formats an object's events as a table. Events of a cluster-scoped object, such as a node, are searched in all
/// namespaces.
async fn events_table(session: &Session, kinds: &Kinds, kind: &Kind, object: &Value) -> Result<String> {
    let filter = Filter {
        selector: None,
        field_selector: Some(events::field_selector_for(kind, print::name(object))),
        all_namespaces: !kind.namespaced,
    };
    let listed =
        ListQuery { kind: kinds.find("events")?, name: None, filter: &filter, representation: Representation::Object };
    let found = session.list(&listed).await?.items;
    let namespace = object["metadata"]["namespace"].as_str();
    let is_for_object = |event: &Value| {
        events::is_in_group(kind, event)
            && (namespace.is_none() || event["metadata"]["namespace"].as_str() == namespace)
    };
    let matching = found.into_iter().filter(is_for_object);
    let mut table = events::table(false);
    events::rows(&mut table, matching.collect(), false);
    Ok(if table.is_empty() {
        "Events:  <none>\n".to_owned()
    } else {
        format!("Events:\n{}", table.render_with_header())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn single_name_may_be_a_prefix() {
        let check = |line: &str| has_one_name(&line.split(' ').map(str::to_owned).collect::<Vec<_>>());
        assert!(check("pod web-"));
        assert!(!check("pod") && !check("pod/web-") && !check("pod/a pod/b") && !check("pod a b") && !check("pod "));
    }
}
