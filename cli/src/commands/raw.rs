//! Implements `--raw`: requests to arbitrary API paths.

use anyhow::{Result, bail, ensure};
use http::Method;

use crate::args::{Connection, Files};
use crate::client::{ResponseBody, Session};
use crate::{manifest, print};

/// Sends a GET request and streams the response.
pub(super) async fn get(connection: &Connection, path: &str) -> Result<()> {
    print_body(Session::open(connection).await?.send(Method::GET, path, None).await?).await
}

/// Sends a DELETE request and prints the response.
pub(super) async fn delete(connection: &Connection, path: &str) -> Result<()> {
    print_body(Session::open(connection).await?.send(Method::DELETE, path, None).await?).await
}

/// Sends a file without parsing it, and prints the response.
pub(super) async fn send(connection: &Connection, method: Method, path: &str, files: &Files) -> Result<()> {
    let [file] = files.files.as_slice() else { bail!("--raw can only use a single file") };
    ensure!(!files.is_kustomization && !file.is_dir(), "--raw can only use a single file, not a directory");
    let content = manifest::read(file)?;
    print_body(Session::open(connection).await?.send(method, path, Some(content.into())).await?).await
}

async fn print_body(mut body: ResponseBody) -> Result<()> {
    while let Some(chunk) = body.next().await? {
        print::raw(&chunk)?;
    }
    Ok(())
}
