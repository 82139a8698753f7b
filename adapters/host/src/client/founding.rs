//! The operator's side of the [explicit founding](quorate::__private::founding), for every kind of node whose members change.

use super::session::Failure;
use crate::config::ServerConfig;
use crate::config::founders::{Founder, Founders};
use crate::tls::Role;
use crate::wire::founding::{Waiting, number_of};
use crate::wire::protocol::ReplyBody;
use quorate::__private::founding::{Act, NotFounded, Report, Stage};
use quorate::id::{GroupId, NodeId};
use std::time::Duration;

/// The pause before a founder is asked again.
const PAUSE: Duration = Duration::from_millis(50);

/// What the runtime of a [`Founding`] must do.
#[derive(Debug)]
pub enum Next {
    /// Ask for the status under a number, and pass the result to [`Founding::hear`].
    Ask {
        /// The founder.
        address: String,
        /// As in [`request_under`](crate::wire::diagnostics::request_under).
        number: u64,
        /// The time for the answer.
        within: Duration,
    },
    /// Wait for this time.
    Wait(Duration),
    /// This is the outcome.
    Done(Result<(), Failure>),
}

/// One act. It asks one founder at a time.
#[derive(Debug)]
pub struct Founding {
    founders: Founders,
    act: Act,
    timeout: Duration,
    /// Whether the next founder is the one that was asked last, and why that has not answered.
    repeats: bool,
    silence: Option<String>,
    outcome: Option<Result<(), Failure>>,
}

impl Founding {
    /// For the founders that the configuration of any of them names.
    ///
    /// # Errors
    /// [`Failure::Refused`], if it names none.
    pub fn new(config: &ServerConfig, timeout: Duration) -> Result<Self, Failure> {
        let refused = |why: &str| Failure::Refused(why.to_owned());
        let founders = Founders::of(config).ok_or_else(|| {
            refused("a group with PBFT alone needs no founding; start its members")
        })?;
        let act = Act::new(founders.all.iter().map(|it| it.node)).ok_or_else(|| {
            refused("this node joins a group; give the configuration of a founder")
        })?;
        Ok(Self { founders, act, timeout, repeats: false, silence: None, outcome: None })
    }

    /// The group of the frames.
    #[must_use]
    pub const fn group(&self) -> GroupId {
        self.founders.group
    }

    fn founder(&self, node: NodeId) -> Option<&Founder> {
        self.founders.all.iter().find(|it| it.node == node)
    }

    /// What to do after this time since the beginning.
    pub fn next(&mut self, passed: Duration) -> Next {
        if let Some(outcome) = self.outcome.clone() {
            return Next::Done(outcome);
        }
        let within = self.timeout.saturating_sub(passed);
        let order = self.act.orders().next().filter(|_| within > PAUSE);
        let Some((founder, order)) = order.and_then(|(node, it)| Some((self.founder(node)?, it)))
        else {
            return Next::Done(Err(self.failure(self.act.give_up())));
        };
        let ask = Next::Ask { address: founder.address.clone(), number: number_of(order), within };
        if std::mem::take(&mut self.repeats) { Next::Wait(PAUSE) } else { ask }
    }

    /// Takes the result of [`Next::Ask`].
    pub fn hear(&mut self, answer: Result<ReplyBody<(), ()>, Failure>) {
        let Some((node, order)) = self.act.orders().next() else { return };
        self.silence = None;
        match answer.and_then(|it| self.report_in(node, &it)) {
            Ok(report) => {
                let outcome = self.act.hear(node, order.round, report);
                self.outcome = outcome.map(|it| it.map_err(|why| self.failure(why)));
            }
            Err(Failure::NoAnswer { mut nodes, .. }) => self.silence = nodes.pop().map(|it| it.1),
            Err(failure) => self.outcome = Some(Err(failure)),
        }
        self.repeats = self.act.orders().next() == Some((node, order));
    }

    fn report_in(&self, node: NodeId, answer: &ReplyBody<(), ()>) -> Result<Report, Failure> {
        let lacks_role =
            |why: &str| Role::ALL.iter().any(|it| it.is_missing_in(self.group()) == why);
        let waiting = match answer {
            ReplyBody::Rejected(why) if lacks_role(why) => {
                return Err(Failure::Refused(why.clone()));
            }
            ReplyBody::Busy(text) => Waiting::from_text(text),
            _ => None,
        };
        match waiting {
            None => Ok(Report { stage: Stage::Begun, run: 0 }),
            Some(it) if it.node != node => Err(Failure::Refused(format!(
                "node {} answers at the address of node {node}; correct the addresses in [[member]]",
                it.node
            ))),
            Some(it) if it.founders != self.founders.digest() => Err(Failure::Refused(format!(
                "the configuration of node {node} names other founders; give all founders the same [[member]] tables"
            ))),
            Some(it) => Ok(it.report()),
        }
    }

    fn failure(&self, why: NotFounded) -> Failure {
        let NotFounded::Silent(node) = why else { return Failure::Refused(why.to_string()) };
        let address = self.founder(node).map(|it| it.address.clone()).unwrap_or_default();
        let silence = self.silence.as_deref().unwrap_or("has not begun in time");
        let text = format!("{silence}, and the founding needs every founder");
        Failure::NoAnswer { within: self.timeout, nodes: vec![(address, text)] }
    }
}
