//! The files of the workspace: those that git tracks, and untracked ones that it does not ignore.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use xebec_integration_tests::command;

/// All text files.
pub(crate) struct SourceTree {
    pub(crate) root: PathBuf,
    /// Sorted by path.
    pub(crate) files: Vec<SourceFile>,
}

pub(crate) struct SourceFile {
    /// Relative to the workspace root, with forward slashes.
    pub(crate) path: String,
    pub(crate) text: String,
}

impl SourceTree {
    /// Reads all files, skipping those that are not UTF-8.
    pub(crate) fn read(root: &Path) -> Result<SourceTree> {
        let dir = root.display().to_string();
        let listed = command::run("git", &["-C", &dir, "ls-files", "--cached", "--others", "--exclude-standard"])?;
        let mut files = Vec::new();
        for path in listed.lines().filter(|path| root.join(path).is_file()) {
            let bytes = std::fs::read(root.join(path)).with_context(|| format!("read {path}"))?;
            if let Ok(text) = String::from_utf8(bytes) {
                files.push(SourceFile { path: path.to_owned(), text });
            }
        }
        Ok(SourceTree { root: root.to_owned(), files })
    }

    /// Returns the Rust source files.
    pub(crate) fn rust_files(&self) -> impl Iterator<Item = &SourceFile> {
        self.files.iter().filter(|file| file.path.ends_with(".rs"))
    }
}

impl SourceFile {
    /// Whether the whole file is test code.
    pub(crate) fn is_test(&self) -> bool {
        let name = self.path.rsplit('/').next().unwrap_or_default();
        self.path.split('/').any(|dir| ["tests", "testdata", "benches"].contains(&dir)) || name == "tests.rs"
    }

    /// Returns the number of lines before the unit tests, which are at the end of a file.
    pub(crate) fn lines_outside_tests(&self) -> usize {
        let marker = "#[cfg(test)]\nmod ";
        let code = self.text.find(marker).map_or(self.text.as_str(), |start| &self.text[..start]);
        code.trim_end().lines().count()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unit_tests_do_not_count_as_code() {
        let text = "//! Why.\nfn f() {}\n\n#[cfg(test)]\nmod tests {\n}\n".to_owned();
        let file = SourceFile { path: "a/src/b.rs".to_owned(), text };
        assert_eq!(file.lines_outside_tests(), 2);
        assert!(!file.is_test());
    }
}
