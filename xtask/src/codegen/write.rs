//! Renders the schema table and the descriptions file, whose lines correspond one to one.

use super::join::{FieldRow, Row};

const HEADER: &str = "# The schema of every kind, one field a line; `cargo xtask codegen` writes it. api/kinds/src/schema/load.rs describes the format.\n";
const DESCRIPTIONS_HEADER: &str = "# What fields mean, in the words of the Kubernetes API; line by line beside table.tsv. `cargo xtask codegen` writes it.\n";

/// The contents of `table.tsv` and `descriptions.tsv`.
pub(super) struct GeneratedFiles {
    pub(super) table: String,
    pub(super) descriptions: String,
}

/// Renders the rows, which must be sorted by name.
pub(super) fn files(rows: &[Row]) -> GeneratedFiles {
    let mut files = GeneratedFiles { table: HEADER.into(), descriptions: DESCRIPTIONS_HEADER.into() };
    let mut current = "";
    for row in rows {
        let (package, name) = row.name.rsplit_once('.').unwrap_or(("", &row.name));
        if package != current {
            files.push(&["package", package], "");
            current = package;
        }
        files.push(&["type", name, &row.flags.join(" ")], &row.description);
        row.fields.iter().for_each(|field| files.field(package, field));
    }
    files
}

impl GeneratedFiles {
    fn field(&mut self, package: &str, field: &FieldRow) {
        let type_name = field.type_name.replace(&format!("{package}."), "");
        self.push(&["", &field.name, &type_name, &field.tag, &field.flags.join(" ")], &field.description);
    }

    fn push(&mut self, columns: &[&str], description: &str) {
        self.table.push_str(columns.join("\t").trim_end());
        self.table.push('\n');
        self.descriptions.push_str(&description.replace('\\', "\\\\").replace('\n', "\\n").replace('\t', "\\t"));
        self.descriptions.push('\n');
    }
}
