//! `xebec patch`: some fields of objects, changed by a patch written by hand.

use anyhow::{Context, Result, bail, ensure};
use serde_json::Value;
use xebec_proto::v1::Representation;
use xebec_proto::v1::patch_request::Type;

use super::laid::{format, patched};
use super::selection::{SelectedObject, choose};
use super::show;
use super::tally::Tally;
use crate::args::{Connection, DryRun, PatchArguments, PatchType};
use crate::client::Session;
use crate::{manifest, text, yaml};

/// Runs it.
pub(crate) async fn run(connection: &Connection, arguments: PatchArguments) -> Result<()> {
    let patch = read(&arguments)?;
    if arguments.local {
        return without_cluster(&arguments, &patch);
    }
    let (session, chosen, mut tally) = choose(connection, &arguments.choice).await?;
    ensure!(!chosen.is_empty() || tally.has_failed(), "no objects passed to patch");
    let session = session.writing(&arguments.outcome.writing);
    for one in &chosen {
        let patched = patch_one(&session, one, &arguments, &patch).await;
        tally.count(patched.with_context(|| format!("patch {}", one.name)))?;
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
    let patch: Value = yaml::one(&text).context("the patch is neither JSON nor YAML")?;
    ensure!(!patch.is_null(), "must specify --patch or --patch-file containing the contents of the patch");
    Ok(patch)
}

async fn patch_one(
    session: &Session,
    one: &SelectedObject,
    arguments: &PatchArguments,
    patch: &Value,
) -> Result<&'static str> {
    let dry_run = arguments.outcome.dry_run;
    let mut target = one.target.clone();
    target.subresource = arguments.subresource.clone().unwrap_or_default();
    let before = session.get(target.clone(), Representation::Object).await?;
    let after = match dry_run {
        DryRun::Client => patched(&before, format(arguments.kind), patch)?,
        _ => session.patch(target, wire_type(arguments.kind), patch, dry_run == DryRun::Server).await?,
    };
    tell(arguments, &before, after)
}

fn without_cluster(arguments: &PatchArguments, patch: &Value) -> Result<()> {
    ensure!(arguments.choice.what.is_empty(), "cannot specify --local and server resources");
    ensure!(
        arguments.outcome.dry_run != DryRun::Server,
        "cannot specify --local and --dry-run=server - did you mean --dry-run=client?"
    );
    let mut tally = Tally::default();
    for manifest in manifest::read_all(arguments.choice.files.needed()?)? {
        let after = patched(&manifest.object, format(arguments.kind), patch).with_context(|| manifest.origin.clone());
        tally.count(after.and_then(|after| tell(arguments, &manifest.object, after)))?;
    }
    tally.finish()
}

fn tell(arguments: &PatchArguments, before: &Value, after: Value) -> Result<&'static str> {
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
    use super::*;
    use crate::args::{Arguments, ChangeCommand, Command};
    use clap::Parser;
    use serde_json::json;

    fn parsed(words: &[&str]) -> PatchArguments {
        let line = ["xebec", "patch"].iter().chain(words);
        match Arguments::try_parse_from(line).expect("a valid line").command {
            Command::Change(ChangeCommand::Patch(arguments)) => arguments,
            _ => panic!("it patches"),
        }
    }

    #[test]
    fn a_patch_is_json_or_yaml_from_the_line_or_a_file() {
        let expected = json!({"spec": {"replicas": 2}});
        for patch in [r#"{"spec":{"replicas":2}}"#, "spec:\n  replicas: 2"] {
            assert_eq!(read(&parsed(&["deploy", "web", "-p", patch])).expect(patch), expected);
        }
        let operations = parsed(&["deploy/web", "--type=json", "-p", "- op: remove\n  path: /a"]);
        assert_eq!(read(&operations).expect("a list"), json!([{"op": "remove", "path": "/a"}]));
        let file = tempfile::NamedTempFile::new().expect("a file");
        std::fs::write(file.path(), "spec: {replicas: 2}").expect("written");
        let path = file.path().to_str().expect("text");
        assert_eq!(read(&parsed(&["deploy/web", "--patch-file", path])).expect("good"), expected);
        assert!(read(&parsed(&["deploy/web", "--patch-file", path, "-p", "{}"])).is_err());
        assert!(read(&parsed(&["deploy/web"])).is_err());
        assert!(read(&parsed(&["deploy/web", "-p", ""])).is_err(), "an empty variable, say");
    }
}
