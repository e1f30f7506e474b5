//! One task a container: from its FIFOs into its log.
//!
//! Pods take turns, one chunk each, and lines are stamped and written off the async threads. A container that logs faster than its turns
//! come blocks on its own pipe. A chunk is read only when its turn has come, so a task that is stopped loses nothing but an unfinished line.

use std::io;
use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};

use jiff::Timestamp;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use xebec_node_plan::logline::{Lines, Stream, write};

use super::file::LogFile;
use super::store::{LogKey, Source};
use crate::containerd::{Fifo, RuntimeError, make_fifo};
use crate::node::Node;
use crate::shares::Turns;

/// Bytes read from a FIFO after its container has ended: more than pipes hold. A process that outlives the container may write for ever.
const LONGEST_REST: usize = 4 << 20;

/// Pumps the output of one container instance. Dropping it ends the task at once: the next agent reads on.
pub struct Pump {
    ended: oneshot::Sender<()>,
    task: JoinHandle<()>,
}

impl Pump {
    /// Makes and opens the FIFOs, and starts to pump.
    pub fn start(node: &Arc<Node>, key: LogKey, stdout: &Path, stderr: &Path) -> Result<Pump, RuntimeError> {
        make_fifo(stdout)?;
        make_fifo(stderr)?;
        let (stdout, stderr) = (Fifo::open(stdout)?, Fifo::open(stderr)?);
        let path = node.logs.path(&key);
        let file = LogFile::open(&path, node.config.log_rotation);
        let file = file.map_err(|source| RuntimeError::Io { operation: "open log", path, source })?;
        let source = node.logs.open_source(&key);
        let (ended, end) = oneshot::channel();
        let (sink, turns) = (Sink::new(file, source.clone()), node.logs.writers.clone());
        let work = Work { stdout, stderr, sink, turns, pod: key.pod.clone() };
        let node = node.clone();
        let task = tokio::spawn(async move {
            work.run(end).await;
            node.logs.close_source(&key, &source);
        });
        Ok(Pump { ended, task })
    }

    /// The container has ended: writes what is left.
    pub async fn finish(self) {
        // A task that has ended already does not listen.
        self.ended.send(()).ok();
        if let Err(error) = self.task.await {
            tracing::warn!(%error, "a log's task ended badly");
        }
    }
}

struct Work {
    stdout: Fifo,
    stderr: Fifo,
    sink: Arc<Mutex<Sink>>,
    turns: Arc<Turns>,
    pod: String,
}

impl Work {
    async fn run(self, end: oneshot::Receiver<()>) {
        if let Err(error) = self.pump(end).await {
            tracing::warn!(%error, "a container's output cannot be read");
        }
        let sink = self.sink.clone();
        let finish = move || sink.lock().unwrap_or_else(PoisonError::into_inner).finish();
        // Fails only while the agent exits.
        tokio::task::spawn_blocking(finish).await.ok();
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
            self.copy_rest(Stream::Stdout).await?;
            self.copy_rest(Stream::Stderr).await?;
        }
        Ok(())
    }

    async fn copy_rest(&self, stream: Stream) -> io::Result<()> {
        let mut copied = 0;
        while copied < LONGEST_REST && self.fifo(stream).has_rest().await? {
            copied += self.copy_chunk(stream).await?;
        }
        Ok(())
    }

    /// Returns the number of bytes, which may be zero.
    async fn copy_chunk(&self, stream: Stream) -> io::Result<usize> {
        let turn = self.turns.wait(&self.pod).await;
        let Some(bytes) = self.fifo(stream).try_read()? else { return Ok(0) };
        let (sink, count) = (self.sink.clone(), bytes.len());
        turn.run(move || sink.lock().unwrap_or_else(PoisonError::into_inner).take(stream, &bytes)).await?;
        Ok(count)
    }

    fn fifo(&self, stream: Stream) -> &Fifo {
        match stream {
            Stream::Stdout => &self.stdout,
            Stream::Stderr => &self.stderr,
        }
    }
}

struct Sink {
    file: LogFile,
    source: Source,
    stdout: Lines,
    stderr: Lines,
    lost: u64,
}

impl Sink {
    fn new(file: LogFile, source: Source) -> Arc<Mutex<Sink>> {
        Arc::new(Mutex::new(Sink { file, source, stdout: Lines::default(), stderr: Lines::default(), lost: 0 }))
    }

    fn take(&mut self, stream: Stream, bytes: &[u8]) {
        self.source.show(stream, bytes);
        let (now, mut records) = (Timestamp::now(), Vec::with_capacity(bytes.len() + 64));
        self.lines(stream).push(bytes, |whole, content| write(&mut records, now, stream, whole, content));
        self.write(&records);
    }

    fn finish(&mut self) {
        let (now, mut records) = (Timestamp::now(), Vec::new());
        for stream in [Stream::Stdout, Stream::Stderr] {
            self.lines(stream).finish(|whole, content| write(&mut records, now, stream, whole, content));
        }
        self.write(&records);
    }

    fn lines(&mut self, stream: Stream) -> &mut Lines {
        match stream {
            Stream::Stdout => &mut self.stdout,
            Stream::Stderr => &mut self.stderr,
        }
    }

    /// A full disk loses log lines rather than blocking the container.
    fn write(&mut self, records: &[u8]) {
        if records.is_empty() {
            return;
        }
        match self.file.write(records) {
            Ok(()) => self.source.feed.send_modify(|feed| feed.written += records.len() as u64),
            Err(error) => {
                self.lost += 1;
                if self.lost.is_power_of_two() {
                    tracing::warn!(%error, lost = self.lost, "container output is lost: its log cannot be written");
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
        let sink = Sink::new(LogFile::open(&logs.path(&key), Rotation::default()).unwrap(), logs.open_source(&key));
        let work = Work { stdout, stderr, sink, turns: logs.writers.clone(), pod: pod.to_owned() };
        let (ended, end) = oneshot::channel();
        (Pump { ended, task: tokio::spawn(work.run(end)) }, key)
    }

    async fn until_stderr(output: &mut tokio::sync::broadcast::Receiver<crate::logs::Chunk>) {
        while !matches!(output.recv().await, Ok((Stream::Stderr, _))) {}
    }

    /// The runtime of this test has one thread, like the agent's on the smallest machine.
    #[tokio::test]
    async fn a_container_that_logs_without_pause_starves_neither_other_pods_nor_its_own_stderr() {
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
