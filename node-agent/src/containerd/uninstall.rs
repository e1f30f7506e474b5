//! Uninstallation: removes the state that containerd and the kernel hold for Xebec's containers outside its
//! directories.

use std::io;
use std::os::unix::fs::FileTypeExt;
use std::path::{Path, PathBuf};

use containerd_client::services::v1::{DeleteNamespaceRequest, DeleteRequest, ListRequest};

use super::apparmor::{DEFAULT_PROFILE, Profiles};
use super::client::{CALL_TIMEOUT, Containerd, NAMESPACE, call, ignore_not_found, namespaced};
use super::runtime::RuntimeError;
pub use crate::compat::deprecated_containerd_uninstall_aliases::*;

/// The directory, relative to containerd's, that holds one bundle per container with a shim.
const BUNDLES: &str = "state/io.containerd.runtime.v2.task/xebec";
/// The bundle files that contain the shim's socket address. Which one exists depends on the containerd version.
const ADDRESS_FILES: [&str; 2] = ["address", "bootstrap.json"];

/// The directories that every containerd uses for binaries and shim sockets, regardless of its configuration.
const SHARED_DIRS: [&str; 5] =
    ["/run/containerd/s", "/run/containerd", "/opt/containerd/bin", "/opt/containerd/lib", "/opt/containerd"];

impl Containerd {
    /// Deletes Xebec's namespace and all its objects from an external containerd.
    pub async fn delete_namespace(&self) -> Result<(), RuntimeError> {
        for container in self.list_containers().await? {
            self.delete_container(&container.id).await?;
        }
        for image in self.list_images().await? {
            ignore_not_found(self.delete_image(&image.name).await)?;
        }
        // Deleting the last lease also frees fetched content that belongs to no image.
        let request = namespaced(ListRequest { filters: Vec::new() });
        for lease in call("list", "leases", CALL_TIMEOUT, self.leases().list(request)).await?.leases {
            let request = namespaced(DeleteRequest { id: lease.id.clone(), sync: true });
            ignore_not_found(call("delete lease", &lease.id, CALL_TIMEOUT, self.leases().delete(request)).await)?;
        }
        let request = namespaced(DeleteNamespaceRequest { name: NAMESPACE.to_owned() });
        ignore_not_found(call("delete namespace", NAMESPACE, CALL_TIMEOUT, self.namespaces().delete(request)).await)
    }
}

/// Removes containerd's shared directories if they are empty. A running containerd recreates them when needed.
pub fn remove_shared_dirs() {
    for directory in SHARED_DIRS {
        if std::fs::remove_dir(directory).is_ok() {
            tracing::debug!(directory, "removed");
        }
    }
}

/// Removes the default AppArmor profile. A failure is logged and does not stop the uninstallation.
pub fn remove_profile() {
    if let Err(error) = Profiles::default().remove_default(Path::new("/proc")) {
        tracing::warn!(profile = DEFAULT_PROFILE, %error, "failed to unload the AppArmor profile; it remains until the next reboot");
    }
}

/// Removes the sockets of killed shims from the directory that all containerd instances on the machine share.
/// `directory` is that of the agent's own containerd.
pub fn remove_sockets(directory: &Path) -> io::Result<()> {
    let bundles = match std::fs::read_dir(directory.join(BUNDLES)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        bundles => bundles?,
    };
    for bundle in bundles {
        let bundle = bundle?.path();
        let sockets = ADDRESS_FILES.iter().filter_map(|file| socket(&std::fs::read_to_string(bundle.join(file)).ok()?));
        for path in sockets.filter(|path| is_socket(path)) {
            std::fs::remove_file(path)?;
        }
    }
    Ok(())
}

/// Extracts the path from an address such as `unix:///run/containerd/s/1f2e`, either alone or inside a JSON document.
fn socket(text: &str) -> Option<PathBuf> {
    let (_, rest) = text.split_once("unix://")?;
    rest.split(['"', '\n']).next().filter(|path| path.starts_with('/')).map(PathBuf::from)
}

fn is_socket(path: &Path) -> bool {
    std::fs::symlink_metadata(path).is_ok_and(|found| found.file_type().is_socket())
}

#[cfg(test)]
mod tests {
    use std::os::unix::net::UnixListener;

    use super::*;

    #[test]
    fn only_sockets_named_by_bundles_are_removed() {
        let machine = tempfile::tempdir().unwrap();
        let shared = machine.path().join("s");
        let containerd_dir = machine.path().join("containerd");
        std::fs::create_dir(&shared).unwrap();
        for name in ["old", "younger", "third-party"] {
            drop(UnixListener::bind(shared.join(name)).unwrap());
        }
        std::fs::write(shared.join("file"), "").unwrap();
        let bundle = |id: &str, file: &str, text: String| {
            let directory = containerd_dir.join(BUNDLES).join(id);
            std::fs::create_dir_all(&directory).unwrap();
            std::fs::write(directory.join(file), text).unwrap();
        };
        let address = |name: &str| format!("unix://{}", shared.join(name).display());
        bundle("a", "address", address("old"));
        bundle(
            "b",
            "bootstrap.json",
            format!(r#"{{"version":3,"address":"{}","protocol":"ttrpc"}}"#, address("younger")),
        );
        bundle("c", "address", address("file"));
        bundle("d", "config.json", String::new());
        remove_sockets(&containerd_dir).unwrap();
        remove_sockets(&machine.path().join("nowhere")).unwrap();
        let remaining = std::fs::read_dir(&shared).unwrap().map(|entry| entry.unwrap().file_name());
        let mut remaining: Vec<_> = remaining.collect();
        remaining.sort();
        assert_eq!(remaining, ["file", "third-party"]);
    }
}
