//! Implements `xebec history` and `xebec undo`.

mod difference;
mod timeline;
pub(super) mod undo;

use anyhow::{Result, bail, ensure};
use xebec_proto::v1::{ListHistoryRequest, Target};

pub(super) use self::difference::Difference;
pub(super) use self::timeline::{Entry, Timeline, local_time};
use crate::args::{Connection, HistoryArguments};
use crate::client::{Kinds, Session};
use crate::print::{self, Table};

pub(crate) async fn run(connection: &Connection, arguments: HistoryArguments) -> Result<()> {
    let session = Session::open(connection).await?;
    let kinds = Kinds::fetch(&session).await?;
    let target = target(&session, &kinds, &arguments)?;
    let is_everywhere = target.namespace.is_empty();
    let request = ListHistoryRequest {
        include_routine: arguments.all || !arguments.what.is_empty() || arguments.user.is_some(),
        target: Some(target),
        user: arguments.user.unwrap_or_default(),
        since_ms: arguments.since.map_or(0, jiff::Timestamp::as_millisecond),
        limit: arguments.limit,
        through: 0,
    };
    if arguments.erase {
        return erase(&session, &kinds, request, arguments.yes).await;
    }
    let timeline = Timeline::fetch(&session, &kinds, request).await?;
    match arguments.output {
        Some(format) => print::out(&print::document(&serde_json::to_value(&timeline)?, format.into())?)?,
        None => print::out(&render(&timeline, arguments.all_namespaces, arguments.diff))?,
    }
    if timeline.next.is_some() {
        print::note(&format!("These are the newest {} entries; --limit shows more.", timeline.entries.len()));
    } else if timeline.entries.is_empty() && arguments.output.is_none() {
        let scope = if is_everywhere { String::new() } else { format!(" in {} namespace", session.namespace()) };
        print::note(&print::escape(&format!("No history found{scope}.")));
    }
    Ok(())
}

fn target(session: &Session, kinds: &Kinds, arguments: &HistoryArguments) -> Result<Target> {
    let namespace = if arguments.all_namespaces { "" } else { session.namespace() };
    if arguments.what.is_empty() {
        return Ok(Target { namespace: namespace.to_owned(), ..Target::default() });
    }
    match kinds.select(&arguments.what)?.as_slice() {
        [one] if one.names.len() <= 1 => {
            Ok(session.target(&one.kind, Some(namespace), one.names.first().map_or("", String::as_str)))
        }
        _ => bail!("name one kind or one object; without either, the history of all kinds is shown"),
    }
}

async fn erase(session: &Session, kinds: &Kinds, request: ListHistoryRequest, is_confirmed: bool) -> Result<()> {
    let target = request.target.clone().unwrap_or_default();
    ensure!(!target.name.is_empty(), "--erase needs one object, such as configmap/settings");
    ensure!(request.user.is_empty(), "--erase removes the entries of all users, and cannot be used with --user");
    let name = timeline::object_name(kinds, &target);
    // A mistyped name must not look like success.
    if let Ok(found) = Timeline::fetch(session, kinds, ListHistoryRequest { limit: 1, ..request }).await
        && found.entries.is_empty()
    {
        ensure!(!found.gaps.is_empty(), "{name} has no history; check its name and namespace");
        print::note("Warning: this master has no entries of that object; check its name and namespace");
    }
    confirm(&format!("Erase the history of {name} on all masters? This cannot be undone."), is_confirmed)?;
    session.erase_history(target).await?;
    print::line(&print::escape(&format!("history of {name} erased")))
}

fn confirm(question: &str, is_confirmed: bool) -> Result<()> {
    let is_yes = is_confirmed || print::confirm(&print::escape(&format!("{question} (y/N)\n")))?;
    ensure!(is_yes, "not confirmed; answer y, or pass --yes");
    Ok(())
}

/// A table, with gaps and full differences between its rows.
fn render(timeline: &Timeline, with_namespaces: bool, with_differences: bool) -> String {
    let skipped = usize::from(!with_namespaces);
    let mut table = Table::new(&["NAMESPACE", "ENTRY", "TIME", "USER", "OBJECT", "CHANGE"][skipped..]);
    for entry in &timeline.entries {
        let namespace = if entry.namespace.is_empty() { "<none>" } else { &entry.namespace };
        let cells = [
            namespace.to_owned(),
            entry.revision.to_string(),
            local_time(entry.time),
            entry.author(),
            entry.object.clone(),
            entry.summary.clone(),
        ];
        table.push(cells[skipped..].to_vec());
    }
    let table = table.render_pending(!timeline.entries.is_empty());
    let mut rows = table.lines().map(str::to_owned);
    let mut lines = Vec::from_iter(rows.next());
    let mut gaps = timeline.gaps.iter().peekable();
    for (entry, row) in timeline.entries.iter().zip(rows) {
        while let Some(gap) = gaps.next_if(|gap| gap.last_revision < entry.revision) {
            lines.push(format!("-- {} --", gap.summary));
        }
        lines.push(row);
        if with_differences {
            lines.extend(entry.changes.iter().map(|change| print::escape(&change.in_full()).into_owned()));
        }
    }
    lines.extend(gaps.map(|gap| format!("-- {} --", gap.summary)));
    lines.into_iter().map(|line| line + "\n").collect()
}
