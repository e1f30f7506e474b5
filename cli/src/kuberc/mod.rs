//! kubectl's preferences file, `~/.kube/kuberc`: command aliases, flag defaults and the credential plugin policy.
//!
//! Aliases and defaults are applied to the command line before it is parsed.

mod model;
mod rewrite;

use std::ffi::OsString;
use std::path::{Path, PathBuf};

use clap::Command;
use model::{PluginPolicy, Preferences};
use xebec_cli_input::{executables, text};
use xebec_model::encoding::yaml::{self, Reader, YamlError};

use crate::print;

/// An error in loading or applying preferences.
#[derive(Debug, thiserror::Error)]
pub(crate) enum KubercError {
    #[error("--kuberc cannot be used together with KUBERC=off")]
    Off,
    #[error("cannot read {}", path.display())]
    Read {
        path: PathBuf,
        #[source]
        source: std::io::Error,
    },
    /// The file is not valid YAML.
    #[error("{} is not a valid kuberc file: {reason}", path.display())]
    Parse {
        path: PathBuf,
        /// Includes the line and column.
        reason: YamlError,
    },
    /// The content is invalid.
    #[error("{}: {problem}", path.display())]
    Invalid { path: PathBuf, problem: String },
    /// An alias refers to an unknown command.
    #[error("the kuberc alias {alias:?} refers to the unknown command {command:?}")]
    Command { alias: String, command: String },
    /// A default refers to an unknown flag.
    #[error("kuberc sets a default for --{flag}, but {command:?} has no such flag")]
    Flag {
        /// The command or alias.
        command: String,
        /// The flag name, without dashes.
        flag: String,
    },
    /// Preferences set a flag that is only allowed on the command line.
    #[error("kuberc cannot set {0} because it runs local executables: pass it on the command line")]
    CommandLineOnly(String),
    /// The policy forbids this credential plugin.
    #[error("the credentialPluginPolicy in kuberc does not allow the plugin {}", .0.display())]
    PluginForbidden(PathBuf),
}

/// Applies aliases and flag defaults to the command line.
pub(crate) fn apply(root: &Command, words: Vec<OsString>) -> Result<Vec<OsString>, KubercError> {
    let named = rewrite::kuberc_flag(root, &words);
    match load(named.as_deref(), print::note)? {
        Some(preferences) => rewrite::apply(root, &preferences, words, print::note),
        None => Ok(words),
    }
}

/// Returns the path of a credential plugin if the policy allows it. `flag` is the value of `--kuberc`.
pub(crate) fn permitted(flag: Option<&Path>, plugin: &Path) -> Result<PathBuf, KubercError> {
    // Fail on an invalid file: it may have been meant to forbid the plugin.
    let preferences = existing_file(flag)?.map(|(path, _)| read(&path)).transpose()?.flatten();
    let policy = preferences.map(|preferences| preferences.policy).unwrap_or_default();
    allowed_path(&policy, plugin, &executables::search_dirs())
        .ok_or_else(|| KubercError::PluginForbidden(plugin.to_owned()))
}

/// Applies the policy. With an allowlist, returns the resolved path, so that the checked file is the one that runs.
fn allowed_path(policy: &PluginPolicy, plugin: &Path, dirs: &[PathBuf]) -> Option<PathBuf> {
    let allowed = match policy {
        PluginPolicy::All => return Some(plugin.to_owned()),
        PluginPolicy::None => return None,
        PluginPolicy::Only(allowed) => allowed,
    };
    let found = executables::find(plugin, dirs)?;
    let is_same_file = |name: &PathBuf| executables::find(name, dirs).is_some_and(|path| path == found);
    allowed.iter().any(is_same_file).then_some(found)
}

/// Returns `None` if there are no preferences or they are disabled. An error in the default file is only a warning.
fn load(flag: Option<&Path>, warn: fn(&str)) -> Result<Option<Preferences>, KubercError> {
    let Some((path, is_explicit)) = existing_file(flag)? else { return Ok(None) };
    match read(&path) {
        Ok(found) => {
            for field in found.iter().flat_map(Preferences::unknown) {
                warn(&format!("Warning: unknown field {field:?} in {}", path.display()));
            }
            Ok(found)
        }
        Err(error) if !is_explicit => {
            warn(&format!("Warning: ignoring kuberc: {:#}", anyhow::Error::from(error)));
            Ok(None)
        }
        Err(error) => Err(error),
    }
}

/// Returns the file and whether it was named explicitly. The default file is optional.
fn existing_file(flag: Option<&Path>) -> Result<Option<(PathBuf, bool)>, KubercError> {
    let found = locate(flag, |name| std::env::var_os(name).filter(|value| !value.is_empty()))?;
    Ok(found.filter(|(path, is_explicit)| *is_explicit || path.exists()))
}

/// Returns the expected path of the file and whether it was named explicitly.
fn locate(
    flag: Option<&Path>,
    variable: impl Fn(&str) -> Option<OsString>,
) -> Result<Option<(PathBuf, bool)>, KubercError> {
    let is_off = variable("KUBECTL_KUBERC").is_some_and(|value| value.eq_ignore_ascii_case("false"));
    match (flag, variable("KUBERC")) {
        (Some(_), Some(off)) if off == "off" => Err(KubercError::Off),
        (Some(path), _) => Ok(Some((path.to_owned(), true))),
        (None, Some(off)) if is_off || off == "off" => Ok(None),
        (None, Some(path)) => Ok(Some((path.into(), true))),
        (None, None) => {
            let home = variable("HOME").filter(|_| !is_off);
            Ok(home.map(|home| (PathBuf::from(home).join(".kube/kuberc"), false)))
        }
    }
}

/// Returns the first document of a supported version, or `None` if the file has no documents.
fn read(path: &Path) -> Result<Option<Preferences>, KubercError> {
    let text = text::read(path).map_err(|source| KubercError::Read { path: path.to_owned(), source })?;
    let parsed = yaml::documents(&text, Reader::Command);
    let documents = parsed.map_err(|reason| KubercError::Parse { path: path.to_owned(), reason })?;
    model::parse_first(documents).map_err(|problem| KubercError::Invalid { path: path.to_owned(), problem })
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    fn located(flag: Option<&str>, variables: &[(&str, &str)]) -> Option<Option<(PathBuf, bool)>> {
        let variable =
            |name: &str| variables.iter().find(|(other, _)| *other == name).map(|(_, value)| OsString::from(value));
        locate(flag.map(Path::new), variable).ok()
    }

    #[test]
    fn file_is_located_like_kubectl() {
        let home = ("HOME", "/h/jane");
        let found_at = |path: &str, is_explicit| Some(Some((PathBuf::from(path), is_explicit)));
        assert_eq!(located(None, &[home]), found_at("/h/jane/.kube/kuberc", false));
        assert_eq!(located(None, &[home, ("KUBERC", "/a")]), found_at("/a", true));
        assert_eq!(located(Some("/b"), &[home, ("KUBERC", "/a")]), found_at("/b", true));
        assert_eq!(located(None, &[home, ("KUBERC", "off")]), Some(None));
        assert_eq!(located(None, &[home, ("KUBECTL_KUBERC", "False")]), Some(None));
        assert_eq!(located(Some("/b"), &[home, ("KUBERC", "off")]), None, "--kuberc conflicts with KUBERC=off");
    }

    #[test]
    fn explicitly_named_file_must_be_valid() {
        let file = tempfile::NamedTempFile::new().unwrap();
        assert!(load(Some(file.path()), |_| ()).expect("an empty file is valid").is_none());
        std::fs::write(file.path(), "kind: Preference\n").unwrap();
        let error = load(Some(file.path()), |_| ()).expect_err("no version").to_string();
        assert!(error.contains("v1beta1"), "{error}");
        assert!(load(Some(Path::new("/no/such")), |_| ()).is_err());
    }

    #[test]
    fn policy_allows_only_listed_plugins() {
        let dirs = [(); 2].map(|()| tempfile::tempdir().expect("a temporary directory"));
        for dir in &dirs {
            let path = dir.path().join("login");
            std::fs::write(&path, "").unwrap();
            std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o755)).unwrap();
        }
        let [first, other] = dirs.each_ref().map(|dir| dir.path().join("login"));
        let dirs = dirs.each_ref().map(|dir| dir.path().to_owned());
        let allowed_path = |policy: &PluginPolicy, plugin: &Path| allowed_path(policy, plugin, &dirs);
        let login = Path::new("login");
        assert_eq!(allowed_path(&PluginPolicy::All, login).as_deref(), Some(login));
        assert_eq!(allowed_path(&PluginPolicy::None, login), None);
        for name in [login, first.as_path()] {
            let only = PluginPolicy::Only(vec![name.to_owned()]);
            assert_eq!(allowed_path(&only, login).as_ref(), Some(&first), "the first match in PATH is used");
            assert_eq!(allowed_path(&only, &other), None, "another executable with the same name is not allowed");
        }
    }
}
