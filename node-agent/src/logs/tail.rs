//! Reads the last lines of a log, which serve as the termination message of a container that failed without one.
//!
//! A log can be large and this has to be fast, so only its last bytes are read, across rotated files if necessary.

use std::io::{self, Read, Seek, SeekFrom};
use std::path::Path;

use xebec_node_plan::container::logline::{MAX_RECORD_LENGTH, parse};

use super::file::{log_files, open};

/// The same byte and line limits as the kubelet's.
const MAX_BYTES: usize = 2048;
const MAX_LINES: usize = 80;
/// How many trailing bytes of the files are read. The first record in them may be incomplete, and takes at most half;
/// the rest is enough for both long and short lines.
const READ_WINDOW: u64 = 2 * (MAX_RECORD_LENGTH as u64 + 1024);

/// Returns the end of the log at `path`. Blocking.
pub fn tail(path: &Path) -> io::Result<String> {
    let mut records = Vec::new();
    for part in log_files(path).iter().rev() {
        let remaining = READ_WINDOW - records.len() as u64;
        let mut file = open(part)?;
        let size = file.metadata()?.len();
        file.seek(SeekFrom::Start(size.saturating_sub(remaining)))?;
        let mut earlier = Vec::new();
        file.take(remaining).read_to_end(&mut earlier)?;
        earlier.append(&mut records);
        records = earlier;
    }
    Ok(last_lines(&records))
}

fn last_lines(records: &[u8]) -> String {
    let mut text = Vec::new();
    for record in records.split(|byte| *byte == b'\n').filter_map(parse) {
        text.extend_from_slice(record.content);
        if record.whole {
            text.push(b'\n');
        }
    }
    let lines: Vec<&[u8]> = text.split_inclusive(|byte| *byte == b'\n').collect();
    let last = lines[lines.len().saturating_sub(MAX_LINES)..].concat();
    String::from_utf8_lossy(&last[last.len().saturating_sub(MAX_BYTES)..]).into_owned()
}

#[cfg(test)]
mod tests {
    use jiff::Timestamp;
    use xebec_node_plan::container::logline::{LineSplitter, Stream, write};

    use super::super::file::{LogFile, Rotation};
    use super::*;

    fn check(lines: &[String], expect: &str) {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("0.log");
        let mut file = LogFile::open(&path, Rotation { largest: 1000, ..Rotation::default() }).unwrap();
        for line in lines {
            LineSplitter::default().push(format!("{line}\n").as_bytes(), |is_complete, content| {
                let mut record = Vec::new();
                write(&mut record, Timestamp::UNIX_EPOCH, Stream::Stderr, is_complete, content);
                file.write(&record).unwrap();
            });
        }
        assert_eq!(tail(&path).unwrap(), expect);
    }

    #[test]
    fn tail_is_limited_and_spans_rotated_files() {
        check(&[], "");
        check(&["boom".to_owned()], "boom\n");
        let numbered: Vec<String> = (0..200).map(|number| number.to_string()).collect();
        check(&numbered, &(numbered[120..].join("\n") + "\n"));
        let long = ["x".repeat(3 * MAX_RECORD_LENGTH + 7), "y".repeat(1000)];
        check(&long, &format!("{}\n{}\n", "x".repeat(MAX_BYTES - 1002), long[1]));
    }
}
