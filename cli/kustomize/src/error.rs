//! The error type of a kustomization build.

use std::path::PathBuf;

use xebec_model::encoding::manifest::ManifestError;
use xebec_model::encoding::yaml::YamlError;

/// An error in building a kustomization.
#[derive(Debug, thiserror::Error)]
pub enum KustomizeError {
    /// The directory has no kustomization file, or more than one.
    #[error("{} must contain exactly one kustomization.yaml", .0.display())]
    Missing(PathBuf),
    #[error("cannot read {}", path.display())]
    Read {
        path: PathBuf,
        #[source]
        source: std::io::Error,
    },
    /// A field is unknown, unsupported or of the wrong type.
    #[error("{}: {reason}", path.display())]
    Parse {
        /// The kustomization, or one of its patches.
        path: PathBuf,
        /// Includes the line and column.
        reason: YamlError,
    },
    /// An invalid resource file.
    #[error(transparent)]
    Objects(Box<ManifestError>),
    /// The load restrictor forbids this file.
    #[error("{} is outside of its kustomization's directory", .0.display())]
    Outside(PathBuf),
    /// The kustomization is invalid or uses an unsupported feature.
    #[error("{}: {problem}", path.display())]
    Invalid {
        /// The kustomization, or a file that it references.
        path: PathBuf,
        problem: String,
    },
    /// A remote resource or base.
    #[error("remote base {0} is not supported: download it and reference the local directory")]
    Remote(String),
    /// A cycle of bases.
    #[error("{} is its own base, or its bases are nested too deeply", .0.display())]
    Cycle(PathBuf),
    /// The bases expand to too many kustomizations.
    #[error("{} has too many bases, counting nested ones", .0.display())]
    TooManyBases(PathBuf),
}
