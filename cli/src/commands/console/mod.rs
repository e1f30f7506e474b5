//! Implements `xebec console`, and the server behind the web console's pages, which masters can run too.
//!
//! ```text
//! browser ─► server ─┬─ assets
//!                    └─ sign_in ─► the user's Session ─┬─ forward     /api, /apis
//!                                                      ├─ operations  why, search, rollback, …
//!                                                      └─ socket ─► live, shell
//! ```
//!
//! The server is an API client with the user's credential, and has no other access to the cluster.

mod assets;
mod forward;
mod live;
mod log_limit;
mod operations;
mod provider;
mod search;
mod server;
mod shell;
mod sign_in;
mod socket;
mod usage;

use std::io::ErrorKind;
use std::net::Ipv4Addr;
use std::time::Duration;

use anyhow::{Context, Result};
use axum::Router;
use http::{Method, Uri};
use hyper::server::conn::http1;
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::service::TowerToHyperService;
use serde::Deserialize;
use sign_in::SignIn;
use tokio::net::TcpListener;
use xebec_control_plane::server::console::{ConsoleAccess, LINKS_PATH};
use xebec_proto::task;

use crate::args::{Connection, ConsoleArguments};
use crate::client::{Kinds, Session};
use crate::daemon::console::https_origin;
use crate::print;

/// A fixed port keeps bookmarks and the theme from one run to the next.
const PREFERRED_PORT: u16 = 6480;
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(100);

pub(crate) async fn run(connection: &Connection, arguments: ConsoleArguments) -> Result<()> {
    let session = Session::open(connection).await?;
    if arguments.remote {
        let link = remote_link(&session).await?;
        print::note("This link signs you in once, within five minutes:");
        return show(&link, &arguments);
    }
    // This checks the credential, and saves the list of masters that the next session fails over to.
    Kinds::fetch(&session).await?;
    drop(session);
    let console = LocalConsole::bind(Session::open(connection).await?, arguments.port).await?;
    print::note("The console runs until you press Ctrl-C. This link signs you in once:");
    show(&console.link, &arguments)?;
    console.serve().await;
    Ok(())
}

/// Returns the console that a master serves at `--console-listen`.
pub(crate) fn on_master(access: ConsoleAccess) -> Router {
    server::router(SignIn::Master(access))
}

/// A console on the loopback interface, for the user of one kubeconfig.
pub(super) struct LocalConsole {
    listener: TcpListener,
    app: Router,
    pub(super) link: String,
}

impl LocalConsole {
    pub(super) async fn bind(session: Session, port: Option<u16>) -> Result<LocalConsole> {
        let first = port.unwrap_or(PREFERRED_PORT);
        let listener = match TcpListener::bind((Ipv4Addr::LOCALHOST, first)).await {
            Err(error) if port.is_none() && error.kind() == ErrorKind::AddrInUse => {
                TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await
            }
            bound => bound,
        };
        let listener =
            listener.with_context(|| format!("cannot listen on port {first}; choose another with --port"))?;
        let origin = format!("http://{}", listener.local_addr().context("find the local port")?);
        let code = sign_in::secret();
        let link = link(&origin, &code, session.namespace());
        Ok(LocalConsole { listener, app: server::router(SignIn::local(session, &code)), link })
    }

    /// Never returns.
    pub(super) async fn serve(self) {
        loop {
            let Ok((stream, _)) = self.listener.accept().await else {
                tokio::time::sleep(ACCEPT_RETRY_DELAY).await;
                continue;
            };
            // Without this, keystrokes in a shell are only slower.
            stream.set_nodelay(true).unwrap_or_default();
            let service = TowerToHyperService::new(self.app.clone());
            let mut server = http1::Builder::new();
            task::spawn(
                server.timer(TokioTimer::new()).serve_connection(TokioIo::new(stream), service).with_upgrades(),
            );
        }
    }
}

async fn remote_link(session: &Session) -> Result<String> {
    #[derive(Deserialize)]
    struct Issued {
        code: String,
        port: u16,
        url: Option<String>,
    }
    let response = session.send(Method::POST, LINKS_PATH, None).await.context("ask the master for a sign-in link")?;
    let Issued { code, port, url } =
        serde_json::from_slice(&response.read_to_end().await?).context("read the sign-in link")?;
    let server: Uri = session.server().parse().context("read the server's URL")?;
    let origin = url.unwrap_or_else(|| format!("https://{}:{port}", server.host().unwrap_or_default()));
    Ok(link(&https_origin(&origin)?, &code, session.namespace()))
}

/// A browser sends no fragment to servers, so a link preview cannot use up the code and no log contains it.
fn link(origin: &str, code: &str, namespace: &str) -> String {
    use xebec_proto::percent::encode;
    let query = if namespace == "default" { String::new() } else { format!("?namespace={}", encode(namespace)) };
    format!("{origin}/{query}#code={}", encode(code))
}

fn show(link: &str, arguments: &ConsoleArguments) -> Result<()> {
    print::line(link)?;
    if !arguments.no_browser {
        super::browser::open(link);
    }
    Ok(())
}
