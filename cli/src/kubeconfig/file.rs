//! Resolves kubeconfig values that are either inline or in a referenced file.

use std::path::Path;

use xebec_cli_input::text;

use super::KubeconfigError;

/// Inline data wins over a file, as in kubectl.
pub(super) fn inline_or_file(inline: Option<Vec<u8>>, path: Option<&Path>) -> Result<Option<Vec<u8>>, KubeconfigError> {
    match (inline, path.filter(|path| !path.as_os_str().is_empty())) {
        (Some(bytes), _) => Ok(Some(bytes)),
        (None, Some(path)) => {
            let failed = |source| KubeconfigError::Read { path: path.to_owned(), source };
            text::read_pem(path).map(Some).map_err(failed)
        }
        (None, None) => Ok(None),
    }
}
