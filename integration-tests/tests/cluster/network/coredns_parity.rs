//! Compares the answers of cluster DNS with those of CoreDNS, for each form of name, record type and state of Service.
//!
//! Building CoreDNS takes minutes, so its answers are recorded in `testdata/dns/coredns.txt`. To add a name, put it on
//! a line of that file and run with `XEBEC_RECORD_COREDNS=1`, which queries a real CoreDNS that watches the same
//! cluster. `differences.txt` holds the deliberate differences, which `docs/concepts/dns.md` explains.

use std::fmt::Write;
use std::net::{IpAddr, Ipv4Addr, UdpSocket};
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, anyhow, ensure};
use expect_test::expect_file;
use hickory_proto::op::{Edns, Message, Query};
use hickory_proto::rr::{Name, RData, Record};
use serde_json::json;
use xebec_integration_tests::binaries::peers;
use xebec_integration_tests::cluster::Cluster;
use xebec_integration_tests::fakes::upstream_dns::FakeUpstreamDns;
use xebec_integration_tests::hosts::inside;
use xebec_integration_tests::hosts::process::Process;
use xebec_integration_tests::{plans, skip, wait};

const RECORDING: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/cluster/testdata/dns/coredns.txt");
const OBJECTS: &str = include_str!("../testdata/dns/objects.yaml");
const TYPES: [&str; 11] = ["A", "AAAA", "SRV", "CNAME", "TXT", "NS", "SOA", "MX", "PTR", "HTTPS", "ANY"];
const CLUSTER_DNS: Ipv4Addr = Ipv4Addr::new(10, 43, 0, 10);
const WAIT_TIMEOUT: Duration = Duration::from_secs(60);
const QUERY_TIMEOUT: Duration = Duration::from_secs(5);

/// A name, and a line of text for each of `TYPES`.
type Answers = (String, Vec<String>);

pub(crate) fn run(cluster: &mut Cluster) -> Result<()> {
    if !Path::new("/proc/sys/net/ipv6").exists() {
        return skip::named("network::coredns_parity", "IPv6");
    }
    let mut other = cluster.prepare_another(plans::dual_stack())?;
    let result = compare(&mut other);
    other.finish(result, &|output| eprintln!("  {output}"))
}

fn compare(cluster: &mut Cluster) -> Result<()> {
    cluster.add_master()?;
    cluster.add_worker()?;
    cluster.wait_until_nodes_are_ready(WAIT_TIMEOUT)?;
    cluster.client().run_with_input(&["apply", "-f", "-"], OBJECTS)?;
    let _upstream = FakeUpstreamDns::start(&cluster.plan.worker(1), Ipv4Addr::new(192, 0, 2, 33))?;
    let mut coredns = parse(&std::fs::read_to_string(RECORDING).context(RECORDING)?);
    let names: Vec<String> = coredns.iter().map(|(name, _)| name.clone()).collect();
    let xebec = query_all(cluster, CLUSTER_DNS.into(), &names)?;
    if std::env::var_os("XEBEC_RECORD_COREDNS").is_some() {
        coredns = query_coredns(cluster, &names)?;
        std::fs::write(RECORDING, render(&coredns)?).context(RECORDING)?;
    }
    let differences = render(&Vec::from_iter(coredns.iter().zip(&xebec).map(difference)))?;
    std::panic::catch_unwind(|| expect_file!["../testdata/dns/differences.txt"].assert_eq(&differences))
        .map_err(|_| anyhow!("the differences from CoreDNS are not the expected ones"))
}

/// Leaves the lines of equal answers empty.
fn difference(((name, coredns), (_, xebec)): (&Answers, &Answers)) -> Answers {
    let line =
        |(coredns, xebec)| if coredns == xebec { String::new() } else { format!("{xebec} | CoreDNS: {coredns}") };
    (name.clone(), coredns.iter().zip(xebec).map(line).collect())
}

/// Runs CoreDNS behind `kube-dns` on an unused host, with those plugins of kubeadm's Corefile that affect answers.
fn query_coredns(cluster: &Cluster, names: &[String]) -> Result<Vec<Answers>> {
    let host = cluster.plan.worker(2);
    let slice = json!({
        "apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "addressType": "IPv4",
        "metadata": {"name": "coredns", "labels": {"kubernetes.io/service-name": "kube-dns"}},
        "endpoints": [{"addresses": [host.address]}],
    });
    cluster.client().run_with_input(&["create", "-n", "kube-system", "-f", "-"], &slice.to_string())?;
    let text = format!(
        ".:53 {{
            kubernetes cluster.local in-addr.arpa ip6.arpa {{
                kubeconfig {kubeconfig}
                pods insecure
                fallthrough in-addr.arpa ip6.arpa
                ttl 30
            }}
            forward . {upstream}
            cache 30 {{
                disable success cluster.local
                disable denial cluster.local
            }}
            loadbalance
        }}",
        kubeconfig = cluster.kubeconfig().display(),
        upstream = cluster.plan.worker(1).address,
    );
    let corefile = cluster.plan.directory().join("Corefile");
    std::fs::write(&corefile, text).context("write the Corefile")?;
    let arguments = [format!("-conf={}", corefile.display())];
    let log = cluster.plan.directory().join("coredns.log");
    let mut process = Process::start(&host, &peers::coredns()?, &arguments, &[], &log)?;
    let answers = query_all(cluster, host.address, names);
    process.kill()?;
    answers
}

/// Queries from the worker. The address of the only pod is masked.
fn query_all(cluster: &Cluster, server: IpAddr, names: &[String]) -> Result<Vec<Answers>> {
    let pod_ip = wait::until("the pod's address", WAIT_TIMEOUT, || {
        let pod = cluster.client().get(&["pod", "unready", "-n", "shop"])?;
        pod["status"]["podIP"].as_str().map(str::to_owned).context("the pod has no address")
    })?;
    let mask = |answer: String| answer.replace(&pod_ip, "POD");
    inside(&cluster.plan.worker(1).namespace_path(), || {
        wait::until("the last record to arrive", WAIT_TIMEOUT, || {
            let answer = query(server, "pod-0.published.shop.svc.cluster.local", "A")?;
            ensure!(answer.contains(&pod_ip), "{answer}");
            Ok(())
        })?;
        let mut all = Vec::new();
        for name in names {
            let answers = TYPES.iter().map(|kind| query(server, name, kind).map(mask));
            all.push((name.clone(), answers.collect::<Result<_>>().with_context(|| name.clone())?));
        }
        Ok(all)
    })
}

/// Returns the response code and the sorted records of each section, without TTLs.
fn query(server: IpAddr, name: &str, kind: &str) -> Result<String> {
    let name = Name::from_labels(name.split('.').map(str::as_bytes))?;
    let mut edns = Edns::new();
    edns.set_max_payload(1232);
    let mut request = Message::query();
    request.metadata.recursion_desired = true;
    request.add_query(Query::query(name.clone(), kind.parse()?)).set_edns(edns);
    let socket = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0))?;
    socket.set_read_timeout(Some(QUERY_TIMEOUT))?;
    socket.connect((server, 53))?;
    socket.send(&request.to_vec()?)?;
    let mut packet = [0; 1500];
    let length = socket.recv(&mut packet)?;
    let mut reply = Message::from_vec(&packet[..length])?;
    // CoreDNS takes these from the upstream server.
    reply.authorities.retain(|record| !record.name.to_ascii().ends_with(".arpa."));
    let mut line = format!("{:?}", reply.response_code);
    for (section, records) in [("", &reply.answers), ("authority ", &reply.authorities), ("extra ", &reply.additionals)]
    {
        let mut records: Vec<String> = records.iter().map(|record| describe(record, &name)).collect();
        records.sort();
        if !records.is_empty() {
            write!(line, "; {section}{}", records.join(", "))?;
        }
    }
    Ok(line.replace(".shop.svc.cluster.local.", ""))
}

fn describe(record: &Record, question: &Name) -> String {
    let owner = if record.name == *question { String::new() } else { format!("{} ", record.name.to_lowercase()) };
    match &record.data {
        // The serial is a timestamp.
        RData::SOA(_) => format!("{owner}SOA"),
        data => format!("{owner}{} {}", record.record_type(), data.to_string().to_lowercase()),
    }
}

/// Prints each name, and below it each distinct line after the types that it applies to. Empty lines are left out.
fn render(all: &[Answers]) -> Result<String> {
    let mut text = String::new();
    for (name, lines) in all.iter().filter(|(_, lines)| lines.iter().any(|line| !line.is_empty())) {
        writeln!(text, "{name}")?;
        for (index, line) in lines.iter().enumerate() {
            if !line.is_empty() && !lines[..index].contains(line) {
                let types = TYPES.iter().zip(lines).filter(|(_, other)| *other == line).map(|(kind, _)| *kind);
                writeln!(text, "  {}: {line}", Vec::from_iter(types).join(" "))?;
            }
        }
    }
    Ok(text)
}

/// The inverse of `render`.
fn parse(text: &str) -> Vec<Answers> {
    let mut all: Vec<Answers> = Vec::new();
    for line in text.lines() {
        let (Some((types, answer)), Some((_, answers))) = (line.split_once(": "), all.last_mut()) else {
            all.push((line.to_owned(), vec!["not recorded".to_owned(); TYPES.len()]));
            continue;
        };
        for (kind, slot) in TYPES.iter().zip(answers) {
            if types.split(' ').any(|listed| listed == *kind) {
                answer.clone_into(slot);
            }
        }
    }
    all
}
