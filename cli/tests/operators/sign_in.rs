//! Runs `cli/console/tests/sign-in`. Those tests are in TypeScript because they need a browser, and a provider from npm.

use std::path::Path;

use anyhow::Result;
use xebec_integration_tests::clients::Clients;
use xebec_integration_tests::console::{ConsoleTools, REQUIREMENT};
use xebec_test_support::skip;

#[test]
fn people_sign_in_with_a_real_provider() -> Result<()> {
    let Some(tools) = ConsoleTools::find()? else {
        skip::because(REQUIREMENT);
        return Ok(());
    };
    let env = [("KUBECTL", Clients::kubectl()?.display().to_string())];
    tools.test("sign-in", Path::new(env!("CARGO_BIN_EXE_xebec")), Path::new("/dev/null"), &env)
}
