//! Basic authentication credentials in `htpasswd` format, read from a Secret.

use std::collections::BTreeMap;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use k8s_openapi::ByteString;
use md5::Md5;
use sha1::Sha1;
use sha2::Digest;

/// The supported hash algorithms and their prefixes.
pub(super) const SUPPORTED_HASHES: &str = "MD5 ($apr1$), bcrypt ($2y$, cost at most 15) or SHA-1 ({SHA})";
/// Prefixes of MD5-crypt hashes: Apache's common variant, and that of old systems.
const MD5: [&str; 2] = ["$apr1$", "$1$"];
const BCRYPT: &str = "$2";
/// Maximum bcrypt cost. It already takes seconds while other logins wait, and each increment doubles the time.
const MAX_BCRYPT_COST: u32 = 15;
const SHA1: &str = "{SHA}";
const CRYPT_ALPHABET: &[u8; 64] = b"./0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";

/// The credentials in a Secret.
#[derive(Clone, Debug, Default)]
pub(super) struct Passwords {
    data: BTreeMap<String, ByteString>,
    /// Whether there is an `auth` file and all its hashes are supported.
    is_file_supported: bool,
    /// Whether all hashes are supported if each key is read as a user name.
    are_keys_supported: bool,
}

impl Passwords {
    pub(super) fn new(data: BTreeMap<String, ByteString>) -> Passwords {
        let is_line_supported = |line: &str| line.split(':').nth(1).is_some_and(is_supported_hash);
        let is_file_supported = text(&data, "auth").is_some_and(|file| lines(file).all(is_line_supported));
        let are_keys_supported =
            data.keys().all(|name| text(&data, name).is_some_and(|hash| is_supported_hash(hash.trim())));
        Passwords { data, is_file_supported, are_keys_supported }
    }

    /// Whether the Secret has the expected layout: one key per user, or a file under the key `auth`.
    pub(super) fn is_usable(&self, is_auth_map: bool) -> bool {
        is_auth_map || self.data.contains_key("auth")
    }

    /// Whether every user's hash is supported.
    pub(super) fn all_hashes_supported(&self, is_auth_map: bool) -> bool {
        if is_auth_map { self.are_keys_supported } else { self.is_file_supported }
    }

    /// Returns the hash of some user, to spend as much time on an unknown name as on a known one. The same name always
    /// gets the same hash, because hashes differ in cost.
    pub(super) fn decoy_hash(&self, name: &str, is_auth_map: bool) -> Option<&str> {
        let hashes: Vec<&str> = if is_auth_map {
            self.data.keys().filter_map(|user| self.hash_of(user, true)).collect()
        } else {
            lines(text(&self.data, "auth")?).filter_map(|line| line.split(':').nth(1)).collect()
        };
        let digest = Sha1::digest([hashes.first()?, name].concat());
        Some(hashes[usize::from(u16::from_be_bytes([digest[0], digest[1]])) % hashes.len()])
    }

    /// Returns the password hash of a user.
    pub(super) fn hash_of(&self, name: &str, is_auth_map: bool) -> Option<&str> {
        if is_auth_map {
            return text(&self.data, name).map(str::trim);
        }
        // A comment may follow the hash.
        lines(text(&self.data, "auth")?).find_map(|line| line.strip_prefix(name)?.strip_prefix(':')?.split(':').next())
    }
}

fn text<'a>(data: &'a BTreeMap<String, ByteString>, key: &str) -> Option<&'a str> {
    str::from_utf8(&data.get(key)?.0).ok()
}

/// Returns the lines of a file that are neither blank nor comments.
fn lines(file: &str) -> impl Iterator<Item = &str> {
    file.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with('#'))
}

fn is_supported_hash(hash: &str) -> bool {
    if let Some(rest) = hash.strip_prefix(BCRYPT) {
        let cost = rest.split('$').nth(1).and_then(|cost| cost.parse::<u32>().ok());
        return cost.is_some_and(|cost| cost <= MAX_BCRYPT_COST);
    }
    [SHA1].iter().chain(&MD5).any(|prefix| hash.starts_with(prefix))
}

/// Whether the password matches the hash. This is CPU-intensive.
pub(crate) fn verify(hash: &str, password: &[u8]) -> bool {
    if let Some(sum) = hash.strip_prefix(SHA1) {
        return STANDARD.encode(Sha1::digest(password)) == sum;
    }
    if hash.starts_with(BCRYPT) {
        return is_supported_hash(hash) && bcrypt::verify(password, hash).unwrap_or_default();
    }
    MD5.into_iter().any(|prefix| {
        let salt = hash.strip_prefix(prefix).and_then(|rest| rest.split_once('$'));
        salt.is_some_and(|(salt, _)| md5_crypt(password, prefix, salt) == hash)
    })
}

/// MD5-crypt, see <https://httpd.apache.org/docs/2.4/misc/password_encryptions.html>.
fn md5_crypt(password: &[u8], prefix: &str, salt: &str) -> String {
    let salt = &salt.as_bytes()[..salt.len().min(8)];
    let mut sum = Md5::digest([password, salt, password].concat()).to_vec();
    let mut first = [password, prefix.as_bytes(), salt].concat();
    first.extend(sum.iter().cycle().take(password.len()));
    let mut bits = password.len();
    while bits > 0 {
        first.push(if bits & 1 == 1 { 0 } else { password[0] });
        bits >>= 1;
    }
    sum = Md5::digest(first).to_vec();
    for round in 0..1000 {
        let (head, tail) = if round % 2 == 1 { (password, &sum[..]) } else { (&sum[..], password) };
        let salt = if round % 3 == 0 { &[][..] } else { salt };
        let round_password = if round % 7 == 0 { &[][..] } else { password };
        sum = Md5::digest([head, salt, round_password, tail].concat()).to_vec();
    }
    let mut text = format!("{prefix}{}$", String::from_utf8_lossy(salt));
    for [high, middle, low] in [[0, 6, 12], [1, 7, 13], [2, 8, 14], [3, 9, 15], [4, 10, 5]] {
        let bits = u32::from(sum[high]) << 16 | u32::from(sum[middle]) << 8 | u32::from(sum[low]);
        text.extend(encode(bits, 4));
    }
    text.extend(encode(sum[11].into(), 2));
    text
}

/// Encodes `count` groups of six bits, least significant first.
fn encode(bits: u32, count: u32) -> impl Iterator<Item = char> {
    (0..count).map(move |position| char::from(CRYPT_ALPHABET[(bits >> (6 * position)) as usize % CRYPT_ALPHABET.len()]))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The hashes were generated with `openssl passwd` and `crypt`.
    #[test]
    fn hashes_verify_only_their_passwords() {
        for (hash, password) in [
            ("$apr1$r31.....$G/cElGhD0cboYkZN5h5Ne/", "secret"),
            ("$apr1$abcdefgh$O77Ykrgvmw5yySwDPdvTi1", "a longer password than sixteen"),
            ("$1$r31.....$DWnXCHKQodWEe0tMSN9bL.", "secret"),
            ("{SHA}5en6G6MezRroT3XKqkdPOmY/BfQ=", "secret"),
            ("$2y$04$abcdefghijklmnopqrstuu2r9OfJnfCsdneAXAGHnS4UpFFP8WIrW", "secret"),
        ] {
            assert!(verify(hash, password.as_bytes()), "{hash}");
            assert!(!verify(hash, b"Secret") && !verify(hash, b""), "{hash}");
        }
        for hash in ["", "secret", "$apr1$", "$apr1$salt", "$2y$", "$6$salt$x"] {
            assert!(!verify(hash, b"secret"), "{hash}");
        }
    }

    #[test]
    fn secret_holds_an_htpasswd_file_or_one_key_per_user() {
        let data = |pairs: &[(&str, &str)]| {
            let pair = |(key, value): &(&str, &str)| ((*key).to_owned(), ByteString(value.as_bytes().to_vec()));
            Passwords::new(pairs.iter().map(pair).collect())
        };
        let file = data(&[("auth", "# people\njane:$1$a$b:of the office\njanet:$1$c$d\n")]);
        assert_eq!(
            ["jane", "janet", "jan", "# people"].map(|name| file.hash_of(name, false)),
            [Some("$1$a$b"), Some("$1$c$d"), None, None]
        );
        let keys = data(&[("jane", "$1$a$b\n")]);
        assert_eq!(["jane", "janet"].map(|name| keys.hash_of(name, true)), [Some("$1$a$b"), None]);
        assert_eq!([&file, &keys].map(|passwords| passwords.is_usable(false)), [true, false]);
        assert!(file.all_hashes_supported(false) && keys.all_hashes_supported(true));
        for hash in ["$5$salt$x", "$6$salt$x", "$2y$16$x", "secret", ""] {
            let file = format!("jane:$1$a$b\njohn:{hash}\n");
            let (file, keys) = (data(&[("auth", file.as_str())]), data(&[("john", hash)]));
            assert!(!file.all_hashes_supported(false) && !keys.all_hashes_supported(true), "{hash}");
        }
    }
}
