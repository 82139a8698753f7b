//! Tests of the effect of operations on values.

use super::words::is_linearizable;

/// Whether a single client can have received these answers.
fn can_be(history: &[(&str, &str)]) -> bool {
    let lines: Vec<_> = history
        .iter()
        .flat_map(|(begin, end)| [format!("0 invoke {begin}"), format!("0 {end}")])
        .collect();
    is_linearizable(&lines.iter().map(String::as_str).collect::<Vec<_>>())
}

#[test]
fn a_key_that_was_never_written_is_null_which_is_the_empty_text() {
    for nothing in ["null", "\"\""] {
        assert!(can_be(&[("read", &format!("ok read {nothing}"))]));
        let write = format!("write {nothing}");
        assert!(can_be(&[("write 1", "ok write"), (&write, "ok write"), ("read", "ok read null")]));
        assert!(can_be(&[(&format!("cas [{nothing},1]"), "ok cas"), ("read", "ok read 1")]));
    }
    assert!(!can_be(&[("read", "ok read 0")]));
}

#[test]
fn a_cas_succeeds_only_on_the_old_value() {
    let cas = |pair: &str, end, then: &str| {
        can_be(&[("write 1", "ok write"), (&format!("cas {pair}"), end), ("read", then)])
    };
    assert!(cas("[1,2]", "ok cas", "ok read 2"));
    assert!(!cas("[1,2]", "ok cas", "ok read 1"));
    assert!(!cas("[3,2]", "ok cas", "ok read 2"), "it cannot have succeeded");
    assert!(!cas("[\"1\",2]", "ok cas", "ok read 2"), "a text is no number");
    assert!(cas("[1.0,2]", "ok cas", "ok read 2"), "1.0 is 1");
}

#[test]
fn a_failed_cas_changes_nothing_and_shows_nothing() {
    let cas = |pair: &str, then: &str| {
        can_be(&[("write 1", "ok write"), (&format!("cas {pair}"), "fail cas"), ("read", then)])
    };
    assert!(cas("[3,2]", "ok read 1"));
    assert!(!cas("[3,2]", "ok read 2"), "it changed nothing");
    assert!(cas("[1,2]", "ok read 1"), "it may have failed for another reason");
    assert!(!cas("[1,2]", "ok read 2"));
}

#[test]
fn append_joins_texts() {
    let then = |read: &str| {
        can_be(&[("append \"ab\"", "ok append"), ("append \"c\"", "ok append"), ("read", read)])
    };
    assert!(then("ok read \"abc\""));
    assert!(!then("ok read \"cab\""));
    assert!(!then("ok read \"ab\""), "a lost append");
    assert!(!then("ok read \"abcc\""), "one that was done twice");
    let both = |read: &str| {
        is_linearizable(&[
            "0 invoke append \"a\"",
            "1 invoke append \"b\"",
            "0 ok append",
            "1 ok append",
            "0 invoke read",
            read,
        ])
    };
    assert!(both("0 ok read \"ab\"") && both("0 ok read \"ba\""));
    assert!(!both("0 ok read \"a\"") && !both("0 ok read \"aa\""));
}

#[test]
fn different_pieces_can_give_the_same_value() {
    for pieces in [["\"a\"", "\"bc\""], ["\"ab\"", "\"c\""], ["\"\"", "\"abc\""]] {
        let [first, second] = pieces.map(|piece| format!("append {piece}"));
        let cas = ("cas [\"abc\",\"d\"]", "ok cas");
        assert!(can_be(&[(&first, "ok append"), (&second, "ok append"), cas]));
    }
}

#[test]
fn append_converts_numbers_to_text() {
    let append = |there: &str, piece: &str, read: &str| {
        let (write, append) = (format!("write {there}"), format!("append {piece}"));
        can_be(&[
            (&write, "ok write"),
            (&append, "ok append"),
            ("read", &format!("ok read {read}")),
        ])
    };
    assert!(append("1", "2", "\"12\""));
    assert!(!append("1", "2", "12"), "a text is no number");
    assert!(append("null", "-7", "\"-7\""));
    assert!(append("0.5", "7.0", "\"0.57\""));
    assert!(append("5", "\"\"", "\"5\""), "even by appending nothing");
    assert!(append("5", "null", "\"5\""));
    assert!(append("null", "null", "null"));
    assert!(!append("5", "\"\"", "5"));
}

#[test]
fn numbers_are_compared_as_numbers() {
    for (written, read, is_same) in [
        ("1", "1.0", true),
        ("1e3", "1000", true),
        ("-0.0", "0", true),
        ("0.1", "0.10", true),
        ("18446744073709551615", "18446744073709551614", false),
        ("9007199254740993", "9007199254740992", false),
        ("1", "\"1\"", false),
        ("0", "null", false),
        ("\"ä\"", "\"\\u00e4\"", true),
    ] {
        let (write, read) = (format!("write {written}"), format!("ok read {read}"));
        assert_eq!(can_be(&[(&write, "ok write"), ("read", &read)]), is_same, "{written} {read}");
    }
}
