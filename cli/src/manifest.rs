//! Manifests from where a command finds them: files, directories, standard input, web servers, kustomizations.

mod url;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

pub(crate) use xebec_api::manifest::Manifest;
use xebec_api::manifest::{self, is_manifest};
use xebec_api::yaml::Reader;

use crate::args::Files;
use crate::kustomize::{self, KustomizeError, Rights};
use crate::{print, text};

/// Why there is nothing to work with.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ManifestError {
    /// A file, a directory or an address.
    #[error("cannot read {}", path.display())]
    Read {
        /// Which.
        path: PathBuf,
        #[source]
        source: std::io::Error,
    },
    /// What is in a file is no manifest.
    #[error(transparent)]
    Content(#[from] manifest::ManifestError),
    /// Of `-k`.
    #[error(transparent)]
    Kustomize(#[from] KustomizeError),
    /// A directory without manifests, or files with nothing but comments.
    #[error("there are no objects in {}", names.join(", "))]
    Nothing {
        /// What was given.
        names: Vec<String>,
    },
    /// One of several sources has no objects, and what it had would be deleted.
    #[error(
        "there are no objects in {}, so --prune would delete all that it had; if that is meant, remove it or leave it out",
        path.display()
    )]
    EmptySource {
        /// The file or directory.
        path: PathBuf,
    },
}

/// Reads all, in the order given; directories by name.
pub(crate) fn read_all(named: &Files) -> Result<Vec<Manifest>, ManifestError> {
    read_sources(named).map(|(manifests, _)| manifests)
}

/// The same for a command that deletes what the files lack. A blank file or an empty directory is more likely the result of a failed
/// generator or a missing mount than an order. A file with only comments is taken as written: templates that are switched off yield those.
pub(crate) fn read_for_pruning(named: &Files) -> Result<Vec<Manifest>, ManifestError> {
    match read_sources(named)? {
        (manifests, None) => Ok(manifests),
        (_, Some(path)) => Err(ManifestError::EmptySource { path }),
    }
}

/// All objects, and the first source that is blank.
fn read_sources(named: &Files) -> Result<(Vec<Manifest>, Option<PathBuf>), ManifestError> {
    let (mut manifests, mut blank) = (Vec::new(), None);
    for path in &named.files {
        if named.is_kustomization {
            manifests.extend(made(path)?);
            continue;
        }
        let found = files(path, named.recursive, &mut BTreeSet::new())?;
        blank = blank.or_else(|| found.is_empty().then(|| path.clone()));
        for file in found {
            let text = read(&file)?;
            manifests.extend(parse(&text, &origin(&file))?);
            blank = blank.or(text.trim().is_empty().then_some(file));
        }
    }
    if manifests.is_empty() {
        let names = named.files.iter().map(|path| path.display().to_string()).collect();
        return Err(ManifestError::Nothing { names });
    }
    Ok((manifests, blank))
}

/// The objects of one file.
pub(crate) fn read_file(path: &Path) -> Result<Vec<Manifest>, ManifestError> {
    parse(&read(path)?, &origin(path))
}

fn origin(path: &Path) -> String {
    if is_stdin(path) { "standard input".to_owned() } else { path.display().to_string() }
}

/// The objects of a text that somebody has written.
pub(crate) fn parse(text: &str, origin: &str) -> Result<Vec<Manifest>, ManifestError> {
    Ok(manifest::parse(text, origin, Reader::Command)?)
}

/// The objects that the kustomization in a directory makes.
fn made(folder: &Path) -> Result<Vec<Manifest>, ManifestError> {
    let origin = folder.display().to_string();
    let objects = kustomize::build(folder, &Rights::default())?.into_iter();
    Ok(objects.map(|object| Manifest::new(object, &origin)).collect::<Result<_, _>>()?)
}

fn is_stdin(path: &Path) -> bool {
    path.as_os_str() == "-"
}

/// The file itself, or the manifests of a directory; of those below it only if asked, and of each once, wherever links lead.
fn files(path: &Path, recursive: bool, seen: &mut BTreeSet<PathBuf>) -> Result<Vec<PathBuf>, ManifestError> {
    if is_stdin(path) || url::of(path).is_some() || !path.is_dir() {
        return Ok(vec![path.to_owned()]);
    }
    let failed = |source| ManifestError::Read { path: path.to_owned(), source };
    if !seen.insert(path.canonicalize().map_err(failed)?) {
        return Ok(Vec::new());
    }
    let entries = std::fs::read_dir(path).map_err(failed)?;
    let paths = entries.map(|entry| entry.map(|entry| entry.path())).collect::<Result<Vec<_>, _>>().map_err(failed)?;
    let (folders, mut found): (Vec<_>, Vec<_>) = paths.into_iter().partition(|path| path.is_dir());
    found.retain(|path| path.is_file() && is_manifest(path));
    if let Some(folder) = folders.iter().find(|folder| !recursive && has_manifests(folder)) {
        print::note(&print::escape(&format!("{} is left out; -R reads folders in folders too", folder.display())));
    }
    for folder in folders.iter().filter(|_| recursive) {
        found.extend(files(folder, recursive, seen)?);
    }
    found.sort();
    Ok(found)
}

fn has_manifests(folder: &Path) -> bool {
    std::fs::read_dir(folder).into_iter().flatten().flatten().any(|entry| is_manifest(&entry.path()))
}

/// The text behind whatever stands for a file.
pub(crate) fn read(path: &Path) -> Result<String, ManifestError> {
    let text = match url::of(path) {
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
    fn a_directory_is_read_by_name_and_only_its_manifests() {
        let folder = tempfile::tempdir().expect("a folder");
        for (name, text) in [
            ("b.yaml", "apiVersion: v1\nkind: B\nmetadata: {name: b}"),
            ("a.json", "{\"apiVersion\":\"v1\",\"kind\":\"A\",\"metadata\":{\"name\":\"a\"}}"),
            ("notes.txt", "x"),
        ] {
            std::fs::write(folder.path().join(name), text).expect("written");
        }
        let below = folder.path().join("c");
        std::fs::create_dir(&below).expect("made");
        assert!(!has_manifests(&below));
        std::fs::write(below.join("c.yml"), "apiVersion: v1\nkind: C\nmetadata: {name: c}").expect("written");
        assert!(has_manifests(&below), "it is told that this is left out");
        std::os::unix::fs::symlink("..", below.join("back")).expect("a link");
        for (recursive, kinds) in [(false, &["A", "B"][..]), (true, &["A", "B", "C"])] {
            let named = Files { files: vec![folder.path().to_owned()], recursive, ..Files::default() };
            let read = read_all(&named).expect("good");
            assert_eq!(read.iter().map(Manifest::kind).collect::<Vec<_>>(), kinds);
        }
    }
}
