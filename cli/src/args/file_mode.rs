//! The permissions of a file with credentials, as `chmod` takes them: `0644`.

use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// Its owner reads and writes it, and not everybody writes it: a kubeconfig can name programs that its readers then run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "Written", into = "String")]
pub(crate) struct FileMode(pub(crate) u32);

/// Why a text is no such mode.
#[derive(Debug, thiserror::Error)]
#[error("{0:?} is not a mode for a kubeconfig: write 0600, 0640, 0644, 0660 or 0664")]
pub(crate) struct FileModeError(String);

/// In a file, it needs no quotes.
#[derive(Deserialize)]
#[serde(untagged)]
enum Written {
    Number(u32),
    Text(String),
}

impl FileMode {
    fn new(bits: u32) -> Option<FileMode> {
        (bits & !0o064 == 0o600).then_some(FileMode(bits))
    }
}

impl FromStr for FileMode {
    type Err = FileModeError;

    fn from_str(text: &str) -> Result<FileMode, FileModeError> {
        u32::from_str_radix(text, 8).ok().and_then(FileMode::new).ok_or_else(|| FileModeError(text.to_owned()))
    }
}

impl TryFrom<Written> for FileMode {
    type Error = FileModeError;

    /// YAML reads `0644` as 420 and `644` as 644. No valid mode is written like another's value.
    fn try_from(written: Written) -> Result<FileMode, FileModeError> {
        match written {
            Written::Number(number) => FileMode::new(number).map_or_else(|| number.to_string().parse(), Ok),
            Written::Text(text) => text.parse(),
        }
    }
}

impl From<FileMode> for String {
    fn from(FileMode(bits): FileMode) -> String {
        format!("{bits:04o}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::args::ServerArguments;

    #[test]
    fn modes_are_octal_with_or_without_quotes() {
        let read = |text: &str| {
            let settings = crate::yaml::one::<ServerArguments>(&format!("write-kubeconfig-mode: {text}"));
            settings.ok().and_then(|settings| settings.write_kubeconfig_mode)
        };
        assert_eq!(["0644", "644", "'0644'", "'644'"].map(read), [Some(FileMode(0o644)); 4]);
        assert_eq!(["0666", "777", "4644", "0044", "rw", "-1"].map(read), [None; 6]);
    }
}
