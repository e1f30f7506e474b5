//! The `xebec` binary: sets the allocator and calls the library. The code is in a library because cargo compiles a
//! library in parallel with its dependencies, but a binary only after them.

#[cfg(feature = "jemalloc")]
mod allocator;

fn main() -> std::process::ExitCode {
    xebec::main()
}
