//! Discovers the runtime handlers on this machine from the executables on PATH and from containerd's configuration.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use xebec_node_plan::sandbox::runtimes::{ContainerdConfig, Runtimes};
use xebec_node_plan::wildcard::matches;

/// The file in which installers of additional runtimes register them.
const CONFIG: &str = "/etc/containerd/config.toml";

/// Returns the runtimes that are available in addition to the node's default.
pub(super) fn find(default_runtime: &Path) -> Runtimes {
    let dirs = std::env::var_os("PATH").unwrap_or_default();
    Runtimes::new(default_runtime, &executables(std::env::split_paths(&dirs)), read(Path::new(CONFIG)))
}

/// Returns the files in these directories by name. The first match wins.
fn executables(dirs: impl Iterator<Item = PathBuf>) -> BTreeMap<String, PathBuf> {
    let mut found = BTreeMap::new();
    let entries = dirs.filter_map(|dir| std::fs::read_dir(dir).ok()).flatten().flatten();
    for entry in entries {
        let name = entry.file_name().to_string_lossy().into_owned();
        found.entry(name).or_insert_with(|| entry.path());
    }
    found
}

/// Reads a configuration file and its imports, in containerd's order. Unreadable files are logged and skipped.
fn read(path: &Path) -> ContainerdConfig {
    let mut merged = ContainerdConfig::default();
    let (mut pending, mut seen) = (VecDeque::from([path.to_owned()]), BTreeSet::new());
    while let Some(path) = pending.pop_front() {
        if !seen.insert(path.clone()) {
            continue;
        }
        let text = match std::fs::read_to_string(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound => continue,
            text => text.map_err(|error| error.to_string()),
        };
        match text.and_then(|text| ContainerdConfig::read(&text).map_err(|error| error.to_string())) {
            Ok(config) => {
                pending.extend(config.imports.iter().flat_map(|import| imported(&path, import)));
                merged.extend(config);
            }
            Err(error) => {
                tracing::warn!(path = %path.display(), error, "ignoring the runtimes of an unreadable containerd configuration file")
            }
        }
    }
    merged
}

/// Returns the files that an import refers to. Its file name may contain wildcards.
fn imported(importer: &Path, import: &str) -> Vec<PathBuf> {
    let path = importer.parent().unwrap_or(Path::new("/")).join(import);
    let (Some(dir), Some(pattern)) = (path.parent(), path.file_name().and_then(|name| name.to_str())) else {
        return Vec::new();
    };
    if !pattern.contains('*') {
        return vec![path];
    }
    let entries = std::fs::read_dir(dir).into_iter().flatten().flatten();
    let mut files: Vec<PathBuf> = entries
        .filter(|entry| matches(pattern, &entry.file_name().to_string_lossy()))
        .map(|entry| entry.path())
        .collect();
    files.sort();
    files
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn runtimes_are_found_in_imported_files_too() {
        let tmp = tempfile::tempdir().unwrap();
        let write = |name: &str, text: &str| {
            let path = tmp.path().join(name);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(&path, text).unwrap();
            path
        };
        let runtime = |name: &str, kind: &str| {
            format!("[plugins.'io.containerd.cri.v1.runtime'.containerd.runtimes.{name}]\nruntime_type = '{kind}'\n")
        };
        let first = runtime("runsc", "io.containerd.runsc.v1");
        let main = write("config.toml", &format!("imports = ['more/*.toml', 'gone.toml', 'config.toml']\n{first}"));
        write("more/kata.toml", &runtime("kata", "io.containerd.kata.v2"));
        write("more/broken.toml", "[");
        write("more/notes.txt", &runtime("none", "io.containerd.none.v1"));
        let found = read(&main);
        assert_eq!(found.handlers.keys().collect::<Vec<_>>(), ["kata", "runsc"]);
        assert_eq!(read(Path::new("/nowhere")), ContainerdConfig::default());
    }

    #[test]
    fn first_executable_on_path_wins() {
        let (first, second) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        for (dir, name) in [(&first, "crun"), (&second, "crun"), (&second, "runc")] {
            std::fs::write(dir.path().join(name), "").unwrap();
        }
        let dirs = [first.path(), Path::new("/nowhere"), second.path()].map(Path::to_owned);
        let found = executables(dirs.into_iter());
        assert_eq!((&found["crun"], &found["runc"]), (&first.path().join("crun"), &second.path().join("runc")));
    }
}
