//! Tests of what a configuration file may say, and of the errors for what it may not.

use super::*;

const GOOD: &str = r#"[node]
id = 2
listen = "0.0.0.0:7002"
data = "data/2"
[[member]]
id = 1
address = "127.0.0.1:7001"
[[member]]
id = 2
address = "[::1]:7002"
[[member]]
id = 3
address = "three.example:7003"
[consensus_group]
id = 9
replication_factor = 3
election_timeout_ms = 300
"#;

fn parse(text: &str) -> Result<Config, String> {
    Config::parse("n.toml", text, Path::new("/etc/q")).map_err(|error| error.to_string())
}

fn group_of(replication_factor: Option<u32>) -> GroupConfig {
    GroupConfig { id: 1, replication_factor, heartbeat_timeout_ms: None, evict_after_ms: None }
}

/// The error of the good file once `from` is replaced by `to`.
fn broken(from: &str, to: &str) -> String {
    let text = GOOD.replacen(from, to, 1);
    assert_ne!(text, GOOD, "`{from}` is in the good file");
    let error = parse(&text).expect_err("a broken file");
    assert!(!error.contains('\n'), "one line: {error}");
    error
}

#[test]
fn a_valid_file_is_read_key_by_key() {
    let config = parse(GOOD).unwrap();
    let data = PathBuf::from("/etc/q/data/2");
    assert_eq!(
        config.node,
        NodeConfig { id: 2, listen: "0.0.0.0:7002".to_owned(), advertise: None, data }
    );
    assert_eq!(config.members.iter().map(|member| member.id).collect::<Vec<_>>(), [1, 2, 3]);
    assert_eq!(config.members[1].address, "[::1]:7002");
    let group = GroupConfig { id: 9, heartbeat_timeout_ms: Some(300), ..group_of(Some(3)) };
    assert_eq!(config.group, group);
}

#[test]
fn the_group_table_is_optional_and_a_preset_sets_the_election_timeout() {
    let (front, _) = GOOD.split_once("[consensus_group]").unwrap();
    let group = GroupConfig { heartbeat_timeout_ms: Some(150), ..group_of(Some(3)) };
    assert_eq!(parse(front).unwrap().group, group);
    let wan = GOOD.replace("election_timeout_ms = 300", "preset = \"wan\"");
    assert_eq!(parse(&wan).unwrap().group.heartbeat_timeout_ms, Some(1_000));
}

#[test]
fn the_election_timeout_may_have_its_older_name() {
    let older = GOOD.replace("election_timeout_ms", "heartbeat_timeout_ms");
    assert_eq!(parse(&older).unwrap(), parse(GOOD).unwrap());
    let both = |older| GOOD.to_owned() + &format!("heartbeat_timeout_ms = {older}\n");
    assert_eq!(parse(&both(300)).unwrap(), parse(GOOD).unwrap());
    let what = "election_timeout_ms is 300, but its older name heartbeat_timeout_ms, which still works, \
                is 200; remove heartbeat_timeout_ms";
    assert_eq!(parse(&both(200)).unwrap_err(), format!("n.toml:18: {what}"));
}

#[test]
fn slots_do_not_depend_on_the_order_of_the_file() {
    let text = GOOD.replace("id = 1\n", "id = 5\n");
    assert_eq!(parse(&text).unwrap().member_ids(), [2, 3, 5]);
}

#[test]
fn an_absolute_data_folder_is_not_resolved_against_the_file() {
    let config = parse(&GOOD.replace("data/2", "/srv/q")).unwrap();
    assert_eq!(config.node.data, Path::new("/srv/q"));
}

#[test]
fn malformed_toml_names_its_line() {
    let error = broken("listen = ", "listen ");
    assert!(error.starts_with("n.toml:3: ") && error.contains(';'), "{error}");
}

#[test]
fn an_unknown_key_is_refused_in_every_table() {
    for (key, line) in [("data =", 4), ("address =", 7), ("election_timeout_ms =", 17)] {
        let error = broken(key, "colour =");
        assert!(error.starts_with(&format!("n.toml:{line}: unknown field `colour`")), "{error}");
        assert!(error.ends_with("; correct its name or remove it"), "{error}");
    }
    let error = broken("[consensus_group]", "[group]");
    assert!(error.starts_with("n.toml:14: unknown field `group`"), "{error}");
}

#[test]
fn a_missing_key_and_a_value_of_the_wrong_type_are_refused() {
    let error = broken("listen = \"0.0.0.0:7002\"\n", "");
    assert_eq!(error, "n.toml:1: missing field `listen`; add it to this table");
    let error = broken("id = 2", "id = \"two\"");
    assert!(error.starts_with("n.toml:2: invalid type"), "{error}");
    assert!(broken("id = 2", "id = -2").starts_with("n.toml:2: "));
}

#[test]
fn an_id_of_zero_is_refused() {
    assert_eq!(broken("id = 2", "id = 0"), "n.toml:2: an id is 0; ids start at 1");
    assert_eq!(broken("id = 3", "id = 0"), "n.toml:12: an id is 0; ids start at 1");
    assert_eq!(broken("id = 9", "id = 0"), "n.toml:15: an id is 0; ids start at 1");
}

#[test]
fn a_duplicate_id_or_address_is_refused() {
    let error = broken("id = 3", "id = 1");
    assert_eq!(error, "n.toml:12: a second member has id 1; give each member its own");
    let error = broken("three.example:7003", "127.0.0.1:7001");
    let what = "a second member is at 127.0.0.1:7001; give each its own address";
    assert_eq!(error, format!("n.toml:13: {what}"));
}

#[test]
fn a_node_that_is_not_among_the_listed_members_is_refused() {
    let what = "node 7 is not among the members; add a [[member]] for it";
    assert_eq!(broken("id = 2", "id = 7"), format!("n.toml:2: {what}"));
}

#[test]
fn a_node_that_joins_may_omit_the_members_and_the_group_settings() {
    let (front, _) = GOOD.split_once("[[member]]").unwrap();
    let config = parse(front).unwrap();
    assert!(config.members.is_empty());
    assert_eq!(config.group, group_of(None));
    let told = parse(&format!("{front}[consensus_group]\nreplication_factor = 5\n")).unwrap();
    assert_eq!(told.group.replication_factor, Some(5));
}

#[test]
fn a_replication_factor_below_the_number_of_founders_or_above_32_is_refused() {
    for (factor, line) in [(2, "2; give one from 3"), (33, "33; give one from 3")] {
        let error = broken("replication_factor = 3", &format!("replication_factor = {factor}"));
        let what = format!("replication_factor is {line}, for all founders vote, to 32");
        assert_eq!(error, format!("n.toml:16: {what}"));
    }
}

#[test]
fn a_node_may_advertise_another_address_than_it_listens_on() {
    let text = GOOD.replace("[[member]]\nid = 1", "advertise = \"here:1\"\n[[member]]\nid = 1");
    assert_eq!(parse(&text).unwrap().node.advertise.as_deref(), Some("here:1"));
    let error = parse(&text.replace("here:1", "here")).unwrap_err();
    assert!(error.contains("`here` has no port"), "{error}");
}

#[test]
fn an_address_that_is_not_host_and_port_is_refused() {
    for address in ["7001", "localhost", ":7001", "a:0", "a:70000", "::1:7001", "http://a:1", ""] {
        let what = check_address(address).unwrap_err();
        assert_eq!(broken("three.example:7003", address), format!("n.toml:13: {what}"));
        assert_eq!(broken("0.0.0.0:7002", address), format!("n.toml:3: {what}"));
    }
}

#[test]
fn a_file_is_read_as_it_is_meant() {
    let good = parse(GOOD).unwrap();
    for (from, to) in [
        (" = ", "\u{a0}=\u{a0}"),
        (" = ", "\t=\t"),
        (" = ", "\u{3000}＝"),
        ("\n", "\r\n"),
        ("\n", " \u{a0}\u{200b}\n"),
        ("\n", "\n\u{feff}\n\t\n"),
        ("id", "Id"),
        ("listen", "Listen"),
        ("[consensus_group]", "[Consensus_Group]"),
        ("[node]", "```toml\n[node]"),
        ("id = 2", "id = \"2\""),
        ("= 300", "= “300”"),
        ("= 300", "= \"300\""),
        ("127.0.0.1:7001", " 127.0.0.1:07001\u{a0}"),
        ("three.example", "Three.Example"),
        ("[::1]", "[0::1]"),
        ("\"three.example:7003\"", "“three.example:7003”"),
        ("\"three.example:7003\"", "„three.example:7003“"),
        ("\"three.example:7003\"", "‘three.example:7003’"),
        ("\"three.example:7003\"", "\"three.example:7003”"),
    ] {
        let text = GOOD.replace(from, to);
        assert_ne!(text, GOOD, "{from}");
        assert_eq!(parse(&text).as_ref(), Ok(&good), "{text}");
    }
    let spaces = parse(&GOOD.replace("data/2", " Data\u{a0}“2” ")).unwrap();
    assert_eq!(spaces.node.data, Path::new("/etc/q/ Data\u{a0}“2” "), "a path keeps its spaces");
    let preset = GOOD.replace("election_timeout_ms = 300", "preset = \"Wan \"");
    assert_eq!(parse(&preset).unwrap().group.heartbeat_timeout_ms, Some(1_000));
}

#[test]
fn a_file_that_has_no_clear_meaning_is_refused_with_the_cause() {
    for text in ["", "\n\n", "# [node]\n", "\u{feff}"] {
        let what = "the file is empty; begin it with [node], and give that table its keys";
        assert_eq!(parse(text), Err(format!("n.toml:1: {what}")));
    }
    for unquoted in ["127.0.0.1:7001", "localhost:7001", "localhost"] {
        let error = broken("\"0.0.0.0:7002\"", unquoted);
        assert!(error.starts_with("n.toml:3: "), "{error}");
        assert!(error.ends_with("; put the value in double quotes"), "{error}");
    }
    for (from, to, advice) in [
        ("id = 9", "id = 9,", "remove the comma at the end"),
        ("id = 9", "id = 9\nid = 9", "remove one of the two"),
        ("\"0.0.0.0:7002\"", "7002", "put the value in double quotes"),
        ("id = 9", "id = \"nine\"", "give a value of that kind"),
    ] {
        let error = broken(from, to);
        assert!(error.ends_with(&format!("; {advice}")), "{error}");
    }
    for same in ["LOCALHOST:7001", "localhost:07001", " localhost:7001"] {
        let text = GOOD.replace("127.0.0.1:7001", "localhost:7001");
        let error = parse(&text.replace("three.example:7003", same)).unwrap_err();
        let what = "a second member is at localhost:7001; give each its own address";
        assert_eq!(error, format!("n.toml:13: {what}"));
    }
}

#[test]
fn an_election_timeout_out_of_range_and_an_unknown_preset_are_refused() {
    for millis in [0, 19, 60_001] {
        let error = broken("election_timeout_ms = 300", &format!("election_timeout_ms = {millis}"));
        let what = format!("an election timeout of {millis} ms; give one from 20 to 60000");
        assert_eq!(error, format!("n.toml:17: {what}"));
    }
    let error = broken("election_timeout_ms = 300", "preset = \"moon\"");
    assert_eq!(error, "n.toml:17: unknown preset `moon`; write \"lan\" or \"wan\"");
}

#[test]
fn eviction_is_off_by_default_and_needs_at_least_a_second_of_silence() {
    assert_eq!(parse(GOOD).unwrap().group.evict_after_ms, None);
    let (line, key) = ("election_timeout_ms = 300", "evict_after_ms = ");
    let text = GOOD.replace(line, &format!("{key}600000"));
    assert_eq!(parse(&text).unwrap().group.evict_after_ms, Some(600_000));
    let what = "an evict_after_ms of 999 ms; give one from 1000 to 2678399999";
    assert_eq!(broken(line, &format!("{key}999")), format!("n.toml:17: {what}"));
}

#[test]
fn the_drift_of_a_lease_holders_clock_is_read_from_its_own_table() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("n.toml");
    let drift = |more: &str| {
        std::fs::write(&path, GOOD.to_owned() + more).unwrap();
        lease_drift(&path)
    };
    assert_eq!(drift(""), Ok(1_000));
    assert_eq!(drift("[lease]\nclock_drift_ppm = 90000\n"), Ok(90_000));
    assert!(Config::load(&path).is_ok(), "a node accepts the table too");
    let error = drift("[lease]\nclock_drift_ppm = 500001\n").unwrap_err();
    assert_eq!(error.line, Some(19));
    assert_eq!(error.what, "clock_drift_ppm is 500001; give one from 0 to 500000");
    assert_eq!(Config::load(&path), Err(error));
}

#[test]
fn the_limits_of_the_state_are_read_and_an_impossible_one_is_refused() {
    let of = |text: &str| state_limits_in(text).map_err(|wrong| wrong.what);
    assert_eq!(of(GOOD), Ok(StateLimits::default()));
    let with = |keys: &str| GOOD.replace("id = 9", keys);
    let limits = StateLimits { sessions: Some(8), leases: Some(16) };
    assert_eq!(of(&with("sessions = 8\nleases = 16")), Ok(limits));
    let refused = |keys: &str| of(&with(keys)).unwrap_err();
    assert_eq!(refused("sessions = 0"), "sessions is 0; give one from 1 to 4096");
    assert_eq!(refused("leases = 2000000"), "leases is 2000000; give one from 1 to 16384");
    let among_liars = "tolerates = \"byzantine\"\nsessions = 8";
    assert!(refused(among_liars).starts_with("sessions has no meaning in a group that tolerates"));
    assert!(refuse_state_limits(&with("leases = 16")).is_err());
    assert!(refuse_state_limits(GOOD).is_ok());
}

#[test]
fn a_preset_beside_an_election_timeout_is_refused() {
    let what = "preset and election_timeout_ms (or its older name heartbeat_timeout_ms) are both given; \
                keep one of them";
    for name in ["election_timeout_ms", "heartbeat_timeout_ms"] {
        let text = GOOD.replace("id = 9", "preset = \"lan\"").replace("election_timeout_ms", name);
        assert_eq!(parse(&text).unwrap_err(), format!("n.toml:15: {what}"));
    }
}

#[test]
fn more_members_than_a_group_holds_are_refused() {
    let (front, _) = GOOD.split_once("[consensus_group]").unwrap();
    let mut text = front.to_owned();
    for id in 4..=33 {
        text += &format!("[[member]]\nid = {id}\naddress = \"h:{id}\"\n");
    }
    assert_eq!(parse(&text).unwrap_err(), "n.toml:101: more than 32 members; remove this one");
}

#[test]
fn an_empty_data_folder_is_refused() {
    let error = broken("data/2", "");
    assert_eq!(error, "n.toml:4: the data folder has no name; give the path of a folder");
}

#[test]
fn a_file_that_cannot_be_read_is_refused() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("none.toml");
    let error = Config::load(&path).unwrap_err();
    assert_eq!(error.line, None);
    assert!(error.to_string().contains("none.toml: cannot be read ("), "{error}");
    assert!(Config::load(folder.path()).is_err(), "a folder is not a file");
    std::fs::write(&path, b"[node]\nid = \xff\n").unwrap();
    let error = Config::load(&path).unwrap_err();
    assert_eq!(
        (error.line, error.what.as_str()),
        (Some(2), "is not UTF-8 text; save the file as UTF-8, or give a TOML file")
    );
    std::fs::write(&path, GOOD).unwrap();
    let data = folder.path().join("data/2");
    assert_eq!(Config::load(&path).unwrap().node.data, data);
}
