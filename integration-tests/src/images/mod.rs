//! Builds container images locally. Nothing is pulled, so a cluster starts without a registry or network access.

mod archive;
mod layer;

use std::path::Path;

use anyhow::{Context, Result, bail};
pub use archive::{Blob, Image, architecture, save};
pub use layer::Layer;

use crate::command::run;
pub use crate::compat::deprecated_images_aliases::*;

/// The image of the sample shop's server.
pub const TILL: &str = "localhost/till:1";
/// The image of the client pod.
pub const BUSYBOX: &str = "localhost/busybox:1";

/// Builds an image that contains only one static binary.
pub fn till(binary: &Path) -> Result<Image> {
    let mut layer = Layer::new();
    layer.file("till", &read(binary)?, 0o755)?;
    Ok(image(TILL, layer.finish()?, &["/till"], &[]))
}

/// Builds an image with a binary and its shared libraries, at the paths that they have on this machine.
pub fn from_binary(name: &'static str, binary: &Path) -> Result<Image> {
    let mut layer = Layer::new();
    layer.executable("program", binary)?;
    Ok(image(name, layer.finish()?, &["/program"], &[]))
}

/// Builds an image with Debian's static busybox and a link for each applet.
pub fn busybox() -> Result<Image> {
    let mut layer = Layer::new();
    ["bin", "etc", "root"].iter().try_for_each(|dir| layer.dir(dir, 0o755))?;
    layer.dir("tmp", 0o1777)?;
    layer.file("etc/passwd", b"root:x:0:0:root:/root:/bin/sh\n", 0o644)?;
    applets(&mut layer, &[])?;
    Ok(image(BUSYBOX, layer.finish()?, &[], &["sh"]))
}

/// Builds an image with busybox and the PostgreSQL that is installed in `prefix`. It runs as the user `postgres`.
pub fn postgres(name: &str, prefix: &Path) -> Result<Image> {
    let inside = |path: &Path| path.display().to_string().trim_start_matches('/').to_owned();
    let mut layer = Layer::new();
    layer.dir("tmp", 0o1777)?;
    layer.file("etc/passwd", b"postgres:x:70:70::/tmp:/bin/sh\n", 0o644)?;
    applets(&mut layer, &[])?;
    for program in ["bin/postgres", "bin/initdb", "bin/psql"] {
        let path = prefix.join(program);
        layer.executable(&inside(&path), &path)?;
        layer.link(program, &path.display().to_string())?;
    }
    let mut files = vec![prefix.join("lib/plpgsql.so"), prefix.join("lib/dict_snowball.so")];
    for directory in ["share", "share/extension", "share/timezonesets", "share/tsearch_data", "share/zoneinfo"] {
        let entries = prefix.join(directory).read_dir().with_context(|| format!("list PostgreSQL's {directory}"))?;
        files.extend(entries.flatten().map(|entry| entry.path()).filter(|path| path.is_file()));
    }
    for path in files {
        layer.file(&inside(&path), &read(&path)?, 0o755)?;
    }
    Ok(Image { user: "70".to_owned(), ..image(name, layer.finish()?, &[], &["sh"]) })
}

/// Adds Debian's static busybox to `bin`, with links for all applets except `excluded`.
pub(crate) fn applets(layer: &mut Layer, excluded: &[&str]) -> Result<()> {
    let binary = find_busybox()?;
    layer.file("bin/busybox", &read(Path::new(&binary))?, 0o755)?;
    let listed = run(&binary, &["--list"])?;
    let applet_names = listed.lines().filter(|applet| *applet != "busybox" && !excluded.contains(applet));
    applet_names.into_iter().try_for_each(|applet| layer.link(&format!("bin/{applet}"), "busybox"))
}

/// Builds an image that runs as root.
pub(crate) fn image(name: &str, layer: Blob, entrypoint: &[&str], command: &[&str]) -> Image {
    let [entrypoint, command] =
        [entrypoint, command].map(|words| words.iter().map(|word| (*word).to_owned()).collect());
    Image { name: name.to_owned(), layer, entrypoint, command, user: String::new() }
}

/// Returns the path of Debian's static busybox.
pub fn find_busybox() -> Result<String> {
    let candidates = ["/bin/busybox", "/usr/bin/busybox"];
    match candidates.iter().find(|path| Path::new(path).is_file()) {
        Some(path) => Ok((*path).to_owned()),
        None => bail!("busybox not found: install the package busybox-static, or run `cargo xtask setup`"),
    }
}

pub(crate) fn read(path: &Path) -> Result<Vec<u8>> {
    std::fs::read(path).with_context(|| format!("read {}", path.display()))
}
