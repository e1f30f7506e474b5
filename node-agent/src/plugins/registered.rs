//! The registered plugins of one type: those whose sockets exist.

use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::sync::watch;

use super::Sockets;

/// The plugins in registration order. Clones share their state.
#[derive(Clone, Debug)]
pub(crate) struct RegisteredPlugins<T> {
    /// Each plugin with its registration socket.
    plugins: Arc<Mutex<Vec<(PathBuf, T)>>>,
    changed: watch::Sender<()>,
}

impl<T> Default for RegisteredPlugins<T> {
    fn default() -> RegisteredPlugins<T> {
        RegisteredPlugins { plugins: Arc::default(), changed: watch::Sender::new(()) }
    }
}

impl<T: Clone> RegisteredPlugins<T> {
    pub(crate) fn all(&self) -> Vec<T> {
        self.lock().iter().map(|(_, plugin)| plugin.clone()).collect()
    }

    /// Returns the newest matching plugin; there may be two while one is being replaced.
    pub(crate) fn find(&self, is_match: impl Fn(&T) -> bool) -> Option<T> {
        self.lock().iter().rev().map(|(_, plugin)| plugin).find(|plugin| is_match(plugin)).cloned()
    }

    /// Adds a plugin that registered through this socket.
    pub(crate) fn put(&self, socket: &Path, plugin: T) {
        let mut plugins = self.lock();
        plugins.retain(|(other, _)| other != socket);
        plugins.push((socket.to_owned(), plugin));
        self.changed.send_replace(());
    }

    /// Retains only the plugins whose registration socket is in `sockets`.
    pub(crate) fn retain_sockets(&self, sockets: &Sockets) {
        let mut plugins = self.lock();
        let before = plugins.len();
        plugins.retain(|(socket, _)| sockets.contains_key(socket));
        if plugins.len() != before {
            self.changed.send_replace(());
        }
    }

    /// Modifies the plugin that [`RegisteredPlugins::find`] would return. `change` returns whether anything changed.
    pub(crate) fn change(&self, is_match: impl Fn(&T) -> bool, change: impl FnOnce(&mut T) -> bool) {
        let mut plugins = self.lock();
        let found = plugins.iter_mut().rev().map(|(_, plugin)| plugin).find(|plugin| is_match(plugin));
        if found.is_some_and(change) {
            self.changed.send_replace(());
        }
    }

    /// Subscribes to plugins being added, removed or changed.
    pub(crate) fn changes(&self) -> PluginChanges {
        PluginChanges(self.changed.subscribe())
    }

    fn lock(&self) -> MutexGuard<'_, Vec<(PathBuf, T)>> {
        self.plugins.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A subscription to changes of the registered plugins.
pub struct PluginChanges(watch::Receiver<()>);

impl PluginChanges {
    /// Waits until a plugin has been added, removed or changed since the last call.
    pub async fn next(&mut self) {
        if self.0.changed().await.is_err() {
            std::future::pending().await
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn newer_plugin_is_used_during_a_replacement() {
        let plugins = RegisteredPlugins::default();
        let [old, new] = ["old.sock", "new.sock"].map(PathBuf::from);
        plugins.put(&old, ("d", 1));
        plugins.put(&new, ("d", 2));
        let found = || plugins.find(|(name, _)| *name == "d");
        assert_eq!(found(), Some(("d", 2)));
        plugins.retain_sockets(&[(old, (1, 0, 0))].into());
        assert_eq!(found(), Some(("d", 1)));
        plugins.retain_sockets(&Sockets::new());
        assert_eq!((found(), plugins.all()), (None, Vec::new()));
    }
}
