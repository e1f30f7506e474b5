//! Implements `xebec certificate list`: shows the cluster's certificates and their expiry.

use anyhow::Result;
use jiff::Timestamp;
use serde_json::{Value, json};
use xebec_proto::tls::short_name;
use xebec_proto::v1::{Certificate, ListCertificatesRequest, ListCertificatesResponse};
use xebec_proto::validity::ExpiryStatus;

use super::{date, rotation_notice, stage_name};
use crate::args::{Connection, Output, StatusArguments};
use crate::client::Session;
use crate::print::{self, Table};

pub(super) async fn run(connection: &Connection, arguments: &StatusArguments) -> Result<()> {
    let session = Session::open(connection).await?;
    let response = fetch(&session).await?;
    let now = Timestamp::now().as_second();
    let text = match arguments.output {
        Output::Json | Output::Yaml | Output::Kyaml => print::document(&document(&response, now), arguments.output)?,
        Output::Name => response.certificates.iter().map(|entry| format!("{}\n", print::escape(&entry.name))).collect(),
        Output::Table => table(&response.certificates, now, false),
        Output::Wide => table(&response.certificates, now, true),
    };
    print::out(&text)?;
    for master in &response.silent_masters {
        print::note(&print::escape(&format!(
            "{master} is unreachable or runs an older release: its certificates are not listed"
        )));
    }
    if let Some(note) = rotation_notice(response.authority_stage()) {
        print::note(&note);
    }
    Ok(())
}

pub(super) async fn fetch(session: &Session) -> Result<ListCertificatesResponse> {
    Ok(session.cluster().list_certificates(session.request(ListCertificatesRequest {})).await?.into_inner())
}

fn table(certificates: &[Certificate], now: i64, wide: bool) -> String {
    let columns = ["NAME", "PURPOSE", "SIGNED BY", "EXPIRES", "STATE", "RENEWED", "SUBJECT"];
    let column_count = if wide { columns.len() } else { columns.len() - 2 };
    let mut table = Table::new(&columns[..column_count]);
    for entry in certificates {
        let (purpose, signer) = (purpose(&entry.purpose).to_owned(), signer(&entry.issuer));
        let (expires, renewed) = (or_dash(date(entry.valid_until)), or_dash(date(entry.renewed_from)));
        let state = state(entry, now).to_owned();
        let mut cells = vec![entry.name.clone(), purpose, signer, expires, state, renewed, entry.subject.clone()];
        cells.truncate(column_count);
        table.push(cells);
    }
    table.render_with_header()
}

/// Describes a certificate's purpose. Unknown purposes from newer masters are shown unchanged.
fn purpose(word: &str) -> &str {
    match word {
        "admin" => "admin.kubeconfig",
        "authority" => "signs others",
        "client" => "calls to masters",
        "front-proxy" => "calls to aggregated APIs",
        "node" => "node agent",
        "peer" => "Raft",
        "serving" => "API",
        other => other,
    }
}

/// The signer of an unreachable node's certificate is unknown during a CA rotation.
fn signer(issuer: &str) -> String {
    or_dash(Some(short_name(issuer).to_owned()).filter(|name| !name.is_empty()))
}

fn state(certificate: &Certificate, now: i64) -> &'static str {
    match certificate.expiry_status(now) {
        Some(ExpiryStatus::Valid) => "valid",
        Some(ExpiryStatus::Ending) => "expires soon",
        Some(ExpiryStatus::Expired) => "expired",
        None => "unknown",
    }
}

fn or_dash(date: Option<String>) -> String {
    date.unwrap_or_else(|| "-".to_owned())
}

pub(in crate::commands) fn document(response: &ListCertificatesResponse, now: i64) -> Value {
    let certificate = |entry: &Certificate| {
        json!({
            "name": entry.name,
            "purpose": entry.purpose,
            "subject": entry.subject,
            "issuer": entry.issuer,
            "expires": date(entry.valid_until),
            "renewed": date(entry.renewed_from),
            "state": state(entry, now),
        })
    };
    json!({
        "certificates": response.certificates.iter().map(certificate).collect::<Vec<_>>(),
        "silentMasters": response.silent_masters,
        "authorityStage": stage_name(response.authority_stage()),
    })
}

#[cfg(test)]
mod tests {
    use expect_test::expect;

    use super::*;

    const DAY: i64 = 24 * 60 * 60;

    fn certificates() -> Vec<Certificate> {
        let certificate = |name: &str, purpose: &str, until, renewed| Certificate {
            name: name.to_owned(),
            purpose: purpose.to_owned(),
            subject: format!("of {name}"),
            issuer: "xebec-client-ca@c1".to_owned(),
            valid_until: until * DAY,
            renewed_from: renewed * DAY,
        };
        vec![
            certificate("client-ca", "authority", 4000, 0),
            certificate("m1/client", "client", 365, 243),
            certificate("n1/node", "node", 130, 0),
            certificate("n2/node", "node", 99, 0),
            certificate("n3/node", "node", 0, 0),
        ]
    }

    #[test]
    fn table_shows_expiry_state_and_renewal_time() {
        expect![[r#"
            NAME        PURPOSE            SIGNED BY   EXPIRES                STATE
            client-ca   signs others       client-ca   1980-12-14T00:00:00Z   valid
            m1/client   calls to masters   client-ca   1971-01-01T00:00:00Z   valid
            n1/node     node agent         client-ca   1970-05-11T00:00:00Z   expires soon
            n2/node     node agent         client-ca   1970-04-10T00:00:00Z   expired
            n3/node     node agent         client-ca   -                      unknown
        "#]]
        .assert_eq(&table(&certificates(), 100 * DAY, false));
        let wide = table(&certificates()[1..2], 100 * DAY, true);
        assert!(wide.ends_with("valid   1970-09-01T00:00:00Z   of m1/client\n"), "{wide}");
    }

    #[test]
    fn json_has_the_same_information() {
        let silent_masters = vec!["m2".to_owned()];
        let response = ListCertificatesResponse { certificates: certificates(), silent_masters, ..Default::default() };
        let document = document(&response, 100 * DAY);
        assert_eq!(document["silentMasters"], json!(["m2"]));
        let node = json!({"name": "n1/node", "purpose": "node", "subject": "of n1/node", "issuer": "xebec-client-ca@c1",
            "expires": "1970-05-11T00:00:00Z", "renewed": null, "state": "expires soon"});
        assert_eq!(document["certificates"][2], node);
    }
}
