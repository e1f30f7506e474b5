//! Context operations for `xebec config`.
//!
//! Files are kept as generic YAML, so that fields which only other tools understand are preserved. As in kubectl, a
//! context belongs to the first file that defines it, and new entries go into the first file.

use std::path::{Path, PathBuf};

use serde_json::{Map, Value, json};

use super::entries::EntryKind;

/// The key of the default context.
pub(super) const CURRENT_CONTEXT: &str = "current-context";

/// One kubeconfig file. `config` is empty if the file does not exist yet.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct KubeconfigFile {
    pub(super) path: PathBuf,
    pub(super) config: Map<String, Value>,
}

/// The kubeconfig files in order of precedence; never empty.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct KubeconfigFiles(pub(super) Vec<KubeconfigFile>);

/// Errors of context operations, with kubectl's messages.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum ContextError {
    /// `--minify` needs a current context.
    #[error("current-context must exist in order to minify")]
    MinifyWithoutCurrent,
    /// The current context was to be modified, but none is set.
    #[error("no current context is set")]
    CurrentNotSet,
    /// The context to switch to does not exist.
    #[error("no context exists with the name: {0:?}")]
    Unknown(String),
    /// The entry to delete does not exist.
    #[error("cannot delete {} {}, not in {}", .0, .1, .2.display())]
    NotDeleted(&'static str, String, PathBuf),
    /// The context to rename does not exist.
    #[error("cannot rename the context {:?}, it's not in {}", .0, .1.display())]
    NotRenamed(String, PathBuf),
    /// The new name is already in use.
    #[error("cannot rename the context {old:?}, the context {new:?} already exists in {}", path.display())]
    Taken {
        old: String,
        new: String,
        /// The first file.
        path: PathBuf,
    },
    #[error("empty context names are not allowed")]
    Empty,
    /// A referenced entry is not in any file.
    #[error("cannot locate {kind} {name}")]
    Missing { kind: &'static str, name: String },
}

/// Changes to a context. `None` leaves a field unchanged, and an empty string removes it.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ContextFields<'a> {
    pub(crate) cluster: Option<&'a str>,
    pub(crate) user: Option<&'a str>,
    pub(crate) namespace: Option<&'a str>,
}

impl ContextFields<'_> {
    fn values(&self) -> Vec<(&'static str, Value)> {
        let value = |text: &str| if text.is_empty() { Value::Null } else { json!(text) };
        let fields = [("cluster", self.cluster), ("user", self.user), ("namespace", self.namespace)];
        fields.into_iter().filter_map(|(field, text)| Some((field, value(text?)))).collect()
    }
}

impl KubeconfigFiles {
    /// Returns the path of the first file. Errors name it because users look there first.
    pub(crate) fn path(&self) -> &Path {
        self.0.first().map_or(Path::new(""), |source| &source.path)
    }

    /// Drops all files but the first.
    pub(crate) fn first(mut self) -> KubeconfigFiles {
        self.0.truncate(1);
        self
    }

    /// Returns the name of the current context.
    pub(crate) fn current(&self) -> Option<&str> {
        self.0.iter().find_map(|source| source.current())
    }

    /// Sets the current context.
    pub(crate) fn use_context(&mut self, name: &str) -> Result<(), ContextError> {
        if name.is_empty() {
            return Err(ContextError::Empty);
        }
        self.position(EntryKind::Context, name).ok_or_else(|| ContextError::Unknown(name.to_owned()))?;
        self.set_current(name);
        Ok(())
    }

    pub(super) fn set_current(&mut self, name: &str) {
        let file = self.0.iter().position(|source| source.current().is_some()).unwrap_or(0);
        if let Some(source) = self.0.get_mut(file) {
            source.config.insert(CURRENT_CONTEXT.to_owned(), json!(name));
        }
    }

    /// Updates or creates a context; without a name, the current one. Returns its name and whether it already existed.
    pub(crate) fn set_context(
        &mut self,
        name: Option<&str>,
        fields: &ContextFields<'_>,
    ) -> Result<(String, bool), ContextError> {
        let name = name.or(self.current()).ok_or(ContextError::CurrentNotSet)?.to_owned();
        if name.is_empty() {
            return Err(ContextError::Empty);
        }
        let existed = self.put(EntryKind::Context, &name, &fields.values());
        Ok((name, existed))
    }

    /// Renames a context, and updates `current-context` if it refers to it.
    pub(crate) fn rename_context(&mut self, old: &str, new: &str) -> Result<(), ContextError> {
        if new.is_empty() {
            return Err(ContextError::Empty);
        }
        let path = self.path().to_owned();
        let Some((file, index)) = self.position(EntryKind::Context, old) else {
            return Err(ContextError::NotRenamed(old.to_owned(), path));
        };
        if self.position(EntryKind::Context, new).is_some() {
            return Err(ContextError::Taken { old: old.to_owned(), new: new.to_owned(), path });
        }
        let entry = self.0.get_mut(file).and_then(|source| source.list_mut(EntryKind::Context).get_mut(index));
        if let Some(entry) = entry.and_then(Value::as_object_mut) {
            entry.insert("name".to_owned(), json!(new));
        }
        if self.current() == Some(old) {
            self.set_current(new);
        }
        Ok(())
    }
}

impl KubeconfigFile {
    fn current(&self) -> Option<&str> {
        self.config.get(CURRENT_CONTEXT).and_then(Value::as_str).filter(|name| !name.is_empty())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Two files: `home` is in the first, `away` in both, and the first has a field that Xebec does not know.
    fn sources() -> KubeconfigFiles {
        let context = |name: &str, user: &str| json!({"name": name, "context": {"cluster": "a", "user": user}});
        let source = |path: &str, config: Value| KubeconfigFile {
            path: PathBuf::from(path),
            config: config.as_object().cloned().unwrap(),
        };
        let first = json!({"contexts": [context("home", "me"), context("away", "me")], "extensions": [{"name": "x"}]});
        let second = json!({"current-context": "home", "contexts": [context("away", "you"), context("far", "you")]});
        KubeconfigFiles(vec![source("one", first), source("two", second)])
    }

    fn check(change: impl Fn(&mut KubeconfigFiles), expected: impl Fn(&mut KubeconfigFiles)) {
        let (mut found, mut wanted) = (sources(), sources());
        change(&mut found);
        expected(&mut wanted);
        assert_eq!(found, wanted);
    }

    #[test]
    fn first_file_that_defines_a_context_wins() {
        let sources = sources();
        assert_eq!(sources.names(EntryKind::Context).into_iter().collect::<Vec<_>>(), ["away", "far", "home"]);
        assert_eq!(sources.entry(EntryKind::Context, "away").unwrap()["user"], "me");
        assert_eq!((sources.current(), sources.entry(EntryKind::Context, "nope")), (Some("home"), None));
    }

    #[test]
    fn use_context_sets_the_current_context() {
        check(
            |sources| sources.use_context("far").expect("the context exists"),
            |wanted| drop(wanted.0[1].config.insert(CURRENT_CONTEXT.to_owned(), json!("far"))),
        );
        assert_eq!(sources().use_context("nope"), Err(ContextError::Unknown("nope".to_owned())));
    }

    #[test]
    fn set_context_changes_only_the_given_fields() {
        let namespace = |namespace| ContextFields { namespace: Some(namespace), ..ContextFields::default() };
        check(
            |sources| {
                let done = sources.set_context(None, &namespace("shop"));
                assert_eq!(done, Ok(("home".to_owned(), true)));
            },
            |wanted| wanted.0[0].config["contexts"][0]["context"]["namespace"] = json!("shop"),
        );
        let mut cleared = sources();
        cleared.set_context(Some("far"), &namespace("shop")).expect("the context exists");
        cleared.set_context(Some("far"), &namespace("")).expect("the context exists");
        assert_eq!(cleared, sources());
    }

    #[test]
    fn new_context_is_created_in_the_first_file() {
        let mut empty = KubeconfigFiles(vec![KubeconfigFile::default()]);
        assert_eq!(empty.set_context(None, &ContextFields::default()), Err(ContextError::CurrentNotSet));
        let fields = ContextFields { cluster: Some("a"), ..ContextFields::default() };
        assert_eq!(empty.set_context(Some("new"), &fields), Ok(("new".to_owned(), false)));
        assert_eq!(empty.0[0].config["contexts"], json!([{"name": "new", "context": {"cluster": "a"}}]));
    }

    #[test]
    fn context_is_deleted_from_the_first_file_that_defines_it() {
        check(
            |sources| sources.delete(EntryKind::Context, "away").expect("the context exists"),
            |wanted| drop(wanted.0[0].list_mut(EntryKind::Context).remove(1)),
        );
        let error = sources().delete(EntryKind::Context, "nope").expect_err("the context does not exist").to_string();
        assert_eq!(error, "cannot delete context nope, not in one");
    }

    #[test]
    fn rename_updates_the_current_context() {
        check(
            |sources| sources.rename_context("home", "haus").expect("the context exists"),
            |wanted| {
                wanted.0[0].config["contexts"][0]["name"] = json!("haus");
                wanted.0[1].config.insert(CURRENT_CONTEXT.to_owned(), json!("haus"));
            },
        );
        let taken = sources().rename_context("home", "far").expect_err("the name is taken").to_string();
        assert_eq!(taken, "cannot rename the context \"home\", the context \"far\" already exists in one");
        assert!(sources().rename_context("nope", "x").is_err());
    }
}
