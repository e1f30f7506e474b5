//! Sends the user to the provider, and waits until they have signed in.

use std::net::Ipv4Addr;
use std::time::Duration;

use anyhow::{Context, Result, anyhow};
use axum::Router;
use http::{StatusCode, Uri};
use reqwest::Url;
use tokio::net::TcpListener;
use tokio::sync::mpsc;
use xebec_apiserver::authn::oidc::{ClientSettings, OidcClient, Tokens};
use xebec_proto::task;

use crate::args::{LoginArguments, LoginFlow};
use crate::commands::browser;
use crate::print;

pub(super) const SIGN_IN_TIMEOUT: Duration = Duration::from_secs(10 * 60);
/// The same as kubelogin's, so that a client that is registered for it works.
const DEFAULT_PORT: u16 = 8000;
/// Lets the browser get its response before the command exits.
const RESPONSE_DELAY: Duration = Duration::from_millis(100);

pub(super) async fn sign_in(settings: ClientSettings, arguments: &LoginArguments) -> Result<Tokens> {
    let client = OidcClient::discover(settings).await?;
    let flow = async {
        match arguments.settings.flow.unwrap_or(LoginFlow::Browser) {
            LoginFlow::Browser => in_browser(&client, arguments).await,
            LoginFlow::Device => Ok(client.sign_in_on_another_device(show_code).await?),
        }
    };
    tokio::time::timeout(SIGN_IN_TIMEOUT, flow).await.context("you did not sign in within ten minutes")?
}

fn show_code(url: &str, code: &str) {
    print::note(&print::escape(&format!("To sign in, open {url} on any device. Your code is {code}")));
}

async fn in_browser(client: &OidcClient, arguments: &LoginArguments) -> Result<Tokens> {
    let port = arguments.settings.port.unwrap_or(DEFAULT_PORT);
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port)).await;
    let listener = listener
        .with_context(|| format!("cannot listen on port {port}; run `xebec login` with --port or --flow device"))?;
    let redirect = format!("http://localhost:{}", listener.local_addr()?.port());
    let (url, attempt) = client.begin(&redirect)?;
    print::note(&format!("To sign in, open this link on this machine, or run `xebec login --flow device`:\n{url}"));
    if !arguments.no_browser {
        browser::open(&url);
    }
    let code = receive_code(listener, attempt.state.clone()).await?;
    Ok(client.finish(&redirect, attempt, code).await?)
}

async fn receive_code(listener: TcpListener, state: String) -> Result<String> {
    let (sender, mut receiver) = mpsc::channel(1);
    let respond = |uri: Uri| async move {
        match read_redirect(&uri, &state).map(|result| sender.try_send(result)) {
            Some(_) => (StatusCode::OK, "You can close this tab. Your terminal shows the result."),
            None => (StatusCode::BAD_REQUEST, "This is not the sign-in that xebec is waiting for."),
        }
    };
    let server = task::spawn(axum::serve(listener, Router::new().fallback(respond)).into_future());
    let code = receiver.recv().await.context("the local server stopped")?;
    tokio::time::sleep(RESPONSE_DELAY).await;
    server.abort();
    code
}

/// Returns `None` for a request that does not belong to this sign-in, which any web page can send.
fn read_redirect(uri: &Uri, state: &str) -> Option<Result<String>> {
    let url = Url::parse(&format!("http://localhost?{}", uri.query()?)).ok()?;
    let parameter = |wanted| url.query_pairs().find(|(name, _)| name == wanted).map(|(_, value)| value.into_owned());
    let reason = parameter("error_description").or(parameter("error")).unwrap_or_default();
    (parameter("state")? == state).then(|| parameter("code").ok_or_else(|| anyhow!("the provider refused: {reason}")))
}
