//! Loads whose cost could grow with the size of what is held.

use crate::load::Measured;
use quorate::hlc::Stamp;
use quorate::id::{EntryId, GroupId, Index, Term};
use quorate::lease::{Command, Config, Name, Response, Table, Token};
use quorate::limits::{LEASES, Limits, SERVER};
use quorate::raft::Message;
use quorate::replica::{Body, Entry, Header};
use quorate::time::Span;
use quorate::{Position, StateMachine};
use quorate_host::wire::frame::{self, Kind};
use quorate_host::wire::protocol::{MemberMessage, Outgoing};

const GROUP: GroupId = GroupId::new(1);

/// A table with `leases`, all held for an hour, and the log that made it.
struct Log {
    table: Table,
    tokens: Vec<(Name, Token)>,
    last: u64,
}

impl Log {
    fn new(leases: u64) -> Self {
        let limits = Limits { leases: LEASES, ..SERVER };
        let mut log =
            Self { table: Table::new(Config::default(), limits), tokens: Vec::new(), last: 0 };
        let holder = Name::new("ann").expect("is short");
        for number in 0..leases {
            let scope = Name::new(&format!("scope-{number:07}")).expect("is short");
            let duration = Span::secs(3_600);
            match log.apply(Command::Acquire { scope, holder, duration }) {
                Response::Granted { token, .. } => log.tokens.push((scope, token)),
                other => panic!("{other:?}"),
            }
        }
        log
    }

    fn next(&mut self) -> Position {
        self.last += 1;
        let entry = EntryId::new(Term::new(1), Index::new(self.last));
        Position { entry, stamp: Stamp::at_millis(1_000 + self.last / 100) }
    }

    fn apply(&mut self, command: Command) -> Response {
        let at = self.next();
        self.table.apply(at, &command)
    }
}

/// Renews leases of a table that holds this many, spread over all of them.
pub(super) fn renewals(leases: u64, units: u64) -> Measured {
    let mut log = Log::new(leases);
    for number in 0..units {
        let (scope, token) = log.tokens[(number * 7_919 % leases) as usize];
        let response = log.apply(Command::Renew { scope, token });
        assert!(matches!(response, Response::Granted { .. }), "{response:?}");
    }
    Measured::default()
}

/// Begins terms of new leaders, of which each gives leases their grace period.
pub(super) fn terms(leases: u64, units: u64) -> Measured {
    let mut log = Log::new(leases);
    for _ in 0..units {
        let at = log.next();
        log.table.leader_changed(at);
    }
    Measured::default()
}

/// Encodes and decodes messages with one entry of this many bytes.
pub(super) fn payload(bytes: u64, units: u64) -> Measured {
    let (term, prev) = (Term::new(1), EntryId::new(Term::new(1), Index::new(1)));
    let message =
        Message::Append { term, prev, entries: term, count: 1, commit: prev.index, round: 1 };
    let header = Header { message, early: false, bare: false };
    let body = Body::Due("x".repeat(usize::try_from(bytes).expect("fits in memory")));
    let entries = [Entry { stamp: Stamp::at_millis(1_000), body }];
    let mut decoded = MemberMessage::<String> { header, entries: Vec::new(), chunk: Vec::new() };
    let mut buffer = Vec::new();
    for _ in 0..units {
        let message = Outgoing { header, entries: entries.iter(), chunk: &[] };
        frame::encode_into(Kind::Member, GROUP, &message, &mut buffer).expect("fits");
        let body = frame::body_of(&buffer, Kind::Member, GROUP).expect("is complete");
        decoded.read(body).expect("is valid");
        assert_eq!(decoded.entries.len(), 1);
    }
    Measured::default()
}
