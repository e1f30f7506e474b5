//! Reads text files in the encodings that editors and shells produce.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use xebec_model::encoding::text;

/// Size limit, larger than any reasonable text file; files are read into memory.
pub const MAX_TEXT_SIZE: u64 = 64 * 1024 * 1024;

/// Reads a file as text, without its byte order mark.
pub fn read(path: &Path) -> io::Result<String> {
    read_from(File::open(path)?)
}

/// Like `read`, from any reader.
pub fn read_from(source: impl Read) -> io::Result<String> {
    let mut bytes = Vec::new();
    source.take(MAX_TEXT_SIZE + 1).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > MAX_TEXT_SIZE {
        return Err(io::Error::new(io::ErrorKind::FileTooLarge, "the input is larger than 64 MiB"));
    }
    decode(bytes)
}

/// Reads a certificate or key, which some tools write as UTF-16. Content that is not text is returned unchanged.
pub fn read_pem(path: &Path) -> io::Result<Vec<u8>> {
    let bytes = std::fs::read(path)?;
    Ok(decode(bytes.clone()).map_or(bytes, String::into_bytes))
}

fn decode(bytes: Vec<u8>) -> io::Result<String> {
    text::decode(bytes).map_err(|unknown| io::Error::new(io::ErrorKind::InvalidData, unknown))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bom_is_stripped_and_unknown_encoding_is_rejected_with_a_hint() {
        assert_eq!(read_from(&b"\xff\xfea\0"[..]).expect("UTF-16"), "a");
        let error = read_from(&b"Gr\xfc\xdfe"[..]).expect_err("Windows-1252").to_string();
        assert!(error.ends_with("save it as UTF-8"), "{error}");
    }
}
