//! Deprecated aliases that keep renamed and moved exports working.

use std::path::PathBuf;

use crate::layout::Layout;

impl Layout {
    #[deprecated(note = "use `local_volumes`")]
    pub fn kept(&self) -> PathBuf {
        self.local_volumes()
    }
}
