//! What the cluster remembers of a master's folder: a ConfigMap for each file.
//!
//! It says which objects the file wants, before the first of them is made, so that a master that starts again knows what to delete.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use xebec_api::kinds::CONFIG_MAP;
use xebec_api::value::text;
use xebec_proto::token::hex;
use xebec_proto::v1::ManifestFault;

use super::folder::ManifestFile;
use super::name::Name;
use crate::cache::Cache;
use crate::request::Target;

/// Where records are.
pub(super) const NAMESPACE: &str = "kube-system";
/// By this label they are known; its value is the master's name.
const MASTER: &str = "xebec.dev/manifests";
/// A ConfigMap has room for so many bytes of names, and for the rest.
pub(super) const MOST_NAMES: usize = 900 << 10;
/// As much is told of what is wrong with one file.
const LONGEST_PROBLEM: usize = 4 << 10;

/// Of one file.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Record {
    /// Its path below the folder.
    pub(super) file: String,
    /// The file that is wholly applied; empty while something is left to do.
    pub(super) applied: String,
    /// The size of its last complete version, if that ended with a line break; else 0.
    pub(super) terminated_size: u64,
    /// The directories that led to it.
    pub(super) folders: Vec<String>,
    /// The objects that it wants, and those that it wanted and that are not deleted yet.
    pub(super) objects: BTreeSet<Name>,
    /// Those among them that are deleted by themselves once they have ended.
    pub(super) passing: BTreeSet<Name>,
    /// What is wrong with it; empty if nothing is.
    pub(super) problem: String,
}

/// What is wrong with files of all masters, as this one knows it.
pub(crate) fn faults(cache: &Cache) -> Vec<ManifestFault> {
    let fault = |(master, Record { file, problem, .. })| ManifestFault { master, file, problem };
    let mut faults: Vec<ManifestFault> = records(cache).into_iter().map(fault).collect();
    faults.retain(|fault| !fault.problem.is_empty());
    faults.sort_by(|a, b| (&a.master, &a.file).cmp(&(&b.master, &b.file)));
    faults
}

/// All records, each with its master's name.
pub(super) fn records(cache: &Cache) -> Vec<(String, Record)> {
    let all = cache.list(&CONFIG_MAP, Some(NAMESPACE));
    let ours = all.iter().filter_map(|stored| Some((stored.object.meta().labels.get(MASTER)?.clone(), stored)));
    ours.map(|(master, stored)| (master, Record::read(&stored.to_value()))).collect()
}

impl Record {
    fn read(config_map: &Value) -> Record {
        let field = |name: &str| text(config_map, &format!("/data/{name}")).unwrap_or_default();
        let names = |name: &str| field(name).lines().filter_map(|line| line.parse().ok()).collect();
        // Older releases noted only the stamp, which begins with the size.
        let size = [field("terminatedSize"), field("applied").split('@').next().unwrap_or_default()];
        Record {
            terminated_size: size.iter().find_map(|size| size.parse().ok()).unwrap_or_default(),
            file: field("file").to_owned(),
            applied: field("applied").to_owned(),
            folders: field("folders").lines().map(str::to_owned).collect(),
            objects: names("objects"),
            passing: names("passing"),
            problem: field("problem").to_owned(),
        }
    }

    /// Whether the file is wholly applied as it was found.
    pub(super) fn is_of(&self, found: &ManifestFile) -> bool {
        matches!(found, ManifestFile::File(stamp) if self.applied == stamp.to_string())
    }

    /// Where it is kept.
    pub(super) fn target(master: &str, file: &str) -> Target {
        let suffix = hex(&Sha256::digest(file)[..8]);
        Target::new(&CONFIG_MAP, Some(NAMESPACE), &format!("manifests-{master}-{suffix}"))
    }

    /// As it is kept.
    pub(super) fn config_map(&self, master: &str) -> Value {
        let names = |names: &BTreeSet<Name>| names.iter().map(Name::to_string).collect::<Vec<_>>().join("\n");
        let fields = [
            ("file", self.file.clone()),
            ("applied", self.applied.clone()),
            ("terminatedSize", self.terminated_size.to_string()),
            ("folders", self.folders.join("\n")),
            ("objects", names(&self.objects)),
            ("passing", names(&self.passing)),
            ("problem", self.problem.clone()),
        ];
        let data: BTreeMap<_, _> = fields.into_iter().filter(|(_, text)| !text.is_empty()).collect();
        json!({
            "apiVersion": "v1",
            "kind": "ConfigMap",
            "metadata": {
                "name": Record::target(master, &self.file).name,
                "namespace": NAMESPACE,
                "labels": {MASTER: master},
            },
            "data": data,
        })
    }

    /// The same with what is wrong, as far as there is room.
    pub(super) fn with_problems(self, problems: &[String]) -> Record {
        let mut problem = problems.join("\n");
        if problem.len() > LONGEST_PROBLEM {
            problem.truncate(problem.floor_char_boundary(LONGEST_PROBLEM));
            problem.push('…');
        }
        Record { problem, ..self }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_is_read_as_it_was_written() {
        let objects = ["deployments.apps/shop/web", "namespaces/shop"].map(|name| name.parse().unwrap());
        let record = Record {
            file: "shop/web.yaml".into(),
            applied: "7@1.000000002".into(),
            terminated_size: 0,
            folders: vec!["a-1".into(), "a-2".into()],
            objects: objects.into(),
            passing: ["jobs.batch/shop/migrate".parse().unwrap()].into(),
            problem: String::new(),
        };
        for record in [record.clone().with_problems(&["one".into(), "two".into()]), record] {
            assert_eq!(Record::read(&record.config_map("m1")), record);
        }
        let long = Record::default().with_problems(&["ß".repeat(LONGEST_PROBLEM)]);
        assert!(long.problem.len() < LONGEST_PROBLEM + 5);
    }
}
