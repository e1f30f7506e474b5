//! Implements `xebec certificate rotate-authority`: rotates the CAs in stages, advancing each stage once all masters
//! and nodes have completed it.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};
use tonic::Code;
use xebec_proto::dial::DialError;
use xebec_proto::tls::{certificates, fingerprint, issuer_fingerprint};
use xebec_proto::v1::{AuthorityStage, RotateAuthoritiesRequest, RotateAuthoritiesResponse, RotationChange, Straggler};

use crate::args::{Connection, Output, RotateArguments};
use crate::client::{Session, is_transient};
use crate::commands::wants_document;
use crate::kubeconfig::{self, Credentials, ServerTrust};
use crate::print;

/// Interval between status polls.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Maximum number of pending members to name.
const MAX_NAMED_STRAGGLERS: usize = 10;
const NOT_ROTATING_MESSAGE: &str = "No CA rotation is in progress.";
const RENEWED_MESSAGE: &str = "All master and node certificates are signed by the new CAs. Before the old CAs are removed:\n\
     - give users new kubeconfigs, and request new certificates for those issued through a \
     CertificateSigningRequest;\n\
     - replace ServiceAccount tokens that are stored outside the cluster: tokens signed with the old key will \
     be rejected;\n\
     - restart applications in pods that read ca.crt or their token only at startup, and give the others a \
     minute to reload them.\n\
     Then run: xebec certificate rotate-authority --finish";
const DONE_MESSAGE: &str = "The CA rotation is complete, and the old CAs are no longer trusted.\n\
     Neither is the old ServiceAccount signing key. If Secrets are encrypted, they are being rewritten with a \
     new key.\n\
     For backups, copy pki/ from a master again and run `xebec snapshot save`: nodes must rejoin if an earlier \
     snapshot is restored.\n\
     All join tokens were deleted; create new ones with `xebec token create`.";

pub(super) async fn run(connection: &Connection, arguments: &RotateArguments) -> Result<()> {
    if arguments.status {
        let status = send_change(connection, RotationChange::Unspecified, &[]).await?;
        return show(&status, arguments.output.unwrap_or(Output::Table));
    }
    let first = if arguments.finish { RotationChange::GoOn } else { RotationChange::Begin };
    let status = send_change(connection, first, &arguments.force).await?;
    ensure!(
        status.stage() != AuthorityStage::Unspecified,
        "no CA rotation is in progress; start one with `xebec certificate rotate-authority`"
    );
    let stage = follow(connection, arguments, status).await?;
    if stage == AuthorityStage::Unspecified {
        return print::line(DONE_MESSAGE);
    }
    print::line(RENEWED_MESSAGE)
}

/// Advances the rotation until it is complete or, without `--finish`, until all certificates are renewed. Returns the
/// stage reached.
async fn follow(
    connection: &Connection,
    arguments: &RotateArguments,
    mut status: RotateAuthoritiesResponse,
) -> Result<AuthorityStage> {
    let (started, mut reporter) = (Instant::now(), ProgressReporter::default());
    let is_timed_out = || started.elapsed() >= arguments.timeout.0;
    loop {
        let renews = status.stage() == AuthorityStage::Renew;
        let own_kubeconfig = if renews { own_straggler(connection, &status)? } else { None };
        let is_renewed = renews && status.stragglers.is_empty();
        if status.stage() == AuthorityStage::Unspecified || (is_renewed && !arguments.finish) {
            own_kubeconfig.iter().for_each(|own_kubeconfig| print::note(&print::escape(&line(own_kubeconfig))));
            return Ok(status.stage());
        }
        let missing: BTreeSet<String> =
            status.stragglers.iter().chain(&own_kubeconfig).take(MAX_NAMED_STRAGGLERS).map(line).collect();
        for message in reporter.lines(status.stage(), &missing) {
            print::line(&print::escape(&message))?;
        }
        if is_timed_out() {
            let missing: Vec<String> = missing.into_iter().collect();
            bail!(
                "the rotation is not complete yet; run the same command again to continue. Missing:\n{}",
                missing.join("\n")
            );
        }
        sleep(POLL_INTERVAL).await;
        // Finish only once this command's own kubeconfig is certain to work afterwards.
        let may_finish = arguments.finish && renews && own_kubeconfig.is_none();
        let change = if may_finish { RotationChange::Finish } else { RotationChange::GoOn };
        match send_change(connection, change, &arguments.force).await {
            Ok(now) => status = now,
            // A new leader may have to be elected first, so retry transient errors.
            Err(error) if is_timed_out() || !(is_transient(&error) || error.is::<DialError>()) => return Err(error),
            Err(_) => {}
        }
    }
}

/// Sends one request on a new connection, because the kubeconfig changes during the rotation.
async fn send_change(
    connection: &Connection,
    change: RotationChange,
    force: &[String],
) -> Result<RotateAuthoritiesResponse> {
    let session = Session::open(connection).await?;
    let request = RotateAuthoritiesRequest { change: change.into(), left_behind: force.to_vec() };
    let response = session.cluster().rotate_authorities(session.request(request)).await;
    if response.as_ref().is_err_and(|status| status.code() == Code::Unimplemented) {
        bail!("{} runs an older release that cannot rotate CAs: upgrade it first", session.server());
    }
    Ok(response?.into_inner())
}

/// Returns this command's kubeconfig as a straggler if it would be rejected after the rotation.
fn own_straggler(connection: &Connection, status: &RotateAuthoritiesResponse) -> Result<Option<Straggler>> {
    let credentials = kubeconfig::load(connection)?;
    if is_renewed(&credentials, status).context("read the certificates in the kubeconfig")? {
        return Ok(None);
    }
    let files = kubeconfig::locate(connection.kubeconfig.as_deref()).unwrap_or_default();
    let files: Vec<String> = files.iter().map(|path| path.display().to_string()).collect();
    let reason = "still uses the old CAs: copy admin.kubeconfig again from a master's data directory".to_owned();
    Ok(Some(Straggler { name: format!("kubeconfig {}", files.join(", ")), reason }))
}

fn is_renewed(credentials: &Credentials, status: &RotateAuthoritiesResponse) -> Result<bool> {
    let trusts = match &credentials.trust {
        ServerTrust::CaBundle(ca_bundle) => {
            certificates(ca_bundle)?.iter().any(|entry| fingerprint(entry)[..] == status.serving_ca_sha256[..])
        }
        ServerTrust::System | ServerTrust::Insecure => true,
    };
    let is_signed = match &credentials.auth.certificate {
        Some((chain, _)) => issuer_fingerprint(chain)?[..] == status.client_ca_sha256[..],
        None => true,
    };
    Ok(trusts && is_signed)
}

/// Reports stage changes and persistent stragglers, each once.
#[derive(Default)]
struct ProgressReporter {
    stage: AuthorityStage,
    /// The stragglers at the previous poll. Most catch up by the next one and are not reported.
    before: BTreeSet<String>,
    named: BTreeSet<String>,
}

impl ProgressReporter {
    fn lines(&mut self, stage: AuthorityStage, missing: &BTreeSet<String>) -> Vec<String> {
        let mut lines = Vec::new();
        if description(self.stage) != description(stage) {
            lines.extend(description(stage).map(|stage| format!("Stage {stage}")));
            self.named.clear();
        }
        self.stage = stage;
        let persistent = missing.intersection(&self.before).filter(|entry| !self.named.contains(*entry));
        let persistent: Vec<String> = persistent.cloned().collect();
        lines.extend(persistent.iter().map(|entry| format!("  {entry}")));
        self.named.extend(persistent);
        self.before.clone_from(missing);
        lines
    }
}

fn line(straggler: &Straggler) -> String {
    format!("{} {}", straggler.name, straggler.reason)
}

/// Returns a notice about an ongoing rotation, for other commands to print.
pub(in crate::commands) fn rotation_notice(stage: AuthorityStage) -> Option<String> {
    let stage = description(stage)?;
    Some(format!("a CA rotation is in progress, stage {stage}; see `xebec certificate rotate-authority --status`"))
}

/// Returns the machine-readable name of a stage.
pub(in crate::commands) fn stage_name(stage: AuthorityStage) -> Option<&'static str> {
    match stage {
        AuthorityStage::Unspecified => None,
        AuthorityStage::Trust => Some("trust"),
        AuthorityStage::Renew => Some("renew"),
        AuthorityStage::Switch => Some("switch"),
        AuthorityStage::Drop => Some("drop"),
    }
}

fn description(stage: AuthorityStage) -> Option<&'static str> {
    match stage {
        AuthorityStage::Unspecified => None,
        AuthorityStage::Trust => Some("1 of 3: distributing trust in the new CAs"),
        AuthorityStage::Renew => Some("2 of 3: reissuing certificates with the new CAs"),
        AuthorityStage::Switch | AuthorityStage::Drop => Some("3 of 3: removing the old CAs"),
    }
}

fn show(status: &RotateAuthoritiesResponse, output: Output) -> Result<()> {
    if wants_document(output) {
        return print::out(&print::document(&document(status), output)?);
    }
    print::out(&print::escape(&text(status)))
}

fn text(status: &RotateAuthoritiesResponse) -> String {
    let Some(stage) = description(status.stage()) else { return format!("{NOT_ROTATING_MESSAGE}\n") };
    let mut missing: Vec<String> = status.stragglers.iter().map(line).collect();
    if missing.is_empty() {
        missing.push("nobody".to_owned());
    }
    let missing: String = missing.iter().map(|entry| format!("Missing:   {entry}\n")).collect();
    format!("Stage:     {stage}\n{missing}")
}

fn document(status: &RotateAuthoritiesResponse) -> Value {
    let missing = status.stragglers.iter().map(|entry| json!({"name": entry.name, "reason": entry.reason}));
    json!({ "stage": stage_name(status.stage()), "missing": missing.collect::<Vec<_>>() })
}

#[cfg(test)]
mod tests {
    use expect_test::expect;
    use xebec_control_plane::pki::Ca;

    use super::*;

    fn response(stage: AuthorityStage, missing: &[&str]) -> RotateAuthoritiesResponse {
        let straggler = |name: &&str| Straggler { name: (*name).to_owned(), reason: "is not connected".to_owned() };
        let stragglers = missing.iter().map(straggler).collect();
        RotateAuthoritiesResponse { stage: stage.into(), stragglers, ..Default::default() }
    }

    #[test]
    fn persistent_straggler_is_reported_once() {
        let mut reporter = ProgressReporter::default();
        let mut lines = |stage, missing: &[&str]| {
            let missing = response(stage, missing).stragglers.iter().map(line).collect();
            reporter.lines(stage, &missing)
        };
        let stage = "Stage 1 of 3: distributing trust in the new CAs";
        assert_eq!(lines(AuthorityStage::Trust, &["node n1", "node n2"]), [stage]);
        assert_eq!(lines(AuthorityStage::Trust, &["node n2"]), ["  node n2 is not connected"]);
        assert_eq!(lines(AuthorityStage::Trust, &["node n2"]), [""; 0]);
        assert_eq!(lines(AuthorityStage::Switch, &[]), ["Stage 3 of 3: removing the old CAs"]);
        assert_eq!(lines(AuthorityStage::Drop, &[]), [""; 0]);
    }

    #[test]
    fn status_lists_all_stragglers() {
        expect![[r#"
            Stage:     2 of 3: reissuing certificates with the new CAs
            Missing:   node n1 is not connected
            Missing:   node n2 is not connected
        "#]]
        .assert_eq(&text(&response(AuthorityStage::Renew, &["node n1", "node n2"])));
        assert!(text(&response(AuthorityStage::Trust, &[])).ends_with("Missing:   nobody\n"));
        assert_eq!(text(&response(AuthorityStage::Unspecified, &[])), format!("{NOT_ROTATING_MESSAGE}\n"));
        let document = document(&response(AuthorityStage::Renew, &["node n1"]));
        assert_eq!(document, json!({"stage": "renew", "missing": [{"name": "node n1", "reason": "is not connected"}]}));
    }

    #[test]
    fn kubeconfig_is_renewed_when_it_trusts_and_is_signed_by_the_new_cas() {
        let create_ca = |name| Ca::create(name, jiff::Timestamp::now()).unwrap();
        let (old, new) = (create_ca("old"), create_ca("new"));
        let status = RotateAuthoritiesResponse {
            serving_ca_sha256: new.hash().to_vec().into(),
            client_ca_sha256: new.hash().to_vec().into(),
            ..Default::default()
        };
        let check = |ca: &str, chain: Option<&str>, expected: bool| {
            let certificate = chain.map(|chain| (chain.as_bytes().to_vec(), Vec::new()));
            let credentials = Credentials {
                own_master: None,
                endpoint: "m1:6443".parse().unwrap(),
                route: xebec_proto::dial::Route::default(),
                trust: ServerTrust::CaBundle(ca.as_bytes().to_vec()),
                auth: kubeconfig::UserAuth { certificate, ..Default::default() },
                namespace: None,
            };
            assert_eq!(is_renewed(&credentials, &status).unwrap(), expected);
        };
        let both = format!("{}{}", old.pem(), new.pem());
        check(old.pem(), Some(new.pem()), false);
        check(&both, Some(old.pem()), false);
        check(&both, Some(new.pem()), true);
        check(new.pem(), None, true);
    }
}
