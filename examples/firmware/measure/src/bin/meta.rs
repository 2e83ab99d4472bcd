//! Footprint measurement of `foca-meta`, with `foca-core` and `foca-codec`.

#![no_std]
#![no_main]

#[cortex_m_rt::entry]
fn main() -> ! {
    measure::report::<measure::meta::Node>()
}
