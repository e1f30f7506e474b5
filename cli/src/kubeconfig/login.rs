//! Reads and writes the context whose user runs `xebec login` as an exec plugin.

use std::path::PathBuf;

use anyhow::Result;
use serde_json::{Value, json};

use super::{EntryKind, KubeconfigFiles, change, chosen, locate, merged, overrides, plugin};
use crate::args::Connection;

/// The context that the flags select.
pub(crate) struct LoginContext {
    /// The name of the cluster's entry, unless flags override it.
    cluster_name: Option<String>,
    cluster: Value,
    namespace: Option<String>,
    user: String,
    /// The arguments of the user's plugin, if that is `xebec login` for this cluster.
    pub(crate) plugin_args: Option<Vec<String>>,
}

impl LoginContext {
    pub(crate) fn read(connection: &Connection) -> Result<Self> {
        let given = &connection.given;
        let config = merged(&locate(for_reading(connection).kubeconfig.as_deref())?)?;
        let context = overrides::context(given, chosen(&config, connection.context.as_deref(), given)?);
        let stored = config.cluster(&context.cluster).cloned().unwrap_or_default();
        let cluster = plugin::cluster_info(&overrides::cluster(given, stored.clone()));
        let is_stored = cluster == plugin::cluster_info(&stored);
        let plugin = config.user(&context.user).and_then(|user| user.exec.as_ref());
        let is_login = |args: &Vec<String>| args.iter().take(2).eq(["login", "--get-token"]);
        let is_same_cluster = given.server.is_none() && given.cluster.is_none();
        Ok(Self {
            plugin_args: plugin.map(|plugin| plugin.args.clone()).filter(|args| is_same_cluster && is_login(args)),
            cluster_name: is_stored.then_some(context.cluster),
            cluster,
            namespace: connection.namespace.clone().or(context.namespace.filter(|_| is_stored)),
            user: context.user,
        })
    }

    /// Changes the arguments of the existing plugin.
    pub(crate) fn update(&self, connection: &Connection, args: &[String]) -> Result<()> {
        if self.plugin_args.as_deref() == Some(args) {
            return Ok(());
        }
        change(connection.kubeconfig.as_deref(), |files| {
            let user = files.entry(EntryKind::User, &self.user);
            let mut exec = user.and_then(|user| user["exec"].as_object()).cloned().unwrap_or_default();
            exec.insert("args".to_owned(), json!(args));
            files.put(EntryKind::User, &self.user, &[("exec", exec.into())]);
            Ok(())
        })
    }

    /// Adds a user and a context of this name, and switches to it. Returns the file.
    pub(crate) fn add(&self, connection: &Connection, name: &str, exec: Value) -> Result<PathBuf> {
        change(connection.kubeconfig.as_deref(), |files| {
            let cluster = self.cluster_name.as_deref().unwrap_or_else(|| self.add_cluster(files, name));
            files.put(EntryKind::User, name, &[("exec", exec)]);
            let context = [("cluster", json!(cluster)), ("user", json!(name)), ("namespace", json!(self.namespace))];
            files.put(EntryKind::Context, name, &context);
            files.use_context(name)?;
            Ok(files.path().to_owned())
        })
    }

    fn add_cluster<'a>(&self, files: &mut KubeconfigFiles, name: &'a str) -> &'a str {
        let fields =
            ["server", "tls-server-name", "certificate-authority-data", "insecure-skip-tls-verify", "proxy-url"];
        files.put(EntryKind::Cluster, name, &fields.map(|field| (field, self.cluster[field].clone())));
        name
    }
}

/// Returns the connection without credentials. With `--server`, its kubeconfig need not exist yet.
pub(crate) fn anonymous(connection: &Connection) -> Connection {
    let mut anonymous = for_reading(connection);
    anonymous.given.user = Some(String::new());
    anonymous
}

fn for_reading(connection: &Connection) -> Connection {
    let is_new = !locate(connection.kubeconfig.as_deref()).is_ok_and(|paths| paths.iter().any(|path| path.exists()));
    let empty = (is_new && connection.given.server.is_some()).then(|| PathBuf::from("/dev/null"));
    Connection { kubeconfig: empty.or_else(|| connection.kubeconfig.clone()), ..connection.clone() }
}
