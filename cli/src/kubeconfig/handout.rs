//! A kubeconfig with one cluster, user and context, to give to another person.

use anyhow::Result;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};
use xebec_apiserver::outbound::web::is_loopback;
use xebec_model::value::drop_nulls;

use crate::args::Output;
use crate::print;

pub(crate) struct Handout<'a> {
    pub(crate) server: &'a str,
    pub(crate) server_name: Option<&'a str>,
    /// `None` for the system's CAs.
    pub(crate) ca: Option<&'a [u8]>,
    pub(crate) user: &'a str,
    /// The content of the user's entry.
    pub(crate) credential: Value,
    pub(crate) namespace: Option<&'a str>,
}

impl Handout<'_> {
    pub(crate) fn print(&self) -> Result<()> {
        // The names contain the address, so that the files of several clusters can be merged.
        let cluster_name = self.server.trim_start_matches("https://");
        let name = format!("{}@{cluster_name}", self.user);
        let cluster = json!({
            "server": self.server,
            "tls-server-name": self.server_name,
            "certificate-authority-data": self.ca.map(|ca| STANDARD.encode(ca)),
        });
        let context = json!({"cluster": cluster_name, "user": name, "namespace": self.namespace});
        let mut config = json!({
            "apiVersion": "v1",
            "kind": "Config",
            "clusters": [{"name": cluster_name, "cluster": cluster}],
            "users": [{"name": name, "user": self.credential}],
            "contexts": [{"name": name, "context": context}],
            "current-context": name,
        });
        drop_nulls(&mut config);
        print::out(&print::document(&config, Output::Yaml)?)?;
        if self.server.parse().is_ok_and(|url| is_loopback(&url)) {
            print::note(&format!("Warning: {} works only on this machine; edit `server` for another.", self.server));
        }
        Ok(())
    }
}
