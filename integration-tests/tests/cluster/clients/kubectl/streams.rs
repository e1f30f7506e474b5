//! Streaming commands: exec, cp, port-forward, proxy and logs.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use xebec_integration_tests::{http, wait};

use super::KubectlFixture;

pub(super) fn run(fixture: &KubectlFixture) -> Result<()> {
    fixture.run_pod("box", "echo one; echo two; exec httpd -f -p 8080 -h /etc")?;
    fixture.run_pod("talker", "echo once; sleep 1; exit 1")?;
    fixture.expect_output("wait pod box --for=condition=Ready --timeout=60s", "condition met")?;
    commands(fixture)?;
    files(fixture)?;
    ports(fixture)?;
    logs(fixture)
}

fn commands(fixture: &KubectlFixture) -> Result<()> {
    fixture.expect_exact_output("exec box -- echo hello", "hello")?;
    fixture.expect_output_with_stdin("hello", "exec -i box -- cat", "hello")?;
    let failed = fixture.kubectl.try_run(&["exec", "box", "--", "sh", "-c", "echo out; echo err >&2; exit 3"])?;
    ensure!((failed.code, failed.output.as_str()) == (3, "out\n"), "unexpected exec result: {failed:?}");
    ensure!(failed.errors.starts_with("err\n"), "unexpected exec result: {failed:?}");
    let attached = "run cat -i --rm --restart=Never --image=localhost/busybox:1 --image-pull-policy=IfNotPresent --quiet --command -- cat";
    fixture.expect_output_with_stdin("hello from here\n", attached, "hello from here")?;
    // The container may exit before kubectl attaches.
    fixture
        .expect_output(
            &attached.replace("run cat", "run brief").replace("-- cat", "-- echo brief words"),
            "brief words",
        )
        .map(drop)
}

fn files(fixture: &KubectlFixture) -> Result<()> {
    let (original, copy) = (fixture.home().join("here"), fixture.home().join("back"));
    let content: String = (0..200_000).map(|number| format!("{number}\n")).collect();
    std::fs::write(&original, &content).context("write a file to copy")?;
    fixture.expect_output(&format!("cp {} box:/tmp/there", original.display()), "")?;
    fixture.expect_output(&format!("cp box:/tmp/there {}", copy.display()), "")?;
    ensure!(std::fs::read_to_string(&copy).context("read the copy")? == content, "the copy differs");
    Ok(())
}

fn ports(fixture: &KubectlFixture) -> Result<()> {
    for client in [&fixture.kubectl, &fixture.xebec] {
        for target in ["pod/box", "service/web"] {
            let port = if target == "pod/box" { ":8080" } else { ":80" };
            let mut forwarding = client.follow(&["port-forward", target, port])?;
            let address = address(&forwarding.line_with("Forwarding from 127.0.0.1:")?)?;
            let page = http::get(address, "/passwd")?;
            ensure!(page.contains("root:"), "{target} returned {page:?}");
        }
    }
    port_forward_ends_with_pod(fixture)?;
    let mut proxy = fixture.follow("proxy --port=0")?;
    let address = address(&proxy.line_with("Starting to serve")?)?;
    let page = http::get(address, &format!("/api/v1/namespaces/{}", fixture.caller.name))?;
    ensure!(page.contains("\"Namespace\""), "the proxy returned {page:?}");
    let page = http::get(address, &format!("/api/v1/namespaces/{}/pods/box:8080/proxy/passwd", fixture.caller.name))?;
    ensure!(page.contains("root:"), "the pod returned {page:?} through the proxy");
    Ok(())
}

/// `port-forward` exits when its pod is deleted.
fn port_forward_ends_with_pod(fixture: &KubectlFixture) -> Result<()> {
    fixture.run_pod("brief", "exec sleep 600")?;
    fixture.expect_output("wait pod brief --for=condition=Ready --timeout=60s", "condition met")?;
    let mut forwarding = fixture.xebec.follow(&["port-forward", "brief", ":80"])?;
    forwarding.line_with("Forwarding from 127.0.0.1:")?;
    let deleted = Instant::now();
    fixture.expect_output("delete pod brief --now", "deleted")?;
    let rest = forwarding.line_with("no such line");
    ensure!(
        rest.is_err() && deleted.elapsed() < Duration::from_secs(60),
        "port-forward kept running after the pod was deleted: {rest:?}"
    );
    Ok(())
}

/// Extracts the loopback address from a line of output.
fn address(line: &str) -> Result<SocketAddr> {
    let start = line.find("127.0.0.1:").with_context(|| format!("no address in {line:?}"))?;
    let text = line[start..].split_ascii_whitespace().next().unwrap_or_default();
    text.parse().with_context(|| format!("parse the address {text}"))
}

fn logs(fixture: &KubectlFixture) -> Result<()> {
    fixture.expect_exact_output("logs box", "one\ntwo")?;
    fixture.expect_exact_output("logs box --tail=1", "two")?;
    fixture.expect_exact_output("logs box --limit-bytes=3", "one")?;
    fixture.expect_output("logs box --timestamps --since=1h", "Z one")?;
    fixture.expect_output("logs -l run=box --prefix", "[pod/box/box] one")?;
    fixture.follow("logs -f box")?.line_with("two")?;
    wait::until("a container to have been restarted", Duration::from_secs(60), || {
        fixture.expect_output("logs talker --previous", "once").map(drop)
    })?;
    wait::until("the back-off event", Duration::from_secs(60), || {
        fixture
            .expect_output("events --for pod/talker", "Back-off restarting failed container talker in pod talker_")
            .map(drop)
    })?;
    let explanation = fixture.xebec.run(&["why", "talker"])?;
    ensure!(
        explanation.contains("exited with code 1: once"),
        "the container's last log line is missing: {explanation}"
    );
    Ok(())
}
