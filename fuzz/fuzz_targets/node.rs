//! Inputs of the node agent: image archives placed in its directory, container logs, conntrack dumps and DNS replies.
#![cfg_attr(not(test), no_main)]

use std::hint::black_box;
use std::path::PathBuf;
use std::sync::LazyLock;

use libfuzzer_sys::fuzz_target;
use xebec_node_agent::fuzzing;
use xebec_node_agent::image_format::ImageArchive;
use xebec_node_plan::container::logline;
use xebec_node_plan::container::logline::LineSplitter;

/// A scratch directory of this process.
static SCRATCH: LazyLock<PathBuf> = LazyLock::new(|| {
    let directory = std::env::temp_dir().join(format!("xebec-fuzz-{}", std::process::id()));
    std::fs::create_dir_all(&directory).expect("the temporary directory is writable");
    directory
});

fn open_archive(bytes: &[u8]) {
    let path = SCRATCH.join("images");
    std::fs::write(&path, bytes).expect("the temporary directory is writable");
    drop(ImageArchive::open(&path, &SCRATCH));
}

/// The file names that an image archive may contain.
const NAMES: [&str; 6] =
    ["manifest.json", "index.json", "oci-layout", "config.json", "blobs/sha256/a", "blobs/sha256/b"];

/// Builds a tar archive with one file per input line. The first byte of a line selects the file name.
fn build_archive(bytes: &[u8]) -> Vec<u8> {
    let mut tar = tar::Builder::new(Vec::new());
    for line in bytes.split(|byte| *byte == b'\n') {
        let Some((choice, content)) = line.split_first() else { continue };
        let mut header = tar::Header::new_gnu();
        header.set_size(content.len() as u64);
        header.set_cksum();
        let name = NAMES[usize::from(*choice) % NAMES.len()];
        tar.append_data(&mut header, name, content).expect("writing to memory cannot fail");
    }
    tar.into_inner().expect("writing to memory cannot fail")
}

/// Log lines must not depend on how the container's output is split into chunks.
fn logs(bytes: &[u8], chunk_size: usize) {
    let read = |chunk_size: usize| {
        let (mut lines, mut seen) = (LineSplitter::default(), Vec::new());
        bytes
            .chunks(chunk_size)
            .for_each(|chunk| lines.push(chunk, |is_complete, line| seen.push((is_complete, line.to_vec()))));
        lines.finish(|is_complete, line| seen.push((is_complete, line.to_vec())));
        seen
    };
    assert_eq!(read(chunk_size), read(bytes.len().max(1)));
    for line in bytes.split(|byte| *byte == b'\n') {
        if let Some(record) = logline::parse(line) {
            black_box(record.timestamp());
        }
    }
}

fuzz_target!(|bytes: &[u8]| {
    let Some((choice, rest)) = bytes.split_first() else { return };
    match choice % 5 {
        0 => fuzzing::conntrack_dump(rest),
        1 => logs(rest, usize::from(*choice / 5) + 1),
        2 => open_archive(rest),
        3 => fuzzing::dns_reply(rest),
        _ => open_archive(&build_archive(rest)),
    }
});
