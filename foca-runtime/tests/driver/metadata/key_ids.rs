//! The built-in query `_key_ids`.

use std::time::Duration;

use foca_runtime::crypto::{CheckedEnvelope, Plaintext};
use foca_runtime::{Config, QueryError};
use serde_json::{Value, json};

use crate::support::poll::now_or_never;
use crate::support::sim::{Member, Net};

const SECOND: Duration = Duration::from_secs(1);

/// Returns a secret file with one key for each digit.
fn secret(digits: &str) -> String {
    let lines = digits.chars().map(|digit| digit.to_string().repeat(64));
    lines.collect::<Vec<_>>().join("\n")
}

fn ids(member: &Member) -> Vec<String> {
    let ids = member.handle.keys().into_iter().filter_map(|key| key.id);
    ids.map(|id| id.to_string()).collect()
}

/// Lets two members meet, and sends a query from the first to the second.
fn query(net: &Net, from: &mut Member, to: &mut Member, name: &str) -> Result<Value, QueryError> {
    let (node, peer) = (from.handle.clone(), to.handle.identity());
    let members = &mut [from, to];
    net.run(members, 10 * SECOND);
    // Without a clock, the timeout starts at the driver's last poll, up to a probe period ago.
    let query = node.query(&peer, name, b"", 3 * SECOND);
    let response = net.wait(members, 9 * SECOND, query)?;
    Ok(serde_json::from_slice(&response).expect("JSON"))
}

fn failure(code: u8) -> Result<Value, QueryError> {
    let text = Vec::new();
    Err(QueryError::Failed { code, text })
}

/// Rule: ASK-14
#[test]
fn report_follows_the_secret_and_bypasses_the_application() {
    let net = Net::new();
    let mut caller = net.member_with(0, |config| config.secret(&*secret("12")));
    let mut member = net.member_with(1, |config| {
        config.secret(&*secret("1")).seeds([Net::addr(0)])
    });
    // The extension starts only now, after the first change of the secret.
    member.handle.set_secret(&*secret("12")).expect("valid");
    let mut unread = member.handle.queries();

    for (digits, count) in [(None, 2), (Some("21"), 2), (Some("2"), 1)] {
        if let Some(digits) = digits {
            member.handle.set_secret(&*secret(digits)).expect("valid");
            caller.handle.set_secret(&*secret("21")).expect("valid");
        }
        let ids = ids(&member);
        assert_eq!(ids.len(), count);
        let report = query(&net, &mut caller, &mut member, "_key_ids");
        assert_eq!(report, Ok(json!({"accepts": ids, "sends": ids[0]})));
        assert!(now_or_never(unread.next()).is_none());
    }

    // A member can also query itself.
    let (node, me) = (member.handle.clone(), member.handle.identity());
    let own = node.query(&me, "_key_ids", b"", SECOND);
    assert!(net.wait(&mut [&mut member], SECOND, own).is_ok());

    // An application may have its own handler for the query of agents.
    let (node, members) = (caller.handle.clone(), &mut [&mut caller, &mut member]);

    let mut pending = std::pin::pin!(node.query(&me, "_keys", b"", 9 * SECOND));
    assert!(now_or_never(pending.as_mut()).is_none());
    let received = net.wait(members, SECOND, unread.next());
    assert_eq!(received.expect("a query").name, "_keys");
}

/// Rule: ASK-14
#[test]
fn report_names_plaintext() {
    for plaintext in [None, Some(Plaintext::Send), Some(Plaintext::Accept)] {
        let net = Net::new();
        let mut caller = net.member_with(0, |config| {
            config.secret([1; 32]).plaintext(Plaintext::Send)
        });
        let mut member = net.member_with(1, |config| {
            let config = config.receive_meta(true).seeds([Net::addr(0)]);
            match plaintext {
                Some(plaintext) => config.secret([1; 32]).plaintext(plaintext),
                None => config,
            }
        });
        let id = &ids(&caller)[0];
        let expected = match plaintext {
            None => json!({"accepts": ["plaintext"], "sends": "plaintext"}),
            Some(Plaintext::Send) => json!({"accepts": [id, "plaintext"], "sends": "plaintext"}),
            Some(_) => json!({"accepts": [id, "plaintext"], "sends": id}),
        };
        let report = query(&net, &mut caller, &mut member, "_key_ids");
        assert_eq!(report, Ok(expected));
    }
}

/// Rule: ASK-14
#[test]
fn member_with_a_custom_envelope_reports_no_keys() {
    let net = Net::new();
    let mut caller = net.member(0);
    let mut member = net.member_with(1, |config| {
        let config = config.envelope(CheckedEnvelope::default());
        config.seeds([Net::addr(0)])
    });
    let _unread = member.handle.queries();
    let report = query(&net, &mut caller, &mut member, "_key_ids");
    assert_eq!(report, failure(1));
}

/// Rule: ASK-14
#[test]
fn longest_report_arrives_whole_or_fails_at_every_datagram_size() {
    let mut outcomes = Vec::new();
    for size in (100..=260).step_by(4) {
        let net = Net::new();
        let small = Config::simple().with(|settings| settings.datagram_bytes_max = size);
        let [mut caller, mut member] = [0, 1].map(|n| {
            net.member_with(n, |config| {
                let config = config.config(small.clone().expect("a valid size"));
                let config = config.secret(&*secret("12345678")).seeds([Net::addr(0)]);
                config.plaintext(Plaintext::Accept).receive_meta(true)
            })
        });
        let report = query(&net, &mut caller, &mut member, "_key_ids");
        outcomes.push(report.map(|report| report["accepts"].as_array().map(Vec::len).into()));
    }
    outcomes.dedup();
    // The smallest datagrams do not hold the query.
    assert_eq!(
        outcomes,
        [Err(QueryError::TooLong), failure(2), Ok(json!(9))]
    );
}
