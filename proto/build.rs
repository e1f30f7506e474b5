//! Compiles `proto/**/*.proto` with protox, which needs no installed `protoc`.
use std::error::Error;
use std::path::PathBuf;

use prost::Message;

const FILES: &[&str] = &[
    "proto/xebec/v1/objects.proto",
    "proto/xebec/v1/nodes.proto",
    "proto/xebec/v1/cluster.proto",
    "proto/xebec/v1/users.proto",
    "proto/xebec/v1/history.proto",
    "proto/xebec/v1/volumes.proto",
    "proto/xebec/peer/v1/peer.proto",
    "proto/csi/v1/node.proto",
    "proto/pluginregistration/v1/registration.proto",
    "proto/deviceplugin/v1beta1/plugin.proto",
    "proto/dra/v1/plugin.proto",
    "proto/dra/v1beta1/plugin.proto",
    "proto/podresources/v1/lister.proto",
];

fn main() -> Result<(), Box<dyn Error>> {
    println!("cargo:rerun-if-changed=proto");
    let descriptors = protox::compile(FILES, ["proto"])?;
    // A test checks these descriptors for compatibility with released versions.
    let out_dir = PathBuf::from(std::env::var_os("OUT_DIR").ok_or("OUT_DIR is not set")?);
    std::fs::write(out_dir.join("descriptors.bin"), descriptors.encode_to_vec())?;
    let mut paths = Vec::new();
    for file in descriptors.file.iter().filter(|file| file.package() == "xebec.v1") {
        for service in &file.service {
            paths.extend(service.method.iter().map(|method| format!("/xebec.v1.{}/{}", service.name(), method.name())));
        }
    }
    std::fs::write(out_dir.join("method_paths.rs"), format!("{paths:?}"))?;
    let mut config = tonic_prost_build::Config::new();
    config.bytes(["."]).btree_map(["."]);
    // Box `details`: it is rarely set, and masters store a usage message for every container.
    for message in ["NodeUsage", "PodUsage", "ContainerUsage"] {
        config.boxed(format!(".xebec.v1.{message}.details"));
    }
    tonic_prost_build::configure().compile_fds_with_config(descriptors, config)?;
    Ok(())
}
