//! Implements `xebec certificate renew`: renews certificates immediately, one at a time.

use anyhow::{Context, Result, ensure};
use xebec_proto::v1::{Certificate, RenewCertificateRequest};

use super::{date, list};
use crate::args::{Connection, RenewArguments};
use crate::client::Session;
use crate::commands::tally::Tally;
use crate::print;

/// Renews the selected certificates. A failure is reported and does not stop the others.
pub(super) async fn run(connection: &Connection, arguments: &RenewArguments) -> Result<()> {
    let mut names = qualified_names(arguments)?;
    let session = Session::open(connection).await?;
    let mut tally = Tally::default();
    if arguments.all || names.is_empty() {
        let known = list::fetch(&session).await?;
        names = renewable(&known.certificates, arguments.master.as_deref());
        let is_selected = |name: &&String| arguments.master.as_ref().is_none_or(|master| master == *name);
        for master in known.silent_masters.iter().filter(is_selected) {
            let reason =
                anyhow::anyhow!("{master} is unreachable or runs an older release: its certificates were not renewed");
            tally.count(Err(reason))?;
        }
        let master = arguments.master.as_deref().unwrap_or_default();
        let is_known = !names.is_empty() || tally.has_failed();
        ensure!(is_known, "there is no master {master:?}; list the masters with `xebec cluster members`");
    }
    for name in names {
        tally.count(renew(&session, name).await)?;
    }
    tally.finish()
}

async fn renew(session: &Session, name: String) -> Result<&'static str> {
    let request = session.request(RenewCertificateRequest { name: name.clone() });
    let response = session.cluster().renew_certificate(request).await.with_context(|| format!("renew {name}"))?;
    let until = response.into_inner().certificate.and_then(|renewed| date(renewed.valid_until));
    let until = until.map(|until| format!(", valid until {until}")).unwrap_or_default();
    print::line(&print::escape(&format!("{name} renewed{until}")))?;
    Ok("renewed")
}

/// Qualifies the given names with the master's name.
fn qualified_names(arguments: &RenewArguments) -> Result<Vec<String>> {
    let full = |name: &String| match &arguments.master {
        Some(master) if !name.contains('/') => Ok(format!("{master}/{name}")),
        Some(master) => {
            ensure!(name.split('/').next() == Some(master.as_str()), "{name} is not a certificate of master {master}");
            Ok(name.clone())
        }
        None => Ok(name.clone()),
    };
    arguments.names.iter().map(full).collect()
}

/// Returns the renewable certificates of one master, or of all masters and nodes.
fn renewable(known: &[Certificate], master: Option<&str>) -> Vec<String> {
    let is_selected = |entry: &&Certificate| match (entry.name.split_once('/'), master) {
        (None, _) => false,
        (Some(_), None) => true,
        (Some((holder, _)), Some(master)) => holder == master && entry.purpose != "node",
    };
    known.iter().filter(is_selected).map(|entry| entry.name.clone()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn arguments(names: &[&str], master: Option<&str>) -> RenewArguments {
        let names = names.iter().map(|name| (*name).to_owned()).collect();
        RenewArguments { names, all: false, master: master.map(str::to_owned) }
    }

    #[test]
    fn names_may_be_short_with_the_master_flag() {
        assert_eq!(qualified_names(&arguments(&["m1/peer", "n1/node"], None)).unwrap(), ["m1/peer", "n1/node"]);
        assert_eq!(qualified_names(&arguments(&["peer", "m1/admin"], Some("m1"))).unwrap(), ["m1/peer", "m1/admin"]);
        let error = qualified_names(&arguments(&["m2/peer"], Some("m1"))).unwrap_err().to_string();
        assert_eq!(error, "m2/peer is not a certificate of master m1");
    }

    #[test]
    fn all_selects_only_renewable_certificates() {
        let entry = |name: &str, purpose: &str| Certificate {
            name: name.to_owned(),
            purpose: purpose.to_owned(),
            ..Certificate::default()
        };
        let known = [
            entry("client-ca", "authority"),
            entry("m1/peer", "peer"),
            entry("m1/node", "node"),
            entry("m2/peer", "peer"),
        ];
        assert_eq!(renewable(&known, None), ["m1/peer", "m1/node", "m2/peer"]);
        assert_eq!(renewable(&known, Some("m1")), ["m1/peer"], "a node may have the same name as a master");
    }
}
