//! The clients of the nodes in a [`World`].

use super::forms::{ReplyOf, group_of};
use super::world::{Socket, World};
use quorate::client::broadcast::{self, Outcome};
use quorate::id::{ClientId, GroupId, Slot};
use quorate::replica;
use quorate::time::Span;
use quorate_host::config::council;
use quorate_host::council::{Answered, Asked, Call, Caller};
use quorate_host::frame::{self, HEAD, Kind};
use quorate_host::protocol::{Ask, Hello, Reply, ReplyBody, Request, Service};
use quorate_host::trouble;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::io::{Read, Write};

/// The next frame, if there is one. Nodes write whole frames.
pub fn next_frame(from: &mut impl Read) -> Option<Vec<u8>> {
    let mut frame = vec![0; HEAD];
    from.read_exact(&mut frame).ok()?;
    frame.resize(HEAD + u32::from_le_bytes(frame[..4].try_into().unwrap()) as usize + 4, 0);
    from.read_exact(&mut frame[HEAD..]).unwrap();
    Some(frame)
}

pub fn value_of<T: DeserializeOwned>(frame: &[u8], kind: Kind) -> T {
    frame::value_of(frame, kind, group_of(frame)).unwrap()
}

fn send(to: &mut Socket, kind: Kind, group: GroupId, value: &impl Serialize) {
    to.write_all(&frame::encode(kind, group, value).unwrap()).unwrap();
}

impl World {
    /// Sends a request to one node, and returns the reply if it comes within a second.
    pub fn call(&mut self, node: u8, request: &[u8]) -> Option<Vec<u8>> {
        let (mut socket, end) = (self.connect(node), self.now.mono.after(Span::secs(1)));
        send(&mut socket, Kind::Hello, group_of(request), &Hello::Client);
        socket.write_all(request).unwrap();
        let mut next = || {
            self.until("a node replies", |it| {
                let frame = next_frame(&mut socket);
                (frame.is_some() || it.now.mono > end).then_some(frame)
            })
        };
        next().and_then(|_welcome| next())
    }

    /// Asks one node after the other, until one serves the request.
    pub fn ask<S: Service>(
        &mut self,
        group: u64,
        number: u64,
        ask: Ask<S::Command, S::Query>,
    ) -> ReplyBody<S::Response, S::Answer> {
        let request = Request { number, ask }.encode(GroupId::new(group)).unwrap();
        let mut nodes = self.nodes().into_iter().cycle();
        self.until("a node serves a request", |it| {
            let reply: ReplyOf<S> = value_of(&it.call(nodes.next()?, &request)?, Kind::Reply);
            Some(reply.body).filter(|it| {
                matches!(it, ReplyBody::Opened | ReplyBody::Done(_) | ReplyBody::Answer(_))
            })
        })
    }

    pub fn query<S: Service>(&mut self, group: u64, query: S::Query) -> S::Answer {
        let ReplyBody::Answer(answer) = self.ask::<S>(group, 1, Ask::Query(query)) else {
            panic!("no answer")
        };
        answer
    }

    /// Submits the first command of a client.
    pub fn command<S: Service>(
        &mut self,
        group: u64,
        client: u64,
        command: S::Command,
    ) -> S::Response {
        let client = ClientId::new(client);
        self.ask::<S>(group, 1, Ask::Submit(replica::Request::Open { client }));
        let request = replica::Request::Command { client, sequence: 1, command };
        let ReplyBody::Done(response) = self.ask::<S>(group, 2, Ask::Submit(request)) else {
            panic!("no response")
        };
        response
    }

    /// The nodes whose replica of a group has this rules number.
    pub fn nodes_with_rules(&mut self, group: u64, rules: u8) -> Vec<u8> {
        self.nodes_with_figure(group, &format!("rules {rules}"))
    }

    /// The nodes whose replica of a group has this line among its figures.
    pub fn nodes_with_figure(&mut self, group: u64, figure: &str) -> Vec<u8> {
        let mut nodes = self.nodes();
        nodes.retain(|node| {
            let mut ask = |number| {
                let request = trouble::request_under(number, GroupId::new(group)).unwrap();
                Some(value_of::<Reply<(), ()>>(&self.call(*node, &request)?, Kind::Reply).body)
            };
            let figures = ask(trouble::FIGURES).and_then(trouble::named_in).unwrap_or_default();
            figures.lines().any(|it| it == figure)
                && matches!(ask(1), Some(ReplyBody::Status(it)) if it.role != "none")
        });
        nodes
    }

    /// As [`council_results`](Self::council_results), for requests that each have one answer.
    pub fn ask_council<S: Service>(
        &mut self,
        council: &council::Config,
        callers: &mut [Caller],
        asked: &[Asked<S::Command, S::Query>],
    ) -> Vec<Answered<S::Response, S::Answer>> {
        let results = self.council_results::<S>(council, callers, asked);
        results.iter().map(|it| Answered::from_bytes(it).unwrap()).collect()
    }

    /// Lets callers with one key ask a council at the same time, each one thing. They share a signature once they know that they may.
    pub fn council_results<S: Service>(
        &mut self,
        council: &council::Config,
        callers: &mut [Caller],
        asked: &[Asked<S::Command, S::Query>],
    ) -> Vec<Vec<u8>> {
        let group = council.group;
        let mut sockets = Vec::new();
        let mut calls = Vec::new();
        for member in &council.members {
            let mut socket = self.dial(member.address.parse().unwrap()).unwrap();
            let nonce =
                value_of(&self.until("a member greets", |_| next_frame(&mut socket)), Kind::Hello);
            send(
                &mut socket,
                Kind::Hello,
                group,
                &callers[0].greeter()(Slot::new(member.slot), nonce),
            );
            sockets.push(socket);
        }
        for (caller, asked) in callers.iter_mut().zip(asked) {
            let kind = if let Asked::Command(_) = asked {
                broadcast::Kind::Command
            } else {
                broadcast::Kind::Read
            };
            calls.push(Vec::new());
            assert!(caller.ask(
                self.now,
                kind,
                &asked.to_bytes().unwrap(),
                calls.last_mut().unwrap()
            ));
        }
        let mut answers = Vec::from_iter(asked.iter().map(|_| None));
        self.until("the council answers", |world| {
            let frames = sockets.iter_mut().flat_map(|it| std::iter::from_fn(|| next_frame(it)));
            let replies = frames.map(|it| value_of(&it, Kind::Reply));
            Caller::hear_all::<S>(callers, world.now, replies, |at, call| calls[at].push(call));
            callers.iter_mut().zip(&mut calls).for_each(|(it, out)| it.tick(world.now, out));
            Caller::sign_all(callers, |at, call| calls[at].push(call));
            for (calls, answer) in calls.iter_mut().zip(&mut answers) {
                for call in calls.drain(..) {
                    match call {
                        Call::Send(to, request) => to.iter().for_each(|it| {
                            send(&mut sockets[it.position()], Kind::Request, group, &*request)
                        }),
                        Call::Done(Outcome::Done(it)) => *answer = Some(it.answer),
                        other => panic!("{other:?}"),
                    }
                }
            }
            answers.iter().all(Option::is_some).then_some(())
        });
        answers.into_iter().flatten().collect()
    }
}
