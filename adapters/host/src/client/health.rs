//! Finds out whether a node is ready, and asks for its figures. These calls block.

use super::admin::members_in;
use super::group::Contact;
use super::session::KnownGroup;
use super::session::{Failure, request, status_in};
use crate::group::cluster::directory::DIRECTORY;
use crate::group::council::{MemberStatus, Monitor};
use crate::observer::health::Readiness;
use crate::tls::Identity;
use crate::wire::census::Census;
use crate::wire::diagnostics::{CENSUS, CONFIRM, EPOCH, FIGURES, READY, named_in, request_under};
use crate::wire::frame;
use crate::wire::protocol::{Ask, Member, ReplyBody, Status};
use quorate::id::{GroupId, Term};
use quorate::quorum::{correct, majority};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError, mpsc};
use std::thread;
use std::time::{Duration, Instant};

/// How long a node has to answer a question about itself.
const PATIENCE: Duration = Duration::from_secs(1);
/// How long the group has to confirm a read.
const READ: Duration = Duration::from_secs(3);
/// How long a node may check whether it is ready.
const CHECK: Duration = Duration::from_secs(6);
/// For how long the answers of the other voters count.
const HEARD: Duration = Duration::from_secs(1);
/// How long the nodes of a cluster have to answer before it matters which of them lead.
const PROMPT: Duration = Duration::from_millis(250);
/// How long a node of a hybrid group has to learn the leader of the next epoch.
const NEXT_EPOCH: Duration = Duration::from_millis(500);
/// The first and the longest pause before a node is asked again.
const PAUSES: [Duration; 2] = [Duration::from_millis(5), Duration::from_millis(400)];
/// The most committed entries that a ready node may have left to apply.
const LAG: u64 = 1_000;
const SILENT: &str = "the member does not answer";

/// What a node says about itself.
///
/// ```
/// # use quorate_host::client::Metrics;
/// fn elections(metrics: &Metrics) -> u64 {
///     metrics.figures.get("elections_started").copied().unwrap_or(0)
/// }
/// ```
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Metrics {
    /// Its role, its term and its log; in a cluster those of the directory. `None` in a group with PBFT alone.
    pub status: Option<Status>,
    /// Its counters and gauges by name, of which `/metrics` is made.
    pub figures: BTreeMap<String, u64>,
}

/// Reads the answer under [`FIGURES`].
#[must_use]
pub fn figures_in(text: &str) -> BTreeMap<String, u64> {
    let pairs = text.lines().filter_map(|it| it.split_once(' '));
    pairs.filter_map(|(name, value)| Some((name.to_owned(), value.parse().ok()?))).collect()
}

type Answer = Result<ReplyBody<(), ()>, Failure>;
type Frame = Result<Vec<u8>, frame::Error>;
/// Sends a frame to the node at an address, if that belongs to the known group.
type Exchange =
    fn(Option<&KnownGroup>, &str, GroupId, Duration, Frame, Option<&Identity>) -> Answer;
type Verdict = Result<(), String>;

/// A node, and how it is reached.
#[derive(Debug)]
pub struct Target {
    /// Its address, and then those of other members.
    pub nodes: Vec<String>,
    /// Its group, or the directory.
    pub group: GroupId,
    /// The certificate to show.
    pub identity: Option<Identity>,
    /// Nodes of another group do not count.
    pub known: KnownGroup,
    /// Set for a member of a council, which answers no unsigned request.
    pub monitor: Option<Monitor>,
}

impl Target {
    /// The node in this process.
    #[must_use]
    pub fn own(contact: &Contact, monitor: Monitor) -> Self {
        Self {
            nodes: contact.nodes.clone(),
            group: if contact.is_cluster { DIRECTORY } else { contact.group },
            identity: contact.identity.clone(),
            known: if contact.is_cluster { KnownGroup::default() } else { contact.known.clone() },
            monitor: contact.council.is_some().then_some(monitor),
        }
    }
}

/// Looks at one node.
#[derive(Debug)]
pub struct Probe {
    target: Target,
    exchange: Exchange,
    /// When the voters last said whether they can store.
    voters: Mutex<Option<(Instant, Verdict)>>,
}

impl Probe {
    /// This sends nothing.
    #[must_use]
    pub fn new(target: Target, exchange: Exchange) -> Arc<Self> {
        Arc::new(Self { target, exchange, voters: Mutex::default() })
    }

    /// Whether the node and a quorum can store, and commands from this process reach the leader of each group.
    pub fn ready(self: &Arc<Self>) -> Verdict {
        if let Some(monitor) = &self.target.monitor {
            return member_ready(monitor);
        }
        settled(|| self.own_readiness())?;
        self.confirm().map_err(|why| format!("the group confirms no read: {why}"))?;
        let mut heard = self.voters.lock().unwrap_or_else(PoisonError::into_inner);
        heard.take_if(|it| it.0.elapsed() >= HEARD);
        let ask = || {
            let members = self.members().unwrap_or_default();
            let verdict = self.reaches_leaders(&members).and_then(|()| self.can_store(members));
            (Instant::now(), verdict)
        };
        heard.get_or_insert_with(ask).1.clone()
    }

    /// What the node says about itself.
    pub fn metrics(&self) -> Result<Metrics, Failure> {
        if let Some(monitor) = &self.target.monitor {
            return Ok(Metrics {
                status: None,
                figures: member_status(monitor)?.figures().clone(),
            });
        }
        let text = named_in(self.ask(self.node(), FIGURES, PATIENCE)?).unwrap_or_default();
        Ok(Metrics { status: Some(self.status()?), figures: figures_in(&text) })
    }

    fn node(&self) -> &str {
        self.target.nodes.first().map_or("", String::as_str)
    }

    fn send(&self, address: &str, frame: Frame, within: Duration) -> Answer {
        let Target { group, identity, known, .. } = &self.target;
        (self.exchange)(Some(known), address, *group, within, frame, identity.as_ref())
    }

    fn ask(&self, address: &str, number: u64, within: Duration) -> Answer {
        self.send(address, request_under(number, self.target.group), within)
    }

    /// The status of the node. A healthy hybrid group has no leader between two epochs, so this call waits for the next one.
    pub fn status(&self) -> Result<Status, Failure> {
        let began = Instant::now();
        loop {
            let question = request(self.target.group, Ask::Status);
            let status = status_in(self.send(self.node(), question, PATIENCE)?)?;
            let has_epochs = Term::new(status.term).epoch() > 0;
            if status.leader.is_some() || !has_epochs || began.elapsed() >= NEXT_EPOCH {
                return Ok(status);
            }
            thread::sleep(PAUSES[0] + began.elapsed() / 8);
        }
    }

    fn members(&self) -> Option<Vec<Member>> {
        let ask = |address: &str| {
            self.send(address, request(self.target.group, Ask::Members), PATIENCE).ok()
        };
        match ask(self.node())? {
            ReplyBody::NotLeader { leader } => members_in(ask(&leader?.1)?).ok(),
            answer => members_in(answer).ok(),
        }
    }

    /// What a node says of itself. One of an older version has only its status.
    fn readiness(&self, address: &str) -> Option<Readiness> {
        match self.ask(address, READY, PATIENCE).ok()? {
            ReplyBody::Status(_) => Some(Readiness::Ready),
            answer => named_in(answer).map(|it| Readiness::read(&it)),
        }
    }

    fn settled_at(&self, address: &str) -> Verdict {
        settled(|| {
            self.readiness(address).unwrap_or_else(|| Readiness::NotReady(SILENT.to_owned()))
        })
    }

    fn own_readiness(&self) -> Readiness {
        let own = self.readiness(self.node()).unwrap_or_default();
        let why = match self.status() {
            Err(failure) => failure.to_string(),
            // A node of a cluster may have no replica of the directory.
            Ok(status) if status.leader.is_none() && status.role != "none" => {
                "the node knows no leader: it is cut off, or the group has no quorum".to_owned()
            }
            Ok(status) if status.lag > LAG => {
                format!("the node has {} committed entries left to apply", status.lag)
            }
            Ok(_) => return own,
        };
        own.and(Readiness::NotReady(why))
    }

    /// A node may hear its leader and not reach it. This read takes the way of a write, needs a quorum, and stores nothing.
    fn confirm(&self) -> Verdict {
        let (began, [mut pause, longest]) = (Instant::now(), PAUSES);
        let (mut given, mut named, mut trouble) = (self.target.nodes.iter().cycle(), None, None);
        let mut failed = Vec::new();
        while let Some(left) = READ.checked_sub(began.elapsed())
            && let Some(address) = named.take().or_else(|| given.next().cloned())
        {
            match self.ask(&address, CONFIRM, left.min(2 * PATIENCE)) {
                Ok(ReplyBody::Busy(text)) if Readiness::read(&text) == Readiness::Ready => {
                    return Ok(());
                }
                Ok(ReplyBody::NotLeader { leader }) => named = leader.map(|it| it.1),
                // An older version has no such read. Its leader steps down when it has no quorum.
                Ok(ReplyBody::Status(it)) if it.role == "leader" => {
                    return self.settled_at(&address);
                }
                Ok(ReplyBody::Status(_)) => {
                    named = self
                        .members()
                        .into_iter()
                        .flatten()
                        .find(|it| it.role == "leader")
                        .map(|it| it.address);
                }
                Ok(other) => trouble = named_in(other).or(trouble),
                Err(failure) => {
                    trouble.get_or_insert_with(|| failure.to_string());
                    failed.push(address);
                }
            }
            // This process may know the leader by another address than the members do.
            named.take_if(|it| failed.contains(it));
            thread::sleep(pause);
            pause = longest.min(pause * 2);
        }
        Err(trouble.unwrap_or_else(|| {
            "no node leads; check that most nodes run and reach each other".to_owned()
        }))
    }

    /// Asks several nodes at once, or in turn at the limit of threads. Each question runs to its end, because a node counts and logs a
    /// connection that is closed too early.
    fn ask_each<N: Clone + Send + 'static, T: Send + 'static>(
        self: &Arc<Self>,
        nodes: &[N],
        ask: fn(&Self, &N) -> T,
    ) -> mpsc::Receiver<T> {
        let (say, said) = mpsc::sync_channel(nodes.len());
        for node in nodes {
            let (it, say, node) = (Arc::clone(self), say.clone(), node.clone());
            let ask = move || drop(say.send(ask(&it, &node)));
            if thread::Builder::new().name("ready".to_owned()).spawn(ask.clone()).is_err() {
                ask();
            }
        }
        said
    }

    /// Fails if a node of a cluster leads groups, and answers only the others. A node that is down is no reason to send clients elsewhere.
    fn reaches_leaders(self: &Arc<Self>, members: &[Member]) -> Verdict {
        if self.target.group != DIRECTORY {
            return Ok(());
        }
        let (began, mut addresses) = (Instant::now(), self.target.nodes.clone());
        addresses.extend(members.iter().take(u8::MAX.into()).map(|it| it.address.clone()));
        addresses.sort_unstable();
        addresses.dedup();
        // A census of many groups is costly, and needless if all nodes answer.
        let said = self.ask_each(&addresses, |it, at| {
            status_in(it.send(at, request(DIRECTORY, Ask::Status), READ)?)
        });
        let mut silent = Vec::from_iter(members.iter().map(|it| it.node));
        while !silent.is_empty()
            && let Ok(status) = said.recv_timeout(PROMPT)
        {
            silent.retain(|node| !status.as_ref().is_ok_and(|it| it.node == *node));
        }
        while !silent.is_empty()
            && let Some((group, node)) = self.led_elsewhere(&addresses)
        {
            // The others need a moment to notice that a node has failed.
            if began.elapsed() >= READ {
                return Err(format!(
                    "the leader of group {group} is out of reach: node {node} answers only other nodes; check the network and the firewall on the way to it"
                ));
            }
            thread::sleep(PROMPT);
        }
        Ok(())
    }

    /// A group whose leader is not among the nodes that answer, and a node that may lead it.
    fn led_elsewhere(self: &Arc<Self>, addresses: &[String]) -> Option<(u64, u64)> {
        let said = self.ask_each(addresses, |it, at| it.ask(at, CENSUS, READ));
        let mut all = Vec::<Census>::new();
        for answer in said.iter().flatten() {
            // A node of an older version does not say what it leads.
            let census = Census::read(&named_in(answer)?)?;
            all.retain(|it| it.by != census.by);
            let most = majority::size(census.nodes.len());
            all.push(census);
            if all.len() >= most {
                Census::led_elsewhere(&all)?;
            }
        }
        Census::led_elsewhere(&all)
    }

    /// A quiet group confirms reads although the disks of a quorum hang. So this fails if a voter says that it is not ready, and the
    /// ready ones are no quorum. Silence alone proves nothing: the leader may reach voters that this node does not.
    fn can_store(self: &Arc<Self>, mut voters: Vec<Member>) -> Verdict {
        let (false, Ok(own)) = (voters.is_empty(), self.status()) else { return Ok(()) };
        voters.retain(|it| it.role == "leader" || it.role == "voter");
        voters.truncate(quorate::id::Members::MOST);
        let all = voters.len();
        let has_liars = self.ask(self.node(), EPOCH, PATIENCE).ok().and_then(named_in).is_some();
        let needed = if has_liars { correct(all) } else { majority::size(all) };
        // The caller has found this node ready.
        voters.retain(|it| it.node != own.node);
        let (mut ready, mut complaint) = (all - voters.len(), None);
        let said = self.ask_each(&voters, |it, voter| (voter.node, it.settled_at(&voter.address)));
        while ready < needed {
            match said.recv() {
                Ok((_, Ok(()))) => ready += 1,
                Ok((node, Err(why))) if why != SILENT => complaint = Some((node, why)),
                Ok(_) => {}
                Err(_) => break,
            }
        }
        let Some((node, why)) = complaint.filter(|_| ready < needed) else { return Ok(()) };
        Err(format!(
            "a write needs {needed} of {all} voters, and only {ready} can store; node {node} says: {why}"
        ))
    }
}

/// The status of a council's member.
pub fn member_status(monitor: &Monitor) -> Result<MemberStatus, Failure> {
    let ((take, taken), within) = (mpsc::sync_channel(1), 2 * PATIENCE);
    monitor.ask(move |status| drop(take.try_send(status)));
    let silent = |_| Failure::NoAnswer {
        within,
        nodes: vec![("this node".to_owned(), "did not answer".to_owned())],
    };
    taken.recv_timeout(within).map_err(silent)
}

/// Whether such a member can take part in a decision: it can store, reaches a quorum, knows the primary and has executed nearly everything.
pub fn member_ready(monitor: &Monitor) -> Verdict {
    settled(|| {
        let Ok(status) = member_status(monitor) else {
            return Readiness::NotReady(SILENT.to_owned());
        };
        let found = status.readiness().clone();
        let why = match status.summary() {
            it if it.is_joining => {
                "the log of the member is empty, and it waits for the others".to_owned()
            }
            it if it.primary.is_none() => "the member waits for the next view".to_owned(),
            it if it.lag > LAG => {
                format!("the member has {} committed positions left to execute", it.lag)
            }
            _ => return found,
        };
        found.and(Readiness::NotReady(why))
    })
}

/// Asks a node again and again while it checks whether it is ready.
fn settled(ask: impl Fn() -> Readiness) -> Verdict {
    let (began, [mut pause, longest]) = (Instant::now(), PAUSES);
    loop {
        match ask() {
            Readiness::Checking(_) if began.elapsed() < CHECK => thread::sleep(pause),
            Readiness::Checking(why) | Readiness::NotReady(why) => return Err(why),
            Readiness::Ready => return Ok(()),
        }
        pause = longest.min(pause * 2);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::group::raft_member::status_without_replica;
    use std::cell::Cell;

    thread_local! {
        /// The term of the node, and how many more of its answers name no leader.
        static NODE: Cell<(u64, u32)> = Cell::default();
    }

    fn is_ready(term: Term, leaderless_answers: u32) -> bool {
        NODE.set((term.number(), leaderless_answers));
        let (nodes, identity, known, monitor) = Default::default();
        let target = Target { nodes, group: GroupId::new(1), identity, known, monitor };
        let probe = Probe::new(target, |_, _, group, _, _, _| {
            let (term, left) = NODE.get();
            NODE.set((term, left.saturating_sub(1)));
            let (role, leader) = ("follower".to_owned(), (left == 0).then_some(2));
            Ok(ReplyBody::Status(Status { role, term, leader, ..status_without_replica(1, group) }))
        });
        probe.own_readiness() == Readiness::Ready
    }

    #[test]
    fn a_node_stays_ready_between_two_epochs() {
        assert!(is_ready(Term::of_epoch(7), 2));
        assert!(!is_ready(Term::of_epoch(7), u32::MAX), "it is cut off");
        assert!(!is_ready(Term::new(7), 2), "a Raft group has lost its leader");
    }
}
