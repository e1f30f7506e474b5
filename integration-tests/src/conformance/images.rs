//! Builds the images that the conformance tests reference. The `busybox` image is plain busybox, because tests parse
//! its output. All other images share one layer with binaries from Debian packages and those built here, and differ
//! only in entrypoint, command and user.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail};

use super::TestBinaries;
use crate::command::run;
use crate::images::{Blob, Image, Layer, applets, image, read};

/// The entrypoint and command of an image.
struct ImageRecipe {
    /// The last part of the image name.
    name: &'static str,
    entrypoint: &'static [&'static str],
    command: &'static [&'static str],
}

const RECIPES: [ImageRecipe; 17] = [
    ImageRecipe { name: "agnhost", entrypoint: &["/agnhost"], command: &["pause"] },
    ImageRecipe { name: "busybox", entrypoint: &[], command: &["sh"] },
    ImageRecipe { name: "distroless-iptables", entrypoint: &[], command: &["sh"] },
    ImageRecipe { name: "etcd", entrypoint: &[], command: &["/usr/local/bin/etcd"] },
    ImageRecipe { name: "hostpathplugin", entrypoint: &["/hostpathplugin"], command: &[] },
    ImageRecipe { name: "ipc-utils", entrypoint: &[], command: &["sh"] },
    ImageRecipe { name: "jessie-dnsutils", entrypoint: &[], command: &["sh"] },
    ImageRecipe { name: "kitten", entrypoint: &[], command: &["sh", "-c", KITTEN] },
    ImageRecipe { name: "nautilus", entrypoint: &["/agnhost"], command: &["test-webserver"] },
    ImageRecipe { name: "nginx", entrypoint: &[], command: &["sh", "-c", HTTPD_COMMAND] },
    ImageRecipe { name: "nonewprivs", entrypoint: &[], command: &["/usr/local/bin/effective-uid"] },
    ImageRecipe { name: "nonroot", entrypoint: &[], command: &["sh"] },
    ImageRecipe { name: "pause", entrypoint: &["/agnhost", "pause"], command: &[] },
    ImageRecipe { name: "perl", entrypoint: &[], command: &["perl"] },
    ImageRecipe { name: "regression-issue-74839", entrypoint: &["/regression-issue-74839"], command: &[] },
    ImageRecipe { name: "resource-consumer", entrypoint: &["/consumer"], command: &[] },
    ImageRecipe { name: "sample-apiserver", entrypoint: &["/sample-apiserver"], command: &[] },
];
/// Images whose binaries are not built for the quick tests.
const FULL_SUITE_IMAGES: [&str; 4] = ["etcd", "hostpathplugin", "regression-issue-74839", "resource-consumer"];
/// The kitten image is nautilus with a different version of its data.
const KITTEN: &str = r#"echo '{"image": "kitten.jpg"}' > /data.json; exec /agnhost test-webserver"#;
/// PID 1 of a container exits on SIGTERM only if it installs a handler.
const HTTPD_COMMAND: &str = "trap 'exit 0' TERM; httpd -f -p 80 -h /usr/share/nginx/html & wait";
/// The image that runs as a non-root user, and its UID.
const NON_ROOT_IMAGE: (&str, &str) = ("nonroot", "1234");
/// Tools that tests invoke by name. The busybox applets with these names have fewer features.
const TOOLS: [&str; 10] = ["bash", "curl", "dig", "getent", "iperf", "ipcs", "nc", "perl", "printenv", "ss"];
/// Links `sh` to bash, because the busybox shell would run its own applets instead of these tools, wherever they are
/// installed.
const SHELL_LINK: (&str, &str) = ("bin/sh", "../usr/bin/bash");
/// In `busybox`, `/bin/sh` is the busybox shell. The upstream version passes on variables with names like `data-1`, but
/// Debian's older one does not. A plain `sh` therefore resolves to bash, which does, because images search `usr/bin`
/// first.
const BUSYBOX_SHELL_LINK: (&str, &str) = ("usr/bin/sh", "bash");

/// A wrapper for `wget`, because Debian's busybox crashes with a segmentation fault on `wget -T SECONDS`.
const WGET: &str = r#"#!/bin/sh
seconds=0; rest=()
while [ $# -gt 0 ]; do case $1 in -T) seconds=$2; shift;; *) rest+=("$1");; esac; shift; done
[ $seconds = 0 ] && exec /bin/wget "${rest[@]}"
exec timeout $seconds /bin/wget "${rest[@]}"
"#;

const USERS: &str = "root:x:0:0:root:/root:/bin/sh\nuser-defined-in-image:x:1000:1000::/:/bin/sh\n";
const GROUPS: &str = "root:x:0:\nuser-defined-in-image:x:1000:\ngroup-defined-in-image:x:50000:user-defined-in-image\n";
const PAGE: &str = "<!DOCTYPE html><title>Welcome</title>";
/// The document with which the web server reports its version in the rolling update test.
const NAUTILUS_DATA: &str = r#"{"image": "nautilus.jpg"}"#;

/// Builds every image that the tests list and that has a recipe.
pub(super) fn images(binaries: &TestBinaries) -> Result<Vec<Image>> {
    let listed = run(&binaries.path("e2e.test").display().to_string(), &["--list-images"])?;
    let layers = Layers {
        busybox: busybox().context("build the busybox layer")?,
        tools: tools(binaries).context("build the layer shared by the other images")?,
    };
    let names = listed.lines().map(str::trim).filter(|name| is_built(name, binaries.etcd.is_some()));
    let images: Vec<Image> = names.filter_map(|name| build_image(name, &layers)).collect();
    match images.is_empty() {
        true => bail!("the tests list no known image: {listed}"),
        false => Ok(images),
    }
}

struct Layers {
    busybox: Blob,
    tools: Blob,
}

fn build_image(name: &str, layers: &Layers) -> Option<Image> {
    let last = base_name(name)?;
    let recipe = RECIPES.iter().find(|recipe| recipe.name == last)?;
    let layer = if last == "busybox" { &layers.busybox } else { &layers.tools };
    let mut image = image(name, layer.clone(), recipe.entrypoint, recipe.command);
    if NON_ROOT_IMAGE.0 == last {
        image.user = NON_ROOT_IMAGE.1.to_owned();
    }
    Some(image)
}

/// Whether the binary of an image has been built. `all` is false if only those for the quick tests were built.
fn is_built(name: &str, all: bool) -> bool {
    all || base_name(name).is_none_or(|last| !FULL_SUITE_IMAGES.contains(&last))
}

/// Returns the image name without registry, path and tag.
fn base_name(name: &str) -> Option<&str> {
    let (path, _tag) = name.rsplit_once(':')?;
    path.rsplit('/').next()
}

/// Returns a layer with the files that all images share.
fn base_layer() -> Result<Layer> {
    let mut layer = Layer::new();
    let dirs = ["bin", "etc", "root", "uploads", "usr", "usr/bin", "usr/local", "usr/local/bin", "usr/share", "var"];
    dirs.iter().try_for_each(|dir| layer.dir(dir, 0o755))?;
    layer.dir("tmp", 0o1777)?;
    for (path, text) in [("etc/passwd", USERS), ("etc/group", GROUPS)] {
        layer.file(path, text.as_bytes(), 0o644)?;
    }
    Ok(layer)
}

fn busybox() -> Result<Blob> {
    let mut layer = base_layer()?;
    applets(&mut layer, &[])?;
    layer.executable("usr/bin/bash", &find_installed("bash")?)?;
    layer.link(BUSYBOX_SHELL_LINK.0, BUSYBOX_SHELL_LINK.1)?;
    layer.finish()
}

fn tools(binaries: &TestBinaries) -> Result<Blob> {
    let mut layer = base_layer()?;
    for (path, text) in [("usr/share/nginx/html/index.html", PAGE), ("data.json", NAUTILUS_DATA)] {
        layer.file(path, text.as_bytes(), 0o644)?;
    }
    applets(&mut layer, &[&TOOLS[..], &["sh"]].concat())?;
    [SHELL_LINK.0, "bin/bash"].iter().try_for_each(|link| layer.link(link, SHELL_LINK.1))?;
    TOOLS.iter().try_for_each(|tool| layer.executable(&format!("usr/bin/{tool}"), &find_installed(tool)?))?;
    for (path, name) in [("agnhost", "agnhost"), ("sample-apiserver", "sample-apiserver")] {
        layer.file(path, &read(&binaries.path(name))?, 0o755)?;
    }
    layer.file("usr/bin/wget", WGET.as_bytes(), 0o755)?;
    layer.link("agnhost-2", "agnhost")?;
    let (certificate, key) = certificate(binaries)?;
    layer.file("localhost.crt", &certificate, 0o644)?;
    layer.file("localhost.key", &key, 0o644)?;
    layer.file("usr/local/bin/effective-uid", &read(&binaries.path("effective-uid"))?, 0o4755)?;
    if let Some(etcd) = &binaries.etcd {
        layer.executable("usr/local/bin/etcd", etcd)?;
        add_full_suite_binaries(&mut layer, binaries)?;
    }
    layer.finish()
}

/// Adds the binaries that no quick test needs, at the paths that the upstream images use.
fn add_full_suite_binaries(layer: &mut Layer, binaries: &TestBinaries) -> Result<()> {
    layer.dir("consume-cpu", 0o755)?;
    let paths = [
        ("consume-cpu/consume-cpu", "consume-cpu"),
        ("consumer", "resource-consumer"),
        ("hostpathplugin", "socket-relay"),
        ("regression-issue-74839", "regression-issue-74839"),
    ];
    for (path, name) in paths {
        layer.file(path, &read(&binaries.path(name))?, 0o755)?;
    }
    // The resource consumer uses `stress` to allocate memory. Other tests work without it.
    find_installed("stress").map_or(Ok(()), |stress| layer.executable("usr/bin/stress", &stress))
}

/// Generates the untrusted certificate and key that agnhost presents to TLS clients.
fn certificate(binaries: &TestBinaries) -> Result<(Vec<u8>, Vec<u8>)> {
    let [certificate, key] = ["localhost.crt", "localhost.key"].map(|name| binaries.path(name));
    let (cert_path, key_path) = (certificate.display().to_string(), key.display().to_string());
    let request = ["req", "-x509", "-newkey", "rsa:2048", "-nodes", "-days", "365", "-subj", "/CN=localhost"];
    run("openssl", &[&request[..], &["-out", &cert_path, "-keyout", &key_path]].concat())?;
    Ok((read(&certificate)?, read(&key)?))
}

/// Returns the path of an executable on this machine. Follows symlinks, because Debian uses them for alternatives.
fn find_installed(program: &str) -> Result<PathBuf> {
    let paths = ["/usr/bin", "/bin", "/usr/sbin", "/sbin"].map(|dir| Path::new(dir).join(program));
    let found = paths.iter().find(|path| path.is_file());
    found.cloned().with_context(|| format!("{program} is not installed; `cargo xtask conformance` installs it"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn recipe_is_selected_by_image_base_name() {
        let layers = Layers { busybox: Blob::new(Vec::new()), tools: Blob::new(vec![0]) };
        let build_image = |name: &str| build_image(name, &layers).map(|image| (image.name, image.command, image.user));
        let expected =
            |name: &str, command: &str, user: &str| Some((name.to_owned(), vec![command.to_owned()], user.to_owned()));
        assert_eq!(
            build_image("registry.example/tests/agnhost:2.59"),
            expected("registry.example/tests/agnhost:2.59", "pause", "")
        );
        assert_eq!(
            build_image("registry.example:5000/nonroot:1"),
            expected("registry.example:5000/nonroot:1", "sh", "1234")
        );
        assert_eq!(build_image("registry.example/tests/volume/nfs:1.4"), None);
        assert_eq!(build_image("no name"), None);
    }

    #[test]
    fn image_is_skipped_if_its_binary_was_not_built() {
        let is_built = |name: &str| [true, false].map(|all| is_built(name, all));
        assert_eq!(is_built("registry.example/etcd:3"), [true, false]);
        assert_eq!(is_built("registry.example/tests/perl:5.26"), [true, true]);
    }
}
