//! Deprecated aliases that keep renamed and moved exports working.

#[deprecated(note = "use `RenderOptions`")]
pub use crate::RenderOptions as Settings;
#[deprecated(note = "use `SyntaxError`")]
pub use crate::SyntaxError as Problem;
