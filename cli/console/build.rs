//! Lists the files of `dist`, whose names change with their contents.

use std::error::Error;
use std::fmt::Write;
use std::path::PathBuf;

fn main() -> Result<(), Box<dyn Error>> {
    println!("cargo::rerun-if-changed=dist");
    let mut names = Vec::new();
    for entry in std::fs::read_dir("dist")? {
        names.extend(entry?.file_name().to_string_lossy().strip_suffix(".gz").map(str::to_owned));
    }
    names.sort();
    let mut rows = String::new();
    for name in names {
        writeln!(
            rows,
            r#"({name:?}, include_bytes!(concat!(env!("CARGO_MANIFEST_DIR"), "/dist/", {name:?}, ".gz"))),"#
        )?;
    }
    Ok(std::fs::write(PathBuf::from(std::env::var("OUT_DIR")?).join("files.rs"), format!("&[{rows}]"))?)
}
