//! Only this crate's manifest matters. Cargo resolves features across the selected packages, but compiles only the
//! selected targets. So `cargo test -p xebec-features -p CRATE` compiles nothing for this crate, and shares every
//! artifact with `cargo test --workspace`. `cargo xtask tidy` checks that the manifest is complete.

fn main() {}
