//! Implements `xebec login`: signs in at the cluster's OpenID Connect provider, and gives kubectl a current ID token.

mod flows;
mod settings;
mod token_file;

use std::io::IsTerminal;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use http::Method;
use jiff::Timestamp;
use serde_json::{Value, json};
use token_file::TokenFile;
use xebec_apiserver::authn::oidc::{ClientSettings, OidcClient, ProviderError, Tokens};
use xebec_cli_input::executables;

use super::browser;
use crate::args::{Connection, LoginArguments, LoginSettings};
use crate::client::Session;
use crate::kubeconfig::handout::Handout;
use crate::kubeconfig::login::{LoginContext, anonymous};
use crate::kubeconfig::{self, ServerTrust};
use crate::print;

const EXEC_VERSION: &str = "client.authentication.k8s.io/v1";
/// Clients set it when they run a plugin.
const EXEC_INFO: &str = "KUBERNETES_EXEC_INFO";

pub(super) async fn run(connection: &Connection, mut arguments: LoginArguments) -> Result<()> {
    arguments.settings = settings::complete(connection, arguments.settings).await?;
    let client = settings::client(&arguments.settings)?;
    if arguments.logout {
        return log_out(client, arguments.settings.account.as_deref()).await;
    }
    if arguments.print_kubeconfig {
        arguments.settings.account = None;
        return print_kubeconfig(connection, &settings::plugin_args(&arguments.settings));
    }
    if arguments.get_token || std::env::var_os(EXEC_INFO).is_some() {
        return print_credential(&current_tokens(client, &arguments).await?);
    }
    log_in(connection, client, &arguments).await
}

/// Saves nothing unless the cluster accepts the token.
async fn log_in(connection: &Connection, client: ClientSettings, arguments: &LoginArguments) -> Result<()> {
    let context = LoginContext::read(connection)?;
    let server = kubeconfig::load(&anonymous(connection))?.endpoint;
    let first = TokenFile::of(&client, None)?;
    let tokens = flows::sign_in(client.clone(), arguments).await?;
    let name = user_name(connection, &tokens).await;
    let name = name.context(
        "you signed in, but the cluster did not accept the token; check the master's log, and its \
         --oidc-client-id and --oidc-signing-algs",
    )?;
    let _first_lock = first.lock().await?;
    let account = if first.is_for(&tokens)? { None } else { tokens.subject() };
    let file = TokenFile::of(&client, account.as_deref())?;
    let _lock = if account.is_some() { Some(file.lock().await?) } else { None };
    file.write(&tokens)?;
    let args = settings::plugin_args(&LoginSettings { account, ..arguments.settings.clone() });
    if context.plugin_args.is_some() {
        context.update(connection, &args)?;
    } else {
        let added = format!("oidc@{server}");
        let path = context.add(connection, &added, exec_entry(&own_command()?, &args))?;
        print::note(&format!("Switched to context {added:?} in {}.", path.display()));
    }
    if tokens.refresh_token.is_none() {
        print::note(&format!("Warning: without a refresh token, you must sign in again at {:.0}.", tokens.expires));
    }
    print::line(&print::escape(&format!("Signed in as {name}")))
}

async fn user_name(connection: &Connection, tokens: &Tokens) -> Result<String> {
    let mut connection = anonymous(connection);
    connection.given.token = Some(tokens.id_token.clone());
    let review = json!({"apiVersion": "authentication.k8s.io/v1", "kind": "SelfSubjectReview"}).to_string();
    let path = "/apis/authentication.k8s.io/v1/selfsubjectreviews";
    let response = Session::open(&connection).await?.send(Method::POST, path, Some(review.into())).await?;
    let review: Value = serde_json::from_slice(&response.read_to_end().await?)?;
    Ok(review["status"]["userInfo"]["username"].as_str().context("the master named no user")?.to_owned())
}

async fn current_tokens(client: ClientSettings, arguments: &LoginArguments) -> Result<Tokens> {
    let account = arguments.settings.account.as_deref();
    let file = TokenFile::of(&client, account)?;
    let _lock = file.lock().await?;
    let tokens = match file.read()? {
        Some(saved) if Timestamp::now() < saved.refresh_at => return Ok(saved),
        Some(saved) => refresh(client.clone(), saved).await?,
        None => None,
    };
    let has_user = std::io::stderr().is_terminal() || browser::program().is_some();
    ensure!(tokens.is_some() || has_user, "you are not signed in at {}; run `xebec login`", client.issuer);
    let tokens = match tokens {
        Some(tokens) => tokens,
        None => flows::sign_in(client, arguments).await?,
    };
    ensure!(
        file.is_for(&tokens)? && (account.is_none() || account == tokens.subject().as_deref()),
        "you signed in with another account than this kubeconfig has used; run `xebec login` to switch to it"
    );
    file.write(&tokens)?;
    Ok(tokens)
}

/// Returns `None` if the user must sign in again.
async fn refresh(client: ClientSettings, mut saved: Tokens) -> Result<Option<Tokens>> {
    if let Some(token) = &saved.refresh_token {
        match async { OidcClient::discover(client).await?.refresh(token).await }.await {
            Ok(tokens) => return Ok(Some(tokens)),
            Err(error @ ProviderError::Request { .. }) if saved.expires <= Timestamp::now() => {
                return Err(error).context("your ID token has expired, and cannot be refreshed now");
            }
            Err(error) => print::note(&print::escape(&format!("Warning: failed to refresh your ID token: {error}"))),
        }
    }
    saved.refresh_at = saved.expires;
    Ok(Some(saved).filter(|saved| Timestamp::now() < saved.expires))
}

fn print_credential(tokens: &Tokens) -> Result<()> {
    let info: Value = serde_json::from_str(&std::env::var(EXEC_INFO).unwrap_or_default()).unwrap_or_default();
    let version = info["apiVersion"].as_str().unwrap_or(EXEC_VERSION);
    let status = json!({"token": tokens.id_token, "expirationTimestamp": tokens.refresh_at.to_string()});
    print::line(&json!({"apiVersion": version, "kind": "ExecCredential", "status": status}).to_string())
}

async fn log_out(client: ClientSettings, account: Option<&str>) -> Result<()> {
    let file = TokenFile::of(&client, account)?;
    let _lock = file.lock().await?;
    let saved = file.read()?;
    file.remove()?;
    let Some(saved) = saved else { return print::line("You were not signed in") };
    if let Some(token) = saved.refresh_token
        && let Err(error) = async { OidcClient::discover(client).await?.revoke(token).await }.await
    {
        print::note(&print::escape(&format!("Warning: the refresh token is deleted, but not revoked: {error}")));
    }
    print::line("Signed out")
}

fn print_kubeconfig(connection: &Connection, args: &[String]) -> Result<()> {
    let cluster = kubeconfig::load(&anonymous(connection))?;
    let handout = Handout {
        server: &cluster.endpoint.url(),
        server_name: cluster.route.server_name.as_deref(),
        ca: if let ServerTrust::CaBundle(ca) = &cluster.trust { Some(ca) } else { None },
        user: "oidc",
        credential: json!({ "exec": exec_entry(Path::new("xebec"), args) }),
        namespace: connection.namespace.as_deref(),
    };
    handout.print()
}

/// The plugin reads no input, so it also works in a pipeline.
fn exec_entry(command: &Path, args: &[String]) -> Value {
    json!({"apiVersion": EXEC_VERSION, "command": command.to_string_lossy(), "args": args, "interactiveMode": "Never"})
}

/// Prefers the name to the path, which an upgrade may change.
fn own_command() -> Result<PathBuf> {
    let own = std::env::current_exe().context("find this executable")?;
    let found = executables::find(Path::new("xebec"), &executables::search_dirs());
    Ok(if found.is_some_and(|path| path.canonicalize().is_ok_and(|path| path == own)) { "xebec".into() } else { own })
}
