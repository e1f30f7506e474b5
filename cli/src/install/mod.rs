//! What an installation of Xebec on a machine consists of. The daemons and the commands that install, inspect or remove
//! one share this knowledge.
//!
//! ```text
//! root      paths and file operations below a root directory
//! service   roles, service managers and service definitions, whose templates are in `files`
//! config    the location of each role's config file
//! settings  the content of a role's config file
//! hints     explains errors that are caused by the state of the installation
//! ```

pub(crate) mod config;
pub(crate) mod hints;
pub(crate) mod root;
pub(crate) mod service;
pub(crate) mod settings;

use std::path::PathBuf;

pub(crate) use config::LEGACY_TOKEN;
pub(crate) use config::{file_of_unit, is_installed, settings_file};
pub(crate) use hints::hint;
pub(crate) use root::{CONFIG_DIR, INSTALLED_BINARY, InstallRoot, PACKAGED_BINARY, remove};
pub(crate) use service::{InitSystem, Role};
pub(crate) use settings::Settings;

/// The `PATH` of system services.
pub(crate) const SERVICE_PATH: [&str; 6] =
    ["/usr/local/sbin", "/usr/local/bin", "/usr/sbin", "/usr/bin", "/sbin", "/bin"];

/// Returns the directories in which a service looks up binaries.
pub(crate) fn service_path() -> Vec<PathBuf> {
    SERVICE_PATH.map(PathBuf::from).to_vec()
}
