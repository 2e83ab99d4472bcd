//! Links that are unlike a LAN.

mod bus;
mod long_periods;
