//! The mode of a credentials file, in the octal notation of `chmod`: `0644`.

use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// A mode that is readable and writable by the owner and not world-writable, because a kubeconfig can name executables
/// that its readers then run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "RawFileMode", into = "String")]
pub(crate) struct FileMode(pub(crate) u32);

#[derive(Debug, thiserror::Error)]
#[error("invalid kubeconfig file mode {0:?}: use 0600, 0640, 0644, 0660 or 0664")]
pub(crate) struct FileModeError(String);

/// The mode as written in a config file, where quotes are optional.
#[derive(Deserialize)]
#[serde(untagged)]
enum RawFileMode {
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

impl TryFrom<RawFileMode> for FileMode {
    type Error = FileModeError;

    /// YAML parses `0644` as 420 and `644` as 644. This is unambiguous: the octal digits of a valid mode never equal
    /// the decimal value of another.
    fn try_from(raw: RawFileMode) -> Result<FileMode, FileModeError> {
        match raw {
            RawFileMode::Number(number) => FileMode::new(number).map_or_else(|| number.to_string().parse(), Ok),
            RawFileMode::Text(text) => text.parse(),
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
            let settings =
                xebec_cli_input::yaml::parse_single::<ServerArguments>(&format!("write-kubeconfig-mode: {text}"));
            settings.ok().and_then(|settings| settings.write_kubeconfig_mode)
        };
        assert_eq!(["0644", "644", "'0644'", "'644'"].map(read), [Some(FileMode(0o644)); 4]);
        assert_eq!(["0666", "777", "4644", "0044", "rw", "-1"].map(read), [None; 6]);
    }
}
