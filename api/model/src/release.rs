//! Version information of this release.

use serde_json::{Value, json};

/// The version that clients, masters and nodes report.
pub const GIT_VERSION: &str = concat!("v1.35.0+xebec.", env!("CARGO_PKG_VERSION"));

/// Returns the `/version` response. It reports the Kubernetes version, because clients compare it with their own,
/// followed by Xebec's.
pub fn release() -> Value {
    json!({
        "major": "1",
        "minor": "35",
        "gitVersion": GIT_VERSION,
        "gitCommit": "",
        "gitTreeState": "clean",
        "buildDate": "1970-01-01T00:00:00Z",
        "goVersion": "",
        "compiler": "rustc",
        "platform": format!("{}/{}", std::env::consts::OS, architecture()),
    })
}

/// Returns this machine's architecture as Kubernetes and container images name it.
pub fn architecture() -> &'static str {
    match std::env::consts::ARCH {
        "x86_64" => "amd64",
        "aarch64" => "arm64",
        other => other,
    }
}
