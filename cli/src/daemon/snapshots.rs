//! Converts a master's snapshot settings to its configuration.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use jiff::Timestamp;
use jiff::tz::TimeZone;
use xebec_control_plane::cluster::snapshots::{BucketConfig, DIRECTORY, Endpoint, Retention, SnapshotConfig};
use xebec_control_plane::server::config::VolumeBackupConfig;
use xebec_model::workloads::cron::Schedule;

use super::server::redact_value;
use crate::args::ServerArguments;
use crate::settings::{self, SettingsError};

/// Returns the snapshot schedule, destinations and retention.
pub(crate) fn config(settings: &ServerArguments) -> Result<SnapshotConfig> {
    let defaults = SnapshotConfig::default();
    Ok(SnapshotConfig {
        schedule: match settings.snapshot_schedule.as_deref() {
            None => defaults.schedule,
            Some("off") => None,
            Some(text) => Some(schedule("snapshot-schedule", text)?),
        },
        retention: Retention {
            count: settings.snapshot_retention.unwrap_or(defaults.retention.count),
            max_age: settings.snapshot_max_age.map(|span| span.0),
        },
        dir: settings.snapshot_dir.clone(),
        bucket: bucket(settings)?,
    })
}

pub(super) fn volume_backups(settings: &ServerArguments) -> Result<VolumeBackupConfig> {
    let mut config = VolumeBackupConfig::default();
    config.dir =
        settings.volume_backup_dir.as_ref().map(std::path::absolute).transpose().context("--volume-backup-dir")?;
    let text = settings.volume_backup_schedule.as_deref().filter(|text| *text != "off");
    config.schedule = text.map(|text| schedule("volume-backup-schedule", text)).transpose()?;
    ensure!(
        config.schedule.is_none() || config.dir.is_some() || settings.snapshot_store.is_some(),
        "--volume-backup-schedule needs --snapshot-store or --volume-backup-dir"
    );
    Ok(config)
}

/// Returns the local snapshot directory.
pub(crate) fn dir(settings: &ServerArguments, data_dir: &Path) -> PathBuf {
    settings.snapshot_dir.clone().unwrap_or_else(|| data_dir.join(DIRECTORY))
}

/// Returns the S3 bucket that snapshots are uploaded to, if any.
pub(crate) fn bucket(settings: &ServerArguments) -> Result<Option<BucketConfig>, SettingsError> {
    let ServerArguments { s3_endpoint, s3_region, s3_credentials_file, s3_ca_file, .. } = settings;
    let Some(store) = &settings.snapshot_store else {
        let has_endpoint_settings = s3_endpoint.is_some() || s3_region.is_some() || settings.s3_bucket_lookup.is_some();
        if has_endpoint_settings || s3_credentials_file.is_some() || s3_ca_file.is_some() {
            let reason = "the --s3-* settings only configure access to that store";
            return Err(SettingsError::Missing { flag: "snapshot-store", reason });
        }
        return Ok(None);
    };
    let endpoint = s3_endpoint.as_ref().map(|text| {
        let parsed = settings::parse("s3-endpoint", text, "a server, for example https://minio.example:9000");
        parsed.map_err(|error| if text.contains('@') { redact_value(error) } else { error })
    });
    Ok(Some(BucketConfig {
        address: settings::parse("snapshot-store", store, "s3://BUCKET or s3://BUCKET/PREFIX")?,
        endpoint: with_lookup(endpoint.transpose()?, settings)?,
        region: s3_region.clone(),
        ca_file: s3_ca_file.clone(),
        credentials_file: s3_credentials_file.clone(),
    }))
}

/// Applies the bucket addressing style to the endpoint.
fn with_lookup(endpoint: Option<Endpoint>, settings: &ServerArguments) -> Result<Option<Endpoint>, SettingsError> {
    let Some(lookup) = settings.s3_bucket_lookup.as_deref().filter(|lookup| *lookup != "path") else {
        return Ok(endpoint);
    };
    let aws = || format!("s3.{}.amazonaws.com", settings.s3_region.as_deref().unwrap_or("us-east-1")).parse().ok();
    let hosted = endpoint.or_else(aws).filter(|_| lookup == "dns").and_then(Endpoint::virtual_hosted);
    let expected = "`path`, or `dns` for a server that has a DNS name";
    hosted.map(Some).ok_or_else(|| SettingsError::Value {
        flag: "s3-bucket-lookup",
        value: lookup.to_owned(),
        expected,
    })
}

fn schedule(flag: &str, text: &str) -> Result<Schedule> {
    let schedule =
        Schedule::parse(text).with_context(|| format!("--{flag}: {text:?} is neither a cron schedule nor `off`"))?;
    let has_next_run = schedule.next(Timestamp::now(), &TimeZone::UTC).is_some();
    ensure!(has_next_run, "--{flag}: {text:?} never matches a date; use `off` to disable it");
    Ok(schedule)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(settings: &str) -> Result<SnapshotConfig, String> {
        let settings = xebec_cli_input::yaml::parse_single::<ServerArguments>(settings).expect("valid settings");
        config(&settings).map_err(|error| format!("{error:#}"))
    }

    #[test]
    fn snapshot_settings_are_read_from_the_config_file() {
        assert_eq!(read(""), Ok(SnapshotConfig::default()));
        assert_eq!(read("snapshot-schedule: off").map(|config| config.schedule), Ok(None));
        let config = read(
            "snapshot-schedule: '@hourly'\nsnapshot-retention: 48\nsnapshot-max-age: 72h\nsnapshot-dir: /srv\n\
             snapshot-store: s3://backups/prod\ns3-endpoint: minio:9000\ns3-region: here\ns3-ca-file: ca.pem\n",
        )
        .expect("a valid configuration");
        assert_eq!(config.schedule, Schedule::parse("0 * * * *").ok());
        assert_eq!(
            (config.retention.count.get(), config.retention.max_age.map(|age| age.as_secs())),
            (48, Some(259_200))
        );
        let bucket = config.bucket.expect("a store is configured");
        assert_eq!(bucket.address.to_string(), "s3://backups/prod");
        assert_eq!(bucket.endpoint.map(|endpoint| endpoint.to_string()).as_deref(), Some("https://minio:9000"));
        assert_eq!((bucket.region.as_deref(), bucket.ca_file), (Some("here"), Some("ca.pem".into())));
    }

    #[test]
    fn buckets_of_aws_can_be_addressed_by_host_name() {
        let config = read("{snapshot-store: 's3://b', s3-region: eu-west-1, s3-bucket-lookup: dns}")
            .expect("a valid configuration");
        let expected = "s3.eu-west-1.amazonaws.com".parse::<Endpoint>().unwrap().virtual_hosted();
        assert_eq!(config.bucket.expect("a store is configured").endpoint, expected);
    }

    #[test]
    fn invalid_setting_error_names_its_flag() {
        for (settings, expect) in [
            (
                "snapshot-schedule: daily",
                "--snapshot-schedule: \"daily\" is neither a cron schedule nor `off`: expected",
            ),
            ("snapshot-schedule: 0 0 31 2 *", "--snapshot-schedule: \"0 0 31 2 *\" never matches a date"),
            ("snapshot-store: /srv", "--snapshot-store: \"/srv\" is not s3://BUCKET"),
            ("{snapshot-store: 's3://b', s3-bucket-lookup: host}", "--s3-bucket-lookup: \"host\" is not"),
            ("{snapshot-store: 's3://b', s3-bucket-lookup: dns, s3-endpoint: 10.0.0.1}", "--s3-bucket-lookup: \"dns\""),
            ("s3-region: here", "--snapshot-store is needed"),
            ("{snapshot-store: 's3://b', s3-endpoint: 'https://key:word@minio'}", "--s3-endpoint: \"(not shown)\""),
        ] {
            let error = read(settings).unwrap_err();
            assert!(error.starts_with(expect), "{error}");
        }
    }
}
