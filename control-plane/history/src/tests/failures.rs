//! Full disks, damaged files, limits and recovered clusters.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::time::Duration;

use xebec_apiserver::environment::{Environment, SystemEnvironment};
use xebec_proto::v1::RevisionRange;

use super::*;

#[tokio::test]
async fn low_disk_space_leaves_a_gap_that_another_master_fills() {
    let cluster = Cluster::new().await;
    let before_ms = cluster.set_after(10, "a", "before");
    cluster.master("second", config()).close().await.unwrap();
    let missed_ms = cluster.set_after(20, "a", "missed");
    let missed = cluster.api.cache.revision();
    let range = Some(RevisionRange { after: missed - 1, through: missed });
    let full = cluster.master("second", HistoryConfig { min_free_bytes: u64::MAX, ..config() });
    assert_eq!(everything(&full).await.1, [HistoryGap { range, from_ms: before_ms, until_ms: 0 }]);
    full.journal.close();
    cluster.compact();
    let until_ms = cluster.set_after(30, "a", "after");

    let second = cluster.master("second", config());
    assert_eq!(everything(&second).await.1, [HistoryGap { range, from_ms: before_ms, until_ms }]);
    assert_eq!(text_at(&second, &config_map("a"), Moment::TimeMs(missed_ms)).await, Err(410));
    fill(&second, &cluster.history).await;
    assert_eq!(everything(&second).await, everything(&cluster.history).await);
    assert_eq!(text_at(&second, &config_map("a"), Moment::TimeMs(missed_ms)).await.unwrap(), "missed");
    assert_eq!(text_at(&second, &config_map("a"), Moment::TimeMs(missed_ms - 1)).await.unwrap(), "before");
    assert_eq!(text_at(&second, &config_map("a"), Moment::TimeMs(before_ms - 1)).await, Err(404));
}

#[tokio::test]
async fn damaged_file_is_set_aside_and_refilled() {
    let cluster = Cluster::new().await;
    cluster.set("a", "1").await;
    cluster.master("second", config()).close().await.unwrap();
    cluster.compact();
    let intact = fs::read(cluster.file("second")).unwrap();
    let mut damaged = vec![Vec::new(), b"garbage".to_vec(), vec![0; intact.len()], intact[..intact.len() / 3].to_vec()];
    let used: Vec<usize> = (0..intact.len()).filter(|offset| ![0, 255].contains(&intact[*offset])).collect();
    for offset in used.iter().step_by(used.len() / 24) {
        let mut flipped = intact.clone();
        flipped[*offset] ^= 0x55;
        damaged.push(flipped);
    }
    for file in damaged {
        fs::write(cluster.file("second"), file).unwrap();
        let second = cluster.master("second", config());
        let (records, gaps) = everything(&second).await;
        assert_eq!(gaps.is_empty(), records.len() == 3);
        fill(&second, &cluster.history).await;
        assert_eq!(everything(&second).await, everything(&cluster.history).await);
        second.close().await.unwrap();
    }
    assert!(cluster.file("second").with_extension("redb.old").exists());
}

#[tokio::test]
async fn file_stays_within_its_size_and_old_records_expire() {
    let cluster = Cluster::new().await;
    let max_bytes = 4 << 20;
    let small = cluster.master("small", HistoryConfig { max_bytes, ..config() });
    let noise: String = (0..1000).map(|_| SystemEnvironment.uid()).collect();
    for index in 0..400 {
        cluster.set_after(0, &format!("map-{index}"), &noise[..20_000 + index * 40]);
    }
    let (records, _) = everything(&small).await;
    assert_eq!(records.last().unwrap().revision, cluster.api.cache.revision());
    let cx = jane();
    small.list(&cx, ListHistoryRequest { through: 10, ..Default::default() }).await.unwrap();
    assert!(cx.warnings.all()[0].contains(&format!("entries up to {} may be missing", records[2].revision - 1)));
    let file = fs::metadata(cluster.file("small")).unwrap();
    assert!(file.blocks() * 512 <= max_bytes, "{file:?}");
    cluster.compact();
    assert_eq!(small.missing().await.unwrap(), []);
    small.close().await.unwrap();
    let lowered = cluster.master("small", HistoryConfig { max_bytes: max_bytes / 4, ..config() });
    assert_eq!(everything(&lowered).await.0.last(), records.last());
    assert!(fs::metadata(cluster.file("small")).unwrap().blocks() * 512 <= max_bytes / 4);

    let old_ms = cluster.set_after(-9000, "a", "old");
    let recent_ms = cluster.set_after(-10, "a", "recent");
    let brief = cluster.master("brief", HistoryConfig { retention: Duration::from_secs(60), ..config() });
    assert_eq!(everything(&brief).await.0.len(), 1);
    assert_eq!(text_at(&brief, &config_map("a"), Moment::TimeMs(recent_ms - 1)).await.unwrap(), "old");
    assert_eq!(text_at(&brief, &config_map("a"), Moment::TimeMs(old_ms - 1)).await, Err(410));
}

#[tokio::test]
async fn journal_is_kept_by_a_recovered_cluster_but_not_by_another() {
    let cluster = Cluster::new().await;
    cluster.history.close().await.unwrap();
    cluster.set("a", "1").await;
    cluster.compact();
    for (cluster_id, expected) in [("recovered", 2), ("restored-again", 0)] {
        let location = Location::new(&cluster.directory.path().join("first"), cluster_id, &["one".to_owned()]);
        let history = cluster.master_at(location, config());
        assert_eq!(everything(&history).await.0.len(), expected);
        history.close().await.unwrap();
    }
}
