//! A polling driver for the LAN9118 Ethernet controller.

use smoltcp::phy::{Device, DeviceCapabilities, Medium, RxToken, TxToken};
use smoltcp::time::Instant;
use smoltcp::wire::EthernetAddress;

const BASE: usize = 0x4020_0000;

/// Register offsets from `BASE`, in bytes.
const RX_DATA: usize = 0x00;
const TX_DATA: usize = 0x20;
const RX_STATUS: usize = 0x40;
const BYTE_TEST: usize = 0x64;
const TX_CFG: usize = 0x70;
const HW_CFG: usize = 0x74;
const RX_FIFO_INF: usize = 0x7C;
const TX_FIFO_INF: usize = 0x80;
const MAC_CSR_CMD: usize = 0xA4;
const MAC_CSR_DATA: usize = 0xA8;

/// MAC registers, accessed indirectly through `MAC_CSR_CMD`.
const MAC_CR: u32 = 1;
const ADDRH: u32 = 2;
const ADDRL: u32 = 3;

/// Maximum Ethernet frame size, excluding the checksum.
const FRAME_BYTES_MAX: usize = 1_514;
const CHECKSUM_BYTES: usize = 4;

pub struct Lan9118 {
    /// Receive buffer for one frame and its checksum, rounded up to whole words.
    received: [u8; (FRAME_BYTES_MAX + CHECKSUM_BYTES).next_multiple_of(4)],
}

impl Lan9118 {
    pub fn start() -> Self {
        while read(BYTE_TEST) != 0x8765_4321 {}
        write(HW_CFG, 1);
        while read(HW_CFG) & 1 != 0 {}
        // Use a 5 KiB TX FIFO. TX status words are never read, so allow them to overrun.
        write(HW_CFG, 1 << 20 | 5 << 16);
        write(TX_CFG, 0b110);
        // Enable full duplex, the transmitter and the receiver.
        mac_write(MAC_CR, 1 << 20 | 1 << 3 | 1 << 2);
        Self {
            received: [0; (FRAME_BYTES_MAX + CHECKSUM_BYTES).next_multiple_of(4)],
        }
    }

    pub fn address(&self) -> EthernetAddress {
        let [a, b, c, d] = mac_read(ADDRL).to_le_bytes();
        let [e, f, ..] = mac_read(ADDRH).to_le_bytes();
        EthernetAddress([a, b, c, d, e, f])
    }
}

impl Device for Lan9118 {
    type RxToken<'a> = RxFrame<'a>;
    type TxToken<'a> = TxSlot;

    fn receive(&mut self, _: Instant) -> Option<(RxFrame<'_>, TxSlot)> {
        if read(RX_FIFO_INF) >> 16 & 0xFF == 0 {
            return None;
        }
        let bytes = (read(RX_STATUS) >> 16 & 0x3FFF) as usize;
        for at in (0..bytes).step_by(4) {
            let word = read(RX_DATA).to_le_bytes();
            if let Some(buffer) = self.received.get_mut(at..at + 4) {
                buffer.copy_from_slice(&word);
            }
        }
        let frame = self.received.get(..bytes.checked_sub(CHECKSUM_BYTES)?)?;
        Some((RxFrame(frame), TxSlot))
    }

    fn transmit(&mut self, _: Instant) -> Option<TxSlot> {
        let free = read(TX_FIFO_INF) as usize & 0xFFFF;
        // Each frame is preceded by two command words.
        (free >= FRAME_BYTES_MAX + 12).then_some(TxSlot)
    }

    fn capabilities(&self) -> DeviceCapabilities {
        let mut capabilities = DeviceCapabilities::default();
        capabilities.medium = Medium::Ethernet;
        capabilities.max_transmission_unit = FRAME_BYTES_MAX;
        capabilities
    }
}

/// A received frame.
pub struct RxFrame<'a>(&'a [u8]);

impl RxToken for RxFrame<'_> {
    fn consume<R, F: FnOnce(&[u8]) -> R>(self, f: F) -> R {
        f(self.0)
    }
}

/// A token that permits sending one frame.
pub struct TxSlot;

impl TxToken for TxSlot {
    fn consume<R, F: FnOnce(&mut [u8]) -> R>(self, len: usize, f: F) -> R {
        let mut frame = [0; FRAME_BYTES_MAX.next_multiple_of(4)];
        let result = f(&mut frame[..len]);
        // Mark the buffer as both the first and the last segment of the frame.
        write(TX_DATA, 1 << 13 | 1 << 12 | len as u32);
        write(TX_DATA, len as u32);
        for word in frame[..len.next_multiple_of(4)].chunks_exact(4) {
            write(
                TX_DATA,
                u32::from_le_bytes([word[0], word[1], word[2], word[3]]),
            );
        }
        result
    }
}

fn mac_read(register: u32) -> u32 {
    mac_command(1 << 30 | register);
    read(MAC_CSR_DATA)
}

fn mac_write(register: u32, value: u32) {
    write(MAC_CSR_DATA, value);
    mac_command(register);
}

fn mac_command(command: u32) {
    const BUSY: u32 = 1 << 31;
    write(MAC_CSR_CMD, BUSY | command);
    while read(MAC_CSR_CMD) & BUSY != 0 {}
}

fn read(register: usize) -> u32 {
    // SAFETY: the controller is mapped at `BASE`, and its registers are 32 bits wide.
    unsafe { ((BASE + register) as *const u32).read_volatile() }
}

fn write(register: usize, value: u32) {
    // SAFETY: as in `read`. The controller performs no DMA.
    unsafe { ((BASE + register) as *mut u32).write_volatile(value) }
}
