//! The columns of server-side tables, and the functions that compute their cells.

pub mod age;
pub mod cells;
pub mod pod;
pub mod storage;

use jiff::Timestamp;
use serde_json::{Value, json};

use crate::custom::JsonPath;

/// A table column.
#[derive(Clone, Copy, Debug)]
pub struct Column {
    /// The heading.
    pub name: &'static str,
    /// The OpenAPI type of the cells.
    pub data_type: &'static str,
    /// The OpenAPI format; `name` marks the column that identifies the object.
    pub format: &'static str,
    /// Zero for normal output, one for wide output.
    pub priority: u8,
    pub description: &'static str,
    /// How the column's value is computed from an object.
    pub cell: Cell,
}

/// How a cell is computed.
#[derive(Clone, Copy, Debug)]
pub enum Cell {
    /// By a function of the object and the current time.
    Of(fn(&Value, Timestamp) -> Value),
    /// From the value at a path in the object.
    At(&'static JsonPath),
}

impl Column {
    /// Creates a string column.
    pub const fn text(name: &'static str, description: &'static str, cell: fn(&Value, Timestamp) -> Value) -> Self {
        Self { name, data_type: "string", format: "", priority: 0, description, cell: Cell::Of(cell) }
    }

    /// Creates an integer column.
    pub const fn number(name: &'static str, description: &'static str, cell: fn(&Value, Timestamp) -> Value) -> Self {
        Self { name, data_type: "integer", format: "", priority: 0, description, cell: Cell::Of(cell) }
    }

    /// Shows the column only in wide output.
    #[must_use]
    pub const fn wide(mut self) -> Self {
        self.priority = 1;
        self
    }

    /// Makes the column boolean.
    #[must_use]
    pub const fn boolean(mut self) -> Self {
        self.data_type = "boolean";
        self
    }

    /// The object's name; the first column of every kind.
    pub const NAME: Self = Self {
        name: "Name",
        data_type: "string",
        format: "name",
        priority: 0,
        description: "The name of the object, unique within its namespace.",
        cell: Cell::Of(cells::name),
    };

    /// How old the object is.
    pub const AGE: Self = Self::text("Age", "The time since the object was created.", cells::age);

    /// The creation timestamp.
    pub const CREATED_AT: Self = Self {
        data_type: "string",
        format: "date",
        ..Self::text("Created At", "When the object was created.", cells::created_at)
    };

    pub(crate) fn cell(&self, object: &Value, now: Timestamp) -> Value {
        match self.cell {
            Cell::Of(compute) => compute(object, now),
            Cell::At(path) => path.first(object).map_or(Value::Null, |value| cells::typed(self.data_type, value, now)),
        }
    }

    pub(crate) fn definition(&self) -> Value {
        json!({
            "name": self.name, "type": self.data_type, "format": self.format, "priority": self.priority,
            "description": self.description,
        })
    }
}
