//! Tests pods on a real containerd. They need root and containerd, and run only if `XEBEC_REAL_CONTAINERD=1`. That
//! variable can also be the path of another containerd binary, and `XEBEC_REAL_RUNTIME` that of an OCI runtime other
//! than runc.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use nix::mount::{MsFlags, mount};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::json;
use tokio::sync::mpsc;
use xebec_node_host::layout::Layout;
use xebec_node_plan::pod::observed::Preparation;
use xebec_proto::v1::open_stream::Kind;
use xebec_proto::v1::stream_frame::Frame;
use xebec_proto::v1::{AttachStream, ExecStream, LogStream, OpenStream, StreamFrame};
use xebec_test_support::machine::Need;
use xebec_test_support::{skip, wait};

use super::fixture::{NodeFixture, TEST_TIMEOUT, deleted, pod};
use super::images::write_busybox;
use crate::containerd::{Containerd, Runtime, Settings, Supervisor};
use crate::images::ImageDirectory;

mod builtin_image;
mod cri;
mod debug;
mod devices;
mod endurance;
mod faults;
mod inside;
mod limits;
mod propagation;
mod pulls;
mod qos_classes;
mod repair;
mod runtime;
mod selinux;
mod user_namespaces;
mod volumes;

const IMAGE: &str = "busybox:test";

/// A containerd instance for one test, with the busybox image imported.
struct Machine {
    cgroup: String,
    supervisor: Supervisor,
    runtime: Arc<dyn Runtime>,
    directory: TestDir,
}

/// A test's directory. Dropping it kills the processes and removes the mounts that refer to it, which a failed test
/// leaves behind.
struct TestDir(tempfile::TempDir);

impl TestDir {
    fn path(&self) -> &Path {
        self.0.path()
    }

    fn processes(&self) -> Vec<i32> {
        let mentions_directory = |pid: &i32| {
            let command = std::fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default();
            String::from_utf8_lossy(&command).contains(&self.path().display().to_string())
        };
        let entries = std::fs::read_dir("/proc").unwrap().flatten();
        entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok()).filter(mentions_directory).collect()
    }
}

impl Drop for TestDir {
    fn drop(&mut self) {
        let bundles = self.path().join("containerd/state/io.containerd.runtime.v2.task/xebec");
        for bundle in std::fs::read_dir(bundles).into_iter().flatten().flatten() {
            let pid = std::fs::read_to_string(bundle.path().join("init.pid")).unwrap_or_default();
            pid.parse().map(|pid| kill(Pid::from_raw(pid), Signal::SIGKILL)).ok();
        }
        for pid in self.processes() {
            kill(Pid::from_raw(pid), Signal::SIGKILL).ok();
        }
        crate::sandbox::netns::sweep(&Layout::new(self.path()).pods(), |_| false).ok();
        let mounts = std::fs::read_to_string("/proc/self/mounts").unwrap_or_default();
        let mount_points = mounts.lines().filter_map(|line| line.split(' ').nth(1));
        for point in mount_points.filter(|point| Path::new(point).starts_with(self.path())) {
            nix::mount::umount2(point, nix::mount::MntFlags::MNT_DETACH).ok();
        }
    }
}

impl Machine {
    /// Returns `None`, and prints the reason, if these tests cannot run here.
    async fn start(test: &str) -> Option<Machine> {
        Machine::start_on(test, None).await
    }

    /// Like `start`, with a separate disk of this size for images and containers.
    async fn start_on(test: &str, disk: Option<&str>) -> Option<Machine> {
        let containerd = containerd_binary();
        if containerd == Path::new("") {
            skip::because("XEBEC_REAL_CONTAINERD=1");
            return None;
        }
        if skip::unless(Need::Pods) {
            return None;
        }
        let directory = TestDir(tempfile::Builder::new().prefix("xebec-").tempdir().unwrap());
        let layout = Layout::new(directory.path());
        for path in [layout.images(), layout.exec(), layout.seccomp(), layout.containerd()] {
            std::fs::create_dir_all(path).unwrap();
        }
        if let Some(size) = disk {
            mount_disk(&layout.containerd(), size, MsFlags::empty());
        }
        let supervisor = Supervisor::start(&layout.containerd(), &containerd).await.unwrap();
        let runtime = connect(&layout, &supervisor.address()).await;
        write_busybox(&layout.images().join("busybox.tar"), IMAGE);
        // Other tests' clusters remove cgroups that share their name prefix, such as `xebec-test-`.
        let cgroup = format!("xbt{}-{test}", std::process::id());
        let machine = Machine { directory, cgroup, supervisor, runtime };
        machine.import().await;
        Some(machine)
    }

    async fn import(&self) {
        let images = ImageDirectory::new(Layout::new(self.directory.path()).images(), self.runtime.clone());
        let mut generation = images.generation();
        let stop = tokio_util::sync::CancellationToken::new();
        let task = tokio::spawn(images.run(stop.clone()));
        generation.changed().await.unwrap();
        stop.cancel();
        task.await.unwrap();
        let names: Vec<String> = self.runtime.images().await.unwrap().into_iter().map(|image| image.name).collect();
        assert!(names.contains(&"docker.io/library/busybox:test".to_owned()), "{names:?}");
    }

    async fn fixture(&self) -> NodeFixture {
        NodeFixture::open(self.directory.path(), &self.cgroup, self.runtime.clone()).await
    }

    /// Shuts down, and asserts that nothing is left of any pod.
    async fn end(self, fixture: NodeFixture) {
        assert_eq!(self.runtime.list().await.unwrap(), []);
        assert_eq!(fixture.network.attached(), 0);
        assert_eq!(fixture.node.cgroups.pods(), Vec::<String>::new());
        let mounts = std::fs::read_to_string("/proc/self/mounts").unwrap();
        let pods = Layout::new(self.directory.path()).pods();
        assert!(!mounts.contains(&pods.display().to_string()), "no mount of a pod is left");
        let cgroups = fixture.node.cgroups.clone();
        fixture.close().await;
        self.supervisor.shutdown().await;
        assert_eq!(self.directory.processes(), Vec::<i32>::new(), "no process is left");
        cgroups.remove_root().ok();
    }
}

/// Returns the containerd binary; empty if these tests are not enabled.
fn containerd_binary() -> PathBuf {
    match std::env::var("XEBEC_REAL_CONTAINERD").as_deref() {
        Ok("1") => PathBuf::from("containerd"),
        Ok(path) if path.starts_with('/') => PathBuf::from(path),
        _ => PathBuf::new(),
    }
}

/// Mounts a tmpfs, or resizes the existing one with `MS_REMOUNT`.
fn mount_disk(path: &Path, size: &str, flags: MsFlags) {
    mount(Some("disk"), path, Some("tmpfs"), flags, Some(format!("size={size}").as_str())).unwrap();
}

async fn connect(layout: &Layout, address: &Path) -> Arc<dyn Runtime> {
    let settings = Settings {
        runtime: std::env::var_os("XEBEC_REAL_RUNTIME").map_or_else(|| PathBuf::from("runc"), PathBuf::from),
        runtime_root: layout.runtime_root(),
        exec_dir: layout.exec(),
        profiles: layout.seccomp(),
        snapshotter: "overlayfs".into(),
    };
    Arc::new(Containerd::connect(address, settings).await.unwrap())
}

fn shell(script: &str) -> serde_json::Value {
    json!({"name": "main", "image": IMAGE, "command": ["sh", "-c", script]})
}

/// Returns the next frame of a stream, or `None` at its end.
async fn next_frame(frames: &mut mpsc::Receiver<StreamFrame>) -> Option<StreamFrame> {
    tokio::time::timeout(TEST_TIMEOUT, frames.recv()).await.expect("the stream delivers a frame or ends in time")
}

/// Collects a stream's output and exit code. stderr is placed last, because its order relative to stdout is undefined.
async fn collect(mut frames: mpsc::Receiver<StreamFrame>) -> (String, Option<i32>) {
    let (mut text, mut errors, mut code) = (Vec::new(), Vec::new(), None);
    while let Some(frame) = next_frame(&mut frames).await {
        match frame.frame.unwrap() {
            Frame::Stdout(bytes) => text.extend(bytes),
            Frame::Stderr(bytes) | Frame::ErrorJson(bytes) => errors.extend(bytes),
            Frame::ExitCode(ended) => code = Some(ended),
            _ => {}
        }
    }
    text.append(&mut errors);
    (String::from_utf8_lossy(&text).into_owned(), code)
}

fn open(uid: &str, kind: Kind) -> OpenStream {
    OpenStream {
        pod_uid: uid.into(),
        pod: uid.into(),
        namespace: "shop".into(),
        kind: Some(kind),
        ..Default::default()
    }
}

async fn logs(fixture: &NodeFixture, uid: &str, options: LogStream) -> String {
    let (_input, frames) = fixture.stream(open(uid, Kind::Logs(options)));
    collect(frames).await.0
}

async fn exec(fixture: &NodeFixture, uid: &str, script: &str) -> (String, Option<i32>) {
    let command = ["sh", "-c", script].map(str::to_owned).to_vec();
    let (_input, frames) = fixture.stream(open(uid, Kind::Exec(ExecStream { command, stdin: false, tty: false })));
    collect(frames).await
}

fn ready(uid: &str, fixture: &NodeFixture) -> bool {
    let conditions = fixture.status(uid).conditions.unwrap_or_default();
    conditions.iter().any(|condition| condition.type_ == "Ready" && condition.status == "True")
}

/// Polls a kernel counter, which has no change notification.
async fn wait_for_counter(description: &str, is_reached: impl Fn() -> bool) {
    assert!(wait::becomes_true_async(Duration::from_secs(60), is_reached).await, "{description}");
}

#[tokio::test(flavor = "multi_thread")]
async fn real_pod_starts_logs_runs_commands_and_stops() {
    let Some(machine) = Machine::start("basics").await else { return };
    let mut fixture = machine.fixture().await;
    let spec = json!({
        "containers": [{
            "name": "main", "image": IMAGE,
            "command": ["sh", "-c", "echo hello $GREETING $FROM_IMAGE; echo oops >&2; trap 'echo bye; exit 0' TERM; while true; do sleep 0.1; done"],
            "env": [{"name": "GREETING", "value": "$(WEB_SERVICE_HOST)"}],
            "resources": {"limits": {"memory": "64Mi", "cpu": "500m"}},
            "volumeMounts": [{"name": "scratch", "mountPath": "/scratch"}, {"name": "fast", "mountPath": "/fast"}],
            "readinessProbe": {"exec": {"command": ["true"]}, "periodSeconds": 1},
        }],
        "volumes": [{"name": "scratch", "emptyDir": {}}, {"name": "fast", "emptyDir": {"medium": "Memory"}}],
    });
    let pod = pod("basics", &spec);
    fixture.assign(&pod).await;
    fixture.until("basics", "it runs", |observed| observed.any_running()).await;
    fixture.until("basics", "it is ready", |_| ready("basics", &fixture)).await;
    let usage = fixture.node.cgroups.usage(&fixture.node.cgroups.pod("basics")).expect("its cgroup is found");
    assert!(usage.memory_bytes > 0);
    let container = fixture.node.cgroups.containers_of("basics").remove(0);
    let known = || fixture.node.cgroups.usage(&container).expect("the container's cgroup is found").more;
    let details = || fixture.node.cgroups.details(&container, known());
    assert!(details().memory_usage_bytes > 0);
    wait_for_counter("a CPU quota period has elapsed", || details().cpu_periods > 0).await;
    let (text, code) =
        exec(&fixture, "basics", "hostname; id -u; cat /etc/hosts; echo x > /scratch/f; echo y > /fast/f; exit 7")
            .await;
    assert_eq!(code, Some(7), "{text}");
    assert!(text.starts_with("basics\n0\n") && text.contains("10.42.0.2\tbasics"), "{text}");
    let log = logs(&fixture, "basics", LogStream::default()).await;
    assert!(log.contains("hello 10.43.0.9 yes\n") && log.contains("oops\n"), "{log}");
    let followed = fixture
        .stream(open("basics", Kind::Logs(LogStream { follow: true, tail_lines: Some(0), ..LogStream::default() })));
    fixture.assign(&deleted(&pod, 20)).await;
    let stopped = Instant::now();
    let observed = fixture.until("basics", "it has stopped", |observed| observed.reported_terminated).await;
    assert!(stopped.elapsed() < Duration::from_secs(15), "it exited before the grace period ended");
    assert_eq!(observed.container("main").exit().unwrap().code, 0);
    assert_eq!(collect(followed.1).await.0, "bye\n");
    fixture.remove("basics").await;
    fixture.until_removed("basics").await;
    machine.end(fixture).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn real_container_killed_is_restarted_and_adopted_by_the_next_agent() {
    let Some(machine) = Machine::start("adopt").await else { return };
    let mut fixture = machine.fixture().await;
    let looping = "i=0; while true; do i=$((i+1)); echo line $i; sleep 0.05; done";
    let pod = pod("adopt", &json!({"containers": [shell(looping)]}));
    fixture.assign(&pod).await;
    let first = fixture.until("adopt", "it runs", |observed| observed.any_running()).await;
    let pid = first.container("main").running().unwrap().pid;
    let following = LogStream { follow: true, ..LogStream::default() };
    let (_input, mut frames) = fixture.stream(open("adopt", Kind::Logs(following)));
    next_frame(&mut frames).await.expect("the container logs a line");
    kill(Pid::from_raw(pid.cast_signed()), Signal::SIGKILL).unwrap();
    let second = fixture.until("adopt", "it is restarted", |observed| {
        observed.container("main").running().is_some_and(|running| running.pid != pid)
    });
    let second = second.await;
    let record = second.container("main");
    assert_eq!((record.restart_count(), record.last.as_ref().unwrap().code), (1, 137));
    let previous =
        logs(&fixture, "adopt", LogStream { previous: true, tail_lines: Some(1), ..LogStream::default() }).await;
    assert!(previous.starts_with("line "), "{previous}");

    fixture.close().await;
    let runtime = connect(&Layout::new(machine.directory.path()), &machine.supervisor.address()).await;
    let mut fixture = NodeFixture::open(machine.directory.path(), &machine.cgroup, runtime).await;
    assert_eq!(fixture.adopted, 1);
    fixture.assign(&pod).await;
    fixture.set_assigned_pods(&["adopt"]).await;
    let adopted = fixture.until("adopt", "it runs", |observed| observed.any_running()).await;
    assert_eq!(adopted.container("main").running(), record.running(), "the same process");
    assert_eq!(adopted.container("main").restart_count(), 1, "no restart is counted");
    let (_input, mut frames) =
        fixture.stream(open("adopt", Kind::Logs(LogStream { follow: true, ..LogStream::default() })));
    let mut log = String::new();
    while log.lines().count() < 40 {
        if let Some(Frame::Stdout(bytes)) = next_frame(&mut frames).await.expect("the log stream continues").frame {
            log.push_str(&String::from_utf8_lossy(&bytes));
        }
    }
    for (number, line) in log.lines().take(40).enumerate() {
        assert_eq!(line, format!("line {}", number + 1), "no line is lost over the agent's restart");
    }
    drop(frames);
    fixture.set_assigned_pods(&[]).await;
    fixture.until_removed("adopt").await;
    machine.end(fixture).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn real_killed_containerd_is_restarted_without_affecting_containers() {
    let Some(machine) = Machine::start("supervisor").await else { return };
    let mut fixture = machine.fixture().await;
    fixture.assign(&pod("super", &json!({"containers": [shell("sleep 1000")]}))).await;
    let before = fixture.until("super", "it runs", |observed| observed.any_running()).await;
    let pid_file = Layout::new(machine.directory.path()).containerd().join("pid");
    let containerd: i32 = std::fs::read_to_string(&pid_file).unwrap().parse().unwrap();
    kill(Pid::from_raw(containerd), Signal::SIGKILL).unwrap();
    wait::until_async("a new containerd", Duration::from_secs(30), async || {
        if std::fs::read_to_string(&pid_file).ok().and_then(|pid| pid.parse().ok()) == Some(containerd) {
            return Err(wait::reason("the pid file is unchanged"));
        }
        machine.runtime.version().await.map_err(wait::reason)
    })
    .await
    .unwrap();
    let pid = before.container("main").running().unwrap().pid;
    kill(Pid::from_raw(pid.cast_signed()), Signal::SIGKILL).unwrap();
    let after = fixture
        .until("super", "its exit was observed", |observed| observed.container("main").restart_count() == 1)
        .await;
    assert_eq!(after.container("main").last.as_ref().unwrap().code, 137);
    fixture.remove("super").await;
    fixture.until_removed("super").await;
    machine.end(fixture).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn real_pods_with_init_containers_failures_and_terminals() {
    let Some(machine) = Machine::start("kinds").await else { return };
    let mut fixture = machine.fixture().await;
    let job = json!({
        "restartPolicy": "Never",
        "initContainers": [{"name": "init", "image": IMAGE, "command": ["sh", "-c", "echo 5 > /shared/n"],
            "volumeMounts": [{"name": "work", "mountPath": "/shared"}]}],
        "containers": [{"name": "main", "image": IMAGE, "command": ["sh", "-c", "id -u; echo done > /dev/termination-log; exit $(cat /shared/n)"],
            "securityContext": {"runAsUser": 101, "readOnlyRootFilesystem": true, "capabilities": {"drop": ["ALL"]}},
            "volumeMounts": [{"name": "work", "mountPath": "/shared", "readOnly": true}]}],
        "volumes": [{"name": "work", "emptyDir": {}}],
    });
    fixture.assign(&pod("job", &job)).await;
    let missing = json!({"containers": [{"name": "main", "image": IMAGE, "command": ["/no/such/program"]}]});
    fixture.assign(&pod("missing", &missing)).await;
    let greedy = json!({"restartPolicy": "Never", "containers": [{"name": "main", "image": IMAGE,
        "command": ["sh", "-c", "x=a; while true; do x=$x$x; done"], "resources": {"limits": {"memory": "16Mi"}}}]});
    fixture.assign(&pod("greedy", &greedy)).await;
    let host = json!({"hostNetwork": true, "containers": [shell("sleep 1000")]});
    fixture.assign(&pod("host", &host)).await;

    let done = fixture.until("job", "the job has ended", |observed| {
        observed.container("main").exit().is_some() && observed.sandbox == Preparation::Absent
    });
    let exit = done.await.container("main").exit().cloned().unwrap();
    assert_eq!((exit.code, exit.message.as_str()), (5, "done\n"));
    assert_eq!(fixture.status("job").phase.as_deref(), Some("Failed"));
    assert_eq!(logs(&fixture, "job", LogStream::default()).await, "101\n", "logs outlive the containers");

    let failed =
        fixture.until("missing", "it could not start", |observed| observed.container("main").exit().is_some()).await;
    let exit = failed.container("main").exit().cloned().unwrap();
    assert_eq!((exit.code, exit.reason.as_str()), (128, "StartError"));
    assert!(exit.message.contains("/no/such/program"), "{}", exit.message);

    let killed = fixture.until("greedy", "it was killed", |observed| observed.container("main").exit().is_some()).await;
    assert_eq!(killed.container("main").exit().unwrap().reason, "OOMKilled");

    fixture.until("host", "it runs", |observed| observed.any_running()).await;
    let stream = ExecStream { command: vec!["sh".into()], stdin: true, tty: true };
    let (input, frames) = fixture.stream(open("host", Kind::Exec(stream)));
    let typed = StreamFrame { frame: Some(Frame::Stdin("stty size; exit 3\n".into())), ..StreamFrame::default() };
    let size = xebec_proto::v1::StreamSize { width: 100, height: 40 };
    input.send(StreamFrame { frame: Some(Frame::Resize(size)), ..StreamFrame::default() }).await.unwrap();
    input.send(typed).await.unwrap();
    let (text, code) = collect(frames).await;
    assert_eq!(code, Some(3), "{text}");
    assert!(text.contains("40 100"), "{text}");
    let (input, frames) = fixture.stream(open(
        "host",
        Kind::Exec(ExecStream { command: vec!["wc".into(), "-c".into()], stdin: true, tty: false }),
    ));
    for _ in 0..10 {
        let chunk = StreamFrame { frame: Some(Frame::Stdin(vec![b'x'; 50_000].into())), ..StreamFrame::default() };
        input.send(chunk).await.unwrap();
    }
    input.send(StreamFrame { frame: Some(Frame::StdinClosed(true)), ..StreamFrame::default() }).await.unwrap();
    assert_eq!(collect(frames).await, ("500000\n".to_owned(), Some(0)));

    check_attach(&mut fixture, "reader", true).await;
    check_attach(&mut fixture, "listener", false).await;

    fixture.set_assigned_pods(&[]).await;
    for uid in ["job", "missing", "greedy", "host", "reader", "listener"] {
        fixture.until_removed(uid).await;
    }
    machine.end(fixture).await;
}

/// Attaches to a container that replies without a newline. The client disconnects after closing stdin; the container
/// then exits too if `stdinOnce` is set.
async fn check_attach(fixture: &mut NodeFixture, uid: &str, stdin_once: bool) {
    let mut main = shell("read word; printf 'heard %s' $word; cat > /dev/null");
    (main["stdin"], main["stdinOnce"]) = (json!(true), json!(stdin_once));
    let spec = json!({"containers": [main], "restartPolicy": "Never", "terminationGracePeriodSeconds": 0});
    fixture.assign(&pod(uid, &spec)).await;
    fixture.until(uid, "it runs", |observed| observed.any_running()).await;
    let (input, mut frames) = fixture.stream(open(uid, Kind::Attach(AttachStream { stdin: true, tty: false })));
    let send = |frame| input.send(StreamFrame { frame: Some(frame), ..StreamFrame::default() });
    send(Frame::Stdin("hello\n".into())).await.unwrap();
    let reply = next_frame(&mut frames).await.unwrap().frame;
    assert_eq!(reply, Some(Frame::Stdout("heard hello".into())));
    send(Frame::StdinClosed(true)).await.unwrap();
    assert_eq!(next_frame(&mut frames).await.unwrap().frame, Some(Frame::End(true)));
    fixture
        .until(uid, "it exits only with stdinOnce", |observed| {
            observed.container("main").exit().is_some() == stdin_once
        })
        .await;
}

/// Reads a cgroup file, from the unified hierarchy or from a cgroup v1 hierarchy.
fn read_cgroup_file(cgroup: &str, unified: &str, (hierarchy, file): (&str, &str)) -> String {
    let (root, cgroup) = (Path::new("/sys/fs/cgroup"), cgroup.trim_start_matches('/'));
    let path = match root.join("cgroup.controllers").exists() {
        true => root.join(cgroup).join(unified),
        false => root.join(hierarchy).join(cgroup).join(file),
    };
    std::fs::read_to_string(path).unwrap().split_whitespace().next().unwrap().to_owned()
}

/// Returns a container's kernel limits: bytes of memory, and microseconds of CPU time per 100 ms.
fn kernel_limits(cgroup: &str) -> (String, String) {
    let memory = read_cgroup_file(cgroup, "memory.max", ("memory", "memory.limit_in_bytes"));
    (memory, read_cgroup_file(cgroup, "cpu.max", ("cpu", "cpu.cfs_quota_us")))
}

#[tokio::test(flavor = "multi_thread")]
async fn real_container_is_resized_while_it_runs() {
    let Some(machine) = Machine::start("resize").await else { return };
    let mut fixture = machine.fixture().await;
    let pod_with_limits = |cpu: &str, memory: &str| {
        // The shell holds 40 MB of memory. Without the final `true` it would exec its last command, which frees them.
        let mut container = shell("x=$(head -c 40000000 /dev/zero | tr '\\0' x); sleep 1000; true");
        container["resources"] = json!({"requests": {"cpu": "10m"}, "limits": {"cpu": cpu, "memory": memory}});
        pod("resize", &json!({"containers": [container]}))
    };
    fixture.assign(&pod_with_limits("500m", "200Mi")).await;
    let first = fixture.until("resize", "it runs", |observed| observed.any_running()).await;
    let running = first.container("main").running().unwrap().clone();
    let cgroup = fixture.node.cgroups.container("resize", &running.id);
    assert_eq!(kernel_limits(&cgroup), ("209715200".to_owned(), "50000".to_owned()));
    let weight = read_cgroup_file(&fixture.node.cgroups.pod("resize"), "cpu.weight", ("cpu", "cpu.shares"));
    assert!(["1", "10"].contains(&weight.as_str()), "the pod's CPU weight matches its request: {weight}");
    let limits = |fixture: &NodeFixture| {
        let status = fixture.status("resize").container_statuses.unwrap().remove(0);
        let limits = status.resources.unwrap().limits.unwrap();
        (limits["cpu"].0.clone(), limits["memory"].0.clone(), status.restart_count)
    };
    fixture.assign(&pod_with_limits("250m", "300Mi")).await;
    fixture.until("resize", "its limits are updated", |_| limits(&fixture) == ("250m".into(), "300Mi".into(), 0)).await;
    assert_eq!(kernel_limits(&cgroup), ("314572800".to_owned(), "25000".to_owned()));

    let usage = || fixture.node.cgroups.usage(&cgroup).unwrap().memory_bytes;
    wait_for_counter("it fills its memory", || usage() >= 40_000_000).await;
    fixture.assign(&pod_with_limits("250m", "16Mi")).await;
    let has_resize_error = |_: &_| {
        let conditions = fixture.status("resize").conditions.unwrap();
        let mut reasons = conditions.iter().filter(|condition| condition.type_ == "PodResizeInProgress");
        reasons.any(|condition| condition.reason.as_deref() == Some("Error"))
    };
    let after = fixture.until("resize", "shrinking below its usage fails", has_resize_error).await;
    assert_eq!(kernel_limits(&cgroup).0, "314572800");
    assert_eq!(after.container("main").running(), Some(&running), "the container was not restarted");
    fixture.remove("resize").await;
    fixture.until_removed("resize").await;
    machine.end(fixture).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn real_default_seccomp_profile_blocks_system_calls() {
    let Some(machine) = Machine::start("seccomp").await else { return };
    let mut fixture = machine.fixture().await;
    let spec = json!({"securityContext": {"seccompProfile": {"type": "RuntimeDefault"}},
        "containers": [shell("sleep 1000")]});
    fixture.assign(&pod("filtered", &spec)).await;
    fixture.until("filtered", "it runs", |observed| observed.any_running()).await;
    let script = "echo $(grep Seccomp: /proc/self/status | cat); unshare -U true || echo refused";
    let (text, code) = exec(&fixture, "filtered", script).await;
    // stdout and stderr are separate streams, so the order of their lines is undefined.
    assert!(text.contains("Seccomp: 2\n"), "a seccomp filter is active, and commands run: {text}");
    assert!(text.contains("not permitted") && text.contains("refused\n"), "{text}");
    assert_eq!(code, Some(0));
    fixture.remove("filtered").await;
    fixture.until_removed("filtered").await;
    machine.end(fixture).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn real_container_failing_liveness_is_killed_after_ignoring_sigterm_and_restarted() {
    let Some(machine) = Machine::start("sick").await else { return };
    let mut fixture = machine.fixture().await;
    let spec = json!({"terminationGracePeriodSeconds": 1, "containers": [{"name": "main", "image": IMAGE,
        "command": ["sh", "-c", "trap '' TERM; echo > /tmp-ok; while true; do sleep 0.1; done"],
        "lifecycle": {"preStop": {"exec": {"command": ["sh", "-c", "echo stopping > /proc/1/fd/1"]}}},
        "livenessProbe": {"exec": {"command": ["false"]}, "periodSeconds": 1, "failureThreshold": 1, "initialDelaySeconds": 1}}]});
    fixture.assign(&pod("sick", &spec)).await;
    let restarted =
        fixture.until("sick", "it was restarted", |observed| observed.container("main").restart_count() == 1).await;
    assert_eq!(restarted.container("main").last.as_ref().unwrap().code, 137);
    let previous = logs(&fixture, "sick", LogStream { previous: true, ..LogStream::default() }).await;
    assert_eq!(previous, "stopping\n", "the hook ran");
    fixture.remove("sick").await;
    fixture.until_removed("sick").await;
    machine.end(fixture).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "benchmark"]
async fn real_pods_start_quickly() {
    let Some(machine) = Machine::start("speed").await else { return };
    let mut fixture = machine.fixture().await;
    let mut times = Vec::new();
    for number in 0..20 {
        let uid = format!("speed{number}");
        let started = Instant::now();
        fixture.assign(&pod(&uid, &json!({"containers": [shell("sleep 1000")]}))).await;
        fixture.until(&uid, "it runs", |observed| observed.any_running()).await;
        times.push(started.elapsed());
    }
    times.sort();
    println!("pod start, serial: p50 {:?}, slowest {:?}", times[10], times[19]);
    let started = Instant::now();
    fixture.set_assigned_pods(&[]).await;
    for number in 0..20 {
        fixture.until_removed(&format!("speed{number}")).await;
    }
    println!("20 pods stopped and removed in {:?}", started.elapsed());
    machine.end(fixture).await;
}
