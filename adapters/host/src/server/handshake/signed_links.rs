//! The links of a council's member: it signs the nonce of each other member, and sends its packets.
//!
//! A member refuses a hello by closing the connection. A wrong address or key in one file would go unnoticed, because the group works
//! without this connection. So the log names a member that closes several connections at once.

use crate::config::council::Config;
use crate::server::Io;
use crate::server::dialer::{Attempt, Failure, Greeting, LinkId, Miss, Target, Verdict};
use crate::server::io::{Bytes, Lane};
use crate::signing::{Hello, Signer};
use crate::sorted::SortedMap;
use crate::tls::rustls::pki_types::ServerName;
use crate::tls::{Identity, any_member, is_of_tls};
use crate::wire::frame::{self, Kind};
use quorate::id::{GroupId, Members, Slot};
use quorate::time::{Instant, Span};
use serde::Serialize;
use std::sync::Arc;

/// How long a member has for its nonce.
const PATIENCE: Span = Span::secs(2);
/// The pause between two attempts to connect to a member.
const PAUSE: Span = Span::millis(100);
/// A connection that lasts this long was accepted by the member.
const ACCEPTED: Span = Span::secs(2);
/// How many connections in a row a member closes at once before that is reported.
const REFUSALS: u32 = 3;
/// How long a member cannot be reached before that is reported.
const UNREACHABLE: Span = Span::secs(10);

/// What the log must say about the link to one member.
#[derive(Default)]
struct Health {
    address: String,
    /// When the present connection was opened. `None` if there is none, or the member has accepted it.
    opened_at: Option<Instant>,
    /// How many connections in a row the member has closed at once.
    refusals: u32,
    /// Since when the member cannot be reached.
    failing_since: Option<Instant>,
    is_reported: bool,
    /// When the log said that there is no connection, until it says that there is one again.
    reported_at: Option<Instant>,
}

/// Signs the nonce of a member.
type Greet = Box<dyn Fn(Slot, u64) -> Option<Hello> + Send>;

/// The links to the other members.
pub(in crate::server) struct SignedLinks {
    group: GroupId,
    pub(in crate::server) hello: Greet,
    members: SortedMap<Slot, Health>,
    /// The lines for the log, until the node takes them.
    pub(in crate::server) lines: Vec<String>,
}

impl SignedLinks {
    pub(in crate::server) fn open(
        io: &mut Io,
        config: &Config,
        identity: Option<&Identity>,
        signer: Arc<Signer>,
    ) -> Self {
        let mut it =
            Self::new(config.group, Box::new(move |to, nonce| Some(signer.hello(to, nonce))));
        it.connect(io, config, &any_member(identity, config.group));
        it
    }

    /// No links yet. Their frames will name this group.
    pub(in crate::server) fn new(group: GroupId, hello: Greet) -> Self {
        Self { group, hello, members: SortedMap::new(), lines: Vec::new() }
    }

    /// Keeps a link to each other member of this council, and to no others. Their certificates have this name.
    pub(in crate::server) fn connect(
        &mut self,
        io: &mut Io,
        config: &Config,
        name: &ServerName<'static>,
    ) {
        self.members.retain(|to, it| {
            let stays = config.address(*to) == Some(&it.address);
            if !stays {
                io.close_link(LinkId::Member(*to));
            }
            stays
        });
        for member in config.members.iter().filter(|it| Slot::new(it.slot) != config.me) {
            let (to, address, name) =
                (Slot::new(member.slot), member.address.clone(), name.clone());
            if !self.members.contains_key(&to) {
                self.members.insert(to, Health { address: address.clone(), ..Health::default() });
                io.open_link(
                    LinkId::Member(to),
                    Target { address, name, group: self.group, patience: PATIENCE, pause: PAUSE },
                );
            }
        }
    }

    /// Sends a packet to each of these members.
    pub(in crate::server) fn send(
        &self,
        io: &mut Io,
        to: Members,
        packet: &impl Serialize,
        is_bulk: bool,
    ) {
        let links = || to.iter().map(LinkId::Member);
        // Then the packet is not encoded. So a member that asks for data without end and reads nothing costs little.
        if is_bulk && links().all(|it| io.links.is_full(it)) {
            return;
        }
        // A packet that is too large for a frame is not sent: no member could read it.
        let Ok(frame) = frame::encode(Kind::Member, self.group, packet).map(Arc::<[u8]>::from)
        else {
            return;
        };
        let lane = if is_bulk { Lane::Bulk } else { Lane::Message };
        links().for_each(|it| io.send(it, Bytes::Shared(Arc::clone(&frame)), lane));
    }

    pub(in crate::server) fn greet(
        &mut self,
        io: &mut Io,
        attempt: Attempt,
        greeting: Greeting<'_>,
    ) -> Verdict {
        let LinkId::Member(to) = attempt.link else { return Verdict::End };
        let nonce = match greeting {
            Greeting::Opened(_) => return Verdict::Await(Kind::Hello),
            Greeting::Frame(body) => frame::decode(body),
            Greeting::Broke(error) => Err(error),
        };
        match nonce {
            Ok(nonce) => (self.hello)(to, nonce)
                .iter()
                .for_each(|it| io.answer(attempt.connection, self.group, it)),
            Err(error) => return Verdict::Next(Failure::Broke(error)),
        }
        if let Some(it) = self.members.get_mut(&to) {
            it.opened_at = Some(io.now.mono);
            it.is_reported &= it.failing_since.take().is_none();
        }
        Verdict::Accept
    }

    pub(in crate::server) fn miss(&mut self, now: Instant, link: LinkId, why: Miss) {
        self.follow(now);
        let LinkId::Member(to) = link else { return };
        let Some(it) = self.members.get_mut(&to) else { return };
        let (is_due, what) = match why {
            Miss::Lost(_) if it.opened_at.take().is_none() => return,
            Miss::Lost(_) => {
                it.refusals = it.refusals.saturating_add(1);
                let what = "refuses the connections of this member; compare the addresses and keys in the files of both";
                (it.refusals >= REFUSALS, what.to_owned())
            }
            Miss::Failed(failure) => {
                // A member that starts is soon reached. One that disagrees about TLS is not.
                let is_mismatch =
                    matches!(&failure, Failure::Broke(frame::Error::Io(error)) if is_of_tls(error));
                let is_long = now.since(*it.failing_since.get_or_insert(now)) >= UNREACHABLE;
                (is_mismatch || is_long, format!("cannot be reached: {failure}"))
            }
        };
        if is_due && !std::mem::replace(&mut it.is_reported, true) {
            it.reported_at = Some(now);
            self.lines.push(format!("member {to} at {} {what}", it.address));
        }
    }

    /// Notes which connections have lasted.
    pub(in crate::server) fn follow(&mut self, now: Instant) {
        for (to, it) in &mut self.members {
            if it.opened_at.take_if(|at| now.since(*at) >= ACCEPTED).is_some() {
                (it.refusals, it.is_reported) = (0, false);
                self.lines.extend(it.reported_at.take().map(|at| {
                    let (address, seconds) = (&it.address, now.since(at).as_millis() / 1_000);
                    format!("member {to} at {address} is connected again; the log said {seconds} s ago that it is not")
                }));
            }
        }
    }
}
