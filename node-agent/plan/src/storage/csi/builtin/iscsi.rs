//! iSCSI targets: builds `iscsiadm` arguments and edits its node records.

use std::collections::BTreeMap;
use std::net::Ipv6Addr;

use k8s_openapi::api::core::v1::ISCSIVolumeSource;
use xebec_model::storage::digest;

use super::source;
use crate::desired::redacted::RedactedMap;
use crate::storage::csi::request::DriverVolume;

/// The port for portals that specify none.
const DEFAULT_PORT: u16 = 3260;
/// The iSCSI interface that always exists.
const DEFAULT_INTERFACE: &str = "default";
/// Only the agent starts sessions, and it does its own retries.
const SETTINGS: [(&str, &str); 2] = [("node.session.initial_login_retry_max", "2"), ("node.startup", "manual")];
/// The CHAP session keys in a Secret, and whether each is required. The last two are for mutual authentication.
const CREDENTIALS: [(&str, bool); 4] = [
    ("node.session.auth.username", true),
    ("node.session.auth.password", true),
    ("node.session.auth.username_in", false),
    ("node.session.auth.password_in", false),
];

/// An iSCSI target and how the node connects to it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IscsiTarget {
    /// The target's qualified name.
    pub iqn: String,
    /// The target's addresses, with ports.
    pub portals: Vec<String>,
    /// The iSCSI interface to use.
    pub interface: String,
    /// A custom initiator name, for which `interface` must be created. `None` uses the node's default.
    pub initiator: Option<String>,
    /// Settings to add to the record that `iscsiadm` writes. Some are secret.
    pub settings: RedactedMap,
}

/// Returns the target of a volume, or an error message if the volume is invalid.
pub fn target(volume: &DriverVolume) -> Result<IscsiTarget, String> {
    let source: ISCSIVolumeSource = source(volume);
    let configured_interface =
        source.iscsi_interface.filter(|name| !name.is_empty()).unwrap_or_else(|| DEFAULT_INTERFACE.to_owned());
    let initiator = source.initiator_name.filter(|name| !name.is_empty());
    if initiator.is_some() && configured_interface != DEFAULT_INTERFACE {
        return Err(format!("initiatorName is supported only with iscsiInterface \"{DEFAULT_INTERFACE}\""));
    }
    let interface = initiator.as_ref().map(|name| format!("xebec-{}", &digest(name)[..16]));
    let settings = SETTINGS.map(|(key, value)| (key.to_owned(), value.to_owned()));
    let mut settings = BTreeMap::from(settings);
    if source.chap_auth_session == Some(true) {
        settings.insert("node.session.auth.authmethod".to_owned(), "CHAP".to_owned());
        settings.extend(credentials(&volume.publish_secrets)?);
    }
    // Validate the names, because they are used as file names and as lines in record files.
    let names = [
        ("iqn", Some(&source.iqn)),
        ("iscsiInterface", Some(&configured_interface)),
        ("initiatorName", initiator.as_ref()),
    ];
    for (field, name) in names {
        if let Some(name) = name.filter(|name| !is_name(name)) {
            return Err(format!("iscsi.{field} \"{name}\" is not a valid name"));
        }
    }
    let portals = [source.target_portal].into_iter().chain(source.portals.into_iter().flatten());
    let mut portals: Vec<String> = portals.map(|portal| with_port(&portal)).collect();
    portals.dedup();
    if let Some(portal) = portals.iter().find(|portal| !is_address(portal)) {
        return Err(format!("iscsi portal \"{portal}\" is not a valid address"));
    }
    Ok(IscsiTarget {
        iqn: source.iqn,
        portals,
        interface: interface.unwrap_or(configured_interface),
        initiator,
        settings: RedactedMap(settings),
    })
}

fn is_name(text: &str) -> bool {
    text.bytes().all(is_name_byte) && text.bytes().next().is_some_and(|first| first.is_ascii_alphanumeric())
}

fn is_address(text: &str) -> bool {
    text.bytes().all(|byte| is_name_byte(byte) || b"[]%".contains(&byte))
}

fn is_name_byte(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || b".:-_".contains(&byte)
}

fn credentials(secret: &RedactedMap) -> Result<BTreeMap<String, String>, String> {
    let mut found = BTreeMap::new();
    for (key, is_required) in CREDENTIALS {
        match secret.0.get(key) {
            Some(value) if value.contains(['\n', '\r']) => {
                return Err(format!("{key} in the Secret must not contain line breaks"));
            }
            Some(value) => drop(found.insert(key.to_owned(), value.clone())),
            None if is_required => return Err(format!("chapAuthSession is set, but the Secret has no {key}")),
            None => {}
        }
    }
    Ok(found)
}

fn with_port(portal: &str) -> String {
    match portal.parse::<Ipv6Addr>() {
        Ok(address) => format!("[{address}]:{DEFAULT_PORT}"),
        Err(_) if portal.ends_with(']') || !portal.contains(':') => format!("{portal}:{DEFAULT_PORT}"),
        Err(_) => portal.to_owned(),
    }
}

impl IscsiTarget {
    /// Returns the `iscsiadm` arguments that run `action` on the node record for a portal.
    pub fn node_args<'a>(&'a self, portal: &'a str, action: &[&'a str]) -> Vec<&'a str> {
        let selector = ["-m", "node", "-T", &self.iqn, "-p", portal, "-I", &self.interface];
        selector.into_iter().chain(action.iter().copied()).collect()
    }
}

/// Returns the file name prefix of the node record for a portal.
pub fn record_name(portal: &str) -> String {
    let (address, port) = portal.rsplit_once(':').unwrap_or((portal, ""));
    format!("{},{port}", address.trim_matches(['[', ']']))
}

/// Returns the record with these settings added or replaced.
pub fn with_settings(record: &str, settings: &RedactedMap) -> String {
    let key = |line: &str| line.split_once('=').map(|(key, _)| key.trim().to_owned());
    let is_replaced = |line: &&str| key(line).is_some_and(|key| settings.0.contains_key(&key));
    let (end, retained): (Vec<&str>, Vec<&str>) =
        record.lines().filter(|line| !is_replaced(line)).partition(|line| line.starts_with("# END"));
    let settings = settings.0.iter().map(|(key, value)| format!("{key} = {value}"));
    let lines = retained.into_iter().map(str::to_owned).chain(settings).chain(end.into_iter().map(str::to_owned));
    lines.map(|line| line + "\n").collect()
}

/// Whether the session list printed by `iscsiadm` includes this target.
pub fn has_session(list: &str, iqn: &str) -> bool {
    list.lines().any(|line| line.split_whitespace().any(|word| word == iqn))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};
    use xebec_model::storage::builtin_drivers::SOURCE;

    use super::*;

    fn target_for(source: Value, secret: &[(&str, &str)]) -> Result<IscsiTarget, String> {
        let mut merged_source = json!({"targetPortal": "192.0.2.1", "iqn": "iqn.a", "lun": 0});
        merged_source.as_object_mut().unwrap().extend(source.as_object().unwrap().clone());
        let texts = secret.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned()));
        target(&DriverVolume {
            context: BTreeMap::from([(SOURCE.to_owned(), merged_source.to_string())]),
            publish_secrets: RedactedMap(texts.collect()),
            ..DriverVolume::default()
        })
    }

    #[test]
    fn target_lists_all_portals_and_rejects_invalid_names() {
        let found = target_for(json!({"portals": ["192.0.2.2:860", "fd00::1", "[fd00::2]"]}), &[]).unwrap();
        assert_eq!(found.portals, ["192.0.2.1:3260", "192.0.2.2:860", "[fd00::1]:3260", "[fd00::2]:3260"]);
        let words = found.node_args(&found.portals[0], &["--login"]).join(" ");
        assert_eq!(words, "-m node -T iqn.a -p 192.0.2.1:3260 -I default --login");
        assert_eq!(record_name(&found.portals[2]), "fd00::1,3260");
        let other = target_for(json!({"initiatorName": "iqn.b"}), &[]).unwrap();
        assert!(other.interface.starts_with("xebec-") && other.initiator.as_deref() == Some("iqn.b"));
        assert!(target_for(json!({"initiatorName": "iqn.b", "iscsiInterface": "eth1"}), &[]).is_err());
        let bad = [
            json!({"iqn": "../../etc"}),
            json!({"iqn": ""}),
            json!({"iscsiInterface": "-x"}),
            json!({"initiatorName": "iqn.b\niface.x = y"}),
            json!({"portals": ["../../etc/x"]}),
        ];
        for bad in bad {
            assert!(target_for(bad.clone(), &[]).is_err(), "{bad}");
        }
    }

    #[test]
    fn credentials_are_written_to_the_record_but_not_logged() {
        let chap = json!({"chapAuthSession": true});
        let (user, password) = (("node.session.auth.username", "ann"), ("node.session.auth.password", "ahoy"));
        assert!(target_for(chap.clone(), &[user]).unwrap_err().contains("node.session.auth.password"));
        assert!(target_for(chap.clone(), &[user, ("node.session.auth.password", "a\nnode.x = y")]).is_err());
        let found = target_for(chap, &[user, password]).unwrap();
        assert!(!format!("{found:?}").contains("ahoy"));
        let record = "# BEGIN RECORD 2.1\nnode.name = iqn.a\nnode.startup = automatic\n# END RECORD\n";
        let expect = "# BEGIN RECORD 2.1\nnode.name = iqn.a\nnode.session.auth.authmethod = CHAP\n\
            node.session.auth.password = ahoy\nnode.session.auth.username = ann\nnode.session.initial_login_retry_max = 2\nnode.startup = manual\n# END RECORD\n";
        assert_eq!(with_settings(record, &found.settings), expect);
    }

    #[test]
    fn session_matches_only_the_full_iqn() {
        let list = "tcp: [1] 192.0.2.1:3260,1 iqn.a:b (non-flash)\n";
        assert_eq!([has_session(list, "iqn.a:b"), has_session(list, "iqn.a")], [true, false]);
    }
}
