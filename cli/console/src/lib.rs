//! The pages of the web console. `npm run build` compiles `app` into `dist`, which is committed so that building Xebec
//! needs no Node.js.

static FILES: &[(&str, &[u8])] = include!(concat!(env!("OUT_DIR"), "/files.rs"));

/// Returns a file of the bundle, such as `index.html`, compressed with gzip.
pub fn compressed_file(name: &str) -> Option<&'static [u8]> {
    FILES.iter().find(|(known, _)| *known == name).map(|(_, bytes)| *bytes)
}
