//! Key files, the configuration, and values through serde.

use crate::hybrid::hybrid_config;
use crate::world::*;
use quorate::codec::{Codec, decode_all};
use quorate::id::NodeId;
use quorate::member::Keys;
use quorate::member::client::Refusal;
use quorate::time::Span;
use quorate::{Position, StateMachine};
use quorate_member::limits::FRAME;
use quorate_member::{Application, Builder, Client, Ed25519, Error, Serde, configure};
use std::fs;

#[test]
fn a_key_file_is_private_and_is_never_overwritten() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("node.key");
    fails_with(Ed25519::load(&path), "node.key");
    fails_with(Ed25519::load(&path), "`Ed25519::create`");
    fails_with(Ed25519::create(folder.path().join("absent/node.key")), "create its folder");
    let keys = Ed25519::create(&path).unwrap();
    fails_with(Ed25519::create(&path), "node.key");
    fails_with(Ed25519::create(&path), "`Ed25519::load`");
    #[cfg(unix)]
    assert_eq!(std::os::unix::fs::MetadataExt::mode(&fs::metadata(&path).unwrap()) & 0o077, 0);
    assert_ne!(Ed25519::create(folder.path().join("other.key")).unwrap().public(), keys.public());

    let digits = fs::read_to_string(&path).unwrap().trim().to_owned();
    let load = |text: String| fs::write(&path, text).and_then(|()| Ed25519::load(&path));
    for text in [digits.clone(), format!("\u{feff}{}\r\n", digits.to_uppercase())] {
        assert_eq!(load(text).unwrap().public(), keys.public());
    }
    for text in [String::new(), digits[1..].to_owned(), format!("{digits}0"), "g".repeat(64)] {
        fails_with(load(text), "64 hexadecimal digits");
    }
}

#[test]
fn one_wrong_signature_fails_alone_and_among_others() {
    let signers = [1, 2, 3].map(|it| Ed25519::from_seed(&[it; 32]));
    let keys = signers.each_ref().map(Keys::public);
    let hash = [7; 32];
    let proofs = signers.each_ref().map(|it| it.sign(&hash));
    let me = &signers[0];
    let verify_all = |proofs: &[[u8; 64]]| {
        me.verify_all(keys.iter().zip(proofs).map(|(key, proof)| (key, &hash, proof)))
    };
    assert!(verify_all(&proofs));
    for nth in 0..3 {
        let mut forged = proofs;
        forged[nth][40] ^= 1;
        assert!(!verify_all(&forged));
        // The first check is remembered, which must not help the others.
        assert!(me.verify(&keys[nth], &hash, &proofs[nth]));
        assert!(!me.verify(&keys[nth], &hash, &forged[nth]));
        assert!(!me.verify(&keys[nth], &[8; 32], &proofs[nth]));
        assert!(!me.verify(&keys[(nth + 1) % 3], &hash, &proofs[nth]));
    }
}

#[test]
fn a_configuration_is_read_as_people_save_it() {
    let file = "# Ours\n[shop]\nname = 'caf\u{e9}'\n\n[consensus_group]\n\treplication_factor = 4 # All\n\
        heartbeat_timeout_ms = 1_000\nbft_threshold = 'lease_migration'\nmax_divergence_duration_ms = 30000";
    let on_windows = format!("\u{feff}{}\r\n", file.replace('\n', "\r\n"));
    for text in [file, &on_windows] {
        assert_eq!(configure(hybrid_config(), text).unwrap().election_timeout(), Span::secs(1));
    }
    let utf16 = Vec::from_iter(file.encode_utf16().flat_map(u16::to_le_bytes));
    fails_with(configure(hybrid_config(), utf16), "UTF-8");
}

#[test]
fn a_mistake_in_the_configuration_is_named() {
    let with = |line| configure(config(1, 3), format!("[consensus_group]\n{line}"));
    with("").unwrap();
    with("election_timeout_ms = 10").unwrap();
    with("election_timeout_ms = 60000").unwrap();
    fails_with(with("election_timeout_ms = 9"), "from 10 to 60000");
    fails_with(with("election_timeout_ms = 60001"), "from 10 to 60000");
    fails_with(with("heartbeat_timeout_ms = '150'"), "without quotes");
    fails_with(with("heartbeat_timeout_ms = 150ms"), "line 2");
    fails_with(with("heartbeat_timeout_ms = 150\nelection_timeout_ms = 150"), "remove one");
    fails_with(with("heartbeat_timeout = 150"), "`heartbeat_timeout` in");
    fails_with(with("replication_factor = 5"), "must be 3");
    fails_with(with("bft_threshold = 'lease_migration'"), "needs a hybrid group");
    fails_with(with("bft_threshold = 1"), "only the value");
    fails_with(with("max_divergence_duration_ms = -1"), "whole number");
    fails_with(configure(config(1, 3), "replication_factor = 3"), "no table");
}

#[test]
fn serde_refuses_bytes_that_are_too_few_or_too_many() {
    let value = Serde(vec!["one".to_owned()]);
    let mut bytes = Vec::new();
    value.encode(&mut bytes).unwrap();
    assert_eq!(decode_all(&bytes), Ok(value));
    assert!(decode_all::<Serde<Vec<String>>>(&bytes[..bytes.len() - 1]).is_err());
    assert!(decode_all::<Serde<u8>>(&bytes).is_err());

    let mut snapshot = Vec::new();
    Serde(List(vec![7])).snapshot(&mut snapshot).unwrap();
    let mut state = Serde(List(vec![8]));
    assert!(state.restore(&snapshot[..1]).is_err());
    assert_eq!(state.0.0, [8]);
    state.restore(&snapshot).unwrap();
    assert_eq!(state.0.0, [7]);
}

/// All texts so far, which is also the response.
#[derive(Clone, Default, serde::Serialize, serde::Deserialize)]
struct Text(String);

impl Application for Text {
    type Command = String;
    type Response = String;

    fn apply(&mut self, _: Position, more: &String) -> String {
        self.0.push_str(more);
        self.0.clone()
    }
}

#[test]
fn long_commands_and_responses_end_as_documented_and_survive_a_restart() {
    on_each_runtime(|runtime| {
        let group = Group::planned(runtime.clone(), 1);
        let builder = || {
            Builder::raft(&group.config, NodeId::new(1), Serde(Text::default())).on(runtime.clone())
        };
        let member = builder().found(group.files(1), group.tcp()).unwrap();
        let client = Client::<Serde<Text>>::builder(&group.config).on(runtime.clone());
        let client = client.connect(group.tcp()).unwrap();
        let text = |length| Serde("x".repeat(length));
        let too_long = |it| matches!(it, Err(Error::Refused(Refusal::TooLong)));
        assert!(too_long(member.propose(text(FRAME)).wait()));
        assert!(too_long(client.propose(text(FRAME)).wait()));
        assert_eq!(client.propose(text(FRAME / 2)).wait().unwrap().len(), FRAME / 2);
        for _ in 0..5 {
            assert!(matches!(client.propose(text(FRAME / 2)).wait(), Err(Error::ResponseTooLong)));
        }
        member.shutdown().wait().unwrap();
        let member = builder().open(group.files(1), group.tcp()).unwrap();
        assert_eq!(member.read(|it| it.0.0.len()).wait().unwrap(), 3 * FRAME);
    });
}
