//! Label and field selectors: accepted input survives formatting and parsing again.
#![cfg_attr(not(test), no_main)]

use libfuzzer_sys::fuzz_target;
use xebec_kinds::FieldSelector;
use xebec_model::LabelSelector;

fuzz_target!(|text: &str| {
    if let Ok(selector) = LabelSelector::parse(text) {
        let reparsed = LabelSelector::parse(&selector.to_string()).expect("a formatted selector parses");
        assert_eq!(selector, reparsed, "{text:?}");
    }
    if let Ok(selector) = FieldSelector::parse(text) {
        let reparsed = FieldSelector::parse(&selector.to_string()).expect("a formatted selector parses");
        assert_eq!(selector.to_string(), reparsed.to_string(), "{text:?}");
    }
});
