//! The persistent state of a master's manifest directory: one ConfigMap per file.
//!
//! A record lists the objects of a file before the first one is created, so that a master knows what to delete even
//! after a restart.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use xebec_apiserver::cache::Cache;
use xebec_apiserver::request::Target;
use xebec_kinds::kinds::CONFIG_MAP;
use xebec_model::value::text;
use xebec_proto::token::hex;
use xebec_proto::v1::ManifestFault;

use super::name::ObjectName;
use super::scan::ManifestFile;

pub(super) const NAMESPACE: &str = "kube-system";
/// Label that marks records. Its value is the master's name.
const MASTER_LABEL: &str = "xebec.dev/manifests";
/// Maximum total size of object names, leaving room in the ConfigMap for the other fields.
pub(super) const MAX_NAMES_BYTES: usize = 900 << 10;
/// Maximum size of the error text of one file.
const MAX_PROBLEM_BYTES: usize = 4 << 10;

/// The record of one manifest file.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct FileRecord {
    /// Path relative to the manifest directory.
    pub(super) file: String,
    /// The stamp of the fully applied version. Empty while work remains.
    pub(super) applied: String,
    /// The size of the last complete version if it ended with a line break, otherwise 0.
    pub(super) terminated_size: u64,
    /// Identities of the file's ancestor directories.
    pub(super) dirs: Vec<String>,
    /// The objects that the file declares, and formerly declared objects that are not deleted yet.
    pub(super) objects: BTreeSet<ObjectName>,
    /// The subset of `objects` that delete themselves when they finish.
    pub(super) self_deleting: BTreeSet<ObjectName>,
    /// The current errors. Empty if there are none.
    pub(super) problem: String,
}

/// Returns the manifest errors of all masters, from the local cache.
pub(crate) fn manifest_errors(cache: &Cache) -> Vec<ManifestFault> {
    let error = |(master, FileRecord { file, problem, .. })| ManifestFault { master, file, problem };
    let mut errors: Vec<ManifestFault> = records(cache).into_iter().map(error).collect();
    errors.retain(|error| !error.problem.is_empty());
    errors.sort_by(|a, b| (&a.master, &a.file).cmp(&(&b.master, &b.file)));
    errors
}

/// All records, each with its master's name.
pub(super) fn records(cache: &Cache) -> Vec<(String, FileRecord)> {
    let config_maps = cache.list(&CONFIG_MAP, Some(NAMESPACE));
    let labeled =
        config_maps.iter().filter_map(|stored| Some((stored.object.meta().labels.get(MASTER_LABEL)?.clone(), stored)));
    labeled.map(|(master, stored)| (master, FileRecord::read(&stored.to_value()))).collect()
}

impl FileRecord {
    fn read(config_map: &Value) -> FileRecord {
        let field = |name: &str| text(config_map, &format!("/data/{name}")).unwrap_or_default();
        let names = |name: &str| field(name).lines().filter_map(|line| line.parse().ok()).collect();
        // Older releases recorded only the stamp, which starts with the size.
        let size = [field("terminatedSize"), field("applied").split('@').next().unwrap_or_default()];
        FileRecord {
            terminated_size: size.iter().find_map(|size| size.parse().ok()).unwrap_or_default(),
            file: field("file").to_owned(),
            applied: field("applied").to_owned(),
            dirs: field("folders").lines().map(str::to_owned).collect(),
            objects: names("objects"),
            self_deleting: names("passing"),
            problem: field("problem").to_owned(),
        }
    }

    /// Whether this version of the file is fully applied.
    pub(super) fn is_applied_version(&self, found: &ManifestFile) -> bool {
        matches!(found, ManifestFile::File(stamp) if self.applied == stamp.to_string())
    }

    /// Returns the ConfigMap target of a file's record.
    pub(super) fn target(master: &str, file: &str) -> Target {
        let suffix = hex(&Sha256::digest(file)[..8]);
        Target::new(&CONFIG_MAP, Some(NAMESPACE), &format!("manifests-{master}-{suffix}"))
    }

    /// Encodes the record as a ConfigMap.
    pub(super) fn config_map(&self, master: &str) -> Value {
        let names =
            |names: &BTreeSet<ObjectName>| names.iter().map(ObjectName::to_string).collect::<Vec<_>>().join("\n");
        let fields = [
            ("file", self.file.clone()),
            ("applied", self.applied.clone()),
            ("terminatedSize", self.terminated_size.to_string()),
            ("folders", self.dirs.join("\n")),
            ("objects", names(&self.objects)),
            ("passing", names(&self.self_deleting)),
            ("problem", self.problem.clone()),
        ];
        let data: BTreeMap<_, _> = fields.into_iter().filter(|(_, text)| !text.is_empty()).collect();
        json!({
            "apiVersion": "v1",
            "kind": "ConfigMap",
            "metadata": {
                "name": FileRecord::target(master, &self.file).name,
                "namespace": NAMESPACE,
                "labels": {MASTER_LABEL: master},
            },
            "data": data,
        })
    }

    /// Sets the error text, truncating it if necessary.
    pub(super) fn with_problems(self, problems: &[String]) -> FileRecord {
        let mut problem = problems.join("\n");
        if problem.len() > MAX_PROBLEM_BYTES {
            problem.truncate(problem.floor_char_boundary(MAX_PROBLEM_BYTES));
            problem.push('…');
        }
        FileRecord { problem, ..self }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn record_round_trips_through_a_config_map() {
        let objects = ["deployments.apps/shop/web", "namespaces/shop"].map(|name| name.parse().unwrap());
        let record = FileRecord {
            file: "shop/web.yaml".into(),
            applied: "7@1.000000002".into(),
            terminated_size: 0,
            dirs: vec!["a-1".into(), "a-2".into()],
            objects: objects.into(),
            self_deleting: ["jobs.batch/shop/migrate".parse().unwrap()].into(),
            problem: String::new(),
        };
        for record in [record.clone().with_problems(&["one".into(), "two".into()]), record] {
            assert_eq!(FileRecord::read(&record.config_map("m1")), record);
        }
        let long = FileRecord::default().with_problems(&["ß".repeat(MAX_PROBLEM_BYTES)]);
        assert!(long.problem.len() < MAX_PROBLEM_BYTES + 5);
    }
}
