//! `jsonpatch.escapeKey`: escapes a key for use in a JSON pointer.

use xebec_cel::{Library, Row};

pub(super) const LIBRARY: Library = &[Row::new("jsonpatch::escapeKey(string) -> string", |a| {
    let escaped = a.text(0)?.replace('~', "~0").replace('/', "~1");
    a.return_string(escaped)
})];
