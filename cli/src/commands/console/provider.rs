//! The steps with which a page signs in at the OpenID Connect provider.

use serde::Deserialize;
use serde_json::{Value, json};
use xebec_apiserver::authn::oidc::Attempt;
use xebec_model::Status;

use super::sign_in::SignIn;

#[derive(Deserialize)]
#[serde(tag = "step", rename_all = "camelCase")]
pub(super) enum Step {
    Issuer,
    Begin,
    Finish { attempt: Attempt, code: String },
}

/// A local console has no provider: it acts as the user of its kubeconfig.
pub(super) async fn run(sign_in: &SignIn, origin: &str, step: Step) -> Result<Value, Status> {
    let SignIn::Master(access) = sign_in else { return Ok(Value::Null) };
    let provider = access.provider();
    let redirect = format!("{origin}/sign-in");
    match step {
        Step::Issuer => Ok(json!(provider.issuer())),
        Step::Begin => provider.begin(&redirect).map(|(url, attempt)| json!({"url": url, "attempt": attempt})),
        Step::Finish { attempt, code } => Ok(json!({"token": provider.finish(&redirect, attempt, code).await?})),
    }
}
