//! The program: its allocator, and a call of the library. cargo compiles a library beside those that it uses, a program only after them.

#[cfg(feature = "jemalloc")]
mod allocator;

fn main() -> std::process::ExitCode {
    xebec::main()
}
