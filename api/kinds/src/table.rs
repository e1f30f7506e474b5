//! Server-side tables, as printed by kubectl.
//!
//! A kind's row in the kind table lists its [`Column`]s. The server computes the cells, so all clients show the same
//! output. Columns with a priority above zero appear only in wide output.

use jiff::Timestamp;
use serde_json::{Value, json};
use xebec_model::object::Object;

use crate::columns::Column;
use crate::columns::cells;
use crate::kind::Kind;

/// How much of its object each table row includes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum IncludeObject {
    None,
    /// The metadata, as a PartialObjectMetadata.
    #[default]
    Metadata,
    Object,
}

impl IncludeObject {
    /// Parses the query parameter `includeObject`.
    pub fn parse(word: &str) -> Option<Self> {
        match word {
            "None" => Some(Self::None),
            "" | "Metadata" => Some(Self::Metadata),
            "Object" => Some(Self::Object),
            _ => None,
        }
    }
}

/// Builds a `meta.k8s.io/v1` Table from objects and their revisions. The caller fills in the list metadata.
pub fn table(kind: &Kind, objects: &[(&Object, u64)], include: IncludeObject, now: Timestamp) -> Value {
    table_of(definitions(kind), objects.iter().map(|object| row(kind, *object, include, now)).collect())
}

/// Assigns the fields directly, because `json!` would copy them.
fn table_of(definitions: Value, rows: Vec<Value>) -> Value {
    let mut table = json!({ "kind": "Table", "apiVersion": "meta.k8s.io/v1", "metadata": {} });
    table["columnDefinitions"] = definitions;
    table["rows"] = Value::Array(rows);
    table
}

/// The columns of a Scale, for any scalable kind.
const SCALE_COLUMNS: &[Column] = &[
    Column::NAME,
    Column::number("Desired", "The desired number of replicas.", |o, _| cells::count(o, "/spec/replicas")),
    Column::number("Available", "The current number of replicas.", |o, _| cells::count(o, "/status/replicas")),
    Column::AGE,
];

/// Builds the Table of one Scale.
pub fn of_scale((scale, revision): (&Object, u64), include: IncludeObject, now: Timestamp) -> Value {
    let value = scale.to_value();
    let cells = SCALE_COLUMNS.iter().map(|column| column.cell(&value, now)).collect();
    table_of(SCALE_COLUMNS.iter().map(Column::definition).collect(), vec![row_of(cells, value, revision, include)])
}

/// Returns the column definitions of a kind.
pub fn definitions(kind: &Kind) -> Value {
    columns(kind).iter().map(Column::definition).collect()
}

/// Returns the columns of a kind, or name and age if it defines none. They apply to the stored form of its objects.
pub fn columns(kind: &Kind) -> &'static [Column] {
    const DEFAULT_COLUMNS: &[Column] = &[Column::NAME, Column::AGE];
    let kind = column_source(kind);
    if kind.columns.is_empty() { DEFAULT_COLUMNS } else { kind.columns }
}

/// Returns the kind whose columns are shown: the storage version for built-in kinds, while each custom resource version
/// has its own.
fn column_source(kind: &Kind) -> &Kind {
    if kind.custom.is_some() { kind } else { kind.stored() }
}

/// Returns the cells of one object, in column order.
pub fn cells_of(kind: &Kind, object: &Value, now: Timestamp) -> Vec<Value> {
    columns(kind).iter().map(|column| column.cell(object, now)).collect()
}

/// Builds a table row: the cells of an object, and the requested part of the object.
pub fn row(kind: &Kind, (object, revision): (&Object, u64), include: IncludeObject, now: Timestamp) -> Value {
    let value = object.to_value();
    let cells = match kind.kept_as.filter(|_| kind.custom.is_none()) {
        None => cells_of(kind, &value, now),
        Some(_) => {
            let mut stored = value.clone();
            kind.write_stored(&mut stored);
            cells_of(kind, &stored, now)
        }
    };
    row_of(cells, value, revision, include)
}

fn row_of(cells: Vec<Value>, mut value: Value, revision: u64, include: IncludeObject) -> Value {
    let mut out = json!({ "cells": cells });
    value["metadata"]["resourceVersion"] = json!(revision.to_string());
    match include {
        IncludeObject::None => {}
        IncludeObject::Metadata => out["object"] = partial(&value),
        IncludeObject::Object => out["object"] = value,
    }
    out
}

/// Returns the PartialObjectMetadata of an object.
pub fn partial(object: &Value) -> Value {
    json!({ "kind": "PartialObjectMetadata", "apiVersion": "meta.k8s.io/v1", "metadata": object["metadata"] })
}
