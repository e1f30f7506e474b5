//! The cluster that the tests run on: three masters and two workers as they are released, gone afterwards.

use std::path::PathBuf;

use anyhow::Result;

use super::images::images;
use super::run::run;
use super::{Outcome, Programs, TestSelection};
use crate::artifacts::Artifacts;
use crate::cluster::Cluster;
use crate::images::Image;
use crate::plans;

/// Starts a cluster of this program, runs the tests on it, and ends it. `say` hears what happens.
pub fn on_a_cluster(
    programs: &Programs,
    xebec: PathBuf,
    wanted: &TestSelection,
    say: &dyn Fn(&str),
) -> Result<Vec<Outcome>> {
    say("making images");
    let mut cluster = prepared(xebec, images(programs)?)?;
    if wanted.beyond {
        cluster.isolate_workers();
    }
    play(cluster, say, |cluster| run(programs, cluster, wanted))
}

/// The same for any tests, whose pods need these images.
pub(crate) fn with_a_cluster<T>(
    xebec: PathBuf,
    images: Vec<Image>,
    say: &dyn Fn(&str),
    test: impl FnOnce(&Cluster) -> Result<T>,
) -> Result<T> {
    play(prepared(xebec, images)?, say, test)
}

fn prepared(xebec: PathBuf, images: Vec<Image>) -> Result<Cluster> {
    let mut cluster = Cluster::prepare(plans::conformance(), Artifacts { xebec, till: None })?;
    cluster.offer(images);
    Ok(cluster)
}

fn play<T>(mut cluster: Cluster, say: &dyn Fn(&str), test: impl FnOnce(&Cluster) -> Result<T>) -> Result<T> {
    say("starting three masters and two workers");
    let outcomes = cluster.add_all().and_then(|()| {
        say("running the tests");
        test(&cluster)
    });
    cluster.leave(say);
    outcomes
}
