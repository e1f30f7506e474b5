//! Into the containers: commands, files, ports, logs.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use xebec_integration_tests::{http, wait};

use super::Story;

pub(super) fn play(story: &Story) -> Result<()> {
    story.runs("box", "echo one; echo two; exec httpd -f -p 8080 -h /etc")?;
    story.runs("talker", "echo once; sleep 1; exit 1")?;
    story.says("wait pod box --for=condition=Ready --timeout=60s", "condition met")?;
    commands(story)?;
    files(story)?;
    ports(story)?;
    logs(story)
}

fn commands(story: &Story) -> Result<()> {
    story.prints("exec box -- echo hello", "hello")?;
    story.says_of("hello", "exec -i box -- cat", "hello")?;
    let failed = story.kubectl.ask(&["exec", "box", "--", "sh", "-c", "echo out; echo err >&2; exit 3"])?;
    ensure!((failed.code, failed.output.as_str()) == (3, "out\n"), "exec gives {failed:?}");
    ensure!(failed.errors.starts_with("err\n"), "exec gives {failed:?}");
    let attached = "run cat -i --rm --restart=Never --image=localhost/busybox:1 --image-pull-policy=IfNotPresent --quiet --command -- cat";
    story.says_of("hello from here\n", attached, "hello from here")?;
    // It may have ended before anybody is attached.
    story
        .says(&attached.replace("run cat", "run brief").replace("-- cat", "-- echo brief words"), "brief words")
        .map(drop)
}

fn files(story: &Story) -> Result<()> {
    let (here, back) = (story.home().join("here"), story.home().join("back"));
    let content: String = (0..200_000).map(|number| format!("{number}\n")).collect();
    std::fs::write(&here, &content).context("write a file to copy")?;
    story.says(&format!("cp {} box:/tmp/there", here.display()), "")?;
    story.says(&format!("cp box:/tmp/there {}", back.display()), "")?;
    ensure!(std::fs::read_to_string(&back).context("read the copy")? == content, "the copy differs");
    Ok(())
}

fn ports(story: &Story) -> Result<()> {
    for client in [&story.kubectl, &story.xebec] {
        for target in ["pod/box", "service/web"] {
            let port = if target == "pod/box" { ":8080" } else { ":80" };
            let mut forwarding = client.follow(&["port-forward", target, port])?;
            let address = address(&forwarding.line_with("Forwarding from 127.0.0.1:")?)?;
            let page = http::get(address, "/passwd")?;
            ensure!(page.contains("root:"), "{target} gives {page:?}");
        }
    }
    lost(story)?;
    let mut proxy = story.follow("proxy --port=0")?;
    let address = address(&proxy.line_with("Starting to serve")?)?;
    let page = http::get(address, &format!("/api/v1/namespaces/{}", story.caller.name))?;
    ensure!(page.contains("\"Namespace\""), "the proxy gives {page:?}");
    let page = http::get(address, &format!("/api/v1/namespaces/{}/pods/box:8080/proxy/passwd", story.caller.name))?;
    ensure!(page.contains("root:"), "the pod gives {page:?} through the proxy");
    Ok(())
}

/// Who forwards a port of a pod that goes is told, and goes too.
fn lost(story: &Story) -> Result<()> {
    story.runs("brief", "exec sleep 600")?;
    story.says("wait pod brief --for=condition=Ready --timeout=60s", "condition met")?;
    let mut forwarding = story.xebec.follow(&["port-forward", "brief", ":80"])?;
    forwarding.line_with("Forwarding from 127.0.0.1:")?;
    let deleted = Instant::now();
    story.says("delete pod brief --now", "deleted")?;
    let rest = forwarding.line_with("no such line");
    ensure!(rest.is_err() && deleted.elapsed() < Duration::from_secs(60), "it went on without the pod: {rest:?}");
    Ok(())
}

/// The address of loopback that a line names.
fn address(line: &str) -> Result<SocketAddr> {
    let start = line.find("127.0.0.1:").with_context(|| format!("no address in {line:?}"))?;
    let text = line[start..].split_ascii_whitespace().next().unwrap_or_default();
    text.parse().with_context(|| format!("an address: {text}"))
}

fn logs(story: &Story) -> Result<()> {
    story.prints("logs box", "one\ntwo")?;
    story.prints("logs box --tail=1", "two")?;
    story.prints("logs box --limit-bytes=3", "one")?;
    story.says("logs box --timestamps --since=1h", "Z one")?;
    story.says("logs -l run=box --prefix", "[pod/box/box] one")?;
    story.follow("logs -f box")?.line_with("two")?;
    wait::until("a container to have been restarted", Duration::from_secs(60), || {
        story.says("logs talker --previous", "once").map(drop)
    })?;
    wait::until("an event that says so", Duration::from_secs(60), || {
        story.says("events --for pod/talker", "Back-off restarting failed container talker in pod talker_").map(drop)
    })?;
    let why = story.xebec.run(&["why", "talker"])?;
    ensure!(why.contains("ended with exit code 1: once"), "its last words are not told: {why}");
    Ok(())
}
