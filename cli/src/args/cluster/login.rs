//! Arguments of `xebec login`.

use std::path::PathBuf;

use clap::{Args, Parser, ValueEnum};

#[derive(Debug, Parser)]
pub(crate) struct LoginArguments {
    /// Only print a kubeconfig with which anyone signs in as themselves; it contains no secret
    #[arg(long, group = "action")]
    pub(crate) print_kubeconfig: bool,
    /// Delete your tokens, and revoke the refresh token at the provider
    #[arg(long, group = "action")]
    pub(crate) logout: bool,
    /// Print a current token as an ExecCredential; this is how kubectl runs the command
    #[arg(long, group = "action")]
    pub(crate) get_token: bool,
    /// Only print the link
    #[arg(long)]
    pub(crate) no_browser: bool,
    #[command(flatten)]
    pub(crate) settings: LoginSettings,
}

/// What the kubeconfig remembers, as the arguments of the exec plugin.
#[derive(Clone, Debug, Default, PartialEq, Eq, Args)]
pub(crate) struct LoginSettings {
    /// Where you sign in [default: browser]
    #[arg(long)]
    pub(crate) flow: Option<LoginFlow>,
    /// Port on localhost to which the provider redirects the browser [default: 8000]
    #[arg(long)]
    pub(crate) port: Option<u16>,
    /// URL of the provider [default: the one in the kubeconfig, or else the master's]
    #[arg(long, value_name = "URL", requires = "oidc_client_id")]
    pub(crate) oidc_issuer_url: Option<String>,
    /// Client to sign in with
    #[arg(long, value_name = "ID")]
    pub(crate) oidc_client_id: Option<String>,
    /// File with the client's secret, if the provider requires one
    #[arg(long, value_name = "FILE")]
    pub(crate) oidc_client_secret_file: Option<PathBuf>,
    /// CA bundle for verifying the provider's certificate
    #[arg(long, value_name = "FILE", conflicts_with = "oidc_ca_data")]
    pub(crate) oidc_ca_file: Option<PathBuf>,
    /// The same bundle in base64
    #[arg(long, value_name = "DATA")]
    pub(crate) oidc_ca_data: Option<String>,
    /// Scopes to request beside `openid` [default: the master's --login-scopes]
    #[arg(long, value_name = "SCOPE,…")]
    pub(crate) scopes: Option<String>,
    /// Selects the tokens of a further account at the same provider; `xebec login` writes it into the kubeconfig
    #[arg(long, value_name = "SUBJECT", requires = "oidc_issuer_url")]
    pub(crate) account: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum LoginFlow {
    /// In a browser on this machine (authorization code with PKCE)
    Browser,
    /// With a code, in a browser on any device
    Device,
}
