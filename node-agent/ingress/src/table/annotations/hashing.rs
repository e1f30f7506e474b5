//! `upstream-hash-by` and its subset annotations, which send requests with the same key to the same pods.

use super::template;
use crate::table::template::Template;
use crate::table::values::{ValueError, boolean};

/// As in ingress-nginx.
const DEFAULT_SUBSET_SIZE: u32 = 3;

#[derive(Clone, Debug, Default, PartialEq)]
pub(in crate::table) struct Hashing {
    pub(in crate::table) key: Option<Template>,
    uses_subsets: bool,
    subset_size: Option<u32>,
}

impl Hashing {
    pub(super) fn set(&mut self, name: &str, value: &str) -> Result<(), ValueError> {
        match name {
            "upstream-hash-by" => self.key = Some(template(value)?),
            "upstream-hash-by-subset" => self.uses_subsets = boolean(value)?,
            "upstream-hash-by-subset-size" => {
                let size: u32 = value.parse().map_err(|_| ValueError::Expected("a number"))?;
                self.subset_size = Some(size).filter(|size| *size > 0);
            }
            _ => return Err(ValueError::Unknown),
        }
        Ok(())
    }

    pub(in crate::table) fn pods_per_key(&self) -> u32 {
        if self.uses_subsets { self.subset_size.unwrap_or(DEFAULT_SUBSET_SIZE) } else { 1 }
    }
}
