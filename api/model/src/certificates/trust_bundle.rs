//! ClusterTrustBundle helpers: signer prefixes in bundle names, and certificate parsing.

use k8s_openapi::api::core::v1::ClusterTrustBundleProjection;
use x509_parser::error::PEMError;
use x509_parser::pem::Pem;

/// Returns the name prefix of a signer's bundles. The names of bundles without a signer contain no colon.
pub fn prefix(signer: &str) -> String {
    format!("{}:", signer.replace('/', ":"))
}

/// Returns the signer prefix of a bundle name, or `None` if the bundle has no signer.
pub fn prefix_of(name: &str) -> Option<&str> {
    name.get(..=name.rfind(':')?)
}

/// Returns what a projected volume selects: a bundle name, or a signer prefix ending in a colon.
pub fn selection(source: &ClusterTrustBundleProjection) -> Option<String> {
    source.name.clone().or_else(|| source.signer_name.as_deref().map(prefix))
}

/// Whether a result of [`selection`] selects the bundle with this name.
pub fn selects(selection: &str, name: &str) -> bool {
    selection == name || prefix_of(name) == Some(selection)
}

/// Parses the certificates of a bundle to DER, in order. Fails on the first invalid entry.
pub fn certificates(bundle: &str) -> Result<Vec<Vec<u8>>, String> {
    let blocks = Pem::iter_from_buffer(bundle.as_bytes()).enumerate();
    blocks.map(|(index, block)| parse_ca(block).map_err(|detail| format!("entry {index} {detail}"))).collect()
}

fn parse_ca(block: Result<Pem, PEMError>) -> Result<Vec<u8>, &'static str> {
    let block = block.map_err(|_| "is not a PEM block, or has headers")?;
    if block.label != "CERTIFICATE" {
        return Err("is not a CERTIFICATE block");
    }
    let is_ca = match x509_parser::parse_x509_certificate(&block.contents) {
        Ok(([], certificate)) => certificate.is_ca(),
        _ => return Err("does not parse as X.509"),
    };
    if is_ca { Ok(block.contents) } else { Err("does not have the CA bit set") }
}

#[cfg(test)]
mod tests {
    use super::*;

    const CA_CERTIFICATE: &str = "\
-----BEGIN CERTIFICATE-----\n\
MIIBfDCCASGgAwIBAgIUAwusLELDYdW4MIqHCoYRrBfn3BAwCgYIKoZIzj0EAwIw\n\
EjEQMA4GA1UEAwwHaGFyYm91cjAgFw0yNjEyMjAyMzU0MDRaGA8yMTI2MTEyNjIz\n\
NTQwNFowEjEQMA4GA1UEAwwHaGFyYm91cjBZMBMGByqGSM49AgEGCCqGSM49AwEH\n\
A0IABF47KS/tkropHB5I0H+fNROjOJza+w9PKA71SZ3HcKnsHiZ5266fBUCYMzoU\n\
O1Ac+/GONnLsSOPcKY1UHbBqIr6jUzBRMB0GA1UdDgQWBBRxKAzNkPC65MSpLJIb\n\
75USBcgKPTAfBgNVHSMEGDAWgBRxKAzNkPC65MSpLJIb75USBcgKPTAPBgNVHRMB\n\
Af8EBTADAQH/MAoGCCqGSM49BAMCA0kAMEYCIQCPACPb2kfMX6s5vngM23HAmwck\n\
kwc3Ac6K3FV9B8vRiwIhANbUpOx26UVU/CoPpHUR5EWdrshebDkaHauDV9yWLoqu\n\
-----END CERTIFICATE-----\n\
";
    const SERVER_CERTIFICATE: &str = "\
-----BEGIN CERTIFICATE-----\n\
MIIBcjCCARigAwIBAgIUQ7onF5Nkpj1O+P+KMJxJ0yMV1HAwCgYIKoZIzj0EAwIw\n\
DzENMAsGA1UEAwwEbGVhZjAgFw0yNjEyMjAyMzU0MDRaGA8yMTI2MTEyNjIzNTQw\n\
NFowDzENMAsGA1UEAwwEbGVhZjBZMBMGByqGSM49AgEGCCqGSM49AwEHA0IABGf8\n\
fFO2Q8vGikYP2Fb7DAJWHlQgoTsniGWU7TTn/f7t8bMMW9kdMVWlj48mXZfTxiZb\n\
ZOWk71nPMlUl4Hex/9ijUDBOMB0GA1UdDgQWBBSmko72bpU0COWNjE8Grl/zEFjS\n\
1DAfBgNVHSMEGDAWgBSmko72bpU0COWNjE8Grl/zEFjS1DAMBgNVHRMBAf8EAjAA\n\
MAoGCCqGSM49BAMCA0gAMEUCIDILlbvv+Yo2irddThS60dG9d1FBlFU83nC102Kg\n\
AVu2AiEApmG/0CYmKjRazN/Yz2dXz3X7ZMUgMAaFMfMX7TppC6g=\n\
-----END CERTIFICATE-----\n\
";

    #[test]
    fn bundle_name_identifies_signer() {
        assert_eq!(prefix("example.com/web"), "example.com:web:");
        assert_eq!(prefix_of("example.com:web:abc"), Some("example.com:web:"));
        assert_eq!(prefix_of("example.com:web:"), Some("example.com:web:"));
        assert_eq!(prefix_of("abc"), None);
        let bundles = ["a.b:c:d", "a.b:c:d:e", "a.b:c:", "abc"];
        let selected =
            |selection: &str| bundles.into_iter().filter(|name| selects(selection, name)).collect::<Vec<_>>();
        assert_eq!(selected("a.b:c:"), ["a.b:c:d", "a.b:c:"]);
        assert_eq!(selected("abc"), ["abc"]);
    }

    #[test]
    fn text_between_pem_blocks_is_ignored() {
        assert_eq!(certificates("a note\n"), Ok(vec![]));
        let several = certificates(&format!("# harbour\n{CA_CERTIFICATE}\n{CA_CERTIFICATE}")).unwrap();
        assert_eq!((several.len(), &several[0]), (2, &several[1]));
    }

    #[test]
    fn non_ca_entries_are_reported_by_index() {
        let check = |bundle: &str, detail: &str| assert_eq!(certificates(bundle), Err(detail.to_owned()));
        check(&format!("{CA_CERTIFICATE}{SERVER_CERTIFICATE}"), "entry 1 does not have the CA bit set");
        check(&SERVER_CERTIFICATE.replace("CERTIFICATE", "EC PARAMETERS"), "entry 0 is not a CERTIFICATE block");
        check("-----BEGIN CERTIFICATE-----\nMAA=\n-----END CERTIFICATE-----\n", "entry 0 does not parse as X.509");
        let with_header = CA_CERTIFICATE.replacen("CERTIFICATE-----\n", "CERTIFICATE-----\nComment: x\n\n", 1);
        for broken in ["-----BEGIN CERTIFICATE-----\n", with_header.as_str()] {
            check(broken, "entry 0 is not a PEM block, or has headers");
        }
    }
}
