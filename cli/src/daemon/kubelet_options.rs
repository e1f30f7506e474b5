//! Validates the settings of `xebec agent` that have the same name and meaning as kubelet flags.

use std::time::Duration;

use xebec_node_agent::{AgentConfig, CpuOptions, ImageGcPolicy};

use crate::args::{AgentArguments, Span};
use crate::settings::SettingsError;

fn invalid(flag: &'static str, value: impl ToString, expected: &'static str) -> SettingsError {
    SettingsError::Value { flag, value: value.to_string(), expected }
}

/// Parses the image garbage collection flags.
pub(super) fn image_rules(settings: &AgentArguments) -> Result<ImageGcPolicy, SettingsError> {
    let defaults = ImageGcPolicy::default();
    let rules = ImageGcPolicy {
        high: settings.image_gc_high_threshold.map_or(defaults.high, u64::from),
        low: settings.image_gc_low_threshold.map_or(defaults.low, u64::from),
        youngest: settings.minimum_image_ttl_duration.map_or(defaults.youngest, |span| span.0),
        oldest: settings.image_maximum_gc_age.map(|span| span.0).filter(|age| !age.is_zero()),
    };
    if rules.high > 100 {
        return Err(invalid("image-gc-high-threshold", rules.high, "a percentage"));
    }
    if rules.low >= rules.high {
        return Err(invalid("image-gc-low-threshold", rules.low, "less than --image-gc-high-threshold"));
    }
    match settings.image_maximum_gc_age {
        Some(span) if rules.oldest.is_some_and(|oldest| oldest <= rules.youngest) => {
            Err(invalid("image-maximum-gc-age", span, "longer than --minimum-image-ttl-duration"))
        }
        _ => Ok(rules),
    }
}

/// Parses the maximum container restart back-off.
pub(super) fn max_back_off(configured: Option<Span>) -> Result<Duration, SettingsError> {
    let defaults = AgentConfig::default().longest_back_off;
    match configured {
        Some(span) if !(Duration::from_secs(1)..=defaults).contains(&span.0) => {
            Err(invalid("max-container-restart-period", span, "a duration from 1s to 5m"))
        }
        configured => Ok(configured.map_or(defaults, |span| span.0)),
    }
}

/// Parses the options of the static CPU manager policy.
pub(super) fn cpu_options(settings: &AgentArguments) -> Result<CpuOptions, SettingsError> {
    let (flag, configured) = ("cpu-manager-policy-options", &settings.cpu_manager_policy_options);
    if !configured.is_empty() && settings.cpu_manager_policy.as_deref() != Some("static") {
        let reason = "--cpu-manager-policy-options takes effect only with the `static` policy";
        return Err(SettingsError::Missing { flag: "cpu-manager-policy", reason });
    }
    let mut options = CpuOptions::default();
    for option in configured {
        match option.trim().split_once('=').map(|(name, value)| (name, value.parse::<bool>())) {
            Some(("full-pcpus-only", Ok(value))) => options.whole_cores = value,
            Some(("strict-cpu-reservation", Ok(value))) => options.strict_reservation = value,
            _ => return Err(invalid(flag, option, "full-pcpus-only=true or strict-cpu-reservation=true")),
        }
    }
    Ok(options)
}

/// Whether containers may swap.
pub(super) fn limited_swap(behavior: Option<&str>) -> Result<bool, SettingsError> {
    match behavior {
        None | Some("NoSwap") => Ok(false),
        Some("LimitedSwap") => Ok(true),
        Some(other) => Err(invalid("swap-behavior", other, "NoSwap or LimitedSwap")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn image_gc_thresholds_and_ages_must_be_consistent() {
        let read = |high: Option<u32>, low: Option<u32>, ages: [Option<&str>; 2]| {
            let [minimum_image_ttl_duration, image_maximum_gc_age] =
                ages.map(|age| age.map(|text| text.parse().expect("a valid duration")));
            let settings = AgentArguments {
                image_gc_high_threshold: high,
                image_gc_low_threshold: low,
                minimum_image_ttl_duration,
                image_maximum_gc_age,
                ..AgentArguments::default()
            };
            image_rules(&settings).map_err(|error| error.to_string())
        };
        let (defaults, hours) = (ImageGcPolicy::default(), |hours: u64| Some(Duration::from_secs(3600 * hours)));
        assert_eq!(read(None, None, [None, Some("0s")]), Ok(defaults));
        let other = ImageGcPolicy { high: 70, low: 50, youngest: Duration::from_secs(10), oldest: hours(168) };
        assert_eq!(read(Some(70), Some(50), [Some("10s"), Some("168h")]), Ok(other));
        let error_text = |read: Result<ImageGcPolicy, String>| read.expect_err("the flags are inconsistent");
        assert_eq!(
            error_text(read(Some(101), None, [None; 2])),
            "--image-gc-high-threshold: \"101\" is not a percentage"
        );
        let low = "--image-gc-low-threshold: \"80\" is not less than --image-gc-high-threshold";
        assert_eq!(error_text(read(Some(80), None, [None; 2])), low);
        let age = "--image-maximum-gc-age: \"60s\" is not longer than --minimum-image-ttl-duration";
        assert_eq!(error_text(read(None, None, [None, Some("1m")])), age);
    }

    #[test]
    fn max_restart_period_is_between_1s_and_5m() {
        let read =
            |text: &str| max_back_off(Some(text.parse().expect("a valid duration"))).map_err(|error| error.to_string());
        assert_eq!([read("1s"), read("5m")], [1, 300].map(|seconds| Ok(Duration::from_secs(seconds))));
        assert_eq!(max_back_off(None).ok(), Some(Duration::from_secs(300)));
        let expected = "--max-container-restart-period: \"301s\" is not a duration from 1s to 5m";
        assert_eq!(read("301s"), Err(expected.to_owned()));
        assert!(read("999ms").is_err() && read("0s").is_err());
    }

    #[test]
    fn cpu_manager_options_must_be_known_and_need_static_policy() {
        let read = |policy: Option<&str>, options: &[&str]| {
            let settings = AgentArguments {
                cpu_manager_policy: policy.map(str::to_owned),
                cpu_manager_policy_options: options.iter().map(|option| (*option).to_owned()).collect(),
                ..AgentArguments::default()
            };
            let read = cpu_options(&settings).map_err(|error| error.to_string());
            read.map(|options| [options.whole_cores, options.strict_reservation])
        };
        assert_eq!([read(None, &[]), read(Some("static"), &[])], [Ok([false; 2]), Ok([false; 2])]);
        assert_eq!(read(Some("static"), &["full-pcpus-only=true"]), Ok([true, false]));
        assert_eq!(read(Some("static"), &["full-pcpus-only=false", " strict-cpu-reservation=true"]), Ok([false, true]));
        assert!(read(None, &["full-pcpus-only=true"]).is_err_and(|error| error.starts_with("--cpu-manager-policy is")));
        for unknown in ["full-pcpus-only", "full-pcpus-only=2", "align-by-socket=true", ""] {
            let error_text = read(Some("static"), &[unknown]).expect_err(unknown);
            assert!(error_text.starts_with("--cpu-manager-policy-options"), "{error_text}");
        }
    }

    #[test]
    fn swap_behavior_is_no_swap_or_limited_swap() {
        let read =
            [None, Some("NoSwap"), Some("LimitedSwap"), Some("UnlimitedSwap")].map(|word| limited_swap(word).ok());
        assert_eq!(read, [Some(false), Some(false), Some(true), None]);
    }
}
