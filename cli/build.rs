//! Has the linker put the functions of an agent without pods side by side, so that the kernel maps few others with them.

use std::env;

const SCRIPT: &str = "link-order.ld";

fn main() {
    println!("cargo::rerun-if-changed={SCRIPT}");
    let variable = |name| env::var(name).unwrap_or_default();
    // The functions were recorded in this build.
    let is_recorded = variable("PROFILE") == "release" && variable("TARGET") == "x86_64-unknown-linux-gnu";
    // mold and gold do not understand the script.
    let choice = variable("CARGO_ENCODED_RUSTFLAGS") + &variable("RUSTC_LINKER");
    let has_other_linker = ["fuse-ld", "ld-path", "mold"].iter().any(|word| choice.contains(word));
    if is_recorded && !has_other_linker {
        println!("cargo::rustc-link-arg-bins=-T{}/{SCRIPT}", variable("CARGO_MANIFEST_DIR"));
    }
}
