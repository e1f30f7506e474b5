//! `cargo xtask link-order`: writes `cli/link-order.ld`, by which the linker puts the functions of an agent without pods side by side.
//!
//! callgrind notes which instructions an agent runs, and the linker's map says whose they are.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, Permissions};
use std::ops::Range;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use xebec_integration_tests::artifacts::{self, Artifacts, RELEASE_SETTINGS, workspace};
use xebec_integration_tests::cluster::Cluster;
use xebec_integration_tests::{plans, wait};

use crate::checksum::sha256;
use crate::setup;
use crate::up::signals::Signals;

const SCRIPT: &str = "cli/link-order.ld";
const TARGET: &str = "x86_64-unknown-linux-gnu";
/// What decides which functions there are, and the hashes in their names.
const SETTINGS: [&str; 4] = ["Cargo.lock", "Cargo.toml", RELEASE_SETTINGS, "rust-toolchain.toml"];
/// What an agent does again and again has been done after this.
const REST: Duration = Duration::from_secs(65);
/// Many nodes have such a file, and read it at their start.
const REGISTRIES: &str = "mirrors:\n  registry.example: {endpoint: [\"http://127.0.0.1:5000\"]}\n";

/// Records an agent of the released program, and writes the script.
pub(crate) fn run(yes: bool) -> Result<()> {
    ensure!(nix::unistd::geteuid().is_root(), "network namespaces and containers need root");
    setup::run(yes)?;
    setup::install(&setup::VALGRIND, yes)?;
    let folder = workspace().join("target/link-order");
    fs::create_dir_all(&folder).with_context(|| format!("make {}", folder.display()))?;
    let (map, profile) = (folder.join("xebec.map"), folder.join("callgrind.out"));
    let program = artifacts::released_with_map(TARGET, &map)?.canonicalize().context("find the program")?;
    record(&program, &profile)?;
    let script = script(&read(&map)?, &addresses(&read(&profile)?, &program))?;
    fs::write(workspace().join(SCRIPT), heading()? + &script).with_context(|| format!("write {SCRIPT}"))
}

/// Says so if the script was recorded with another compiler, other crates or another profile.
pub(crate) fn warn_if_old() -> Result<()> {
    if !read(&workspace().join(SCRIPT))?.starts_with(&heading()?) {
        let changed = SETTINGS.join(", ");
        eprintln!("warning: one of {changed} has changed since {SCRIPT} was written, so agents may take more memory");
        eprintln!("hint: `cargo xtask link-order` writes it again");
    }
    Ok(())
}

fn heading() -> Result<String> {
    let settings = SETTINGS.iter().map(|file| read(&workspace().join(file))).collect::<Result<String>>()?;
    let sum = sha256(settings.as_bytes());
    Ok(format!("/* Written by `cargo xtask link-order` (docs/nodes.md#memory) for the settings {sum} */\n"))
}

fn read(file: &Path) -> Result<String> {
    fs::read_to_string(file).with_context(|| format!("read {}", file.display()))
}

/// Has an agent join a master, rest and end.
fn record(program: &Path, profile: &Path) -> Result<()> {
    let xebec = profile.with_file_name("xebec");
    let registries = profile.with_file_name("registries.yaml");
    fs::write(&registries, REGISTRIES)?;
    let (program, profile, registries) = (program.display(), profile.display(), registries.display());
    let callgrind = "valgrind --tool=callgrind --dump-instr=yes --compress-pos=no --compress-strings=no";
    let agent = format!(
        "exec {callgrind} '--callgrind-out-file={profile}' '{program}' \"$@\" '--private-registry={registries}'"
    );
    fs::write(&xebec, format!("#!/bin/sh\n[ \"$1\" = agent ] && {agent}\nexec '{program}' \"$@\"\n"))?;
    fs::set_permissions(&xebec, Permissions::from_mode(0o755))?;

    let _signals = Signals::catch()?;
    let mut cluster = Cluster::prepare(plans::node(), Artifacts { xebec, till: None })?;
    let played = join_and_rest(&mut cluster);
    cluster.end(played, &|said| eprintln!("{said}"))
}

fn join_and_rest(cluster: &mut Cluster) -> Result<()> {
    cluster.add_all()?;
    let end = Instant::now() + REST;
    wait::until("the agent to rest", 2 * REST, || (Instant::now() >= end).then_some(()).context("it rests"))?;
    cluster.check_running()
}

/// The instructions of `program` in a profile. Each line of costs begins with an address in the file that the last `ob=` has named.
fn addresses(profile: &str, program: &Path) -> BTreeSet<u64> {
    let (mut found, mut is_ours) = (BTreeSet::new(), false);
    for line in profile.lines() {
        if let Some(object) = line.strip_prefix("ob=") {
            is_ours = Path::new(object) == program;
        } else if is_ours {
            found.extend(line.strip_prefix("0x").and_then(|costs| hex(costs.split(' ').next()?)));
        }
    }
    found
}

fn hex(digits: &str) -> Option<u64> {
    u64::from_str_radix(digits, 16).ok()
}

/// A function, as lld's map has it.
struct Section<'a> {
    addresses: Range<u64>,
    object: &'a str,
    name: &'a str,
}

impl<'a> Section<'a> {
    /// From `address address size alignment OBJECT:(NAME)`.
    fn read(line: &'a str) -> Option<Self> {
        let mut columns = line.split_whitespace();
        let (start, size) = (hex(columns.next()?)?, hex(columns.nth(1)?)?);
        let (object, name) = line.strip_suffix(')')?.rsplit_once(":(")?;
        name.starts_with(".text").then_some(Section { addresses: start..start + size, object, name })
    }

    /// The objects of its crate in any build: rustc's are `….CRATE.HASH-cgu.N….o`, and those of C are in `libCRATE-HASH.rlib`.
    fn objects(&self) -> Option<String> {
        let file = self.object.rsplit('/').next()?;
        match file.rsplit_once("-cgu.") {
            Some((unit, _)) => Some(format!("*.{}.*-cgu.*", unit.rsplit('.').nth(1)?)),
            None => Some(format!("*{}-*", file.split_once(".rlib(")?.0.rsplit_once('-')?.0)),
        }
    }

    /// The name without its hash, which is another in a build with other settings. It stands for each instance of a generic function.
    fn generic(&self) -> String {
        let before_hash = self.name.len().checked_sub("17h0123456789abcdefE".len());
        match before_hash.and_then(|at| self.name.split_at_checked(at)) {
            Some((path, hash)) if hash.starts_with("17h") => format!("{path}17h*"),
            _ => self.name.to_owned(),
        }
    }
}

/// Patterns of sections, by those of their objects.
#[derive(Default)]
struct Lists(BTreeMap<String, BTreeSet<String>>);

impl Lists {
    fn add(&mut self, objects: &str, section: &str) {
        self.0.entry(objects.to_owned()).or_default().insert(section.to_owned());
    }

    fn text(self) -> String {
        let list = |(objects, sections)| format!("{objects}(\n{}\n)\n", Vec::from_iter(sections).join("\n"));
        self.0.into_iter().map(list).collect()
    }
}

/// First what has run. Then the other instances of these functions, for builds whose hashes are others.
fn script(map: &str, used: &BTreeSet<u64>) -> Result<String> {
    let mut functions: BTreeMap<(String, String), Vec<Section>> = BTreeMap::new();
    for section in map.lines().filter_map(Section::read) {
        if let Some(objects) = section.objects() {
            functions.entry((objects, section.generic())).or_default().push(section);
        }
    }
    let has_run = |section: &&Section| used.range(section.addresses.clone()).next().is_some();
    let (mut first, mut then) = (Lists::default(), Lists::default());
    for ((objects, generic), instances) in &functions {
        let ran = Vec::from_iter(instances.iter().filter(has_run));
        if ran.len() == instances.len() {
            first.add(objects, generic);
        } else if !ran.is_empty() {
            ran.iter().for_each(|section| first.add(objects, section.name));
            then.add(objects, generic);
        }
    }
    ensure!(!first.0.is_empty(), "no function of the linker's map has run; is the linker lld?");
    // The one place that suits rustc's lld, zig's and GNU ld alike.
    Ok(format!("SECTIONS {{ .text : {{\n{}{}*(.text .text.*)\n}} }} INSERT BEFORE .plt;\n", first.text(), then.text()))
}

#[cfg(test)]
mod tests {
    use super::*;

    const MAP: &str = "\
    1000 1000 500 64 .text
    1000 1000  10 16   /a b/xebec-1f.xebec.2e-cgu.0.rcgu.o:(.text._ZN5xebec4main17h0123456789abcdefE)
    1000 1000  10  1     xebec::main::h0123456789abcdef
    1010 1010  20 16   /a b/xebec-1f.xebec.2e-cgu.0.rcgu.o:(.text._ZN5xebec3get17h0123456789abcdefE)
    1030 1030  10 16   /a b/libh2-3d.rlib(h2-3d.h2.4c-cgu.0.rcgu.o):(.text._ZN2h24poll17h1111111111111111E)
    1040 1040  10 16   /a b/libstd-5b.rlib(std-5b.std.6a-cgu.0.rcgu.o):(.text._RNvCs1_3std4exit)
    1050 1050  10 16   /a b/libring-79.rlib(aes.o):(.text)
    1060 1060  10 16   /a b/libh2-3d.rlib(h2-3d.h2.4c-cgu.0.rcgu.o):(.text._ZN2h24poll17h2222222222222222E)";

    #[test]
    fn what_has_run_comes_first_and_its_other_instances_next() {
        let profile = "ob=/bin/xebec\nfn=main\n0x1008 0 1\ncob=/lib/libc.so\n0x1030 0 1\n0x104f 0 1\n0x1050 0 1\n\
                       ob=/lib/libc.so\n0x1010 0 1";
        let written = script(MAP, &addresses(profile, Path::new("/bin/xebec"))).unwrap();
        let expected = "SECTIONS { .text : { *.h2.*-cgu.*( .text._ZN2h24poll17h1111111111111111E ) \
                        *.std.*-cgu.*( .text._RNvCs1_3std4exit ) *.xebec.*-cgu.*( .text._ZN5xebec4main17h* ) \
                        *libring-*( .text ) *.h2.*-cgu.*( .text._ZN2h24poll17h* ) \
                        *(.text .text.*) } } INSERT BEFORE .plt;";
        assert_eq!(Vec::from_iter(written.lines()).join(" "), expected);
    }

    #[test]
    fn a_profile_of_something_else_is_refused() {
        assert!(script(MAP, &addresses("ob=/bin/sh\n0x1008 0 1", Path::new("/bin/xebec"))).is_err());
    }
}
