//! Checks the web console's TypeScript, and that the committed bundle is the one that the sources give.

use anyhow::Result;
use xebec_integration_tests::console::{ConsoleTools, REQUIREMENT};
use xebec_integration_tests::skip;

pub(crate) fn check() -> Result<()> {
    eprintln!("── console: format, types, lints, bundle, unit tests");
    match ConsoleTools::find()? {
        Some(tools) => tools.run("check"),
        None => skip::named("console", REQUIREMENT),
    }
}
