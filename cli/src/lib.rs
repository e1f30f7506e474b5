//! `xebec`, the one binary: masters, node agents, and the client that talks to them.
//!
//! ```text
//! args      what was typed            settings   flags > environment > file > default
//! daemon    server, agent, dev        kubeconfig where the cluster is and who we are
//! install   a service of a daemon     uninstall  takes all of it away again
//! check     whether this machine can run a daemon
//! verbs     one file a client verb    client     one gRPC channel, errors with advice
//! kustomize objects of a folder       print      tables, JSON, YAML, names
//! complete  words for the shell       kuberc     aliases and defaults of commands
//! ```
//!
//! The client speaks gRPC; over REST goes only what has no message there: `--raw`, `proxy`, `metrics.k8s.io`.

mod advice;
mod args;
mod check;
mod client;
mod complete;
mod content;
mod daemon;
mod data;
mod hash;
mod install;
mod jsonpath;
mod kubeconfig;
mod kuberc;
mod kustomize;
mod manifest;
mod merge;
mod print;
mod programs;
mod settings;
mod text;
mod uninstall;
mod verbs;
mod yaml;

use std::ffi::OsString;
use std::process::ExitCode;

use clap::error::ErrorKind;
use clap::{CommandFactory, Parser};

use args::{
    Arguments, AuthCommand, ChangeCommand, Command, Connection, MachineCommand, OperatorCommand, PodCommand,
    WorkloadCommand,
};

/// What clap ends with. 1 may be an answer: that something differs, or is not allowed.
const MISTAKE: u8 = 2;

/// Does what the command line says.
pub fn main() -> ExitCode {
    if let Some(code) = daemon::dns_standby::run_if_asked().or_else(complete::answer) {
        return code;
    }
    let words = match words() {
        Ok(words) => words,
        Err(error) => {
            tell(&error.into());
            return ExitCode::from(MISTAKE);
        }
    };
    let arguments = match Arguments::try_parse_from(words) {
        Ok(arguments) => arguments.settle(),
        Err(error) => return instead(error),
    };
    let promises = promises(&arguments.command);
    let is_strict = arguments.connection.given.warnings_as_errors;
    match start(arguments) {
        Ok(_) if is_strict && client::warnings() > 0 => {
            print::note(&format!("error: the cluster has warned {} times", client::warnings()));
            ExitCode::FAILURE
        }
        Ok(code) => code,
        Err(error) if print::is_closed_pipe(&error) && !promises => ExitCode::SUCCESS, // `xebec get pods | head`
        Err(error) => {
            tell(&error);
            ExitCode::FAILURE
        }
    }
}

/// What was typed, as people prefer it, in words that clap understands.
fn words() -> Result<Vec<OsString>, kuberc::KubercError> {
    let root = Arguments::command();
    let words = kuberc::apply(&root, std::env::args_os().collect())?;
    Ok(args::spelled(&root, words))
}

/// What is no command of ours may be a plugin's.
fn instead(error: clap::Error) -> ExitCode {
    let line: Vec<_> = std::env::args_os().skip(1).collect();
    let is_unknown = error.kind() == ErrorKind::InvalidSubcommand;
    match is_unknown.then(|| verbs::plugin::stand_in(&line)).flatten() {
        Some(failed) => {
            tell(&failed);
            ExitCode::FAILURE
        }
        None => args::explain(error).exit(),
    }
}

/// Whether success says more than that there was something to read. Such a command ends with its reader too, and has not done all then.
fn promises(command: &Command) -> bool {
    match command {
        Command::Apply(_) | Command::Create(_) | Command::Delete(_) | Command::Change(_) | Command::Workload(_) => true,
        Command::Operator(command) => matches!(
            command,
            OperatorCommand::Cordon(_)
                | OperatorCommand::Uncordon(_)
                | OperatorCommand::Drain(_)
                | OperatorCommand::Taint(_)
                | OperatorCommand::Certificate(_)
                | OperatorCommand::Auth(AuthCommand::Reconcile(_))
        ),
        _ => false,
    }
}

fn tell(error: &anyhow::Error) {
    match error.downcast_ref::<verbs::ReportedFailures>() {
        None => print::note(&daemon::log::fatal(&advice::explain(error))),
        Some(verbs::ReportedFailures(Some(count))) => print::note(count),
        Some(verbs::ReportedFailures(None)) => {}
    }
}

fn start(arguments: Arguments) -> anyhow::Result<ExitCode> {
    let runtime = runtime(&arguments.command)?;
    let connection = arguments.connection.clone();
    let code = runtime.block_on(run(arguments));
    let code = code.map_err(|error| runtime.block_on(client::look_further(&connection, error)));
    // A thread may still sit in a read of standard input; nobody needs it any more.
    runtime.shutdown_background();
    code
}

/// Daemons use every core, the proxy by threads of its own; a client needs one thread.
fn runtime(command: &Command) -> std::io::Result<tokio::runtime::Runtime> {
    let mut builder = match command {
        Command::Server(_) | Command::Agent(_) | Command::Ingress | Command::Dev(_) => {
            tokio::runtime::Builder::new_multi_thread()
        }
        _ => tokio::runtime::Builder::new_current_thread(),
    };
    if matches!(command, Command::Ingress) {
        builder.worker_threads(2);
    }
    builder.enable_all().build()
}

async fn run(arguments: Arguments) -> anyhow::Result<ExitCode> {
    let connection = &arguments.connection;
    let done = match arguments.command {
        Command::Server(arguments) => daemon::server::run(*arguments).await,
        Command::Agent(arguments) => daemon::agent::run(*arguments).await,
        Command::Ingress => daemon::ingress::run(connection.clone()).await,
        Command::Dev(arguments) => daemon::dev::run(arguments, connection.namespace.clone()).await,
        Command::Machine(command) => return on_machine(command).await,
        Command::Token(command) => verbs::token::run(connection, command).await,
        Command::Cluster(command) => verbs::cluster::run(connection, command).await,
        Command::Snapshot(command) => verbs::snapshot::run(connection, command).await,
        Command::SecretsEncryption(command) => verbs::secrets_encryption::run(connection, command).await,
        Command::Get(arguments) => verbs::get::run(connection, arguments).await,
        Command::Describe(arguments) => verbs::describe::run(connection, arguments).await,
        Command::Apply(arguments) => verbs::apply::run(connection, arguments).await,
        Command::Diff(arguments) => return verbs::diff::run(connection, arguments).await,
        Command::Plan(arguments) => return verbs::plan::run(connection, arguments).await,
        Command::Create(arguments) => verbs::create::run(connection, arguments).await,
        Command::Delete(arguments) => verbs::delete::run(connection, arguments).await,
        Command::Change(command) => on_object(connection, command).await,
        Command::Workload(command) => on_workload(connection, command).await,
        Command::Pod(command) => return on_pod(connection, command).await,
        Command::Operator(command) => return verbs::operators::run(connection, command).await,
        Command::Events(arguments) => verbs::events::run(connection, arguments).await,
        Command::Proxy(arguments) => verbs::proxy::run(connection, arguments).await,
        Command::Kustomize(arguments) => verbs::kustomize::run(&arguments),
        Command::Plugin(command) => verbs::plugin::run(&command),
        Command::Options => verbs::options::run(),
        Command::Completion(arguments) => verbs::completion::run(&arguments),
        Command::Version(arguments) => verbs::version::run(connection, &arguments).await,
    };
    done.map(|()| ExitCode::SUCCESS)
}

async fn on_machine(command: MachineCommand) -> anyhow::Result<ExitCode> {
    let done = match command {
        MachineCommand::Check(arguments) => return check::run(&arguments).await,
        MachineCommand::Install(command) => install::run(command).await,
        MachineCommand::Uninstall(arguments) => uninstall::run(&arguments).await,
        MachineCommand::Image(command) => verbs::image::run(command).await,
        MachineCommand::Man(arguments) => verbs::man::run(&arguments),
    };
    done.map(|()| ExitCode::SUCCESS)
}

async fn on_object(connection: &Connection, command: ChangeCommand) -> anyhow::Result<()> {
    match command {
        ChangeCommand::Edit(arguments) => verbs::edit::run(connection, arguments).await,
        ChangeCommand::Label(arguments) => verbs::label::run(connection, arguments, verbs::label::LABELS).await,
        ChangeCommand::Annotate(arguments) => verbs::label::run(connection, arguments, verbs::label::ANNOTATIONS).await,
        ChangeCommand::Patch(arguments) => verbs::patch::run(connection, arguments).await,
        ChangeCommand::Replace(arguments) => verbs::replace::run(connection, arguments).await,
    }
}

async fn on_workload(connection: &Connection, command: WorkloadCommand) -> anyhow::Result<()> {
    match command {
        WorkloadCommand::Up(arguments) => verbs::up::run(connection, arguments).await,
        WorkloadCommand::Rollout(command) => verbs::rollout::run(connection, command).await,
        WorkloadCommand::Wait(arguments) => verbs::wait::run(connection, arguments).await,
        WorkloadCommand::Scale(arguments) => verbs::scale::run(connection, arguments).await,
        WorkloadCommand::Set(command) => verbs::set::run(connection, command).await,
        WorkloadCommand::Expose(arguments) => verbs::expose::run(connection, arguments).await,
        WorkloadCommand::Autoscale(arguments) => verbs::autoscale::run(connection, arguments).await,
    }
}

async fn on_pod(connection: &Connection, command: PodCommand) -> anyhow::Result<ExitCode> {
    let done = match command {
        PodCommand::Logs(arguments) => verbs::logs::run(connection, arguments).await,
        PodCommand::Why(arguments) => verbs::why::run(connection, arguments).await,
        PodCommand::Exec(arguments) => return verbs::exec::run(connection, arguments).await,
        PodCommand::Attach(arguments) => verbs::attach::run(connection, arguments).await,
        PodCommand::Debug(arguments) => verbs::debug::run(connection, arguments).await,
        PodCommand::Cp(arguments) => verbs::cp::run(connection, arguments).await,
        PodCommand::Run(arguments) => return verbs::run::run(connection, arguments).await,
        PodCommand::PortForward(arguments) => verbs::port_forward::run(connection, arguments).await,
        PodCommand::Top(arguments) => verbs::top::run(connection, arguments).await,
    };
    done.map(|()| ExitCode::SUCCESS)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn who_changes_something_does_not_succeed_by_half() {
        let check = |line: &str, expected: bool| {
            let command = Arguments::parse_from(line.split(' ')).command;
            assert_eq!(promises(&command), expected, "{line}");
        };
        check("xebec drain n1", true);
        check("xebec delete pods --all", true);
        check("xebec set image deploy/web a=b", true);
        check("xebec get pods", false);
        check("xebec explain pods", false);
    }
}
