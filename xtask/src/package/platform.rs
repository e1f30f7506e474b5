//! Maps Rust target triples to Debian architecture names.

use anyhow::{Result, bail};

/// A Debian architecture name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Platform(pub(super) &'static str);

impl Platform {
    pub(super) fn from_target(target: &str) -> Result<Platform> {
        let (architecture, rest) = target.split_once('-').unwrap_or((target, ""));
        if !rest.contains("linux") {
            bail!("Xebec runs on Linux, not on {target}");
        }
        Ok(Platform(match architecture {
            "x86_64" => "amd64",
            "aarch64" => "arm64",
            "riscv64gc" => "riscv64",
            _ => bail!("Xebec is untested on {architecture}: add it to xtask/src/package/platform.rs"),
        }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn targets_map_to_debian_architectures() {
        assert_eq!(Platform::from_target("x86_64-unknown-linux-gnu").unwrap(), Platform("amd64"));
        assert_eq!(Platform::from_target("aarch64-unknown-linux-musl").unwrap(), Platform("arm64"));
        assert!(Platform::from_target("x86_64-pc-windows-msvc").is_err());
        assert!(Platform::from_target("mips-unknown-linux-gnu").is_err());
    }
}
