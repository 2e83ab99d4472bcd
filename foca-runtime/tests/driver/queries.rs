//! Questions between members, asked and answered as in an application.

use std::pin::pin;
use std::time::Duration;

use foca_runtime::{ANSWER_BYTES_MAX, AskError};

use crate::sim::{Member, Net};
use crate::termination::now_or_never;

const SECOND: Duration = Duration::from_secs(1);

type Answer = Result<Vec<u8>, AskError>;

/// Asks the second member, while its program answers `ping` and fails at `fail`.
fn ask(net: &Net, (first, second): (&mut Member, &mut Member), name: &str) -> Answer {
    let (node, other) = (first.handle.clone(), second.handle.identity());
    let mut questions = second.handle.questions();
    let mut asked = pin!(node.ask(&other, name, b"there?", 5 * SECOND));
    let mut answer = None;
    net.run_until(&mut [first, second], 10 * SECOND, |_| {
        while let Some(Some(question)) = now_or_never(questions.next()) {
            assert_eq!(question.from, node.identity());
            assert!(question.within <= 5 * SECOND && question.within > 4 * SECOND);
            assert_eq!(question.payload, b"there?");
            match question.name.as_str() {
                "ping" => assert_eq!(question.answer("pong"), Ok(())),
                "fail" => question.fail(0, [b'x'; 2_000]),
                "long" => assert_eq!(question.answer([0; 2_000]), Err(AskError::TooLong)),
                _ => {}
            }
        }
        answer = answer.take().or_else(|| now_or_never(asked.as_mut()));
        answer.is_some()
    });
    answer.expect("it takes too long")
}

#[test]
fn questions_are_answered_by_the_program_of_a_member() {
    let net = Net::new();
    let (mut first, mut second) = net.pair();
    let mut ask = |name| ask(&net, (&mut first, &mut second), name);
    assert_eq!(ask("ping"), Ok(b"pong".to_vec()));
    assert_eq!(ask("other"), Err(AskError::Unanswered));
    let failed = |code, text: &[u8]| {
        let text = text.to_vec();
        Err(AskError::Failed { code, text })
    };
    assert_eq!(ask("fail"), failed(1, &[b'x'; ANSWER_BYTES_MAX]));
    let too_long = AskError::TooLong.to_string();
    assert_eq!(ask("long"), failed(1, too_long.as_bytes()));
    assert_eq!(ask(&"x".repeat(65)), Err(AskError::TooLong));
}

#[test]
fn questions_that_nobody_reads_end_at_once() {
    let net = Net::new();
    let (mut first, mut second) = net.pair();
    // Until there is no news, and pings say who takes part.
    net.run(&mut [&mut first, &mut second], 30 * SECOND);
    let (node, other) = (first.handle.clone(), second.handle.identity());
    let start = net.now();
    let asked = || node.ask(&other, "ping", b"", 5 * SECOND);
    let answer = net.wait(&mut [&mut first, &mut second], SECOND, asked());
    assert_eq!(answer, Err(AskError::TakesNoPart));
    // It takes part now, and the only reader is gone.
    drop(second.handle.questions());
    net.run(&mut [&mut first, &mut second], SECOND);
    let answer = net.wait(&mut [&mut first, &mut second], SECOND, asked());
    assert_eq!(answer, Err(AskError::Unanswered));
    let me = node.identity();
    let own = node.ask(&me, "ping", b"", 5 * SECOND);
    let answer = net.wait(&mut [&mut first, &mut second], SECOND, own);
    assert_eq!(answer, Err(AskError::Unanswered));
    let waited = net.now().duration_since(start);
    assert!(waited < SECOND + SECOND / 10, "{waited:?}");
}

#[test]
fn questions_end_with_either_member() {
    let net = Net::new();
    let (mut first, mut second) = net.pair();
    let mut questions = second.handle.questions();
    let (node, other) = (first.handle.clone(), second.handle.identity());
    let mut asked = pin!(node.ask(&other, "ping", b"", 60 * SECOND));
    assert!(now_or_never(asked.as_mut()).is_none());
    net.run(&mut [&mut first, &mut second], SECOND);
    let question = now_or_never(questions.next())
        .flatten()
        .expect("a question");
    assert!(question.within < 60 * SECOND && question.within > 57 * SECOND);
    // Nobody waits for this one when it is read.
    let late = net.wait(
        &mut [&mut first, &mut second],
        3 * SECOND,
        node.ask(&other, "late", b"", SECOND),
    );
    assert_eq!(late, Err(AskError::NoAnswer));
    net.run(&mut [&mut first, &mut second], SECOND);
    assert!(now_or_never(questions.next()).is_none());
    second.handle.stop();
    net.run(&mut [&mut first, &mut second], SECOND);
    assert!(matches!(now_or_never(questions.next()), Some(None)));
    assert_eq!(question.answer("late"), Ok(()));
    let answer = net.wait(&mut [&mut first], 30 * SECOND, asked);
    assert_eq!(answer, Err(AskError::Down));

    let silent = node.silent();
    assert_eq!(silent.len(), 1);
    assert!(silent[0].id == other && silent[0].times > 0, "{silent:?}");

    let me = node.identity();
    let _questions = node.questions();
    let mut own = pin!(node.ask(&me, "ping", b"", 60 * SECOND));
    assert!(now_or_never(own.as_mut()).is_none());
    node.stop();
    net.run(&mut [&mut first], SECOND);
    assert_eq!(now_or_never(own), Some(Err(AskError::Stopped)));
    let late = node.ask(&me, "ping", b"", SECOND);
    assert_eq!(now_or_never(late), Some(Err(AskError::Stopped)));
}
