//! Tests what the outbox sends to the masters.

use xebec_proto::v1::{EndpointsChange, NetworkPolicy, PolicyPod};

use super::*;

fn status(uid: &str, text: &'static str) -> PodStatus {
    PodStatus { uid: uid.into(), status_json: Bytes::from_static(text.as_bytes()), ..Default::default() }
}

fn uids(messages: &[Message]) -> Vec<String> {
    let uid = |message: &Message| match message {
        Message::PodStatus(status) => format!("status {}", status.uid),
        Message::PodTerminated(terminated) => format!("terminated {}", terminated.uid),
        Message::StaticPods(pods) => format!("own {:?}", pods.pods_json),
        other => format!("{other:?}"),
    };
    messages.iter().map(uid).collect()
}

#[test]
fn latest_status_wins_and_a_new_session_sends_everything() {
    let mut outbox = Outbox::default();
    let mut first = OutboxCursor::default();
    outbox.put_status(status("a", "1"), None);
    outbox.put_status(status("a", "2"), None);
    outbox.put_status(status("b", "1"), None);
    assert_eq!(uids(&outbox.take_work(&mut first)), ["status a", "status b"]);
    assert!(outbox.take_work(&mut first).is_empty());
    outbox.put_status(status("a", "2"), None);
    assert!(outbox.take_work(&mut first).is_empty(), "an unchanged status is not sent again");
    assert_eq!(outbox.take_work(&mut OutboxCursor::default()).len(), 2);
}

#[test]
fn statuses_of_removed_and_unknown_pods_are_dropped() {
    let mut outbox = Outbox::default();
    outbox.put_status(status("a", "1"), None);
    outbox.put_status(status("gone", "1"), None);
    outbox.synced(BTreeSet::from(["a".to_owned()]));
    outbox.put_status(status("gone", "2"), None);
    outbox.put_terminated(PodTerminated { uid: "a".into(), ..Default::default() });
    assert_eq!(uids(&outbox.take_work(&mut OutboxCursor::default())), ["status a", "terminated a"]);
    outbox.removed("a");
    outbox.put_status(status("a", "3"), None);
    assert!(outbox.take_work(&mut OutboxCursor::default()).is_empty());
}

#[test]
fn static_pod_status_is_resent_when_its_mirror_pod_is_assigned() {
    let mut outbox = Outbox::default();
    let mut cursor = OutboxCursor::default();
    outbox.synced(BTreeSet::new());
    outbox.put_static_pod("a", Some(Bytes::from_static(b"{}")));
    outbox.put_status(status("a", "1"), Some("True".into()));
    assert_eq!(uids(&outbox.take_work(&mut cursor)), ["status a", "own [b\"{}\"]"]);
    outbox.assigned("a", None);
    assert_eq!(uids(&outbox.take_work(&mut cursor)), ["status a"]);
    outbox.removed("a");
    outbox.assigned("a", None);
    assert_eq!(uids(&outbox.take_work(&mut cursor)), ["status a"]);
    outbox.put_static_pod("a", None);
    assert_eq!(uids(&outbox.take_work(&mut cursor)), ["own []"]);
    outbox.put_static_pod("b", Some(vec![0; MAX_STATIC_PODS_BYTES + 1].into()));
    outbox.put_static_pod("c", Some(Bytes::from_static(b"{}")));
    assert_eq!(
        uids(&outbox.take_work(&mut cursor)),
        ["own [b\"{}\"]"],
        "an oversized static pod does not block the others"
    );
}

#[test]
fn status_is_resent_if_the_master_has_a_different_ready_condition() {
    let mut outbox = Outbox::default();
    let mut cursor = OutboxCursor::default();
    outbox.put_status(status("a", "1"), Some("True".into()));
    outbox.take_work(&mut cursor);
    outbox.assigned("a", Some("True"));
    assert!(outbox.take_work(&mut cursor).is_empty());
    outbox.assigned("a", Some("False"));
    assert_eq!(uids(&outbox.take_work(&mut cursor)), ["status a"]);
}

#[test]
fn events_are_bounded_and_sent_once() {
    let mut outbox = Outbox::default();
    (0..MAX_EVENTS + 3).for_each(|_| outbox.put_event(NodeEvent::default()));
    assert_eq!(outbox.take_work(&mut OutboxCursor::default()).len(), MAX_EVENTS);
    assert_eq!(outbox.dropped_events, 3);
    assert!(outbox.take_work(&mut OutboxCursor::default()).is_empty());
}

#[test]
fn pod_network_waits_for_the_changes_that_affect_it() {
    let network_change = |generation, change| NetworkChange { generation, change: Some(change) };
    let mut outbox = Outbox::default();
    outbox.start_network_snapshot();
    assert!(!outbox.is_programmed_for("a"));
    outbox.put_network_change(&network_change(6, Change::SnapshotComplete(true)));
    outbox.put_network(6);
    let pods = vec![PolicyPod { uid: "a".into(), ..Default::default() }];
    outbox.put_network_change(&network_change(7, Change::Policy(NetworkPolicy { pods, ..Default::default() })));
    assert_eq!((outbox.is_programmed_for("a"), outbox.is_programmed_for("b")), (false, true));
    outbox.put_network(7);
    assert!(outbox.is_programmed_for("a"));
    outbox.removed("a");
    assert!(outbox.awaited.is_empty());
}

#[test]
fn storage_is_sent_once_per_session_and_acknowledged_per_volume() {
    let (mut outbox, mut cursor) = (Outbox::default(), OutboxCursor::default());
    assert!(outbox.take_work(&mut cursor).is_empty());
    let using = |names: &[&str]| {
        let volumes_in_use = names.iter().map(|name| (*name).to_owned()).collect();
        NodeStorage { volumes_in_use, ..NodeStorage::default() }
    };
    (0..2).for_each(|_| outbox.put_storage(using(&["a"])));
    let expected = Message::Storage(NodeStorage { generation: 1, ..using(&["a"]) });
    assert_eq!(outbox.take_work(&mut cursor), std::slice::from_ref(&expected));
    assert!(outbox.take_work(&mut cursor).is_empty());
    assert_eq!(outbox.take_work(&mut OutboxCursor::default()), [expected]);
    outbox.put_storage(using(&["a", "b"]));
    outbox.acknowledge_storage(1);
    assert_eq!(["a", "b", "c"].map(|volume| outbox.is_volume_acknowledged(volume)), [true, false, false]);
    outbox.put_storage(using(&["b"]));
    outbox.put_storage(using(&["a", "b"]));
    outbox.acknowledge_storage(3);
    assert_eq!(
        ["a", "b"].map(|volume| outbox.is_volume_acknowledged(volume)),
        [false, true],
        "the volume may have been detached in between"
    );
}

#[test]
fn resubscription_applies_only_to_earlier_subscriptions() {
    let mut outbox = Outbox::default();
    let mut first = OutboxCursor::default();
    outbox.subscribed(&mut first);
    assert!(!outbox.resubscription_due(&first));
    outbox.put_resubscription();
    assert!(outbox.resubscription_due(&first));
    let mut second = OutboxCursor::default();
    outbox.subscribed(&mut second);
    assert!(!outbox.resubscription_due(&second));
}

#[test]
fn each_session_sends_conditions_images_devices_usage_certificate_and_generation_once() {
    let mut outbox = Outbox::default();
    outbox.put_images(Bytes::from_static(b"[1]"));
    outbox.put_conditions(Bytes::from_static(b"[]"));
    outbox.put_shared_images(SharedImages::default());
    outbox.put_devices(DeviceResources::default());
    outbox.put_usage(NodeUsage { cpu_nanocores: 1, ..Default::default() });
    outbox.put_certificate(NodeCertificate { valid_until: 9, ..Default::default() });
    outbox.put_network(7);
    let mut cursor = OutboxCursor::default();
    assert!(outbox.heartbeat_due(&cursor));
    let first = outbox.heartbeat(&mut cursor, 1);
    assert_eq!((first.conditions_json.as_ref(), first.usage.is_some()), (b"[]".as_ref(), true));
    let second = outbox.heartbeat(&mut cursor, 2);
    assert_eq!((second.conditions_json.is_empty(), second.usage.is_none()), (true, true));
    assert_eq!((first.images_json.as_ref(), second.images_json.as_ref()), (b"[1]".as_ref(), b"".as_ref()));
    assert_eq!((first.shared_images, second.shared_images), (Some(SharedImages::default()), None));
    assert_eq!((first.devices, second.devices), (Some(DeviceResources::default()), None));
    assert_eq!((first.certificate.map(|certificate| certificate.valid_until), second.certificate), (Some(9), None));
    outbox.put_certificate(NodeCertificate { valid_until: 9, ..Default::default() });
    assert_eq!(outbox.heartbeat(&mut cursor, 3).certificate, None, "an unchanged certificate is not sent again");
    assert_eq!((outbox.take_network(&mut cursor, true), outbox.take_network(&mut cursor, true)), (Some(7), None));
}

#[test]
fn non_urgent_network_generations_are_reported_with_the_next_heartbeat() {
    let (mut outbox, mut cursor) = (Outbox::default(), OutboxCursor::default());
    let mut report = |generation: u64, change: Change| {
        outbox.put_network_change(&NetworkChange { generation, change: Some(change) });
        outbox.put_network(generation);
        outbox.take_network(&mut cursor, false)
    };
    assert_eq!(report(5, Change::SnapshotComplete(true)), Some(5));
    assert_eq!(report(6, Change::NodeRemoved("n2".to_owned())), None);
    assert_eq!(report(7, Change::Endpoints(EndpointsChange::default())), Some(7));
    assert_eq!(report(8, Change::NodeRemoved("n3".to_owned())), None);
    assert_eq!(outbox.take_network(&mut cursor, true), Some(8));
}

#[test]
fn programmed_generation_is_reported_only_after_acknowledgement() {
    let (mut outbox, mut cursor) = (Outbox::default(), OutboxCursor::default());
    outbox.require_acknowledgement();
    for (generation, change) in
        [(5, Change::Endpoints(EndpointsChange::default())), (6, Change::SnapshotComplete(true))]
    {
        outbox.put_network_change(&NetworkChange { generation, change: Some(change) });
    }
    assert_eq!(outbox.unacknowledged(), None);
    outbox.put_network(6);
    assert_eq!((outbox.network(), outbox.take_network(&mut cursor, true)), (6, None));
    assert_eq!(outbox.unacknowledged(), Some(ProgrammedNetwork { generation: 6, endpoints: 5 }));
    outbox.acknowledge(6);
    assert_eq!((outbox.unacknowledged(), outbox.take_network(&mut cursor, true)), (None, Some(6)));
}

#[test]
fn wireguard_keys_are_reported_when_set_and_when_removed() {
    let (mut outbox, mut cursor) = (Outbox::default(), OutboxCursor::default());
    let mut report = |keys: &str| {
        let _is_new = outbox.put_keys(keys);
        let due = outbox.heartbeat_due(&cursor);
        let keys = outbox.heartbeat(&mut cursor, 1).wireguard_keys;
        assert_eq!(keys.is_some(), due);
        keys
    };
    let expect = [None, Some("7=A"), None, Some("")].map(|keys| keys.map(str::to_owned));
    assert_eq!(["", "7=A", "7=A", ""].map(&mut report), expect);
    assert_eq!(outbox.heartbeat(&mut OutboxCursor::default(), 1).wireguard_keys, Some(String::new()));
}

#[test]
fn events_of_a_noisy_namespace_displace_only_its_own() {
    let (mut outbox, event_in) =
        (Outbox::default(), |namespace: &str| NodeEvent { namespace: namespace.into(), ..NodeEvent::default() });
    outbox.put_event(event_in("quiet"));
    (0..MAX_EVENTS * 2).for_each(|_| outbox.put_event(event_in("noisy")));
    assert_eq!(outbox.events.front(), Some(&event_in("quiet")));
}
