//! Implements `xebec get`: prints server-side tables or the objects themselves.

mod order;
mod watch;

use anyhow::{Result, ensure};
use serde_json::{Value, json};
use xebec_proto::v1::{Kind, Representation};

use crate::args::{Connection, Filter, Format, GetArguments, Output};
use crate::client::{ListQuery, Selected, Session};
use crate::commands::selection::check_names;
use crate::commands::tally::Tally;
use crate::commands::{NO_RESOURCES, OnMissing, files, get_named, list_all, list_of, no_resources_message, raw};
use crate::print::{self, ColumnOptions, Table};

pub(crate) async fn run(connection: &Connection, arguments: GetArguments) -> Result<()> {
    if let Some(path) = &arguments.raw {
        return raw::get(connection, path).await;
    }
    let (session, kinds, manifests) = files::open(connection, &arguments.files).await?;
    let session = session.stale(arguments.stale).at(arguments.at).with_page_size(arguments.chunk_size);
    let mut selected = match manifests.is_empty() {
        true => kinds.select(&arguments.what)?,
        false => files::selected(&kinds, &manifests)?,
    };
    selected.iter_mut().for_each(|selection| selection.subresource = arguments.subresource.clone().unwrap_or_default());
    if arguments.watch || arguments.watch_only {
        ensure!(selected.len() == 1, "--watch supports only one resource type at a time");
        return watch::run(&session, &selected[0], &arguments).await;
    }
    let mut tally = Tally::default();
    match arguments.printing.is_human_readable() {
        true => tables(&session, &selected, &arguments, &mut tally).await?,
        false => documents(&session, &selected, &arguments, &mut tally).await?,
    }
    tally.finish()
}

fn is_wide(arguments: &GetArguments) -> bool {
    arguments.printing.format == Some(Format::Plain(Output::Wide))
}

async fn tables(session: &Session, selected: &[Selected], arguments: &GetArguments, tally: &mut Tally) -> Result<()> {
    let mut printed = 0;
    let several = selected.iter().any(|selection| selection.kind != selected[0].kind);
    let mut table = Table::default();
    for (index, selection) in selected.iter().enumerate() {
        let mut server_tables = server_tables(session, selection, arguments, tally).await?;
        if let Some(path) = &arguments.sort_by {
            // A table has only the objects' metadata, so fetch the objects to sort by other fields.
            let mut objects = find(session, selection, arguments, Representation::Object, &mut Tally::silent()).await?;
            order::sort(&mut objects, path);
            order::arrange(&mut server_tables, &objects);
        }
        for server_table in &mut server_tables {
            print::label(server_table, &arguments.label_columns);
            table.append(server_table, column_options(arguments, &selection.kind, several), &prefix(&selection.kind));
        }
        if selected.get(index + 1).is_some_and(|next| next.kind == selection.kind) {
            continue;
        }
        let mut table = std::mem::take(&mut table);
        if table.is_empty() {
            continue;
        }
        let gap = if printed > 0 && !arguments.no_headers { "\n" } else { "" };
        print::out(&format!("{gap}{}", table.render_pending(!arguments.no_headers)))?;
        printed += 1;
    }
    if printed == 0 && !tally.has_failed() && !arguments.ignore_not_found {
        print::note(&empty_message(session, selected, &arguments.filter).await);
    }
    Ok(())
}

/// Returns the server-side tables, or a client-side table of names and ages.
async fn server_tables(
    session: &Session,
    selection: &Selected,
    arguments: &GetArguments,
    tally: &mut Tally,
) -> Result<Vec<Value>> {
    if arguments.server_print && arguments.subresource.is_none() {
        return find(session, selection, arguments, Representation::Table, tally).await;
    }
    let objects = find(session, selection, arguments, Representation::Object, tally).await?;
    let now = jiff::Timestamp::now();
    let row = |object: &Value| {
        let created = object["metadata"]["creationTimestamp"].as_str().and_then(|text| text.parse().ok());
        let age = created
            .map_or_else(|| "<unknown>".to_owned(), |created| crate::commands::debugging::events::age(created, now));
        json!({ "cells": [print::name(object), age], "object": { "metadata": object["metadata"] } })
    };
    let columns = json!([{ "name": "Name", "priority": 0 }, { "name": "Age", "priority": 0 }]);
    Ok(vec![json!({ "columnDefinitions": columns, "rows": objects.iter().map(row).collect::<Vec<_>>() })])
}

fn column_options(arguments: &GetArguments, kind: &Kind, several: bool) -> ColumnOptions {
    ColumnOptions {
        wide: is_wide(arguments),
        namespace: arguments.filter.all_namespaces && kind.namespaced,
        labels: arguments.show_labels,
        kind: several || arguments.show_kind,
    }
}

fn prefix(kind: &Kind) -> String {
    print::qualified_name(kind, "").trim_end_matches('/').to_owned()
}

/// Returns the message for an empty result.
pub(in crate::commands) async fn empty_message(session: &Session, selected: &[Selected], filter: &Filter) -> String {
    match selected.iter().all(|selection| selection.kind.namespaced) && !filter.all_namespaces {
        true => no_resources_message(session, "resources").await,
        false => NO_RESOURCES.to_owned(),
    }
}

async fn documents(
    session: &Session,
    selected: &[Selected],
    arguments: &GetArguments,
    tally: &mut Tally,
) -> Result<()> {
    let mut objects = Vec::new();
    for selection in selected {
        let found = find(session, selection, arguments, Representation::Object, tally).await?;
        objects.extend(found.into_iter().map(|object| (selection.kind.clone(), object)));
    }
    if let Some(path) = &arguments.sort_by {
        objects.sort_by(|(_, selection), (_, other)| order::compare(path, selection, other));
    }
    if objects.is_empty() && (tally.has_failed() || arguments.ignore_not_found) {
        return Ok(());
    }
    if arguments.printing.format == Some(Format::Plain(Output::Name)) {
        let names = objects.iter().map(|(kind, object)| print::qualified_name(kind, print::name(object)) + "\n");
        return print::out(&print::escape(&names.collect::<String>()));
    }
    let single = matches!(selected, [selection] if selection.names.len() == 1);
    let mut items: Vec<Value> = objects.into_iter().map(|(_, object)| object).collect();
    let document = match items.pop() {
        Some(only) if single && items.is_empty() => only,
        last => {
            items.extend(last);
            list_of(items)
        }
    };
    write(&document, arguments)
}

fn write(document: &Value, arguments: &GetArguments) -> Result<()> {
    if let Some(Format::Columns(columns)) = &arguments.printing.format {
        let items = document["items"].as_array().map_or(std::slice::from_ref(document), Vec::as_slice);
        return print::out(&print::columns(columns, items).render_pending(!arguments.no_headers));
    }
    print::out(&print::formatted(document, &arguments.printing)?.unwrap_or_default())
}

/// Returns the named objects, or all that match the filter.
async fn find(
    session: &Session,
    selection: &Selected,
    arguments: &GetArguments,
    representation: Representation,
    tally: &mut Tally,
) -> Result<Vec<Value>> {
    let filter = &arguments.filter;
    if selection.names.is_empty() {
        ensure!(arguments.subresource.is_none(), "--subresource requires object names");
        let listed = ListQuery { kind: &selection.kind, name: None, filter, representation };
        return list_all(session, &listed, tally).await;
    }
    check_names(filter, &selection.kind)?;
    let missing = if arguments.ignore_not_found { OnMissing::Skip } else { OnMissing::Report };
    get_named(session, selection, representation, missing, tally).await
}
