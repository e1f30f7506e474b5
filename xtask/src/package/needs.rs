//! Determines a binary's runtime dependencies from its ELF headers, which binutils can read for any architecture.

use std::collections::BTreeSet;
use std::path::Path;

use anyhow::{Result, bail};
use xebec_integration_tests::command;

/// The required shared libraries and minimum glibc version.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct RuntimeDeps {
    libraries: BTreeSet<String>,
    /// The glibc minor version, such as 31 for 2.31; 0 if statically linked.
    pub(super) glibc: u32,
}

impl RuntimeDeps {
    pub(super) fn from_binary(binary: &Path) -> Result<RuntimeDeps> {
        let binary = binary.display().to_string();
        let arguments = ["LC_ALL=C", "readelf", "--wide", "--dynamic", "--version-info", &binary];
        command::run("env", &arguments).map(|output| RuntimeDeps::parse(&output))
    }

    fn parse(output: &str) -> RuntimeDeps {
        let library =
            |line: &str| Some(line.split_once("Shared library: [")?.1.trim_end().trim_end_matches(']').to_owned());
        let version = |line: &str| minor(line.split_once("Name: GLIBC_")?.1.split_ascii_whitespace().next()?);
        RuntimeDeps {
            libraries: output.lines().filter_map(library).collect(),
            glibc: output.lines().filter_map(version).max().unwrap_or_default(),
        }
    }

    /// Returns the Debian packages that provide these libraries.
    pub(super) fn packages(&self) -> Result<Vec<String>> {
        let packages: BTreeSet<&str> = self.libraries.iter().map(|library| package(library)).collect::<Result<_>>()?;
        let with_version = |package: &str| match package {
            "libc6" => format!("libc6 (>= 2.{})", self.glibc),
            other => other.to_owned(),
        };
        Ok(packages.into_iter().map(with_version).collect())
    }
}

fn minor(version: &str) -> Option<u32> {
    match version {
        // DT_RELR relocations, first supported by glibc 2.36.
        "ABI_DT_RELR" => Some(36),
        numbers => numbers.split('.').nth(1)?.parse().ok(),
    }
}

fn package(library: &str) -> Result<&'static str> {
    let name = library.split_once(".so").map_or(library, |(name, _)| name);
    match name {
        "libc" | "libdl" | "libm" | "libpthread" | "libresolv" | "librt" | "libutil" => Ok("libc6"),
        "libgcc_s" => Ok("libgcc-s1"),
        loader if loader.starts_with("ld-linux") => Ok("libc6"),
        _ => bail!("the binary needs {library}: add its package to xtask/src/package/needs.rs"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const READELF_OUTPUT: &str = "
 0x0000000000000001 (NEEDED)             Shared library: [libgcc_s.so.1]
 0x0000000000000001 (NEEDED)             Shared library: [libc.so.6]
 0x0000000000000001 (NEEDED)             Shared library: [ld-linux-aarch64.so.1]
Version needs section '.gnu.version_r' contains 2 entries:
  0x0000: Version: 1  File: libgcc_s.so.1  Cnt: 1
  0x0010:   Name: GCC_4.2.0  Flags: none  Version: 9
  0x0020: Version: 1  File: libc.so.6  Cnt: 3
  0x0030:   Name: GLIBC_2.2.5  Flags: none  Version: 4
  0x0040:   Name: GLIBC_2.28  Flags: none  Version: 3
  0x0050:   Name: GLIBC_2.9  Flags: none  Version: 2
";

    #[test]
    fn highest_glibc_version_is_required() {
        let deps = RuntimeDeps::parse(READELF_OUTPUT);
        assert_eq!(deps.glibc, 28);
        assert_eq!(deps.packages().unwrap(), ["libc6 (>= 2.28)", "libgcc-s1"]);
        let relocated = format!("{READELF_OUTPUT}  0x0060:   Name: GLIBC_ABI_DT_RELR  Flags: none  Version: 5\n");
        assert_eq!(RuntimeDeps::parse(&relocated).glibc, 36);
    }

    #[test]
    fn static_binary_has_no_dependencies() {
        let output = "There is no dynamic section in this file.\nNo version information found in this file.\n";
        assert_eq!(RuntimeDeps::parse(output).packages().unwrap(), [""; 0]);
    }

    #[test]
    fn unknown_library_is_named_in_the_error() {
        let deps = RuntimeDeps::parse(" (NEEDED)  Shared library: [libssl.so.3]\n");
        assert!(deps.packages().unwrap_err().to_string().contains("libssl.so.3"));
    }
}
