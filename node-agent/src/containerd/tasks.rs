//! Container tasks: start, wait, signal, update and delete.

use std::time::Duration;

use containerd_client::services::v1::{
    CloseIoRequest, DeleteTaskRequest, KillRequest, ResizePtyRequest, StartRequest, UpdateTaskRequest, WaitRequest,
    WaitResponse,
};
use jiff::Timestamp;
use serde_json::{Value, json};
use xebec_node_plan::resources::CgroupLimits;

use super::client::{CALL_TIMEOUT, Containerd, call, ignore_not_found, namespaced, status_error};
use super::options::oci;
use super::runtime::{RuntimeError, TaskExit};
use super::spec::{HostBounds, memory};

/// A killed process exits within this time unless it is blocked in the kernel.
const KILL_TIMEOUT: Duration = Duration::from_secs(10);
const SIGKILL: u32 = 9;

impl Containerd {
    pub(super) async fn start_task(&self, id: &str) -> Result<(), RuntimeError> {
        let request = namespaced(StartRequest { container_id: id.to_owned(), exec_id: String::new() });
        call("start container", id, CALL_TIMEOUT, self.tasks().start(request)).await.map(|_| ())
    }

    /// Waits without a timeout for a container's init process, or for the exec process `exec_id`. A shim is not
    /// notified of cancelled waits and would accumulate them until the process exits. A dead connection ends the wait.
    pub(super) async fn wait_task(&self, id: &str, exec_id: &str) -> Result<TaskExit, RuntimeError> {
        let request = namespaced(WaitRequest { container_id: id.to_owned(), exec_id: exec_id.to_owned() });
        match self.tasks().wait(request).await {
            Ok(response) => Ok(task_exit(&response.into_inner())),
            Err(status) => Err(status_error("wait for", id, status)),
        }
    }

    pub(super) async fn kill_process(&self, id: &str, exec_id: &str, signal: u32) -> Result<(), RuntimeError> {
        let request = KillRequest { container_id: id.to_owned(), exec_id: exec_id.to_owned(), signal, all: false };
        call("signal", id, CALL_TIMEOUT, self.tasks().kill(namespaced(request))).await
    }

    /// Closes the stdin of the init process, or of the exec process `exec_id`.
    pub(super) async fn close_stdin(&self, id: &str, exec_id: &str) -> Result<(), RuntimeError> {
        let request = CloseIoRequest { container_id: id.to_owned(), exec_id: exec_id.to_owned(), stdin: true };
        ignore_not_found(call("close input of", id, CALL_TIMEOUT, self.tasks().close_io(namespaced(request))).await)
    }

    /// Resizes the terminal of the init process, or of the exec process `exec_id`. `size` is columns and rows.
    pub(super) async fn resize_terminal(&self, id: &str, exec_id: &str, size: (u32, u32)) -> Result<(), RuntimeError> {
        let (width, height) = size;
        let request = ResizePtyRequest { container_id: id.to_owned(), exec_id: exec_id.to_owned(), width, height };
        call("resize terminal of", id, CALL_TIMEOUT, self.tasks().resize_pty(namespaced(request))).await
    }

    /// Updates the limits of a running container.
    pub(super) async fn update_task(&self, id: &str, limits: &CgroupLimits) -> Result<(), RuntimeError> {
        let resources = Some(oci("LinuxResources", &resources(limits, &HostBounds::of_this_process())));
        let request = UpdateTaskRequest { container_id: id.to_owned(), resources, ..UpdateTaskRequest::default() };
        call("update the limits of", id, CALL_TIMEOUT, self.tasks().update(namespaced(request))).await
    }

    /// Deletes the task, killing it first if it is still running.
    pub(super) async fn delete_task(&self, id: &str) -> Result<(), RuntimeError> {
        match ignore_not_found(self.try_delete_task(id).await) {
            Err(RuntimeError::Refused { .. }) => {}
            other => return other,
        }
        ignore_not_found(self.kill_process(id, "", SIGKILL).await)?;
        let exited = tokio::time::timeout(KILL_TIMEOUT, self.wait_task(id, "")).await;
        if exited.is_err() {
            return Err(RuntimeError::Timeout { operation: "kill", object: id.to_owned() });
        }
        ignore_not_found(self.try_delete_task(id).await)
    }

    async fn try_delete_task(&self, id: &str) -> Result<(), RuntimeError> {
        let request = namespaced(DeleteTaskRequest { container_id: id.to_owned() });
        call("delete task", id, CALL_TIMEOUT, self.tasks().delete(request)).await.map(|_| ())
    }
}

/// A removed CPU quota is set to -1, because the runtime leaves omitted values unchanged. `checkBeforeUpdate` is not
/// used to check that memory usage is below the new limit: it would count the page cache, which the kernel reclaims on
/// demand.
fn resources(limits: &CgroupLimits, bounds: &HostBounds) -> Value {
    let quota = limits.cpu_quota_us.unwrap_or(-1);
    let mut resources =
        json!({ "cpu": { "shares": limits.cpu_shares, "period": limits.cpu_period_us, "quota": quota } });
    if let Some(bytes) = limits.memory_bytes {
        resources["memory"] = memory(bytes, bounds);
    }
    resources
}

fn task_exit(response: &WaitResponse) -> TaskExit {
    let exited_at =
        response.exited_at.as_ref().and_then(|exited_at| Timestamp::new(exited_at.seconds, exited_at.nanos).ok());
    TaskExit { code: i32::try_from(response.exit_status).unwrap_or(255), at: exited_at.unwrap_or_else(Timestamp::now) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn update_sets_limits_without_usage_check() {
        let bounds = HostBounds { swap_limits: true, ..HostBounds::of_this_process() };
        let memory_bytes = Some(1 << 20);
        let limits = CgroupLimits { cpu_shares: 512, cpu_period_us: 100_000, memory_bytes, ..CgroupLimits::default() };
        let expected = json!({
            "cpu": { "shares": 512, "period": 100_000, "quota": -1 },
            "memory": { "limit": 1 << 20, "swap": 1 << 20 },
        });
        assert_eq!(resources(&limits, &bounds), expected);
    }
}
