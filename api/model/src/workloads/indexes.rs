//! Sets of completion indexes, in the format of a Job's status and success policy: `1,3-5,7`.

use std::collections::BTreeMap;
use std::fmt;

/// A set of indexes, stored as intervals.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Indexes {
    /// Maps the first index of each interval to its last. Intervals never overlap or touch.
    intervals: BTreeMap<usize, usize>,
}

/// The error for an invalid index set.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum IndexesError {
    #[error("{0:?} is neither an index nor a range of indexes such as 3-5")]
    Malformed(String),
    /// A part is out of order, or is a range that ends before it starts.
    #[error("indexes must be in increasing order, but {0:?} is not")]
    Order(String),
}

impl Indexes {
    /// Parses a set. The empty string is the empty set.
    pub fn parse(text: &str) -> Result<Self, IndexesError> {
        let (mut indexes, mut next) = (Self::default(), 0);
        for part in text.split(',').filter(|_| !text.is_empty()) {
            let (first, last) = part.split_once('-').unwrap_or((part, part));
            let number = |text: &str| text.parse::<usize>().map_err(|_| IndexesError::Malformed(part.to_owned()));
            let (first, last) = (number(first)?, number(last)?);
            if first < next || last < first {
                return Err(IndexesError::Order(part.to_owned()));
            }
            indexes.insert_range(first, last);
            next = last.saturating_add(1);
        }
        Ok(indexes)
    }

    pub fn insert(&mut self, index: usize) {
        self.insert_range(index, index);
    }

    /// Adds all indexes of `other`.
    pub fn union_with(&mut self, other: &Self) {
        other.intervals.iter().for_each(|(first, last)| self.insert_range(*first, *last));
    }

    /// Adds an interval, merging it with those that it overlaps or touches.
    fn insert_range(&mut self, mut first: usize, mut last: usize) {
        while let Some((&start, &end)) = self.intervals.range(..=last.saturating_add(1)).next_back()
            && end.saturating_add(1) >= first
        {
            self.intervals.remove(&start);
            (first, last) = (first.min(start), last.max(end));
        }
        self.intervals.insert(first, last);
    }

    /// Removes all indexes from `end` upwards.
    pub fn truncate(&mut self, end: usize) {
        drop(self.intervals.split_off(&end));
        if let Some(mut last) = self.intervals.last_entry() {
            let new_last = (*last.get()).min(end.saturating_sub(1));
            last.insert(new_last);
        }
    }

    pub fn contains(&self, index: usize) -> bool {
        self.intervals.range(..=index).next_back().is_some_and(|(_, last)| *last >= index)
    }

    pub fn len(&self) -> usize {
        self.intervals.iter().map(|(first, last)| last - first + 1).sum()
    }

    pub fn is_empty(&self) -> bool {
        self.intervals.is_empty()
    }

    /// Returns the largest index.
    pub fn last(&self) -> Option<usize> {
        self.intervals.last_key_value().map(|(_, last)| *last)
    }

    /// Returns the number of indexes in both sets.
    pub fn intersection_len(&self, other: &Self) -> usize {
        let within = |first: usize, last: usize| {
            let before = self.intervals.range(..=first).next_back().filter(|(start, _)| **start < first);
            let others = before.into_iter().chain(self.intervals.range(first..=last));
            others.map(move |(start, end)| (end.min(&last) + 1).saturating_sub(*start.max(&first))).sum::<usize>()
        };
        other.intervals.iter().map(|(first, last)| within(*first, *last)).sum()
    }

    /// Iterates over the indexes below `end` that are not in the set, in ascending order.
    pub fn missing(&self, end: usize) -> impl Iterator<Item = usize> + '_ {
        let from = std::iter::once(0).chain(self.intervals.values().map(|last| last.saturating_add(1)));
        let to = self.intervals.keys().copied().chain([usize::MAX]);
        from.zip(to).flat_map(move |(from, to)| from..to.min(end))
    }
}

impl FromIterator<usize> for Indexes {
    fn from_iter<I: IntoIterator<Item = usize>>(items: I) -> Self {
        let mut indexes = Self::default();
        items.into_iter().for_each(|index| indexes.insert(index));
        indexes
    }
}

impl fmt::Display for Indexes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (number, (first, last)) in self.intervals.iter().enumerate() {
            let comma = if number > 0 { "," } else { "" };
            match last - first {
                0 => write!(f, "{comma}{first}")?,
                1 => write!(f, "{comma}{first},{last}")?,
                _ => write!(f, "{comma}{first}-{last}")?,
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sets_round_trip_through_interval_notation() {
        let indexes: Indexes = [9, 3, 5, 4, 1, 7, 8, 4].into_iter().collect();
        assert_eq!(indexes.to_string(), "1,3-5,7-9");
        assert_eq!(Indexes::parse("1,3-5,7-9"), Ok(indexes.clone()));
        assert_eq!((indexes.len(), indexes.last()), (7, Some(9)));
        assert_eq!(indexes.missing(12).collect::<Vec<_>>(), [0, 2, 6, 10, 11]);
        assert_eq!([0, 1, 4, 6, 9, 10].map(|index| indexes.contains(index)), [false, true, true, false, true, false]);
        assert_eq!(Indexes::parse("0,1").unwrap().to_string(), "0,1");
        assert_eq!(Indexes::parse(""), Ok(Indexes::default()));
    }

    #[test]
    fn union_intersection_and_truncation() {
        let set = |text: &str| Indexes::parse(text).unwrap();
        let mut indexes = set("1-2,8-9");
        indexes.union_with(&set("3,5-7,20"));
        assert_eq!(indexes.to_string(), "1-3,5-9,20");
        for (other, expected) in [("0-30", 9), ("2-5", 3), ("4,10-19", 0), ("9-20", 2)] {
            assert_eq!(
                (indexes.intersection_len(&set(other)), set(other).intersection_len(&indexes)),
                (expected, expected),
                "{other}"
            );
        }
        indexes.truncate(7);
        assert_eq!(indexes.to_string(), "1-3,5,6");
        indexes.truncate(0);
        assert!(indexes.is_empty());
    }

    #[test]
    fn invalid_sets_are_rejected() {
        let error_of = |text: &str| Indexes::parse(text).unwrap_err().to_string();
        assert_eq!(error_of("1,x"), "\"x\" is neither an index nor a range of indexes such as 3-5");
        assert_eq!(error_of("1,"), "\"\" is neither an index nor a range of indexes such as 3-5");
        assert_eq!(error_of("3,2"), "indexes must be in increasing order, but \"2\" is not");
        assert_eq!(error_of("5-4"), "indexes must be in increasing order, but \"5-4\" is not");
    }
}
