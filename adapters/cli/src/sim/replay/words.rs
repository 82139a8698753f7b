//! The text that a replay prints for each step: the input, the outputs, and what is in them.

use super::{Command, Tape};
use quorate::id::Slot;
use quorate::raft::Read;
use quorate::replica::{Body, Entry, Header, Output, Request};
use quorate_host::observer::recording::Given;
use quorate_sim::{raft, replica};
use std::fmt::Write as _;

/// The input of a step.
pub(super) fn input(given: &Given<Command>, tape: &Tape) -> String {
    match given {
        Given::Tick => "timer tick".to_owned(),
        Given::Message { from, header, entries, chunk } => {
            let message = message(header, entries, chunk.len());
            format!("receives from {}: {message}", member(*from, tape))
        }
        Given::Submit { requests } => {
            requests.iter().fold("gets requests".to_owned(), |mut line, item| {
                let _ = write!(line, " {}", request(item));
                line
            })
        }
        Given::Read => "gets a read request".to_owned(),
        Given::Persisted { write } => format!("write {write} is on disk"),
        Given::PersistFailed => "a write to the disk has failed".to_owned(),
        Given::Stored(snapshot) => format!("snapshot {} is on disk", snapshot.boundary),
        Given::Suspect(of) => format!("the host suspects that {} is dead", member(*of, tape)),
        Given::StepDown => "gets the request to step down".to_owned(),
        Given::Admit { life, .. } => format!("gets the request to admit {life}"),
        Given::Dismiss(life) => format!("gets the request to remove {life}"),
        Given::Transfer(to) => {
            format!("gets the request to transfer leadership to {}", member(*to, tape))
        }
        Given::Reconfigure(to) => format!("gets the request to change the configuration to {to}"),
    }
}

/// An output of a step.
pub(super) fn output(output: &Output, tape: &Tape) -> String {
    let replica = tape.replica();
    match output {
        Output::Persist { write, .. } => {
            let entries = write.entries().map(|(first, last)| replica.entries(first, last));
            format!(
                "writes {}{}",
                raft::Record(vec![*write]),
                listed(entries.into_iter().flatten())
            )
        }
        Output::Send { to, header } => {
            let to: Vec<_> = to.iter().map(|slot| member(slot, tape)).collect();
            let sent = message(header, &[], replica.chunk_of(header).len());
            format!("→ {} {sent}", to.join(", "))
        }
        Output::Store { snapshot } => {
            format!("stores snapshot {}, {} bytes", snapshot.boundary, snapshot.size)
        }
        Output::Submitted { first, count } => format!("appends {count} requests from {first} on"),
        Output::Applied { index } => format!("has applied up to {index}"),
        Output::Leading => "becomes leader".to_owned(),
        Output::NotTransferred { to } => {
            format!("could not transfer leadership to {}", member(*to, tape))
        }
        Output::Following { leader: Some(leader) } => format!("follows {}", member(*leader, tape)),
        Output::Following { leader: None } => "knows no leader".to_owned(),
        Output::Reading { read } => format!("begins read {}", name(*read)),
        Output::Readable { read } => format!("can serve reads up to {}", name(*read)),
        Output::Unreadable { read } => format!("cannot serve reads up to {}", name(*read)),
    }
}

/// The name of a read: its round, its number and its term.
fn name(Read { term, round, number }: Read) -> String {
    format!("{round}.{number} of t{term}")
}

fn message(header: &Header, entries: &[Entry<Command>], chunk: usize) -> String {
    let packet =
        replica::Packet { header: *header, entries: Vec::<Entry<Command>>::new(), chunk: vec![] };
    let chunk = if chunk > 0 { format!(", {chunk} bytes") } else { String::new() };
    format!("{packet}{chunk}{}", listed(entries.iter()))
}

/// The entries of a message or a write, in brackets.
fn listed<'a>(entries: impl Iterator<Item = &'a Entry<Command>>) -> String {
    let words: Vec<_> = entries
        .map(|entry| match &entry.body {
            Body::Barrier => "no-op".to_owned(),
            Body::Change => "change".to_owned(),
            Body::Due(command) => format!("due {command:?}"),
            Body::Roster(command) => format!("roster {command:?}"),
            Body::Request(item) => request(item),
        })
        .collect();
    if words.is_empty() { String::new() } else { format!(" [{}]", words.join(", ")) }
}

fn request(request: &Request<Command>) -> String {
    match request {
        Request::Open { client } => format!("open {client}"),
        Request::Command { client, sequence, command } => {
            format!("{client}#{sequence} {command:?}")
        }
    }
}

/// A member by its node id, which users know, and not by its slot.
pub(super) fn member(slot: Slot, tape: &Tape) -> String {
    let known = tape.head().members.get(slot.position());
    known.map_or("an unknown node".to_owned(), |node| format!("node {node}"))
}
