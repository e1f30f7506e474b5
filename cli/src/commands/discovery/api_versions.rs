//! Implements `xebec api-versions`: lists the served API groups and versions.

use std::collections::BTreeSet;

use anyhow::Result;

use crate::args::Connection;
use crate::client::{Kinds, Session, api_version_of};
use crate::print;

pub(crate) async fn run(connection: &Connection) -> Result<()> {
    let kinds = Kinds::fetch(&Session::open(connection).await?).await?;
    let versions: BTreeSet<String> = kinds.all().iter().map(api_version_of).collect();
    print::out(&print::escape(&versions.iter().map(|version| format!("{version}\n")).collect::<String>()))
}
