//! Prefers nodes that already have the pod's images, because it starts sooner there. Only large images make a
//! difference.

use super::{MAX, ScoreInput};

const MEBIBYTE: i64 = 1024 * 1024;
/// Below this total size, images do not affect the score, as in kube-scheduler.
const MIN_THRESHOLD: i64 = 23 * MEBIBYTE;
/// The size per container at which the score reaches its maximum.
const MAX_CONTAINER_THRESHOLD: i64 = 1000 * MEBIBYTE;

pub(super) fn score(input: &ScoreInput<'_>) -> i64 {
    let node_images = &input.node.images;
    let pod_images = &input.demand.images;
    let found =
        pod_images.iter().filter_map(|key| node_images.binary_search_by_key(key, |(image_key, _)| *image_key).ok());
    let size = found.map(|index| node_images[index].1).fold(0, i64::saturating_add);
    let max_threshold = MAX_CONTAINER_THRESHOLD * pod_images.len().max(1) as i64;
    MAX * (size.clamp(MIN_THRESHOLD, max_threshold) - MIN_THRESHOLD) / (max_threshold - MIN_THRESHOLD)
}
