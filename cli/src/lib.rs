//! The `xebec` binary: runs masters and node agents, and is the command-line client.
//!
//! ```text
//! commands     every command except the daemons, in groups
//! daemon       `server`, `agent` and `ingress`: turns settings into a configuration and starts the daemon
//! error_hints  error messages with hints on how to fix them
//! install      the files and services of an installation
//! client       the gRPC channel and its errors
//! kubeconfig   cluster address and user credentials
//! kuberc       command aliases and flag defaults
//! manifest     reads objects from files, URLs and kustomizations
//! merge        the three-way merge of client-side apply
//! print        output as tables, JSON, YAML or names
//! settings     precedence: flags > environment > file > default
//! args         command-line definitions and help text
//! ```
//!
//! The client uses gRPC. It uses REST only where there is no gRPC equivalent: `--raw`, `proxy` and `metrics.k8s.io`.

// Modules in layers, lowest first: each uses only earlier groups.

mod merge;
mod settings;

mod args;

mod print;

mod kuberc;
mod manifest;

mod kubeconfig;

mod client;
mod install;

mod daemon;
mod error_hints;

mod commands;

use std::ffi::OsString;
use std::process::ExitCode;

use args::{
    Arguments, AuthCommand, ChangeCommand, Command, Connection, MachineCommand, OperatorCommand, PodCommand,
    UserCommand, VolumeCommand, WorkloadCommand,
};
use clap::error::ErrorKind;
use clap::{CommandFactory, Parser};
use commands::settings::completion;

/// Exit code for usage errors, the same as clap's. Exit code 1 can be a result, such as "objects differ" or "not
/// allowed".
const USAGE_EXIT_CODE: u8 = 2;

/// Parses the command line and runs the command.
pub fn main() -> ExitCode {
    if let Some(code) = daemon::dns_standby::run_if_requested().or_else(completion::run_if_requested) {
        return code;
    }
    let argv = match command_line() {
        Ok(argv) => argv,
        Err(error) => {
            report_error(&error.into());
            return ExitCode::from(USAGE_EXIT_CODE);
        }
    };
    let arguments = match Arguments::try_parse_from(&argv) {
        Ok(arguments) => arguments.resolve_user_flag(),
        Err(error)
            if [ErrorKind::DisplayHelp, ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand]
                .contains(&error.kind()) =>
        {
            args::help::command().try_get_matches_from(argv).err().unwrap_or(error).exit()
        }
        Err(error) => return handle_parse_error(error),
    };
    let must_complete = must_run_to_completion(&arguments.command);
    let is_strict = arguments.connection.given.warnings_as_errors;
    match start(arguments) {
        Ok(_) if is_strict && client::warnings() > 0 => {
            print::note(&format!("error: {} warning(s) received from the cluster", client::warnings()));
            ExitCode::FAILURE
        }
        Ok(code) => code,
        Err(error) if print::is_closed_pipe(&error) && !must_complete => ExitCode::SUCCESS, // `xebec get pods | head`
        Err(error) => {
            report_error(&error);
            ExitCode::FAILURE
        }
    }
}

/// Returns the command-line arguments with kuberc preferences applied, normalized for clap.
fn command_line() -> Result<Vec<OsString>, kuberc::KubercError> {
    let root = Arguments::command();
    let argv = kuberc::apply(&root, std::env::args_os().collect())?;
    Ok(args::normalize_bool_flags(&root, argv))
}

/// Handles a parse error. An unknown subcommand is first tried as a plugin.
fn handle_parse_error(error: clap::Error) -> ExitCode {
    let line: Vec<_> = std::env::args_os().skip(1).collect();
    let is_unknown = error.kind() == ErrorKind::InvalidSubcommand;
    match is_unknown.then(|| commands::settings::plugin::exec_if_plugin(&line)).flatten() {
        Some(failed) => {
            report_error(&failed);
            ExitCode::FAILURE
        }
        None => args::explain(error).exit(),
    }
}

/// Whether a successful exit implies more than that output was printed. If the output pipe closes, such a command stops
/// before its work is complete, so it must fail.
fn must_run_to_completion(command: &Command) -> bool {
    match command {
        Command::Apply(_) | Command::Create(_) | Command::Delete(_) | Command::Change(_) | Command::Workload(_) => true,
        Command::Operator(command) => matches!(
            command,
            OperatorCommand::Cordon(_)
                | OperatorCommand::Uncordon(_)
                | OperatorCommand::Drain(_)
                | OperatorCommand::Volume(VolumeCommand::Backup { .. } | VolumeCommand::Restore(_))
                | OperatorCommand::Taint(_)
                | OperatorCommand::Certificate(_)
                | OperatorCommand::Auth(AuthCommand::Reconcile(_))
                | OperatorCommand::User(UserCommand::Add { .. })
        ),
        _ => false,
    }
}

fn report_error(error: &anyhow::Error) {
    match error.downcast_ref::<commands::ReportedFailures>() {
        None => print::note(&daemon::log::fatal(&error_hints::explain(error))),
        Some(commands::ReportedFailures(Some(count))) => print::note(count),
        Some(commands::ReportedFailures(None)) => {}
    }
}

fn start(arguments: Arguments) -> anyhow::Result<ExitCode> {
    let runtime = runtime(&arguments.command)?;
    let connection = arguments.connection.clone();
    let code = runtime.block_on(run(arguments));
    let code = code.map_err(|error| runtime.block_on(client::explain_unknown_kind(&connection, error)));
    // A thread may still be blocked reading standard input; do not wait for it.
    runtime.shutdown_background();
    code
}

/// Daemons use every core (the ingress proxy does so with its own threads); client commands need only one thread.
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
    let result = match arguments.command {
        Command::Server(arguments) => daemon::server::run(*arguments, commands::console::on_master).await,
        Command::Agent(arguments) => daemon::agent::run(*arguments).await,
        Command::Ingress => daemon::ingress::run(connection.clone()).await,
        Command::Dev(arguments) => commands::machine::dev::run(arguments, connection.namespace.clone()).await,
        Command::Machine(command) => return run_machine_command(command).await,
        Command::Token(command) => commands::cluster::token::run(connection, command).await,
        Command::Cluster(command) => commands::cluster::membership::run(connection, command).await,
        Command::Snapshot(command) => commands::cluster::snapshot::run(connection, command).await,
        Command::SecretsEncryption(command) => commands::cluster::secrets_encryption::run(connection, command).await,
        Command::Get(arguments) => commands::basic::get::run(connection, arguments).await,
        Command::Describe(arguments) => commands::debugging::describe::run(connection, arguments).await,
        Command::Apply(arguments) => commands::advanced::apply::run(connection, arguments).await,
        Command::Diff(arguments) => return commands::advanced::diff::run(connection, arguments).await,
        Command::Plan(arguments) => return commands::deploy::plan::run(connection, arguments).await,
        Command::Create(arguments) => commands::basic::create::run(connection, arguments).await,
        Command::Delete(arguments) => commands::basic::delete::run(connection, arguments).await,
        Command::Change(command) => run_change_command(connection, command).await,
        Command::Workload(command) => run_workload_command(connection, command).await,
        Command::Pod(command) => return run_pod_command(connection, command).await,
        Command::Operator(command) => return commands::operators::run(connection, command).await,
        Command::Events(arguments) => commands::debugging::events::run(connection, arguments).await,
        Command::Proxy(arguments) => commands::debugging::proxy::run(connection, arguments).await,
        Command::Kustomize(arguments) => commands::advanced::kustomize::run(&arguments),
        Command::Plugin(command) => commands::settings::plugin::run(&command),
        Command::Options => commands::settings::options::run(),
        Command::Completion(arguments) => completion::script::run(&arguments),
        Command::Version(arguments) => commands::discovery::version::run(connection, &arguments).await,
    };
    result.map(|()| ExitCode::SUCCESS)
}

async fn run_machine_command(command: MachineCommand) -> anyhow::Result<ExitCode> {
    let result = match command {
        MachineCommand::Check(arguments) => return commands::machine::check::run(&arguments).await,
        MachineCommand::Install(command) => commands::machine::install::run(command).await,
        MachineCommand::Uninstall(arguments) => commands::machine::uninstall::run(&arguments).await,
        MachineCommand::Image(command) => commands::machine::image::run(command).await,
        MachineCommand::Man(arguments) => commands::settings::man::run(&arguments),
    };
    result.map(|()| ExitCode::SUCCESS)
}

async fn run_change_command(connection: &Connection, command: ChangeCommand) -> anyhow::Result<()> {
    match command {
        ChangeCommand::Edit(arguments) => commands::basic::edit::run(connection, arguments).await,
        ChangeCommand::Label(arguments) => {
            commands::basic::label::run(connection, arguments, commands::basic::label::LABELS).await
        }
        ChangeCommand::Annotate(arguments) => {
            commands::basic::label::run(connection, arguments, commands::basic::label::ANNOTATIONS).await
        }
        ChangeCommand::Patch(arguments) => commands::advanced::patch::run(connection, arguments).await,
        ChangeCommand::Replace(arguments) => commands::advanced::replace::run(connection, arguments).await,
    }
}

async fn run_workload_command(connection: &Connection, command: WorkloadCommand) -> anyhow::Result<()> {
    match command {
        WorkloadCommand::Up(arguments) => commands::deploy::up::run(connection, arguments).await,
        WorkloadCommand::Rollout(command) => commands::deploy::rollout::run(connection, command).await,
        WorkloadCommand::Wait(arguments) => commands::advanced::wait::run(connection, arguments).await,
        WorkloadCommand::Scale(arguments) => commands::deploy::scale::run(connection, arguments).await,
        WorkloadCommand::Set(command) => commands::basic::set::run(connection, command).await,
        WorkloadCommand::Expose(arguments) => commands::basic::expose::run(connection, arguments).await,
        WorkloadCommand::Autoscale(arguments) => commands::deploy::autoscale::run(connection, arguments).await,
    }
}

async fn run_pod_command(connection: &Connection, command: PodCommand) -> anyhow::Result<ExitCode> {
    let result = match command {
        PodCommand::Logs(arguments) => commands::debugging::logs::run(connection, arguments).await,
        PodCommand::Why(arguments) => commands::debugging::why::run(connection, arguments).await,
        PodCommand::Console(arguments) => commands::console::run(connection, arguments).await,
        PodCommand::Exec(arguments) => return commands::debugging::exec::run(connection, arguments).await,
        PodCommand::Attach(arguments) => commands::debugging::attach::run(connection, arguments).await,
        PodCommand::Debug(arguments) => commands::debugging::debug::run(connection, arguments).await,
        PodCommand::Cp(arguments) => commands::debugging::cp::run(connection, arguments).await,
        PodCommand::Run(arguments) => return commands::basic::run::run(connection, arguments).await,
        PodCommand::PortForward(arguments) => commands::debugging::port_forward::run(connection, arguments).await,
        PodCommand::Top(arguments) => commands::cluster::top::run(connection, arguments).await,
    };
    result.map(|()| ExitCode::SUCCESS)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mutating_commands_must_run_to_completion() {
        let check = |line: &str, expected: bool| {
            let command = Arguments::parse_from(line.split(' ')).command;
            assert_eq!(must_run_to_completion(&command), expected, "{line}");
        };
        check("xebec drain n1", true);
        check("xebec delete pods --all", true);
        check("xebec set image deploy/web a=b", true);
        check("xebec get pods", false);
        check("xebec explain pods", false);
    }
}
