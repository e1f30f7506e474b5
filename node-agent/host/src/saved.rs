//! Agent state that is saved to disk, so that it survives an agent restart.
//!
//! A file is replaced atomically. It is not synced: after a power failure no pod is running and nothing is mounted, so
//! a lost file is equivalent to an empty one.

use std::fs;
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use serde::Serialize;
use serde::de::DeserializeOwned;

/// The files that are saved in a data directory. Uninstalling removes the files in this list.
pub const SAVED_FILES: [&str; 9] = [
    "boot-id.json",
    "device-claims.json",
    "device-plugins.json",
    "host-ports.json",
    "names.json",
    "plugin-networks.json",
    "pod-addresses.json",
    "storage-drivers.json",
    "wireguard.json",
];

/// An error reading or writing a state file.
#[derive(Debug, thiserror::Error)]
#[error("cannot {operation} {path}")]
pub struct SaveError {
    pub operation: &'static str,
    pub path: PathBuf,
    pub source: io::Error,
}

/// A value and the file that holds it.
pub struct Saved<T> {
    path: PathBuf,
    value: T,
}

impl<T: Clone + Default + PartialEq + Serialize + DeserializeOwned> Saved<T> {
    /// Loads the previous agent's value. A corrupt file is logged and replaced; adoption determines which pods exist.
    pub fn load(data_dir: &Path, name: &str) -> Result<Saved<T>, SaveError> {
        debug_assert!(SAVED_FILES.contains(&name), "{name} would be left behind when the agent is uninstalled");
        fs::create_dir_all(data_dir).map_err(|source| error("create", data_dir, source))?;
        let path = data_dir.join(name);
        let value = match fs::read(&path) {
            Ok(bytes) => serde_json::from_slice(&bytes).unwrap_or_else(|error| {
                tracing::warn!(path = %path.display(), %error, "failed to parse saved state; starting with empty state");
                T::default()
            }),
            Err(source) if source.kind() == io::ErrorKind::NotFound => T::default(),
            Err(source) => return Err(error("read", &path, source)),
        };
        Ok(Saved { path, value })
    }

    /// Returns the value, which matches the file.
    pub fn value(&self) -> &T {
        &self.value
    }

    /// Modifies the value and saves it. If saving fails, the change is rolled back and an error is returned.
    pub fn change<R>(&mut self, change: impl FnOnce(&mut T) -> R) -> Result<R, SaveError> {
        let before = self.value.clone();
        let result = change(&mut self.value);
        if self.value != before {
            self.save().inspect_err(|_| self.value = before)?;
        }
        Ok(result)
    }

    fn save(&self) -> Result<(), SaveError> {
        let json = serde_json::to_vec(&self.value).expect("saved state has string keys only");
        let new = self.path.with_extension("new");
        let written = fs::OpenOptions::new().write(true).create(true).truncate(true).mode(0o600).open(&new);
        written
            .and_then(|mut file| file.write_all(&json))
            .and_then(|()| fs::rename(&new, &self.path))
            .map_err(|source| error("write", &self.path, source))
    }
}

fn error(operation: &'static str, path: &Path, source: io::Error) -> SaveError {
    SaveError { operation, path: path.to_owned(), source }
}

#[cfg(test)]
mod tests {
    use xebec_node_plan::network::ipam::Ipam;

    use super::*;

    #[test]
    fn addresses_survive_and_garbage_is_replaced() {
        let dir = tempfile::tempdir().unwrap();
        let mut saved = Saved::<Ipam>::load(dir.path(), "pod-addresses.json").unwrap();
        saved.change(|ipam| ipam.set_subnet("10.42.1.0/24".parse().unwrap())).unwrap();
        let address = saved.change(|ipam| ipam.allocate("a")).unwrap().unwrap();
        assert_eq!(Saved::<Ipam>::load(dir.path(), "pod-addresses.json").unwrap().value.address("a"), Some(address));
        fs::write(dir.path().join("pod-addresses.json"), "{").unwrap();
        assert_eq!(Saved::<Ipam>::load(dir.path(), "pod-addresses.json").unwrap().value, Ipam::default());
    }
}
