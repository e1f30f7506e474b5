//! The directory of a kustomization, and reading the files that it references.

use std::path::{Path, PathBuf};

use serde::de::DeserializeOwned;
use xebec_cli_input::{text, yaml};
use xebec_model::encoding::yaml::{Reader, values};

use crate::error::KustomizeError;
use crate::{lenient, notation};

/// Which files a kustomization may load.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum LoadRestriction {
    /// Only files in or below its directory.
    #[default]
    RootOnly,
    /// Any file.
    Unrestricted,
}

pub(crate) struct KustomizationRoot<'a> {
    pub(crate) dir: &'a Path,
    pub(crate) path: &'a Path,
    pub(crate) load_restriction: LoadRestriction,
}

impl KustomizationRoot<'_> {
    pub(crate) fn error(&self, problem: impl Into<String>) -> KustomizeError {
        KustomizeError::Invalid { path: self.path.to_owned(), problem: problem.into() }
    }

    /// Resolves a file, enforcing the load restriction after following symlinks.
    pub(crate) fn file(&self, entry: &str) -> Result<PathBuf, KustomizeError> {
        let path = self.dir.join(entry);
        if self.load_restriction == LoadRestriction::Unrestricted {
            return Ok(path);
        }
        let real =
            |path: &Path| path.canonicalize().map_err(|source| KustomizeError::Read { path: path.to_owned(), source });
        let (found, dir) = (real(&path)?, real(self.dir)?);
        if found.starts_with(dir) { Ok(path) } else { Err(KustomizeError::Outside(path)) }
    }
}

pub(crate) fn read(path: &Path) -> Result<String, KustomizeError> {
    text::read(path).map_err(|source| KustomizeError::Read { path: path.to_owned(), source })
}

/// Parses a file, rejecting unknown fields.
pub(crate) fn parse<T: DeserializeOwned + Default>(path: &Path) -> Result<T, KustomizeError> {
    let text = notation::translate_end(&read(path)?);
    // The strict parser comes first because its errors have line numbers.
    yaml::parse_single(&text).or_else(|reason| {
        // kustomize reads only the first document, and the last value of a repeated key.
        let first = values(&text, Reader::Command).ok().and_then(|values| values.documents.into_iter().next());
        let parsed = first.and_then(|value| lenient::from_value(value).ok());
        parsed.ok_or_else(|| KustomizeError::Parse { path: path.to_owned(), reason })
    })
}
