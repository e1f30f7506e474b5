//! Builds the command line of a Xebec store member.

use std::path::Path;
use std::process::Command;

use super::MemberSetup;

pub(super) fn command(binary: &Path, threads: usize, setup: &MemberSetup<'_>) -> Command {
    let members = setup.addresses.iter().enumerate();
    let members: Vec<String> = members.map(|(index, (_, peer))| format!("{}={peer}", index + 1)).collect();
    let (client, _) = setup.addresses[setup.index];
    let mut command = Command::new(binary);
    command.arg("--data-dir").arg(setup.dir.join("data"));
    command.args(["--id", &(setup.index + 1).to_string(), "--members", &members.join(",")]);
    command.args(["--client-address", &client.to_string(), "--threads", &threads.to_string()]);
    command.arg("--tls-dir").arg(setup.tls);
    command
}
