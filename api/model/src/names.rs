//! Name validation: DNS labels and subdomains, label keys and values, port names and map keys.
//!
//! Each check returns a message that can be used in a [`crate::FieldError`].

use std::net::IpAddr;

/// The result of a name check. The error is a message.
pub type NameResult = Result<(), String>;

const LABEL_MESSAGE: &str =
    "must be a lowercase RFC 1123 label: letters, digits and '-', with a letter or digit at both ends";
const SUBDOMAIN_MESSAGE: &str = "must be a lowercase RFC 1123 subdomain: labels of letters, digits and '-', separated by '.', with a \
                         letter or digit at both ends of each";
const LINK_LOCAL: &str = "may not be in the link-local range (169.254.0.0/16, fe80::/10)";
const LINK_LOCAL_MULTICAST: &str = "may not be in the link-local multicast range (224.0.0.0/24, ff02::/10)";
const LABEL_1035_MESSAGE: &str = "must be a DNS-1035 label: lowercase letters, digits and '-', with a letter first and a letter or \
                          digit last";
const QUALIFIED_NAME_MESSAGE: &str =
    "the name part must consist of letters, digits, '-', '_' and '.', with a letter or digit at both ends";
const LABEL_VALUE_MESSAGE: &str = "a label value must be empty or consist of letters, digits, '-', '_' and '.', with a letter or digit \
                           at both ends";

const DOMAIN_PATH_MESSAGE: &str = "must be a domain and a path, such as example.com/ingress-controller";

fn too_long(max: usize) -> String {
    format!("must be no more than {max} bytes")
}

fn is_lower_alphanumeric(byte: u8) -> bool {
    byte.is_ascii_lowercase() || byte.is_ascii_digit()
}

/// Whether `text` starts and ends with a byte that satisfies `end`, and all other bytes satisfy `end` or are in
/// `middle`.
fn matches_charset(text: &str, end: fn(u8) -> bool, middle: &[u8]) -> bool {
    let bytes = text.as_bytes();
    let ends = bytes.first().is_some_and(|b| end(*b)) && bytes.last().is_some_and(|b| end(*b));
    ends && bytes.iter().all(|b| end(*b) || middle.contains(b))
}

fn check(text: &str, max: usize, well_formed: bool, detail: &str) -> NameResult {
    match text.len() {
        0 => Err(detail.to_owned()),
        n if n > max => Err(too_long(max)),
        _ if well_formed => Ok(()),
        _ => Err(detail.to_owned()),
    }
}

/// A lowercase RFC 1123 label, at most 63 bytes.
pub fn dns_label(text: &str) -> NameResult {
    check(text, 63, matches_charset(text, is_lower_alphanumeric, b"-"), LABEL_MESSAGE)
}

/// A lowercase RFC 1123 subdomain, at most 253 bytes.
pub fn dns_subdomain(text: &str) -> NameResult {
    let well_formed = text.split('.').all(|label| matches_charset(label, is_lower_alphanumeric, b"-"));
    check(text, 253, well_formed, SUBDOMAIN_MESSAGE)
}

/// A DNS search domain: like a subdomain, but labels may contain or start with `_`. `.` is the root.
pub fn search_domain(text: &str) -> NameResult {
    let is_label =
        |label: &str| matches_charset(label.strip_prefix('_').unwrap_or(label), is_lower_alphanumeric, b"-_");
    let bare = text.strip_suffix('.').filter(|bare| !bare.is_empty()).unwrap_or(text);
    check(bare, 253, text == "." || bare.split('.').all(is_label), SUBDOMAIN_MESSAGE)
}

/// A DNS-1035 label: at most 63 bytes, starting with a letter.
pub fn dns_1035_label(text: &str) -> NameResult {
    let letter_first = text.as_bytes().first().is_some_and(u8::is_ascii_lowercase);
    check(text, 63, letter_first && matches_charset(text, is_lower_alphanumeric, b"-"), LABEL_1035_MESSAGE)
}

/// A name that is safe as a URL path segment: not `.` or `..`, and without `/` or `%`.
pub fn path_segment(text: &str) -> NameResult {
    match text {
        "" => Err("must not be empty".to_owned()),
        "." | ".." => Err(format!("may not be '{text}'")),
        _ if text.contains(['/', '%']) => Err("may not contain '/' or '%'".to_owned()),
        _ => Ok(()),
    }
}

/// The key of a label, annotation or taint: an optional DNS subdomain and `/`, then a name of at most 63 bytes.
pub fn qualified_name(text: &str) -> NameResult {
    let name = match text.split_once('/') {
        None => text,
        Some(("", _)) => return Err("the prefix part must not be empty".to_owned()),
        Some((prefix, name)) => {
            dns_subdomain(prefix).map_err(|detail| format!("the prefix part {detail}"))?;
            name
        }
    };
    check(name, 63, matches_charset(name, |b| b.is_ascii_alphanumeric(), b"-_."), QUALIFIED_NAME_MESSAGE)
}

/// The value of a label.
pub fn label_value(text: &str) -> NameResult {
    if text.is_empty() {
        return Ok(());
    }
    check(text, 63, matches_charset(text, |b| b.is_ascii_alphanumeric(), b"-_."), LABEL_VALUE_MESSAGE)
}

/// A key in a ConfigMap or Secret.
pub fn config_key(text: &str) -> NameResult {
    let well_formed = text.bytes().all(|b| b.is_ascii_alphanumeric() || b"-_.".contains(&b));
    check(text, 253, well_formed, "must consist of letters, digits, '-', '_' and '.'")?;
    match text {
        "." => Err("may not be '.'".to_owned()),
        _ if text.starts_with("..") => Err("may not begin with '..'".to_owned()),
        _ => Ok(()),
    }
}

/// The name of a port: at most 15 lowercase letters, digits and '-', at least one letter, no '-' at an end or twice in a row.
pub fn port_name(text: &str) -> NameResult {
    let well_formed = matches_charset(text, is_lower_alphanumeric, b"-")
        && !text.contains("--")
        && text.bytes().any(|b| b.is_ascii_lowercase());
    let detail =
        "must consist of lowercase letters, digits and '-', with at least one letter, and no '-' at an end or doubled";
    check(text, 15, well_formed, detail)
}

/// The name of an environment variable: printable ASCII without '='.
pub fn env_name(text: &str) -> NameResult {
    let well_formed = text.bytes().all(|b| (b' '..=b'~').contains(&b) && b != b'=');
    check(text, usize::MAX, well_formed, "must consist of printable ASCII characters other than '='")
}

/// An IP address in its canonical form.
pub fn ip_address(text: &str) -> NameResult {
    match text.parse::<IpAddr>() {
        Ok(address) if address.to_string() == text => Ok(()),
        Ok(address) => Err(format!("must be in canonical form ({address})")),
        Err(_) => Err("must be an IP address, such as 10.42.0.7".to_owned()),
    }
}

/// A Service endpoint address: canonical, and valid from every node.
pub fn endpoint_address(text: &str) -> NameResult {
    ip_address(text)?;
    non_special_ip(text)
}

/// An address that means the same on every node and is not node-local. Otherwise, a user who can write endpoints could
/// expose services that only the node can reach, and one who can write Services could intercept a node's local traffic.
pub fn non_special_ip(text: &str) -> NameResult {
    let message = match text.parse::<IpAddr>().map(|address| address.to_canonical()) {
        Err(_) => "must be an IP address, such as 10.42.0.7",
        Ok(address) if address.is_unspecified() => "may not be unspecified (0.0.0.0 or ::)",
        Ok(address) if address.is_loopback() => "may not be in the loopback range (127.0.0.0/8, ::1/128)",
        Ok(IpAddr::V4(address)) if address.is_link_local() => LINK_LOCAL,
        Ok(IpAddr::V6(address)) if address.is_unicast_link_local() => LINK_LOCAL,
        Ok(IpAddr::V4(address)) if address.octets()[..3] == [224, 0, 0] => LINK_LOCAL_MULTICAST,
        Ok(IpAddr::V6(address)) if address.segments()[0] & 0xff0f == 0xff02 => LINK_LOCAL_MULTICAST,
        _ => return Ok(()),
    };
    Err(message.to_owned())
}

/// A CIDR, written with its network address.
pub fn cidr(text: &str) -> NameResult {
    match text.parse::<ipnetwork::IpNetwork>() {
        Ok(range) if text.contains('/') && range.network() == range.ip() => Ok(()),
        Ok(range) if text.contains('/') => {
            Err(format!("must be in canonical form ({}/{})", range.network(), range.prefix()))
        }
        _ => Err("must be a range of IP addresses, such as 10.42.0.0/16".to_owned()),
    }
}

/// A DNS subdomain, `/`, and a path, such as `example.com/ingress-controller`.
pub fn prefixed_path(text: &str) -> NameResult {
    let (domain, path) = text.split_once('/').unwrap_or((text, ""));
    dns_subdomain(domain)?;
    let well_formed = !path.is_empty() && path.bytes().all(|b| b.is_ascii_graphic() && !b"?#%\\".contains(&b));
    if well_formed && text.len() <= 250 { Ok(()) } else { Err(DOMAIN_PATH_MESSAGE.to_owned()) }
}

/// A trust bundle signer name: two DNS subdomains separated by `/`. A bundle name starts with its signer name, with `/`
/// replaced by `:`. A signer name has one `/` and no `:`, so two signers never get the same prefix.
pub fn signer(text: &str) -> NameResult {
    prefixed_path(text)?;
    text.split_once('/').map_or(Ok(()), |(_, path)| dns_subdomain(path))
}

/// A ClusterTrustBundle name: a DNS subdomain, prefixed with the signer name (with `:` for `/`) if it has a signer.
pub fn trust_bundle(text: &str) -> NameResult {
    let Some((signer_prefix, name)) = text.rsplit_once(':') else { return dns_subdomain(text) };
    signer(&signer_prefix.replacen(':', "/", 1))?;
    dns_subdomain(name)
}

/// The name of a CSI driver: a DNS subdomain in any case, at most 63 bytes.
pub fn csi_driver(text: &str) -> NameResult {
    dns_subdomain(&text.to_ascii_lowercase())?;
    if text.len() > 63 { Err(too_long(63)) } else { Ok(()) }
}

/// An absolute path.
pub fn absolute_path(text: &str) -> NameResult {
    if text.starts_with('/') { Ok(()) } else { Err("must be an absolute path".to_owned()) }
}

/// The name of an HTTP header.
pub fn header(text: &str) -> NameResult {
    let well_formed = text.bytes().all(|b| b.is_ascii_alphanumeric() || b"-_".contains(&b));
    check(text, usize::MAX, well_formed, "a valid HTTP header must consist of letters, digits, '-' and '_'")
}

/// The name of a kernel parameter, its parts separated by '.' or '/'.
pub fn sysctl(text: &str) -> NameResult {
    let well_formed = text.split(['.', '/']).all(|part| matches_charset(part, is_lower_alphanumeric, b"-_"));
    check(
        text,
        253,
        well_formed,
        "must consist of parts of lowercase letters, digits, '-' and '_', separated by '.' or '/'",
    )
}

/// A domain-qualified name such as `example.com/name`, or one of the standard Kubernetes names in `standard_names`.
pub fn qualified_or<const N: usize>(text: &str, standard_names: [&str; N], detail: &str) -> NameResult {
    qualified_name(text)?;
    if text.contains('/') || standard_names.contains(&text) { Ok(()) } else { Err(detail.to_owned()) }
}

/// A port number.
pub fn port_number(number: i64) -> NameResult {
    if (1..=65535).contains(&number) { Ok(()) } else { Err("must be between 1 and 65535, inclusive".to_owned()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn validates_search_domains() {
        let is_valid = |text| search_domain(text).is_ok();
        assert_eq!([".", "corp.", "_sip._tcp.abc_d.example.com"].map(is_valid), [true; 3]);
        assert_eq!(["", "..", "_", "a_", "Corp"].map(is_valid), [false; 5]);
    }

    #[test]
    fn validates_labels_and_subdomains() {
        for good in ["a", "web-1", "0", &"a".repeat(63)] {
            assert_eq!(dns_label(good), Ok(()), "{good}");
        }
        for bad in ["", "-a", "a-", "A", "a.b", "a_b", &"a".repeat(64)] {
            assert!(dns_label(bad).is_err(), "{bad}");
        }
        assert_eq!(dns_subdomain("a.b-c.d"), Ok(()));
        assert!(dns_subdomain("a..b").is_err());
        assert!(dns_subdomain(&"a.".repeat(127)).is_err());
        assert!(dns_1035_label("1a").is_err());
    }

    #[test]
    fn validates_label_keys_and_values() {
        for good in ["app", "app.kubernetes.io/name", "A_b.c-1"] {
            assert_eq!(qualified_name(good), Ok(()), "{good}");
        }
        for bad in ["", "/a", "a/", "a/b/c", "UP.io/a b", "_a"] {
            assert!(qualified_name(bad).is_err(), "{bad}");
        }
        assert_eq!(label_value(""), Ok(()));
        assert!(label_value("a b").is_err());
    }

    #[test]
    fn endpoint_address_rejects_node_local_addresses() {
        for good in ["10.0.0.1", "192.0.2.7", "2001:db8::1", "239.0.0.1"] {
            assert_eq!(endpoint_address(good), Ok(()), "{good}");
        }
        for bad in ["127.0.0.1", "::1", "::ffff:127.0.0.1", "0.0.0.0", "::", "169.254.169.254", "fe80::1", "224.0.0.1"]
        {
            assert!(endpoint_address(bad).is_err_and(|detail| detail.starts_with("may not be")), "{bad}");
        }
        assert_eq!(endpoint_address("ff02::1"), Err(LINK_LOCAL_MULTICAST.to_owned()));
    }

    #[test]
    fn trust_bundle_name_identifies_one_signer() {
        assert_eq!(signer("example.com/web.v2"), Ok(()));
        for bad in ["example.com", "example.com/", "example.com/web/v2", "example.com/web:v2"] {
            assert!(signer(bad).is_err(), "{bad}");
        }
        for good in ["suppliers", "example.com:web:v2"] {
            assert_eq!(trust_bundle(good), Ok(()), "{good}");
        }
        for bad in ["example.com:web", "example.com:web:v2:a", "example.com:web:"] {
            assert!(trust_bundle(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn validates_ports_and_config_keys() {
        assert_eq!(port_name("http-1"), Ok(()));
        for bad in ["", "80", "a--b", "-a", "this-is-far-too-long"] {
            assert!(port_name(bad).is_err(), "{bad}");
        }
        assert!(config_key("..data").is_err());
        assert_eq!(config_key("app.properties"), Ok(()));
        assert!(port_number(0).is_err() && port_number(65536).is_err());
        assert_eq!(port_number(65535), Ok(()));
    }
}
