//! `limit-rps`, `limit-rpm`, `limit-connections` and related annotations. Limits apply per client address, and each
//! proxy enforces them separately.

use std::net::IpAddr;
use std::time::Duration;

use ipnetwork::IpNetwork;

use crate::table::values::{ValueError, ranges};

/// As in ingress-nginx.
const BURST_MULTIPLIER: u32 = 5;

#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct RateLimits {
    per_second: Option<u32>,
    per_minute: Option<u32>,
    burst_multiplier: Option<u32>,
    /// Maximum number of requests in flight.
    pub(crate) connections: Option<usize>,
    exempt: Vec<IpNetwork>,
}

/// One request per `interval`, with bursts of up to `burst` additional requests.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Rate {
    pub(crate) interval: Duration,
    pub(crate) burst: u32,
}

impl RateLimits {
    pub(super) fn set(&mut self, name: &str, value: &str) -> Result<(), ValueError> {
        // Zero means unlimited.
        let number = || match value.parse::<u32>() {
            Ok(number) => Ok(Some(number).filter(|number| *number > 0)),
            Err(_) => Err(ValueError::Expected("a number")),
        };
        match name {
            "limit-rps" => self.per_second = number()?,
            "limit-rpm" => self.per_minute = number()?,
            "limit-burst-multiplier" => self.burst_multiplier = number()?,
            "limit-connections" => self.connections = number()?.map(|number| number as usize),
            "limit-whitelist" | "limit-allowlist" => self.exempt = ranges(value)?,
            _ => return Err(ValueError::Unknown),
        }
        Ok(())
    }

    pub(crate) fn exempts(&self, client: IpAddr) -> bool {
        self.exempt.iter().any(|range| range.contains(client.to_canonical()))
    }

    pub(crate) fn rates(&self) -> impl Iterator<Item = Rate> {
        let multiplier = self.burst_multiplier.unwrap_or(BURST_MULTIPLIER);
        [(self.per_second, 1), (self.per_minute, 60)].into_iter().filter_map(move |(count, seconds)| {
            Some(Rate { interval: Duration::from_secs(seconds) / count?, burst: count?.saturating_mul(multiplier) })
        })
    }
}
