//! Masks the values in golden transcripts that vary between runs, so that the rest can be compared exactly.
//!
//! Ages, hashes in pod names, pod addresses and revisions vary. Column widths depend on them, so the spaces between
//! columns are collapsed to two.

/// Returns the transcript of one command: `$ command`, followed by its masked output.
pub fn transcript(command: &str, output: &str) -> String {
    let lines: Vec<_> = output.lines().map(line).collect();
    format!("$ {command}\n{}\n", lines.join("\n"))
}

/// Masks the volatile words in one line.
pub fn line(text: &str) -> String {
    if let Some((before, _)) = text.split_once("resourceVersion: ") {
        return format!("{before}resourceVersion: <revision>");
    }
    let indent: String = text.chars().take_while(|letter| *letter == ' ').collect();
    let columns = text.trim().split("  ").map(str::trim).filter(|column| !column.is_empty());
    let masked: Vec<_> = columns.map(mask_column).collect();
    format!("{indent}{}", masked.join("  "))
}

fn mask_column(text: &str) -> String {
    text.split(' ').map(word).collect::<Vec<_>>().join(" ")
}

fn word(text: &str) -> String {
    let bare = text.trim_matches(['(', ')', ',', '"']);
    let mask = if bare.is_empty() {
        None
    } else if is_age(bare) {
        Some("<age>".to_owned())
    } else if bare.parse::<std::net::Ipv4Addr>().is_ok() {
        Some("<address>".to_owned())
    } else if is_time(bare) {
        Some("<time>".to_owned())
    } else if is_uuid(bare) {
        Some("<uid>".to_owned())
    } else {
        mask_generated_name(bare)
    };
    mask.map_or_else(|| text.to_owned(), |mask| text.replace(bare, &mask))
}

/// Matches ages such as `5s`, `3m20s` and `2d`.
fn is_age(text: &str) -> bool {
    let units = text.split(|letter: char| letter.is_ascii_digit()).filter(|unit| !unit.is_empty());
    text.starts_with(|letter: char| letter.is_ascii_digit())
        && text.ends_with(['s', 'm', 'h', 'd', 'y'])
        && units.into_iter().all(|unit| ["s", "m", "h", "d", "y"].contains(&unit))
}

/// Matches timestamps such as `2026-01-02T03:04:05Z`.
fn is_time(text: &str) -> bool {
    text.len() >= 20 && text.as_bytes()[4] == b'-' && text.as_bytes()[10] == b'T' && text.ends_with('Z')
}

/// Matches UUIDs such as `d8a7b81a-16cf-42ba-a4cd-4751f72a45a8`.
fn is_uuid(text: &str) -> bool {
    let lengths: Vec<_> = text.split('-').map(str::len).collect();
    lengths == [8, 4, 4, 4, 12] && text.chars().all(|letter| letter == '-' || letter.is_ascii_hexdigit())
}

/// Masks the generated suffixes in a name such as `till-5d9c7f6b8-x7k2p` or `pod/till-5d9c7f6b8-x7k2p`. Suffixes that
/// controllers generate contain no vowels.
fn mask_generated_name(text: &str) -> Option<String> {
    let mut parts: Vec<&str> = text.split('-').collect();
    let mut masked = 0;
    while parts.len() > 1 && parts.last().is_some_and(|part| is_generated(part)) {
        parts.pop();
        masked += 1;
    }
    (masked > 0).then(|| format!("{}{}", parts.join("-"), "-<id>".repeat(masked)))
}

fn is_generated(part: &str) -> bool {
    let letters = part.chars().all(|letter| letter.is_ascii_lowercase() || letter.is_ascii_digit());
    let vowels = part.chars().any(|letter| "aeiou".contains(letter));
    (5..=10).contains(&part.len()) && letters && !vowels
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn volatile_values_are_masked() {
        let table = "till-5d9c7f6b8-x7k2p   1/1     Running   0          3m20s   10.42.1.7";
        assert_eq!(line(table), "till-<id>-<id>  1/1  Running  0  <age>  <address>");
        assert_eq!(line("pod/till-5d9c7f6b8-x7k2p created"), "pod/till-<id>-<id> created");
        assert_eq!(line("restarted 1 (5s ago)"), "restarted 1 (<age> ago)");
        assert_eq!(line("  resourceVersion: \"47\""), "  resourceVersion: <revision>");
        assert_eq!(line("  uid: d8a7b81a-16cf-42ba-a4cd-4751f72a45a8"), "  uid: <uid>");
    }

    #[test]
    fn stable_values_are_unchanged() {
        for text in ["kube-system  Active", "  Type: NodePort", "80:30080/TCP", "3/3", "system:kube-scheduler"] {
            assert_eq!(line(text), text);
        }
    }

    #[test]
    fn transcript_starts_with_command() {
        assert_eq!(transcript("xebec get ns", "NAME   AGE\nshop   5s\n"), "$ xebec get ns\nNAME  AGE\nshop  <age>\n");
    }
}
