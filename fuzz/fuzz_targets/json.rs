//! JSON bodies: accepted input survives an encoding round trip.
#![cfg_attr(not(test), no_main)]

use libfuzzer_sys::fuzz_target;

fuzz_target!(|bytes: &[u8]| {
    let Ok(value) = xebec_model::encoding::decode::json(bytes) else { return };
    let reparsed = xebec_model::encoding::decode::json(value.to_string().as_bytes()).expect("encoded JSON decodes");
    assert_eq!(value, reparsed);
    let lenient = xebec_model::encoding::decode::lenient_json(bytes)
        .expect("the lenient decoder accepts what the strict decoder accepts");
    assert_eq!((lenient.value, lenient.duplicates.len()), (value, 0));
});
