//! Three real `Degraded` machines: beside a leader that applies each merge command at once, beside a member that can be cut off, and
//! beside a follower. Records are durable at once, and a message takes a millisecond.

use quorate::codec::{Codec, decode_all};
use quorate::crdt::{Actor, Document};
use quorate::data::{Command, Data, Response, Text};
use quorate::group::degraded::{Config, Happened, Input, Output, Present};
use quorate::group::{Degraded, Mergeable};
use quorate::hlc::Stamp;
use quorate::id::{ClientId, EntryId, Index, Members, Slot, Term};
use quorate::lease::Name;
use quorate::reconcile::Message;
use quorate::replica::{self, Replica};
use quorate::rules::RulesNumber;
use quorate::time::{Instant, Now, Wall};
use quorate::{Machine, Position, Refused, StateMachine, raft};

pub(super) const LEADER: usize = 0;
pub(super) const ALONE: usize = 1;
pub(super) const FOLLOWER: usize = 2;

pub(crate) fn name(name: &str) -> Name {
    Name::new(name).unwrap()
}

pub(crate) fn text(text: &str) -> Text {
    Text::new(text).unwrap()
}

pub(crate) fn add(counter: &str, amount: i64) -> Command {
    Command::Add { name: name(counter), amount }
}

pub(crate) fn write(to: &str, value: &str) -> Command {
    Command::Write { name: name(to), text: text(value) }
}

pub(crate) fn delete(what: &str) -> Command {
    Command::Delete { name: name(what) }
}

pub(crate) fn encode(value: &impl Codec) -> Vec<u8> {
    let mut bytes = Vec::new();
    value.encode(&mut bytes).unwrap();
    bytes
}

type Letter = Message<<Data as Mergeable>::Place, Text>;

pub(super) struct World {
    /// The state of the majority and its last entry, and what the other member had of these when it was cut off.
    pub(super) log: Data,
    applied: u64,
    cut_off: Option<(Data, u64)>,
    pub(super) degraded: [Degraded<Data>; 3],
    /// Only a replica can make a `Present`. Its fields are then replaced.
    blank: Replica<Data>,
    flights: Vec<(usize, usize, Vec<u8>)>,
    /// What the member that can be cut off has on its disk: a document, and changes.
    records: Vec<Vec<u8>>,
    millis: u64,
    /// How far the civil clock of the member that is alone is ahead.
    pub(super) ahead: u64,
    pub(super) sequence: u64,
    /// The merge commands so far, and the bytes of all messages and commands.
    pub(super) merges: usize,
    pub(super) bytes: usize,
    /// After how many more merge commands the member is cut off.
    pub(super) merges_until_split: Option<usize>,
    /// Whether the member reaches the follower while it is cut off.
    pub(super) reaches_follower: bool,
    pub(super) has_full_disk: [bool; 3],
    /// Whether merge commands have no effect.
    pub(super) refuses_merges: bool,
    /// What members have kept apart: how many values, and the state with them.
    pub(super) kept: Vec<(usize, Data)>,
}

impl World {
    pub(super) fn new() -> Self {
        Self::with_rules(RulesNumber::NEWEST)
    }

    pub(super) fn with_rules(rules: RulesNumber) -> Self {
        let raft = raft::Config::lan(Slot::new(0), Members::first(3), 1);
        let (clock, roster) = Default::default();
        let degraded =
            |slot| Degraded::new(Config::new(), Actor::new(Slot::new(slot), Index::ZERO));
        Self {
            log: Data::with_rules(rules),
            applied: 0,
            cut_off: None,
            degraded: [0, 1, 2].map(degraded),
            blank: Replica::new(replica::Config { raft, clock, roster }, Data::default()).unwrap(),
            flights: Vec::new(),
            records: Vec::new(),
            millis: 0,
            ahead: 0,
            sequence: 0,
            merges: 0,
            bytes: 0,
            merges_until_split: None,
            reaches_follower: false,
            has_full_disk: [false; 3],
            refuses_merges: false,
            kept: Vec::new(),
        }
    }

    fn wall(&self) -> u64 {
        1_766_000_000_000 + self.millis
    }

    pub(super) fn commit(&mut self, command: &Command) -> Response {
        self.applied += 1;
        let entry = EntryId::new(Term::new(1), Index::new(self.applied));
        self.log.apply(Position { entry, stamp: Stamp::at_millis(self.wall()) }, command)
    }

    /// Replaces the log's state by its snapshot.
    pub(super) fn restore_log(&mut self) {
        let mut bytes = Vec::new();
        self.log.snapshot(&mut bytes).unwrap();
        self.log.restore(&bytes).unwrap();
    }

    /// Restarts the member from a record of its whole copy.
    pub(super) fn restart_alone(&mut self) {
        self.records = vec![encode(self.degraded[ALONE].document().unwrap())];
        self.restart_from_records();
    }

    /// Restarts the member from the records that it has stored.
    pub(super) fn restart_from_records(&mut self) {
        let mut document: Document<_, _> = decode_all(&self.records[0]).unwrap();
        for change in &self.records[1..] {
            document.join(&decode_all(change).unwrap()).unwrap();
        }
        let fresh = Degraded::new(Config::new(), Actor::new(Slot::new(1), Index::ZERO));
        self.degraded[ALONE] = fresh.restored(&self.log, document);
    }

    /// Cuts the member off, and waits until it is degraded.
    pub(super) fn split(&mut self) {
        self.cut_off = Some((self.log.clone(), self.applied));
        self.run(2_100);
        assert!(self.degraded[ALONE].is_degraded());
    }

    pub(super) fn heal(&mut self) {
        self.cut_off = None;
    }

    /// Heals the network, and waits until the member has dropped its copy.
    pub(super) fn merge(&mut self) {
        self.heal();
        self.run(3_000);
        assert!(self.degraded[ALONE].state().is_none(), "the member still has changes");
    }

    pub(super) fn write_alone(&mut self, command: &Command) -> Result<Response, Refused> {
        self.sequence += 1;
        let (client, sequence) = (ClientId::new(7), self.sequence);
        self.step(ALONE, Happened::Write { client, sequence, command })?;
        Ok(*self.degraded[ALONE].answer(client).unwrap())
    }

    pub(super) fn run(&mut self, millis: u64) {
        for _ in 0..millis {
            self.millis += 1;
            for at in [LEADER, ALONE, FOLLOWER] {
                self.step(at, Happened::Nothing).unwrap();
            }
            for (from, to, bytes) in std::mem::take(&mut self.flights) {
                let is_relayed = self.reaches_follower && [from, to].contains(&FOLLOWER);
                if self.cut_off.is_none() || ![from, to].contains(&ALONE) || is_relayed {
                    let (from, message): (_, Letter) =
                        (Slot::new(from as u8), decode_all(&bytes).unwrap());
                    self.bytes += bytes.len();
                    self.step(to, Happened::Message { from, message: &message }).unwrap();
                }
            }
        }
    }

    fn step(&mut self, at: usize, happened: Happened<'_, Data>) -> Result<(), Refused> {
        let wall = self.wall() + if at == ALONE { self.ahead } else { 0 };
        let now =
            Now::both(Instant::from_micros(self.millis * 1_000), Wall::from_micros(wall * 1_000));
        let cut_off = self.cut_off.as_ref().filter(|_| at == ALONE);
        let mut present = Present::of(&self.blank);
        present.state = cut_off.map_or(&self.log, |it| &it.0);
        present.applied = Index::new(cut_off.map_or(self.applied, |it| it.1));
        (present.me, present.leads) = (Slot::new(at as u8), at == LEADER);
        present.others = Members::first(3).without(present.me);
        present.leader = cut_off.is_none().then_some(Slot::new(0));
        let mut out = Vec::new();
        self.degraded[at].step(now, Input { present, happened }, &mut out)?;
        let mut stored = None;
        for output in out {
            match &output {
                Output::StoreAll { document, .. } if at == ALONE => {
                    self.records = vec![encode(document)]
                }
                Output::Store { delta, .. } if at == ALONE => self.records.push(encode(delta)),
                _ => {}
            }
            match output {
                Output::StoreAll { number, .. } | Output::Store { number, .. } => {
                    stored = Some(number)
                }
                Output::Send { to, message } => {
                    self.flights.push((at, to.position(), encode(&message)))
                }
                Output::Keep { values, document } => {
                    let mut state = Data::default();
                    *state.document_mut() = document;
                    self.kept.push((values, state));
                }
                Output::Merge(part) => self.submit(&Data::merge(part)),
                _ => {}
            }
        }
        let stored = stored.filter(|_| !self.has_full_disk[at]);
        stored.map_or(Ok(()), |number| self.step(at, Happened::Stored(number)))
    }

    fn submit(&mut self, merge: &Command) {
        assert!(Some(Data::rules_needed_by(merge)) <= self.log.rules_number());
        (self.merges, self.bytes) = (self.merges + 1, self.bytes + encode(merge).len());
        if !self.refuses_merges {
            self.commit(merge);
        }
        self.merges_until_split = self.merges_until_split.map(|it| it - 1);
        if self.merges_until_split.take_if(|it| *it == 0).is_some() {
            self.cut_off = Some((self.log.clone(), self.applied));
        }
    }
}
