//! Raises the open file limit, and keeps connections from using all of it: the store needs file descriptors to persist
//! the writes that it acknowledges.

use nix::sys::resource::{Resource, getrlimit, setrlimit};

/// Raises the soft limit to the hard limit, and returns how many of the `wanted` connections fit within it.
pub(in crate::server) fn max_connections(wanted: usize) -> usize {
    let limit = match raise_limit() {
        Ok(limit) => usize::try_from(limit).unwrap_or(usize::MAX),
        Err(error) => {
            tracing::warn!(%error, "failed to read or raise the open file limit");
            return wanted;
        }
    };
    let max = (limit / 2).max(1);
    if max < wanted {
        tracing::warn!(
            bound = limit,
            connections = max,
            "open file limit is low; reducing the maximum number of connections"
        );
    }
    wanted.min(max)
}

fn raise_limit() -> nix::Result<u64> {
    let (soft, hard) = getrlimit(Resource::RLIMIT_NOFILE)?;
    if soft < hard {
        setrlimit(Resource::RLIMIT_NOFILE, hard, hard)?;
    }
    Ok(hard)
}

#[cfg(test)]
mod tests {
    #[test]
    fn connections_are_capped_at_half_the_open_file_limit() {
        let (_, hard) = nix::sys::resource::getrlimit(nix::sys::resource::Resource::RLIMIT_NOFILE).unwrap();
        assert_eq!(super::max_connections(1), 1);
        assert_eq!(super::max_connections(usize::MAX) as u64, hard / 2);
    }
}
