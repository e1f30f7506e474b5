//! Records on which machine a node joined, so that a copy of its data directory knows that it is one.
//!
//! A directory that was moved looks like a copy too. It keeps its node for as long as no original appears.

use std::os::unix::fs::MetadataExt;

use serde::{Deserialize, Serialize};

use super::LinkError;
use super::pki::Pki;

const FILE: &str = "machine.json";
/// A cloned disk keeps the first; the others come from the hypervisor or the board.
const MACHINE_IDS: [&str; 3] =
    ["/etc/machine-id", "/sys/class/dmi/id/product_uuid", "/sys/firmware/devicetree/base/serial-number"];
const BOOT_ID: &str = "/proc/sys/kernel/random/boot_id";

/// How this data directory relates to the one that joined.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Origin {
    Original,
    /// An older agent joined.
    Unknown,
    /// Copied or moved.
    Copy,
    /// A copy that has met the original. It stays out even while the original restarts.
    Duplicate,
}

#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Record {
    joined_on: String,
    /// The machine and boot in which an agent last ran pods.
    last_run: String,
    is_duplicate: bool,
}

#[derive(Clone)]
pub(crate) struct Machine {
    pki: Pki,
    saved: Record,
    /// The record of a node that joins here and now.
    current: Record,
}

impl Machine {
    pub(crate) fn load(pki: &Pki) -> Machine {
        let read = |path| std::fs::read_to_string(path).unwrap_or_default().trim().to_owned();
        let inode = pki.directory().metadata().map_or(0, |directory| directory.ino());
        let joined_on = format!("{}/{inode}", MACHINE_IDS.map(read).join("/"));
        let current = Record { last_run: format!("{joined_on}/{}", read(BOOT_ID)), joined_on, is_duplicate: false };
        let saved = serde_json::from_slice(&pki.read(FILE).unwrap_or_default()).unwrap_or_default();
        Machine { pki: pki.clone(), saved, current }
    }

    pub(crate) fn origin(&self) -> Origin {
        match &self.saved {
            saved if saved.is_duplicate => Origin::Duplicate,
            saved if saved.joined_on.is_empty() => Origin::Unknown,
            saved if saved.joined_on == self.current.joined_on => Origin::Original,
            _ => Origin::Copy,
        }
    }

    /// Whether containers of this directory may be running on this machine.
    pub(crate) fn has_run_here(&self) -> bool {
        self.saved.last_run == self.current.last_run
    }

    /// Whether this machine has been the node before: as the original, or as a copy that has taken its place.
    pub(crate) fn is_established(&self) -> bool {
        let last_machine = self.saved.last_run.rsplit_once('/').map(|(machine, _boot)| machine);
        self.origin() == Origin::Original || last_machine == Some(&self.current.joined_on)
    }

    pub(crate) fn record_join(&self) -> Result<(), LinkError> {
        self.save(&self.current)
    }

    pub(crate) fn record_run(&self) -> Result<(), LinkError> {
        let joined_on = if self.origin() == Origin::Unknown { &self.current.joined_on } else { &self.saved.joined_on };
        self.save(&Record { joined_on: joined_on.clone(), ..self.current.clone() })
    }

    pub(crate) fn record_duplicate(&self) -> Result<(), LinkError> {
        self.save(&Record { is_duplicate: true, ..self.saved.clone() })
    }

    fn save(&self, record: &Record) -> Result<(), LinkError> {
        if *record == self.saved {
            return Ok(());
        }
        self.pki.write(FILE, &serde_json::to_vec_pretty(record).expect("a struct of strings can be serialized"))
    }

    /// Returns the error with which a duplicate refuses to start.
    pub(crate) fn duplicate_error(&self, node: &str) -> LinkError {
        let source = std::io::Error::other(format!(
            "it is the identity of node {node}, which another agent runs. Start this one with another --node-name and a \
             join token; or, if the other machine is gone for good, delete {FILE} in that directory"
        ));
        LinkError::Io { operation: "use", path: self.pki.directory().to_owned(), source }
    }
}
