//! Encrypted datagrams: wire format, key rotation and replay protection.

use std::collections::BTreeSet;
use std::time::Duration;

use foca_codec::{
    CheckedEnvelope, ClusterTag, KEYS_MAX, KeyId, KeysError, Plaintext, SealedEnvelope, SealingKey,
};
use foca_core::{Envelope, Instant, Opened, Reject};

const MINUTE: u32 = 29_000_000;
const NONCE_SEED: [u8; 12] = [0xA0, 1, 2, 3, 4, 5, 6, 7, 0, 0, 0, 7];

const fn at(seconds: u64) -> Instant {
    Instant::from_micros(seconds * 1_000_000)
}

/// Returns the key derived from the secret `first, first + 1, ...`.
fn key(first: u8) -> SealingKey {
    let secret = core::array::from_fn(|index| first.wrapping_add(index as u8));
    SealingKey::new(&secret, ClusterTag::DEFAULT)
}

fn envelope(keys: impl IntoIterator<Item = u8>, minute: u32) -> SealedEnvelope {
    SealedEnvelope::new(keys.into_iter().map(key), at(0), minute, NONCE_SEED).expect("valid keys")
}

fn sealed(envelope: &mut SealedEnvelope, now: Instant, payload: &[u8]) -> Vec<u8> {
    let prefix = vec![0; envelope.prefix_bytes()];
    let suffix = vec![0; envelope.suffix_bytes()];
    let mut datagram = [&prefix[..], payload, &suffix].concat();
    envelope.seal_at(now, &mut datagram);
    datagram
}

fn fresh(payload: &[u8]) -> Result<Opened<'_>, Reject> {
    let is_old = false;
    Ok(Opened { payload, is_old })
}

fn bytes(hex: &str) -> Vec<u8> {
    let digits: Vec<char> = hex.chars().filter(|digit| !digit.is_whitespace()).collect();
    let byte = |pair: &[char]| u8::from_str_radix(&String::from_iter(pair), 16).expect("hex");
    digits.chunks(2).map(byte).collect()
}

/// The expected bytes come from an independent implementation.
///
/// Rule: 2.4
#[test]
fn seals_and_opens_the_documented_bytes() {
    let production = ClusterTag::from_name("production");
    let secret = core::array::from_fn(|index| index as u8);
    assert_eq!(key(0).id(), KeyId(0xAD1E_D7DC));
    assert_eq!(
        SealingKey::new(&secret, production).id(),
        KeyId(0x9D3B_1C77)
    );

    let mut ours = envelope([0], MINUTE);
    let hello = sealed(&mut ours, at(0), b"hello");
    let nothing = sealed(&mut ours, at(0), b"");
    let head = "f0ca 02 ad1ed7dc 01ba8140 a001020304050607";
    let expected = "00000007 daa74ed915 75f13d32ce3b40a05d894933b3053c21";
    assert_eq!(hello, bytes(&format!("{head}{expected}")));
    let expected = "00000008 42d0ca1e31115cf04050f474bc568b18";
    assert_eq!(nothing, bytes(&format!("{head}{expected}")));
    assert_eq!(KeyId::of(&hello), Some(key(0).id()));

    let mut theirs = envelope([0], MINUTE);
    assert_eq!(theirs.open_at(at(0), &hello), fresh(b"hello"));
    assert_eq!(theirs.open_at(at(0), &nothing), fresh(b""));
}

/// Rule: 2.4
#[test]
fn all_lengths_round_trip_and_bit_flips_are_rejected() {
    let mut theirs = envelope([0], MINUTE);
    let mut ours = envelope([0], MINUTE);
    for length in 0..300 {
        let payload: Vec<u8> = (0..length).map(|index| index as u8).collect();
        let datagram = sealed(&mut ours, at(0), &payload);
        assert_eq!(theirs.open_at(at(0), &datagram), fresh(&payload));
    }
    let original = sealed(&mut ours, at(0), b"a payload");
    for bit in 0..original.len() * 8 {
        let mut changed = original.clone();
        changed[bit / 8] ^= 1 << (bit % 8);
        let expected = match bit / 8 {
            0 | 1 => Reject::WrongWire,
            // No single bit flip turns version 2 into version 1.
            2 => Reject::UnknownVersion,
            3..7 => Reject::UnknownKey,
            _ => Reject::Forged,
        };
        assert_eq!(theirs.open_at(at(0), &changed), Err(expected), "{bit}");
    }
    for length in 3..original.len() {
        let expected = match length {
            ..39 => Reject::TooShort,
            _ => Reject::Forged,
        };
        let cut = theirs.open_at(at(0), &original[..length]);
        assert_eq!(cut, Err(expected), "{length}");
    }
    assert_eq!(theirs.open_at(at(0), &original), fresh(b"a payload"));
}

/// Rule: SEAL-6
#[test]
fn datagram_is_accepted_once() {
    let datagram = sealed(&mut envelope([0], MINUTE), at(0), b"news");
    let mut theirs = envelope([0], MINUTE);
    assert_eq!(theirs.open_at(at(5), &datagram), fresh(b"news"));
    for seconds in [5, 60, 179] {
        let again = theirs.open_at(at(seconds), &datagram);
        assert_eq!(again, Err(Reject::Replayed), "{seconds}");
    }
    for seconds in [180, 400, 100_000] {
        let opened = theirs.open_at(at(seconds), &datagram).expect("authentic");
        assert!(opened.is_old, "{seconds}");
        // `open` cannot mark a datagram as stale, so it rejects it.
        assert_eq!(theirs.open(&datagram), Err(Reject::Replayed));
    }
    let [used] = theirs.keys(at(100_000)).collect::<Vec<_>>()[..] else {
        panic!("one key");
    };
    assert_eq!(used.accepted, 1, "replays are not counted");
    assert_eq!(used.idle, Some(Duration::from_secs(99_995)));
}

/// Rule: SEAL-1, SEAL-2, SEAL-3, SEAL-4
#[test]
fn members_share_the_latest_minute() {
    let minute_of = |datagram: &[u8]| u32::from_be_bytes(datagram[7..11].try_into().expect("four"));
    let mut ahead = envelope([0], MINUTE);
    let mut behind = envelope([0], 0);
    assert_eq!(minute_of(&sealed(&mut behind, at(59), b"")), 0);
    assert_eq!(minute_of(&sealed(&mut behind, at(60), b"")), 1);

    let old = sealed(&mut behind, at(60), b"I am new");
    let opened = ahead.open_at(at(60), &old).expect("authentic");
    assert!(opened.is_old);
    let response = sealed(&mut ahead, at(70), b"welcome");
    assert_eq!(behind.open_at(at(70), &response), fresh(b"welcome"));
    // An adopted minute starts when it is received.
    assert_eq!(minute_of(&sealed(&mut behind, at(129), b"")), MINUTE + 1);
    assert_eq!(minute_of(&sealed(&mut behind, at(130), b"")), MINUTE + 2);
}

#[test]
fn nonces_do_not_repeat_when_the_counter_wraps() {
    let mut random = NONCE_SEED;
    random[8..].fill(0xFF);
    let mut ours = SealedEnvelope::new([key(0)], at(0), MINUTE, random).expect("a key");
    let numbers = (0..1_000).map(|_| sealed(&mut ours, at(0), b"")[7..23].to_vec());
    assert_eq!(numbers.collect::<BTreeSet<_>>().len(), 1_000);
    ours.restart([9; 12]);
    assert_eq!(sealed(&mut ours, at(0), b"")[11..23], [9; 12]);
}

#[test]
fn first_key_seals_and_all_open() {
    let mut old = envelope([1, 2], MINUTE);
    let mut new = envelope([2, 1], MINUTE);
    let from_old = sealed(&mut old, at(0), b"old");
    let from_new = sealed(&mut new, at(0), b"new");
    assert_eq!(KeyId::of(&from_old), Some(key(1).id()));
    assert_eq!(KeyId::of(&from_new), Some(key(2).id()));
    assert_eq!(new.open_at(at(0), &from_old), fresh(b"old"));
    assert_eq!(old.open_at(at(0), &from_new), fresh(b"new"));

    // The next envelope inherits the clock, the replay cache and the counters.
    let mut next = envelope([3, 1], 0);
    next.take_over(&mut new);
    assert_eq!(sealed(&mut next, at(0), b"")[7..11], MINUTE.to_be_bytes());
    assert_eq!(next.open_at(at(1), &from_old), Err(Reject::Replayed));
    assert_eq!(next.open_at(at(1), &from_new), Err(Reject::UnknownKey));
    let uses: Vec<_> = next
        .keys(at(1))
        .map(|usage| (usage.id, usage.accepted))
        .collect();
    assert_eq!(uses, [(Some(key(3).id()), 0), (Some(key(1).id()), 1)]);
}

#[test]
fn invalid_keyrings_are_rejected() {
    let new = |keys: Vec<u8>| {
        let made = SealedEnvelope::new(keys.into_iter().map(key), at(0), 0, NONCE_SEED);
        made.map(|_| ())
    };
    assert_eq!(new(vec![]), Err(KeysError::None));
    assert_eq!(new(vec![1, 2, 1]), Err(KeysError::Twice(key(1).id())));
    assert_eq!(new((0..KEYS_MAX as u8).collect()), Ok(()));
    assert_eq!(new((0..=KEYS_MAX as u8).collect()), Err(KeysError::TooMany));
}

#[test]
fn plaintext_is_accepted_only_where_it_is_allowed() {
    let cluster = ClusterTag::from_name("a");
    let mut plain = *b".......hello....";
    CheckedEnvelope::new(cluster).seal(&mut plain);
    let mut strict = envelope([0], MINUTE);
    assert_eq!(strict.open_at(at(0), &plain), Err(Reject::Unsealed));
    assert!(!strict.accepts_foca2() && !strict.sends_foca2());

    let other = |plaintext| envelope([0], MINUTE).with_plaintext(plaintext, cluster);
    let mut accepts = other(Plaintext::Accept);
    let mut sends = other(Plaintext::Send);
    let secret = sealed(&mut accepts, at(0), b"secret");
    for member in [&mut accepts, &mut sends] {
        assert_eq!(member.open_at(at(0), &plain), fresh(b"hello"));
        assert_eq!(member.open_at(at(0), &secret), fresh(b"secret"));
        let uses: Vec<_> = member
            .keys(at(0))
            .map(|usage| (usage.id, usage.accepted))
            .collect();
        assert_eq!(uses, [(Some(key(0).id()), 1), (None, 1)]);
        assert!(member.accepts_foca2());
    }
    assert!(sends.sends_foca2() && !accepts.sends_foca2());
    assert_eq!(sealed(&mut sends, at(0), b"hello"), plain);
    assert_eq!(
        CheckedEnvelope::new(cluster).open(&secret),
        Err(Reject::Sealed)
    );
}

#[test]
fn debug_output_omits_key_material() {
    let shown = format!("{:?} {:?}", envelope([0], MINUTE), key(0));
    assert_eq!(
        shown,
        "SealedEnvelope { keys: [KeyId(2904479708)], plaintext: Refuse, .. } SealingKey(ad1ed7dc)"
    );
}

#[test]
fn clock_wraps_around() {
    let mut ours = envelope([0], MINUTE);
    let mut pushed = envelope([0], MINUTE + (1 << 31) - 1);
    assert_eq!(
        ours.open_at(at(0), &sealed(&mut pushed, at(0), b"x")),
        fresh(b"x")
    );
    // A minute later, a new member's correct clock compares as ahead, and the others adopt it.
    let mut new = envelope([0], MINUTE + 1);
    assert_eq!(
        ours.open_at(at(120), &sealed(&mut new, at(0), b"y")),
        fresh(b"y")
    );
    assert_eq!(
        sealed(&mut ours, at(120), b"")[7..11],
        (MINUTE + 1).to_be_bytes()
    );
}

#[test]
fn early_evictions_are_counted() {
    let mut theirs = envelope([0], MINUTE).with_recent_max(5);
    let mut ours = envelope([0], MINUTE);
    let first = sealed(&mut ours, at(0), b"");
    assert!(theirs.open_at(at(0), &first).is_ok());
    for _ in 0..10 {
        assert_eq!(theirs.open_at(at(0), &first), Err(Reject::Replayed));
        assert!(
            theirs
                .open_at(at(0), &sealed(&mut ours, at(0), b""))
                .is_ok()
        );
    }
    assert_eq!(theirs.forgotten(), 5);
    assert!(theirs.open_at(at(0), &first).is_ok());

    // The replacement envelope keeps its own cache size.
    let mut next = envelope([0], MINUTE);
    next.take_over(&mut theirs);
    for _ in 0..20 {
        let datagram = sealed(&mut ours, at(0), b"");
        assert!(next.open_at(at(0), &datagram).is_ok());
    }
    assert_eq!(next.forgotten(), 5);
}

#[test]
fn seal_without_a_time_uses_the_latest_one() {
    let mut ours = envelope([0], MINUTE);
    sealed(&mut ours, at(600), b"");
    let mut datagram = [&[0; 23][..], b"hello", &[0; 16]].concat();
    ours.seal(&mut datagram);
    let mut theirs = envelope([0], MINUTE + 10);
    assert_eq!(theirs.open(&datagram), Ok(&b"hello"[..]));
}

#[test]
fn buffer_without_room_for_the_envelope_is_left_unchanged() {
    for length in 0..=39 {
        let mut datagram = vec![7; length];
        envelope([0], MINUTE).seal_at(at(0), &mut datagram);
        assert_eq!(datagram == vec![7; length], length < 39, "{length}");
    }
}

#[test]
fn only_a_sealed_datagram_has_a_key_id() {
    let shortest = sealed(&mut envelope([0], MINUTE), at(0), b"");
    for length in 0..shortest.len() {
        assert_eq!(KeyId::of(&shortest[..length]), None, "{length}");
    }
    // The magic, and the version of an unencrypted datagram.
    for index in 0..3 {
        let mut other = shortest.clone();
        other[index] = 1;
        assert_eq!(KeyId::of(&other), None, "{index}");
    }
}

#[test]
fn keyring_errors_name_the_limit_and_the_key() {
    assert!(KeysError::TooMany.to_string().contains("limit 8"));
    let twice = KeysError::Twice(key(0).id()).to_string();
    assert!(twice.contains("ad1ed7dc"), "{twice}");
}
