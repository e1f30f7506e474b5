//! `xebec certificate rotate-authority`: new certificate authorities, in stages that this command asks for until nobody is missing.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};
use tonic::Code;
use xebec_proto::dial::DialError;
use xebec_proto::tls::{certificates, fingerprint, signer_of};
use xebec_proto::v1::{AuthorityStage, RotateAuthoritiesRequest, RotateAuthoritiesResponse, RotationChange, Straggler};

use crate::args::{Connection, Output, RotateArguments};
use crate::client::{Session, is_unanswered};
use crate::kubeconfig::{self, Credentials, Trust};
use crate::print;
use crate::verbs::wants_document;

/// Between two looks.
const INTERVAL: Duration = Duration::from_secs(1);
/// So many are named; more say nothing new.
const NAMED: usize = 10;
const NONE: &str = "The certificate authorities are not being replaced.";
const RENEWED: &str =
    "All certificates of masters and nodes are by the new authorities. Before the old ones are given up:
- give users new kubeconfigs, and request certificates anew that were signed by request;
- replace ServiceAccount tokens that are kept outside the cluster: those of the old key will be refused;
- restart programs in pods that read ca.crt or their token only when they start, and give the others a minute to read them again.
Then run: xebec certificate rotate-authority --finish";
const DONE: &str = "The certificate authorities are replaced, and the old ones are refused.
So is the old key of ServiceAccount tokens. If Secrets are encrypted, they are being rewritten with a new key.
For backups, copy pki/ of a master anew and run `xebec snapshot save`: nodes must join again if an earlier snapshot is restored.
All join tokens were deleted; make new ones with `xebec token create`.";

/// Runs it.
pub(super) async fn run(connection: &Connection, arguments: &RotateArguments) -> Result<()> {
    if arguments.status {
        let told = ask(connection, RotationChange::Unspecified, &[]).await?;
        return show(&told, arguments.output.unwrap_or(Output::Table));
    }
    let first = if arguments.finish { RotationChange::GoOn } else { RotationChange::Begin };
    let told = ask(connection, first, &arguments.force).await?;
    ensure!(
        told.stage() != AuthorityStage::Unspecified,
        "the certificate authorities are not being replaced; `xebec certificate rotate-authority` begins it"
    );
    let stage = follow(connection, arguments, told).await?;
    if stage == AuthorityStage::Unspecified {
        return print::line(DONE);
    }
    print::line(RENEWED)
}

/// Goes on until the end, or until all is renewed. Which of the two it was.
async fn follow(
    connection: &Connection,
    arguments: &RotateArguments,
    mut told: RotateAuthoritiesResponse,
) -> Result<AuthorityStage> {
    let (begun, mut teller) = (Instant::now(), ProgressReporter::default());
    let is_late = || begun.elapsed() >= arguments.timeout.0;
    loop {
        let renews = told.stage() == AuthorityStage::Renew;
        let own = if renews { own_straggler(connection, &told)? } else { None };
        let is_renewed = renews && told.stragglers.is_empty();
        if told.stage() == AuthorityStage::Unspecified || (is_renewed && !arguments.finish) {
            own.iter().for_each(|own| print::note(&print::escape(&line(own))));
            return Ok(told.stage());
        }
        let missing: BTreeSet<String> = told.stragglers.iter().chain(&own).take(NAMED).map(line).collect();
        for said in teller.lines(told.stage(), &missing) {
            print::line(&print::escape(&said))?;
        }
        if is_late() {
            let missing: Vec<String> = missing.into_iter().collect();
            bail!("it is not done yet; run the same command again to go on. Missing:\n{}", missing.join("\n"));
        }
        sleep(INTERVAL).await;
        // Not before it is certain that this command can still connect then.
        let may_finish = arguments.finish && renews && own.is_none();
        let change = if may_finish { RotationChange::Finish } else { RotationChange::GoOn };
        match ask(connection, change, &arguments.force).await {
            Ok(now) => told = now,
            // Another master may have to be elected first.
            Err(error) if is_late() || !(is_unanswered(&error) || error.is::<DialError>()) => return Err(error),
            Err(_) => {}
        }
    }
}

/// On a connection of its own: the kubeconfig changes meanwhile.
async fn ask(connection: &Connection, change: RotationChange, force: &[String]) -> Result<RotateAuthoritiesResponse> {
    let session = Session::open(connection).await?;
    let request = RotateAuthoritiesRequest { change: change.into(), left_behind: force.to_vec() };
    let answer = session.cluster().rotate_authorities(session.request(request)).await;
    if answer.as_ref().is_err_and(|status| status.code() == Code::Unimplemented) {
        bail!(
            "{} runs an older release, which cannot replace certificate authorities: upgrade it first",
            session.server()
        );
    }
    Ok(answer?.into_inner())
}

/// The kubeconfig of this command, if it would be refused in the end.
fn own_straggler(connection: &Connection, told: &RotateAuthoritiesResponse) -> Result<Option<Straggler>> {
    let credentials = kubeconfig::load(connection)?;
    if is_renewed(&credentials, told).context("the certificates of the kubeconfig")? {
        return Ok(None);
    }
    let files = kubeconfig::locate(connection.kubeconfig.as_deref()).unwrap_or_default();
    let files: Vec<String> = files.iter().map(|path| path.display().to_string()).collect();
    let reason = "is by the old authorities: copy admin.kubeconfig anew from a master's data directory".to_owned();
    Ok(Some(Straggler { name: format!("kubeconfig {}", files.join(", ")), reason }))
}

fn is_renewed(credentials: &Credentials, told: &RotateAuthoritiesResponse) -> Result<bool> {
    let trusts = match &credentials.trust {
        Trust::Authorities(own) => {
            certificates(own)?.iter().any(|one| fingerprint(one)[..] == told.serving_ca_sha256[..])
        }
        Trust::System | Trust::Anybody => true,
    };
    let is_signed = match &credentials.proof.certificate {
        Some((chain, _)) => signer_of(chain)?[..] == told.client_ca_sha256[..],
        None => true,
    };
    Ok(trusts && is_signed)
}

/// Tells what is new.
#[derive(Default)]
struct ProgressReporter {
    stage: AuthorityStage,
    /// Who was missing at the last look. Most are there at the next.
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
        let lasting = missing.intersection(&self.before).filter(|one| !self.named.contains(*one));
        let lasting: Vec<String> = lasting.cloned().collect();
        lines.extend(lasting.iter().map(|one| format!("  {one}")));
        self.named.extend(lasting);
        self.before.clone_from(missing);
        lines
    }
}

fn line(straggler: &Straggler) -> String {
    format!("{} {}", straggler.name, straggler.reason)
}

/// For people who look at something else.
pub(in crate::verbs) fn rotation(stage: AuthorityStage) -> Option<String> {
    let stage = description(stage)?;
    Some(format!(
        "the certificate authorities are being replaced, stage {stage}; see `xebec certificate rotate-authority --status`"
    ))
}

/// For programs.
pub(in crate::verbs) fn word(stage: AuthorityStage) -> Option<&'static str> {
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
        AuthorityStage::Trust => Some("1 of 3: everybody learns to trust the new ones"),
        AuthorityStage::Renew => Some("2 of 3: certificates are renewed by the new ones"),
        AuthorityStage::Switch | AuthorityStage::Drop => Some("3 of 3: the old ones are given up"),
    }
}

fn show(told: &RotateAuthoritiesResponse, output: Output) -> Result<()> {
    if wants_document(output) {
        return print::out(&print::document(&document(told), output)?);
    }
    print::out(&print::escape(&text(told)))
}

fn text(told: &RotateAuthoritiesResponse) -> String {
    let Some(stage) = description(told.stage()) else { return format!("{NONE}\n") };
    let mut missing: Vec<String> = told.stragglers.iter().map(line).collect();
    if missing.is_empty() {
        missing.push("nobody".to_owned());
    }
    let missing: String = missing.iter().map(|one| format!("Missing:   {one}\n")).collect();
    format!("Stage:     {stage}\n{missing}")
}

fn document(told: &RotateAuthoritiesResponse) -> Value {
    let missing = told.stragglers.iter().map(|one| json!({"name": one.name, "reason": one.reason}));
    json!({ "stage": word(told.stage()), "missing": missing.collect::<Vec<_>>() })
}

#[cfg(test)]
mod tests {
    use super::*;
    use expect_test::expect;
    use xebec_control_plane::pki::Authority;

    fn told(stage: AuthorityStage, missing: &[&str]) -> RotateAuthoritiesResponse {
        let straggler = |name: &&str| Straggler { name: (*name).to_owned(), reason: "is not connected".to_owned() };
        let stragglers = missing.iter().map(straggler).collect();
        RotateAuthoritiesResponse { stage: stage.into(), stragglers, ..Default::default() }
    }

    #[test]
    fn who_is_missing_for_long_is_named_once() {
        let mut teller = ProgressReporter::default();
        let mut lines = |stage, missing: &[&str]| {
            let missing = told(stage, missing).stragglers.iter().map(line).collect();
            teller.lines(stage, &missing)
        };
        let stage = "Stage 1 of 3: everybody learns to trust the new ones";
        assert_eq!(lines(AuthorityStage::Trust, &["node n1", "node n2"]), [stage]);
        assert_eq!(lines(AuthorityStage::Trust, &["node n2"]), ["  node n2 is not connected"]);
        assert_eq!(lines(AuthorityStage::Trust, &["node n2"]), [""; 0]);
        assert_eq!(lines(AuthorityStage::Switch, &[]), ["Stage 3 of 3: the old ones are given up"]);
        assert_eq!(lines(AuthorityStage::Drop, &[]), [""; 0]);
    }

    #[test]
    fn the_status_names_all_who_are_missing() {
        expect![[r#"
            Stage:     2 of 3: certificates are renewed by the new ones
            Missing:   node n1 is not connected
            Missing:   node n2 is not connected
        "#]]
        .assert_eq(&text(&told(AuthorityStage::Renew, &["node n1", "node n2"])));
        assert!(text(&told(AuthorityStage::Trust, &[])).ends_with("Missing:   nobody\n"));
        assert_eq!(text(&told(AuthorityStage::Unspecified, &[])), format!("{NONE}\n"));
        let document = document(&told(AuthorityStage::Renew, &["node n1"]));
        assert_eq!(document, json!({"stage": "renew", "missing": [{"name": "node n1", "reason": "is not connected"}]}));
    }

    #[test]
    fn a_kubeconfig_is_renewed_when_it_trusts_and_shows_the_new_ones() {
        let authority = |name| Authority::create(name, jiff::Timestamp::now()).expect("an authority");
        let (old, new) = (authority("old"), authority("new"));
        let told = RotateAuthoritiesResponse {
            serving_ca_sha256: new.hash().to_vec().into(),
            client_ca_sha256: new.hash().to_vec().into(),
            ..Default::default()
        };
        let check = |ca: &str, chain: Option<&str>, expected: bool| {
            let certificate = chain.map(|chain| (chain.as_bytes().to_vec(), Vec::new()));
            let credentials = Credentials {
                endpoint: "m1:6443".parse().expect("an endpoint"),
                route: xebec_proto::dial::Route::default(),
                trust: Trust::Authorities(ca.as_bytes().to_vec()),
                proof: kubeconfig::Proof { certificate, ..Default::default() },
                namespace: None,
            };
            assert_eq!(is_renewed(&credentials, &told).expect("certificates"), expected);
        };
        let both = format!("{}{}", old.pem(), new.pem());
        check(old.pem(), Some(new.pem()), false);
        check(&both, Some(old.pem()), false);
        check(&both, Some(new.pem()), true);
        check(new.pem(), None, true);
    }
}
