//! Authorization checks, service account tokens and certificate signing requests.

use anyhow::{Context, Result};
use xebec_integration_tests::command;

use super::KubectlFixture;

pub(super) fn run(fixture: &KubectlFixture) -> Result<()> {
    let username = format!("system:serviceaccount:clients:{}", fixture.caller.name);
    fixture.expect_output("auth whoami", &username)?;
    fixture.expect_exact_output("auth can-i create deployments.apps", "yes")?;
    fixture.expect_output("auth can-i --list", "Resources")?;
    fixture.expect_error("auth can-i delete nodes --as=unprivileged", "no")?;
    fixture.expect_error("get nodes --as=unprivileged", "Forbidden")?;
    let role = format!(
        "apiVersion: rbac.authorization.k8s.io/v1\nkind: Role\nmetadata: {{name: reconciled, namespace: {}}}\nrules: [{{apiGroups: [''], resources: [pods], verbs: [get]}}]\n",
        fixture.caller.name
    );
    fixture.expect_output_with_stdin(&role, "auth reconcile -f -", "reconciled")?;
    let token = fixture.expect_output("create token sa --duration=20m --audience=vault", ".")?;
    anyhow::ensure!(token.trim().split('.').count() == 3, "not a JWT: {token}");
    certificates(fixture)
}

fn certificates(fixture: &KubectlFixture) -> Result<()> {
    let key = fixture.home().join("key.pem");
    let request = command::run_line(&format!(
        "openssl req -new -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=dev -keyout {}",
        key.display()
    ))
    .context("create a certificate signing request")?;
    let encoded = base64::Engine::encode(&base64::engine::general_purpose::STANDARD, request);
    for (suffix, verb, condition) in [("good", "approve", "Approved,Issued"), ("bad", "deny", "Denied")] {
        let name = format!("{}-{suffix}", fixture.caller.name);
        let object = format!(
            "apiVersion: certificates.k8s.io/v1\nkind: CertificateSigningRequest\nmetadata: {{name: {name}}}\nspec: {{request: {encoded}, signerName: kubernetes.io/kube-apiserver-client, usages: [client auth]}}\n"
        );
        fixture.expect_output_with_stdin(&object, "create -f -", "created")?;
        fixture.expect_output(&format!("certificate {verb} {name}"), &name)?;
        if verb == "approve" {
            fixture.expect_output(
                &format!("wait csr {name} --for=jsonpath={{.status.certificate}} --timeout=30s"),
                "condition met",
            )?;
        }
        fixture.expect_output(&format!("get csr {name}"), condition)?;
        fixture.expect_output(&format!("delete csr {name}"), "deleted")?;
    }
    Ok(())
}
