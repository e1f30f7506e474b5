//! Runs `cli/console/tests/sign-in`. Those tests are in TypeScript because they need a browser, and a provider from npm.

use std::path::Path;

use anyhow::Result;
use xebec_integration_tests::clients::{self, KUBECTL};
use xebec_integration_tests::console::ConsoleTools;

#[test]
#[ignore = "run by `cargo xtask test --remaining`; needs Node.js and Chromium"]
fn people_sign_in_with_a_real_provider() -> Result<()> {
    let tools = ConsoleTools::with_browser()?;
    let env = [("KUBECTL", clients::ensure(KUBECTL)?.display().to_string())];
    tools.test("sign-in", Path::new(env!("CARGO_BIN_EXE_xebec")), Path::new("/dev/null"), &env)
}
