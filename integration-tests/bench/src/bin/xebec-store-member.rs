//! Runs one store member as a process. See [`xebec_bench::member`].

/// The same allocator as in `xebec`.
#[path = "../../../../cli/src/allocator.rs"]
mod allocator;

use anyhow::{Context, Result};
use clap::Parser;
use tokio::runtime::Builder;
use xebec_bench::member::{MemberOptions, run};

/// Run one member of a Xebec store, with the subset of etcd's gRPC API that the benchmark needs
#[derive(Parser)]
#[command(name = "xebec-store-member")]
struct Arguments {
    #[command(flatten)]
    member: MemberOptions,
}

fn main() -> Result<()> {
    let Arguments { member } = Arguments::parse();
    tracing_subscriber::fmt().with_writer(std::io::stderr).with_env_filter(filter()).init();
    let mut runtime = match member.threads {
        1 => Builder::new_current_thread(),
        _ => Builder::new_multi_thread(),
    };
    if member.threads > 1 {
        runtime.worker_threads(member.threads);
    }
    runtime.enable_all().build().context("start the runtime")?.block_on(run(member))
}

fn filter() -> tracing_subscriber::EnvFilter {
    tracing_subscriber::EnvFilter::try_from_default_env().unwrap_or_else(|_| "warn".into())
}
