//! `cargo xtask link-order`: writes `cli/link-order.ld`, by which the linker puts the functions of an agent without pods side by side.
//!
//! callgrind notes which instructions an agent runs, and the linker's map says whose they are.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, Permissions};
use std::ops::Range;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use xebec_integration_tests::artifacts::{self, Artifacts, workspace};
use xebec_integration_tests::cluster::Cluster;
use xebec_integration_tests::plans;

use crate::setup;
use crate::up::signals::Signals;

const SCRIPT: &str = "cli/link-order.ld";
/// What an agent does again and again has been done after this.
const REST: Duration = Duration::from_secs(65);

/// Records an agent of the released program, and writes the script.
pub(crate) fn run(yes: bool) -> Result<()> {
    ensure!(nix::unistd::geteuid().is_root(), "network namespaces and containers need root");
    setup::run(yes)?;
    setup::install(&setup::VALGRIND, yes)?;
    let folder = workspace().join("target/link-order");
    fs::create_dir_all(&folder).with_context(|| format!("make {}", folder.display()))?;
    let (map, profile) = (folder.join("xebec.map"), folder.join("callgrind.out"));
    let program = artifacts::released_with_map(&map)?.canonicalize().context("find the program")?;
    record(&program, &profile)?;
    let read = |file: &Path| fs::read_to_string(file).with_context(|| format!("read {}", file.display()));
    let script = script(&read(&map)?, &addresses(&read(&profile)?, &program))?;
    fs::write(workspace().join(SCRIPT), script).with_context(|| format!("write {SCRIPT}"))
}

/// Has an agent join a master, rest and end.
fn record(program: &Path, profile: &Path) -> Result<()> {
    let xebec = profile.with_file_name("xebec");
    let (program, profile) = (program.display(), profile.display());
    let callgrind = "valgrind --tool=callgrind --dump-instr=yes --compress-pos=no --compress-strings=no";
    let agent = format!("exec {callgrind} '--callgrind-out-file={profile}' '{program}' \"$@\"");
    fs::write(&xebec, format!("#!/bin/sh\n[ \"$1\" = agent ] && {agent}\nexec '{program}' \"$@\"\n"))?;
    fs::set_permissions(&xebec, Permissions::from_mode(0o755))?;

    let _signals = Signals::catch()?;
    let mut cluster = Cluster::prepare(plans::node(), Artifacts { xebec, till: None })?;
    let played = join_and_rest(&mut cluster);
    cluster.end(played, &|said| eprintln!("{said}"))
}

fn join_and_rest(cluster: &mut Cluster) -> Result<()> {
    cluster.add_all()?;
    std::thread::sleep(REST);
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

    /// The name without its hashes, which differ from build to build. So it stands for each instance of a generic function.
    fn pattern(&self) -> String {
        let name = self.name.split_once(".llvm.").map_or(self.name, |(name, _)| name);
        let before_hash = name.len().checked_sub("17h0123456789abcdefE".len()).and_then(|at| name.split_at_checked(at));
        match before_hash {
            Some((path, hash)) if hash.starts_with("17h") => format!("{path}17h*"),
            _ => format!("{name}*"),
        }
    }
}

fn script(map: &str, used: &BTreeSet<u64>) -> Result<String> {
    let mut crates: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    let sections = map.lines().filter_map(Section::read);
    for section in sections.filter(|section| used.range(section.addresses.clone()).next().is_some()) {
        if let Some(objects) = section.objects() {
            crates.entry(objects).or_default().insert(section.pattern());
        }
    }
    ensure!(!crates.is_empty(), "no function of the linker's map has run; is the linker lld?");
    let list = |(objects, patterns)| format!("{objects}(\n{}\n)\n", Vec::from_iter(patterns).join("\n"));
    let lists: String = crates.into_iter().map(list).collect();
    let origin = "/* Written by `cargo xtask link-order`; docs/nodes.md#memory says what for. */";
    // The one place that suits rustc's lld, zig's and GNU ld alike.
    Ok(format!("{origin}\nSECTIONS {{ .text : {{\n{lists}*(.text .text.*)\n}} }} INSERT BEFORE .plt;\n"))
}

#[cfg(test)]
mod tests {
    use super::*;

    const MAP: &str = "\
    1000 1000 500 64 .text
    1000 1000  10 16   /a b/xebec-1f.xebec.2e-cgu.0.rcgu.o:(.text._ZN5xebec4main17h0123456789abcdefE)
    1000 1000  10  1     xebec::main::h0123456789abcdef
    1010 1010  20 16   /a b/xebec-1f.xebec.2e-cgu.0.rcgu.o:(.text._ZN5xebec3get17h0123456789abcdefE)
    1030 1030  10 16   /a b/xebec-1f.h2-3d.h2.4c-cgu.1.rcgu.o.rcgu.o:(.text._ZN2h24poll17h0123456789abcdefE.llvm.77)
    1040 1040  10 16   /a b/xebec-1f.std-5b.std.6a-cgu.0.rcgu.o.rcgu.o:(.text._RNvCs1_3std4exit)
    1050 1050  10 16   /a b/libring-79.rlib(aes.o):(.text)";

    #[test]
    fn the_functions_that_ran_are_listed_by_crate_and_without_hashes() {
        let profile = "ob=/bin/xebec\nfn=main\n0x1008 0 1\ncob=/lib/libc.so\n0x1030 0 1\n0x104f 0 1\n0x1050 0 1\n\
                       ob=/lib/libc.so\n0x1010 0 1";
        let written = script(MAP, &addresses(profile, Path::new("/bin/xebec"))).unwrap();
        let expected = "SECTIONS { .text : { *.h2.*-cgu.*( .text._ZN2h24poll17h* ) *.std.*-cgu.*( .text._RNvCs1_3std4exit* ) \
                        *.xebec.*-cgu.*( .text._ZN5xebec4main17h* ) *libring-*( .text* ) \
                        *(.text .text.*) } } INSERT BEFORE .plt;";
        assert_eq!(Vec::from_iter(written.lines().skip(1)).join(" "), expected);
    }

    #[test]
    fn a_profile_of_something_else_is_refused() {
        assert!(script(MAP, &addresses("ob=/bin/sh\n0x1008 0 1", Path::new("/bin/xebec"))).is_err());
    }
}
