//! Builds test image archives from the machine's own static busybox.

use std::collections::BTreeMap;
use std::path::Path;

use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use xebec_proto::token::hex;

/// Writes a Docker archive of busybox under this name.
pub(super) fn write_busybox(path: &Path, name: &str) {
    let env = ["PATH=/bin", "FROM_IMAGE=yes"];
    write_image(path, name, &json!({"Cmd": ["sh"], "Env": env, "Entrypoint": null, "Volumes": {"/data": {}}}));
}

/// Writes a busybox archive with a custom image configuration.
pub(super) fn write_image(path: &Path, name: &str, config: &Value) {
    write_images(path, &[layer()], &BTreeMap::from([(name.to_owned(), (config.clone(), 1))]));
}

/// Writes an archive of images by name, each with its configuration and the number of `layers` that it uses.
pub(super) fn write_images(path: &Path, layers: &[Vec<u8>], images: &BTreeMap<String, (Value, usize)>) {
    let mut tar = tar::Builder::new(Vec::new());
    let files: Vec<String> = (0..layers.len()).map(|number| format!("{number}/layer.tar")).collect();
    files.iter().zip(layers).for_each(|(file, layer)| append(&mut tar, file, layer, 0o644));
    let digests: Vec<String> = layers.iter().map(|layer| format!("sha256:{}", hex(&Sha256::digest(layer)))).collect();
    let mut manifest = Vec::new();
    for (number, (name, (config, count))) in images.iter().enumerate() {
        let rootfs = json!({"type": "layers", "diff_ids": digests[..*count]});
        let config = json!({"architecture": "amd64", "os": "linux", "config": config, "rootfs": rootfs});
        let file = format!("{number}.json");
        append(&mut tar, &file, config.to_string().as_bytes(), 0o644);
        manifest.push(json!({"Config": file, "RepoTags": [name], "Layers": files[..*count]}));
    }
    append(&mut tar, "manifest.json", json!(manifest).to_string().as_bytes(), 0o644);
    std::fs::write(path, tar.into_inner().unwrap()).unwrap();
}

/// Returns a layer in which /etc/passwd and /etc/group are symlinks, as in images built by Nix.
pub(super) fn linked_users() -> Vec<u8> {
    let mut tar = tar::Builder::new(Vec::new());
    append(&mut tar, "store/passwd", b"root:x:0:0::/:/bin/sh\napp:x:1234:4321::/:/bin/sh\n", 0o644);
    append(&mut tar, "store/group", b"root:x:0:\naudio:x:60:app\n", 0o644);
    link(&mut tar, "etc/passwd", "/store/passwd");
    link(&mut tar, "etc/group", "../store/group");
    tar.into_inner().unwrap()
}

fn link(tar: &mut tar::Builder<Vec<u8>>, path: &str, target: &str) {
    let mut header = tar::Header::new_gnu();
    header.set_entry_type(tar::EntryType::Symlink);
    header.set_size(0);
    header.set_mode(0o777);
    tar.append_link(&mut header, path, target).unwrap();
}

/// Returns a layer with one file.
pub(super) fn file(path: &str, bytes: &[u8]) -> Vec<u8> {
    let mut tar = tar::Builder::new(Vec::new());
    append(&mut tar, path, bytes, 0o644);
    tar.into_inner().unwrap()
}

pub(super) fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    std::io::Write::write_all(&mut encoder, bytes).unwrap();
    encoder.finish().unwrap()
}

/// Wraps bytes in a Zstandard frame of raw, uncompressed blocks of at most 128 KiB.
pub(super) fn zstd(bytes: &[u8]) -> Vec<u8> {
    let size = u32::try_from(bytes.len()).unwrap();
    let mut frame = vec![0x28, 0xb5, 0x2f, 0xfd, 0b1010_0000];
    frame.extend(size.to_le_bytes());
    let blocks = bytes.chunks(1 << 17);
    let last = blocks.len() - 1;
    for (number, block) in blocks.enumerate() {
        let header = u32::try_from(block.len()).unwrap() << 3 | u32::from(number == last);
        frame.extend(&header.to_le_bytes()[..3]);
        frame.extend(block);
    }
    frame
}

/// Returns a layer with busybox and its supporting files.
pub(super) fn layer() -> Vec<u8> {
    let busybox = std::fs::read("/bin/busybox").or_else(|_| std::fs::read("/usr/bin/busybox")).unwrap();
    let mut tar = tar::Builder::new(Vec::new());
    append(&mut tar, "bin/busybox", &busybox, 0o755);
    for applet in
        ["sh", "sleep", "cat", "echo", "id", "hostname", "stty", "kill", "true", "false", "env", "ls", "httpd", "wc"]
    {
        link(&mut tar, &format!("bin/{applet}"), "busybox");
    }
    append(&mut tar, "data/seed", b"seed\n", 0o644);
    append(&mut tar, "etc/passwd", b"root:x:0:0::/:/bin/sh\nweb:x:101:102::/:/bin/sh\n", 0o644);
    append(&mut tar, "etc/group", b"root:x:0:\nweb:x:102:\nmedia:x:50:web\n", 0o644);
    tar.into_inner().unwrap()
}

fn append(tar: &mut tar::Builder<Vec<u8>>, path: &str, bytes: &[u8], mode: u32) {
    let mut header = tar::Header::new_gnu();
    header.set_size(bytes.len() as u64);
    header.set_mode(mode);
    tar.append_data(&mut header, path, bytes).unwrap();
}
