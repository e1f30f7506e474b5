//! `codegen`: generates the API schema table.
//!
//! There are three inputs: `k8s-openapi` provides the JSON types, `k8s-pb` their protobuf tags and API convention
//! markers, and `supplement.tsv` whatever both lack. The first two are read as text from cargo's unpacked sources;
//! neither is compiled for this, and `k8s-pb` is never compiled at all. The output is committed, so builds need none of
//! these inputs.
//!
//! ```text
//!  k8s-openapi ─ literal ─ definitions ─┐
//!  k8s-pb ───────────────── messages ───┼─ join ─ write ─► api/kinds/src/schema/{table,descriptions}.tsv
//!  supplement.tsv ──────── supplement ──┘
//! ```

mod definitions;
mod join;
mod literal;
mod messages;
mod sources;
mod supplement;
mod write;

use anyhow::{Context, Result};
use xebec_integration_tests::artifacts::workspace;

/// Generates `table.tsv` and `descriptions.tsv`.
pub(crate) fn run() -> Result<()> {
    let openapi_dir = sources::dependency_source_dir("Cargo.toml", "k8s-openapi")?.join("v1_35");
    let definitions = definitions::read(&sources::read(&openapi_dir)?)?;
    let protobuf_dir = sources::dependency_source_dir("xtask/codegen-sources/Cargo.toml", "k8s-pb")?;
    let messages = messages::read(&sources::read(&protobuf_dir)?);
    let supplement = supplement::Supplement::read(include_str!("supplement.tsv"))?;
    let rows = join::Join { definitions: &definitions, messages: &messages, supplement }.rows()?;
    let files = write::files(&rows);
    let dir = workspace().join("api/kinds/src/schema");
    std::fs::write(dir.join("table.tsv"), files.table).context("write table.tsv")?;
    std::fs::write(dir.join("descriptions.tsv"), files.descriptions).context("write descriptions.tsv")?;
    eprintln!("── codegen: {} types, {} fields", rows.len(), rows.iter().map(|row| row.fields.len()).sum::<usize>());
    Ok(())
}
