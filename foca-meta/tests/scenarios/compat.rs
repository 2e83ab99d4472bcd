//! Deprecated names from earlier releases.

#![allow(deprecated)]

use foca_core::Instant;
use foca_meta::{
    ANSWER_BYTES_MAX, ASKED_MAX, AskError, EVENTS_UNTOLD_MAX, QUESTION_BYTES_MAX,
    QUESTION_NAME_BYTES_MAX, QUESTION_TIME_MAX, QUESTIONS_MAX, QUESTIONS_PER_MEMBER_MAX,
    UserQuestion,
};

use crate::support::{Host, member, seconds};

#[test]
fn deprecated_names_still_work() {
    let now = Instant::ZERO;
    let Host { mut foca, meta, .. } = Host::new(0, 1, now);
    let mut meta = meta.expect("has metadata");
    let local = member(0, 1);

    let number = meta
        .ask(now, &local, ("load", b""), QUESTION_TIME_MAX, &mut foca)
        .expect("query accepted");
    assert!(meta.has_question());
    let query: UserQuestion<_> = meta.poll_question(now).expect("a query");
    let oversized = [0; ANSWER_BYTES_MAX + 1];
    assert_eq!(
        meta.answer(&query, 0, &oversized, &foca),
        Err(AskError::TooLong)
    );
    assert_eq!(meta.answer(&query, 0, b"low", &foca), Ok(()));
    assert_eq!(meta.poll_answer(), Some((number, Ok(b"low".into()))));

    let number = meta
        .ask(now, &local, ("load", b""), seconds(1), &mut foca)
        .expect("query accepted");
    meta.forget_question(number);
    meta.handle_timeout(now + seconds(2), &mut foca);
    assert_eq!(meta.poll_answer(), None);

    assert_eq!(
        [
            QUESTION_BYTES_MAX,
            QUESTION_NAME_BYTES_MAX,
            EVENTS_UNTOLD_MAX
        ],
        [1_024, 64, 64]
    );
    assert_eq!(
        [ASKED_MAX, QUESTIONS_MAX, QUESTIONS_PER_MEMBER_MAX],
        [16_384, 4_096, 32]
    );
}
