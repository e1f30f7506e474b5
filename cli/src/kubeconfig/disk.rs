//! Reads and modifies kubeconfig files, preserving unknown content. Files are written with mode 0600, and atomically
//! unless the file is itself a mount point.
//!
//! The lock is the same as kubectl's (`config.lock` next to `config`), so neither tool loses the other's writes.

use std::fs::{self, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::{MetadataExt, chown};
use std::path::{Path, PathBuf};

use serde_json::{Map, Value};
use xebec_cli_input::text;
use xebec_cli_input::yaml;

use super::KubeconfigError;
use super::contexts::{KubeconfigFile, KubeconfigFiles};
use super::locate::locate_or_new;
use super::model::Config;
use super::splice::splice;

/// Reads the files selected by `flag`, the environment or the defaults, in order of precedence. The files need not
/// exist.
pub(crate) fn sources(flag: Option<&Path>) -> Result<KubeconfigFiles, KubeconfigError> {
    let files = locate_or_new(flag)?.into_iter().map(|path| read(&path).map(|(source, _)| source));
    files.collect::<Result<_, _>>().map(KubeconfigFiles)
}

/// Runs `change` on the files under the lock, saves the modified ones and returns its result. If `change` fails,
/// nothing is written.
pub(crate) fn change<T, E: From<KubeconfigError>>(
    flag: Option<&Path>,
    change: impl FnOnce(&mut KubeconfigFiles) -> Result<T, E>,
) -> Result<T, E> {
    let paths = locate_or_new(flag)?;
    let _locks = paths.iter().map(|path| Lock::take(path)).collect::<Result<Vec<_>, _>>()?;
    let read = paths.iter().map(|path| read(path)).collect::<Result<Vec<_>, _>>()?;
    let (old, texts): (Vec<KubeconfigFile>, Vec<String>) = read.into_iter().unzip();
    let mut new = KubeconfigFiles(old.clone());
    let result = change(&mut new)?;
    for ((old, new), text) in old.iter().zip(&new.0).zip(&texts).filter(|((old, new), _)| old != new) {
        let written = render(text, &old.config, &new.config).and_then(|text| replace(&new.path, &text));
        written.map_err(|source| KubeconfigError::Write { path: new.path.clone(), source })?;
    }
    Ok(result)
}

/// Returns a file's parsed content and its text; both are empty if the file does not exist.
fn read(path: &Path) -> Result<(KubeconfigFile, String), KubeconfigError> {
    let text = match text::read(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => String::new(),
        text => text.map_err(|source| KubeconfigError::Read { path: path.to_owned(), source })?,
    };
    let parse_error = |reason| KubeconfigError::Parse { path: path.to_owned(), reason };
    // Check that the file is also valid for opening a connection.
    yaml::parse_single::<Config>(&text).map_err(parse_error)?;
    let config: Map<String, Value> = yaml::parse_single(&text).map_err(parse_error)?;
    Ok((KubeconfigFile { path: path.to_owned(), config }, text))
}

/// Returns the new text of a file. Splices the changes into the old text if the result parses to `new`, and otherwise
/// serializes the whole file.
fn render(text: &str, old: &Map<String, Value>, new: &Map<String, Value>) -> io::Result<String> {
    let write = |config: &Map<String, Value>| yaml::to_string_single_line(config).map_err(io::Error::other);
    let part = |key: &str, value: &Value| write(&Map::from_iter([(key.to_owned(), value.clone())]));
    let matches_new = |text: &str| yaml::parse_single::<Map<String, Value>>(text).is_ok_and(|config| config == *new);
    let spliced = splice(text, old, new, part)?;
    let text = if matches_new(&spliced) { spliced } else { write(new)? };
    if matches_new(&text) {
        Ok(text)
    } else {
        Err(io::Error::other("the kubeconfig contains a value that cannot be written as YAML"))
    }
}

/// Atomically creates or replaces a file, preserving its owner.
fn replace(path: &Path, text: &str) -> io::Result<()> {
    // Never replace a symlink, even if its target is not mounted.
    let path = match fs::canonicalize(path) {
        Err(error) if path.is_symlink() => return Err(error),
        found => found.unwrap_or_else(|_| path.to_owned()),
    };
    let dir = dir(&path);
    let mut file = tempfile::Builder::new().prefix(".kubeconfig-").tempfile_in(dir)?; // 0600
    file.write_all(text.as_bytes())?;
    let owner = |found: fs::Metadata| (found.uid(), found.gid());
    let writer = owner(file.as_file().metadata()?);
    if let Some((user, group)) = fs::metadata(&path).ok().and_then(|old| owner_to_restore(owner(old), writer)) {
        chown(file.path(), Some(user), Some(group))?;
    }
    file.as_file().sync_all()?;
    if let Err(error) = file.persist(&path) {
        // A single file that is bind-mounted into a container cannot be replaced by a rename.
        let is_mount = error.error.kind() == io::ErrorKind::ResourceBusy;
        return if is_mount { fs::write(&path, text) } else { Err(error.error) };
    }
    fs::File::open(dir)?.sync_all()
}

/// Returns the owner to restore, if it differs from the writing user. A different group alone is ignored: the group
/// cannot read the file, and a user who copied root's file may not be in that group.
fn owner_to_restore(old: (u32, u32), writer: (u32, u32)) -> Option<(u32, u32)> {
    (old.0 != writer.0).then_some(old)
}

fn dir(path: &Path) -> &Path {
    path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

/// A lock file; its existence keeps other processes from writing.
struct Lock(PathBuf);

impl Lock {
    fn take(path: &Path) -> Result<Lock, KubeconfigError> {
        let lock = path.with_added_extension("lock");
        let created = fs::create_dir_all(dir(path));
        let created = created.and_then(|()| OpenOptions::new().write(true).create_new(true).open(&lock));
        match created {
            Ok(_) => Ok(Lock(lock)),
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
                Err(KubeconfigError::Locked { path: path.to_owned(), lock })
            }
            Err(source) => Err(KubeconfigError::Write { path: path.to_owned(), source }),
        }
    }
}

impl Drop for Lock {
    fn drop(&mut self) {
        if let Err(error) = fs::remove_file(&self.0) {
            crate::print::note(&format!("cannot remove {}: {error}", self.0.display()));
        }
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::{PermissionsExt, symlink};

    use super::super::contexts::{ContextError, ContextFields};
    use super::super::entries::EntryKind;
    use super::*;

    const TEXT: &str = "\
# By hand.
apiVersion: v1
current-context: home
contexts:
- {name: home, context: {cluster: a, user: me}}
- {name: away, context: {cluster: a, user: me}}
clusters: # all
- {name: a, cluster: {server: 'https://a', certificate-authority-data: Y2E=}}
preferences: {colors: true}
";

    #[derive(Debug, thiserror::Error)]
    enum TestError {
        #[error(transparent)]
        Kubeconfig(#[from] KubeconfigError),
        #[error(transparent)]
        Context(#[from] ContextError),
    }

    fn switch(path: &Path, name: &str) -> Result<(), TestError> {
        change(Some(path), |sources| Ok(sources.use_context(name)?))
    }

    #[test]
    fn only_changed_keys_are_rewritten() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let path = dir.path().join("config");
        fs::write(&path, TEXT).unwrap();
        fs::set_permissions(&path, fs::Permissions::from_mode(0o644)).expect("the mode is set");
        switch(&path, "away").expect("the context exists");
        let written = fs::read_to_string(&path).expect("the file exists");
        assert_eq!(written, TEXT.replace("current-context: home", "current-context: away"));
        assert_eq!(fs::metadata(&path).expect("the file exists").mode() & 0o777, 0o600);
        assert_eq!(
            fs::read_dir(dir.path()).expect("a readable directory").count(),
            1,
            "no lock or temporary file is left"
        );
    }

    #[test]
    fn file_owner_is_preserved() {
        assert_eq!(owner_to_restore((1000, 1000), (0, 0)), Some((1000, 1000)), "root modifies a user's file");
        assert_eq!(owner_to_restore((1000, 0), (1000, 1000)), None, "only root could assign that group");
    }

    #[test]
    fn failed_change_leaves_the_file_untouched() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let path = dir.path().join("config");
        fs::write(&path, TEXT).unwrap();
        assert!(matches!(switch(&path, "nope"), Err(TestError::Context(_))));
        fs::write(dir.path().join("config.lock"), "").unwrap();
        let locked = switch(&path, "away").expect_err("the file is locked").to_string();
        assert!(locked.contains("config.lock"), "{locked}");
        assert_eq!(fs::read_to_string(&path).expect("the file exists"), TEXT);
    }

    #[test]
    fn symlink_is_followed_and_preserved() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let (path, link) = (dir.path().join("real"), dir.path().join("config"));
        fs::write(&path, TEXT).unwrap();
        symlink(&path, &link).unwrap();
        switch(&link, "away").expect("the context exists");
        assert!(fs::symlink_metadata(&link).expect("the link exists").is_symlink());
        assert!(fs::read_to_string(&path).expect("the file exists").contains("current-context: away"));
        fs::remove_file(&path).expect("the file exists");
        let created = change(Some(&link), |sources| {
            Ok::<_, TestError>(sources.set_context(Some("a"), &ContextFields::default())?)
        });
        assert!(created.is_err() && link.is_symlink(), "a dangling link must not be replaced");
    }

    #[test]
    fn missing_file_is_created_with_its_directory() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let path = dir.path().join(".kube/config");
        assert_eq!(sources(Some(&path)).expect("a missing file is not an error").current(), None);
        let created = change(Some(&path), |sources| {
            Ok::<_, TestError>(sources.set_context(Some("new"), &ContextFields::default())?)
        });
        assert_eq!(created.expect("the context is created"), ("new".to_owned(), false));
        assert_eq!(sources(Some(&path)).expect("the file is readable").names(EntryKind::Context).len(), 1);
    }

    #[test]
    fn flow_style_file_is_rewritten_completely() {
        let config = |name: &str| -> Map<String, Value> {
            yaml::parse_single(&format!(
                "{{current-context: {name}, token: '0123', on: 'yes', long: {}}}",
                "x".repeat(200)
            ))
            .unwrap()
        };
        let (old, new) = (config("home"), config("away"));
        let text = render("{current-context: home, token: '0123'}", &old, &new).expect("the config renders");
        assert_eq!(yaml::parse_single::<Map<String, Value>>(&text).expect("the result parses"), new);
        assert_eq!(text.lines().count(), 4, "{text}");
    }
}
