//! Parses the arguments of `cp`: `POD:PATH`, `NAMESPACE/POD:PATH`, or a local path.

use std::path::PathBuf;

use anyhow::{Context, Result};

/// The source or destination of a copy.
#[derive(Debug, PartialEq)]
pub(super) enum FileSpec {
    Local(PathBuf),
    Pod(PodFile),
}

/// A path in a pod.
#[derive(Debug, PartialEq)]
pub(super) struct PodFile {
    pub(super) namespace: Option<String>,
    pub(super) pod: String,
    pub(super) path: String,
}

impl FileSpec {
    /// A local path may contain a colon if it starts with `/` or `.`.
    pub(super) fn parse(text: &str) -> FileSpec {
        match text.split_once(':') {
            Some((pod, path)) if !pod.is_empty() && !text.starts_with(['/', '.']) => {
                let (namespace, pod) =
                    pod.split_once('/').map_or((None, pod), |(namespace, pod)| (Some(namespace), pod));
                FileSpec::Pod(PodFile {
                    namespace: namespace.map(str::to_owned),
                    pod: pod.to_owned(),
                    path: path.to_owned(),
                })
            }
            _ => FileSpec::Local(PathBuf::from(text)),
        }
    }
}

/// Splits a path in a pod into its directory and file name.
pub(super) fn split(path: &str) -> Result<(&str, String)> {
    let path = path.trim_end_matches('/');
    let (dir, name) = path.rsplit_once('/').unwrap_or((".", path));
    let name = Some(name).filter(|name| !name.is_empty() && *name != "." && *name != "..");
    let name = name.context("the path in the pod must name a file or directory")?;
    Ok((if dir.is_empty() { "/" } else { dir }, name.to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_specs_parse_like_kubectl() {
        let pod = |namespace: Option<&str>, pod: &str, path: &str| {
            FileSpec::Pod(PodFile {
                namespace: namespace.map(str::to_owned),
                pod: pod.to_owned(),
                path: path.to_owned(),
            })
        };
        assert_eq!(FileSpec::parse("web-1:/tmp/a:b"), pod(None, "web-1", "/tmp/a:b"));
        assert_eq!(FileSpec::parse("shop/web-1:a"), pod(Some("shop"), "web-1", "a"));
        for path in ["a", "/tmp/a:b", "./a:b"] {
            assert_eq!(FileSpec::parse(path), FileSpec::Local(path.into()), "{path}");
        }
    }

    #[test]
    fn pod_path_splits_into_directory_and_name() {
        for (path, dir, name) in [("/tmp/a", "/tmp", "a"), ("/a/", "/", "a"), ("a", ".", "a"), ("b/a", "b", "a")] {
            assert_eq!(split(path).expect(path), (dir, name.to_owned()));
        }
        for path in ["", "/", "/tmp/.."] {
            assert!(split(path).is_err(), "{path}");
        }
    }
}
