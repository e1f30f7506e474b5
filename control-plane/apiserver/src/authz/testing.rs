//! Parses authorization requests from one line of text, for table tests.

use super::Attributes;
use crate::request::User;

/// Parses `user[+group] verb group/resource[/subresource] [namespace [name]]` or `user[+group] verb
/// /path`, and calls `f` with the attributes. `core` means the core group and `-` no namespace.
pub(super) fn with_attributes<R>(request: &str, f: impl FnOnce(&Attributes<'_>) -> R) -> R {
    let words: Vec<&str> = request.split(' ').collect();
    let (name, group) = words[0].split_once('+').unwrap_or((words[0], ""));
    let user = User::new(name, (!group.is_empty()).then(|| group.to_owned()));
    let path = words[2].starts_with('/').then_some(words[2]);
    let mut parts = words[2].split('/').filter(|_| path.is_none());
    let (group, resource, subresource) = (parts.next(), parts.next(), parts.next());
    f(&Attributes {
        user: &user,
        verb: words[1],
        group: group.filter(|group| *group != "core").unwrap_or(""),
        resource: resource.unwrap_or(""),
        subresource: subresource.unwrap_or(""),
        namespace: words.get(3).copied().filter(|word| *word != "-"),
        name: words.get(4).copied(),
        on_node: None,
        path,
    })
}
