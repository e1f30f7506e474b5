//! Implements `xebec patch`: updates fields of objects with a user-supplied patch.

use anyhow::{Context, Result, bail, ensure};
use serde_json::Value;
use xebec_cli_input::text;
use xebec_kustomize::local_patch::patched;
use xebec_proto::v1::Representation;
use xebec_proto::v1::patch_request::Type;

use crate::args::{Connection, DryRun, PatchArguments, PatchType};
use crate::client::Session;
use crate::commands::overrides::format;
use crate::commands::selection::{SelectedObject, choose};
use crate::commands::show;
use crate::commands::tally::Tally;
use crate::manifest;
use crate::manifest::parse_fragment;

pub(crate) async fn run(connection: &Connection, arguments: PatchArguments) -> Result<()> {
    let patch = read(&arguments)?;
    if arguments.local {
        return without_cluster(&arguments, &patch);
    }
    let (session, chosen, mut tally) = choose(connection, &arguments.choice).await?;
    ensure!(!chosen.is_empty() || tally.has_failed(), "no objects passed to patch");
    let session = session.writing(&arguments.outcome.writing);
    for selected in &chosen {
        let patched = patch_one(&session, selected, &arguments, &patch).await;
        tally.count(patched.with_context(|| format!("patch {}", selected.name)))?;
    }
    tally.finish_as(arguments.outcome.dry_run)
}

fn read(arguments: &PatchArguments) -> Result<Value> {
    let text = match (&arguments.patch, &arguments.patch_file) {
        (Some(_), Some(_)) => bail!("cannot specify --patch and --patch-file together"),
        (None, None) => bail!("must specify --patch or --patch-file containing the contents of the patch"),
        (Some(patch), None) => patch.clone(),
        (None, Some(path)) => {
            text::read(path).with_context(|| format!("unable to read patch file {}", path.display()))?
        }
    };
    let patch: Value = parse_fragment(&text).context("the patch is neither JSON nor YAML")?;
    ensure!(!patch.is_null(), "must specify --patch or --patch-file containing the contents of the patch");
    Ok(patch)
}

async fn patch_one(
    session: &Session,
    selected: &SelectedObject,
    arguments: &PatchArguments,
    patch: &Value,
) -> Result<&'static str> {
    let dry_run = arguments.outcome.dry_run;
    let mut target = selected.target.clone();
    target.subresource = arguments.subresource.clone().unwrap_or_default();
    let before = session.get(target.clone(), Representation::Object).await?;
    let after = match dry_run {
        DryRun::Client => patched(&before, format(arguments.kind), patch)?,
        _ => session.patch(target, wire_type(arguments.kind), patch, dry_run == DryRun::Server).await?,
    };
    report(arguments, &before, after)
}

fn without_cluster(arguments: &PatchArguments, patch: &Value) -> Result<()> {
    ensure!(arguments.choice.what.is_empty(), "cannot specify --local and server resources");
    ensure!(
        arguments.outcome.dry_run != DryRun::Server,
        "cannot specify --local and --dry-run=server - did you mean --dry-run=client?"
    );
    let mut tally = Tally::default();
    for manifest in manifest::read_all(arguments.choice.files.require_any()?)? {
        let after = patched(&manifest.object, format(arguments.kind), patch).with_context(|| manifest.origin.clone());
        tally.count(after.and_then(|after| report(arguments, &manifest.object, after)))?;
    }
    tally.finish()
}

fn report(arguments: &PatchArguments, before: &Value, after: Value) -> Result<&'static str> {
    let done = if *before == after { "patched (no change)" } else { "patched" };
    show(&arguments.outcome.printing, done, after, arguments.outcome.dry_run)?;
    Ok("patched")
}

fn wire_type(kind: PatchType) -> Type {
    match kind {
        PatchType::Json => Type::Json,
        PatchType::Merge => Type::Merge,
        PatchType::Strategic => Type::Strategic,
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;
    use serde_json::json;

    use super::*;
    use crate::args::{Arguments, ChangeCommand, Command};

    fn parsed(words: &[&str]) -> PatchArguments {
        let line = ["xebec", "patch"].iter().chain(words);
        match Arguments::try_parse_from(line).expect("a valid line").command {
            Command::Change(ChangeCommand::Patch(arguments)) => arguments,
            _ => panic!("the line should parse as patch"),
        }
    }

    #[test]
    fn patch_is_json_or_yaml_from_a_flag_or_a_file() {
        let expected = json!({"spec": {"replicas": 2}});
        for patch in [r#"{"spec":{"replicas":2}}"#, "spec:\n  replicas: 2"] {
            assert_eq!(read(&parsed(&["deploy", "web", "-p", patch])).expect(patch), expected);
        }
        let operations = parsed(&["deploy/web", "--type=json", "-p", "- op: remove\n  path: /a"]);
        assert_eq!(read(&operations).unwrap(), json!([{"op": "remove", "path": "/a"}]));
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), "spec: {replicas: 2}").unwrap();
        let path = file.path().to_str().unwrap();
        assert_eq!(read(&parsed(&["deploy/web", "--patch-file", path])).unwrap(), expected);
        assert!(read(&parsed(&["deploy/web", "--patch-file", path, "-p", "{}"])).is_err());
        assert!(read(&parsed(&["deploy/web"])).is_err());
        assert!(
            read(&parsed(&["deploy/web", "-p", ""])).is_err(),
            "an empty patch, such as from an unset variable, is rejected"
        );
    }
}
