//! Reads the data of a ConfigMap or Secret from literals and files, preserving their order.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use xebec_cli_input::text;

/// Key-value pairs.
pub type Values = Vec<(String, Vec<u8>)>;

/// Where the key-value pairs come from. The fields are named after the flags of `create configmap`.
pub struct DataSources {
    /// `KEY=VALUE`
    pub from_literal: Vec<String>,
    /// `FILE`, `KEY=FILE` or a directory.
    pub from_file: Vec<String>,
    /// Files with one `KEY=VALUE` per line.
    pub from_env_file: Vec<PathBuf>,
}

/// Reads all sources. A duplicate key is an error.
pub fn read(sources: &DataSources) -> Result<Values> {
    let mut values = Vec::new();
    for pair in &sources.from_literal {
        let (key, value) =
            pair.split_once('=').with_context(|| format!("--from-literal: {pair:?} is not KEY=VALUE"))?;
        // Shells may leave the quotes after the `=` in place.
        values.push((key.to_owned(), value.trim_matches(['"', '\'']).as_bytes().to_vec()));
    }
    for source in &sources.from_file {
        values.extend(files(source)?);
    }
    for path in &sources.from_env_file {
        values.extend(variables(path)?);
    }
    let mut keys: Vec<&str> = values.iter().map(|(key, _)| key.as_str()).collect();
    keys.sort_unstable();
    let duplicate = keys.windows(2).find(|pair| pair[0] == pair[1]);
    ensure!(duplicate.is_none(), "duplicate key {:?}", duplicate.map_or("", |pair| pair[0]));
    Ok(values)
}

fn files(source: &str) -> Result<Values> {
    let (key, path) = match source.split_once('=') {
        Some((key, path)) => (Some(key), Path::new(path)),
        None => (None, Path::new(source)),
    };
    let content = |path: &Path| std::fs::read(path).with_context(|| format!("read {}", path.display()));
    if key.is_none() && path.is_dir() {
        let entries = std::fs::read_dir(path).with_context(|| format!("read {}", path.display()))?;
        let mut found: Vec<PathBuf> = entries.map(|entry| entry.map(|entry| entry.path())).collect::<Result<_, _>>()?;
        found.sort();
        return found
            .iter()
            .filter(|path| path.is_file())
            .map(|path| Ok((key_from_file_name(path)?, content(path)?)))
            .collect();
    }
    let key = key.map_or_else(|| key_from_file_name(path), |key| Ok(key.to_owned()))?;
    Ok(vec![(key, content(path)?)])
}

fn key_from_file_name(path: &Path) -> Result<String> {
    let name = path.file_name().and_then(|name| name.to_str());
    Ok(name.with_context(|| format!("cannot derive a key from the file name {}", path.display()))?.to_owned())
}

fn variables(path: &Path) -> Result<Values> {
    let text = text::read(path).with_context(|| format!("read {}", path.display()))?;
    let lines = text.lines().map(str::trim_start).filter(|line| !line.is_empty() && !line.starts_with('#'));
    let pair = |line: &str| {
        let (key, value) =
            line.split_once('=').with_context(|| format!("{}: {line:?} is not KEY=VALUE", path.display()))?;
        Ok((key.to_owned(), value.as_bytes().to_vec()))
    };
    lines.map(pair).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn content(literals: &[&str], files: &[&str], variables: &[PathBuf]) -> Result<Vec<(String, String)>> {
        let texts = |words: &[&str]| words.iter().map(|word| (*word).to_owned()).collect();
        let (from_literal, from_file) = (texts(literals), texts(files));
        let read = read(&DataSources { from_literal, from_file, from_env_file: variables.to_vec() })?;
        Ok(read.into_iter().map(|(key, value)| (key, String::from_utf8_lossy(&value).into_owned())).collect())
    }

    #[test]
    fn reads_literals_files_and_env_files() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let path = |name: &str| dir.path().join(name);
        std::fs::write(path("app.conf"), "x\n").unwrap();
        std::fs::write(path("env"), "# no\nA=b=c\n\nD=\n").unwrap();
        let source = format!("other={}", path("app.conf").display());
        let read = content(&["k='v'"], &[&source, path("app.conf").to_str().unwrap()], &[path("env")]).unwrap();
        let expected = [("k", "v"), ("other", "x\n"), ("app.conf", "x\n"), ("A", "b=c"), ("D", "")];
        assert_eq!(read, expected.map(|(key, value)| (key.to_owned(), value.to_owned())));
        assert_eq!(content(&[], &[dir.path().to_str().unwrap()], &[]).unwrap().len(), 2);
    }

    #[test]
    fn rejects_duplicate_keys_and_malformed_literals() {
        assert!(content(&["a=b", "a=c"], &[], &[]).unwrap_err().to_string().contains("\"a\""));
        assert!(content(&["a"], &[], &[]).is_err());
    }
}
