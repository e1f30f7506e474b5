//! The class, address, certificates and rules of an Ingress, with the endpoints of each backend.

use anyhow::Result;
use serde_json::Value;
use xebec_model::value::{list, text};

use super::related::endpoints_of;
use crate::client::{Kinds, Session};
use crate::commands::debugging::why::ignore_forbidden;
use crate::print::{self, Table};

pub(super) async fn render(session: &Session, kinds: &Kinds, ingress: &Value) -> Result<String> {
    let addresses = list(ingress, "/status/loadBalancer/ingress").iter();
    let addresses: Vec<&str> = addresses.filter_map(|entry| text(entry, "/ip").or(text(entry, "/hostname"))).collect();
    let class = text(ingress, "/spec/ingressClassName").unwrap_or("<none>");
    let mut head = format!("Address:  {}\nIngress Class:  {class}\n", addresses.join(","));
    if let Some(default) = ingress.pointer("/spec/defaultBackend") {
        head += &format!("Default backend:  {}\n", backend(session, kinds, default).await?);
    }
    for tls in list(ingress, "/spec/tls") {
        let hosts: Vec<&str> = list(tls, "/hosts").iter().filter_map(Value::as_str).collect();
        head += &format!("TLS:  {} terminates {}\n", text(tls, "/secretName").unwrap_or("<default>"), hosts.join(","));
    }
    let mut table = Table::new(&["HOST", "PATH", "TYPE", "BACKEND"]);
    for rule in list(ingress, "/spec/rules") {
        for path in list(rule, "/http/paths") {
            let backend = backend(session, kinds, &path["backend"]).await?;
            let cells = [text(rule, "/host"), text(path, "/path"), text(path, "/pathType"), Some(&backend)];
            table.push(cells.map(|cell| cell.unwrap_or("*").to_owned()).to_vec());
        }
    }
    Ok(format!("{}Rules:\n{}", print::escape(&head), table.render_with_header()))
}

async fn backend(session: &Session, kinds: &Kinds, backend: &Value) -> Result<String> {
    let Some(name) = text(backend, "/service/name") else { return Ok(backend["resource"].to_string()) };
    let port = &backend["service"]["port"];
    let port = text(port, "/name").map_or_else(|| port["number"].to_string(), str::to_owned);
    let endpoints = match ignore_forbidden(session.find(session.target(kinds.find("services")?, None, name)).await)? {
        Some(None) => format!("<error: services {name:?} not found>"),
        _ => endpoints_of(session, kinds, name).await?.unwrap_or_else(|| "<unknown>".to_owned()),
    };
    Ok(format!("{name}:{port} ({})", endpoints.trim_start_matches("Endpoints:").trim()))
}
