//! PEM encoding of certificates and keys.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;

/// The number of bytes that encode to one 64-character line.
const BYTES_PER_LINE: usize = 48;

/// Encodes one PEM block.
pub fn block(label: &str, der: &[u8]) -> String {
    let lines: String = der.chunks(BYTES_PER_LINE).map(|line| STANDARD.encode(line) + "\n").collect();
    format!("-----BEGIN {label}-----\n{lines}-----END {label}-----\n")
}

/// Encodes a certificate as PEM.
pub fn certificate(der: &[u8]) -> String {
    block("CERTIFICATE", der)
}
