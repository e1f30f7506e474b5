//! Serves `exec`: runs a command in a container.

use tokio::sync::mpsc;
use xebec_model::status::Status;
use xebec_proto::causes::chain;
use xebec_proto::v1::stream_frame::Frame;
use xebec_proto::v1::{ExecStream, StreamFrame};

use super::Containers;
use super::{ClientDisconnected, StreamClient};
use crate::containerd::{ExecInput, ExecOutput, ExecSession, ExecSpec};
use crate::pods::PodView;

pub(super) async fn serve(
    containers: &Containers,
    view: &PodView,
    container: &str,
    request: &ExecStream,
    client: &StreamClient,
    input: mpsc::Receiver<StreamFrame>,
) -> Result<(), ClientDisconnected> {
    let id = view.observed.borrow().container(container).running().map(|running| running.id.clone());
    let Some(id) = id else {
        let message = format!("container \"{container}\" is not running");
        return client.fail(&Status::bad_request(message)).await;
    };
    let spec = ExecSpec { command: request.command.clone(), stdin: request.stdin, tty: request.tty };
    match containers.runtime.exec(&id, &spec).await {
        Ok(session) => relay(session, client, input).await,
        Err(error) => client.fail(&Status::internal(chain(&error))).await,
    }
}

/// Relays frames in both directions until the command exits or the client disconnects.
async fn relay(
    session: ExecSession,
    client: &StreamClient,
    mut input: mpsc::Receiver<StreamFrame>,
) -> Result<(), ClientDisconnected> {
    let ExecSession { input: to_command, mut output } = session;
    let forward_input = async {
        while let Some(frame) = input.recv().await {
            let Some(sent) = frame.frame.and_then(for_command) else { continue };
            if to_command.send(sent).await.is_err() {
                break;
            }
        }
        // The client sends nothing more; wait for the command's remaining output.
        std::future::pending::<()>().await;
    };
    let forward_output = async {
        while let Some(item) = output.recv().await {
            let frame = match item {
                ExecOutput::Stdout(bytes) => Frame::Stdout(bytes),
                ExecOutput::Stderr(bytes) => Frame::Stderr(bytes),
                ExecOutput::Exited(code) => Frame::ExitCode(code),
                ExecOutput::Lost => Frame::ExitCode(255),
            };
            client.send(frame).await?;
        }
        Ok(())
    };
    tokio::select! {
        () = forward_input => Ok(()),
        () = client.disconnected() => Err(ClientDisconnected),
        result = forward_output => result,
    }
}

fn for_command(frame: Frame) -> Option<ExecInput> {
    match frame {
        Frame::Stdin(bytes) => Some(ExecInput::Stdin(bytes)),
        Frame::StdinClosed(_) => Some(ExecInput::StdinClosed),
        Frame::Resize(size) => Some(ExecInput::Resize { width: size.width, height: size.height }),
        _ => None,
    }
}
