use super::language::{self, LONGEST_LINE, MOST_BYTES, MOST_LINES, Malformed};
use super::run::ScriptRun;
use super::{PAGE, run};
use crate::__private::few_or_all;
use quorate::id::Index;
use quorate::raft::Raft;
use quorate::rng::Rng;

fn output(script: &str) -> String {
    let script = language::read(script.as_bytes()).expect("a valid script");
    let mut out = Vec::new();
    run(&script, &mut out).expect("a vector takes everything");
    String::from_utf8(out).expect("text")
}

/// The line and the message of the error in an invalid script.
fn wrong(script: &str) -> (usize, String) {
    let Malformed { line, what } =
        language::read(script.as_bytes()).expect_err("an invalid script");
    (line, what)
}

#[test]
fn an_unknown_command_is_reported_with_its_line() {
    let (line, what) = wrong("# a comment\n\nadd-nodes 1 voters=(1)\nfrobnicate 1\n");
    assert_eq!(line, 4);
    assert!(
        what.starts_with("unknown command `frobnicate`; the commands are add-nodes,"),
        "{what}"
    );
}

#[test]
fn a_bad_argument_is_reported_with_its_line() {
    for (line, says) in [
        ("add-nodes", "add-nodes needs the number of nodes"),
        ("add-nodes 0", "there are 1 to 31 nodes; this would make 3"),
        ("add-nodes 29", "there are 1 to 31 nodes; this would make 32"),
        ("add-nodes 1 voters=(1,x)", "`x` is not a node; nodes are 1 to 31"),
        ("add-nodes 1 voters=(1) learners=(1)", "node 1 cannot be both a voter and a learner"),
        ("add-nodes 1 learners=(4)", "there must be a voter"),
        ("add-nodes 1 index=9", "a snapshot contains the voters"),
        ("add-nodes 1 voters=(1) index=-1", "index is a number up to"),
        ("add-nodes 1 voters=(1) index=99999999999999", "index is a number up to"),
        ("add-nodes 1 voters=(1) prevote=no", "prevote is true or false, not `no`"),
        ("add-nodes 1 voters=(1) colour=red", "there is no argument `colour=red` here"),
        ("add-nodes 1 voters=(1", "a parenthesis is not closed"),
        ("add-nodes 1 voters=1)", "a parenthesis is closed but was not opened"),
        ("add-nodes 1 voters=(1) voters=(2)", "`voters` is given twice"),
        ("campaign", "campaign needs one node, such as `campaign 1`"),
        ("campaign 1 2", "campaign needs one node"),
        ("campaign 4", "there is no node 4; the last is 3"),
        ("campaign 0", "`0` is not a node"),
        ("propose", "`` is not a node"),
        ("propose-conf-change", "propose-conf-change needs a node"),
        ("propose-conf-change 1 x4", "`x4` is not a change; write v4"),
        ("propose-conf-change 1 v300", "`v300` is not a change; write v4"),
        ("propose-conf-change 1 v1=true v4 v5", "v1=true allows one change"),
        ("propose-conf-change 1 v1=perhaps v4", "v1 is true or false, not `perhaps`"),
        ("propose-conf-change 1 transition=soon", "transition is auto, implicit or explicit"),
        ("deliver 1 last=2", "there is no argument `last=2` here"),
        ("drop 9", "there is no node 9"),
        ("transfer-leadership from=1", "transfer-leadership needs two nodes"),
        ("transfer-leadership 1 2 3", "`3` is one word too many"),
        ("compact", "compact needs a node"),
        ("compact 1 x", "the index is a number up to"),
        ("crash", "crash needs a node"),
        ("tick-election", "tick-election needs a node"),
        ("partition", "partition needs the parts"),
        ("partition (1,2) (2,3)", "node 2 is in more than one part of the network"),
        ("heal now", "`now` is one word too many"),
        ("v4", "unknown command `v4`"),
    ] {
        let (at, what) = wrong(&format!("add-nodes 3 voters=(1,2,3)\n{line}\n"));
        assert!(at == 2 && what.starts_with(says), "{line}: {at}: {what}");
        assert!(!what.contains('\n'));
    }
    assert_eq!(wrong("heal\ncampaign 1").1, "there is no node 1; begin with add-nodes");
}

#[test]
fn a_script_that_is_too_long_is_refused() {
    assert_eq!(wrong(&"\n".repeat(MOST_BYTES + 1)).0, 1);
    assert_eq!(wrong(&format!("\n#{}", "x".repeat(LONGEST_LINE))).0, 2);
    assert_eq!(wrong(&"heal\n".repeat(MOST_LINES + 1)).0, MOST_LINES + 1);
    assert!(language::read("heal\n".repeat(MOST_LINES).as_bytes()).is_ok());
    let malformed = language::read(b"heal\n\xff").expect_err("no text");
    assert_eq!(
        malformed,
        Malformed { line: 2, what: "this is not UTF-8; save the file as UTF-8".to_owned() }
    );
}

#[test]
fn changes_may_continue_on_the_lines_below_the_command() {
    let begin = "add-nodes 3 voters=(1,2,3)\ncampaign 1\nstabilize\npropose-conf-change 1";
    for rest in [" v4 l5\n", "\nv4 l5\n", "\nv4\n# a comment\nl5\n", " v4\r\nl5\r\nstatus\r\n"] {
        let output = output(&format!("{begin}{rest}"));
        let says = "1/2 voters=(1,2,3,4)&&(1,2,3) learners=(5) autoleave";
        assert!(output.contains(says), "{rest:?}: {output}");
    }
    assert_eq!(wrong(&format!("{begin}\nv4\n\nl5\n")).0, 7, "an empty line ends them");
    let unchanged = output(&format!("{begin} v0 u2\n"));
    assert!(unchanged.contains(". 1 appends 1/2 voters=(1,2,3)\n"), "{unchanged}");
}

#[test]
fn expected_outputs_of_etcd_tests_are_skipped() {
    let script = "add-nodes 1 voters=(1)\n----\nok\n\ncampaign 1\nstabilize\n----\n----\nfrob\n\n\
                  frob\n----\n----\n\nraft-state\n----\n1: StateLeader\n";
    assert!(output(script).contains("> raft-state\n. 1 leads term 1:\n"));
}

#[test]
fn messages_are_selected_by_sender_receiver_and_type() {
    let begin = "add-nodes 3 voters=(1,2,3)\ncampaign 1\ncampaign 2\nprocess-ready\n";
    let heard = |line: &str| {
        let output = output(&format!("{begin}{line}"));
        let is_hearing = |line: &&str| line.starts_with(". hears") || line.starts_with(". drops");
        let words = |line: &str| line.split(' ').skip(1).take(2).collect::<Vec<_>>().join(" ");
        output.lines().filter(is_hearing).map(words).collect::<Vec<_>>()
    };
    let all = ["hears 1->2", "hears 1->3", "hears 2->1", "hears 2->3"];
    assert_eq!(heard("deliver"), all);
    assert_eq!(heard("deliver from=1"), ["hears 1->2", "hears 1->3"]);
    assert_eq!(heard("deliver 3 from=2 type=MsgPreVote"), ["hears 2->3"]);
    assert_eq!(heard("deliver type=prevote to=(1,2)"), ["hears 1->2", "hears 2->1"]);
    assert_eq!(heard("deliver type=Append"), Vec::<String>::new());
    assert_eq!(heard("deliver drop=3"), ["drops 1->3", "drops 2->3"]);
    assert_eq!(heard("deliver 1 drop=(3)"), ["drops 1->3", "drops 2->3", "hears 2->1"]);
    assert_eq!(heard("drop from=2"), ["drops 2->1", "drops 2->3"]);
}

/// The first four fields of each node's line after the last command.
fn ends(script: &str) -> Vec<String> {
    let output = output(script);
    let (_, last) = output.rsplit_once("> ").expect("a command");
    let nodes = last.lines().filter(|line| line.starts_with(|c: char| c.is_ascii_digit()));
    nodes.map(|line| line.split(' ').take(4).collect::<Vec<_>>().join(" ")).collect()
}

#[test]
fn a_partition_can_be_written_in_several_ways() {
    for parts in ["(3) (1,2)", "3", "(3)", "1 2 | 3", "1,2|3", "(1 2),(3)", "(1,2) # but not 3"] {
        let script =
            format!("add-nodes 3 voters=(1,2,3)\npartition {parts}\ncampaign 1\nstabilize");
        let meant =
            ["1 leader term=1 vote=1", "2 follower term=1 vote=1", "3 follower term=0 vote=0"];
        assert_eq!(ends(&script), meant, "{parts}");
    }
}

#[test]
fn campaign_advances_the_other_clocks_unless_check_quorum_is_on() {
    let script = |with: &str| {
        let begin = format!("add-nodes 3 voters=(1,2,3){with}\ncampaign 1\nstabilize\n");
        format!("{begin}campaign 2\nstabilize\n")
    };
    assert_eq!(ends(&script(""))[1], "2 leader term=2 vote=2");
    assert_eq!(ends(&script(" checkquorum=true"))[1], "2 canvasser term=1 vote=1");
}

#[test]
fn without_pre_vote_a_node_is_a_candidate_at_once() {
    let meant =
        ["1 candidate term=1 vote=1", "2 follower term=0 vote=0", "3 follower term=0 vote=0"];
    assert_eq!(ends("add-nodes 3 voters=(1,2,3) prevote=false\ncampaign 1\n"), meant);
    assert_eq!(ends("add-nodes 3 voters=(1,2,3)\ncampaign 1 prevote=false\n"), meant);
    assert_eq!(ends("add-nodes 3 voters=(1,2,3)\ncampaign 1\n")[0], "1 canvasser term=0 vote=0");
    let output = output("add-nodes 3 voters=(1,2,3) prevote=false\ncampaign 1\nstabilize\n");
    assert!(!output.contains("PreVote") && output.contains("1 leader term=1"), "{output}");
}

#[test]
fn the_page_describes_every_command_and_its_example_runs() {
    for name in language::NAMES.split(", ") {
        assert!(PAGE.contains(&format!("| `{name}")), "{name}");
    }
    let example = PAGE.split("```").nth(1).expect("an example");
    assert!(output(example).contains("1 leader term=2 vote=1 lead=1 commit=11"));
}

/// Command names for random scripts.
const WORDS: &[&str] = &[
    "campaign",
    "propose",
    "propose-conf-change",
    "deliver",
    "deliver-msgs",
    "drop",
    "process-ready",
    "stabilize",
    "stabilize",
    "stabilize",
    "tick-election",
    "tick-heartbeat",
    "tick-heartbeat",
    "transfer-leadership",
    "compact",
    "crash",
    "restart",
    "restart",
    "partition",
    "heal",
    "status",
    "raft-log",
    "raft-state",
    "log-level",
    "add-nodes",
];
const ARGUMENTS: &[&str] = &[
    "1",
    "2",
    "3",
    "1",
    "2",
    "3",
    "4",
    "5",
    "0",
    "12",
    "13",
    "31",
    "99",
    "-1",
    "x",
    "(1,2)",
    "(3)",
    "|",
    "from=1",
    "to=2",
    "from=3",
    "to=(1,2)",
    "type=MsgApp",
    "drop=(3)",
    "v1=true",
    "transition=explicit",
    "transition=implicit",
    "v4",
    "l4",
    "r4",
    "r1",
    "l2",
    "v2",
    "w5",
    "u3",
    "r3",
    "v0",
    "prevote=false",
    "voters=(1,2)",
    "learners=(3)",
    "index=4",
    "inflight=1",
    "\u{e9}",
    "\"",
    "(",
    ")",
    "=",
    "#",
    "\n",
    "\n",
];

/// A script of random commands without the invalid ones.
fn drawn(rng: &mut Rng) -> language::Script {
    let mut text = "add-nodes 4 voters=(1,2,3) index=10\n".to_owned();
    while text.len() < 3_000 {
        let mut line = WORDS[rng.below(WORDS.len() as u64) as usize].to_owned();
        for _ in 0..rng.below(4) {
            line.push(' ');
            line.push_str(ARGUMENTS[rng.below(ARGUMENTS.len() as u64) as usize]);
        }
        line.push('\n');
        if language::read(format!("{text}{line}").as_bytes()).is_ok() {
            text.push_str(&line);
        }
    }
    language::read(text.as_bytes()).expect("every line was valid")
}

/// Checks that no two nodes have committed different entries at one index, as far as both logs
/// still have them.
fn check(group: &ScriptRun) {
    let living: Vec<&Raft> = group.nodes.keys().filter_map(|node| group.machine(*node)).collect();
    for (one, other) in living.iter().flat_map(|one| living.iter().map(move |other| (one, other))) {
        let last = one.commit().min(other.commit()).number();
        for at in (last.saturating_sub(20)..=last).map(Index::new) {
            let terms = [one.log().term_at(at), other.log().term_at(at)];
            if let [Some(one), Some(other)] = terms {
                assert_eq!(one, other, "two entries are committed at {at}");
            }
        }
    }
}

#[test]
fn no_random_script_panics_or_commits_two_entries_at_one_index() {
    for seed in 0..few_or_all(2, 16) {
        let script = drawn(&mut Rng::new(seed));
        let mut group = ScriptRun::new();
        for step in &script.steps {
            group.execute(&step.command);
            check(&group);
        }
        let mut out = Vec::new();
        run(&script, &mut out).expect("a vector takes everything");
        assert!(out.len() < 40 << 20, "a script of {} commands", script.steps.len());
    }
}

#[test]
fn no_random_bytes_make_the_parser_panic() {
    let mut rng = Rng::new(7);
    for _ in 0..1_000 {
        let mut line = b"add-nodes 2 voters=(1,2)\n".to_vec();
        for _ in 0..rng.below(12) {
            match rng.below(4) {
                0 => line.push(rng.below(256) as u8),
                1 => line.extend(WORDS[rng.below(WORDS.len() as u64) as usize].bytes()),
                2 => line.push(b' '),
                _ => line.extend(ARGUMENTS[rng.below(ARGUMENTS.len() as u64) as usize].bytes()),
            }
        }
        if let Ok(script) = language::read(&line) {
            run(&script, &mut Vec::new()).expect("a vector takes everything");
        }
    }
}

#[test]
fn a_script_is_read_as_it_is_meant() {
    let clean = "add-nodes 2 voters=(1,2)\ncampaign 1\nstabilize\npropose 1 a B\npropose-conf-change 1 v1=true\nr2\n";
    let steps = |text: &str| {
        let script = language::read(text.as_bytes());
        script.map(|it| it.steps.into_iter().map(|step| step.command).collect::<Vec<_>>())
    };
    let expected = steps(clean);
    assert!(expected.is_ok(), "{expected:?}");
    for (from, to) in [
        ("\n", "\r\n"),
        ("\n", "\u{a0}\u{200b}\n"),
        (" 1", "\u{a0}1"),
        ("campaign", "\tCampaign"),
        ("propose", "PROPOSE"),
        ("r2", "R2"),
        ("add-nodes", "Add\u{2011}Nodes"),
        ("voters=", "Voters = "),
        ("voters=(1,2)", "voters=（1，2）"),
        ("a B", "\"a B\""),
        ("a B", "“a B”"),
        ("campaign", "```\ncampaign"),
    ] {
        let text = clean.replace(from, to);
        assert_ne!(text, clean, "{from}");
        assert_eq!(steps(&text), expected, "{text}");
    }
    let text = "a = “B”\u{a0}c".to_owned();
    let propose = steps(&format!("add-nodes 1\npropose 1 {text}")).unwrap().pop();
    let expected = language::Command::Propose { node: 1, text };
    assert_eq!(propose, Some(expected), "a text stays as it is");
}

#[test]
fn only_a_comment_may_have_another_encoding() {
    let read = |text: &[u8]| language::read(text).map(|script| script.steps.len());
    assert_eq!(read(b"# f\xfcr\nadd-nodes 1 # f\xfcr\n"), Ok(1));
    let wrong = read(b"add-nodes 1\npropose 1 f#\xfcr\n").unwrap_err();
    assert_eq!(wrong.to_string(), "2: this is not UTF-8; save the file as UTF-8");
}
