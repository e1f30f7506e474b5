//! In-cluster configuration. A process in a pod needs no kubeconfig: every container gets the service account's files
//! and the API server's address.

use std::path::Path;

use xebec_cli_input::text;
use xebec_proto::endpoint::bracket_ipv6;

use super::model::{Cluster, Config, Context, NamedCluster, NamedContext, NamedUser, User};

/// Mount path of the service account's token, CA and namespace.
const SERVICE_ACCOUNT_DIR: &str = "/var/run/secrets/kubernetes.io/serviceaccount";
const NAME: &str = "in-cluster";

/// Returns the equivalent kubeconfig, if this process runs in a pod.
pub(super) fn config() -> Option<Config> {
    read(Path::new(SERVICE_ACCOUNT_DIR), |name| std::env::var(name).ok().filter(|value| !value.is_empty()))
}

fn read(account: &Path, variable: impl Fn(&str) -> Option<String>) -> Option<Config> {
    let (host, port) = (variable("KUBERNETES_SERVICE_HOST")?, variable("KUBERNETES_SERVICE_PORT")?);
    let token = account.join("token");
    let namespace = text::read(&account.join("namespace")).ok().map(|name| name.trim().to_owned());
    let namespace = variable("POD_NAMESPACE").or(namespace);
    let cluster = Cluster {
        server: format!("https://{}:{port}", bracket_ipv6(&host)),
        certificate_authority: Some(account.join("ca.crt")),
        ..Cluster::default()
    };
    token.is_file().then(|| Config {
        current_context: Some(NAME.to_owned()),
        clusters: vec![NamedCluster { name: NAME.to_owned(), cluster }],
        users: vec![NamedUser { name: NAME.to_owned(), user: User { token_file: Some(token), ..User::default() } }],
        contexts: vec![NamedContext {
            name: NAME.to_owned(),
            context: Context { cluster: NAME.to_owned(), user: NAME.to_owned(), namespace },
        }],
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn config_is_built_from_environment_and_service_account() {
        let account = tempfile::tempdir().expect("a temporary directory");
        let variable = |name: &str| match name {
            "KUBERNETES_SERVICE_HOST" => Some("fd00::1".to_owned()),
            "KUBERNETES_SERVICE_PORT" => Some("443".to_owned()),
            _ => None,
        };
        assert!(read(account.path(), variable).is_none(), "there is no token");
        for (name, text) in [("token", "secret"), ("namespace", "shop\n")] {
            std::fs::write(account.path().join(name), text).unwrap();
        }
        let config = read(account.path(), variable).expect("an in-cluster configuration");
        assert_eq!(config.cluster(NAME).unwrap().server, "https://[fd00::1]:443");
        assert_eq!(config.context(NAME).unwrap().namespace.as_deref(), Some("shop"));
        assert!(read(account.path(), |_| None).is_none(), "the service environment variables are unset");
    }
}
