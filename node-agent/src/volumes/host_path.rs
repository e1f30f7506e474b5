//! Checks that the path of a hostPath volume matches the volume's `type`.

use std::os::unix::fs::FileTypeExt;
use std::path::Path;

use k8s_openapi::api::core::v1::HostPathVolumeSource;

use super::VolumeError;

pub(super) fn check(source: &HostPathVolumeSource, volume: &str) -> Result<(), VolumeError> {
    let path = Path::new(&source.path);
    let expected_type = source.type_.as_deref().unwrap_or_default();
    let failed = |operation| {
        move |source| VolumeError::Io { volume: volume.to_owned(), operation, path: path.to_owned(), source }
    };
    if !path.exists() {
        match expected_type {
            "DirectoryOrCreate" => std::fs::create_dir_all(path).map_err(failed("create"))?,
            "FileOrCreate" => drop(std::fs::File::create_new(path).map_err(failed("create"))?),
            // Without a type, a directory is created so that the container can start.
            "" => std::fs::create_dir_all(path).map_err(failed("create"))?,
            _ => {}
        }
    }
    let kind = std::fs::metadata(path).map_err(failed("find"))?.file_type();
    let type_matches = match expected_type {
        "" => true,
        "Directory" | "DirectoryOrCreate" => kind.is_dir(),
        "File" | "FileOrCreate" => kind.is_file(),
        "Socket" => kind.is_socket(),
        "CharDevice" => kind.is_char_device(),
        "BlockDevice" => kind.is_block_device(),
        _ => false,
    };
    if type_matches {
        Ok(())
    } else {
        Err(VolumeError::HostPath { path: path.to_owned(), wanted: expected_type.to_owned() })
    }
}
