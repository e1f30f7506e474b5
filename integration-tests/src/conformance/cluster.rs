//! The temporary cluster for conformance tests: three masters and two workers, as released.

use std::path::PathBuf;

use anyhow::Result;

use super::images::images;
use super::run::run;
use super::{Outcome, TestBinaries, TestSelection};
use crate::artifacts::Artifacts;
use crate::cluster::Cluster;
use crate::images::Image;
use crate::plans;

/// Starts a cluster from the `xebec` binary, runs the selected tests on it, and stops it. Reports progress through
/// `log`.
pub fn run_on_new_cluster(
    binaries: &TestBinaries,
    xebec: PathBuf,
    selection: &TestSelection,
    log: &dyn Fn(&str),
) -> Result<Vec<Outcome>> {
    log("building images");
    let mut cluster = prepare_cluster(xebec, images(binaries)?)?;
    if selection.beyond {
        cluster.isolate_workers();
    }
    start_and_run(cluster, log, |cluster| run(binaries, cluster, selection))
}

/// Like `run_on_new_cluster`, for any test whose pods need `images`.
pub(crate) fn with_cluster<T>(
    xebec: PathBuf,
    images: Vec<Image>,
    log: &dyn Fn(&str),
    test: impl FnOnce(&Cluster) -> Result<T>,
) -> Result<T> {
    start_and_run(prepare_cluster(xebec, images)?, log, test)
}

fn prepare_cluster(xebec: PathBuf, images: Vec<Image>) -> Result<Cluster> {
    let mut cluster = Cluster::prepare(plans::conformance(), Artifacts { xebec, till: None })?;
    cluster.preload_images(images);
    Ok(cluster)
}

fn start_and_run<T>(mut cluster: Cluster, log: &dyn Fn(&str), test: impl FnOnce(&Cluster) -> Result<T>) -> Result<T> {
    log("starting three masters and two workers");
    let outcomes = cluster.add_all().and_then(|()| {
        log("running the tests");
        test(&cluster)
    });
    cluster.save_logs_and_stop(log);
    outcomes
}
