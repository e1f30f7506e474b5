//! Uses jemalloc as the global allocator, because it keeps long-running masters fast. With two arenas and unused pages
//! released after 200 ms, it uses as little memory as glibc's allocator. The settings are compiled into the binary, so
//! they apply however it is built.

#![allow(unsafe_code, reason = "jemalloc looks up its settings by symbol name")]

use tikv_jemallocator::Jemalloc;

#[global_allocator]
static ALLOCATOR: Jemalloc = Jemalloc;

/// jemalloc's `malloc_conf`, a pointer to a C string. It is read before `main`.
#[used]
#[unsafe(export_name = "_rjem_malloc_conf")]
static SETTINGS: &[u8; 69] = b"narenas:2,background_thread:true,dirty_decay_ms:200,muzzy_decay_ms:0\0";

#[cfg(test)]
mod tests {
    use std::process::Command;

    #[test]
    fn jemalloc_reads_the_compiled_in_settings() {
        let binary = std::env::current_exe().expect("the path of the test binary");
        let mut listing = Command::new(binary);
        listing.arg("--list").env("_RJEM_MALLOC_CONF", "confirm_conf:true");
        let output = listing.output().expect("tests can be listed");
        let stderr = String::from_utf8_lossy(&output.stderr);
        let found = stderr.lines().find(|line| line.contains("global variable malloc_conf)"));
        assert!(found.is_some_and(|line| line.contains("narenas:2,")), "{stderr}");
    }
}
