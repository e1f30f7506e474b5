//! The public handle of a member, and the code that starts, connects and stops its components.

mod collector;
mod core;
mod handle;
mod open;
mod running;

pub use handle::Store;
