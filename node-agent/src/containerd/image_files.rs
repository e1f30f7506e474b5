//! The files of an image as a container would see them, read from the unpacked layers without mounting them.
//!
//! Layers are untrusted. Symlinks in them are never followed by the kernel: they are resolved here and always stay
//! inside the image.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs::Metadata;
use std::io;
use std::os::unix::fs::{FileTypeExt, MetadataExt};
use std::path::{Component, Path, PathBuf};

/// The kernel's limit on symlinks per path lookup.
const MAX_LINKS: usize = 40;

/// The layers of an image, topmost first.
#[derive(Clone, Copy)]
pub(super) struct ImageFiles<'a>(pub(super) &'a [PathBuf]);

/// A file, directory or symlink, from the topmost layer that has it.
pub(super) struct Entry {
    /// The path on the node.
    pub(super) path: PathBuf,
    pub(super) metadata: Metadata,
}

impl ImageFiles<'_> {
    /// Resolves `path` to an absolute path without symlinks, which need not exist. Returns `None` on a symlink loop.
    pub(super) fn resolve(self, path: &Path) -> Option<PathBuf> {
        let (mut resolved, mut rest) = (PathBuf::from("/"), path.to_owned());
        let mut links = 0;
        loop {
            let mut parts = rest.components();
            let Some(part) = parts.next() else { return Some(resolved) };
            let mut next = parts.as_path().to_owned();
            match part {
                Component::RootDir => resolved = PathBuf::from("/"),
                Component::ParentDir => drop(resolved.pop()),
                Component::Normal(name) => resolved.push(name),
                Component::CurDir | Component::Prefix(_) => {}
            }
            if let Some(link) = self.entry(&resolved).filter(|entry| entry.metadata.is_symlink()) {
                links += 1;
                next = std::fs::read_link(link.path).ok().filter(|_| links <= MAX_LINKS)?.join(next);
                resolved.pop();
            }
            rest = next;
        }
    }

    /// Returns the entry at a resolved path.
    pub(super) fn entry(self, path: &Path) -> Option<Entry> {
        let name = path.file_name()?;
        let mut candidates = self.directories(path.parent()?).into_iter().map(|directory| directory.join(name));
        let topmost = candidates.find_map(|path| Some(Entry { metadata: path.symlink_metadata().ok()?, path }));
        topmost.filter(|entry| !is_whiteout(&entry.metadata))
    }

    /// Lists the directory at a resolved path.
    pub(super) fn list(self, path: &Path) -> io::Result<BTreeMap<OsString, Entry>> {
        let mut entries = BTreeMap::new();
        for directory in self.directories(path).iter().rev() {
            for entry in std::fs::read_dir(directory)? {
                let entry = entry?;
                entries.insert(entry.file_name(), Entry { path: entry.path(), metadata: entry.metadata()? });
            }
        }
        entries.retain(|_, entry| !is_whiteout(&entry.metadata));
        Ok(entries)
    }

    /// Returns the layer directories that are merged at a resolved path, topmost first.
    fn directories(self, path: &Path) -> Vec<PathBuf> {
        let mut merged = self.0.to_vec();
        for name in path.components().skip(1) {
            let present = merged.iter().map(|parent| parent.join(name));
            let present = present.filter_map(|path| Some((path.symlink_metadata().ok()?.is_dir(), path)));
            // Anything that is not a directory hides the layers below it.
            let mut next: Vec<PathBuf> = present.map_while(|(is_dir, path)| is_dir.then_some(path)).collect();
            if let Some(opaque) = next.iter().position(|path| is_opaque(path)) {
                next.truncate(opaque + 1);
            }
            merged = next;
        }
        merged
    }
}

/// overlayfs marks a deleted file with the character device 0:0.
fn is_whiteout(metadata: &Metadata) -> bool {
    metadata.file_type().is_char_device() && metadata.rdev() == 0
}

fn is_opaque(directory: &Path) -> bool {
    xattr::get(directory, "trusted.overlay.opaque").is_ok_and(|value| value.is_some())
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use super::*;

    #[test]
    fn links_are_resolved_across_layers_and_never_leave_the_image() {
        let image = tempfile::tempdir().unwrap();
        let layers = ["top", "bottom"].map(|name| image.path().join(name));
        std::fs::create_dir_all(layers[0].join("etc")).unwrap();
        std::fs::create_dir_all(layers[1].join("store/etc")).unwrap();
        for (link, target) in
            [("absolute", "/store/etc"), ("relative", "../store"), ("up", "../../.."), ("loop", "loop")]
        {
            symlink(target, layers[0].join("etc").join(link)).unwrap();
        }
        let resolve = |path: &str| ImageFiles(&layers).resolve(Path::new(path));
        assert_eq!(resolve("/etc/absolute/passwd"), Some("/store/etc/passwd".into()));
        assert_eq!(resolve("etc/relative/etc/../new/"), Some("/store/new".into()));
        assert_eq!(resolve("/etc/up/bin"), Some("/bin".into()));
        assert_eq!(resolve("/etc/loop"), None);
        assert!(ImageFiles(&layers).entry(Path::new("/bin")).is_none(), "/bin exists only on the node");
    }

    #[test]
    fn a_link_in_a_layer_hides_the_directories_below_it() {
        let image = tempfile::tempdir().unwrap();
        let layers = ["top", "link", "bottom"].map(|name| image.path().join(name));
        for directory in ["top/data/new", "link", "bottom/data/old"] {
            std::fs::create_dir_all(image.path().join(directory)).unwrap();
        }
        let names = || ImageFiles(&layers).list(Path::new("/data")).unwrap().into_keys().collect::<Vec<_>>();
        assert_eq!(names(), ["new", "old"]);
        symlink("/etc", layers[1].join("data")).unwrap();
        assert_eq!(names(), ["new"]);
    }
}
