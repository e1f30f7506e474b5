//! Implements `xebec debug`: starts a debug container in a running pod, in a copy of a pod, or on a node.

mod container_spec;
mod copy;
mod node;
mod profile;

use std::hash::{BuildHasher, Hasher, RandomState};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use xebec_proto::v1::Representation;
use xebec_proto::v1::patch_request::Type;

use super::attach::{self, AttachOptions};
use crate::args::{Connection, DebugArguments};
use crate::client::{Kinds, Session};
use crate::commands::{files, pods};
use crate::print;

/// Timeout for the container to start; its image may have to be pulled first.
const START_TIMEOUT: Duration = Duration::from_secs(300);

pub(crate) async fn run(connection: &Connection, arguments: DebugArguments) -> Result<()> {
    check(&arguments)?;
    let (session, word) = files::only(connection, arguments.what.as_deref(), &arguments.files).await?;
    let (pod, container) = start(&session, &word, &arguments).await?;
    let attaches = arguments.attach.unwrap_or(arguments.stdin);
    let Some(container) = container.filter(|_| attaches) else { return Ok(()) };
    let options = AttachOptions { stdin: arguments.stdin, tty: arguments.tty, quiet: arguments.quiet };
    attach::follow(&session, &pod, &container, options, START_TIMEOUT).await
}

/// Validates the flags, with kubectl's messages.
fn check(arguments: &DebugArguments) -> Result<()> {
    let DebugArguments { image, container, words, set_image, .. } = arguments;
    let has_container = image.is_some() || container.is_some();
    ensure!(arguments.stdin || !arguments.tty, "-i/--stdin is required for containers with -t/--tty=true");
    ensure!(
        arguments.attach != Some(true) || has_container,
        "you must specify --container or create a new container using --image in order to attach."
    );
    if arguments.copy_to.is_none() {
        ensure!(!arguments.replace, "--replace may only be used with --copy-to.");
        ensure!(!arguments.same_node, "--same-node may only be used with --copy-to.");
        ensure!(set_image.is_empty(), "--set-image may only be used with --copy-to.");
        ensure!(image.is_some(), "you must specify --image when not using --copy-to.");
        return Ok(());
    }
    let changes = image.is_some() || !set_image.is_empty() || !words.is_empty();
    ensure!(changes, "you must specify --image, --set-image or command arguments.");
    ensure!(
        words.is_empty() || has_container,
        "you must specify an existing container or a new image when specifying args."
    );
    ensure!(arguments.target.is_none(), "--target is incompatible with --copy-to. Use --share-processes instead.");
    Ok(())
}

/// Creates the debug container. Returns the pod's name and the container to attach to, if any.
async fn start(session: &Session, target_arg: &str, arguments: &DebugArguments) -> Result<(String, Option<String>)> {
    if let Some((kind, name)) = target_arg.split_once('/') {
        let kinds = Kinds::fetch(session).await?;
        let kind = kinds.find(kind)?;
        if kind.plural == "nodes" && kind.group.is_empty() {
            session.get(session.target(kind, None, name), Representation::Object).await?;
            return on_node(session, name, arguments).await;
        }
    }
    let pod = pods::resolve(session, target_arg, Duration::ZERO).await?.pods.swap_remove(0);
    match &arguments.copy_to {
        Some(copy) => in_copy(session, &pod, copy, arguments).await,
        None => add_ephemeral_container(session, &pod, arguments).await,
    }
}

async fn add_ephemeral_container(
    session: &Session,
    pod: &Value,
    arguments: &DebugArguments,
) -> Result<(String, Option<String>)> {
    let name = container_name(pod, arguments);
    let container = container_spec::ephemeral(&name, arguments)?;
    let mut target = pods::target(session, print::name(pod));
    target.subresource = "ephemeralcontainers".to_owned();
    session.patch(target, Type::Strategic, &container_spec::append_patch(pod, &container), false).await?;
    Ok((print::name(pod).to_owned(), Some(name)))
}

async fn in_copy(
    session: &Session,
    pod: &Value,
    copy: &str,
    arguments: &DebugArguments,
) -> Result<(String, Option<String>)> {
    let adds = arguments.container.as_ref().is_none_or(|name| !has_container(pod, name));
    ensure!(
        !adds || arguments.image.is_some() || !arguments.set_image.is_empty(),
        "you must specify image when creating new container"
    );
    let container = (!adds || arguments.image.is_some()).then(|| container_name(pod, arguments));
    let copied = copy::copy_pod(pod, copy, container.as_deref(), arguments)?;
    session.create(pods::target(session, copy), &copied, false).await?;
    if arguments.replace {
        session.delete(pods::target(session, print::name(pod)), &json!({})).await.context("delete the original pod")?;
    }
    Ok((copy.to_owned(), container))
}

async fn on_node(session: &Session, node: &str, arguments: &DebugArguments) -> Result<(String, Option<String>)> {
    ensure!(arguments.copy_to.is_none(), "--copy-to can only be used with pods");
    let name = format!("node-debugger-{node}-{}", suffix(random_u64()));
    let container = arguments.container.as_deref().unwrap_or("debugger");
    if !arguments.quiet {
        print::note(&format!("Creating debugging pod {name} with container {container} on node {node}."));
    }
    let pod = node::pod(&name, node, container, arguments)?;
    session.create(pods::target(session, &name), &pod, false).await?;
    Ok((name, Some(container.to_owned())))
}

fn container_name(pod: &Value, arguments: &DebugArguments) -> String {
    if let Some(name) = &arguments.container {
        return name.clone();
    }
    let mut names = std::iter::repeat_with(|| format!("debugger-{}", suffix(random_u64())));
    let name = names.find(|name| !has_container(pod, name)).unwrap_or_default();
    if !arguments.quiet {
        print::note(&format!("Defaulting debug container name to {name}."));
    }
    name
}

/// Returns a random number: the standard library's hashers are randomly seeded.
fn random_u64() -> u64 {
    RandomState::new().build_hasher().finish()
}

/// Returns five characters from an alphabet without vowels, so that they cannot form words.
fn suffix(number: u64) -> String {
    const LETTERS: &[u8; 27] = b"bcdfghjklmnpqrstvwxz2456789";
    let letters = (0..5).scan(number, |rest, _| {
        let index = usize::try_from(*rest % 27).unwrap_or_default();
        *rest /= 27;
        Some(char::from(LETTERS[index]))
    });
    letters.collect()
}

fn has_container(pod: &Value, name: &str) -> bool {
    pods::every_container(pod).any(|known| known["name"] == name)
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;
    use crate::args::{Arguments, Command, PodCommand};

    /// Parses `xebec debug` with these arguments.
    pub(super) fn parsed(words: &str) -> DebugArguments {
        let line = format!("xebec debug {words}");
        match Arguments::try_parse_from(line.split(' ')).expect(words).command {
            Command::Pod(PodCommand::Debug(arguments)) => arguments,
            _ => panic!("{line} should parse as debug"),
        }
    }

    #[test]
    fn invalid_flag_combinations_are_rejected() {
        for good in
            ["a --image=b", "a -it --image=b --target=c", "a --copy-to=b --set-image=*=c", "a -c app --copy-to=b -- sh"]
        {
            assert!(check(&parsed(good)).is_ok(), "{good}");
        }
        for bad in [
            "a",
            "a --image=b -t",
            "a --image=b --replace",
            "a --copy-to=b",
            "a --copy-to=b -- sh",
            "a --copy-to=b --image=c --target=d",
        ] {
            assert!(check(&parsed(bad)).is_err(), "{bad}");
        }
    }

    #[test]
    fn suffix_encodes_a_number_in_five_characters() {
        assert_eq!([suffix(0), suffix(27), suffix(u64::MAX)].map(|name| name.len()), [5; 3]);
        assert_eq!(suffix(1), "cbbbb");
    }
}
