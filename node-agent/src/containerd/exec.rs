//! Runs commands in containers (exec).
//!
//! One task drives each command: it copies bytes between the session's queues and the command's FIFOs, and reports the
//! exit code after the last byte. If the caller drops the session, the command is killed.

use std::path::{Path, PathBuf};

use bytes::Bytes;
use containerd_client::services::v1::{DeleteProcessRequest, ExecProcessRequest, GetContainerRequest, StartRequest};
use serde_json::{Value, json};
use tokio::io::AsyncWriteExt;
use tokio::net::unix::pipe;
use tokio::sync::mpsc;
use xebec_proto::task;

use super::apparmor::DEFAULT_PROFILE;
use super::client::{CALL_TIMEOUT, Containerd, call, ignore_not_found, namespaced};
use super::fifo::{Fifo, make_fifo, open_sender};
use super::options::oci;
use super::runtime::{ExecInput, ExecOutput, ExecSession, ExecSpec, RuntimeError, TaskExit};

/// Number of chunks queued in each direction.
const QUEUE_LEN: usize = 16;
const SIGKILL: u32 = 9;

impl Containerd {
    pub(super) async fn start_exec(&self, id: &str, spec: &ExecSpec) -> Result<ExecSession, RuntimeError> {
        let exec_id = format!("exec-{}", uuid::Uuid::new_v4().simple());
        let pipes = Pipes::make(&self.settings.exec_dir.join(&exec_id), spec)?;
        let process = self.exec_process(id, spec).await?;
        let request = pipes.request(id, &exec_id, spec, &process);
        let started = async {
            call("exec in", id, CALL_TIMEOUT, self.tasks().exec(namespaced(request))).await?;
            let start = StartRequest { container_id: id.to_owned(), exec_id: exec_id.clone() };
            call("exec in", id, CALL_TIMEOUT, self.tasks().start(namespaced(start))).await
        };
        if let Err(error) = started.await {
            self.delete_exec(id, &exec_id).await;
            return Err(error);
        }
        let (input, inputs) = mpsc::channel(QUEUE_LEN);
        let (outputs, output) = mpsc::channel(QUEUE_LEN);
        let driver = ExecDriver { client: self.clone(), id: id.to_owned(), exec_id, pipes, outputs };
        task::spawn(driver.run(inputs));
        Ok(ExecSession { input, output })
    }

    /// Returns the container's process spec with the arguments replaced.
    async fn exec_process(&self, id: &str, spec: &ExecSpec) -> Result<Value, RuntimeError> {
        let request = namespaced(GetContainerRequest { id: id.to_owned() });
        let response = call("find container", id, CALL_TIMEOUT, self.containers().get(request)).await?;
        let any = response.container.and_then(|container| container.spec).unwrap_or_default();
        let mut oci: Value = serde_json::from_slice(&any.value).unwrap_or_default();
        let mut process = oci["process"].take();
        process["args"] = json!(spec.command);
        process["terminal"] = json!(spec.tty);
        // The exec would fail if the default profile were no longer loaded.
        if process["apparmorProfile"] == DEFAULT_PROFILE {
            self.apparmor.has_default().await.map_err(RuntimeError::Invalid)?;
        }
        if spec.tty
            && let Some(env) = process["env"].as_array_mut()
        {
            env.push(json!("TERM=xterm"));
        }
        Ok(process)
    }

    async fn delete_exec(&self, id: &str, exec_id: &str) {
        let request = DeleteProcessRequest { container_id: id.to_owned(), exec_id: exec_id.to_owned() };
        let deleted =
            call("delete exec process in", id, CALL_TIMEOUT, self.tasks().delete_process(namespaced(request))).await;
        if let Err(error) = ignore_not_found(deleted.map(|_| ())) {
            tracing::debug!(%error, "failed to delete an exec process");
        }
    }
}

struct Pipes {
    directory: PathBuf,
    stdin: Option<pipe::Sender>,
    stdout: Fifo,
    stderr: Fifo,
}

impl Pipes {
    fn make(directory: &Path, spec: &ExecSpec) -> Result<Pipes, RuntimeError> {
        std::fs::create_dir_all(directory).map_err(|source| RuntimeError::Io {
            operation: "create",
            path: directory.to_owned(),
            source,
        })?;
        for name in ["in", "out", "err"] {
            make_fifo(&directory.join(name))?;
        }
        let stdin = if spec.stdin { Some(open_sender(&directory.join("in"))?) } else { None };
        let (stdout, stderr) = (Fifo::open(&directory.join("out"))?, Fifo::open(&directory.join("err"))?);
        Ok(Pipes { directory: directory.to_owned(), stdin, stdout, stderr })
    }

    fn request(&self, id: &str, exec_id: &str, spec: &ExecSpec, process: &Value) -> ExecProcessRequest {
        let path = |name: &str, used: bool| {
            if used { self.directory.join(name).display().to_string() } else { String::new() }
        };
        ExecProcessRequest {
            container_id: id.to_owned(),
            exec_id: exec_id.to_owned(),
            stdin: path("in", spec.stdin),
            stdout: path("out", true),
            stderr: path("err", !spec.tty),
            terminal: spec.tty,
            spec: Some(oci("Process", process)),
        }
    }
}

impl Drop for Pipes {
    fn drop(&mut self) {
        if let Err(error) = std::fs::remove_dir_all(&self.directory) {
            tracing::debug!(%error, "failed to remove the FIFOs of an exec process");
        }
    }
}

struct ExecDriver {
    client: Containerd,
    id: String,
    exec_id: String,
    pipes: Pipes,
    outputs: mpsc::Sender<ExecOutput>,
}

impl ExecDriver {
    async fn run(mut self, inputs: mpsc::Receiver<ExecInput>) {
        let (client, id, exec_id) = (self.client.clone(), self.id.clone(), self.exec_id.clone());
        let end = client.wait_task(&id, &exec_id);
        tokio::pin!(end);
        let forwarder = InputForwarder {
            client: client.clone(),
            id: id.clone(),
            exec_id: exec_id.clone(),
            stdin: self.pipes.stdin.take(),
        };
        let forwarding = task::spawn(forwarder.run(inputs));
        let end = self.pump_until(&mut end).await;
        forwarding.abort();
        if let Err(error) = self.drain().await {
            tracing::debug!(%error, "failed to read the remaining output of an exec process");
        }
        let last = match end {
            Err(error) if error.is_transient() => ExecOutput::Lost,
            end => ExecOutput::Exited(end.map_or(255, |end| end.code)),
        };
        // The receiver may be gone, in which case the exit code is not needed.
        self.outputs.send(last).await.ok();
        client.delete_exec(&id, &exec_id).await;
    }

    async fn pump_until(
        &mut self,
        end: &mut (impl Future<Output = Result<TaskExit, RuntimeError>> + Unpin),
    ) -> Result<TaskExit, RuntimeError> {
        loop {
            let output = tokio::select! {
                end = &mut *end => return end,
                () = self.outputs.closed() => {
                    self.kill().await;
                    return (&mut *end).await;
                }
                read = self.pipes.stdout.read() => read.map(|bytes| ExecOutput::Stdout(Bytes::copy_from_slice(bytes))),
                read = self.pipes.stderr.read() => read.map(|bytes| ExecOutput::Stderr(Bytes::copy_from_slice(bytes))),
            };
            let Ok(output) = output else { return (&mut *end).await };
            if self.outputs.send(output).await.is_err() {
                self.kill().await;
                return (&mut *end).await;
            }
        }
    }

    /// Forwards the remaining output; returns early if the receiver is gone.
    async fn drain(&mut self) -> std::io::Result<()> {
        while let Some(bytes) = self.pipes.stdout.read_remaining().await? {
            let output = ExecOutput::Stdout(Bytes::copy_from_slice(bytes));
            if self.outputs.send(output).await.is_err() {
                return Ok(());
            }
        }
        while let Some(bytes) = self.pipes.stderr.read_remaining().await? {
            let output = ExecOutput::Stderr(Bytes::copy_from_slice(bytes));
            if self.outputs.send(output).await.is_err() {
                return Ok(());
            }
        }
        Ok(())
    }

    async fn kill(&self) {
        if let Err(error) = ignore_not_found(self.client.kill_process(&self.id, &self.exec_id, SIGKILL).await) {
            tracing::debug!(%error, "failed to kill an abandoned exec process");
        }
    }
}

/// Forwards the session's input to the command.
struct InputForwarder {
    client: Containerd,
    id: String,
    exec_id: String,
    stdin: Option<pipe::Sender>,
}

impl InputForwarder {
    async fn run(mut self, mut inputs: mpsc::Receiver<ExecInput>) {
        while let Some(input) = inputs.recv().await {
            let done = match input {
                ExecInput::Stdin(bytes) => self.write(&bytes).await,
                ExecInput::StdinClosed => self.close().await,
                ExecInput::Resize { width, height } => self.resize(width, height).await,
            };
            if let Err(error) = done {
                tracing::debug!(%error, "failed to deliver input to an exec process");
            }
        }
    }

    async fn write(&mut self, bytes: &[u8]) -> Result<(), RuntimeError> {
        let Some(stdin) = &mut self.stdin else { return Ok(()) };
        let path = || PathBuf::from(&self.exec_id);
        stdin.write_all(bytes).await.map_err(|source| RuntimeError::Io { operation: "write to", path: path(), source })
    }

    /// The shim also holds the pipe open, so both write ends must be closed.
    async fn close(&mut self) -> Result<(), RuntimeError> {
        if self.stdin.take().is_none() {
            return Ok(());
        }
        self.client.close_stdin(&self.id, &self.exec_id).await
    }

    async fn resize(&mut self, width: u32, height: u32) -> Result<(), RuntimeError> {
        self.client.resize_terminal(&self.id, &self.exec_id, (width, height)).await
    }
}
