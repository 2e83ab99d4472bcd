//! Board support for QEMU's `mps2-an385`, a Cortex-M3 with a LAN9118 Ethernet controller.
//!
//! To port the firmware, replace this module with one that has the same `pub` items.

mod lan9118;

use alloc::string::String;
use alloc::vec;
use alloc::vec::Vec;
use core::net::{Ipv4Addr, SocketAddr, SocketAddrV4};
use core::panic::PanicInfo;

use cortex_m::Peripherals;
use cortex_m::peripheral::syst::SystClkSource;
use cortex_m_rt::exception;
use cortex_m_semihosting::{debug, nr, syscall1};
use foca_core::Instant;
use smoltcp::wire::Ipv4Cidr;

/// Console output, through semihosting.
pub use cortex_m_semihosting::{hprint as print, hprintln as println};
/// The board's network interface controller.
pub use lan9118::Lan9118 as Nic;

/// The IP address and subnet that QEMU assigns to its guest.
pub const NETWORK: Ipv4Cidr = Ipv4Cidr::new(Ipv4Addr::new(10, 0, 2, 15), 24);

/// The address at which the guest reaches the host's 127.0.0.1.
const HOST: Ipv4Addr = Ipv4Addr::new(10, 0, 2, 2);

const CLOCK_HZ: u32 = 25_000_000;

/// Registers of the board's free-running counter and of its prescaler (the divisor minus one).
const COUNTER: *const u32 = 0x4002_8018 as _;
const PRESCALER: *mut u32 = 0x4002_801C as _;

pub struct Board {
    /// Random seeds, which must be unpredictable and differ on every boot. Use the TRNG on real
    /// hardware.
    pub random: [u64; 2],
    /// A third random value. Every peer sees it, so never derive it from the two seeds.
    pub generation: u32,
    /// The address that this node advertises to its peers.
    pub address: SocketAddr,
    /// Addresses of the seed nodes to join through.
    pub seeds: Vec<SocketAddr>,
    micros: u64,
}

/// Initialises the clock and the network controller, and reads the configuration from the
/// semihosting command line: `RANDOM RANDOM GENERATION OWN_PORT SEED_PORT...`.
pub fn start() -> (Board, Nic) {
    let mut timer = Peripherals::take().expect("called once").SYST;
    timer.set_clock_source(SystClkSource::Core);
    timer.set_reload(CLOCK_HZ / 1_000 - 1);
    timer.clear_current();
    timer.enable_interrupt();
    timer.enable_counter();
    // SAFETY: the register exists on this board, and nothing else uses the counter it scales.
    unsafe { PRESCALER.write_volatile(CLOCK_HZ / 1_000_000 - 1) };

    let line = command_line();
    let mut words = line.split_whitespace();
    let random = [(); 2].map(|()| {
        let number = words.next().and_then(|word| word.parse().ok());
        number.expect("a random number")
    });
    let generation = words.next().and_then(|word| word.parse().ok());
    let mut addrs = words
        .map(|port| port.parse().expect("a port"))
        .map(|port| SocketAddr::from((Ipv4Addr::LOCALHOST, port)));
    let board = Board {
        random,
        generation: generation.expect("a random number of 32 bits"),
        address: addrs.next().expect("our own port"),
        seeds: addrs.collect(),
        micros: 0,
    };
    (board, Nic::start())
}

impl Board {
    /// Returns the time since boot. Must be called at least every 71 minutes, because the hardware
    /// counter wraps.
    pub fn now(&mut self) -> Instant {
        // SAFETY: reading this register has no side effects.
        let count = unsafe { COUNTER.read_volatile() };
        self.micros += u64::from(count.wrapping_sub(self.micros as u32));
        Instant::from_micros(self.micros)
    }

    /// Sleeps until the next interrupt, at most one millisecond.
    pub fn sleep(&self) {
        cortex_m::asm::wfi();
    }
}

/// Maps a peer's address to its address as seen from the guest. All peers run on the host's
/// 127.0.0.1.
///
/// Returns `None` for any other address, because QEMU would forward such datagrams beyond the host.
pub fn route(to: SocketAddr) -> Option<SocketAddrV4> {
    (to.ip() == Ipv4Addr::LOCALHOST).then(|| SocketAddrV4::new(HOST, to.port()))
}

/// Wakes the CPU from `sleep` every millisecond.
#[exception]
fn SysTick() {}

#[panic_handler]
fn panic(info: &PanicInfo<'_>) -> ! {
    println!("{}", info);
    loop {
        debug::exit(debug::EXIT_FAILURE);
    }
}

/// Returns the arguments passed to QEMU with `-semihosting-config arg=`.
fn command_line() -> String {
    let mut line = vec![0_u8; 1_024];
    let mut request = [line.as_mut_ptr() as usize, line.len()];
    // SAFETY: the host writes at most the given length to `line`, and the actual length to
    // `request`.
    let failed = unsafe { syscall1(nr::GET_CMDLINE, request.as_mut_ptr() as usize) };
    assert_eq!(failed, 0, "no command line");
    line.truncate(request[1]);
    String::from_utf8(line).expect("numbers")
}
