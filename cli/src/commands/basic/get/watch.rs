//! Implements `get --watch`: prints the current objects, then every change.

use anyhow::{Result, bail, ensure};
use serde_json::{Value, json};
use tokio_stream::StreamExt;
use xebec_proto::v1::watch_event::Type;
use xebec_proto::v1::{Representation, WatchEvent};

use super::{column_options, prefix};
use crate::args::{Format, GetArguments, Output};
use crate::client::{self, ListQuery, Selected, Session};
use crate::print::{self, ColumnOptions, Table};

/// Prints watch events in the requested format.
struct Printer<'a> {
    selected: &'a Selected,
    arguments: &'a GetArguments,
    column_options: ColumnOptions,
    table: Table,
    header: bool,
}

/// Lists, then watches from the list's revision. A closed stream is resumed from the last revision.
pub(super) async fn run(session: &Session, selected: &Selected, arguments: &GetArguments) -> Result<()> {
    ensure!(selected.names.len() <= 1, "--watch supports only a single object or all objects of one type");
    let session = &session.in_namespace(selected.namespace.as_deref().unwrap_or(session.namespace()));
    let listed = ListQuery {
        kind: &selected.kind,
        name: selected.names.first().map(String::as_str),
        filter: &arguments.filter,
        representation: if arguments.printing.is_human_readable() {
            Representation::Table
        } else {
            Representation::Object
        },
    };
    let column_options = column_options(arguments, &selected.kind, false);
    let mut printer =
        Printer { selected, arguments, column_options, table: Table::default(), header: !arguments.no_headers };
    let response = session.list(&listed).await?;
    if !arguments.watch_only {
        let items: Vec<Value> =
            response.items.into_iter().map(|item| with_event_type(Type::Added, item, arguments)).collect();
        printer.print(&items)?;
    }
    let mut revision = response.revision;
    loop {
        let mut events = session.watch(&listed, revision).await?;
        while let Some(event) = events.next().await {
            match event {
                Err(error) if client::is_connection_error(&error) => break, // Resume the watch on another master.
                event => revision = printer.handle(&event?)?.max(revision),
            }
        }
    }
}

impl Printer<'_> {
    /// Prints an event and returns its revision.
    fn handle(&mut self, event: &WatchEvent) -> Result<u64> {
        let object = event.object.clone().unwrap_or_default();
        let value: Value = serde_json::from_slice(&object.json).unwrap_or_default();
        match event.r#type() {
            Type::Error => {
                bail!("the watch ended: {}", value["message"].as_str().unwrap_or("the server gave no reason"))
            }
            Type::Bookmark | Type::Unspecified => {}
            Type::Added | Type::Modified | Type::Deleted => {
                self.print(&[with_event_type(event.r#type(), value, self.arguments)])?
            }
        }
        Ok(object.revision)
    }

    fn print(&mut self, items: &[Value]) -> Result<()> {
        match &self.arguments.printing.format {
            None | Some(Format::Plain(Output::Table | Output::Wide)) => self.rows(items),
            Some(Format::Plain(Output::Name)) => self.names(items),
            Some(Format::Columns(columns)) => {
                let header = std::mem::take(&mut self.header);
                print::out(&print::columns(columns, items).render_pending(header))
            }
            Some(format) => items.iter().try_for_each(|item| {
                let separator = if *format == Format::Plain(Output::Yaml) { "---\n" } else { "" };
                let text = print::formatted(item, &self.arguments.printing)?.unwrap_or_default();
                print::out(&format!("{separator}{text}"))
            }),
        }
    }

    fn names(&self, items: &[Value]) -> Result<()> {
        let name = |item: &Value| print::qualified_name(&self.selected.kind, print::name(item));
        items.iter().try_for_each(|item| print::line(&print::escape(&name(item))))
    }

    fn rows(&mut self, items: &[Value]) -> Result<()> {
        for item in items {
            let mut item = item.clone();
            print::label(&mut item, &self.arguments.label_columns);
            self.table.append(&item, self.column_options, &prefix(&self.selected.kind));
        }
        if self.table.is_empty() {
            return Ok(());
        }
        let header = std::mem::take(&mut self.header);
        print::out(&self.table.render_pending(header))
    }
}

/// With `--output-watch-events`, adds the event type: as a last column, or as a wrapper around the object.
fn with_event_type(change: Type, object: Value, arguments: &GetArguments) -> Value {
    if !arguments.output_watch_events {
        return object;
    }
    let word = match change {
        Type::Added => "ADDED",
        Type::Deleted => "DELETED",
        _ => "MODIFIED",
    };
    if !arguments.printing.is_human_readable() {
        return json!({ "type": word, "object": object });
    }
    let mut table = object;
    if let Some(columns) = table["columnDefinitions"].as_array_mut().filter(|columns| !columns.is_empty()) {
        columns.push(json!({ "name": "Event", "priority": 0 }));
    }
    for row in table["rows"].as_array_mut().into_iter().flatten() {
        if let Some(cells) = row["cells"].as_array_mut() {
            cells.push(json!(word));
        }
    }
    table
}
