//! Filters, counts and sorts the objects of one Window.

use std::collections::BTreeMap;

use jiff::Timestamp;
use serde::Serialize;
use serde_json::Value;
use xebec_kinds::Kind;
use xebec_kinds::table::{self, IncludeObject};
use xebec_model::{Object, Status};

use super::order::{SortKey, is_age};
use super::{Summaries, health};
use crate::blocking::run_blocking;
use crate::registry::Stored;
use crate::request::query::Query;

const DEFAULT_ROWS: u64 = 50;
const MAX_ROWS: u64 = 500;
const MAX_SEARCH_WORDS: usize = 32;
/// Sorting more rows than this would delay the thread's other requests.
const MAX_INLINE_SORT: usize = 5_000;

pub(super) struct WindowQuery {
    offset: usize,
    limit: usize,
    include: IncludeObject,
    /// The index of a column.
    sort_by: Option<usize>,
    is_descending: bool,
    name_part: String,
    owner_uid: String,
    words: Vec<String>,
    only_unhealthy: bool,
    only_restarting: bool,
    only_standalone: bool,
    nodes: Vec<String>,
}

impl WindowQuery {
    pub(super) fn parse(query: &Query, kind: &Kind) -> Result<WindowQuery, Status> {
        let limit = query.number("limit")?.unwrap_or(DEFAULT_ROWS);
        if limit > MAX_ROWS {
            return Err(Status::bad_request(format!("limit must be at most {MAX_ROWS}; use offset for further rows")));
        }
        let words: Vec<String> = query.text("search").split_whitespace().map(str::to_lowercase).collect();
        if words.len() > MAX_SEARCH_WORDS {
            return Err(Status::bad_request(format!("search must have at most {MAX_SEARCH_WORDS} words")));
        }
        let headings: Vec<&str> = table::columns(kind).iter().map(|column| column.name).collect();
        let sort_by = headings.iter().position(|heading| *heading == query.text("sortBy"));
        if sort_by.is_none() && !query.text("sortBy").is_empty() {
            return Err(Status::bad_request(format!("sortBy must be one of: {}", headings.join(", "))));
        }
        Ok(WindowQuery {
            offset: usize::try_from(query.number("offset")?.unwrap_or(0)).unwrap_or(usize::MAX),
            limit: usize::try_from(limit).unwrap_or(usize::MAX),
            include: query.include_object()?,
            sort_by,
            is_descending: query.flag("descending"),
            name_part: query.text("nameContains").to_lowercase(),
            owner_uid: query.text("ownerUid").to_owned(),
            words,
            only_unhealthy: query.flag("unhealthy"),
            only_restarting: query.flag("restarting"),
            only_standalone: query.flag("standalone"),
            nodes: query.all("totalsOfNode"),
        })
    }
}

/// What scheduled, unfinished pods request, or what nodes offer.
#[derive(Default, Serialize)]
#[serde(rename_all = "camelCase")]
struct Totals {
    milli_cpu: i64,
    memory: i64,
    pods: i64,
}

impl Totals {
    fn add(&mut self, object: &Object) {
        let placed = object.pod().filter(|pod| pod.node.is_some() && !pod.phase.is_final());
        let requests = placed.map(|pod| &pod.demand.requests);
        if let Some(resources) = requests.or_else(|| object.node().map(|node| &node.allocatable)) {
            self.milli_cpu = self.milli_cpu.saturating_add(resources.milli_cpu);
            self.memory = self.memory.saturating_add(resources.memory);
            self.pods = self.pods.saturating_add(resources.pods);
        }
    }
}

#[derive(Serialize)]
struct Row {
    namespace: String,
    name: String,
    healthy: bool,
    totals: Totals,
    cells: Value,
    #[serde(skip_serializing_if = "Value::is_null")]
    object: Value,
}

/// The counts and totals cover all matching objects, not only the rows.
#[derive(Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Document {
    kind: &'static str,
    columns: Value,
    count: usize,
    unhealthy: usize,
    /// Being deleted, and not overdue.
    terminating: usize,
    totals: Totals,
    node_totals: BTreeMap<String, Totals>,
    offset: usize,
    rows: Vec<Row>,
}

pub(super) struct Page<'a> {
    kind: &'static Kind,
    query: &'a WindowQuery,
    summaries: &'a Summaries,
    now: Timestamp,
    document: Document,
    candidates: Vec<(Option<SortKey>, Stored)>,
}

impl<'a> Page<'a> {
    pub(super) fn new(kind: &'static Kind, query: &'a WindowQuery, summaries: &'a Summaries, now: Timestamp) -> Self {
        let document = Document {
            kind: "Window",
            columns: table::definitions(kind),
            node_totals: query.nodes.iter().map(|node| (node.clone(), Totals::default())).collect(),
            offset: query.offset,
            ..Document::default()
        };
        Page { kind, query, summaries, now, document, candidates: Vec::new() }
    }

    /// Takes the objects in the order of their keys.
    pub(super) fn add(&mut self, stored: Stored) {
        if !self.matches(&stored) {
            return;
        }
        self.document.count += 1;
        if !self.is_healthy(&stored) {
            self.document.unhealthy += 1;
        } else if stored.object.meta().deletion_timestamp.is_some() {
            self.document.terminating += 1;
        }
        self.document.totals.add(&stored.object);
        let node = stored.object.pod().and_then(|pod| pod.node.as_deref());
        if let Some(totals) = node.and_then(|node| self.document.node_totals.get_mut(node)) {
            totals.add(&stored.object);
        }
        let query = self.query;
        let key = match query.sort_by {
            Some(column) => Some(self.sort_key(&stored, column)),
            None if query.name_part.is_empty() => None,
            // The shortest name is the closest match.
            None => Some(SortKey::Number(stored.object.meta().name.len() as i64, Vec::new())),
        };
        if key.is_some() || query.is_descending || self.candidates.len() < query.offset.saturating_add(query.limit) {
            self.candidates.push((key, stored));
        }
    }

    pub(super) fn finish(mut self) -> Document {
        let is_large = self.candidates.len() > MAX_INLINE_SORT;
        run_blocking(is_large, || self.candidates.sort_by(|left, right| left.0.cmp(&right.0)));
        if self.query.is_descending {
            self.candidates.reverse();
        }
        let shown = self.candidates.iter().skip(self.query.offset).take(self.query.limit);
        Document { rows: shown.map(|(_, stored)| self.row(stored)).collect(), ..self.document }
    }

    /// The cheap conditions come first, because the last ones decode the object.
    fn matches(&self, stored: &Stored) -> bool {
        let query = self.query;
        let meta = stored.object.meta();
        (query.name_part.is_empty() || meta.name.to_lowercase().contains(&query.name_part))
            && (query.owner_uid.is_empty() || meta.owner_references.iter().any(|owner| owner.uid == query.owner_uid))
            && !(query.only_standalone && health::has_workload(&stored.object))
            && (!query.only_restarting || health::is_restarting(&stored.object, self.now))
            && !(query.only_unhealthy && self.is_healthy(stored))
            && (query.words.is_empty() || self.has_words(stored))
    }

    fn has_words(&self, stored: &Stored) -> bool {
        let meta = stored.object.meta();
        let summary = self.summaries.get(self.kind, stored, self.now);
        let mut text = format!("{}/{}", meta.namespace.as_deref().unwrap_or_default(), meta.name);
        for (cell, _) in summary.cells().zip(table::columns(self.kind)).filter(|(_, column)| !is_age(column)) {
            text.extend([" ", cell]);
        }
        for (key, value) in meta.labels.iter() {
            text.extend([" ", key, "=", value]);
        }
        let text = text.to_lowercase();
        self.query.words.iter().all(|word| text.contains(word))
    }

    fn is_healthy(&self, stored: &Stored) -> bool {
        health::without_decoding(self.kind, &stored.object, self.now)
            .unwrap_or_else(|| self.summaries.get(self.kind, stored, self.now).is_healthy)
    }

    fn sort_key(&self, stored: &Stored, index: usize) -> SortKey {
        let column = &table::columns(self.kind)[index];
        let meta = stored.object.meta();
        if column.format == "name" {
            return SortKey::text(&meta.name);
        }
        if column.name == "Age" && self.kind.custom.is_none() {
            let created = meta.creation_timestamp.as_deref().and_then(|time| time.parse::<Timestamp>().ok());
            return SortKey::Number(-created.unwrap_or_default().as_second(), Vec::new());
        }
        let summary = self.summaries.get(self.kind, stored, self.now);
        SortKey::of_cell(column, summary.cells().nth(index).unwrap_or_default(), summary.computed_at)
    }

    fn row(&self, stored: &Stored) -> Row {
        let meta = stored.object.meta();
        let mut row = table::row(self.kind, (&stored.object, stored.revision), self.query.include, self.now);
        if let Some(metadata) = row.pointer_mut("/object/metadata").and_then(Value::as_object_mut) {
            metadata.remove("managedFields");
        }
        let mut totals = Totals::default();
        totals.add(&stored.object);
        Row {
            namespace: meta.namespace.clone().unwrap_or_default(),
            name: meta.name.clone(),
            healthy: self.is_healthy(stored),
            totals,
            cells: row["cells"].take(),
            object: row["object"].take(),
        }
    }
}
