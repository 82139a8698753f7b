//! One node with a driver and a store, and nothing else around it.

use quorate::id::{ClientId, GroupId, NodeId, Slot};
use quorate::lease::{Command, Name, Response, Table};
use quorate::membership::roster::Life;
use quorate::replica::Request as ForLog;
use quorate::time::{Instant, Now, Span, Wall};
use quorate_host::book::{Book, address_of, socket_of, written};
use quorate_host::config::Config;
use quorate_host::driver::{Driver, Event, Io};
use quorate_host::folder::{Folder, Identity};
use quorate_host::frame::{self, Kind};
use quorate_host::lease::{Answer, Query, table};
use quorate_host::protocol::{Ask, Reply, ReplyBody, Request, session_of};
use quorate_host::store::{self, Done, OpenError, Store, Task};
use std::path::Path;
use std::sync::Arc;

#[derive(Default)]
struct Effects {
    tasks: Vec<Task>,
    replies: Vec<ReplyBody<Response, Answer>>,
    leader: Option<NodeId>,
}

impl Io for Effects {
    fn send(&mut self, to: Slot, _: &Arc<[u8]>) {
        panic!("there is no member {to}");
    }
    fn reply(&mut self, connection: u64, frame: Vec<u8>) {
        assert_eq!(connection, 1);
        let mut buffer = Vec::new();
        let reply: Reply<Response, Answer> =
            frame::read(&mut &frame[..], &mut buffer, Kind::Reply, GroupId::new(1)).unwrap();
        self.replies.push(reply.body);
    }
    fn disk(&mut self, task: Task) {
        self.tasks.push(task);
    }
    fn leader(&mut self, node: Option<NodeId>) {
        self.leader = node;
    }
    fn members(&mut self, book: &Book) {
        assert_eq!(book.others().count(), 0);
    }
}

struct Node {
    driver: Driver<Table>,
    store: Store,
    effects: Effects,
    micros: u64,
}

fn at(micros: u64) -> Now {
    Now::both(Instant::from_micros(micros), Wall::from_micros(1_790_000_000_000_000 + micros))
}

fn open(folder: &Path, micros: u64) -> Result<Node, OpenError> {
    let text = "[node]\nid = 1\nlisten = \"127.0.0.1:1\"\ndata = \"data\"\n\
                [[member]]\nid = 1\naddress = \"127.0.0.1:1\"\n";
    let config = Config::parse("node.toml", text, folder).unwrap();
    let (replica, store) = store::open(&config, table(), at(micros))?;
    let driver = Driver::new(&config, replica, store.book().clone());
    Ok(Node { driver, store, effects: Effects::default(), micros })
}

impl Node {
    fn take(&mut self, event: Event<Table>) {
        let mut events = vec![event];
        while !events.is_empty() {
            self.driver.take(at(self.micros), events.drain(..), &mut self.effects);
            for task in &self.effects.tasks {
                match task {
                    Task::Write { receipt: _, record, rebase: _ } => assert!(!record.is_empty()),
                    Task::Snapshot { snapshot, bytes } => {
                        assert_eq!(snapshot.size as usize, bytes.len());
                    }
                    Task::Members(bytes) => assert!(!bytes.is_empty()),
                }
            }
            for done in self.store.perform(self.effects.tasks.drain(..)).unwrap() {
                match done {
                    Done::Persisted(_) | Done::Stored(_) => events.push(Event::Disk(done)),
                }
            }
        }
        self.store.idle().unwrap();
    }

    fn lead(&mut self) {
        while self.effects.leader.is_none() {
            let deadline = self.driver.deadline().expect("it wants to lead");
            self.micros = self.micros.max(deadline.as_micros());
            self.take(Event::Tick);
        }
    }

    fn ask(&mut self, ask: Ask<Command, Query>) -> ReplyBody<Response, Answer> {
        self.take(Event::Request(1, Request { number: 3, ask }));
        self.effects.replies.pop().expect("it leads alone")
    }
}

#[test]
fn a_node_driven_by_hand_serves_and_remembers() {
    let folder = tempfile::tempdir().unwrap();
    let mut node = open(folder.path(), 1).unwrap();
    let busy = open(folder.path(), 1).err().expect("the folder is locked");
    assert!(matches!(busy, OpenError::Folder(_)), "{busy}");
    node.lead();
    node.micros += 1_000_000;
    let (client, scope) = (ClientId::new(4), Name::new("door").unwrap());
    assert_eq!(node.ask(Ask::Submit(ForLog::Open { client })), ReplyBody::Opened);
    let acquire = Command::Acquire { scope, holder: scope, duration: Span::secs(600) };
    let request = ForLog::Command { client, sequence: 1, command: acquire };
    assert_eq!(session_of(&request), (client, 1));
    let said = node.ask(Ask::Submit(request.clone()));
    assert!(matches!(said, ReplyBody::Done(Response::Granted { .. })));
    assert_eq!(node.ask(Ask::Submit(request)), said, "it takes effect once");
    let stranger =
        ForLog::Command { client: ClientId::new(5), sequence: 1, command: Command::Expire };
    assert_eq!(node.ask(Ask::Submit(stranger)), ReplyBody::NoSession);
    let Life { node: id, incarnation } = node.driver.book().me();
    let own = node.driver.book().address();
    assert_eq!(
        (id, written(own), address_of(socket_of(own))),
        (NodeId::new(1), "127.0.0.1:1".into(), own)
    );
    let later = node.micros + 1_000_000;
    drop(node);

    let identity = Identity { group: 1, node: 1 };
    let opened = Folder::open(folder.path().join("data"), identity).unwrap();
    assert_eq!(
        (opened.incarnation(), opened.path()),
        (incarnation.number(), &*folder.path().join("data"))
    );
    let quorate_host::folder::Seat { slot, since, founders, .. } = opened.seat().unwrap();
    assert_eq!((slot, since, founders), (0, 0, 1));
    drop(opened);

    drop(open(folder.path(), 1).expect("a wall clock that is behind the log refuses no start"));
    let mut node = open(folder.path(), later).unwrap();
    node.lead();
    match node.ask(Ask::Query(Query::One { scope })) {
        ReplyBody::Answer(Answer::Lease(Some(lease))) => assert_eq!(lease.holder, scope),
        other => panic!("{other:?}"),
    }
    assert!(!node.driver.has_handed_over(at(node.micros).mono));
    node.take(Event::HandOver);
    node.micros += 10_000_000;
    assert!(node.driver.has_handed_over(at(node.micros).mono), "there is nobody else");
    assert!(node.driver.replica().raft().leads());
}
