//! Pod Security levels and versions, parsed from namespace labels.

use std::fmt;

use xebec_model::{FieldError, FieldPath, StringMap};

const PREFIX: &str = "pod-security.kubernetes.io/";
/// The newest minor version whose checks are implemented. `latest` resolves to it.
const LATEST_MINOR: u32 = 35;

/// A level of the Pod Security Standards.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Level {
    /// Unrestricted.
    #[default]
    Privileged,
    /// Prevents known privilege escalations.
    Baseline,
    /// Follows pod hardening best practices.
    Restricted,
}

/// The Kubernetes version (1.`minor`, or the latest) whose checks apply.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Version {
    #[default]
    Latest,
    Minor(u32),
}

/// A level pinned to a version.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Policy {
    pub(super) level: Level,
    pub(super) version: Version,
}

/// The policy of a namespace for each mode.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Policies {
    pub(super) enforce: Policy,
    pub(super) audit: Policy,
    pub(super) warn: Policy,
}

impl Policies {
    /// Parses the labels of a namespace, and returns any errors with the result. An invalid level is treated as the
    /// strictest.
    pub(super) fn read(labels: &StringMap) -> (Self, Vec<FieldError>) {
        let mut errors = Vec::new();
        let mut policy = |mode: &str| Policy {
            level: label(labels, mode, Level::Restricted, &mut errors),
            version: label(labels, &format!("{mode}-version"), Version::Latest, &mut errors),
        };
        let (enforce, audit, warn) = (policy("enforce"), policy("audit"), policy("warn"));
        (Self { enforce, audit, warn }, errors)
    }

    /// Whether every mode is `privileged`, so that no pod needs to be checked.
    pub(super) fn allow_everything(&self) -> bool {
        [self.enforce, self.audit, self.warn].iter().all(|policy| policy.level == Level::Privileged)
    }
}

trait LabelValue: Sized + Default {
    const ERROR_DETAIL: &'static str;
    fn parse(text: &str) -> Option<Self>;
}

impl LabelValue for Level {
    const ERROR_DETAIL: &'static str = "must be one of privileged, baseline, restricted";

    fn parse(text: &str) -> Option<Self> {
        match text {
            "privileged" => Some(Self::Privileged),
            "baseline" => Some(Self::Baseline),
            "restricted" => Some(Self::Restricted),
            _ => None,
        }
    }
}

impl LabelValue for Version {
    const ERROR_DETAIL: &'static str = "must be \"latest\" or \"v1.x\"";

    fn parse(text: &str) -> Option<Self> {
        if text == "latest" {
            return Some(Self::Latest);
        }
        let digits = text.strip_prefix("v1.")?;
        let is_canonical =
            digits == "0" || (!digits.starts_with('0') && digits.bytes().all(|byte| byte.is_ascii_digit()));
        digits.parse().ok().filter(|_| is_canonical).map(Self::Minor)
    }
}

fn label<W: LabelValue>(labels: &StringMap, key: &str, on_error: W, errors: &mut Vec<FieldError>) -> W {
    let key = format!("{PREFIX}{key}");
    let Some(value) = labels.get(&key) else { return W::default() };
    W::parse(value).unwrap_or_else(|| {
        let path = FieldPath::new("metadata.labels").key(&key);
        errors.push(FieldError::invalid(&path, value.clone(), W::ERROR_DETAIL));
        on_error
    })
}

impl Policy {
    /// Whether checks introduced in this minor version apply.
    pub(super) fn includes_version(&self, minor: u32) -> bool {
        match self.version {
            Version::Latest => minor <= LATEST_MINOR,
            Version::Minor(pinned) => minor <= pinned,
        }
    }
}

impl fmt::Display for Policy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self.level {
            Level::Privileged => "privileged",
            Level::Baseline => "baseline",
            Level::Restricted => "restricted",
        })?;
        match self.version {
            Version::Latest => f.write_str(":latest"),
            Version::Minor(minor) => write!(f, ":v1.{minor}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(labels: &[(&str, &str)]) -> (String, Vec<String>) {
        let labels = labels.iter().map(|(key, value)| (format!("{PREFIX}{key}"), (*value).to_owned())).collect();
        let (policies, errors) = Policies::read(&labels);
        let summary = format!("{} {} {}", policies.enforce, policies.audit, policies.warn);
        (summary, errors.iter().map(|error| error.path.to_string()).collect())
    }

    #[test]
    fn labels_set_level_and_version_of_each_mode() {
        assert_eq!(read(&[]).0, "privileged:latest privileged:latest privileged:latest");
        let labels = [("enforce", "baseline"), ("enforce-version", "v1.30"), ("warn", "restricted")];
        assert_eq!(read(&labels), ("baseline:v1.30 privileged:latest restricted:latest".into(), vec![]));
        assert_eq!(
            read(&[("audit", "baseline"), ("audit-version", "v1.25")]).0,
            "privileged:latest baseline:v1.25 privileged:latest"
        );
    }

    #[test]
    fn allows_everything_only_if_all_modes_are_privileged() {
        let policy = |level| Policy { level, version: Version::Latest };
        let levels = [Level::Privileged, Level::Baseline, Level::Restricted];
        let pairs = levels.into_iter().flat_map(|first| levels.map(|second| (first, second)));
        for (enforce, audit, warn) in pairs.flat_map(|(enforce, audit)| levels.map(|warn| (enforce, audit, warn))) {
            let policies = Policies { enforce: policy(enforce), audit: policy(audit), warn: policy(warn) };
            let expect = [enforce, audit, warn] == [Level::Privileged; 3];
            assert_eq!(policies.allow_everything(), expect, "{policies:?}");
        }
    }

    #[test]
    fn invalid_labels_are_reported_and_treated_as_strictest() {
        let (summary, errors) = read(&[("enforce", "strict"), ("warn-version", "1.30"), ("audit", "x")]);
        assert_eq!(summary, "restricted:latest restricted:latest privileged:latest");
        assert_eq!(errors.len(), 3, "{errors:?}");
        assert!(errors[0].contains("pod-security.kubernetes.io/enforce"), "{errors:?}");
        assert_eq!(read(&[("enforce-version", "v1.07")]).1.len(), 1);
    }

    #[test]
    fn pinned_version_excludes_newer_checks() {
        let policy = |version| Policy { level: Level::Restricted, version };
        assert!(policy(Version::Latest).includes_version(34) && policy(Version::Minor(22)).includes_version(22));
        assert!(!policy(Version::Minor(21)).includes_version(22));
    }
}
