//! Reads the files in volumes that environment variables refer to (`fileKeyRef`).

use std::io::{self, ErrorKind, Read};
use std::path::Path;

use cap_std::ambient_authority;
use cap_std::fs::{Dir, OpenOptions, OpenOptionsExt};
use k8s_openapi::api::core::v1::{Container, PodSpec};
use xebec_node_plan::container::env_file::{EnvFiles, sources};

use super::VolumeError;
use super::mounts::volume_path;

/// Limits the read, because a container may have written gigabytes.
const MAX_FILE_SIZE: u64 = 1 << 20;

/// Reads the files that a container's environment refers to. Blocking.
pub fn env_files(directory: &Path, spec: &PodSpec, container: &Container) -> Result<EnvFiles, VolumeError> {
    let mut files = EnvFiles::new();
    for source in sources(container) {
        let volume = spec.volumes.iter().flatten().find(|volume| volume.name == source.volume_name);
        let Some(root) = volume.map(|volume| volume_path(directory, volume)) else { continue };
        match read(&root, &source.path) {
            Ok(bytes) => drop(files.insert((source.volume_name.clone(), source.path.clone()), bytes)),
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            Err(error) => {
                let (volume, path) = (source.volume_name.clone(), root.join(&source.path));
                return Err(VolumeError::Io { volume, operation: "read", path, source: error });
            }
        }
    }
    Ok(files)
}

/// Reads a file without following symlinks out of the volume and without blocking on a FIFO.
fn read(root: &Path, path: &str) -> io::Result<Vec<u8>> {
    let volume = Dir::open_ambient_dir(root, ambient_authority())?;
    let file = volume.open_with(path, OpenOptions::new().read(true).custom_flags(libc::O_NONBLOCK))?;
    if !file.metadata()?.is_file() {
        return Err(io::Error::other("not a regular file"));
    }
    let mut bytes = Vec::new();
    file.take(MAX_FILE_SIZE + 1).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > MAX_FILE_SIZE { Err(ErrorKind::FileTooLarge.into()) } else { Ok(bytes) }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use nix::sys::stat::Mode;
    use serde_json::json;

    use super::*;

    #[test]
    fn only_regular_files_inside_the_volume_are_read() {
        let node = tempfile::tempdir().unwrap();
        let volume = node.path().join("v");
        std::fs::create_dir(&volume).unwrap();
        std::fs::write(volume.join("good"), "A='1'").unwrap();
        std::fs::write(node.path().join("secret"), "A='2'").unwrap();
        symlink("../secret", volume.join("out")).unwrap();
        symlink("good", volume.join("link")).unwrap();
        nix::unistd::mkfifo(&volume.join("pipe"), Mode::S_IRWXU).unwrap();
        std::fs::File::create(volume.join("large")).unwrap().set_len(MAX_FILE_SIZE + 1).unwrap();
        let spec: PodSpec =
            serde_json::from_value(json!({"containers": [], "volumes": [{"name": "v", "emptyDir": {}}]})).unwrap();
        let files = |volume: &str, path: &str| {
            let source = json!({"fileKeyRef": {"volumeName": volume, "path": path, "key": "A"}});
            let container = json!({"name": "c", "env": [{"name": "A", "valueFrom": source}]});
            env_files(node.path(), &spec, &serde_json::from_value(container).unwrap())
        };
        for path in ["good", "link"] {
            assert_eq!(files("v", path).unwrap().into_values().collect::<Vec<_>>(), [b"A='1'"], "{path}");
        }
        for path in ["out", "pipe", "large", "."] {
            assert!(files("v", path).is_err(), "{path}");
        }
        assert!(files("v", "missing").unwrap().is_empty() && files("other", "good").unwrap().is_empty());
    }
}
