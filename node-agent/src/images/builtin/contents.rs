//! The files of the built-in image, by their path in it.

use std::collections::BTreeMap;
use std::fs::File;
use std::path::{Path, PathBuf};

use super::BuiltinImageError;
use super::dependencies::{libraries, links_to, loader, strip_deleted_suffix};

/// The binary's path in the image.
const BINARY_PATH: &str = "usr/local/bin/xebec";
const SELF_EXE: &str = "/proc/self/exe";
const MAPS: &str = "/proc/self/maps";
const PASSWD: &str = "nobody:x:65534:65534:nobody:/:/usr/sbin/nologin\n";
/// Locations of the system CA bundle: Debian, Fedora, SUSE, Alpine.
const CA_BUNDLES: [&str; 4] = [
    "/etc/ssl/certs/ca-certificates.crt",
    "/etc/pki/tls/certs/ca-bundle.crt",
    "/etc/ssl/ca-bundle.pem",
    "/etc/ssl/cert.pem",
];

/// The content at one path of the image.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum LayerEntry {
    /// An executable copy of a file on the node.
    File(PathBuf),
    Text(&'static str),
    /// A symlink to a file in the same directory.
    Link(PathBuf),
}

/// Sorted by path, so that the same files produce the same layer.
pub(super) type Contents = BTreeMap<PathBuf, LayerEntry>;

/// Collects the binary, its dynamic loader, the libraries that this process has loaded, a passwd entry for the
/// unprivileged user, and the system CA bundle.
pub(super) fn collect(binary: &Path) -> Result<Contents, BuiltinImageError> {
    let mut contents = Contents::new();
    contents.insert(BINARY_PATH.into(), LayerEntry::File(binary.to_owned()));
    contents.insert("etc/passwd".into(), LayerEntry::Text(PASSWD));
    if let Some(ca_bundle) = CA_BUNDLES.iter().map(Path::new).find(|path| path.is_file()) {
        copy(&mut contents, ca_bundle);
    }
    let loader_path = File::open(binary).and_then(|binary| loader(&binary)).map_err(unreadable(binary))?;
    // A statically linked binary has no loader and needs no libraries.
    if let Some(loader) = loader_path {
        add_libraries(&mut contents)?;
        copy(&mut contents, &loader);
    }
    Ok(contents)
}

fn add_libraries(contents: &mut Contents) -> Result<(), BuiltinImageError> {
    let maps = std::fs::read_to_string(MAPS).map_err(unreadable(Path::new(MAPS)))?;
    let own_binary = std::fs::read_link(SELF_EXE).map_err(unreadable(Path::new(SELF_EXE)))?;
    for library in libraries(&maps, strip_deleted_suffix(&own_binary)) {
        copy(contents, &library);
        for link in links_to(&library).map_err(unreadable(&library))? {
            contents.insert(path_in_image(&link), LayerEntry::Link(library.file_name().unwrap_or_default().into()));
        }
    }
    Ok(())
}

/// Adds a file from the node at the same path in the image.
fn copy(contents: &mut Contents, file: &Path) {
    contents.insert(path_in_image(file), LayerEntry::File(file.to_owned()));
}

fn path_in_image(path: &Path) -> PathBuf {
    path.strip_prefix("/").unwrap_or(path).to_owned()
}

fn unreadable(path: &Path) -> impl FnOnce(std::io::Error) -> BuiltinImageError {
    let path = path.to_owned();
    |source| BuiltinImageError::Read { path, source }
}
