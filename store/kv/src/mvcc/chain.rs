//! The versions of one key: a persistent stack that shares its tail with previously published states.
//!
//! ```text
//!  top ──► 6 ──► 5 ──► 4 ──► 3 ──► 2 ──► 1        below: the next older version
//!          └──────────► 4    └──────────────►     jump: a much older version; two equal jumps merge into one
//! ```
//!
//! A push allocates one link, regardless of the chain's length. Jump pointers (Myers' applicative random-access stack)
//! make searches logarithmic. Compacted versions are at first only hidden; once they are as many as the retained ones,
//! the retained ones are copied to a new chain. A hot key with a long history therefore costs the same per change as
//! any other key.

use std::sync::Arc;

use crate::model::Revision;
use crate::mvcc::version::Version;

/// All retained versions of a key, newest first. Never empty.
#[derive(Clone, Debug)]
pub(crate) struct Chain(Arc<Link>);

#[derive(Clone, Debug)]
struct Link {
    version: Version,
    below: LinkPtr,
    jump: LinkPtr,
    /// The number of links from this one to the bottom, inclusive.
    depth: u32,
    /// The number of links at the bottom that are hidden while this link is the top.
    discarded: u32,
}

/// A pointer to an older link. Dropped iteratively, because recursion as deep as the history would overflow the stack.
#[derive(Clone, Debug, Default)]
struct LinkPtr(Option<Arc<Link>>);

impl Chain {
    pub(crate) fn new(first: Version) -> Chain {
        Chain(Arc::new(Link { version: first, below: LinkPtr(None), jump: LinkPtr(None), depth: 1, discarded: 0 }))
    }

    pub(crate) fn latest(&self) -> &Version {
        &self.0.version
    }

    pub(crate) fn oldest(&self) -> &Version {
        let lowest = self.0.discarded + 1;
        self.descend(|link| link.depth <= lowest).map_or(self.latest(), |link| &link.version)
    }

    /// Adds a version, which must be newer than all others.
    pub(crate) fn push(&mut self, version: Version) {
        let Chain(top) = self;
        debug_assert!(version.mod_revision > top.version.mod_revision, "revisions must increase");
        let (depth, discarded) = (top.depth + 1, top.discarded);
        let (below, jump) = (LinkPtr(Some(top.clone())), jump_to(top));
        *top = Arc::new(Link { version, below, jump, depth, discarded });
    }

    /// Returns the version that was current at `revision`.
    pub(crate) fn at(&self, revision: Revision) -> Option<&Version> {
        self.up_to(revision).next()
    }

    /// Returns the version written at exactly `revision`.
    pub(crate) fn written_at(&self, revision: Revision) -> Option<&Version> {
        self.at(revision).filter(|version| version.mod_revision == revision)
    }

    /// Iterates over all versions, newest first.
    pub(crate) fn versions(&self) -> impl Iterator<Item = &Version> {
        self.down_from(Some(&self.0))
    }

    /// Iterates over all versions, oldest first.
    pub(crate) fn oldest_first(&self) -> impl Iterator<Item = &Version> {
        let versions: Vec<&Version> = self.versions().collect();
        versions.into_iter().rev()
    }

    /// Iterates over the versions at or before `revision`, newest first.
    pub(crate) fn up_to(&self, revision: Revision) -> impl Iterator<Item = &Version> {
        self.down_from(self.descend(|link| link.version.mod_revision <= revision))
    }

    /// Iterates over the versions after `revision`, newest first.
    pub(crate) fn after(&self, revision: Revision) -> impl Iterator<Item = &Version> {
        self.versions().take_while(move |version| version.mod_revision > revision)
    }

    /// Discards the oldest `count` versions, but never the latest.
    pub(crate) fn discard_oldest(&mut self, count: u32) {
        self.retain_newest(self.len().saturating_sub(count).max(1));
    }

    /// Discards the versions that are not visible at `revision` or later, passing each to `on_discard`. Returns whether
    /// any version remains.
    pub(crate) fn compact(&mut self, revision: Revision, on_discard: impl FnMut(&Version)) -> bool {
        let Some(current) = self.descend(|link| link.version.mod_revision <= revision) else { return true };
        let visible = u32::from(current.version.value.is_some());
        self.down_from(Some(current)).skip(visible as usize).for_each(on_discard);
        let remaining = self.0.depth - current.depth + visible;
        if (1..self.len()).contains(&remaining) {
            self.retain_newest(remaining);
        }
        remaining > 0
    }

    /// Returns the number of retained versions.
    fn len(&self) -> u32 {
        self.0.depth - self.0.discarded
    }

    /// Retains only the `newest` most recent versions, which must be at least one.
    fn retain_newest(&mut self, newest: u32) {
        let discarded = self.0.depth - newest;
        if discarded < newest {
            Arc::make_mut(&mut self.0).discarded = discarded;
            return;
        }
        let retained: Vec<Version> = self.versions().take(newest as usize).cloned().collect();
        let mut retained = retained.into_iter().rev();
        if let Some(oldest) = retained.next() {
            *self = Chain::new(oldest);
        }
        retained.for_each(|version| self.push(version));
    }

    fn down_from<'a>(&self, first: Option<&'a Link>) -> impl Iterator<Item = &'a Version> + use<'a> {
        let links = std::iter::successors(first, |link| link.below.link());
        let discarded = self.0.discarded;
        links.take_while(move |link| link.depth > discarded).map(|link| &link.version)
    }

    /// Returns the topmost link for which `reached` is true. The predicate must then hold for all links below it.
    fn descend(&self, reached: impl Fn(&Link) -> bool) -> Option<&Link> {
        let mut link: &Link = &self.0;
        while !reached(link) {
            link = match link.jump.link() {
                Some(jump) if !reached(jump) => jump,
                _ => link.below.link()?,
            };
        }
        Some(link)
    }
}

impl PartialEq for Chain {
    fn eq(&self, other: &Chain) -> bool {
        Arc::ptr_eq(&self.0, &other.0) || self.len() == other.len() && self.versions().eq(other.versions())
    }
}

impl Eq for Chain {}

/// Returns the jump pointer of a link pushed onto `top`: past two jumps of equal length, or else to `top` itself.
fn jump_to(top: &Arc<Link>) -> LinkPtr {
    let jump = &top.jump;
    let far = jump.link().map(|link| &link.jump);
    let jumps_are_equal = top.depth - jump.depth() == jump.depth() - far.map_or(0, LinkPtr::depth);
    if jumps_are_equal { far.cloned().unwrap_or_default() } else { LinkPtr(Some(top.clone())) }
}

impl LinkPtr {
    fn link(&self) -> Option<&Link> {
        self.0.as_deref()
    }

    fn depth(&self) -> u32 {
        self.link().map_or(0, |link| link.depth)
    }
}

impl Drop for LinkPtr {
    fn drop(&mut self) {
        let mut next = self.0.take();
        while let Some(mut link) = next.and_then(Arc::into_inner) {
            next = link.below.0.take();
        }
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;

    fn tombstone(revision: u64) -> Version {
        Version::tombstone(&Bytes::new(), revision)
    }

    fn chain(revisions: std::ops::RangeInclusive<u64>) -> Chain {
        let mut versions = revisions.map(tombstone);
        let mut chain = Chain::new(versions.next().unwrap());
        versions.for_each(|version| chain.push(version));
        chain
    }

    fn at(chain: &Chain, revision: u64) -> Option<u64> {
        chain.at(revision).map(|version| version.mod_revision)
    }

    fn revisions(chain: &Chain) -> Vec<u64> {
        chain.versions().map(|version| version.mod_revision).collect()
    }

    /// Counts the steps of a search.
    fn steps(chain: &Chain, revision: u64) -> usize {
        let steps = std::cell::Cell::new(0);
        chain.descend(|link| {
            steps.set(steps.get() + 1);
            link.version.mod_revision <= revision
        });
        steps.get()
    }

    #[test]
    fn lookup_by_revision_takes_few_steps() {
        let chain = chain(1..=100_000);
        for revision in [1, 2, 3, 77, 1024, 65_536, 99_999, 100_000] {
            assert_eq!(at(&chain, revision), Some(revision));
            assert!(steps(&chain, revision) < 100, "{} steps to {revision}", steps(&chain, revision));
        }
        assert_eq!(at(&chain, 0), None);
        assert_eq!(at(&chain, u64::MAX), Some(100_000));
    }

    #[test]
    fn discarded_versions_are_not_found() {
        let full = chain(1..=20);
        for retained in 1..=20 {
            let mut chain = full.clone();
            chain.discard_oldest(20 - retained as u32);
            let expected: Vec<u64> = (21 - retained..=20).rev().collect();
            assert_eq!((revisions(&chain), chain.len()), (expected, retained as u32));
            assert_eq!(chain.oldest().mod_revision, 21 - retained);
            assert_eq!(at(&chain, 20 - retained), None);
            assert!(chain.0.discarded < chain.len(), "{} discarded links are still allocated", chain.0.discarded);
            chain.push(tombstone(21));
            assert_eq!(chain.len(), retained as u32 + 1);
        }
        assert_eq!(full.len(), 20, "a clone retains all versions");
    }

    #[test]
    fn dropping_a_long_history_does_not_overflow_the_stack() {
        let chain = chain(1..=1_000_000);
        let shared = chain.clone();
        drop(chain);
        drop(shared);
    }
}
