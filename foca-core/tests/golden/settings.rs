//! Stored `Settings`: `Config::wan` with a rate limit and damping. Each file is named after the
//! first release that wrote it.

use foca_core::Config;
use serde_json::Value;

const LATEST: &str = include_str!("settings/4d38bf09.json");

const RELEASES: [&str; 5] = [
    include_str!("settings/52e86ea.json"),
    include_str!("settings/4434260.json"),
    include_str!("settings/e907e2d.json"),
    include_str!("settings/10fdcd36.json"),
    LATEST,
];

/// [`LATEST`] as every release since 4d38bf09 encodes it.
const POSTCARD: &str = "\
    050003001e001e00d0098080400180a3050001d08603000001000101080100000106030101500103050302010101\
    000101010103ac0200880e0019800200000000000000030404010119001900808008013c0002011e0001010080ca\
    b5ee0104640180800205001e0040802080800480082080080000020000";
const BINCODE: &str = "\
    050003001e001e00fbd004fc0000100001fc805101000001fb50c300000100010108010000010603010150010305\
    0302010101000101010103fb2c0100fb08070019fb000100000000000000030404010119001900fc00000200013c\
    0002011e00010100fc0065cd1d046401fb008005001e0040fb0010fc00000100fb000420fb00040000020000";

fn assert_contains(actual: &Value, stored: &Value) {
    match stored.as_object() {
        Some(fields) => {
            for (name, value) in fields {
                assert_contains(actual.get(name).expect(name), value);
            }
        }
        None => assert_eq!(actual, stored),
    }
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

#[test]
fn json_of_every_release_keeps_its_values() {
    for json in RELEASES {
        let config: Config = serde_json::from_str(json).expect("valid settings");
        let actual = serde_json::to_value(config).expect("serializable");
        assert_contains(&actual, &serde_json::from_str(json).expect("JSON"));
    }
}

#[test]
fn positional_encodings_are_frozen() {
    let config: Config = serde_json::from_str(LATEST).expect("valid settings");
    // The bytes would not reveal that two fields with equal values have changed places.
    let json = serde_json::to_string(&config).expect("serializable");
    assert_eq!(json, LATEST.trim_end());

    let mut buf = [0; 256];
    let bytes = postcard::to_slice(&config, &mut buf).expect("enough room");
    assert_eq!(hex(bytes), POSTCARD);
    assert_eq!(postcard::from_bytes(bytes), Ok(config.clone()));

    let standard = bincode::config::standard();
    let bytes = bincode::serde::encode_to_vec(&config, standard).expect("serializable");
    assert_eq!(hex(&bytes), BINCODE);
    let decoded = bincode::serde::decode_from_slice(&bytes, standard).expect("valid settings");
    assert_eq!(decoded, (config, bytes.len()));
}

/// Returns the JSON pointers of all objects in `value`.
fn objects(value: &Value, pointer: &str) -> Vec<String> {
    let Some(fields) = value.as_object() else {
        return Vec::new();
    };
    let mut pointers = vec![pointer.to_owned()];
    for (name, field) in fields {
        pointers.extend(objects(field, &format!("{pointer}/{name}")));
    }
    pointers
}

#[test]
fn unknown_name_is_an_error_at_every_level() {
    let stored: Value = serde_json::from_str(LATEST).expect("JSON");
    for pointer in objects(&stored, "") {
        let mut mistyped = stored.clone();
        mistyped.pointer_mut(&pointer).expect("an object")["typo"] = 30.into();
        let error = serde_json::from_str::<Config>(&mistyped.to_string()).expect_err(&pointer);
        assert!(error.to_string().contains("`typo`"), "{pointer}: {error}");
    }
}

#[test]
fn file_with_one_setting_selects_no_preset() {
    let error = serde_json::from_str::<Config>(r#"{"members_max": 100}"#).expect_err("incomplete");
    assert!(error.to_string().contains("missing field"), "{error}");
}

/// TOML has no null.
#[test]
fn omitted_options_stay_disabled() {
    let forever = Config::lan().with(|settings| settings.forget_after = None);
    for config in [
        Config::simple(),
        Config::lan().foca2(),
        forever.expect("valid"),
    ] {
        let mut stored = serde_json::to_value(&config).expect("serializable");
        for pointer in ["/detector", ""] {
            let fields = stored.pointer_mut(pointer).and_then(Value::as_object_mut);
            fields
                .expect("an object")
                .retain(|_, value| !value.is_null());
        }
        assert_eq!(
            serde_json::from_value::<Config>(stored).expect("valid"),
            config
        );
    }
}

#[test]
fn settings_that_a_release_lacked_get_their_defaults() {
    let config: Config = serde_json::from_str(RELEASES[0]).expect("valid settings");
    let wan = Config::wan();
    assert_eq!(config.handover_delay, wan.handover_delay);
    assert_eq!(config.pause_tolerance, wan.pause_tolerance);
    assert!(config.detector.refusals && !config.extensions);
}
