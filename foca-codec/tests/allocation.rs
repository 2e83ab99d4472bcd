//! Limits on the memory that decoding allocates.

#![allow(
    unsafe_code,
    reason = "a counting allocator has to implement an unsafe trait"
)]

use std::alloc::{GlobalAlloc, Layout, System};
use std::cell::Cell;
use std::net::SocketAddr;

use foca_codec::bincode::config;
use foca_codec::{BincodeCodec, PostcardCodec, bincode};
use foca_core::{Codec, Header, Identity, Member, Message};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

#[global_allocator]
static COUNTING: Counting = Counting;

/// The system allocator with a counter of requested bytes.
struct Counting;

thread_local! {
    static ALLOCATED_BYTES: Cell<usize> = const { Cell::new(0) };
}

fn note(bytes: usize) {
    // An exiting thread may allocate after its thread-local counter is destroyed.
    let _ = ALLOCATED_BYTES.try_with(|allocated| allocated.set(allocated.get() + bytes));
}

// SAFETY: every call is forwarded unchanged to the system allocator.
unsafe impl GlobalAlloc for Counting {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        note(layout.size());
        unsafe { System.alloc(layout) }
    }

    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        note(layout.size());
        unsafe { System.alloc_zeroed(layout) }
    }

    unsafe fn realloc(&self, pointer: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        note(size);
        unsafe { System.realloc(pointer, layout, size) }
    }

    unsafe fn dealloc(&self, pointer: *mut u8, layout: Layout) {
        unsafe { System.dealloc(pointer, layout) }
    }
}

/// Runs `run` and counts the bytes that it requests from the allocator.
fn counted<T>(run: impl FnOnce() -> T) -> (T, usize) {
    let before = ALLOCATED_BYTES.get();
    let result = run();
    (result, ALLOCATED_BYTES.get() - before)
}

/// An identity that starts with a length-prefixed value.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
struct Claiming<T> {
    claimed: T,
    addr: u16,
}

impl<T: Clone + Eq + Default + std::fmt::Debug> Identity for Claiming<T> {
    type Addr = u16;

    fn addr(&self) -> &u16 {
        &self.addr
    }

    fn generation(&self) -> u64 {
        0
    }

    fn placeholder(addr: &u16) -> Self {
        Self {
            claimed: T::default(),
            addr: *addr,
        }
    }
}

/// Encodes a length prefix as postcard does.
fn postcard_length(mut length: u64) -> Vec<u8> {
    let mut bytes = Vec::new();
    while length >= 0x80 {
        bytes.push(length.to_le_bytes()[0] | 0x80);
        length >>= 7;
    }
    bytes.push(length.to_le_bytes()[0]);
    bytes
}

/// Encodes a length prefix in the widest form of bincode's standard configuration.
fn bincode_length(length: u64) -> Vec<u8> {
    let mut bytes = vec![0xFD];
    bytes.extend(length.to_le_bytes());
    bytes
}

/// Bytes that follow the claimed length.
const REST_BYTES: usize = 100;

/// Claimed lengths that exceed the input.
const CLAIMS: [u64; 9] = [
    REST_BYTES as u64 + 10,
    1_000,
    1 << 16,
    1 << 20,
    1 << 31,
    1 << 32,
    1 << 40,
    i64::MAX as u64,
    u64::MAX,
];

/// Checks that every decoder rejects `bytes`, and returns the most bytes that any of them
/// allocated.
fn assert_rejected<I>(codec: &dyn Codec<I>, bytes: &[u8]) -> usize
where
    I: Identity,
{
    let (identity, for_identity) = counted(|| codec.decode_identity(&mut &*bytes));
    let (member, for_member) = counted(|| codec.decode_member(&mut &*bytes));
    let (header, for_header) = counted(|| codec.decode_header(&mut &*bytes));
    assert_eq!(
        (identity, member, header),
        (None, None, None),
        "{bytes:02x?}"
    );
    for_identity.max(for_member).max(for_header)
}

/// Checks that oversized length prefixes cause at most `multiple` bytes of allocation per input
/// byte.
///
/// `multiple` is an element's size in memory per byte on the wire, times four because collections
/// double as they grow.
fn check_claims<T>(multiple: usize)
where
    T: Clone + Eq + Default + std::fmt::Debug + Serialize + DeserializeOwned,
{
    for claim in CLAIMS {
        // Bincode truncates a length to `usize`, so what remains must exceed the input too.
        let bincode_claim = usize::try_from(claim).map_or(claim | (1 << 31), |_| claim);
        for (codec, mut bytes) in [
            (
                &PostcardCodec as &dyn Codec<Claiming<T>>,
                postcard_length(claim),
            ),
            (&BincodeCodec::default(), bincode_length(bincode_claim)),
        ] {
            bytes.extend([1; REST_BYTES]);
            let allocated = assert_rejected(codec, &bytes);
            assert!(
                allocated <= multiple * bytes.len() + 512,
                "{allocated} for a claim of {claim}"
            );
        }
    }
}

#[test]
fn counting_allocator_counts() {
    let mut bytes = bincode_length(1 << 20);
    bytes.extend([1; REST_BYTES]);
    let (result, allocated) =
        counted(|| bincode::serde::decode_from_slice::<String, _>(&bytes, config::standard()));
    assert!(result.is_err());
    assert!(
        allocated >= 1 << 20,
        "unguarded bincode should trust the length, but allocated {allocated}"
    );
}

#[test]
fn claimed_string_lengths_are_not_trusted() {
    check_claims::<String>(1);
    check_claims::<Box<str>>(1);
    check_claims::<std::ffi::CString>(1);
}

#[test]
fn claimed_sequence_lengths_are_not_trusted() {
    check_claims::<Vec<u8>>(4);
    check_claims::<Vec<u64>>(4 * 8);
    check_claims::<Vec<(u64, u64)>>(4 * 8);
    check_claims::<std::collections::BTreeSet<u8>>(16);
    check_claims::<std::collections::BTreeMap<u8, u8>>(16);
}

/// Even a plausible length prefix must not cause preallocation.
#[test]
fn claimed_lengths_reserve_no_memory() {
    // 16 integers take 16 bytes on the wire and 128 in memory, so the input holds six of these.
    type Wide = [u64; 16];
    const CLAIM: u8 = 90;
    let bytes = [[CLAIM].as_slice(), &[1; REST_BYTES]].concat();
    for codec in [
        &PostcardCodec as &dyn Codec<Claiming<Vec<Wide>>>,
        &BincodeCodec::default(),
    ] {
        let allocated = assert_rejected(codec, &bytes);
        assert!(
            allocated < usize::from(CLAIM) * size_of::<Wide>() / 4,
            "{allocated}"
        );
    }
}

/// Without the guard, the decoder would iterate over all the claimed zero-sized elements.
#[test]
fn sequences_of_zero_sized_elements_are_rejected() {
    let codec: &dyn Codec<Claiming<Vec<()>>> = &PostcardCodec;
    assert_rejected(codec, &[postcard_length(1_000_000), vec![1; 8]].concat());
    let codec: &dyn Codec<Claiming<Vec<()>>> = &BincodeCodec::default();
    assert_rejected(
        codec,
        &[vec![0xFC, 0x40, 0x42, 0x0F, 0], vec![1; 8]].concat(),
    );
}

#[test]
fn socket_addresses_allocate_nothing() {
    let id: SocketAddr = "[2001:db8::1]:9000".parse().expect("an address");
    let message = Message::PingReq {
        target: &id,
        number: 7,
    };
    let header = Header {
        src: &id,
        incarnation: 300,
        dst: &id,
        message,
    };
    let member = Member::alive(&id);
    for codec in [
        &PostcardCodec as &dyn Codec<SocketAddr>,
        &BincodeCodec::default(),
    ] {
        let mut out = [0; 128];
        let ((), allocated) = counted(|| {
            let length = codec.encode_header(&header, &mut out).expect("room");
            assert!(codec.decode_header(&mut &out[..length]).is_some());
            let length = codec.encode_member(member, &mut out).expect("room");
            assert!(codec.decode_member(&mut &out[..length]).is_some());
            let length = codec.encode_identity(&id, &mut out).expect("room");
            assert!(codec.decode_identity(&mut &out[..length]).is_some());
            assert!(codec.decode_addr(&mut &out[..length]).is_some());
        });
        assert_eq!(allocated, 0);
    }
}

/// Bincode allocates an error message for an unknown variant; postcard does not.
#[test]
fn rejection_allocates_at_most_an_error_message() {
    let postcard: &dyn Codec<SocketAddr> = &PostcardCodec;
    let bincode: &dyn Codec<SocketAddr> = &BincodeCodec::default();
    for bytes in [&[][..], &[2; 40], &[0; 3], &[0xFF; 40]] {
        assert_eq!(assert_rejected(postcard, bytes), 0);
        assert!(assert_rejected(bincode, bytes) <= 512);
    }
}
