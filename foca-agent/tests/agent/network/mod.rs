//! Addresses, seeds, transports and network errors.

#[cfg(target_os = "linux")]
mod addresses;
#[cfg(target_os = "linux")]
mod dns;
#[cfg(target_os = "linux")]
mod full_socket;
#[cfg(target_os = "linux")]
mod icmp;
#[cfg(target_os = "linux")]
mod long_join;
#[cfg(target_os = "linux")]
mod routing;
#[cfg(target_os = "linux")]
mod seed_aliases;
#[cfg(target_os = "linux")]
mod srv;
mod tcp;
mod untrusted_input;
