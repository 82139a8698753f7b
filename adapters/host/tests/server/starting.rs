//! Why a server is not made.

use crate::files::{hybrid_file, parse_hybrid, parse_raft, raft_file};
use quorate_host::config::settings::Settings;
use quorate_host::group::hybrid;
use quorate_host::observer::recording::{Recorder, Tape};
use quorate_host::server::Builder;
use quorate_host::service::lease::table;
use quorate_host::start::StartError;
use quorate_host::storage::platform::Platform as _;
use quorate_kit::Kind::{Cluster, Council, Hybrid, Raft};
use quorate_kit::simulated::programs::both;
use quorate_kit::simulated::{Computer, Elsewhere, Launch, Parts as _, World, config_of};

struct Unused;

impl Tape for Unused {
    fn put(&mut self, _: &[u8]) -> bool {
        panic!("nothing is recorded")
    }

    fn serve(&mut self) {}

    fn end(&mut self, _: &str) {}
}

#[test]
fn a_folder_that_cannot_be_opened_ends_the_start_and_the_next_one_succeeds() {
    for kind in [Raft, Cluster, Council, Hybrid] {
        let mut world = World::new(kind);
        let mut harmless = 0;
        for opens in 0.. {
            let computer = Computer::new(1);
            // A hybrid node opens this folder only if it exists.
            computer.open("/memory/data/node/aside".as_ref()).unwrap();
            computer.state().opens = Some(opens);
            let error = world.open(Launch { computer: computer.clone(), ..world.launch(1) }).err();
            if computer.state().opens.is_some() {
                assert!(opens > 2 && error.is_none());
                break;
            }
            harmless += usize::from(error.is_none());
            let text = error.map(|it| it.to_string());
            assert!(text.as_ref().is_none_or(|it| it.contains("it is broken")), "{text:?}");
            assert!(!computer.is_in_use());
            world.start_on(1, computer);
        }
        assert_eq!(
            harmless,
            usize::from(kind != Council),
            "{kind:?}: a log works without a prepared file"
        );
    }
}

#[test]
fn what_a_kind_of_node_cannot_do_is_refused_before_anything_is_written() {
    let computer = Computer::new(1);
    let now = World::new(Raft).now();
    let (recorder, settings) = (|| Recorder::new(Box::new(Unused), 1 << 20), Settings::default);
    for (opened, advice) in [
        (
            Builder::council(config_of(Council, 1).into_council(), settings(), both())
                .mergeable()
                .open_on(&computer, now),
            "`mergeable`",
        ),
        (
            Builder::council(config_of(Council, 1).into_council(), settings(), table())
                .record(recorder())
                .open_on(&computer, now),
            "`record`",
        ),
        (
            Builder::cluster(config_of(Cluster.founders(1), 1).into_cluster(), table)
                .record(recorder())
                .open_on(&computer, now),
            "`record`",
        ),
        (
            Builder::hybrid(config_of(Hybrid, 1).into_hybrid(), settings(), both())
                .record(recorder())
                .open_on(&computer, now),
            "`record`",
        ),
    ] {
        assert!(matches!(opened, Err(StartError::Unsupported(it)) if it.ends_with(advice)));
    }
    assert_eq!(computer.state().written, 0);
}

#[test]
fn a_node_whose_certificate_is_missing_does_not_start_without_tls() {
    let computer = Computer::new(1);
    let now = World::new(Raft).now();
    // The process remembers a file by its data folder, so this one has its own.
    let with_tls =
        |file: String| file.replace("'data'", "'tls'") + "[tls]\nidentity = 'missing.pem'\n";
    let config = parse_raft(&with_tls(raft_file(1, 1)));
    let raft = Builder::raft(config, Settings::default(), table()).open_on(&computer, now);
    assert!(matches!(raft, Err(StartError::Settings(_))));
    let config = parse_hybrid(&with_tls(hybrid_file(1, 4)));
    let hybrid = Builder::hybrid(config, Settings::default(), both()).open_on(&computer, now);
    assert!(matches!(hybrid, Err(StartError::Hybrid(hybrid::StartError::Settings(_)))));
}

#[test]
fn each_node_with_signatures_checks_the_speed_of_its_build_when_it_starts() {
    for (kind, founders) in [(Raft, 1), (Cluster, 1), (Council, 4), (Hybrid, 4)] {
        let world = World::of(kind.founders(founders), [1], Elsewhere::Refuses);
        let signs = matches!(kind, Council | Hybrid);
        assert_eq!(world[1].computer.state().checks_signatures, signs, "{kind:?}");
    }
}
