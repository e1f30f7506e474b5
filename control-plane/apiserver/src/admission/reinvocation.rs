//! Tracks the invocation order of mutating policies and webhooks. They run in sequence, each on the output of the
//! previous one. Those with `reinvocationPolicy: IfNeeded` run a second time if the object was changed after they ran.

use std::collections::BTreeSet;
use std::sync::Arc;

/// The mutators (policies or webhooks) of one request, and their invocation state.
pub struct ReinvocationContext<T> {
    /// All mutators, as of the time the request reached them.
    mutators: Arc<[Arc<T>]>,
    /// Whether this is the second round.
    is_reinvocation: bool,
    /// The mutators that have run and allow reinvocation.
    reinvocable: BTreeSet<usize>,
    /// The subset of `reinvocable` after which the object was changed.
    pending: BTreeSet<usize>,
}

impl<T> ReinvocationContext<T> {
    /// Starts the first round.
    pub(super) fn new(mutators: Arc<[Arc<T>]>) -> Self {
        Self { mutators, is_reinvocation: false, reinvocable: BTreeSet::new(), pending: BTreeSet::new() }
    }

    /// Whether there are no mutators.
    pub fn is_empty(&self) -> bool {
        self.mutators.is_empty()
    }

    /// Records that the object was changed, by one of these mutators or by anything else.
    pub fn mark_changed(&mut self) {
        self.pending.extend(&self.reinvocable);
    }

    /// Ends the round and starts the next. Returns whether any mutator must be reinvoked.
    pub fn start_reinvocation(&mut self) -> bool {
        self.is_reinvocation = true;
        !self.pending.is_empty()
    }

    /// Returns the next mutator to invoke, at index `index` or later.
    pub(super) fn next(&mut self, index: usize) -> Option<(usize, Arc<T>)> {
        let index = (index..self.mutators.len()).find(|index| !self.is_reinvocation || self.pending.remove(index))?;
        Some((index, self.mutators[index].clone()))
    }

    /// Records that the mutator at `index` has run and must be reinvoked if the object changes afterwards.
    pub(super) fn allow_reinvocation(&mut self, index: usize) {
        self.reinvocable.insert(index);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Runs one round and returns the mutators invoked. `b` changes the object; `a` and `b` allow reinvocation.
    fn round(context: &mut ReinvocationContext<char>) -> String {
        let (mut index, mut invoked) = (0, String::new());
        while let Some((at, mutator)) = context.next(index) {
            index = at + 1;
            invoked.push(*mutator);
            if *mutator == 'b' {
                context.mark_changed();
            }
            if *mutator != 'c' {
                context.allow_reinvocation(at);
            }
        }
        invoked
    }

    #[test]
    fn mutator_is_reinvoked_after_later_change() {
        let mut context = ReinvocationContext::new(['a', 'b', 'c'].map(Arc::new).into());
        assert_eq!(round(&mut context), "abc");
        assert!(context.start_reinvocation());
        assert_eq!(round(&mut context), "a");
        assert!(!context.start_reinvocation());
    }

    #[test]
    fn no_reinvocation_without_change() {
        let mut context = ReinvocationContext::new(['a', 'c'].map(Arc::new).into());
        assert_eq!(round(&mut context), "ac");
        assert!(!context.start_reinvocation());
        context.mark_changed();
        assert!(context.start_reinvocation());
        assert_eq!(round(&mut context), "a");
    }
}
