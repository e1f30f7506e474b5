//! Implements `xebec cp`: copies files to and from a container as a tar archive over `exec`. The container must have
//! `tar`.

mod archive;
mod file_spec;

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use file_spec::{FileSpec, PodFile};
use tokio::sync::mpsc;
use tokio::time::sleep;
use xebec_proto::task;
use xebec_proto::v1::ExecOpen;

use super::exec::{CommandEvent, RemoteCommand};
use crate::args::{Connection, CpArguments};
use crate::client::Session;
use crate::commands::pods;
use crate::{error_hints, print};

/// Delay before retrying a copy.
const RETRY_DELAY: Duration = Duration::from_secs(1);
/// Number of chunks buffered between the network and the disk.
const CHUNK_QUEUE_SIZE: usize = 16;

pub(crate) async fn run(connection: &Connection, arguments: CpArguments) -> Result<()> {
    match (FileSpec::parse(&arguments.from), FileSpec::parse(&arguments.to)) {
        (FileSpec::Local(from), FileSpec::Pod(to)) => {
            upload(&Remote::open(connection, &arguments, &to).await?, from, &to).await
        }
        (FileSpec::Pod(from), FileSpec::Local(to)) => {
            download_with_retries(&Remote::open(connection, &arguments, &from).await?, &from, &to, arguments.retries)
                .await
        }
        (FileSpec::Local(_), FileSpec::Local(_)) => bail!("the source or the destination must be in a pod: POD:PATH"),
        (FileSpec::Pod(_), FileSpec::Pod(_)) => bail!("the source or the destination must be a local path"),
    }
}

/// The container in which commands are executed.
struct Remote {
    session: Session,
    pod: String,
    container: String,
    preserves: bool,
}

impl Remote {
    async fn open(connection: &Connection, arguments: &CpArguments, file: &PodFile) -> Result<Remote> {
        let session = Session::open(connection).await?;
        let session = file.namespace.as_deref().map_or(session.clone(), |namespace| session.in_namespace(namespace));
        let pod = pods::resolve(&session, &file.pod, Duration::ZERO).await?.pods.swap_remove(0);
        let container = pods::container(&pod, arguments.container.clone(), false);
        Ok(Remote { session, pod: print::name(&pod).to_owned(), container, preserves: !arguments.no_preserve })
    }

    async fn start(&self, command: &[&str], stdin: bool) -> Result<RemoteCommand> {
        let open = ExecOpen {
            namespace: self.session.namespace().to_owned(),
            pod: self.pod.clone(),
            container: self.container.clone(),
            command: command.iter().map(|word| (*word).to_owned()).collect(),
            stdin,
            tty: false,
        };
        RemoteCommand::start(&self.session, open).await
    }
}

async fn upload(remote: &Remote, from: PathBuf, to: &PodFile) -> Result<()> {
    ensure!(from.exists(), "{} does not exist", from.display());
    let source_name =
        from.file_name().context("the source path must name a file or directory")?.to_string_lossy().into_owned();
    let is_dir = remote.start(&["test", "-d", &to.path], false).await?.wait().await? == 0;
    let (dir, name) = if is_dir { (to.path.as_str(), source_name) } else { file_spec::split(&to.path)? };
    let mut unpack = vec!["tar", "-xmf", "-", "-C", dir];
    if !remote.preserves {
        unpack.extend(["--no-same-permissions", "--no-same-owner"]);
    }
    let mut command = remote.start(&unpack, true).await?;
    let input = command.input.clone();
    let packing = task::spawn_blocking(move || archive::pack(&from, &name, input));
    let code = command.wait().await?;
    ensure!(code == 0, "tar in the container failed with exit code {code}");
    packing.await.context("pack the files")?
}

/// Downloads with up to `retries` retries; a negative value retries forever.
async fn download_with_retries(remote: &Remote, from: &PodFile, to: &Path, mut retries: i32) -> Result<()> {
    loop {
        match download(remote, from, to).await {
            Err(error) if retries != 0 => print::note(&format!("{}; retrying", error_hints::explain(&error))),
            done => return done,
        }
        retries = retries.saturating_sub(1);
        sleep(RETRY_DELAY).await;
    }
}

async fn download(remote: &Remote, from: &PodFile, to: &Path) -> Result<()> {
    let (dir, name) = file_spec::split(&from.path)?;
    let mut command = remote.start(&["tar", "cf", "-", "-C", dir, &name], false).await?;
    let (chunks, receiver) = mpsc::channel(CHUNK_QUEUE_SIZE);
    let to = to.to_owned();
    let unpacking = task::spawn_blocking(move || unpack(receiver, &name, &to));
    let code = loop {
        match command.next().await? {
            // The unpacking task has stopped; its error is reported below.
            CommandEvent::Output(bytes) => match chunks.send(bytes).await {
                Ok(()) => {}
                Err(_) => break 0,
            },
            CommandEvent::Exited(code) => break code,
        }
    };
    drop(chunks);
    let unpacked = unpacking.await.context("unpack the files")?;
    ensure!(code == 0, "tar in the container failed with exit code {code}");
    unpacked
}

/// Unpacks into `to` if it is an existing directory; otherwise the copy is renamed to `to`.
fn unpack(receiver: mpsc::Receiver<Vec<u8>>, name: &str, to: &Path) -> Result<()> {
    if to.is_dir() {
        return archive::unpack(receiver, to);
    }
    let parent = to.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."));
    let dir = tempfile::tempdir_in(parent).with_context(|| format!("write to {}", parent.display()))?;
    archive::unpack(receiver, dir.path())?;
    let unpacked_path = dir.path().join(name);
    ensure!(unpacked_path.exists(), "nothing was copied");
    std::fs::rename(unpacked_path, to).with_context(|| format!("write {}", to.display()))
}
