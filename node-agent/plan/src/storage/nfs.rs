//! Builds the `mount.nfs` arguments for NFS volumes.

use std::ffi::OsString;
use std::path::Path;

use k8s_openapi::api::core::v1::NFSVolumeSource;

/// The source and options of an NFS mount.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NfsMount {
    source: String,
    options: Vec<String>,
}

impl NfsMount {
    /// `options` are mount options in `fstab` syntax.
    pub fn new(volume: &NFSVolumeSource, options: &[String]) -> NfsMount {
        let NFSVolumeSource { server, path, read_only } = volume;
        // An IPv6 address needs brackets, because a colon would end the server name.
        let is_bare = server.contains(':') && !server.starts_with('[');
        let server = if is_bare { format!("[{server}]") } else { server.clone() };
        let read_only = (*read_only == Some(true)).then(|| "ro".to_owned());
        // `retry=0`, because the caller retries and reports errors in between. If an option is repeated, the last one
        // wins.
        let options = ["retry=0".to_owned()].into_iter().chain(options.iter().cloned()).chain(read_only);
        NfsMount { source: format!("{server}:{path}"), options: options.collect() }
    }

    /// Returns the arguments that mount the volume at `target`.
    pub fn arguments(&self, target: &Path) -> [OsString; 4] {
        [self.source.clone().into(), target.into(), "-o".into(), self.options.join(",").into()]
    }
}

#[cfg(test)]
mod tests {
    use std::ffi::OsStr;

    use super::*;

    #[test]
    fn mount_arguments_include_source_and_options() {
        let check = |server: &str, read_only: bool, options: &[&str], expect: &str| {
            let volume = NFSVolumeSource { server: server.into(), path: "/srv/a b".into(), read_only: Some(read_only) };
            let options: Vec<String> = options.iter().map(|option| (*option).to_owned()).collect();
            let line = NfsMount::new(&volume, &options).arguments(Path::new("/v")).join(OsStr::new("|"));
            assert_eq!(line, expect);
        };
        check("nas", false, &[], "nas:/srv/a b|/v|-o|retry=0");
        check("fd00::1", true, &["nfsvers=4.1", "soft"], "[fd00::1]:/srv/a b|/v|-o|retry=0,nfsvers=4.1,soft,ro");
    }
}
