//! Tests of peer-to-peer image sharing between nodes.

use xebec_proto::v1::{FindImageRequest, SharedImages};
use xebec_test_support::wait;

use super::*;

const IMAGE: &str = "docker.io/library/web@sha256:00";

/// Waits until the image lookup returns exactly these holders.
async fn wait_for_holders(agent: &mut Agent, holders: &[&str]) {
    wait::until_async("the nodes that have the image", WAIT_TIMEOUT, async || {
        let found = agent.client.find_image(FindImageRequest { name: IMAGE.into() }).await.unwrap().into_inner();
        let is_expected = found.holders.iter().map(|holder| holder.node.as_str()).eq(holders.iter().copied());
        if is_expected { Ok(()) } else { Err(wait::reason(format!("{found:?}"))) }
    })
    .await
    .unwrap();
}

#[tokio::test]
async fn image_holder_is_returned_only_while_it_is_connected() {
    let cluster = cluster().await;
    let (holder, mut requester) = (cluster.agent("n1").await, cluster.agent("n2").await);
    let shared_images = Some(SharedImages { address: "192.0.2.1:10250".into(), names: vec![IMAGE.into()] });
    holder.send(Up::Heartbeat(Heartbeat { sequence: 1, shared_images, ..Default::default() })).await;
    wait_for_holders(&mut requester, &["n1"]).await;
    drop(holder);
    wait_for_holders(&mut requester, &[]).await;
}

#[tokio::test]
async fn only_nodes_may_look_up_image_holders() {
    let cluster = cluster().await;
    let mut client = cluster.connect(User::scheduler()).await;
    let error = client.find_image(FindImageRequest { name: IMAGE.into() }).await.unwrap_err();
    assert_eq!(error.code(), Code::PermissionDenied);
}
