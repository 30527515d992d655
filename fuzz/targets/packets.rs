//! See `xenon_fuzz_properties::packets`.
#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| xenon_fuzz_properties::packets(data));
