//! Locates and reads the source files of the codegen inputs.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use cargo_metadata::MetadataCommand;
use xebec_integration_tests::artifacts::workspace;

pub(super) struct SourceFile {
    /// The API package, such as `io.k8s.api.core.v1`.
    pub(super) package: String,
    pub(super) text: String,
}

/// Returns the `src` directory of a dependency of `manifest`. Cargo downloads it if necessary.
pub(super) fn dependency_source_dir(manifest: &str, name: &str) -> Result<PathBuf> {
    let metadata = MetadataCommand::new().manifest_path(workspace().join(manifest)).exec().context("cargo metadata")?;
    let package = metadata.packages.iter().find(|package| package.name.as_str() == name);
    let package = package.with_context(|| format!("{manifest} does not depend on {name}"))?;
    let dir = package.manifest_path.parent().context("the manifest has no parent directory")?;
    Ok(dir.join("src").into_std_path_buf())
}

/// Reads every Rust file under `root`, with its API package.
pub(super) fn read(root: &Path) -> Result<Vec<SourceFile>> {
    let mut sources = Vec::new();
    visit(root, "io.k8s".into(), &mut sources)?;
    Ok(sources)
}

fn visit(dir: &Path, package: String, sources: &mut Vec<SourceFile>) -> Result<()> {
    let listing = std::fs::read_dir(dir).with_context(|| format!("list {}", dir.display()))?;
    let mut paths: Vec<PathBuf> = listing.map(|entry| Ok(entry?.path())).collect::<Result<_>>()?;
    paths.sort();
    for path in paths {
        let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
        if path.is_dir() {
            visit(&path, format!("{package}.{}", name.replace('_', "-")), sources)?;
        } else if name.ends_with(".rs") {
            let text = std::fs::read_to_string(&path).with_context(|| format!("read {}", path.display()))?;
            sources.push(SourceFile { package: package.clone(), text });
        }
    }
    Ok(())
}
