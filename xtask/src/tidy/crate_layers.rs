//! Crate layering: a crate may use only crates in lower layers, and pure crates may use nothing that does I/O.

use anyhow::{Context, Result};
use cargo_metadata::{Dependency, DependencyKind, Metadata, MetadataCommand, Package};

use super::{Finding, SourceTree};

/// A workspace crate and its layer.
struct Member {
    name: &'static str,
    layer: u8,
    /// Whether the crate is pure logic: no I/O, clock or randomness.
    pure: bool,
    /// Crates that it must not depend on, even if they are in a lower layer.
    forbidden: &'static [&'static str],
}

const fn member(name: &'static str, layer: u8) -> Member {
    Member { name, layer, pure: false, forbidden: &[] }
}

const fn pure(name: &'static str, layer: u8) -> Member {
    Member { name, layer, pure: true, forbidden: &[] }
}

/// Nodes and the CLI have no direct access to the store.
const fn without_store(name: &'static str, layer: u8) -> Member {
    Member { forbidden: &["xebec-store", "xebec-kv"], ..member(name, layer) }
}

/// Crates that know API objects. The store holds opaque bytes, and its tests treat masters as a black box.
const API: &[&str] = &["xebec-api", "xebec-model", "xebec-kinds", "xebec-apiserver", "xebec-control-plane"];

const PRODUCT: &[&str] = &[
    "xebec",
    "xebec-api",
    "xebec-apiserver",
    "xebec-cel",
    "xebec-control-plane",
    "xebec-controllers",
    "xebec-history",
    "xebec-ingress",
    "xebec-kinds",
    "xebec-kv",
    "xebec-model",
    "xebec-node-agent",
    "xebec-node-plan",
    "xebec-scheduler",
    "xebec-store",
];

const TABLE: [Member; 37] = [
    pure("xebec-backoff", 0),
    pure("xebec-console", 0),
    Member { forbidden: API, ..pure("xebec-cel", 0) },
    Member { forbidden: API, ..pure("xebec-go-template", 0) },
    Member { forbidden: API, ..pure("xebec-jsonpath", 0) },
    Member { forbidden: API, ..pure("xebec-kv", 0) },
    member("xebec-proto", 0),
    member("xebec-test-support", 0),
    // Called by containerd-client's build script.
    member("tonic-prost-build", 0),
    // The histogram in which openraft records its batch sizes.
    pure("base2histogram", 0),
    member("till", 0),
    pure("xebec-model", 1),
    Member { forbidden: API, ..member("xebec-store", 1) },
    // Black-box tests, which must not link the product.
    Member { forbidden: PRODUCT, ..member("xebec-integration-tests", 1) },
    pure("xebec-corefile", 2),
    pure("xebec-gateway", 2),
    pure("xebec-kinds", 2),
    member("xebec-cli-input", 2),
    pure("xebec-scheduler", 3),
    pure("xebec-controllers", 3),
    pure("xebec-node-plan", 3),
    without_store("xebec-ingress", 3),
    without_store("xebec-node-host", 4),
    without_store("xebec-node-client", 4),
    without_store("xebec-node-network", 5),
    without_store("xebec-node-agent", 6),
    member("xebec-apiserver", 7),
    member("xebec-history", 8),
    member("xebec-kustomize", 8),
    member("xebec-control-plane", 9),
    without_store("xebec", 10),
    member("xebec-fuzz", 10),
    Member { forbidden: API, ..member("xebec-sim", 11) },
    Member { forbidden: API, ..member("xebec-bench", 11) },
    member("xtask", 11),
    member("xebec-features", 11),
    // Re-exports for users outside the workspace.
    pure("xebec-api", 12),
];

/// Crates that perform I/O. A pure crate may not use them, not even in tests.
const IO_CRATES: [&str; 20] = [
    "async-trait",
    "axum",
    "containerd-client",
    "futures",
    "hyper",
    "hyper-util",
    "libc",
    "netlink-packet-route",
    "nix",
    "openraft",
    "rand",
    "reqwest",
    "rtnetlink",
    "rustls",
    "sled",
    "tokio",
    "tokio-stream",
    "tokio-util",
    "tonic",
    "tracing-subscriber",
];

pub(super) fn check(tree: &SourceTree) -> Result<Vec<Finding>> {
    let manifest = tree.root.join("Cargo.toml");
    let metadata = MetadataCommand::new()
        .manifest_path(manifest)
        .no_deps()
        .exec()
        .context("list the crates with cargo metadata")?;
    let mut findings: Vec<_> = metadata.packages.iter().flat_map(|package| check_package(&metadata, package)).collect();
    findings.extend(missing_crates(&metadata));
    Ok(findings)
}

fn missing_crates(metadata: &Metadata) -> Vec<Finding> {
    let exists = |member: &&Member| metadata.packages.iter().any(|package| package.name.as_str() == member.name);
    let missing = TABLE.iter().filter(|member| !exists(member));
    missing
        .map(|member| {
            finding(
                "xtask/src/tidy/crate_layers.rs",
                format!("{} is in the layer table but not in the workspace", member.name),
            )
        })
        .collect()
}

fn check_package(metadata: &Metadata, package: &Package) -> Vec<Finding> {
    let root = metadata.workspace_root.as_str();
    let manifest =
        package.manifest_path.as_str().strip_prefix(root).unwrap_or_default().trim_start_matches('/').to_owned();
    let Some(member) = find(package.name.as_str()) else {
        return vec![finding(&manifest, format!("{} is missing from the layer table", package.name))];
    };
    // Ignore published crates that have the same name as a workspace crate.
    let is_relevant = |dependency: &&Dependency| dependency.path.is_some() || find(&dependency.name).is_none();
    let dependencies = package.dependencies.iter().filter(is_relevant);
    let dependencies = dependencies.map(|dependency| (dependency.name.as_str(), dependency.kind));
    dependencies
        .filter_map(|(name, kind)| problem(member, name, kind))
        .map(|problem| finding(&manifest, problem))
        .collect()
}

fn find(name: &str) -> Option<&'static Member> {
    TABLE.iter().find(|member| member.name == name)
}

fn finding(path: &str, problem: String) -> Finding {
    Finding { rule: "crate-layers", path: path.to_owned(), problem }
}

fn problem(member: &Member, dependency: &str, kind: DependencyKind) -> Option<String> {
    if member.pure && IO_CRATES.contains(&dependency) {
        return Some(format!("a pure crate must not use {dependency}: pass the data in as an argument instead"));
    }
    if member.forbidden.contains(&dependency) {
        return Some(format!("{} must not depend on {dependency}", member.name));
    }
    let other = find(dependency)?;
    let too_high = other.layer >= member.layer && kind != DependencyKind::Development;
    too_high.then(|| format!("layer {} must not use {dependency} of layer {}", member.layer, other.layer))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(name: &str, dependency: &str, allowed: bool) {
        let member = find(name).expect("the crate is in the layer table");
        assert_eq!(problem(member, dependency, DependencyKind::Normal).is_none(), allowed, "{name} -> {dependency}");
    }

    #[test]
    fn layer_table_enforces_the_architecture_invariants() {
        check("xebec-control-plane", "xebec-store", true);
        check("xebec-store", "xebec-control-plane", false);
        check("xebec-node-agent", "xebec-store", false);
        check("xebec-node-agent", "xebec-control-plane", false);
        check("xebec-kv", "tokio", false);
        check("xebec-kv", "imbl", true);
        check("xebec-model", "xebec-cel", true);
        check("xebec-cel", "xebec-model", false);
        check("xebec-integration-tests", "xebec-model", false);
        check("xebec-model", "xebec-kinds", false);
    }
}
