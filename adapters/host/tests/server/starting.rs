//! Why a server is not made.

use crate::harness::files::{self, both, cluster_config, council_config, hybrid_config};
use crate::harness::files::{hybrid_file, parse_hybrid, raft_file};
use crate::harness::{Computer, Elsewhere, Of, World};
use quorate_host::config::Config;
use quorate_host::config::settings::Settings;
use quorate_host::group::hybrid;
use quorate_host::observer::recording::{Recorder, Tape};
use quorate_host::server::Builder;
use quorate_host::service::lease::table;
use quorate_host::start::StartError;
use quorate_host::storage::platform::Platform as _;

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
    for kind in [Of::Raft(3), Of::Cluster(3), Of::Council, Of::Hybrid] {
        let (mut world, mut harmless) = (World::new(Elsewhere::Hangs), 0);
        for opens in 0.. {
            let computer = Computer::new(1);
            // A hybrid node opens this folder only if it exists.
            computer.open("/memory/data/node/aside".as_ref()).unwrap();
            computer.state().opens = Some(opens);
            let error = files::open((kind, 1), Settings::default(), &computer, world.now()).err();
            if computer.state().opens.is_some() {
                assert!(opens > 2 && error.is_none());
                break;
            }
            harmless += usize::from(error.is_none());
            let text = error.map(|it| it.to_string());
            assert!(text.as_ref().is_none_or(|it| it.contains("it is broken")), "{text:?}");
            assert!(!computer.is_in_use());
            world.start(kind, 1, computer);
        }
        assert_eq!(
            harmless,
            usize::from(kind != Of::Council),
            "{kind:?}: a log works without a prepared file"
        );
    }
}

#[test]
fn what_a_kind_of_node_cannot_do_is_refused_before_anything_is_written() {
    let (computer, now) = (Computer::new(1), World::new(Elsewhere::Hangs).now());
    let (recorder, settings) = (|| Recorder::new(Box::new(Unused), 1 << 20), Settings::default);
    for (opened, advice) in [
        (
            Builder::council(council_config(1), settings(), both())
                .mergeable()
                .open_on(&computer, now),
            "`mergeable`",
        ),
        (
            Builder::council(council_config(1), settings(), table())
                .record(recorder())
                .open_on(&computer, now),
            "`record`",
        ),
        (
            Builder::cluster(cluster_config(1, 1), table)
                .record(recorder())
                .open_on(&computer, now),
            "`record`",
        ),
        (
            Builder::hybrid(hybrid_config(1), settings(), both())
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
    let (computer, now) = (Computer::new(1), World::new(Elsewhere::Hangs).now());
    // The process remembers a file by its data folder, so this one has its own.
    let with_tls =
        |file: String| file.replace("'data'", "'tls'") + "[tls]\nidentity = 'missing.pem'\n";
    let config = Config::parse("node.toml", &with_tls(raft_file(1, 1)), "/memory".as_ref());
    let raft = Builder::raft(config.unwrap(), Settings::default(), table()).open_on(&computer, now);
    assert!(matches!(raft, Err(StartError::Settings(_))));
    let config = parse_hybrid(&with_tls(hybrid_file(1, 4)));
    let hybrid = Builder::hybrid(config, Settings::default(), both()).open_on(&computer, now);
    assert!(matches!(hybrid, Err(StartError::Hybrid(hybrid::StartError::Settings(_)))));
}

#[test]
fn each_node_with_signatures_checks_the_speed_of_its_build_when_it_starts() {
    for kind in [Of::Raft(1), Of::Cluster(1), Of::Council, Of::Hybrid] {
        let world = World::of(kind, [1], Elsewhere::Refuses);
        let signs = matches!(kind, Of::Council | Of::Hybrid);
        assert_eq!(world[1].computer.state().checks_signatures, signs, "{kind:?}");
    }
}
