//! Compares device allocation with a slow, obviously correct reference that tries every set of devices for every
//! request and validates the complete result.

use serde_json::{Value, json};
use xebec_scheduler::{DeviceClaimant, PodDeviceClaim};

use crate::devices::{Cluster, DRIVER, claim_ref, feasible_nodes};
use crate::reference::SeededRng;

struct Device {
    name: String,
    /// `None` if all nodes can access the device.
    node: Option<&'static str>,
    is_fast: bool,
    numa: usize,
    is_taken: bool,
}

#[derive(Clone, Copy)]
struct Choice {
    needs_fast: bool,
    /// `None` for all matching devices.
    count: Option<usize>,
    is_admin: bool,
}

/// A constraint on the attribute `numa`: equal for all devices of the covered requests, or distinct.
struct Constraint {
    must_match: bool,
    request: Option<usize>,
}

struct Claim {
    requests: Vec<Vec<Choice>>,
    constraint: Option<Constraint>,
}

/// A device chosen for a request of a claim.
#[derive(Clone, Copy)]
struct Pick<'a> {
    claim: usize,
    request: usize,
    choice: Choice,
    device: &'a Device,
}

const NODES: [&str; 2] = ["n1", "n2"];

fn pairs<'p, 'a>(picks: &'p [Pick<'a>]) -> impl Iterator<Item = (&'p Pick<'a>, &'p Pick<'a>)> {
    picks.iter().enumerate().flat_map(move |(index, pick)| picks[..index].iter().map(move |other| (pick, other)))
}

fn is_valid(claims: &[Claim], picks: &[Pick<'_>]) -> bool {
    let clash = |(item, other): (&Pick<'_>, &Pick<'_>)| {
        let is_shared = item.choice.is_admin || other.choice.is_admin;
        item.device.name == other.device.name && (item.claim == other.claim || !is_shared)
    };
    let satisfies = |index: usize, constraint: &Constraint| {
        let is_covered =
            |pick: &Pick<'_>| pick.claim == index && constraint.request.is_none_or(|item| item == pick.request);
        let mut both = pairs(picks).filter(|(item, other)| is_covered(item) && is_covered(other));
        both.all(|(item, other)| (item.device.numa == other.device.numa) == constraint.must_match)
    };
    picks.iter().all(|pick| pick.choice.is_admin || !pick.device.is_taken)
        && !pairs(picks).any(clash)
        && claims.iter().enumerate().all(|(index, claim)| claim.constraint.iter().all(|item| satisfies(index, item)))
}

/// Whether a valid allocation exists for the requests from `at` on.
fn can_allocate<'a>(claims: &[Claim], at: (usize, usize), node_devices: &[&'a Device], picks: &[Pick<'a>]) -> bool {
    let (claim, request) = at;
    let Some(current) = claims.get(claim) else { return is_valid(claims, picks) };
    let Some(choices) = current.requests.get(request) else {
        return can_allocate(claims, (claim + 1, 0), node_devices, picks);
    };
    choices.iter().any(|choice| {
        let fitting: Vec<&'a Device> =
            node_devices.iter().copied().filter(|candidate| candidate.is_fast || !choice.needs_fast).collect();
        let count = choice.count.unwrap_or(fitting.len());
        let mut sets = (1_u32..1 << fitting.len()).filter(|set| usize::try_from(set.count_ones()) == Ok(count));
        sets.any(|set| {
            let chosen = fitting.iter().enumerate().filter(|(index, _)| (set >> index) & 1 == 1);
            let chosen = chosen.map(|(_, device)| Pick { claim, request, choice: *choice, device });
            let all: Vec<Pick<'a>> = picks.iter().copied().chain(chosen).collect();
            can_allocate(claims, (claim, request + 1), node_devices, &all)
        })
    })
}

fn devices(rng: &mut SeededRng) -> Vec<Device> {
    let places = [Some("n1"), Some("n2"), None];
    let device = |number: usize| Device {
        name: format!("d{number}"),
        node: places[rng.below(3)],
        is_fast: rng.below(2) == 0,
        numa: rng.below(2),
        is_taken: rng.below(4) == 0,
    };
    (0..6).map(device).collect()
}

fn alternatives(rng: &mut SeededRng) -> Vec<Choice> {
    let count = 1 + rng.below(2);
    let choice = |_| Choice {
        needs_fast: rng.below(2) == 0,
        count: Some(1 + rng.below(3)).filter(|count| *count < 3),
        // Subrequests cannot have admin access.
        is_admin: count == 1 && rng.below(4) == 0,
    };
    (0..count).map(choice).collect()
}

fn claim(rng: &mut SeededRng) -> Claim {
    let count = 1 + rng.below(2);
    let requests: Vec<Vec<Choice>> = (0..count).map(|_| alternatives(rng)).collect();
    let request = Some(rng.below(3)).filter(|request_index| *request_index < requests.len());
    let constraint = Constraint { must_match: rng.below(2) == 0, request };
    Claim { requests, constraint: Some(constraint).filter(|_| rng.below(3) > 0) }
}

fn to_json(claim: &Claim) -> Value {
    let choice = |choice: &Choice| {
        let mode = if choice.count.is_some() { "ExactCount" } else { "All" };
        let class = if choice.needs_fast { "fast" } else { "gpu" };
        json!({"deviceClassName": class, "allocationMode": mode, "count": choice.count, "adminAccess": choice.is_admin})
    };
    let request = |(index, choices): (usize, &Vec<Choice>)| match choices.as_slice() {
        [alternative] => json!({"name": format!("r{index}"), "exactly": choice(alternative)}),
        several => {
            let named = |(index, alternative): (usize, &Choice)| {
                let mut named = choice(alternative);
                named["name"] = json!(format!("c{index}"));
                named
            };
            json!({"name": format!("r{index}"), "firstAvailable": several.iter().enumerate().map(named).collect::<Vec<_>>()})
        }
    };
    let requests: Vec<Value> = claim.requests.iter().enumerate().map(request).collect();
    let constraints = claim.constraint.iter().map(|constraint| {
        let field = if constraint.must_match { "matchAttribute" } else { "distinctAttribute" };
        let requests: Vec<String> = constraint.request.iter().map(|index| format!("r{index}")).collect();
        json!({"requests": requests, field: format!("{DRIVER}/numa")})
    });
    json!({"requests": requests, "constraints": constraints.collect::<Vec<_>>()})
}

/// Builds the same devices and claims for the real scheduler.
fn cluster(devices: &[Device], claims: &[Claim]) -> Cluster {
    let mut cluster = Cluster::new(&NODES);
    cluster.class("fast", &format!("device.attributes['{DRIVER}'].fast"));
    for place in [Some("n1"), Some("n2"), None] {
        let node_devices = devices.iter().filter(|device| device.node == place);
        let node_devices = node_devices.map(|device| {
            let attributes = json!({"fast": {"bool": device.is_fast}, "numa": {"int": device.numa}});
            json!({"name": device.name, "attributes": attributes})
        });
        let pool = place.unwrap_or("network");
        let mut slice = json!({"devices": node_devices.collect::<Vec<_>>()});
        match place {
            Some(node) => slice["nodeName"] = json!(node),
            None => slice["allNodes"] = json!(true),
        }
        cluster.slice(pool, pool, slice);
    }
    let taken = devices.iter().filter(|device| device.is_taken).map(|device| {
        json!({"driver": DRIVER, "pool": device.node.unwrap_or("network"), "device": device.name, "request": "r"})
    });
    let taken = json!({"allocation": {"devices": {"results": taken.collect::<Vec<_>>()}}});
    cluster.claim("others", json!({}), taken);
    for (index, claim) in claims.iter().enumerate() {
        cluster.claim(&format!("c{index}"), to_json(claim), json!({}));
    }
    cluster
}

#[test]
fn allocation_succeeds_exactly_where_the_reference_finds_one() {
    let mut feasible = 0;
    for seed in 0..150 {
        let mut rng = SeededRng::new(seed);
        let devices = devices(&mut rng);
        let claims: Vec<Claim> = (0..1 + rng.below(2)).map(|_| claim(&mut rng)).collect();
        let mut cluster = cluster(&devices, &claims);
        let names: Vec<PodDeviceClaim> = (0..claims.len()).map(|index| claim_ref(&format!("c{index}"))).collect();
        let expected = NODES.into_iter().filter(|node| {
            let node_devices: Vec<&Device> =
                devices.iter().filter(|device| device.node.is_none_or(|device_node| device_node == *node)).collect();
            can_allocate(&claims, (0, 0), &node_devices, &[])
        });
        let expected: Vec<&str> = expected.collect();
        assert_eq!(feasible_nodes(&mut cluster, &names), expected, "seed {seed}");
        feasible += expected.len();
        if let Some(node) = expected.first() {
            let pod = DeviceClaimant { uid: "p", claims: &names };
            let grants = cluster.devices.allocate(pod, cluster.snapshot.node_by_name(node).unwrap()).unwrap();
            assert_eq!(grants.len(), claims.len(), "seed {seed}");
            let picks =
                picks(&devices, &claims, &grants.iter().map(|grant| json!(grant.allocation)).collect::<Vec<_>>());
            assert!(is_valid(&claims, &picks), "seed {seed}");
        }
    }
    assert!(
        (50..250).contains(&feasible),
        "{feasible} of 300 cases are feasible; the test needs a mix of both outcomes"
    );
}

/// Converts the scheduler's allocations to the reference's representation.
fn picks<'a>(devices: &'a [Device], claims: &[Claim], allocations: &[Value]) -> Vec<Pick<'a>> {
    let mut picks = Vec::new();
    for (claim, allocation) in allocations.iter().enumerate() {
        for result in allocation["devices"]["results"].as_array().unwrap() {
            let (request, choice) = result["request"]
                .as_str()
                .unwrap()
                .split_once("/c")
                .unwrap_or((result["request"].as_str().unwrap(), "0"));
            let request: usize = request[1..].parse().unwrap();
            let choice = claims[claim].requests[request][choice.parse::<usize>().unwrap()];
            let device = devices.iter().find(|device| result["device"] == device.name.as_str()).unwrap();
            assert!(device.is_fast || !choice.needs_fast);
            picks.push(Pick { claim, request, choice, device });
        }
    }
    picks
}
