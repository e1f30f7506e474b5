//! The files of a release and their paths.

use std::fs::{create_dir_all, read, read_dir, remove_dir_all};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use xebec_integration_tests::artifacts::workspace;
use xebec_integration_tests::command;

use super::archive::compress;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct ReleaseFile {
    /// Path when installed from the Debian package.
    pub(super) installed: String,
    /// Path within the archive's top directory, or `None` if only the Debian package has the file.
    pub(super) archived: Option<String>,
    /// Unix permission bits.
    pub(super) mode: u32,
    pub(super) content: Vec<u8>,
}

/// Shells and the install paths of their completion scripts.
const SHELLS: [(&str, &str); 3] = [
    ("bash", "usr/share/bash-completion/completions/xebec"),
    ("zsh", "usr/share/zsh/vendor-completions/_xebec"),
    ("fish", "usr/share/fish/vendor_completions.d/xebec.fish"),
];

/// Returns all files of the release. `host_binary` is a build of the same binary that runs on this machine; `scratch`
/// is a directory for its output.
pub(super) fn files(binary: &Path, host_binary: &Path, scratch: &Path) -> Result<Vec<ReleaseFile>> {
    let mut files = vec![ReleaseFile { mode: 0o755, ..file("usr/bin/xebec", "xebec", load(binary)?) }];
    for role in ["server", "agent"] {
        files.push(systemd_unit(role)?);
    }
    let host_binary = host_binary.display().to_string();
    for (shell, installed) in SHELLS {
        let script = command::run(&host_binary, &["completion", shell])?;
        files.push(file(installed, &format!("completions/xebec.{shell}"), script.into_bytes()));
    }
    files.extend(man_pages(&host_binary, &scratch.join("man"))?);
    files.push(file("usr/share/doc/xebec/copyright", "LICENSE", load(&workspace().join("LICENSE"))?));
    files.push(file("usr/share/doc/xebec/NOTICE", "NOTICE", load(&workspace().join("NOTICE"))?));
    Ok(files)
}

fn file(installed: &str, archived: &str, content: Vec<u8>) -> ReleaseFile {
    ReleaseFile { installed: installed.to_owned(), archived: Some(archived.to_owned()), mode: 0o644, content }
}

fn load(path: &Path) -> Result<Vec<u8>> {
    read(path).with_context(|| format!("read {}", path.display()))
}

/// Returns the systemd unit as `xebec install` writes it, adjusted to the packaged binary's path. Users of the archive
/// get the unit from that command.
fn systemd_unit(role: &str) -> Result<ReleaseFile> {
    let name = format!("xebec-{role}.service");
    let text = String::from_utf8(load(&workspace().join("cli/src/install/files").join(&name))?)
        .context("read a systemd unit")?;
    Ok(ReleaseFile {
        installed: format!("usr/lib/systemd/system/{name}"),
        archived: None,
        mode: 0o644,
        content: text.replace("/usr/local/bin/", "/usr/bin/").into_bytes(),
    })
}

/// Returns the man pages, sorted by name.
fn man_pages(host_binary: &str, dir: &Path) -> Result<Vec<ReleaseFile>> {
    create_dir_all(dir).with_context(|| format!("create {}", dir.display()))?;
    command::run(host_binary, &[Path::new("man"), dir])?;
    let entries = read_dir(dir).with_context(|| format!("list {}", dir.display()))?;
    let mut pages: Vec<PathBuf> = entries.map(|entry| Ok(entry?.path())).collect::<std::io::Result<_>>()?;
    pages.sort();
    let page = |path: &PathBuf| {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        let text = load(path)?;
        Ok(file(&format!("usr/share/man/man1/{name}.gz"), &format!("man/{name}.gz"), compress(&text)?))
    };
    let files = pages.iter().map(page).collect::<Result<_>>()?;
    remove_dir_all(dir).with_context(|| format!("remove {}", dir.display()))?;
    Ok(files)
}
