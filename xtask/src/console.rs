//! Checks the web console's TypeScript, and that the committed bundle is the one that the sources give.

use anyhow::Result;
use xebec_integration_tests::console::{ConsoleTools, REQUIREMENT};

use crate::cargo::Report;

pub(crate) fn check() -> Result<Report> {
    eprintln!("── console: format, types, lints, bundle, unit tests");
    match ConsoleTools::find()? {
        Some(tools) => tools.run("check").map(|()| Report::default()),
        None => Report::skip("console", REQUIREMENT),
    }
}
