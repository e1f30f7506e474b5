//! A guard holds for every request that it is meant for, or its route is closed.

use super::annotations::{annotations, to};
use super::*;

const OFFICE: (&str, &str) = ("whitelist-source-range", "192.0.2.0/24");
const REGEX: (&str, &str) = ("use-regex", "true");

type Annotations<'a> = &'a [(&'a str, &'a str)];

/// Ingresses of one host as annotations and paths, the oldest first.
fn site(ingresses: &[(Annotations<'_>, &[&str])]) -> Table {
    let numbered = ingresses.iter().zip(0..).map(|((pairs, paths), age)| {
        ingress(&format!("i{age}"), &format!("{age}"), &annotations(pairs), to("a.example", paths, "a"))
    });
    table(numbered.collect())
}

fn check_guards(table: &Table, cases: &[(&str, &str)]) {
    for (path, expected) in cases {
        let options = find(table, EntryPoint::Http, &get(&format!("a.example{path}"))).unwrap().route.options.clone();
        let is_let_in = options.lets_in([203, 0, 113, 1].into());
        let found = [(options.is_closed, "closed"), (!is_let_in, "guarded")].into_iter().find(|(holds, _)| *holds);
        assert_eq!(found.map_or("open", |(_, word)| word), *expected, "{path}");
    }
}

fn reasons(table: &Table) -> Vec<String> {
    table.problems().iter().map(|problem| format!("{} {}", problem.owner.name.name, problem.reason)).collect()
}

#[test]
fn a_guarded_pattern_that_cannot_be_compiled_closes_its_prefix() {
    let table = site(&[(&[], &["/"]), (&[OFFICE, REGEX], &["/staff/(?!ping).*"])]);
    check_guards(&table, &[("/staff/list", "closed"), ("/STAFF/list", "closed"), ("/shop", "open")]);
    assert_eq!(reasons(&table), ["i1 BadPath"]);
}

#[test]
fn regular_expressions_apply_to_all_paths_of_a_host() {
    let guarded = ["/v[12]/staff", "/books", "/shelf/", "/c++"];
    for switch in [REGEX, ("rewrite-target", "/$1")] {
        let table = site(&[(&[], &["/"]), (&[switch], &["/page/([0-9]+)"]), (&[OFFICE], &guarded)]);
        let paths = ["/books", "/v1/staff", "/BOOKS", "/books.csv", "/shelf", "/c++"];
        check_guards(&table, &paths.map(|path| (path, "guarded")));
        check_guards(&table, &[("/v3/staff", "open")]);
    }
    check_guards(&site(&[(&[], &["/"]), (&[OFFICE], &guarded)]), &[("/books/1", "guarded"), ("/books.csv", "open")]);
}

#[test]
fn a_guarded_exact_path_is_a_pattern_where_the_host_has_them() {
    let exact = rules(&[("a.example", json!([path("Exact", "/books", "a")]))]);
    let table = table(vec![
        ingress("site", "1", &annotations(&[REGEX]), to("a.example", &["/"], "a")),
        ingress("books", "2", &annotations(&[OFFICE]), exact),
    ]);
    check_guards(&table, &[("/books", "guarded"), ("/Books/", "guarded"), ("/", "open")]);
}

#[test]
fn a_general_pattern_hides_no_guarded_path() {
    let table = site(&[(&[REGEX], &["/(.*)"]), (&[OFFICE], &["/a"]), (&[], &["/api", "/b"])]);
    check_guards(&table, &[("/a/x", "guarded"), ("/x", "open")]);
    let owner = |url: &str| find(&table, EntryPoint::Http, &get(url)).unwrap().route.owner.name.name.clone();
    assert_eq!([owner("a.example/api/x"), owner("a.example/b/x")], ["i2", "i0"]);
    assert_eq!(reasons(&table), ["i2 PathHidden"]);
}

#[test]
fn a_guarded_pattern_stays_one_if_its_annotations_are_malformed() {
    let table = site(&[(&[], &["/"]), (&[OFFICE, ("use-regex", "yes")], &["/staff/.*"])]);
    check_guards(&table, &[("/staff/x", "guarded")]);
    let table = site(&[(&[], &["/"]), (&[("rewrite-target", "/a?b=$1")], &["/staff/(.*)"])]);
    check_guards(&table, &[("/staff/x", "closed"), ("/", "open")]);
}

#[test]
fn a_server_snippet_closes_all_ingresses_of_its_host() {
    let snippet = |name| site(&[(&[], &["/"]), (&[(name, "location /private { return 404; }")], &["/a"])]);
    check_guards(&snippet("server-snippet"), &[("/private", "closed"), ("/a", "closed")]);
    assert_eq!(reasons(&snippet("server-snippet")), ["i0 HostClosed", "i1 UnknownAnnotation"]);
    check_guards(&snippet("configuration-snippet"), &[("/", "open"), ("/a", "closed")]);
}

#[test]
fn a_guard_is_not_lost_with_a_rule_that_is_dropped() {
    check_guards(&site(&[(&[], &["/", "/a"]), (&[OFFICE], &["/a"])]), &[("/a", "closed"), ("/", "open")]);
    let bucket =
        json!([{"pathType": "Prefix", "path": "/b", "backend": {"resource": {"kind": "Bucket", "name": "b"}}}]);
    let open = ingress("site", "1", &json!({}), to("a.example", &["/"], "a"));
    let guarded = ingress("bucket", "2", &annotations(&[OFFICE]), rules(&[("a.example", bucket)]));
    check_guards(&table(vec![open.clone(), guarded]), &[("/b", "guarded")]);
    let canary = annotations(&[OFFICE, ("canary", "true"), ("canary-weight", "100")]);
    let table = table(vec![open, ingress("canary", "2", &canary, to("a.example", &["/"], "b"))]);
    check(&table, &[("a.example/", "pod1")]);
    assert_eq!(reasons(&table), ["canary BadCanary"]);
}
