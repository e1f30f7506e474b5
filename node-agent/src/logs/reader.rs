//! Reads a container log, with the options of `kubectl logs`: tail, since, byte limit and follow.

use std::collections::VecDeque;
use std::fs::File;
use std::io::{self, BufRead, BufReader};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use jiff::Timestamp;
use tokio::sync::watch;
use xebec_node_plan::container::logline::{Stream, parse};

use super::file::{log_files, open};
use super::store::LogProgress;

/// Approximate number of bytes returned per read.
const BATCH_SIZE: usize = 64 * 1024;

/// Selects which part of a log to read.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LogOptions {
    /// Keep reading as the log grows.
    pub follow: bool,
    /// Prefix each line with its timestamp.
    pub timestamps: bool,
    /// Return at most this many of the existing lines, from the end.
    pub tail: Option<u64>,
    /// Skip lines older than this.
    pub since: Option<Timestamp>,
    /// Return at most this many bytes.
    pub limit: Option<u64>,
}

/// Reads one log.
pub struct LogReader {
    path: PathBuf,
    options: LogOptions,
    pending_files: VecDeque<PathBuf>,
    current: Option<BufReader<File>>,
    remaining_bytes: u64,
    partial: Vec<u8>,
    /// Number of lines still to skip before the tail starts.
    skip: u64,
}

/// The output of one read.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LogBatch {
    /// Output in order, by stream.
    pub chunks: Vec<(Stream, Vec<u8>)>,
}

impl LogReader {
    /// Opens the log at `path`. Blocking.
    pub fn open(path: &Path, options: LogOptions) -> io::Result<LogReader> {
        let files = log_files(path);
        let skip = match options.tail {
            None => 0,
            Some(tail) => count_lines(&files, options.since)?.saturating_sub(tail),
        };
        Ok(LogReader {
            path: path.to_owned(),
            remaining_bytes: options.limit.unwrap_or(u64::MAX),
            options,
            pending_files: files.into(),
            current: None,
            partial: Vec::new(),
            skip,
        })
    }

    /// Whether the byte limit has been reached.
    pub fn is_limit_reached(&self) -> bool {
        self.remaining_bytes == 0
    }

    /// Returns the output that is available now; empty at the end of the log. Blocking.
    pub fn read(&mut self) -> io::Result<LogBatch> {
        let (mut batch, mut size) = (LogBatch::default(), 0);
        while size < BATCH_SIZE && self.remaining_bytes > 0 {
            let Some(line) = self.next_line()? else { break };
            if let Some((stream, output)) = self.output(&line) {
                size += output.len();
                match batch.chunks.last_mut() {
                    Some((last, bytes)) if *last == stream => bytes.extend(output),
                    _ => batch.chunks.push((stream, output)),
                }
            }
        }
        Ok(batch)
    }

    /// Waits until the log may have grown since the last call. Returns false if there will be no more output.
    pub async fn wait_for_more(&self, progress: &mut watch::Receiver<LogProgress>) -> bool {
        if !self.options.follow || self.is_limit_reached() || progress.borrow().ended {
            return false;
        }
        progress.changed().await.is_ok()
    }

    fn next_line(&mut self) -> io::Result<Option<Vec<u8>>> {
        loop {
            if self.current.is_none() && self.pending_files.is_empty() {
                self.rotated()?;
            }
            if self.current.is_none() && !self.open_next()? {
                return Ok(None);
            }
            let Some(reader) = &mut self.current else { return Ok(None) };
            reader.read_until(b'\n', &mut self.partial)?;
            if self.partial.pop_if(|last| *last == b'\n').is_some() {
                return Ok(Some(std::mem::take(&mut self.partial)));
            }
            if self.pending_files.is_empty() && !self.rotated()? {
                return Ok(None);
            }
            self.current = None;
        }
    }

    fn open_next(&mut self) -> io::Result<bool> {
        let next = self.pending_files.pop_front().map(|path| open(&path)).transpose()?;
        self.current = next.map(BufReader::new);
        Ok(self.current.is_some())
    }

    /// Called at the end of the newest known file. Returns whether it has been rotated since, so that a newer file must
    /// be read.
    fn rotated(&mut self) -> io::Result<bool> {
        // There is no current file if the log had been deleted when it was opened.
        let current = self.current.as_ref().map(|reader| reader.get_ref().metadata()).transpose()?;
        let current_inode = current.map(|current| current.ino());
        match std::fs::metadata(&self.path) {
            Ok(newest) if Some(newest.ino()) != current_inode => {
                self.pending_files.push_back(self.path.clone());
                Ok(true)
            }
            _ => Ok(false),
        }
    }

    fn output(&mut self, line: &[u8]) -> Option<(Stream, Vec<u8>)> {
        let record = parse(line)?;
        if !matches_since(self.options.since, record.timestamp()) {
            return None;
        }
        if self.skip > 0 {
            self.skip -= u64::from(record.whole);
            return None;
        }
        let mut output = Vec::with_capacity(line.len() + 1);
        if self.options.timestamps {
            output.extend_from_slice(record.time.as_bytes());
            output.push(b' ');
        }
        output.extend_from_slice(record.content);
        if record.whole {
            output.push(b'\n');
        }
        output.truncate(usize::try_from(self.remaining_bytes).unwrap_or(usize::MAX));
        self.remaining_bytes -= output.len() as u64;
        Some((record.stream, output))
    }
}

fn matches_since(since: Option<Timestamp>, time: Option<Timestamp>) -> bool {
    since.is_none_or(|since| time.is_none_or(|time| time >= since))
}

/// Counts the lines that match `since`, including an unterminated last line.
fn count_lines(files: &[PathBuf], since: Option<Timestamp>) -> io::Result<u64> {
    let (mut lines, mut line, mut unfinished) = (0, Vec::new(), false);
    for path in files {
        let mut reader = BufReader::new(open(path)?);
        while reader.read_until(b'\n', &mut line)? > 0 {
            line.pop_if(|last| *last == b'\n');
            if let Some(record) = parse(&line).filter(|record| matches_since(since, record.timestamp())) {
                lines += u64::from(record.whole);
                unfinished = !record.whole;
            }
            line.clear();
        }
    }
    Ok(lines + u64::from(unfinished))
}

#[cfg(test)]
mod tests {
    use xebec_node_plan::container::logline::write;

    use super::super::file::{LogFile, Rotation};
    use super::*;

    fn small(max_size: u64) -> Rotation {
        Rotation { largest: max_size, ..Rotation::default() }
    }

    fn record(second: i64, text: &str) -> Vec<u8> {
        let mut out = Vec::new();
        write(&mut out, Timestamp::from_second(second).unwrap(), Stream::Stdout, true, text.as_bytes());
        out
    }

    fn read(path: &Path, options: LogOptions) -> String {
        let batch = LogReader::open(path, options).unwrap().read().unwrap();
        batch.chunks.into_iter().map(|(_, bytes)| String::from_utf8(bytes).unwrap()).collect()
    }

    #[test]
    fn tail_since_and_limit_choose_lines_across_rotated_files() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("0.log");
        let mut file = LogFile::open(&path, small(100)).unwrap();
        for second in 1..=6 {
            file.write(&record(second, &format!("line {second}"))).unwrap();
        }
        assert!(log_files(&path).len() > 1, "the log was rotated");
        let options = LogOptions::default;
        assert_eq!(read(&path, LogOptions { tail: Some(2), ..options() }), "line 5\nline 6\n");
        assert_eq!(read(&path, LogOptions { tail: Some(0), ..options() }), "");
        let since = Some(Timestamp::from_second(5).unwrap());
        assert_eq!(read(&path, LogOptions { since, ..options() }), "line 5\nline 6\n");
        assert_eq!(read(&path, LogOptions { limit: Some(10), tail: Some(2), ..options() }), "line 5\nlin");
        let stamped = read(&path, LogOptions { timestamps: true, tail: Some(1), ..options() });
        assert_eq!(stamped, "1970-01-01T00:00:06.000000000Z line 6\n");
    }

    #[tokio::test]
    async fn line_written_between_read_and_wait_is_not_missed() {
        let directory = tempfile::tempdir().unwrap();
        let follow = LogOptions { follow: true, ..LogOptions::default() };
        let reader = LogReader::open(&directory.path().join("0.log"), follow).unwrap();
        let (writer, mut progress) = watch::channel(LogProgress::default());
        writer.send_modify(|progress| progress.written += 1);
        let wait = std::time::Duration::from_millis(10);
        assert_eq!(tokio::time::timeout(wait, reader.wait_for_more(&mut progress)).await, Ok(true));
        assert!(
            tokio::time::timeout(wait, reader.wait_for_more(&mut progress)).await.is_err(),
            "nothing has been written since"
        );
    }

    #[test]
    fn unterminated_last_line_counts_as_a_line() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("0.log");
        let mut last = Vec::new();
        write(&mut last, Timestamp::from_second(2).unwrap(), Stream::Stdout, false, b"two");
        let mut file = LogFile::open(&path, Rotation::default()).unwrap();
        file.write(&record(1, "one")).and_then(|()| file.write(&last)).unwrap();
        assert_eq!(read(&path, LogOptions { tail: Some(1), ..LogOptions::default() }), "two");
        assert_eq!(
            read(&path, LogOptions::default()),
            "one
two"
        );
    }

    #[test]
    fn symlink_in_place_of_a_log_is_rejected() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("0.log");
        std::os::unix::fs::symlink("/etc/passwd", &path).unwrap();
        let mut reader = LogReader::open(&path, LogOptions::default()).unwrap();
        assert!(reader.read().is_err());
        assert!(LogReader::open(&path, LogOptions { tail: Some(1), ..LogOptions::default() }).is_err());
        assert!(LogFile::open(&path, Rotation::default()).is_err());
    }

    #[test]
    fn reader_continues_after_rotation() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("0.log");
        let mut file = LogFile::open(&path, small(60)).unwrap();
        file.write(&record(1, "one")).unwrap();
        let mut reader = LogReader::open(&path, LogOptions { follow: true, ..LogOptions::default() }).unwrap();
        let text = |batch: LogBatch| -> String {
            batch.chunks.into_iter().map(|(_, bytes)| String::from_utf8(bytes).unwrap()).collect()
        };
        assert_eq!(text(reader.read().unwrap()), "one\n");
        file.write(&record(2, "two")).unwrap();
        assert_eq!(text(reader.read().unwrap()), "two\n");
        assert_eq!(text(reader.read().unwrap()), "");
    }
}
