//! Input from exec and port-forward clients: SPDY frames and headers, and channel protocol messages.
#![cfg_attr(not(test), no_main)]

use libfuzzer_sys::fuzz_target;
use xebec_apiserver::fuzzing;

fuzz_target!(|bytes: &[u8]| {
    let Some((choice, rest)) = bytes.split_first() else { return };
    match choice % 3 {
        0 => fuzzing::spdy_frames(rest, usize::from(*choice / 3) + 1),
        1 => fuzzing::spdy_headers(rest),
        _ => fuzzing::channel_message(rest),
    }
});
