//! The file `application` of a server. A node that only applies what it is given stands in for the five kinds.

use super::*;
use crate::client::group::Contact;
use crate::group::Stopped;
use crate::server::builder::{io, server};
use crate::server::dialer::{Attempt, Greeting, LinkId, Miss, Verdict};
use crate::server::disks::Disks;
use crate::server::kind::{Event, Node};
use crate::server::{Io, Output, Server};
use crate::service::application::Command;
use crate::service::application::shape::Stored;
use crate::service::application::shape::tests::{App, Data, Rare, rare};
use crate::storage::platform::Os;
use quorate::hlc::Stamp;
use quorate::id::{EntryId, GroupId, Index, Term};
use quorate::raft::Raft;
use quorate::time::{Instant, Now};
use quorate::{Position, StateMachine as _};
use std::path::Path;

const NOW: Now = Now { mono: Instant::ORIGIN, wall: None };
const ACKNOWLEDGED: &str = "acknowledged";

/// An application with a tuple in its state, and another one in its command.
type Shop<S, C> = App<1, (Rare, S), (Rare, C)>;

/// Does its work in the first step, and acknowledges it in the log.
struct Once(Option<Box<dyn FnOnce() + Send>>);

impl Node for Once {
    fn take(&mut self, _: &mut Io, _: Event) {}

    fn settle(&mut self, io: &mut Io) -> Result<bool, Stopped> {
        if let Some(work) = self.0.take() {
            work();
            io.warn(ACKNOWLEDGED.to_owned());
        }
        Ok(true)
    }

    fn deadline(&self) -> Option<Instant> {
        None
    }

    fn greet(&mut self, _: &mut Io, _: Attempt, _: Greeting<'_>) -> Verdict {
        unreachable!("it has no links")
    }

    fn miss(&mut self, _: &mut Io, _: LinkId, _: Miss) {}

    fn raft(&self) -> Option<&Raft> {
        None
    }
}

fn open<A: Application>(data: &Path, work: fn(&mut Hosted<A>)) -> Result<Server, StartError> {
    let sightings = Arc::default();
    let mut state = Hosted::<A>::maker(&sightings)(false);
    let folder = data.to_owned();
    let builder = Builder::<Hosted<A>>::new(move |_, platform, now| {
        let disks = Disks::new(platform, &folder, &folder).unwrap();
        let node = Box::new(Once(Some(Box::new(move || work(&mut state)))));
        let contact = Contact::new(Vec::new(), GroupId::new(1), None);
        server(node, io(platform, now, None, Vec::new(), disks), &[], contact, None)
    });
    builder.guarding(data.to_owned(), sightings).open(NOW).map(|it| it.0)
}

/// Runs the jobs of a server until it acknowledges, and then drops it as a crash does.
fn run(mut server: Server) {
    let mut inputs = Vec::new();
    for _ in 0..3 {
        let mut outputs = Vec::new();
        server.step(NOW, inputs.drain(..), &mut outputs);
        if outputs.iter().any(|it| matches!(it, Output::Log(_))) {
            return;
        }
        for output in outputs {
            if let Output::Run(job) = output {
                inputs.push(job.run());
            }
        }
    }
    panic!("the server has not acknowledged");
}

fn refusal<S: Data, C: Data>(data: &Path) -> String {
    let opened = open::<Shop<S, C>>(data, |_| {});
    opened.err().map(|it| it.to_string()).unwrap_or_default()
}

fn sell(state: &mut Hosted<Shop<u64, u64>>) {
    let at = Position { entry: EntryId::new(Term::new(1), Index::new(1)), stamp: Stamp::ZERO };
    state.apply(at, &Command::Own((rare(), 100)));
}

#[test]
fn a_change_behind_a_private_format_is_refused_once_a_command_has_it() {
    let data = tempfile::tempdir().unwrap();
    run(open(data.path(), sell).unwrap());
    assert_eq!(refusal::<u64, u64>(data.path()), "");
    assert!(refusal::<u64, i64>(data.path()).contains("`Command.1` is i64"));
}

#[test]
fn a_change_behind_a_private_format_is_refused_once_a_snapshot_has_it() {
    fn load(state: &mut Hosted<Shop<u64, u64>>) {
        let mut snapshot = Vec::new();
        state.snapshot(&mut snapshot).unwrap();
        // The state is last, and is `None` in one byte.
        snapshot.pop();
        snapshot.extend(postcard::to_stdvec(&Some((rare(), 100_u64))).unwrap());
        state.restore(&snapshot).unwrap();
    }
    let data = tempfile::tempdir().unwrap();
    run(open(data.path(), load).unwrap());
    assert!(refusal::<i64, u64>(data.path()).contains("`State.1` is i64"));
}

#[test]
fn a_program_that_knows_no_examples_reads_the_shapes() {
    let data = tempfile::tempdir().unwrap();
    run(open(data.path(), sell).unwrap());
    let program = Program::of::<Shop<u64, u64>>();
    let (_, mut own) = shape_file::check(&Os, data.path(), program).unwrap();
    assert_eq!(own.examples, [b"\x03a|b"]);

    own.examples.clear();
    let file = std::fs::read(data.path().join("application")).unwrap();
    assert_eq!(postcard::from_bytes::<Stored>(&file), Ok(own));
}
