//! Checks that every `cargo xtask` command in the code blocks of the README and the documentation parses.

use clap::Parser;
use xebec_integration_tests::artifacts::workspace;

use super::Arguments;

#[test]
fn documented_xtask_commands_parse() {
    for page in ["README.md", "CONTRIBUTING.md", "docs/internals/testing.md"] {
        let text = std::fs::read_to_string(workspace().join(page)).unwrap();
        let commands = text.lines().filter_map(|line| line.trim_start().strip_prefix("cargo "));
        let commands: Vec<&str> = commands.filter(|line| line.starts_with("xtask ")).collect();
        assert!(!commands.is_empty(), "{page} contains no `cargo xtask` command");
        for line in commands {
            let words = line.split(" #").next().unwrap_or_default().split_whitespace();
            if let Err(error) = Arguments::try_parse_from(words) {
                panic!("{page}: `cargo {line}`: {error}");
            }
        }
    }
}
