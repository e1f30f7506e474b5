//! Implements `xebec version`: prints the client and server versions.

use anyhow::Result;
use serde_json::{Value, json};

use crate::args::{Connection, Output, VersionArguments, VersionOutput};
use crate::client::Session;
use crate::print;

const VERSION_PATH: &str = "/version";
/// The commit that this binary was built from; see `build.rs`.
const COMMIT: &str = env!("XEBEC_COMMIT");

pub(crate) async fn run(connection: &Connection, arguments: &VersionArguments) -> Result<()> {
    if let Some(output) = arguments.output {
        return document(connection, arguments.client, output).await;
    }
    print::line(&line("Client", &xebec_model::release()))?;
    // Printed in place of kubectl's Kustomize line. It avoids the words that scripts search for.
    print::line(&print::escape(&format!("Commit: {COMMIT}")))?;
    if arguments.client {
        return Ok(());
    }
    print::line(&line("Server", &Session::open(connection).await?.fetch(VERSION_PATH).await?))
}

/// Formats a version line exactly like kubectl, because scripts parse it.
fn line(component: &str, release: &Value) -> String {
    print::escape(&format!("{component} Version: {}", release["gitVersion"].as_str().unwrap_or_default())).into_owned()
}

/// Prints the versions as JSON or YAML with kubectl's field names. The client version is printed even if the server is
/// unreachable.
async fn document(connection: &Connection, client_only: bool, output: VersionOutput) -> Result<()> {
    let output = if output == VersionOutput::Json { Output::Json } else { Output::Yaml };
    let mut versions = json!({ "clientVersion": xebec_model::release() });
    versions["clientVersion"]["gitCommit"] = json!(COMMIT);
    let fetched = if client_only { Ok(()) } else { fetch_server_version(connection, &mut versions).await };
    print::out(&print::document(&versions, output)?)?;
    fetched
}

async fn fetch_server_version(connection: &Connection, versions: &mut Value) -> Result<()> {
    versions["serverVersion"] = Session::open(connection).await?.fetch(VERSION_PATH).await?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn version_lines_match_kubectl() {
        assert_eq!(line("Server", &json!({"gitVersion": "v1.35.0+xebec.1"})), "Server Version: v1.35.0+xebec.1");
        assert!(line("Client", &xebec_model::release()).starts_with("Client Version: v1.35."));
    }
}
