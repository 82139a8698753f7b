use super::*;
use crate::signing::{Keys, Roll, Signed, Signer};
use crate::storage::evidence::{accused, write};
use crate::storage::platform::Os;
use quorate::hlc::Stamp;
use quorate::id::{Digest, GroupId, Index, Members, View};
use quorate::pbft::{Config, Message, Phase, Value, Vote};
use std::sync::Arc;

fn public(slot: u8) -> PublicKey {
    Keys::from_seed(&[slot | 64; 32]).public()
}

/// The lists of keys in a group of four: for members of a council, or for nodes of which one was replaced.
fn file(keys: [u8; 4]) -> String {
    let table = |(slot, key): (u8, u8)| {
        format!("[[member]]\nslot = {slot}\naddress = \"h:1\"\nkey = \"{}\"\n", public(key))
    };
    (0..).zip(keys).map(table).collect()
}

fn keys(text: &str) -> MemberKeys {
    MemberKeys::parse(text).unwrap()
}

fn roll() -> Roll {
    let members: Vec<_> = (0..4).map(|slot| (Slot::new(slot), public(slot))).collect();
    Roll::new(&members).unwrap()
}

fn signed(by: u8, group: u64, message: Message) -> Signed<Message> {
    let scope = roll().scope(GroupId::new(group), 1, 0);
    let keys = Keys::from_seed(&[by | 64; 32]);
    *Signer::new(keys, &roll(), scope, Slot::new(by)).unwrap().message(message)
}

fn vote(index: u64, of: u8) -> Message {
    let value = Value { digest: Digest::new([of; 32]), stamp: Stamp::ZERO };
    let (view, index) = (View::new(3), Index::new(index));
    Message::Vote(Vote { phase: Phase::Prepare, view, index, value })
}

fn verifier() -> Arc<Verifier> {
    let machine = Config::lan(Slot::new(0), Members::first(4), 0);
    Arc::new(Verifier::new(roll(), roll().scope(GroupId::new(1), 1, 0), &machine))
}

/// The evidence file against member 2, which has voted twice.
fn evidence(index: u64) -> Evidence {
    let lies = Accusation::Messages(signed(2, 1, vote(index, 7)), signed(2, 1, vote(index, 8)));
    Evidence::of(&lies, &verifier()).unwrap()
}

// Other programs read this format, so it never changes.
#[test]
fn an_evidence_file_convinces_whoever_has_the_public_keys() {
    let text = evidence(17).to_json();
    let (start, end) = text.split_once("\"signed\"").unwrap();
    let expected = format!(
        "{{\n  \"format\": \"quorate evidence\",\n  \"version\": 1,\n  \"group\": 1,\n  \"member\": 2,\n  \
         \"key\": \"{}\",\n  \"statement\": \"prepare\",\n  \"view\": 3,\n  \"position\": 17,\n  \"statements\": [\n    {{\n      ",
        public(2)
    );
    assert_eq!(start, expected);
    assert!(end.starts_with(": \"71756f726174652070626674203100"), "{end}");
    let evidence = Evidence::read(&text).unwrap();
    assert_eq!(evidence.check(&keys(&file([0, 1, 2, 3]))), Ok(()));
    let claim = "member 2 of group 1 voted for two values at position 17 in view 3";
    assert_eq!(evidence.claim(), claim);
    assert_eq!(evidence.check(&keys(&file([0, 9, 2, 3]))), Ok(()), "another one was replaced");
}

#[test]
fn a_forged_cut_or_foreign_file_proves_nothing_and_says_why() {
    let text = evidence(17).to_json();
    let all = file([0, 1, 2, 3]);
    let other_group = format!("[group]\nid = 5\n{all}");
    let first = text.split('"').skip_while(|it| *it != "signed").nth(2).unwrap();
    let second =
        text.split('"').skip_while(|it| *it != "signed").skip(8).find(|it| it.len() == first.len());
    let signature = text.split('"').skip_while(|it| *it != "signature").nth(2).unwrap();
    let other_place = evidence(18).to_json();
    let elsewhere = other_place.split('"').skip_while(|it| *it != "signed").nth(2).unwrap();
    let check = |text: &str, keys_of: &str| {
        Evidence::read(text).and_then(|it| it.check(&keys(keys_of))).unwrap_err().0
    };
    for (text, keys_of, expected) in [
        (text[..300].to_owned(), &all, "it is cut off: "),
        ("hello".to_owned(), &all, "it is no evidence file: "),
        (
            text.replace("quorate evidence", "x"),
            &all,
            "it is no evidence file: its format is \"x\"",
        ),
        (text.replace("n\": 1,", "n\": 3,"), &all, "it has version 3 of the format"),
        (text.replace("n\": 1,", "n\": 2,"), &all, "its fields differ"),
        (
            text.replace("\"member\": 2", "\"member\": 1"),
            &all,
            "its fields differ from the signed bytes",
        ),
        (text.replace(signature, &"0".repeat(128)), &all, "member 2 has not signed the first"),
        (text.replace(signature, "zz"), &all, "one of its fields has no hexadecimal digits"),
        (text.replace(first, second.unwrap()), &all, "its two statements are the same"),
        (text.replace(first, elsewhere), &all, "its two statements are about different things"),
        (text.replace(first, "00"), &all, "its signed bytes are no statements"),
        (text.clone(), &other_group, "it is about group 1, and the keys are those of group 5"),
        (text.clone(), &file([0, 1, 9, 3]), "member 2 has another key than the accused"),
    ] {
        let why = check(&text, keys_of);
        assert!(why.starts_with(expected), "{expected}: {why}");
    }
    for at in (0..text.len().saturating_sub(1)).step_by(7) {
        let other = if text.as_bytes()[at] == b'0' { "1" } else { "0" };
        let changed = [&text[..at], other, &text[at.saturating_add(1)..]].concat();
        assert!(!check(&changed, &all).is_empty() && Evidence::read(&text[..at]).is_err(), "{at}");
    }
    // A member that did not lie cannot be accused with votes for different positions, or of another member.
    let honest = Accusation::Messages(signed(2, 1, vote(17, 7)), signed(2, 1, vote(18, 8)));
    assert_eq!(Evidence::of(&honest, &verifier()), None);
    let two = Accusation::Messages(signed(2, 1, vote(17, 7)), signed(1, 1, vote(17, 8)));
    assert_eq!(Evidence::of(&two, &verifier()), None);
}

#[test]
fn one_file_is_kept_for_each_lie_and_few_for_each_member() {
    let data = tempfile::tempdir().unwrap();
    let accused = || accused(&Os, data.path(), &verifier());
    assert_eq!(accused(), Members::NONE);
    let written = |index| write(&Os, data.path(), &evidence(index)).unwrap();
    assert_eq!(written(1).unwrap(), "member2-prepare-view3-position1.json");
    assert_eq!(written(1), None, "it is there already");
    assert_eq!((2..100).filter_map(written).count(), 7);
    assert_eq!(accused(), Members::only(Slot::new(2)));
}

#[test]
fn keys_are_read_from_the_files_of_councils_and_of_nodes() {
    let nodes = format!(
        "[consensus_group]\nid = 4\n[[member]]\nid = 30\nkey = \"{}\"\n[[member]]\nid = 5\nremoved = true\n\
         [[member]]\nid = 9\nkey = \"{}\"\n",
        public(2),
        public(1)
    );
    let read = keys(&nodes);
    assert_eq!(read.group(), GroupId::new(4));
    assert_eq!(read.roll().key_of(Slot::new(2)), Some(public(2)));
    assert_eq!(read.node(Slot::new(2)), Some(30));
    assert_eq!(read.roll().members(), [1, 2].map(Slot::new).into_iter().collect());
    for (text, expected) in [
        ("", "line 1: the file lists no members"),
        ("[node]\n", "line 1: the file lists no members"),
        ("[[member]]\nslot = 1\n", "line 1: this member has no `slot` or `id`, or no public `key`"),
    ] {
        let why = MemberKeys::parse(text).unwrap_err().to_string();
        assert!(why.starts_with(expected), "{why}");
    }
}
