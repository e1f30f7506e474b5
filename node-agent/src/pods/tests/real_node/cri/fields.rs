//! Flattens an OCI specification into a list of fields, without what cannot be equal: IDs, the paths of the pod's own
//! files, and the order of sets.

use std::collections::{BTreeMap, BTreeSet};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use serde_json::Value;

/// Values by path, such as `process.user.uid`. As in Go's encoding, zero, false and empty values are omitted.
pub(super) type Fields = BTreeMap<String, String>;

/// Returns the fields of a container, given with its ID, or only `refused` if it was not created. `directory` is the
/// test's directory.
pub(super) fn fields(created: Option<(String, Value)>, directory: &Path) -> Fields {
    let Some((id, spec)) = created else { return Fields::from([("refused".to_owned(), "true".to_owned())]) };
    let mut flattener = Flattener { fields: Fields::new(), directory };
    flattener.add("", &spec);
    flattener.fields.into_iter().map(|(field, value)| (field, value.replace(&id, "ID"))).collect()
}

struct Flattener<'a> {
    fields: Fields,
    directory: &'a Path,
}

impl Flattener<'_> {
    fn add(&mut self, path: &str, value: &Value) {
        match value {
            Value::Object(members) => {
                members
                    .iter()
                    .for_each(|(name, member)| self.add(format!("{path}.{name}").trim_start_matches('.'), member));
            }
            Value::Array(items) => self.add_list(path, items),
            Value::Null | Value::Bool(false) => {}
            value if *value == 0 || *value == "" => {}
            value => self.put(path.to_owned(), &text(value)),
        }
    }

    /// A field that occurs twice has both values.
    fn put(&mut self, field: String, value: &str) {
        self.fields
            .entry(field)
            .and_modify(|before| *before = format!("{before} and {value}"))
            .or_insert_with(|| value.to_owned());
    }

    fn add_list(&mut self, path: &str, items: &[Value]) {
        if path == "linux.seccomp.syscalls" {
            return self.add_system_calls(items);
        }
        for (index, item) in items.iter().enumerate() {
            match path {
                "process.args" => self.put(format!("{path}.{index}"), &text(item)),
                "process.env" => {
                    let (name, value) = item.as_str().unwrap().split_once('=').unwrap();
                    // If a variable is listed twice, the runtime uses the last value.
                    self.fields.insert(format!("{path}.{name}"), value.to_owned());
                }
                "mounts" => self.add_mount(item, &items[index + 1..]),
                "linux.namespaces" => self.add_namespace(item),
                "linux.devices" => self.add(&format!("{path}.{}", text(&item["path"])), item),
                "linux.resources.hugepageLimits" => {
                    self.put(format!("{path}.{}", text(&item["pageSize"])), &text(&item["limit"]))
                }
                _ if item.is_object() => self.add(&format!("{path}.{index}"), item),
                _ => drop(self.fields.insert(format!("{path}.{}", text(item)), "true".to_owned())),
            }
        }
    }

    /// Order matters only if a later mount hides an earlier one.
    fn add_mount(&mut self, mount: &Value, later: &[Value]) {
        let destination =
            |mount: &Value| -> PathBuf { Path::new("/").join(text(&mount["destination"])).components().collect() };
        let source = PathBuf::from(text(&mount["source"]));
        let source = match source.strip_prefix(self.directory) {
            Ok(inside) if inside.starts_with("host") => inside.display().to_string(),
            Ok(_) => "own".to_owned(),
            Err(_) => source.display().to_string(),
        };
        let options: BTreeSet<String> = mount["options"].as_array().into_iter().flatten().map(text).collect();
        let is_hidden = later.iter().any(|other| destination(mount).starts_with(destination(other)));
        let (kind, options) = (text(&mount["type"]), Vec::from_iter(options).join(","));
        let value = format!("{kind} {source} {options}{}", if is_hidden { " hidden" } else { "" });
        self.put(format!("mounts.{}", destination(mount).display()), &value);
    }

    /// Joining the host's namespace is equivalent to specifying none.
    fn add_namespace(&mut self, namespace: &Value) {
        let kind = text(&namespace["type"]);
        let inode = |path: &str| std::fs::metadata(path).unwrap().ino();
        let node_inode = || inode(&format!("/proc/self/ns/{}", kind.replace("network", "net")));
        match namespace["path"].as_str() {
            None => self.put(format!("linux.namespaces.{kind}"), "new"),
            Some(path) if inode(path) == node_inode() => {}
            Some(_) => self.put(format!("linux.namespaces.{kind}"), "of the pod"),
        }
    }

    /// Adds the action for each system call. Rules on the first argument can be written in many ways, so they are
    /// evaluated for a sample of values.
    fn add_system_calls(&mut self, rules: &[Value]) {
        for rule in rules {
            let action = format!("{} {}", text(&rule["action"]), rule["errnoRet"].as_u64().unwrap_or(0));
            let action = action.trim_start_matches("SCMP_ACT_").trim_end_matches(" 0");
            let calls = rule["names"].as_array().unwrap().iter().flat_map(|name| matching_calls(&text(name), rule));
            self.fields.extend(calls.map(|call| (format!("linux.seccomp.{call}"), action.to_owned())));
        }
    }
}

fn matching_calls(name: &str, rule: &Value) -> Vec<String> {
    let conditions = rule["args"].as_array().cloned().unwrap_or_default();
    let samples: Vec<u64> = match name {
        "socket" => (0..46).collect(),
        "personality" => vec![0, 0x8, 0x2_0000, 0x2_0008, 0x4_0000, 0xffff_ffff],
        "clone" => (0..32).map(|bit| 1 << bit).collect(),
        _ => return vec![if conditions.is_empty() { name.to_owned() } else { format!("{name}({conditions:?})") }],
    };
    let matching =
        samples.into_iter().filter(|sample| conditions.iter().all(|condition| is_satisfied(condition, *sample)));
    matching.map(|sample| format!("{name}({sample})")).collect()
}

fn is_satisfied(condition: &Value, argument: u64) -> bool {
    let [index, value, second] = ["index", "value", "valueTwo"].map(|name| condition[name].as_u64().unwrap_or(0));
    assert_eq!(index, 0, "{condition}");
    match text(&condition["op"]).as_str() {
        "SCMP_CMP_EQ" => argument == value,
        "SCMP_CMP_NE" => argument != value,
        "SCMP_CMP_LT" => argument < value,
        "SCMP_CMP_GT" => argument > value,
        "SCMP_CMP_MASKED_EQ" => argument & value == second,
        other => panic!("unknown comparison {other}"),
    }
}

fn text(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}
