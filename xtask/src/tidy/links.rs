//! Every relative link in a Markdown file resolves, including its anchor, and every page of the manual is in its table of contents.
//!
//! Only inline links and images, `[text](target)`, are checked. External URLs are not, so the check needs no network.

use std::collections::BTreeSet;

use anyhow::Result;

use super::tree::SourceFile;
use super::{Finding, SourceTree};

const MANUAL: &str = "docs/";
const SUMMARY: &str = "docs/SUMMARY.md";

pub(super) fn check(tree: &SourceTree) -> Result<Vec<Finding>> {
    let finding = |page: &SourceFile, problem: String| Finding { rule: "links", path: page.path.clone(), problem };
    let listed = listed_pages(tree);
    let mut findings = Vec::new();
    for page in tree.files.iter().filter(|file| file.path.ends_with(".md")) {
        for link in relative_links(&page.text) {
            let problem = link_problem(tree, page, &link);
            findings.extend(problem.map(|problem| finding(page, format!("the link to {link} {problem}"))));
        }
        if page.path.starts_with(MANUAL) && page.path != SUMMARY && !listed.contains(&page.path) {
            findings.push(finding(page, format!("is missing from the book; add it to {SUMMARY}")));
        }
    }
    Ok(findings)
}

fn listed_pages(tree: &SourceTree) -> BTreeSet<String> {
    let summary = tree.files.iter().filter(|file| file.path == SUMMARY);
    summary.flat_map(|file| relative_links(&file.text)).filter_map(|link| resolve(SUMMARY, &link)).collect()
}

fn link_problem(tree: &SourceTree, page: &SourceFile, link: &str) -> Option<&'static str> {
    let (relative, anchor) = link.split_once('#').unwrap_or((link, ""));
    let Some(path) = resolve(&page.path, relative) else { return Some("leaves the repository") };
    if page.path.starts_with(MANUAL) && !path.starts_with(MANUAL) {
        return Some("leaves the manual and would be broken in the book; give the path as code instead");
    }
    match tree.files.iter().find(|file| file.path == path) {
        Some(target) if path.ends_with(".md") && !anchor.is_empty() => {
            (!anchors(&target.text).contains(anchor)).then_some("names a heading that does not exist")
        }
        Some(_) => None,
        // The tree lists neither directories nor binary files.
        None => (!tree.root.join(&path).exists()).then_some("names a file that does not exist"),
    }
}

/// The path from the repository root that `relative` refers to on `page`, or `None` if it is outside the repository.
fn resolve(page: &str, relative: &str) -> Option<String> {
    if relative.is_empty() {
        return Some(page.to_owned());
    }
    if relative.starts_with('/') {
        return None;
    }
    let mut parts: Vec<&str> = page.split('/').collect();
    parts.pop();
    for part in relative.split('/').filter(|part| !matches!(*part, "" | ".")) {
        if part == ".." {
            parts.pop()?;
        } else {
            parts.push(part);
        }
    }
    Some(parts.join("/"))
}

fn lines_outside_fences(text: &str) -> Vec<&str> {
    let mut is_fenced = false;
    let lines = text.lines().filter(|line| {
        let is_fence = line.trim_start().starts_with("```");
        is_fenced ^= is_fence;
        !is_fenced && !is_fence
    });
    lines.collect()
}

/// The link targets outside code blocks and code spans, without external URLs.
fn relative_links(text: &str) -> Vec<String> {
    let prose = lines_outside_fences(text).join("\n");
    // A code span may continue on the next line, but not in the next paragraph.
    let outside_spans = prose.split("\n\n").flat_map(|paragraph| paragraph.split('`').step_by(2));
    let destinations = outside_spans.flat_map(|part| part.split("](").skip(1));
    let targets = destinations.filter_map(|rest| rest.split_once(')')?.0.split_whitespace().next());
    targets.filter(|target| !target.contains(':')).map(str::to_owned).collect()
}

/// The anchors that GitHub and mdBook give to the headings. Both append `-1`, `-2` and so on to a repeated one.
fn anchors(text: &str) -> BTreeSet<String> {
    let headings = lines_outside_fences(text).into_iter().filter(|line| line.starts_with('#'));
    let mut anchors = BTreeSet::new();
    for title in headings.filter_map(|line| line.trim_start_matches('#').strip_prefix(' ')) {
        let mut anchor = slug(title);
        let mut repeats = 0;
        while anchors.contains(&anchor) {
            repeats += 1;
            anchor = format!("{}-{repeats}", slug(title));
        }
        anchors.insert(anchor);
    }
    anchors
}

fn slug(title: &str) -> String {
    let dashed = title.trim().to_lowercase().replace(' ', "-");
    dashed.chars().filter(|letter| letter.is_alphanumeric() || matches!(*letter, '-' | '_')).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn problems(files: &[(&str, &str)]) -> Vec<String> {
        let root = tempfile::tempdir().unwrap();
        let files = files.iter().map(|&(path, text)| SourceFile { path: path.to_owned(), text: text.to_owned() });
        let tree = SourceTree { root: root.path().to_owned(), files: files.collect() };
        check(&tree).unwrap().iter().map(|finding| format!("{}: {}", finding.path, finding.problem)).collect()
    }

    #[test]
    fn valid_links_are_accepted() {
        let files = [
            ("README.md", "[a](docs/guides/a.md#back-up-pki) [list](docs/list.tsv#L1)"),
            (SUMMARY, "- [A](guides/a.md)\n- [B](./b.md)"),
            ("docs/guides/a.md", "## Back up `pki/`\n[b](../b.md \"title\") [up](#back-up-pki)"),
            ("docs/b.md", "[site](https://example.com/missing.md)"),
            ("docs/list.tsv", ""),
        ];
        assert_eq!(problems(&files), Vec::<String>::new());
    }

    #[test]
    fn missing_files_and_headings_are_reported() {
        let expected = [
            "README.md: the link to gone.svg names a file that does not exist",
            "README.md: the link to #gone names a heading that does not exist",
            "README.md: the link to ../a.md leaves the repository",
        ];
        assert_eq!(problems(&[("README.md", "# Title\n![a](gone.svg) [b](#gone) [c](../a.md)")]), expected);
    }

    #[test]
    fn a_page_outside_the_summary_is_reported() {
        let expected = ["docs/a.md: is missing from the book; add it to docs/SUMMARY.md"];
        assert_eq!(problems(&[(SUMMARY, ""), ("docs/a.md", "")]), expected);
    }

    #[test]
    fn a_link_out_of_the_manual_is_reported() {
        let found = problems(&[("README.md", ""), (SUMMARY, "[A](a.md)"), ("docs/a.md", "[r](../README.md)")]);
        assert_eq!(found.len(), 1, "{found:?}");
        assert!(found[0].contains("leaves the manual"), "{found:?}");
    }

    #[test]
    fn code_contains_neither_links_nor_headings() {
        let text = "```sh\n# comment\n[a](a.md)\n```\n`list[0](b)` and [`c`](c.md)";
        assert_eq!(relative_links(text), ["c.md"]);
        assert!(anchors(text).is_empty());
    }

    #[test]
    fn repeated_headings_are_numbered() {
        assert_eq!(Vec::from_iter(anchors("# Set-up\n## Set-up\n## A_b, c?")), ["a_b-c", "set-up", "set-up-1"]);
    }
}
