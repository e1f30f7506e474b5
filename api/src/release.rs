//! What this release says of its version.

use serde_json::{Value, json};

/// The version that clients, masters and nodes report.
pub const GIT_VERSION: &str = concat!("v1.35.0+xebec.", env!("CARGO_PKG_VERSION"));

/// As `/version` answers. The API's version is Kubernetes', as clients compare it with theirs; ours follows it.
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

/// This machine's architecture in the words of Kubernetes, and of images.
pub fn architecture() -> &'static str {
    match std::env::consts::ARCH {
        "x86_64" => "amd64",
        "aarch64" => "arm64",
        other => other,
    }
}
