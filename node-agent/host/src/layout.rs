//! The layout of the agent's data directory.

use std::path::{Path, PathBuf};

/// Paths under the data directory.
#[derive(Clone, Debug)]
pub struct Layout {
    root: PathBuf,
}

impl Layout {
    pub fn new(data_dir: &Path) -> Layout {
        Layout { root: data_dir.to_owned() }
    }

    /// Image archives that are imported when they appear.
    pub fn images(&self) -> PathBuf {
        self.root.join("images")
    }

    /// Configuration, root, state, socket and log of the agent's own containerd.
    pub fn containerd(&self) -> PathBuf {
        self.root.join("containerd")
    }

    /// Contains one directory per pod.
    pub fn pods(&self) -> PathBuf {
        self.root.join("pods")
    }

    /// All of a pod's files except its logs.
    pub fn pod(&self, uid: &str) -> PathBuf {
        self.pods().join(uid)
    }

    /// Node-managed directories for claims, one per volume. They hold user data.
    pub fn local_volumes(&self) -> PathBuf {
        self.root.join("storage")
    }

    /// Mount points of NFS volumes, one directory per pod.
    pub fn nfs(&self) -> PathBuf {
        self.root.join("nfs")
    }

    /// Container logs, one directory per pod.
    pub fn logs(&self) -> PathBuf {
        self.root.join("logs")
    }

    /// FIFOs of exec sessions.
    pub fn exec(&self) -> PathBuf {
        self.root.join("exec")
    }

    /// The node's seccomp profiles, which containers reference as `Localhost`.
    pub fn seccomp(&self) -> PathBuf {
        self.root.join("seccomp")
    }

    /// State directory of the OCI runtime. It is directly under the data directory to keep the socket paths below it
    /// short.
    pub fn runtime_root(&self) -> PathBuf {
        self.root.join("runtime")
    }
}
