//! Tests `install.sh` against a release served on loopback. Its PATH contains only the tools that it needs and the
//! fakes in `testdata/`, so it cannot reach the machine's package manager.

use std::collections::BTreeMap;
use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};
use std::os::unix::fs::symlink;
use std::path::PathBuf;
use std::process::{Command, Output, Stdio};
use std::time::Duration;

use xebec_integration_tests::artifacts::workspace;
use xebec_integration_tests::machine::Need;
use xebec_integration_tests::skip;

use super::contents::ReleaseFile;
use super::platform::Platform;
use super::{archive, debian};
use crate::checksum::sha256;

const SCRIPT: &str = include_str!("../../../install.sh");
const VERSION: &str = "7.8.9";
const AMD64: Platform = Platform("amd64");
const ARM64: Platform = Platform("arm64");
const CURL: Need = Need::Program("curl");
const TOOLS: [&str; 11] = ["chmod", "cp", "curl", "grep", "gzip", "mkdir", "mktemp", "mv", "rm", "sha256sum", "tar"];
const FAKES: [(&str, &str); 4] =
    [("apt-get", "fake-apt-get"), ("dpkg", "fake-apt-get"), ("id", "fake-id"), ("uname", "fake-uname")];

/// File names and contents.
type Release = BTreeMap<String, Vec<u8>>;

fn binary(platform: Platform, exit_code: u8) -> Vec<u8> {
    format!("#!/bin/sh\n# {}\nexit {exit_code}\n", platform.0).into_bytes()
}

/// Builds a release with the production naming and packaging code. Its binaries exit with `exit_code`.
fn release(exit_code: u8) -> Release {
    let mut release = Release::new();
    for platform in [AMD64, ARM64] {
        let (installed, archived) = ("usr/bin/xebec".to_owned(), Some("xebec".to_owned()));
        let files = [ReleaseFile { installed, archived, mode: 0o755, content: binary(platform, exit_code) }];
        release.insert(debian::name(VERSION, platform), debian::package(VERSION, platform, &[], &files, 0).unwrap());
        release.insert(archive::name(VERSION, platform), archive::archive(VERSION, platform, &files, 0).unwrap());
    }
    let lines: Vec<String> = release.iter().map(|(name, content)| format!("{}  {name}\n", sha256(content))).collect();
    release.insert("SHA256SUMS".to_owned(), lines.concat().into_bytes());
    release
}

/// Serves the release until the test process exits, and returns its base URL.
fn serve(release: Release) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}/release", listener.local_addr().unwrap());
    std::thread::spawn(move || listener.incoming().for_each(|stream| respond(stream.unwrap(), &release)));
    url
}

fn respond(mut stream: TcpStream, release: &Release) {
    stream.set_read_timeout(Some(Duration::from_secs(120))).unwrap();
    let lines = BufReader::new(&stream).lines().map(Result::unwrap);
    let head: Vec<String> = lines.take_while(|line| !line.is_empty()).collect();
    let name = head[0].split(' ').nth(1).and_then(|path| path.strip_prefix("/release/"));
    let (status, body) = match name.and_then(|name| release.get(name)) {
        Some(content) => ("200 OK", content.clone()),
        None => ("404 Not Found", Vec::new()),
    };
    let head = format!("HTTP/1.1 {status}\r\nContent-Length: {}\r\nConnection: close\r\n\r\n", body.len());
    stream.write_all(&[head.into_bytes(), body].concat()).unwrap();
}

fn find_tool(name: &str) -> PathBuf {
    let path = std::env::var_os("PATH").unwrap();
    let found = std::env::split_paths(&path).map(|directory| directory.join(name)).find(|tool| tool.is_file());
    found.unwrap_or_else(|| panic!("the tests of install.sh need `{name}` on the PATH"))
}

/// A temporary directory that holds the script's PATH, TMPDIR and prefix, and the calls recorded by the fakes.
struct Sandbox {
    root: PathBuf,
    url: String,
}

impl Sandbox {
    fn new(test: &str, release: Release) -> Sandbox {
        let root = std::env::temp_dir().join(format!("xebec-install-{test}-{}", std::process::id()));
        for directory in ["path", "prefix/bin", "records", "tmp"] {
            fs::create_dir_all(root.join(directory)).unwrap();
        }
        for tool in TOOLS {
            symlink(find_tool(tool), root.join("path").join(tool)).unwrap();
        }
        let testdata = workspace().join("xtask/src/package/testdata");
        for (tool, fake) in FAKES {
            symlink(testdata.join(fake), root.join("path").join(tool)).unwrap();
        }
        Sandbox { root, url: serve(release) }
    }

    /// Pipes `script` into a shell, as `curl … | sh -s -- BASE_URL` does.
    fn run(&self, script: &str, options: &[&str], variables: &[(&str, &str)]) -> Output {
        let mut shell = Command::new(find_tool("sh"));
        shell.args(["-s", "--"]).args(options).arg(&self.url).env_clear().envs(variables.iter().copied());
        for (variable, directory) in [("PATH", "path"), ("TMPDIR", "tmp"), ("FAKE_RECORDS", "records")] {
            shell.env(variable, self.root.join(directory));
        }
        let mut child = shell.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
        child.stdin.take().unwrap().write_all(script.as_bytes()).unwrap();
        let output = child.wait_with_output().unwrap();
        assert!(self.list("tmp").is_empty(), "temporary files are left: {output:?}");
        output
    }

    fn install_package(&self, variables: &[(&str, &str)]) -> Output {
        self.run(SCRIPT, &[], variables)
    }

    fn install_archive(&self, variables: &[(&str, &str)]) -> Output {
        self.run(SCRIPT, &["--prefix", self.root.join("prefix").to_str().unwrap()], variables)
    }

    fn list(&self, directory: &str) -> Vec<String> {
        let entries = fs::read_dir(self.root.join(directory)).unwrap();
        entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect()
    }

    fn read(&self, path: &str) -> Vec<u8> {
        fs::read(self.root.join(path)).unwrap()
    }

    /// Asserts that both installation methods fail with `message` and install nothing.
    fn assert_refused(&self, variables: &[(&str, &str)], message: &str) {
        assert_failed(&self.install_package(variables), message);
        assert_failed(&self.install_archive(variables), message);
        assert!(self.list("records").is_empty(), "apt-get was called");
        assert!(self.list("prefix/bin").is_empty(), "a file was installed");
    }
}

impl Drop for Sandbox {
    fn drop(&mut self) {
        if let Err(error) = fs::remove_dir_all(&self.root) {
            eprintln!("cannot remove {}: {error}", self.root.display());
        }
    }
}

fn assert_installed(output: &Output) {
    let stdout = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success(), "{output:?}");
    assert!(stdout.contains(&format!("Installed Xebec {VERSION} as ")), "{stdout}");
    assert!(stdout.contains("xebec install server --cluster-init"), "{stdout}");
}

fn assert_failed(output: &Output, message: &str) {
    assert_eq!(output.status.code(), Some(1), "{output:?}");
    assert!(String::from_utf8_lossy(&output.stderr).contains(message), "no {message:?} in {output:?}");
}

#[test]
fn machine_with_apt_gets_the_package_of_its_architecture() {
    if skip::unless(CURL) {
        return;
    }
    let release = release(0);
    let sandbox = Sandbox::new("package", release.clone());
    for (architecture, platform) in [("x86_64", AMD64), ("aarch64", ARM64)] {
        assert_installed(&sandbox.install_package(&[("FAKE_ARCHITECTURE", architecture)]));
        assert_eq!(sandbox.read("records/package"), release[&debian::name(VERSION, platform)]);
    }
    assert!(sandbox.read("records/apt-get").starts_with(b"update\ninstall --yes "));
}

#[test]
fn prefix_gets_the_binary_of_the_machines_architecture() {
    if skip::unless(CURL) {
        return;
    }
    let sandbox = Sandbox::new("archive", release(0));
    for (architecture, platform) in [("x86_64", AMD64), ("aarch64", ARM64)] {
        assert_installed(&sandbox.install_archive(&[("FAKE_ARCHITECTURE", architecture)]));
        assert_eq!(sandbox.read("prefix/bin/xebec"), binary(platform, 0));
        assert_eq!(sandbox.list("prefix/bin"), ["xebec"]);
    }
    assert!(sandbox.list("records").is_empty(), "apt-get was called");
}

#[test]
fn machine_without_apt_selects_the_archive() {
    if skip::unless(CURL) {
        return;
    }
    // Without its archive the script stops before it could write to the default prefix.
    let mut release = release(0);
    let name = archive::name(VERSION, AMD64);
    release.remove(&name);
    let sandbox = Sandbox::new("no-apt", release);
    fs::remove_file(sandbox.root.join("path/apt-get")).unwrap();
    assert_failed(&sandbox.run(SCRIPT, &[], &[]), &format!("cannot download {}/{name}", sandbox.url));
}

#[test]
fn wget_is_used_without_curl() {
    if skip::unless(CURL) || skip::unless(Need::Program("busybox")) {
        return;
    }
    let sandbox = Sandbox::new("wget", release(0));
    fs::remove_file(sandbox.root.join("path/curl")).unwrap();
    symlink(find_tool("busybox"), sandbox.root.join("path/wget")).unwrap();
    assert_installed(&sandbox.install_archive(&[]));
    assert_eq!(sandbox.read("prefix/bin/xebec"), binary(AMD64, 0));
}

#[test]
fn wrong_checksum_installs_nothing() {
    if skip::unless(CURL) {
        return;
    }
    let mut tampered = release(0);
    tampered.insert("SHA256SUMS".to_owned(), release(1)["SHA256SUMS"].clone());
    Sandbox::new("checksum", tampered).assert_refused(&[], "wrong checksum");
}

#[test]
fn missing_file_installs_nothing() {
    if skip::unless(CURL) {
        return;
    }
    let mut only_sums = release(0);
    only_sums.retain(|name, _| name == "SHA256SUMS");
    Sandbox::new("no-file", only_sums).assert_refused(&[], "cannot download");
    Sandbox::new("no-sums", Release::new()).assert_refused(&[], "/SHA256SUMS; check BASE_URL");
}

#[test]
fn checksums_must_list_exactly_one_file_for_the_machine() {
    if skip::unless(CURL) {
        return;
    }
    let mut release = release(0);
    let twice = release["SHA256SUMS"].repeat(2);
    release.insert("SHA256SUMS".to_owned(), twice);
    Sandbox::new("twice", release.clone()).assert_refused(&[], "lists more than one");
    release.insert("SHA256SUMS".to_owned(), b"<html>Sign in</html>\n".to_vec());
    Sandbox::new("unlisted", release).assert_refused(&[], "lists no");
}

#[test]
fn unknown_architecture_installs_nothing() {
    if skip::unless(CURL) {
        return;
    }
    let sandbox = Sandbox::new("architecture", release(0));
    sandbox.assert_refused(&[("FAKE_ARCHITECTURE", "mips")], "no release for the architecture mips");
}

#[test]
fn package_needs_root_and_a_failure_of_apt_is_reported() {
    if skip::unless(CURL) {
        return;
    }
    let sandbox = Sandbox::new("apt", release(0));
    assert_failed(&sandbox.install_package(&[("FAKE_UID", "1000")]), "needs root");
    assert_failed(&sandbox.install_package(&[("FAKE_APT_STATUS", "100")]), "apt-get could not install");
}

#[test]
fn broken_binary_does_not_replace_the_installed_binary() {
    if skip::unless(CURL) {
        return;
    }
    let sandbox = Sandbox::new("broken", release(1));
    fs::write(sandbox.root.join("prefix/bin/xebec"), "old").unwrap();
    assert_failed(&sandbox.install_archive(&[]), "does not run on this machine");
    assert_eq!(sandbox.read("prefix/bin/xebec"), b"old");
    assert_eq!(sandbox.list("prefix/bin"), ["xebec"]);
}

#[test]
fn truncated_script_does_nothing() {
    if skip::unless(CURL) {
        return;
    }
    let sandbox = Sandbox::new("truncated", release(0));
    let last_brace = SCRIPT.rfind('}').unwrap();
    for length in (0..last_brace).step_by(500).chain(last_brace - 25..=last_brace) {
        let output = sandbox.run(&SCRIPT[..length], &[], &[]);
        assert!(output.stdout.is_empty() && sandbox.list("records").is_empty(), "{length} bytes: {output:?}");
    }
}
