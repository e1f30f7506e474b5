//! Tests pulling the built-in image, and its contents.

use std::io::Read;

use xebec_node_plan::images::registry::keyring::Keyring;
use xebec_proto::causes::chain;

use super::contents::{Contents, LayerEntry};
use super::*;
use crate::containerd::Runtime;
use crate::containerd::fake::FakeRuntime;
use crate::images::registry::{PullRetryPolicy, Pulls, RegistryFiles};

/// An agent whose binary is a temporary file.
struct Agent {
    binary: tempfile::NamedTempFile,
    pulls: Pulls,
}

impl Agent {
    fn new(fill_byte: u8, runtime: &Arc<FakeRuntime>) -> Agent {
        let file = tempfile::NamedTempFile::new().unwrap();
        let (builtin, runtime) = (BuiltinImage::new(file.path()), runtime.clone());
        let pulls = Pulls::new(runtime, RegistryFiles::default(), builtin, 1, PullRetryPolicy::default());
        let agent = Agent { binary: file, pulls };
        agent.write_binary(fill_byte);
        agent
    }

    fn write_binary(&self, fill_byte: u8) {
        std::fs::write(self.binary.path(), vec![fill_byte; 700_000]).unwrap();
    }

    async fn pull(&self, name: &str) -> Result<u64, String> {
        let pulled = self.pulls.pull(&ImageName::parse(name).unwrap(), &Keyring::default()).await;
        pulled.map(|pulled| pulled.size).map_err(|error| chain(error.as_ref()))
    }
}

/// Returns the origin of the built-in image on the node, if it is present.
async fn stored_origin(runtime: &FakeRuntime) -> Option<PullRecord> {
    runtime.image("xebec.local/xebec:latest").await.unwrap()?.origin
}

#[tokio::test]
async fn image_is_built_once_per_binary() {
    let runtime = Arc::new(FakeRuntime::new(&[]));
    let agent = Agent::new(b'a', &runtime);
    assert!(agent.pull("xebec.local/xebec").await.unwrap() > 700_000);
    let first = stored_origin(&runtime).await.unwrap();
    assert_eq!(first.access, ImageAccess::Everyone);
    agent.write_binary(b'b');
    agent.pull("xebec.local/xebec").await.expect("the binary is not read again while the image is present");
    Agent::new(b'a', &runtime).pull("xebec.local/xebec").await.unwrap();
    assert_eq!(stored_origin(&runtime).await, Some(first.clone()), "the next agent is of the same build");
    Agent::new(b'b', &runtime).pull("xebec.local/xebec").await.unwrap();
    assert_ne!(stored_origin(&runtime).await, Some(first), "the next agent is of another build");
}

#[tokio::test]
async fn image_is_rebuilt_after_its_files_change() {
    let runtime = Arc::new(FakeRuntime::new(&[]));
    let agent = Agent::new(b'a', &runtime);
    agent.pull("xebec.local/xebec").await.unwrap();
    runtime.remove_image("xebec.local/xebec:latest").await.unwrap();
    agent.write_binary(b'b');
    let error = agent.pull("xebec.local/xebec").await.unwrap_err();
    assert!(error.contains("unexpected commit digest"), "{error}");
    agent.pull("xebec.local/xebec").await.unwrap();
    assert!(stored_origin(&runtime).await.is_some());
}

#[tokio::test]
async fn other_builtin_names_fail_without_contacting_a_registry() {
    let agent = Agent::new(b'a', &Arc::new(FakeRuntime::new(&[])));
    for name in ["xebec.local/other", "xebec.local/xebec:1"] {
        let error = agent.pull(name).await.unwrap_err();
        assert!(
            error.contains("the only built-in image is xebec.local/xebec, which agents build from their own binary"),
            "{error}"
        );
    }
}

#[test]
fn layer_contains_files_text_entries_and_symlinks() {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(file.path(), "code").unwrap();
    let contents = Contents::from([
        ("etc/passwd".into(), LayerEntry::Text("nobody")),
        ("usr/lib/libc.so.6".into(), LayerEntry::Link("libc-2.28.so".into())),
        ("usr/local/bin/xebec".into(), LayerEntry::File(file.path().to_owned())),
    ]);
    let mut bytes = Vec::new();
    layer::write(&contents, &mut bytes).unwrap();
    let (digest, size) = Layer(Arc::new(contents)).digest_and_size().unwrap();
    assert_eq!((digest, size), (crate::image_format::archive::sha256(&bytes), bytes.len() as u64));
    let mut archive = tar::Archive::new(bytes.as_slice());
    let entries = archive.entries().unwrap().map(|entry| {
        let mut entry = entry.unwrap();
        let link = entry.link_name().unwrap().map(|link| link.display().to_string());
        let (path, mode) = (entry.path().unwrap().display().to_string(), entry.header().mode().unwrap());
        let mut text = String::new();
        entry.read_to_string(&mut text).unwrap();
        format!("{path} {mode:o} {}", link.unwrap_or(text))
    });
    let expected = ["etc/passwd 644 nobody", "usr/lib/libc.so.6 777 libc-2.28.so", "usr/local/bin/xebec 755 code"];
    assert_eq!(entries.collect::<Vec<_>>(), expected);
}

#[test]
fn image_contains_the_loader_and_libraries_of_the_binary() {
    let contents = contents::collect(Path::new("/proc/self/exe")).unwrap();
    let has = |part: &str| contents.keys().any(|path| path.to_string_lossy().contains(part));
    assert_eq!(["usr/local/bin/xebec", "etc/passwd"].map(has), [true; 2], "{contents:?}");
    assert_eq!(["/libc.so.6", "/ld-"].map(has), [cfg!(target_env = "gnu"); 2], "{contents:?}");
}
