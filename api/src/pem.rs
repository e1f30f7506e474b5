//! Certificates and keys as text.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;

/// The bytes that make a line of 64 characters.
const LINE: usize = 48;

/// One block of PEM.
pub fn block(label: &str, der: &[u8]) -> String {
    let lines: String = der.chunks(LINE).map(|line| STANDARD.encode(line) + "\n").collect();
    format!("-----BEGIN {label}-----\n{lines}-----END {label}-----\n")
}

/// That of a certificate.
pub fn certificate(der: &[u8]) -> String {
    block("CERTIFICATE", der)
}
