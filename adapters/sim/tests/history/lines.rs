//! Tests of the file format: what is accepted, and which errors are reported.

use super::words::{file, json};
use quorate_sim::history::lines::{one_a_line, read};
use quorate_sim::history::register::Value;

fn refused(text: &str) -> String {
    read(text.as_bytes()).map(|parts| parts.len()).expect_err(text).to_string()
}

#[test]
fn reads_files_of_jepsen() {
    let text = "\u{feff}{\"index\":0,\"time\":3,\"type\":\"info\",\"process\":\"nemesis\",\"f\":\"start\",\"value\":{\"n1\":[\"n2\"]}}\r\n\
        \r\n\
        {\"index\":1,\"time\":4,\"type\":\"invoke\",\"process\":0,\"f\":\"read\",\"value\":null,\"key\":7}\r\n\
        \x20 {\"index\":2,\"time\":5,\"type\":\"ok\",\"process\":0,\"f\":\"read\",\"value\":null,\"error\":[\"x\"]}\r\n\
        {\"time\":6,\"type\":\"info\",\"process\":\"nemesis\",\"f\":\"stop\",\"key\":[1]}\r\n\
        {\"time\":7,\"type\":\"invoke\",\"process\":\"c-1\",\"f\":\"cas\",\"value\":[1,2],\"key\":7}\r\n\
        {\"time\":8,\"type\":\"fail\",\"process\":\"c-1\",\"f\":\"cas\",\"value\":[1,2],\"key\":7}\r\n";
    let parts = read(text.as_bytes()).unwrap();
    assert_eq!(parts.keys().collect::<Vec<_>>(), [&Value::Whole(7)]);
    assert_eq!(parts[&Value::Whole(7)].history.operations().len(), 2);
}

#[test]
fn a_file_without_operations_has_no_keys() {
    assert!(read(b"").unwrap().is_empty());
    assert!(read(b"\n \n\t\r\n").unwrap().is_empty());
}

#[test]
fn keys_are_distinguished_by_their_values() {
    let key = |key: &str| format!(r#"{{"process":{key},"type":"invoke","f":"read","key":{key}}}"#);
    let text = ["1", "\"1\"", "2", "\"\"", "1.5"].map(key).join("\n");
    let none = r#"{"process":"p","type":"invoke","f":"read"}"#;
    let text = text.replace(r#""process":"""#, r#""process":"q""#);
    let parts = read(format!("{text}\n{none}").as_bytes()).unwrap();
    let names: Vec<_> = parts.keys().map(ToString::to_string).collect();
    assert_eq!(names, ["null", "1", "2", "1.5", "\"\"", "\"1\""]);
}

#[test]
fn reports_a_malformed_line() {
    let good = json("0 invoke read");
    for (line, reason) in [
        ("{\"process\":1", "this is not a JSON object of a history: EOF while parsing an object"),
        (
            "{\"process\":1,}",
            "this is not a JSON object of a history: trailing comma, at column 14",
        ),
        (
            "{\"f\":\"read\",\"f\":\"read\"}",
            "this is not a JSON object of a history: duplicate field `f`",
        ),
        ("[1,\"invoke\"]", "this is not a JSON object; write one on each line"),
        ("hello", "this is not a JSON object; write one on each line"),
        ("{} {}", "this is not a JSON object of a history: trailing characters"),
        ("{}", "there is no process; write its number or name"),
        ("{\"process\":[1]}", "process is a list; write a number or a text"),
        ("{\"process\":1}", "there is no type; write invoke, ok, fail or info"),
        ("{\"process\":1,\"type\":3}", "type is a number; write a text"),
        (
            "{\"process\":1,\"type\":\"begin\"}",
            "type \"begin\" is not known; write invoke, ok, fail or info",
        ),
        ("{\"process\":1,\"type\":\"invoke\"}", "there is no f; write read, write, cas or append"),
        (&json("1 invoke txn"), "f \"txn\" is not known; write read, write, cas or append"),
        ("{\"process\":1,\"type\":\"invoke\",\"f\":true}", "f is a truth value; write a text"),
        (
            "{\"process\":1,\"type\":\"invoke\",\"f\":\"read\",\"key\":{}}",
            "key is an object; write a number or a text",
        ),
        (&json("1 invoke write"), "this write has no value; write null if it is nothing"),
        (
            &json("1 invoke append [1]"),
            "the value of this append is a list; write a number or a text",
        ),
        (
            &json("1 invoke write [1,2]"),
            "the value of this write is a list; write a number or a text",
        ),
        (
            &json("1 invoke write true"),
            "the value of this write is a truth value; write a number or a text",
        ),
        (&json("1 invoke cas 1"), "the value of a cas is not [old, new]"),
        (&json("1 invoke cas [1,2,3]"), "the value of a cas is not [old, new]"),
        (&json("1 invoke cas [1,[2]]"), "the value of a cas is not [old, new]"),
        (
            &json("1 invoke read t=3"),
            "this line has a time, but those before it have none; give it to all or none",
        ),
        (&json("1 invoke read t=\"soon\""), "time is not a number; write one in any unit"),
        (&json("1 invoke read t=[3]"), "time is a list; write a number in any unit"),
        (&json("1 invoke read t=1e300"), "time is out of range"),
    ] {
        let message = refused(&format!("{good}\n\n{line}\n"));
        assert!(message.starts_with(&format!("3: {reason}")), "{line}\n{message}");
        assert!(!message.contains('\n'), "{message}");
    }
    let timed = json("1 invoke read t=3");
    let message = refused(&format!("{timed}\n{good}"));
    assert_eq!(
        message,
        "2: this line has no time, but those before it have; give it to all or none"
    );
    assert!(refused("{\"process\":\"\u{1}\"}").starts_with("1: this is not a JSON object"));
    assert!(read(b"{\"process\":\"\xff\",\"type\":\"info\"}").is_err(), "not UTF-8");
}

#[test]
fn reports_a_line_that_contradicts_earlier_ones() {
    for (history, reason) in [
        (
            &["0 invoke read", "0 invoke read"][..],
            "2: process 0 begins an operation, but the one of line 1 has not ended",
        ),
        (&["\"a\" ok read 1"], "1: process \"a\" ends an operation, but has begun none"),
        (
            &["0 invoke read", "0 ok read 1", "0 ok read 1"],
            "3: process 0 ends an operation, but has begun none",
        ),
        (
            &["0 invoke read", "0 info read", "0 fail read"],
            "3: process 0 ends an operation, but has begun none",
        ),
        (&["0 invoke read", "0 ok write 1"], "2: this ends a write, but line 1 began a read"),
        (
            &["0 invoke read @x", "0 ok read 1 @y"],
            "2: this is about key \"y\", but line 1 about key \"x\"",
        ),
        (
            &["0 invoke read", "0 ok read 1 @y"],
            "2: this is about key \"y\", but line 1 about key null",
        ),
        (&["0 invoke read", "0 ok read"], "2: this read has no value; write null if it is nothing"),
        (
            &["0 invoke read", "0 ok read [1]"],
            "2: the value of this read is a list; write a number or a text",
        ),
        (
            &["0 invoke read t=5", "0 ok read 1 t=4"],
            "2: process 0 ends an operation, but has begun none",
        ),
    ] {
        assert_eq!(refused(&file(history)), reason);
    }
}

const HISTORY: &str = r#"{"process":0,"type":"invoke","f":"write","key":"x","value":"a b","time":1}
{"process":0,"type":"ok","f":"write","key":"x","value":"a b","time":2}
{"process":1,"type":"invoke","f":"read","key":"x","time":3}
{"process":1,"type":"ok","f":"read","key":"x","value":"a b","time":4}
"#;

#[test]
fn a_history_is_read_as_it_is_meant() {
    let parts = |text: &str| read(text.as_bytes()).map(|parts| format!("{parts:?}"));
    let expected = parts(HISTORY);
    assert!(expected.is_ok(), "{expected:?}");
    for (from, to) in [
        ("\n", "\r\n"),
        ("\n", "\u{a0}\u{200b}\n"),
        ("\n", ",\n"),
        ("}\n", "},,;\t\n"),
        (",", ",\u{a0}"),
        ("\"invoke\"", "\"Invoke\""),
        ("\"write\"", "\" WRITE \""),
        ("\"f\"", "\"F\""),
        ("\"time\"", "\"Time\""),
        ("\"type\"", "“type”"),
        ("\"time\":4", "\"time\":\"4\""),
    ] {
        let text = HISTORY.replace(from, to);
        assert_ne!(text, HISTORY, "{from}");
        assert_eq!(parts(&text), expected, "{text}");
    }
    let cells: String =
        HISTORY.lines().map(|line| format!("\"{}\"\n", line.replace('"', "\"\""))).collect();
    assert_eq!(parts(&cells), expected, "the cells of a spreadsheet");
    let count = |text: &str| read(text.as_bytes()).map(|parts| parts.len());
    assert_eq!(count(&format!("// exported\n# so\n\n,,,,\n;;\n{HISTORY}\n \u{a0}\n")), Ok(1));
}

#[test]
fn a_json_array_is_read_with_the_lines_on_which_its_objects_begin() {
    let array = format!("[\n{}\n]", HISTORY.trim_end().replace('\n', ",\n"));
    let long = array.replace("{", "{\n  ").replace(",\"", ",\n  \"").replace('}', "\n}");
    let short = array.replace('\n', "");
    let objects = long.replace("},", "}").replace(['[', ']'], "");
    for text in [&array, &long, &short, &objects] {
        let parts = read(text.as_bytes()).expect(text);
        assert_eq!(parts[&Value::text("x")].history.operations().len(), 2, "{text}");
        let lines = one_a_line(text.as_bytes()).into_owned();
        assert_eq!(one_a_line(&lines), lines);
    }
    let wrong = long.replace("\"time\":4", "\"time\":[]");
    let line = 1 + wrong[..wrong.rfind('{').unwrap()].matches('\n').count();
    assert_eq!(refused(&wrong), format!("{line}: time is a list; write a number in any unit"));
}

#[test]
fn a_history_that_is_not_utf_8_is_refused_with_the_cause() {
    let text = HISTORY.replace("a b", "\u{1}").into_bytes();
    let text: Vec<u8> = text.into_iter().map(|byte| if byte == 1 { 0xfc } else { byte }).collect();
    assert_eq!(
        read(&text).expect_err("a byte of another encoding").to_string(),
        "1: this is not UTF-8; save the file as UTF-8"
    );
}
