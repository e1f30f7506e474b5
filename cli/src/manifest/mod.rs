//! Reads manifests from files, directories, standard input, URLs and kustomizations.

mod url;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use serde_json::Value;
use xebec_cli_input::text;
use xebec_kustomize::{BuildOptions, KustomizeError};
pub(crate) use xebec_model::encoding::manifest::Manifest;
use xebec_model::encoding::manifest::{self, is_manifest};
use xebec_model::encoding::yaml::{self, Reader, YamlError};

use crate::args::Files;
use crate::print;

/// Metadata fields that the server sets and does not accept on create.
const SERVER_SET_FIELDS: [&str; 5] = ["uid", "resourceVersion", "creationTimestamp", "generation", "managedFields"];

/// An error in reading manifests.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ManifestError {
    /// A file, directory or URL is unreadable.
    #[error("cannot read {}", path.display())]
    Read {
        path: PathBuf,
        #[source]
        source: std::io::Error,
    },
    /// A file does not contain valid manifests.
    #[error(transparent)]
    Content(#[from] manifest::ManifestError),
    #[error(transparent)]
    Kustomize(#[from] KustomizeError),
    /// A directory without manifests, or files with only comments.
    #[error("no objects found in {}", names.join(", "))]
    NoObjects {
        /// The sources that were given.
        names: Vec<String>,
    },
    /// One of several sources is empty, and pruning would delete the objects that it used to define.
    #[error(
        "no objects found in {}, so --prune would delete all objects that it defined before; if that is \
         intended, remove it or omit it",
        path.display()
    )]
    EmptySource { path: PathBuf },
}

/// Reads all sources in the given order, and the files of a directory sorted by name.
pub(crate) fn read_all(sources: &Files) -> Result<Vec<Manifest>, ManifestError> {
    read_sources(sources).map(|(manifests, _)| manifests)
}

/// Like `read_all`, for a command that deletes objects missing from the files. A blank file or an empty directory is an
/// error: a failed generator or a missing mount is more likely than intent. A file with only comments is accepted,
/// because disabled templates produce those.
pub(crate) fn read_for_pruning(sources: &Files) -> Result<Vec<Manifest>, ManifestError> {
    match read_sources(sources)? {
        (manifests, None) => Ok(manifests),
        (_, Some(path)) => Err(ManifestError::EmptySource { path }),
    }
}

/// Returns all objects, and the first blank source.
fn read_sources(sources: &Files) -> Result<(Vec<Manifest>, Option<PathBuf>), ManifestError> {
    let (mut manifests, mut blank) = (Vec::new(), None);
    for path in &sources.files {
        if sources.is_kustomization {
            manifests.extend(build_kustomization(path)?);
            continue;
        }
        let found = files(path, sources.recursive, &mut BTreeSet::new())?;
        blank = blank.or_else(|| found.is_empty().then(|| path.clone()));
        for file in found {
            let text = read(&file)?;
            manifests.extend(parse(&text, &origin(&file))?);
            blank = blank.or(text.trim().is_empty().then_some(file));
        }
    }
    if manifests.is_empty() {
        let names = sources.files.iter().map(|path| path.display().to_string()).collect();
        return Err(ManifestError::NoObjects { names });
    }
    Ok((manifests, blank))
}

fn origin(path: &Path) -> String {
    if is_stdin(path) { "standard input".to_owned() } else { path.display().to_string() }
}

/// Parses user-written YAML or JSON.
pub(crate) fn parse(text: &str, origin: &str) -> Result<Vec<Manifest>, ManifestError> {
    Ok(manifest::parse_with_warnings(text, origin, Reader::Command, warn)?)
}

/// Parses a single document that need not be a whole object, such as a patch.
pub(crate) fn parse_fragment(text: &str) -> Result<Value, YamlError> {
    let mut values = yaml::values(text, Reader::Command)?;
    if values.documents.len() > 1 {
        return Err(YamlError::new("expected a single YAML document, found several"));
    }
    for duplicate in values.duplicates {
        warn(format!("{duplicate}; the last value is used"));
    }
    Ok(values.documents.pop().unwrap_or_default())
}

/// Removes the identity of an exported object, so that it can be created under another name or in another cluster.
pub(crate) fn without_server_fields(object: &Value) -> Value {
    let mut object = object.clone();
    if let Some(metadata) = object.get_mut("metadata").and_then(Value::as_object_mut) {
        metadata.retain(|field, _| !SERVER_SET_FIELDS.contains(&field.as_str()));
    }
    object
}

fn warn(warning: String) {
    print::note(&print::escape(&format!("Warning: {warning}")));
}

/// Builds the kustomization in a directory.
fn build_kustomization(dir: &Path) -> Result<Vec<Manifest>, ManifestError> {
    let origin = dir.display().to_string();
    let objects = xebec_kustomize::build(dir, &BuildOptions::default())?.into_iter();
    Ok(objects.map(|object| Manifest::new(object, &origin)).collect::<Result<_, _>>()?)
}

fn is_stdin(path: &Path) -> bool {
    path.as_os_str() == "-"
}

/// Returns the file itself, or a directory's manifests. With `recursive`, visits each subdirectory once, even through
/// symlinks.
fn files(path: &Path, recursive: bool, seen: &mut BTreeSet<PathBuf>) -> Result<Vec<PathBuf>, ManifestError> {
    if is_stdin(path) || url::as_url(path).is_some() || !path.is_dir() {
        return Ok(vec![path.to_owned()]);
    }
    let failed = |source| ManifestError::Read { path: path.to_owned(), source };
    if !seen.insert(path.canonicalize().map_err(failed)?) {
        return Ok(Vec::new());
    }
    let entries = std::fs::read_dir(path).map_err(failed)?;
    let paths = entries.map(|entry| entry.map(|entry| entry.path())).collect::<Result<Vec<_>, _>>().map_err(failed)?;
    let (dirs, mut found): (Vec<_>, Vec<_>) = paths.into_iter().partition(|path| path.is_dir());
    found.retain(|path| path.is_file() && is_manifest(path));
    if let Some(dir) = dirs.iter().find(|dir| !recursive && has_manifests(dir)) {
        print::note(&print::escape(&format!("skipping directory {}; use -R to read subdirectories", dir.display())));
    }
    for dir in dirs.iter().filter(|_| recursive) {
        found.extend(files(dir, recursive, seen)?);
    }
    found.sort();
    Ok(found)
}

fn has_manifests(dir: &Path) -> bool {
    std::fs::read_dir(dir).into_iter().flatten().flatten().any(|entry| is_manifest(&entry.path()))
}

/// Reads a file, a URL or standard input.
pub(crate) fn read(path: &Path) -> Result<String, ManifestError> {
    let text = match url::as_url(path) {
        Some(url) => url::read(url),
        None if is_stdin(path) => text::read_from(std::io::stdin()),
        None => text::read(path),
    };
    text.map_err(|source| ManifestError::Read { path: path.to_owned(), source })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn directory_manifests_are_read_in_name_order() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        for (name, text) in [
            ("b.yaml", "apiVersion: v1\nkind: B\nmetadata: {name: b}"),
            ("a.json", "{\"apiVersion\":\"v1\",\"kind\":\"A\",\"metadata\":{\"name\":\"a\"}}"),
            ("notes.txt", "x"),
        ] {
            std::fs::write(dir.path().join(name), text).unwrap();
        }
        let subdir = dir.path().join("c");
        std::fs::create_dir(&subdir).unwrap();
        assert!(!has_manifests(&subdir));
        std::fs::write(subdir.join("c.yml"), "apiVersion: v1\nkind: C\nmetadata: {name: c}").unwrap();
        assert!(has_manifests(&subdir), "this triggers the note about the skipped directory");
        std::os::unix::fs::symlink("..", subdir.join("back")).unwrap();
        for (recursive, kinds) in [(false, &["A", "B"][..]), (true, &["A", "B", "C"])] {
            let sources = Files { files: vec![dir.path().to_owned()], recursive, ..Files::default() };
            let read = read_all(&sources).unwrap();
            assert_eq!(read.iter().map(Manifest::kind).collect::<Vec<_>>(), kinds);
        }
    }
}
