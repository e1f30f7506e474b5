//! The member process: a store that executes commands from standard input.
//!
//! A command is `<number> <words>`, and its response is `@ <number> ok …` or `@ <number> error …`. Commands run
//! concurrently. The first response, numbered 0, reports whether the store opened.

use std::io::Write;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::time::Instant;
use xebec_store::kv::{Op, Txn};
use xebec_store::testing::{Fault, Faults, FaultyDisk, Operation, When};
use xebec_store::{Environment, Member, NoObserver, RealDisk, Store, StoreConfig, StoreError, Tuning};
use xebec_test_support::wait;

use super::certificates;

/// Timeout for a command.
pub(crate) const COMMAND_TIMEOUT: Duration = Duration::from_secs(5);
/// Timeout for membership changes and leadership transfers, which may take longer.
const MEMBERSHIP_TIMEOUT: Duration = Duration::from_secs(20);
/// Prefix that distinguishes a member's responses from the test harness's own output.
pub(crate) const RESPONSE_PREFIX: &str = "@ ";
/// Size in bytes of each overwritten value.
pub(crate) const VALUE_BYTES: usize = 500;
/// Overwrites per transaction.
const BATCH: usize = 100;
const MAX_IN_FLIGHT: usize = 16;

/// Runs until the parent exits or kills this process.
pub(crate) fn run() {
    let Ok(dir) = std::env::var("MEMBER_DIR") else { return };
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build();
    runtime.expect("build the tokio runtime").block_on(serve(PathBuf::from(dir)));
}

fn variable(name: &str) -> String {
    std::env::var(name).expect("the parent sets the variable")
}

fn number(name: &str) -> u64 {
    variable(name).parse().expect("the variable is a number")
}

async fn serve(dir: PathBuf) {
    let faults = Faults::default();
    let store = match open(&dir, &faults).await {
        Ok(store) => store,
        Err(error) => return respond(0, &format!("error {error:?}")),
    };
    respond(0, "ok");
    let (sender, mut commands) = tokio::sync::mpsc::channel(64);
    std::thread::spawn(move || {
        std::io::stdin().lines().map_while(Result::ok).for_each(|line| drop(sender.blocking_send(line)))
    });
    while let Some(line) = commands.recv().await {
        let (id, command) = line.split_once(' ').expect("commands start with an ID");
        let (id, command) = (id.parse().expect("the command ID is a number"), command.to_owned());
        let (store, faults) = (store.clone(), faults.clone());
        tokio::spawn(async move {
            let result = execute(&store, &faults, &command).await;
            respond(id, &result.map_or_else(|error| format!("error {error:?}"), |text| format!("ok {text}")));
        });
    }
}

async fn open(dir: &Path, faults: &Faults) -> Result<Store, StoreError> {
    let (id, address) = (number("MEMBER_ID"), variable("MEMBER_ADDRESS"));
    let listener = listen(address.parse().expect("MEMBER_ADDRESS is a socket address")).await;
    let disk = Arc::new(FaultyDisk::new(Arc::new(RealDisk), faults.clone()));
    let tls = certificates::peer_tls(Path::new(&variable("MEMBER_CERTIFICATES")), id);
    let environment = Environment { disk, ..Environment::real(listener, tls) };
    let config = StoreConfig {
        data_dir: dir.join("store"),
        cluster_id: "processes".to_owned(),
        node_id: id,
        has_history: number("MEMBER_HISTORY") == 1,
        name: format!("m{id}"),
        peer_address: address.clone(),
        api_address: address.clone(),
        world: environment,
        observer: Arc::new(NoObserver),
        tuning: Tuning {
            segment_bytes: number("MEMBER_SEGMENT"),
            snapshot_entries: number("MEMBER_SNAPSHOT_ENTRIES"),
            history_revisions: number("MEMBER_HISTORY_REVISIONS"),
            history_age: Duration::from_secs(number("MEMBER_HISTORY_SECONDS")),
            space_reserve: number("MEMBER_RESERVE"),
            ..Tuning::default()
        },
    };
    Store::open(config).await
}

/// Retries the bind, because the port of a member that was just killed may not be free yet.
async fn listen(address: SocketAddr) -> tokio::net::TcpListener {
    let bind = async || tokio::net::TcpListener::bind(address).await.map_err(wait::reason);
    wait::until_async(&address.to_string(), COMMAND_TIMEOUT, bind).await.expect("the address becomes free")
}

/// Sends a response to the parent in a single write.
fn respond(id: u64, execute: &str) {
    let line = format!("{RESPONSE_PREFIX}{id} {execute}\n");
    // Ignore errors: the parent may have exited.
    drop(std::io::stdout().lock().write_all(line.as_bytes()));
}

async fn execute(store: &Store, faults: &Faults, command: &str) -> Result<String, StoreError> {
    let (deadline, membership_deadline) = (Instant::now() + COMMAND_TIMEOUT, Instant::now() + MEMBERSHIP_TIMEOUT);
    let words: Vec<&str> = command.split(' ').collect();
    let number_at = |n: usize| words[n].parse::<u64>().expect("the argument is a number");
    match words[..] {
        ["initialize"] => store.initialize().await.map(|()| String::new()),
        ["add", _, address] => {
            let (name, address) = (format!("m{}", number_at(1)), address.to_owned());
            let member = Member { id: number_at(1), name, peer_address: address.clone(), api_address: address };
            store.add_member(member, membership_deadline).await.map(|()| String::new())
        }
        ["remove", _] => store.remove_member(number_at(1), membership_deadline).await.map(|()| String::new()),
        ["stop"] => {
            store.clone().shutdown().await;
            Ok(String::new())
        }
        ["put", key, value] => write(store, vec![put(key, value.to_owned(), 0)], deadline).await,
        ["put", key, value, _] => write(store, vec![put(key, value.to_owned(), number_at(3))], deadline).await,
        ["fill", key, _] => write(store, vec![put(key, "x".repeat(number_at(2) as usize), 0)], deadline).await,
        ["write", writer, n] => {
            let ops = vec![
                put(&format!("/w/{writer}/{n}"), n.to_owned(), 0),
                put(&format!("/last/{writer}"), n.to_owned(), 0),
            ];
            write(store, ops, deadline).await
        }
        ["delete", key] => write(store, vec![Op::Delete { key: bytes(key) }], deadline).await,
        ["overwrite", _, _] => overwrite(store, number_at(1) as usize, number_at(2) as usize).await,
        ["lease", _, _] => {
            store.lease_grant(number_at(1), Duration::from_millis(number_at(2)), deadline).await.map(|()| String::new())
        }
        ["barrier"] => store.read_barrier(deadline).await.map(|revision| revision.to_string()),
        ["fault", _, _, _] => {
            inject_fault(faults, words[1], words[2], number_at(3));
            Ok(String::new())
        }
        _ => Ok(query_local(store, &words)),
    }
}

/// Handles the commands that only read this member's local state.
fn query_local(store: &Store, words: &[&str]) -> String {
    let status = store.status();
    match words {
        ["leads"] => status.leadership.is_leader.to_string(),
        ["term"] => status.leadership.term.to_string(),
        ["purged"] => status.purged_index.to_string(),
        ["snapshot"] => status.snapshot_index.to_string(),
        ["held"] => store.state().bytes().to_string(),
        ["live"] => store.state().live_bytes().to_string(),
        ["short"] => status.no_space.to_string(),
        ["range", prefix] => {
            let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
            let state = store.state();
            let found = state.range(prefix.as_bytes(), None).filter(|kv| kv.key.starts_with(prefix.as_bytes()));
            found.map(|kv| format!("{}={}", text(&kv.key), text(&kv.value))).collect::<Vec<_>>().join(" ")
        }
        ["place"] => {
            // If an entry is applied between reading the status and the state, the response differs from the other
            // members' and the parent retries.
            let state = store.state();
            format!("{} {} {:016x}", status.applied_index, state.revision(), state.hash())
        }
        _ => panic!("unknown command {words:?}"),
    }
}

fn inject_fault(faults: &Faults, operation: &str, fault: &str, number: u64) {
    let operation = match operation {
        "sync" => Operation::Sync,
        "none" => return faults.clear(),
        _ => panic!("unknown operation {operation}"),
    };
    match fault {
        "slow" => faults.add(operation, "wal", When::Always, Fault::Slow(Duration::from_millis(number))),
        "eio" => faults.add(operation, "wal", When::Nth(number), Fault::EIO),
        _ => panic!("unknown fault {fault}"),
    }
}

fn bytes(text: &str) -> Bytes {
    Bytes::copy_from_slice(text.as_bytes())
}

fn put(key: &str, value: String, lease: u64) -> Op {
    Op::Put { key: bytes(key), value: value.into(), lease }
}

async fn write(store: &Store, success: Vec<Op>, deadline: Instant) -> Result<String, StoreError> {
    let outcome = store.txn(Txn { success, ..Txn::default() }, deadline).await?;
    Ok(outcome.revision.to_string())
}

/// Retries while there is no quorum, which can happen on an overloaded machine. A write with an unknown outcome is
/// repeated, which is harmless for keys that are overwritten anyway.
async fn write_with_retries(store: &Store, ops: Vec<Op>) -> Result<String, StoreError> {
    let end = Instant::now() + 3 * MEMBERSHIP_TIMEOUT;
    loop {
        match write(store, ops.clone(), Instant::now() + MEMBERSHIP_TIMEOUT).await {
            Err(StoreError::NoQuorum | StoreError::Timeout) if Instant::now() < end => {}
            written => return written,
        }
    }
}

/// Overwrites the same keys repeatedly.
async fn overwrite(store: &Store, count: usize, keys: usize) -> Result<String, StoreError> {
    let value = "v".repeat(VALUE_BYTES);
    let mut in_flight = tokio::task::JoinSet::new();
    for first in (0..count).step_by(BATCH) {
        if in_flight.len() == MAX_IN_FLIGHT {
            in_flight.join_next().await.expect("a write is in flight").expect("no write task panics")?;
        }
        let op = |n: usize| put(&format!("/overwritten/{:06}", n % keys), value.clone(), 0);
        let (store, ops) = (store.clone(), (first..first + BATCH).map(op).collect());
        in_flight.spawn(async move { write_with_retries(&store, ops).await });
    }
    while let Some(done) = in_flight.join_next().await {
        done.expect("no write task panics")?;
    }
    Ok(String::new())
}
