//! The images that the tests name. `busybox` is busybox alone, whose words tests read. One layer holds what any other runs: programs of
//! Debian's packages, and those that were built. These images differ in what is started, and as whom.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail};

use super::Programs;
use crate::command::run;
use crate::images::{Blob, Image, Layer, applets, image, read};

/// What an image does.
struct Recipe {
    /// The last part of its name.
    name: &'static str,
    entrypoint: &'static [&'static str],
    command: &'static [&'static str],
}

const RECIPES: [Recipe; 17] = [
    Recipe { name: "agnhost", entrypoint: &["/agnhost"], command: &["pause"] },
    Recipe { name: "busybox", entrypoint: &[], command: &["sh"] },
    Recipe { name: "distroless-iptables", entrypoint: &[], command: &["sh"] },
    Recipe { name: "etcd", entrypoint: &[], command: &["/usr/local/bin/etcd"] },
    Recipe { name: "hostpathplugin", entrypoint: &["/hostpathplugin"], command: &[] },
    Recipe { name: "ipc-utils", entrypoint: &[], command: &["sh"] },
    Recipe { name: "jessie-dnsutils", entrypoint: &[], command: &["sh"] },
    Recipe { name: "kitten", entrypoint: &[], command: &["sh", "-c", KITTEN] },
    Recipe { name: "nautilus", entrypoint: &["/agnhost"], command: &["test-webserver"] },
    Recipe { name: "nginx", entrypoint: &[], command: &["sh", "-c", SERVE] },
    Recipe { name: "nonewprivs", entrypoint: &[], command: &["/usr/local/bin/effective-uid"] },
    Recipe { name: "nonroot", entrypoint: &[], command: &["sh"] },
    Recipe { name: "pause", entrypoint: &["/agnhost", "pause"], command: &[] },
    Recipe { name: "perl", entrypoint: &[], command: &["perl"] },
    Recipe { name: "regression-issue-74839", entrypoint: &["/regression-issue-74839"], command: &[] },
    Recipe { name: "resource-consumer", entrypoint: &["/consumer"], command: &[] },
    Recipe { name: "sample-apiserver", entrypoint: &["/sample-apiserver"], command: &[] },
];
/// Images whose programs are not built for quick tests.
const FURTHER: [&str; 4] = ["etcd", "hostpathplugin", "regression-issue-74839", "resource-consumer"];
/// It is nautilus with another version of its data.
const KITTEN: &str = r#"echo '{"image": "kitten.jpg"}' > /data.json; exec /agnhost test-webserver"#;
/// The first process of a container ends by SIGTERM only if it says so.
const SERVE: &str = "trap 'exit 0' TERM; httpd -f -p 80 -h /usr/share/nginx/html & wait";
/// As whom the image runs that is for that.
const NOT_ROOT: (&str, &str) = ("nonroot", "1234");
/// What tests call by name; busybox's own applets of these names do less.
const TOOLS: [&str; 10] = ["bash", "curl", "dig", "getent", "iperf", "ipcs", "nc", "perl", "printenv", "ss"];
/// Busybox's shell would start its applets in their place, wherever they lie.
const SHELL: (&str, &str) = ("bin/sh", "../usr/bin/bash");
/// In `busybox`, `/bin/sh` is its own. Upstream's also hands on variables like `data-1`, which Debian's older one does not: who only says
/// `sh` gets one that does, since images look in `usr/bin` first.
const PLAIN_SHELL: (&str, &str) = ("usr/bin/sh", "bash");

/// Debian's busybox ends with a segmentation fault when its `wget` is given `-T SECONDS`.
const WGET: &str = r#"#!/bin/sh
seconds=0; rest=()
while [ $# -gt 0 ]; do case $1 in -T) seconds=$2; shift;; *) rest+=("$1");; esac; shift; done
[ $seconds = 0 ] && exec /bin/wget "${rest[@]}"
exec timeout $seconds /bin/wget "${rest[@]}"
"#;

const USERS: &str = "root:x:0:0:root:/root:/bin/sh\nuser-defined-in-image:x:1000:1000::/:/bin/sh\n";
const GROUPS: &str = "root:x:0:\nuser-defined-in-image:x:1000:\ngroup-defined-in-image:x:50000:user-defined-in-image\n";
const PAGE: &str = "<!DOCTYPE html><title>Welcome</title>";
/// By this the web server of a rolling update says which version it is.
const VERSION: &str = r#"{"image": "nautilus.jpg"}"#;

/// All that the tests ask for and that there is a recipe for.
pub(super) fn images(programs: &Programs) -> Result<Vec<Image>> {
    let listed = run(&programs.path("e2e.test").display().to_string(), &["--list-images"])?;
    let layers = Layers {
        busybox: busybox().context("the layer of busybox")?,
        tools: tools(programs).context("the layer of the other images")?,
    };
    let names = listed.lines().map(str::trim).filter(|name| is_built(name, programs.etcd.is_some()));
    let images: Vec<Image> = names.filter_map(|name| made(name, &layers)).collect();
    match images.is_empty() {
        true => bail!("the tests name no image that is known: {listed}"),
        false => Ok(images),
    }
}

struct Layers {
    busybox: Blob,
    tools: Blob,
}

fn made(name: &str, layers: &Layers) -> Option<Image> {
    let last = last_part(name)?;
    let recipe = RECIPES.iter().find(|recipe| recipe.name == last)?;
    let layer = if last == "busybox" { &layers.busybox } else { &layers.tools };
    let mut image = image(name, layer.clone(), recipe.entrypoint, recipe.command);
    if NOT_ROOT.0 == last {
        image.user = NOT_ROOT.1.to_owned();
    }
    Some(image)
}

/// Whether the program of an image is there: all are, or those for quick tests.
fn is_built(name: &str, all: bool) -> bool {
    all || last_part(name).is_none_or(|last| !FURTHER.contains(&last))
}

/// By which an image is known: its name without registry, folders and tag.
fn last_part(name: &str) -> Option<&str> {
    let (path, _tag) = name.rsplit_once(':')?;
    path.rsplit('/').next()
}

/// What all images have.
fn begin() -> Result<Layer> {
    let mut layer = Layer::new();
    let folders = ["bin", "etc", "root", "uploads", "usr", "usr/bin", "usr/local", "usr/local/bin", "usr/share", "var"];
    folders.iter().try_for_each(|folder| layer.folder(folder, 0o755))?;
    layer.folder("tmp", 0o1777)?;
    for (path, text) in [("etc/passwd", USERS), ("etc/group", GROUPS)] {
        layer.file(path, text.as_bytes(), 0o644)?;
    }
    Ok(layer)
}

fn busybox() -> Result<Blob> {
    let mut layer = begin()?;
    applets(&mut layer, &[])?;
    layer.program("usr/bin/bash", &installed("bash")?)?;
    layer.link(PLAIN_SHELL.0, PLAIN_SHELL.1)?;
    layer.finish()
}

fn tools(programs: &Programs) -> Result<Blob> {
    let mut layer = begin()?;
    for (path, text) in [("usr/share/nginx/html/index.html", PAGE), ("data.json", VERSION)] {
        layer.file(path, text.as_bytes(), 0o644)?;
    }
    applets(&mut layer, &[&TOOLS[..], &["sh"]].concat())?;
    [SHELL.0, "bin/bash"].iter().try_for_each(|link| layer.link(link, SHELL.1))?;
    TOOLS.iter().try_for_each(|tool| layer.program(&format!("usr/bin/{tool}"), &installed(tool)?))?;
    for (path, name) in [("agnhost", "agnhost"), ("sample-apiserver", "sample-apiserver")] {
        layer.file(path, &read(&programs.path(name))?, 0o755)?;
    }
    layer.file("usr/bin/wget", WGET.as_bytes(), 0o755)?;
    layer.link("agnhost-2", "agnhost")?;
    let (certificate, key) = certificate(programs)?;
    layer.file("localhost.crt", &certificate, 0o644)?;
    layer.file("localhost.key", &key, 0o644)?;
    layer.file("usr/local/bin/effective-uid", &read(&programs.path("effective-uid"))?, 0o4755)?;
    if let Some(etcd) = &programs.etcd {
        layer.program("usr/local/bin/etcd", etcd)?;
        further(&mut layer, programs)?;
    }
    layer.finish()
}

/// What no quick test needs, at the places where their images have it.
fn further(layer: &mut Layer, programs: &Programs) -> Result<()> {
    layer.folder("consume-cpu", 0o755)?;
    let places = [
        ("consume-cpu/consume-cpu", "consume-cpu"),
        ("consumer", "resource-consumer"),
        ("hostpathplugin", "socket-relay"),
        ("regression-issue-74839", "regression-issue-74839"),
    ];
    for (path, name) in places {
        layer.file(path, &read(&programs.path(name))?, 0o755)?;
    }
    // By this the consumer takes memory. Tests that do not ask for that do without.
    installed("stress").map_or(Ok(()), |stress| layer.program("usr/bin/stress", &stress))
}

/// What agnhost shows to clients of TLS. Nobody trusts it.
fn certificate(programs: &Programs) -> Result<(Vec<u8>, Vec<u8>)> {
    let [certificate, key] = ["localhost.crt", "localhost.key"].map(|name| programs.path(name));
    let (to, key_to) = (certificate.display().to_string(), key.display().to_string());
    let request = ["req", "-x509", "-newkey", "rsa:2048", "-nodes", "-days", "365", "-subj", "/CN=localhost"];
    run("openssl", &[&request[..], &["-out", &to, "-keyout", &key_to]].concat())?;
    Ok((read(&certificate)?, read(&key)?))
}

/// Where this machine has a program; a link is followed, as Debian has alternatives.
fn installed(program: &str) -> Result<PathBuf> {
    let places = ["/usr/bin", "/bin", "/usr/sbin", "/sbin"].map(|folder| Path::new(folder).join(program));
    let found = places.iter().find(|place| place.is_file());
    found
        .cloned()
        .with_context(|| format!("there is no {program} on this machine; `cargo xtask conformance` installs it"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_image_is_known_by_the_last_part_of_its_name() {
        let layers = Layers { busybox: Blob::new(Vec::new()), tools: Blob::new(vec![0]) };
        let made = |name: &str| made(name, &layers).map(|image| (image.name, image.command, image.user));
        let expected =
            |name: &str, command: &str, user: &str| Some((name.to_owned(), vec![command.to_owned()], user.to_owned()));
        assert_eq!(
            made("registry.example/tests/agnhost:2.59"),
            expected("registry.example/tests/agnhost:2.59", "pause", "")
        );
        assert_eq!(made("registry.example:5000/nonroot:1"), expected("registry.example:5000/nonroot:1", "sh", "1234"));
        assert_eq!(made("registry.example/tests/volume/nfs:1.4"), None);
        assert_eq!(made("no name"), None);
    }

    #[test]
    fn an_image_without_its_program_is_not_made() {
        let is_built = |name: &str| [true, false].map(|all| is_built(name, all));
        assert_eq!(is_built("registry.example/etcd:3"), [true, false]);
        assert_eq!(is_built("registry.example/tests/perl:5.26"), [true, true]);
    }
}
