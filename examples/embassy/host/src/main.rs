// SPDX-License-Identifier: CC0-1.0
//! Runs the member on a Linux tap device, and prints its events.

mod heap;

use std::convert::Infallible;
use std::env::{self, VarError};
use std::error::Error;
use std::net::SocketAddrV4;

use embassy_executor::Spawner;
use embassy_futures::join::join;
use embassy_net::{Config, Ipv4Cidr, StackResources, StaticConfigV4};
use embassy_net_tuntap::TunTapDevice;
use foca_embassy::Options;

const USAGE: &str = "usage: host TAP IP:PORT SEED_IP:PORT...

All addresses are in one /24 network. FOCA_CLUSTER and FOCA_SECRET set the cluster's name and secret.";

#[embassy_executor::main]
async fn main(_spawner: Spawner) {
    let Err(error) = run().await;
    eprintln!("{error}\n\n{USAGE}");
    std::process::exit(2);
}

async fn run() -> Result<Infallible, Box<dyn Error>> {
    let mut arguments = env::args().skip(1);
    let name = arguments.next().filter(|name| !name.starts_with('-'));
    let addresses = arguments
        .map(|word| parse_address(&word))
        .collect::<Result<Vec<_>, _>>()?;
    let (Some(name), [own, seeds @ ..]) = (name, &addresses[..]) else {
        return Err("expected a tap device and an address".into());
    };
    let cluster = variable("FOCA_CLUSTER")?;
    let options = Options {
        port: own.port(),
        seeds,
        cluster: cluster.as_deref(),
        secret: variable("FOCA_SECRET")?
            .as_deref()
            .map(parse_secret)
            .transpose()?,
        random: [random(), random()],
        generation: random() as u32,
    };

    if name.len() > 15 {
        return Err("the name of a tap device has at most 15 bytes".into());
    }
    let mut tap =
        TunTapDevice::new(&name).map_err(|error| format!("cannot open {name}: {error}"))?;
    let [a, b, c, d] = own.ip().octets();
    tap.set_hardware_address([2, 0, a, b, c, d]);
    let config = Config::ipv4_static(StaticConfigV4 {
        address: Ipv4Cidr::new(*own.ip(), 24),
        gateway: None,
        dns_servers: Default::default(),
    });
    let mut resources = StackResources::<1>::new();
    let (stack, mut runner) = embassy_net::new(tap, config, &mut resources, random());

    // Only now, because the tap driver has buffers that a device does not need.
    heap::cap();
    let member = foca_embassy::run(stack, options, |event, foca| {
        let (peers, heap) = (foca.members().len(), heap::peak_bytes());
        println!("{event:?}: {peers} peers, heap {heap} B at most");
    });
    join(runner.run(), member).await.0
}

fn random() -> u64 {
    getrandom::u64().expect("the system has a random source")
}

fn variable(name: &str) -> Result<Option<String>, String> {
    match env::var(name) {
        Ok(value) => Ok(Some(value)),
        Err(VarError::NotPresent) => Ok(None),
        Err(VarError::NotUnicode(_)) => Err(format!("{name} is not UTF-8")),
    }
}

fn parse_address(word: &str) -> Result<SocketAddrV4, String> {
    let is_unicast = |address: &SocketAddrV4| {
        let ip = address.ip();
        address.port() != 0 && !(ip.is_unspecified() || ip.is_multicast() || ip.is_broadcast())
    };
    let address = word.parse().ok().filter(is_unicast);
    address.ok_or_else(|| format!("{word:?} is not the IPv4 address and port of a member"))
}

fn parse_secret(hex: &str) -> Result<[u8; 32], &'static str> {
    let digits: Option<Vec<u32>> = hex.trim().chars().map(|digit| digit.to_digit(16)).collect();
    let digits = digits
        .filter(|digits| digits.len() == 64)
        .ok_or("FOCA_SECRET must have 64 hexadecimal digits, as from `foca-agent secret`")?;
    Ok(std::array::from_fn(|index| {
        (digits[2 * index] << 4 | digits[2 * index + 1]) as u8
    }))
}
