//! One task per container, which copies its output from its FIFOs into its log.
//!
//! Pods take turns, one chunk each, and lines are timestamped and written off the async threads. A container that logs
//! faster than its turns allow blocks on its own pipe. A chunk is only read once it is the pod's turn, so stopping the
//! task loses at most an unfinished line.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};

use jiff::Timestamp;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use xebec_node_host::shares::FairScheduler;
use xebec_node_plan::container::logline::{LineSplitter, Stream, write};
use xebec_proto::task;

use super::copy_job::CopyJob;
use super::file::{LogFile, Rotation};
use super::store::{LogKey, LogSource, LogStore};
use crate::containerd::{Fifo, RuntimeError, make_fifo};

/// Limit on the bytes read from a FIFO after its container has exited; more than a pipe holds. A process that outlives
/// the container could write forever.
const MAX_DRAIN_BYTES: usize = 4 << 20;

/// Copies the output of one container instance. Dropping it stops the task at once; the next agent continues reading.
pub struct Pump {
    ended: oneshot::Sender<()>,
    task: JoinHandle<()>,
    job_file: PathBuf,
}

impl Pump {
    /// Creates and opens the FIFOs, and starts copying.
    pub fn spawn(
        logs: &LogStore,
        rotation: Rotation,
        key: LogKey,
        stdout: &Path,
        stderr: &Path,
    ) -> Result<Pump, RuntimeError> {
        make_fifo(stdout)?;
        make_fifo(stderr)?;
        let job = CopyJob::new(key, rotation, stdout, stderr);
        job.save();
        Pump::resume(logs, job)
    }

    /// Starts copying from FIFOs that exist.
    pub(super) fn resume(logs: &LogStore, job: CopyJob) -> Result<Pump, RuntimeError> {
        let key = job.key();
        let (stdout, stderr) = (Fifo::open(&job.stdout)?, Fifo::open(&job.stderr)?);
        stdout.enlarge();
        stderr.enlarge();
        let path = logs.path(&key);
        let file = LogFile::open(&path, job.rotation());
        let file = file.map_err(|source| RuntimeError::Io { operation: "open log", path, source })?;
        let source = logs.open_source(&key);
        let (ended, end) = oneshot::channel();
        let (sink, turns) = (LogSink::new(file, source.clone()), logs.writers.clone());
        let work = PumpTask { stdout, stderr, sink, turns, pod: key.pod.clone() };
        let logs = logs.clone();
        let task = task::spawn(async move {
            work.run(end).await;
            logs.close_source(&key, &source);
        });
        Ok(Pump { ended, task, job_file: job.file() })
    }

    /// Leaves the rest of the output to another process, and waits until all that was read is written.
    pub(super) async fn stop(self) {
        drop(self.ended);
        self.task.await.ok();
    }

    /// Writes the remaining output after the container has exited.
    pub async fn finish(self) {
        // The send fails if the task has already finished.
        self.ended.send(()).ok();
        if let Err(error) = self.task.await {
            tracing::warn!(%error, "log copy task failed");
        }
        // Otherwise it is removed with the pod.
        std::fs::remove_file(self.job_file).ok();
    }
}

struct PumpTask {
    stdout: Fifo,
    stderr: Fifo,
    sink: Arc<Mutex<LogSink>>,
    turns: Arc<FairScheduler>,
    pod: String,
}

impl PumpTask {
    async fn run(self, end: oneshot::Receiver<()>) {
        if let Err(error) = self.pump(end).await {
            tracing::warn!(%error, "failed to read container output");
        }
        let sink = self.sink.clone();
        let finish = move || sink.lock().unwrap_or_else(PoisonError::into_inner).finish();
        // Fails only while the agent exits.
        task::spawn_blocking(finish).await.ok();
    }

    async fn pump(&self, mut end: oneshot::Receiver<()>) -> io::Result<()> {
        let mut order = [Stream::Stdout, Stream::Stderr];
        let has_ended = loop {
            let stream = tokio::select! {
                biased;
                ended = &mut end => break ended.is_ok(),
                ready = self.fifo(order[0]).readable() => ready.map(|()| order[0])?,
                ready = self.fifo(order[1]).readable() => ready.map(|()| order[1])?,
            };
            // A stream that is never empty must not starve the other.
            if self.copy_chunk(stream).await? > 0 && stream == order[0] {
                order.reverse();
            }
        };
        if has_ended {
            self.drain(Stream::Stdout).await?;
            self.drain(Stream::Stderr).await?;
        }
        Ok(())
    }

    async fn drain(&self, stream: Stream) -> io::Result<()> {
        let mut copied = 0;
        while copied < MAX_DRAIN_BYTES && self.fifo(stream).has_remaining().await? {
            copied += self.copy_chunk(stream).await?;
        }
        Ok(())
    }

    /// Copies one chunk and returns its size, which may be zero.
    async fn copy_chunk(&self, stream: Stream) -> io::Result<usize> {
        let write_slot = self.turns.wait(&self.pod).await;
        let Some(bytes) = self.fifo(stream).try_read()? else { return Ok(0) };
        let (sink, count) = (self.sink.clone(), bytes.len());
        write_slot.run(move || sink.lock().unwrap_or_else(PoisonError::into_inner).append(stream, &bytes)).await?;
        Ok(count)
    }

    fn fifo(&self, stream: Stream) -> &Fifo {
        match stream {
            Stream::Stdout => &self.stdout,
            Stream::Stderr => &self.stderr,
        }
    }
}

struct LogSink {
    file: LogFile,
    source: LogSource,
    stdout: LineSplitter,
    stderr: LineSplitter,
    lost: u64,
}

impl LogSink {
    fn new(file: LogFile, source: LogSource) -> Arc<Mutex<LogSink>> {
        Arc::new(Mutex::new(LogSink {
            file,
            source,
            stdout: LineSplitter::default(),
            stderr: LineSplitter::default(),
            lost: 0,
        }))
    }

    fn append(&mut self, stream: Stream, bytes: &[u8]) {
        self.source.publish(stream, bytes);
        let (now, mut records) = (Timestamp::now(), Vec::with_capacity(bytes.len() + 64));
        self.lines(stream).push(bytes, |is_complete, content| write(&mut records, now, stream, is_complete, content));
        self.write(&records);
    }

    fn finish(&mut self) {
        let (now, mut records) = (Timestamp::now(), Vec::new());
        for stream in [Stream::Stdout, Stream::Stderr] {
            self.lines(stream).finish(|is_complete, content| write(&mut records, now, stream, is_complete, content));
        }
        self.write(&records);
    }

    fn lines(&mut self, stream: Stream) -> &mut LineSplitter {
        match stream {
            Stream::Stdout => &mut self.stdout,
            Stream::Stderr => &mut self.stderr,
        }
    }

    /// Writes records. If the disk is full, log lines are dropped rather than blocking the container.
    fn write(&mut self, records: &[u8]) {
        if records.is_empty() {
            return;
        }
        match self.file.write(records) {
            Ok(()) => self.source.progress.send_modify(|progress| progress.written += records.len() as u64),
            Err(error) => {
                self.lost += 1;
                if self.lost.is_power_of_two() {
                    tracing::warn!(%error, lost = self.lost, "failed to write container log; output is being dropped");
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::process::Stdio;
    use std::time::Duration;

    use super::*;
    use crate::logs::{LogStore, Rotation};

    /// Pumps the FIFOs `<pod>.out` and `<pod>.err` of `directory`.
    fn start(logs: &LogStore, directory: &Path, pod: &str) -> (Pump, LogKey) {
        let key = LogKey { pod: pod.to_owned(), container: "c".to_owned(), attempt: 0 };
        let [stdout, stderr] = ["out", "err"].map(|stream| {
            let path = directory.join(pod).with_extension(stream);
            make_fifo(&path).and_then(|()| Fifo::open(&path)).unwrap()
        });
        let sink = LogSink::new(LogFile::open(&logs.path(&key), Rotation::default()).unwrap(), logs.open_source(&key));
        let work = PumpTask { stdout, stderr, sink, turns: logs.writers.clone(), pod: pod.to_owned() };
        let (ended, end) = oneshot::channel();
        (Pump { ended, task: tokio::spawn(work.run(end)), job_file: PathBuf::new() }, key)
    }

    async fn until_stderr(output: &mut tokio::sync::broadcast::Receiver<crate::logs::Chunk>) {
        while !matches!(output.recv().await, Ok((Stream::Stderr, _))) {}
    }

    /// This test's runtime has one thread, like the agent's on the smallest machine.
    #[tokio::test]
    async fn flooding_container_starves_neither_other_pods_nor_its_own_stderr() {
        let directory = tempfile::tempdir().unwrap();
        let (logs, path) = (LogStore::new(directory.path().join("logs"), None), directory.path());
        let ((_noisy, noisy_key), (quiet, quiet_key)) = (start(&logs, path, "noisy"), start(&logs, path, "quiet"));
        let mut output = logs.attach(&noisy_key).unwrap();
        let pipe = std::fs::File::options().write(true).open(path.join("noisy.out")).unwrap();
        let _yes = tokio::process::Command::new("yes").stdout(Stdio::from(pipe)).kill_on_drop(true).spawn().unwrap();
        let others_get_through = async {
            output.recv().await.ok();
            std::fs::write(path.join("noisy.err"), "help\n").unwrap();
            until_stderr(&mut output).await;
            std::fs::write(path.join("quiet.out"), "hello\n").unwrap();
            quiet.finish().await;
        };
        tokio::time::timeout(Duration::from_secs(60), others_get_through).await.unwrap();
        assert!(std::fs::read_to_string(logs.path(&quiet_key)).unwrap().ends_with(" stdout F hello\n"));
    }
}
