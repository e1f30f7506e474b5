//! Simulated clusters. See the library's documentation.
#![allow(clippy::print_stdout, reason = "prints results for manual runs")]

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use xebec_sim::{Campaign, Fault, Incident, LatencyScenario, Mutant, Outage, Report, Scenario};

/// Runs seeds from 1 on for one minute. `cargo xtask sim` overrides this with `XEBEC_SIM_SECONDS` and `XEBEC_SIM_FROM`.
#[test]
fn seeds() {
    let duration = Duration::from_secs(env_number("XEBEC_SIM_SECONDS").unwrap_or(60));
    let first = env_number("XEBEC_SIM_FROM").unwrap_or(1);
    let (seeds, requests, faults) = (AtomicU64::new(0), AtomicU64::new(0), AtomicU64::new(0));
    let failed = Campaign { first, lasts: duration }.run(|report| {
        println!("{}", summary(report));
        seeds.fetch_add(1, Ordering::Relaxed);
        requests.fetch_add(report.requests as u64, Ordering::Relaxed);
        faults.fetch_add(report.faults.values().sum(), Ordering::Relaxed);
    });
    let [seeds, requests, faults] = [seeds, requests, faults].map(AtomicU64::into_inner);
    println!(
        "{seeds} seeds from {first}: {requests} requests, {faults} faults, {} failed; load {}",
        failed.len(),
        load()
    );
    for report in &failed {
        println!("{report:#?}");
        println!("to reproduce: cargo xtask sim --seed {}", report.seed);
    }
    assert!(seeds > 0 && failed.is_empty(), "{} of {seeds} seeds failed", failed.len());
}

/// Runs the seed that `cargo xtask sim --seed` passes in `XEBEC_SIM_SEED`.
#[test]
#[ignore = "run by `cargo xtask sim --seed SEED`"]
fn one_seed() {
    let seed = env_number("XEBEC_SIM_SEED").expect("XEBEC_SIM_SEED must be set");
    let report = Scenario::with_seed(seed).run();
    println!("{report:#?}");
    assert!(report.passed());
}

#[test]
fn same_seed_gives_the_same_history() {
    let [first, second] =
        [(); 2].map(|()| Scenario { faults_for: Duration::from_secs(3), ..Scenario::with_seed(42) }.run());
    assert!(first.requests > 100, "{first:?}");
    assert_eq!(first.fingerprint, second.fingerprint);
    let other = Scenario { faults_for: Duration::from_secs(1), ..Scenario::with_seed(43) }.run();
    assert_ne!(first.fingerprint, other.fingerprint);
}

#[test]
fn concurrent_simulations_do_not_affect_each_other() {
    let [first, other, second, another] = std::thread::scope(|scope| {
        let concurrent = [1, 2, 1, 2].map(|seed| scope.spawn(move || Scenario::with_seed(seed).run()));
        concurrent.map(|run| run.join().expect("the simulation returns a report").fingerprint)
    });
    assert_eq!((first, other), (second, another));
}

#[test]
fn stale_read_is_caught() {
    assert_caught(Mutant::StaleRead, 3);
}

#[test]
fn skipped_sync_is_caught() {
    assert_caught(Mutant::SkippedSync, 4);
}

#[test]
fn dropped_watch_event_is_caught() {
    assert_caught(Mutant::DroppedEvent, 2);
}

/// openraft's own assertions may detect the bug first and end the simulation; this test only counts violations that our
/// checks find in the history up to then.
#[test]
fn off_by_one_quorum_is_caught() {
    assert_caught(Mutant::ShortQuorum, 8);
}

/// A panic inside openraft must not affect other seeds.
#[test]
fn panic_fails_only_its_seed_and_is_reported() {
    let report = Scenario { mutant: Some(Mutant::Panic), ..Scenario::with_seed(7) }.run();
    let message = report.panic.as_ref().expect("the panic is reported");
    assert!(message.contains("injected panic") && !report.passed() && report.requests > 0, "{report:?}");
    assert!(report.violations.is_empty(), "the history before the panic has no violations: {report:?}");
    let next = Scenario { faults_for: Duration::from_secs(1), ..Scenario::with_seed(8) }.run();
    assert!(next.passed(), "{next:?}");
}

#[test]
fn gap_after_compaction_is_caught() {
    assert_caught(Mutant::CompactionGap, 4);
}

/// Asserts that one of the first `max_seeds` seeds detects the mutant.
fn assert_caught(mutant: Mutant, max_seeds: u64) {
    for seed in 1..=max_seeds {
        let report = Scenario { mutant: Some(mutant), ..Scenario::with_seed(seed) }.run();
        if let Some(violation) = report.violations.first() {
            println!("{mutant:?} caught by seed {seed}: {violation} (panic: {:?})", report.panic);
            return;
        }
    }
    panic!("{mutant:?} was not caught within {max_seeds} seeds");
}

/// A leader that can send but not receive must not prevent the others from writing.
#[test]
fn one_way_cuts_heal_within_two_seconds() {
    let seeds = env_number("XEBEC_SIM_OUTAGES").unwrap_or(4);
    let measure = |watchdog| {
        let outage = |seed| Outage { seed, fault: Fault::DeafLeader, watchdog }.measure();
        let mut gaps: Vec<Duration> = (1..=seeds).map(outage).collect();
        gaps.sort_unstable();
        let (median, longest) = (gaps[gaps.len() / 2], gaps[gaps.len() - 1]);
        println!("watchdog {watchdog}: {seeds} one-way cuts, no write for {median:?} (p50), {longest:?} (max)");
        longest
    };
    assert!(measure(true) <= Duration::from_secs(2));
    if env_number("XEBEC_SIM_OUTAGES").is_some() {
        measure(false);
    }
}

#[test]
fn masters_on_two_continents_keep_their_leader() {
    for seed in 1..=3 {
        let (terms, done) = LatencyScenario { seed, latency: Duration::from_millis(125) }.measure();
        println!("seed {seed}: {done} requests, {terms} terms");
        assert!(terms == 0 && done > 0, "seed {seed}: {terms} elections, {done} requests");
    }
}

#[test]
fn incident_that_shortens_a_log_loses_no_write() {
    assert_survived(&[Incident::LostSegment, Incident::ZeroedSegment, Incident::LostWrites, Incident::OldDisk], 3);
    assert_survived(&[Incident::LostWritesAndMark], 1);
}

#[test]
fn incident_that_forks_the_history_stops_the_minority() {
    assert_survived(&[Incident::ForkWhileDown, Incident::ForkWhileCutOff, Incident::ForkBeyondLog], 3);
}

#[test]
fn incident_with_a_snapshot_is_repaired() {
    assert_survived(&[Incident::DamagedSnapshot, Incident::LostSnapshot], 1);
}

#[test]
fn incident_on_a_link_stops_neither_writes_nor_repair() {
    assert_survived(&[Incident::SlowEntries, Incident::SlowSnapshot, Incident::FarApart], 1);
}

/// `XEBEC_SIM_INCIDENTS` overrides the number of seeds.
fn assert_survived(incidents: &[Incident], seeds: u64) {
    let mut failures = Vec::new();
    for incident in incidents {
        for seed in 1..=env_number("XEBEC_SIM_INCIDENTS").unwrap_or(seeds) {
            failures.extend(incident.run(seed).err().map(|error| format!("{incident:?}, seed {seed}: {error}")));
        }
    }
    assert!(failures.is_empty(), "{failures:#?}");
}

fn summary(report: &Report) -> String {
    let Report { seed, requests, revisions, simulated, .. } = report;
    let faults: u64 = report.faults.values().sum();
    format!("seed {seed}: {requests} requests, {revisions} revisions, {faults} faults in {simulated:?}")
}

fn load() -> String {
    std::fs::read_to_string("/proc/loadavg").unwrap_or_default().trim().to_owned()
}

fn env_number(variable: &str) -> Option<u64> {
    let text = std::env::var(variable).ok()?;
    Some(text.parse().unwrap_or_else(|_| panic!("{variable} must be a number, it is {text:?}")))
}
