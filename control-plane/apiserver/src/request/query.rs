//! Parses the query string of a URL into the options of each verb.

use std::time::Duration;

use xebec_kinds::table::IncludeObject;
use xebec_kinds::{FieldSelector, Kind};
use xebec_model::cel::parse_duration;
use xebec_model::{FieldError, FieldErrors, FieldPath, LabelSelector, Status};

use super::path::percent_decode;
use super::{
    DeleteOptions, FieldValidation, Freshness, ListOptions, Patch, Propagation, WatchFrom, WatchOptions, WriteOptions,
};

const VERSION_MATCH: &str = "resourceVersionMatch";

/// The value of `resourceVersionMatch`.
#[derive(Clone, Copy, PartialEq, Eq)]
enum VersionMatch {
    Exact,
    NotOlderThan,
}

/// Name and value pairs, in order.
#[derive(Clone, Debug, Default)]
pub struct Query(Vec<(String, String)>);

impl Query {
    pub fn parse(raw: &str) -> Result<Query, Status> {
        let pairs = raw.split('&').filter(|pair| !pair.is_empty()).map(pair);
        let pairs: Option<Vec<(String, String)>> = pairs.collect();
        pairs.map(Query).ok_or_else(|| Status::bad_request("the query is not properly encoded"))
    }

    /// Returns the first value of a parameter, or an empty string.
    pub(crate) fn text(&self, name: &str) -> &str {
        self.0.iter().find(|(key, _)| key == name).map_or("", |(_, value)| value)
    }

    /// Returns all values of a parameter, in order.
    pub fn all(&self, name: &str) -> Vec<String> {
        self.0.iter().filter(|(key, _)| key == name).map(|(_, value)| value.clone()).collect()
    }

    fn has(&self, name: &str) -> bool {
        self.0.iter().any(|(key, _)| key == name)
    }

    /// Whether the parameter is present and not false.
    pub fn flag(&self, name: &str) -> bool {
        self.has(name) && !matches!(self.text(name), "false" | "0" | "False")
    }

    pub(crate) fn number(&self, name: &str) -> Result<Option<u64>, Status> {
        match self.text(name) {
            "" => Ok(None),
            text => text.parse().map(Some).map_err(|_| invalid(name, text, "must be a number of at least 0")),
        }
    }

    /// Returns the `timeout` parameter. Zero means no timeout.
    pub(crate) fn timeout(&self) -> Result<Option<Duration>, Status> {
        let text = self.text("timeout");
        if text.is_empty() {
            return Ok(None);
        }
        let invalid_timeout = || {
            let reason = format!("invalid timeout specified in the request URL - time: invalid duration \"{text}\"");
            Status::bad_request(reason)
        };
        let span = parse_duration(text).ok_or_else(invalid_timeout)?;
        Ok(Duration::try_from(span).ok().filter(|span| !span.is_zero()))
    }

    pub(crate) fn include_object(&self) -> Result<IncludeObject, Status> {
        let value = self.text("includeObject");
        IncludeObject::parse(value)
            .ok_or_else(|| Status::bad_request(format!("unrecognized includeObject value: \"{value}\"")))
    }

    fn selectors(&self, kind: &Kind) -> Result<(LabelSelector, FieldSelector), Status> {
        let labels = self.text("labelSelector");
        let labels = LabelSelector::parse(labels)
            .map_err(|e| Status::bad_request(format!("unable to parse the label selector \"{labels}\": {e}")))?;
        let fields = FieldSelector::parse(self.text("fieldSelector"))?;
        fields.check(kind)?;
        Ok((labels, fields))
    }

    pub(crate) fn list(&self, kind: &Kind) -> Result<ListOptions, Status> {
        let (labels, fields) = self.selectors(kind)?;
        let limit = self.number("limit")?.unwrap_or_default();
        let continue_token = Some(self.text("continue").to_owned()).filter(|token| !token.is_empty());
        let freshness = self.freshness(limit > 0, continue_token.is_some())?;
        Ok(ListOptions {
            labels,
            fields,
            limit: usize::try_from(limit).unwrap_or(usize::MAX),
            continue_token,
            freshness,
        })
    }

    /// Validates the combination of `resourceVersion`, `resourceVersionMatch` and `continue`, as Kubernetes does.
    fn freshness(&self, limited: bool, continued: bool) -> Result<Freshness, Status> {
        let version = self.version()?;
        let matches = self.version_match(version, continued)?;
        match (matches, version) {
            (_, Some(version)) if continued && version > 0 => {
                Err(Status::bad_request("specifying resource version is not allowed when using continue"))
            }
            (_, None) => Ok(Freshness::Latest),
            (Some(VersionMatch::Exact), Some(version)) => Ok(Freshness::Exact(version)),
            (_, Some(0)) => Ok(Freshness::Any),
            (None, Some(version)) if limited => Ok(Freshness::Exact(version)),
            (_, Some(version)) => Ok(Freshness::NotOlderThan(version)),
        }
    }

    fn version_match(&self, version: Option<u64>, continued: bool) -> Result<Option<VersionMatch>, Status> {
        if self.has("sendInitialEvents") {
            return Err(list_invalid("sendInitialEvents", "sendInitialEvents is forbidden for list"));
        }
        let forbidden = |reason| Err(list_invalid(VERSION_MATCH, reason));
        let matches = match self.text(VERSION_MATCH) {
            "" => return Ok(None),
            "Exact" => VersionMatch::Exact,
            "NotOlderThan" => VersionMatch::NotOlderThan,
            value => return Err(unsupported(VERSION_MATCH, value, &["Exact", "NotOlderThan"])),
        };
        match (matches, version) {
            (_, None) => forbidden("resourceVersionMatch is forbidden unless resourceVersion is provided"),
            _ if continued => forbidden("resourceVersionMatch is forbidden when continue is provided"),
            (VersionMatch::Exact, Some(0)) => {
                forbidden("resourceVersionMatch \"exact\" is forbidden for resourceVersion \"0\"")
            }
            _ => Ok(Some(matches)),
        }
    }

    /// Returns the freshness of a GET of one object.
    pub(crate) fn get_freshness(&self) -> Result<Freshness, Status> {
        Ok(match self.version()? {
            None => Freshness::Latest,
            Some(0) => Freshness::Any,
            Some(version) => Freshness::NotOlderThan(version),
        })
    }

    fn version(&self) -> Result<Option<u64>, Status> {
        match self.text("resourceVersion") {
            "" => Ok(None),
            text => text.parse().map(Some).map_err(|_| invalid("resourceVersion", text, "must be a revision")),
        }
    }

    pub(crate) fn watch(&self, kind: &Kind) -> Result<WatchOptions, Status> {
        let (labels, fields) = self.selectors(kind)?;
        let version = self.version()?;
        let initial = self.flag("sendInitialEvents");
        let matches = self.text(VERSION_MATCH);
        if self.has("sendInitialEvents") && matches != "NotOlderThan" {
            return Err(list_invalid(
                VERSION_MATCH,
                "sendInitialEvents requires setting resourceVersionMatch to NotOlderThan",
            ));
        }
        if !self.has("sendInitialEvents") && !matches.is_empty() {
            return Err(list_invalid(
                VERSION_MATCH,
                "resourceVersionMatch is forbidden for watch unless sendInitialEvents is provided",
            ));
        }
        let from = match (initial, version) {
            (true, version) => WatchFrom::InitialEvents(version.filter(|version| *version > 0)),
            (false, None) => WatchFrom::Latest,
            (false, Some(0)) => WatchFrom::Any,
            (false, Some(version)) => WatchFrom::After(version),
        };
        let timeout = self.number("timeoutSeconds")?.filter(|seconds| *seconds > 0).map(Duration::from_secs);
        Ok(WatchOptions { labels, fields, from, bookmarks: self.flag("allowWatchBookmarks"), timeout })
    }

    pub(crate) fn write(&self) -> Result<WriteOptions, Status> {
        let field_validation = match self.text("fieldValidation") {
            "" | "Warn" => FieldValidation::Warn,
            "Ignore" => FieldValidation::Ignore,
            "Strict" => FieldValidation::Strict,
            value => return Err(unsupported("fieldValidation", value, &["Ignore", "Strict", "Warn"])),
        };
        Ok(WriteOptions {
            dry_run: self.dry_run()?,
            field_manager: self.text("fieldManager").to_owned(),
            field_validation,
            uid: None,
        })
    }

    /// Rejects `force`, which only an apply accepts.
    pub(crate) fn reject_force(&self) -> Result<(), Status> {
        if self.has("force") { Err(Patch::cannot_be_forced()) } else { Ok(()) }
    }

    fn dry_run(&self) -> Result<bool, Status> {
        match self.text("dryRun") {
            "" => Ok(false),
            "All" => Ok(true),
            value => Err(unsupported("dryRun", value, &["All"])),
        }
    }

    /// Overrides the delete options from the body with those in the query.
    pub(crate) fn delete(&self, mut options: DeleteOptions) -> Result<DeleteOptions, Status> {
        match self.text("gracePeriodSeconds") {
            "" => {}
            text => {
                let seconds = text.parse().map_err(|_| invalid("gracePeriodSeconds", text, "must be a number"))?;
                options.grace_period_seconds = Some(seconds);
            }
        }
        let orphan = self.has("orphanDependents").then(|| self.flag("orphanDependents"));
        if let Some(propagation) = Propagation::of(self.text("propagationPolicy"), orphan)? {
            options.propagation = Some(propagation);
        }
        options.dry_run |= self.dry_run()?;
        Ok(options)
    }
}

fn pair(raw: &str) -> Option<(String, String)> {
    let (name, value) = raw.split_once('=').unwrap_or((raw, ""));
    let decode = |text: &str| percent_decode(&text.replace('+', " "));
    Some((decode(name)?, decode(value)?))
}

fn invalid(field: &str, value: &str, reason: &str) -> Status {
    options_error(FieldError::invalid(&FieldPath::new(field), value, reason))
}

fn unsupported(field: &str, value: &str, supported: &[&str]) -> Status {
    options_error(FieldError::not_supported(&FieldPath::new(field), value, supported))
}

fn list_invalid(field: &str, reason: &str) -> Status {
    options_error(FieldError::forbidden(&FieldPath::new(field), reason))
}

fn options_error(error: FieldError) -> Status {
    Status::invalid_options("ListOptions", &FieldErrors::from_iter([error]))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn query(raw: &str) -> Query {
        Query::parse(raw).unwrap()
    }

    fn pods() -> &'static Kind {
        xebec_kinds::find("", "v1", "pods").unwrap()
    }

    #[test]
    fn freshness_follows_the_rules_of_the_api() {
        let cases = [
            ("", Some(Freshness::Latest)),
            ("resourceVersion=0", Some(Freshness::Any)),
            ("resourceVersion=7", Some(Freshness::NotOlderThan(7))),
            ("resourceVersion=7&limit=2", Some(Freshness::Exact(7))),
            ("resourceVersion=7&resourceVersionMatch=Exact", Some(Freshness::Exact(7))),
            ("resourceVersion=0&resourceVersionMatch=Exact", None),
            ("resourceVersionMatch=Exact", None),
            ("resourceVersion=x", None),
            ("resourceVersion=7&resourceVersionMatch=Newest", None),
            ("resourceVersion=7&continue=abc", None),
        ];
        for (raw, expected) in cases {
            assert_eq!(query(raw).list(pods()).ok().map(|options| options.freshness), expected, "{raw}");
        }
    }

    #[test]
    fn timeout_is_parsed_as_a_go_duration() {
        let cases = [
            ("", Ok(None)),
            ("timeout=0s", Ok(None)),
            ("timeout=1m30s", Ok(Some(Duration::from_secs(90)))),
            ("timeout=-1s", Ok(None)),
            ("timeout=5", Err(400)),
            ("timeout=soon", Err(400)),
        ];
        for (raw, expected) in cases {
            assert_eq!(query(raw).timeout().map_err(|status| status.code), expected, "{raw}");
        }
    }

    #[test]
    fn watch_start_follows_the_query() {
        let cases = [
            ("", Some(WatchFrom::Latest)),
            ("resourceVersion=0", Some(WatchFrom::Any)),
            ("resourceVersion=7", Some(WatchFrom::After(7))),
            ("sendInitialEvents=true&resourceVersionMatch=NotOlderThan", Some(WatchFrom::InitialEvents(None))),
            (
                "sendInitialEvents=true&resourceVersionMatch=NotOlderThan&resourceVersion=7",
                Some(WatchFrom::InitialEvents(Some(7))),
            ),
            ("sendInitialEvents=true", None),
            ("resourceVersionMatch=NotOlderThan", None),
        ];
        for (raw, expected) in cases {
            assert_eq!(query(raw).watch(pods()).ok().map(|options| options.from), expected, "{raw}");
        }
    }

    #[test]
    fn selectors_are_decoded_and_checked() {
        let options = query("labelSelector=app%20in%20(a%2Cb)&fieldSelector=spec.nodeName%3Dn1").list(pods()).unwrap();
        assert!(!options.labels.is_everything() && !options.fields.is_empty());
        assert_eq!(query("labelSelector=%3D%3D").list(pods()).unwrap_err().code, 400);
        assert_eq!(query("fieldSelector=spec.color=red").list(pods()).unwrap_err().code, 400);
        assert!(Query::parse("a=%zz").is_err());
    }
}
