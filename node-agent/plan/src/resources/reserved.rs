//! Resources reserved for the system. The rest of the node is allocatable to pods.

use std::str::FromStr;

use xebec_model::quantity::Quantity;

/// CPU and memory that are not allocatable to pods.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReservedResources {
    /// Millicores.
    pub cpu_milli: i64,
    pub memory_bytes: i64,
}

/// The error for an invalid reservation.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("\"{0}\" is not an amount of cpu or memory, such as cpu=500m or memory=1Gi")]
pub struct ReservedError(String);

impl Default for ReservedResources {
    fn default() -> ReservedResources {
        ReservedResources { cpu_milli: 100, memory_bytes: 256 << 20 }
    }
}

impl FromStr for ReservedResources {
    type Err = ReservedError;

    /// Omitted resources use their defaults.
    fn from_str(text: &str) -> Result<ReservedResources, ReservedError> {
        ReservedResources::default().with_overrides(text)
    }
}

impl ReservedResources {
    /// Adds the amounts in `text`.
    pub fn plus(self, text: &str) -> Result<ReservedResources, ReservedError> {
        let additional = ReservedResources { cpu_milli: 0, memory_bytes: 0 }.with_overrides(text)?;
        Ok(ReservedResources {
            cpu_milli: self.cpu_milli.saturating_add(additional.cpu_milli),
            memory_bytes: self.memory_bytes.saturating_add(additional.memory_bytes),
        })
    }

    /// Replaces the amounts that `text` specifies.
    fn with_overrides(mut self, text: &str) -> Result<ReservedResources, ReservedError> {
        for part in text.split(',').map(str::trim).filter(|part| !part.is_empty()) {
            let invalid = || ReservedError(part.to_owned());
            let (name, amount) = part.split_once('=').ok_or_else(invalid)?;
            let amount = Quantity::parse(amount.trim()).map_err(|_| invalid())?;
            match name.trim() {
                _ if amount.milli_value() < 0 => return Err(invalid()),
                "cpu" => self.cpu_milli = amount.milli_value(),
                "memory" => self.memory_bytes = amount.value(),
                _ => return Err(invalid()),
            }
        }
        Ok(self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn omitted_resources_keep_their_defaults() {
        assert_eq!("cpu=0.5, memory=1Gi,".parse(), Ok(ReservedResources { cpu_milli: 500, memory_bytes: 1 << 30 }));
        assert_eq!("memory=0".parse(), Ok(ReservedResources { memory_bytes: 0, ..ReservedResources::default() }));
        for invalid in ["memory", "memory=lots", "cpu=-1", "disk=1Gi"] {
            let error = invalid.parse::<ReservedResources>().unwrap_err().to_string();
            assert!(error.starts_with(&format!("\"{invalid}\" is not")), "{error}");
        }
    }

    #[test]
    fn additional_reservations_have_no_defaults() {
        let system: ReservedResources = "cpu=1".parse().unwrap();
        assert_eq!(system.plus(""), Ok(system));
        assert_eq!(
            system.plus("memory=1Gi"),
            Ok(ReservedResources { cpu_milli: 1000, memory_bytes: (256 << 20) + (1 << 30) })
        );
        assert!(system.plus("pid=100").is_err());
    }
}
