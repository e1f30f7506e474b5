//! Parses the objects in resource files, rendered charts and plugin output.

use std::path::Path;

use xebec_model::encoding::manifest::{self, Manifest};
use xebec_model::encoding::yaml::Reader;

use crate::error::KustomizeError;
use crate::root::read;

pub(crate) fn read_file(path: &Path) -> Result<Vec<Manifest>, KustomizeError> {
    parse(&read(path)?, &path.display().to_string())
}

/// Parses YAML or JSON. `origin` names the text in errors.
pub(crate) fn parse(text: &str, origin: &str) -> Result<Vec<Manifest>, KustomizeError> {
    manifest::parse(text, origin, Reader::Command).map_err(|error| KustomizeError::Objects(Box::new(error)))
}
