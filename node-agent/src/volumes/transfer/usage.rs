//! Remembers the sizes of volumes. A walk can take minutes, so one runs at a time, and a slow one is repeated rarely.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use xebec_proto::task;

use super::survey::Survey;

/// After this, the caller gets the earlier sizes.
const MAX_WAIT: Duration = Duration::from_secs(2);
/// A size is used for this many times the duration of its walk, with and without a user who waits for it.
const URGENT_PAUSE: u32 = 10;
const ROUTINE_PAUSE: u32 = 500;

struct Size {
    bytes: Option<u64>,
    measured: Instant,
    took: Duration,
}

#[derive(Clone, Default)]
pub(crate) struct SizeCache {
    sizes: Arc<Mutex<BTreeMap<PathBuf, Size>>>,
    walking: Arc<tokio::sync::Mutex<()>>,
}

impl SizeCache {
    pub(crate) async fn refresh(&self, directories: Vec<PathBuf>, is_urgent: bool) {
        let pause = if is_urgent { URGENT_PAUSE } else { ROUTINE_PAUSE };
        let cache = self.clone();
        let refreshing = async {
            let walking = self.walking.clone().lock_owned().await;
            task::spawn_blocking(move || {
                let _walking = walking;
                cache.measure(directories, pause);
            })
            .await
        };
        tokio::time::timeout(MAX_WAIT, refreshing).await.ok();
    }

    pub(crate) fn get(&self, directory: &Path) -> Option<u64> {
        self.lock().get(directory)?.bytes
    }

    fn measure(&self, directories: Vec<PathBuf>, pause: u32) {
        self.lock().retain(|_, size| size.measured.elapsed() < Duration::from_secs(24 * 60 * 60));
        for directory in directories {
            if self.lock().get(&directory).is_some_and(|size| size.measured.elapsed() < size.took * pause) {
                continue;
            }
            let started = Instant::now();
            let bytes = Survey::of(&directory).ok().map(|survey| survey.bytes);
            self.lock().insert(directory, Size { bytes, measured: Instant::now(), took: started.elapsed() });
        }
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<PathBuf, Size>> {
        self.sizes.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
