//! Starts a pod and checks exec, port-forward, logs and eviction.

use anyhow::{Context, Result, ensure};
use futures::{AsyncBufReadExt, TryStreamExt};
use k8s_openapi::api::core::v1::Pod;
use kube::api::{AttachParams, EvictParams, LogParams, PostParams};
use kube::runtime::wait::{await_condition, conditions};
use kube::{Api, Client, ResourceExt};
use serde_json::json;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::with_timeout;

pub(crate) async fn run(client: &Client) -> Result<()> {
    let api: Api<Pod> = Api::default_namespaced(client.clone());
    let pod: Pod = serde_json::from_value(json!({
        "metadata": {"name": "box"},
        "spec": {"terminationGracePeriodSeconds": 1, "containers": [{
            "name": "box", "image": "localhost/busybox:1", "imagePullPolicy": "IfNotPresent",
            "command": ["sh", "-c", "echo ready; exec httpd -f -p 8080 -h /etc"],
        }]},
    }))?;
    let created = api.create(&PostParams::default(), &pod).await.context("create the pod")?;
    with_timeout("the pod is running", await_condition(api.clone(), "box", conditions::is_pod_running())).await??;
    exec(&api).await.context("exec")?;
    port_forward(&api).await.context("port-forward")?;
    follow_logs(&api).await.context("logs")?;
    api.evict("box", &EvictParams::default()).await.context("evict the pod")?;
    let uid = created.uid().context("the pod has no UID")?;
    with_timeout("the pod is deleted", await_condition(api, "box", conditions::is_deleted(&uid))).await??;
    Ok(())
}

async fn exec(api: &Api<Pod>) -> Result<()> {
    let parameters = AttachParams::default().stdin(true).stderr(false);
    let mut process = api.exec("box", ["sh", "-c", "read line; echo \"heard $line\"; exit 3"], &parameters).await?;
    let mut input = process.stdin().context("no stdin stream")?;
    let mut output = process.stdout().context("no stdout stream")?;
    let status = process.take_status().context("no status channel")?;
    input.write_all(b"me\n").await.context("write to stdin")?;
    let mut stdout = String::new();
    with_timeout("the command's output arrives", output.read_to_string(&mut stdout)).await?.context("read stdout")?;
    ensure!(stdout == "heard me\n", "{stdout:?}");
    let status = with_timeout("the command exits", status).await?.context("no exit status")?;
    ensure!(status.reason.as_deref() == Some("NonZeroExitCode"), "{status:?}");
    Ok(())
}

async fn port_forward(api: &Api<Pod>) -> Result<()> {
    let mut forwarder = api.portforward("box", &[8080]).await?;
    let mut stream = forwarder.take_stream(8080).context("no stream for the forwarded port")?;
    stream.write_all(b"GET /passwd HTTP/1.0\r\n\r\n").await.context("send the request")?;
    let mut page = String::new();
    with_timeout("the response arrives", stream.read_to_string(&mut page)).await?.context("read the response")?;
    ensure!(page.contains("root:"), "{page:?}");
    Ok(())
}

async fn follow_logs(api: &Api<Pod>) -> Result<()> {
    let follow = LogParams { follow: true, ..LogParams::default() };
    let mut lines = api.log_stream("box", &follow).await?.lines();
    let line = with_timeout("a log line arrives", lines.try_next()).await??;
    ensure!(line.as_deref() == Some("ready"), "{line:?}");
    let tail = api.logs("box", &LogParams { tail_lines: Some(1), ..LogParams::default() }).await?;
    ensure!(tail == "ready\n", "{tail:?}");
    Ok(())
}
