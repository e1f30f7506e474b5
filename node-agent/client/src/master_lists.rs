//! Chooses among the lists of masters that the sessions report. A master that has just returned, or is cut off, reports
//! an old one.

/// Each session's master and its latest list, oldest first.
#[derive(Default)]
pub(crate) struct MasterLists(Vec<(String, Vec<String>)>);

impl MasterLists {
    pub(crate) fn record(&mut self, master: &str, list: Vec<String>) {
        self.forget(master);
        if !list.is_empty() {
            self.0.push((master.to_owned(), list));
        }
    }

    pub(crate) fn forget(&mut self, master: &str) {
        self.0.retain(|(reporter, _)| reporter != master);
    }

    /// Returns the most common list. A tie goes to the one that keeps more sessions, and then to the newer one.
    pub(crate) fn agreed(&self) -> Option<Vec<String>> {
        let support = |list: &&Vec<String>| {
            let votes = self.0.iter().filter(|(_, other)| other == *list).count();
            (votes, self.0.iter().filter(|(reporter, _)| list.contains(reporter)).count())
        };
        self.0.iter().map(|(_, list)| list).max_by_key(support).cloned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each report is the master, then its list.
    fn agreed(reports: &[&str]) -> String {
        let mut lists = MasterLists::default();
        for report in reports {
            lists.record(&report[..1], report[2..].chars().map(String::from).collect());
        }
        lists.agreed().unwrap().concat()
    }

    #[test]
    fn old_list_of_one_master_does_not_replace_the_current_one() {
        assert_eq!(agreed(&["a abx", "b abx", "x abc"]), "abx", "a moved master does not know its address yet");
        assert_eq!(agreed(&["a abx", "x abc"]), "abx", "the same while one master is down");
        assert_eq!(agreed(&["a ab", "b ab", "c abc"]), "ab", "a removed master");
        assert_eq!(agreed(&["a a", "a x"]), "x", "a single master has moved");
    }
}
