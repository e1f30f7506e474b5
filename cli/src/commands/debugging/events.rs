//! Implements `xebec events`: lists events in chronological order.

use anyhow::{Context, Result};
use serde_json::Value;
use tokio_stream::StreamExt;
use xebec_proto::v1::watch_event::Type;
use xebec_proto::v1::{Kind, Representation};

use crate::args::{Connection, DryRun, EventsArguments, Filter};
use crate::client::{self, Kinds, ListQuery, Session};
use crate::commands::{list_of, no_resources_message, show};
use crate::print::{self, Table};

pub(crate) async fn run(connection: &Connection, arguments: EventsArguments) -> Result<()> {
    let session = Session::open(connection).await?.with_page_size(arguments.chunk_size);
    let kinds = Kinds::fetch(&session).await?;
    let kind = kinds.find("events")?;
    let filter = filter(&kinds, &arguments)?;
    let listed = ListQuery { kind, name: None, filter: &filter, representation: Representation::Object };
    let response = session.list(&listed).await?;
    let items: Vec<Value> = response.items.into_iter().filter(|event| has_type(event, &arguments.types)).collect();
    if items.is_empty() && !arguments.watch {
        must_exist(&session, &kinds, arguments.object.as_deref()).await?;
        print::note(&match arguments.all_namespaces {
            true => "No events found.".to_owned(),
            false => no_resources_message(&session, "events").await,
        });
        return Ok(());
    }
    let mut printer = Printer { table: table(arguments.all_namespaces), arguments: &arguments };
    printer.first(items)?;
    if !arguments.watch {
        return Ok(());
    }
    follow(&session, &listed, response.revision, printer).await
}

/// Prints events in the requested format.
struct Printer<'a> {
    table: Table,
    arguments: &'a EventsArguments,
}

impl Printer<'_> {
    fn first(&mut self, mut events: Vec<Value>) -> Result<()> {
        if self.arguments.printing.is_human_readable() {
            rows(&mut self.table, events, self.arguments.all_namespaces);
            return print::out(&self.table.render_pending(!self.arguments.no_headers));
        }
        sort(&mut events);
        print::out(&print::formatted(&list_of(events), &self.arguments.printing)?.unwrap_or_default())
    }

    fn next(&mut self, event: Value) -> Result<()> {
        if !has_type(&event, &self.arguments.types) {
            return Ok(());
        }
        if self.arguments.printing.is_human_readable() {
            rows(&mut self.table, vec![event], self.arguments.all_namespaces);
            return print::out(&self.table.render_pending(false));
        }
        show(&self.arguments.printing, "seen", event, DryRun::None)
    }
}

/// Whether the event has one of these types; an empty list matches all.
fn has_type(event: &Value, types: &[String]) -> bool {
    let actual = event["type"].as_str().unwrap_or_default();
    types.is_empty() || types.iter().any(|wanted| wanted.eq_ignore_ascii_case(actual))
}

async fn follow(session: &Session, listed: &ListQuery<'_>, mut revision: u64, mut printer: Printer<'_>) -> Result<()> {
    loop {
        let mut events = session.watch(listed, revision).await?;
        while let Some(event) = events.next().await {
            let event = match event {
                Err(error) if client::is_connection_error(&error) => break, // Resume the watch on another master.
                event => event?,
            };
            let object = event.object.clone().unwrap_or_default();
            revision = revision.max(object.revision);
            if matches!(event.r#type(), Type::Added | Type::Modified) {
                printer.next(serde_json::from_slice(&object.json).context("parse the event as JSON")?)?;
            }
        }
    }
}

/// Fails if the `--for` object does not exist, because its name is then probably mistyped.
async fn must_exist(session: &Session, kinds: &Kinds, object: Option<&str>) -> Result<()> {
    if let Some((kind, name)) = object.and_then(|word| word.split_once('/')) {
        session.get(session.target(kinds.find(kind)?, None, name), Representation::Object).await?;
    }
    Ok(())
}

/// Converts `--for kind/name` to a field selector.
fn filter(kinds: &Kinds, arguments: &EventsArguments) -> Result<Filter> {
    let to_selector = |word: &String| {
        let (kind, name) = word.split_once('/').context("--for takes KIND/NAME, for example pod/web-1")?;
        Ok::<_, anyhow::Error>(field_selector_for(kinds.find(kind)?, name))
    };
    let field_selector = arguments.object.as_ref().map(to_selector).transpose()?;
    Ok(Filter { selector: None, field_selector, all_namespaces: arguments.all_namespaces })
}

/// Returns the field selector for the events of one object.
pub(super) fn field_selector_for(kind: &Kind, name: &str) -> String {
    format!("involvedObject.kind={},involvedObject.name={name}", kind.kind)
}

/// Whether the event's object is in this kind's group; several groups may use the same kind name. Events without a
/// group match.
pub(super) fn is_in_group(kind: &Kind, event: &Value) -> bool {
    let version = event["involvedObject"]["apiVersion"].as_str().unwrap_or_default();
    version.is_empty() || version.split_once('/').map_or("", |(group, _)| group) == kind.group
}

/// Returns an empty table with the event columns.
pub(in crate::commands) fn table(namespaces: bool) -> Table {
    let columns = ["NAMESPACE", "LAST SEEN", "TYPE", "REASON", "OBJECT", "MESSAGE"];
    Table::new(if namespaces { &columns } else { &columns[1..] })
}

/// Appends events, oldest first.
pub(in crate::commands) fn rows(table: &mut Table, mut events: Vec<Value>, namespaces: bool) {
    sort(&mut events);
    let now = jiff::Timestamp::now();
    for event in &events {
        table.push(row(event, namespaces, now));
    }
}

/// Sorts events, oldest first.
pub(in crate::commands) fn sort(events: &mut [Value]) {
    events.sort_by_key(|event| last_seen(event).unwrap_or_default());
}

fn row(event: &Value, namespaces: bool, now: jiff::Timestamp) -> Vec<String> {
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let object = &event["involvedObject"];
    let involved = format!("{}/{}", text(&object["kind"]).to_lowercase(), text(&object["name"]));
    let times =
        event["count"].as_i64().filter(|count| *count > 1).map(|count| format!(" (x{count})")).unwrap_or_default();
    let seen = last_seen(event).map_or_else(|| "-".to_owned(), |time| format!("{}{times}", age(time, now)));
    let namespace = namespaces.then(|| text(&event["metadata"]["namespace"]));
    let rest =
        [seen, text(&event["type"]), text(&event["reason"]), involved, text(&event["message"]).trim().to_owned()];
    namespace.into_iter().chain(rest).collect()
}

fn last_seen(event: &Value) -> Option<jiff::Timestamp> {
    let fields = [
        &event["series"]["lastObservedTime"],
        &event["lastTimestamp"],
        &event["eventTime"],
        &event["metadata"]["creationTimestamp"],
    ];
    fields.into_iter().find_map(|field| field.as_str()?.parse().ok())
}

/// Formats an age with at most two units: `5s`, `3m20s`, `2h`.
pub(in crate::commands) fn age(timestamp: jiff::Timestamp, now: jiff::Timestamp) -> String {
    let seconds = now.duration_since(timestamp).as_secs().max(0);
    match seconds {
        0..120 => format!("{seconds}s"),
        120..600 => format!("{}m{}s", seconds / 60, seconds % 60),
        600..10_800 => format!("{}m", seconds / 60),
        10_800..172_800 => format!("{}h", seconds / 3600),
        _ => format!("{}d", seconds / 86_400),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn event_for_same_kind_in_another_group_does_not_match() {
        let pod = Kind { kind: "Pod".into(), ..Kind::default() };
        let matches_pod =
            |version: Value| is_in_group(&pod, &json!({"involvedObject": {"kind": "Pod", "apiVersion": version}}));
        assert_eq!([json!("v1"), json!(null), json!("mesh.example/v1")].map(matches_pod), [true, true, false]);
    }

    #[test]
    fn events_are_sorted_chronologically() {
        let event = |name: &str, time: &str| json!({"type": "Normal", "reason": name, "message": "m", "lastTimestamp": time, "involvedObject": {"kind": "Pod", "name": "a"}});
        let mut table = table(false);
        rows(&mut table, vec![event("Second", "2020-01-01T00:00:09Z"), event("First", "2020-01-01T00:00:01Z")], false);
        let text = table.render_pending(false);
        assert!(text.find("First") < text.find("Second"), "{text}");
        assert!(text.contains("pod/a"));
    }

    #[test]
    fn type_filter_is_case_insensitive() {
        let warning = json!({"type": "Warning"});
        let check =
            |types: &[&str]| has_type(&warning, &types.iter().map(|word| (*word).to_owned()).collect::<Vec<_>>());
        assert!(check(&[]) && check(&["warning"]) && check(&["Normal", "Warning"]) && !check(&["Normal"]));
    }

    #[test]
    fn ages_are_human_readable() {
        let timestamp: jiff::Timestamp = "2020-01-01T00:00:00Z".parse().unwrap();
        for (seconds, expected) in [(5, "5s"), (200, "3m20s"), (3600, "60m"), (7 * 3600, "7h"), (10 * 86_400, "10d")] {
            let now = timestamp + jiff::SignedDuration::from_secs(seconds);
            assert_eq!(age(timestamp, now), expected);
        }
    }
}
