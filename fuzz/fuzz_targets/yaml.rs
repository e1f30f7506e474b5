//! YAML bodies and manifests.
#![cfg_attr(not(test), no_main)]

use libfuzzer_sys::fuzz_target;
use xebec_model::encoding::yaml::Reader;
use xebec_model::encoding::{manifest, text};

fuzz_target!(|bytes: &[u8]| {
    drop(xebec_model::encoding::decode::yaml(bytes));
    if let Ok(text) = text::decode(bytes.to_vec()) {
        drop(manifest::parse(&text, "file", Reader::Master));
    }
});
