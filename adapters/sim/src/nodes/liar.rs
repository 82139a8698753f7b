//! A member that lies without a script. It runs a correct server, whose packets it changes or delays. It also overhears the packets of
//! all members, and sends them with any field changed.

use super::platform::{keys_of, locked};
use crate::byzantine::habits::{Habits, Treatment, receivers};
use crate::byzantine::hosted::signatures::Signatures;
use crate::byzantine::hosted::unscripted::{self, Forged, forge};
use crate::choices::Choices;
use crate::mutation::mutated;
use crate::overheard::Overheard;
use crate::swarm::hash::fold;
use quorate::group::client_of;
use quorate::id::{GroupId, Members, Slot};
use quorate_host::config::council::Config;
use quorate_host::group::council;
use quorate_host::group::hybrid::{self, Packet};
use quorate_host::signing::{Signer, Verifier};
use quorate_host::wire::frame::{self, Kind};
use quorate_host::wire::protocol::MemberMessage;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::any::Any;
use std::collections::VecDeque;
use std::mem::discriminant;
use std::sync::{Arc, Mutex};

/// The most packets that the liar holds back.
const LATE: usize = 16;
/// The liar invents packets beside one in so many of its own.
const INVENTS: u64 = 16;

/// The commands in the packets of a run.
pub(super) trait Command:
    Clone + Serialize + DeserializeOwned + Send + Sync + 'static
{
}

impl<C: Clone + Serialize + DeserializeOwned + Send + Sync + 'static> Command for C {}

/// A [`Mind`] with any commands.
trait Lying: Any + Send + Sync {
    fn end(&self) -> u64;
}

impl<C: Command> Lying for Mutex<Mind<C>> {
    fn end(&self) -> u64 {
        let mut mind = locked(self);
        mind.has_ended = true;
        mind.lies
    }
}

/// The liar of a run. It outlives the processes of its node.
pub(super) struct Liar(Arc<dyn Lying>);

/// The packets of a council are among those of a hybrid group.
struct Mind<C> {
    me: Slot,
    others: Members,
    group: GroupId,
    signer: Signer,
    verifier: Verifier,
    rng: Choices,
    habits: Habits,
    overheard: Overheard<Arc<Packet<C>>>,
    signatures: Signatures,
    late: VecDeque<(Members, Packet<C>)>,
    lies: u64,
    has_ended: bool,
}

impl Liar {
    /// The liar with this configuration.
    pub(super) fn new<C: Command>(config: &Config, seed: u64) -> Self {
        let (roll, machine) = (config.roll().expect("the keys are sound"), config.machine(0));
        let (me, scope, mut rng) = (config.me, config.scope(&roll), Choices::new(seed));
        let keys = keys_of(u64::from(me.number()) + 1);
        Self(Arc::new(Mutex::new(Mind::<C> {
            me,
            others: machine.members.without(me),
            group: config.group,
            signer: Signer::new(keys, &roll, scope, me).expect("the key is its own"),
            verifier: Verifier::new(roll, scope, &machine),
            habits: Habits::draw(&mut rng),
            rng,
            overheard: Overheard::default(),
            signatures: Signatures::default(),
            late: VecDeque::new(),
            lies: 0,
            has_ended: false,
        })))
    }

    /// Ends the lies. Returns how many there were.
    pub(super) fn end(&self) -> u64 {
        self.0.end()
    }

    /// What stands between the hybrid node in this slot and its connections.
    pub(super) fn in_hybrid<C: Command>(&self, from: Slot) -> hybrid::PacketRewriter<C> {
        let mind: Arc<dyn Any + Send + Sync> = self.0.clone();
        let mind: Arc<Mutex<Mind<C>>> = mind.downcast().expect("a run has one type of commands");
        Box::new(move |to, packet| locked(&mind).pass(from, to, packet))
    }

    /// The same for a member of a council.
    pub(super) fn in_council<C: Command>(&self, from: Slot) -> council::PacketRewriter {
        let mut pass = self.in_hybrid::<C>(from);
        Box::new(move |to, packet| {
            let all = pass(to, Packet::Council(Arc::unwrap_or_clone(packet))).into_iter();
            let of_council = |(to, packet)| match packet {
                Packet::Council(packet) => Some((to, Arc::new(packet))),
                _ => None,
            };
            all.filter_map(of_council).collect()
        })
    }
}

impl<C: Command> Mind<C> {
    /// What is sent in the place of a member's packet.
    fn pass(&mut self, from: Slot, to: Members, packet: Packet<C>) -> Vec<(Members, Packet<C>)> {
        if self.has_ended {
            return vec![(to, packet)];
        }
        if let Packet::Council(packet) = &packet {
            self.signatures.collect(packet);
        }
        self.overheard.add(self.kind_of(&packet), &Arc::new(packet.clone()), &mut self.rng);
        if from != self.me {
            return vec![(to, packet)];
        }
        let (mut sent, mut some) = (Vec::new(), receivers(to, &mut self.rng));
        match self.habits.treat(&mut self.rng) {
            Treatment::True => some = Members::from_bits(0),
            Treatment::Changed => sent.extend(self.falsified(&packet).map(|it| (some, it))),
            Treatment::Late(_) => self.late.push_back((some, packet.clone())),
        }
        while self.late.len() > self.rng.below(LATE as u64) as usize {
            sent.extend(self.late.pop_front());
        }
        let invents = self.rng.below(INVENTS) == 0;
        for _ in 0..u64::from(invents) * self.habits.inventions(&mut self.rng) {
            let Some(known) = self.overheard.any(None, &mut self.rng) else { break };
            let is_replay = self.rng.below(8) == 0;
            let lie = if is_replay { Some((*known).clone()) } else { self.falsified(&known) };
            sent.extend(lie.map(|it| (receivers(self.others, &mut self.rng), it)));
        }
        self.lies += sent.len() as u64;
        sent.push((to.minus(some), packet));
        sent
    }

    fn message_in(&self, packet: &Packet<C>) -> Option<MemberMessage<C>> {
        let Packet::Log(frame) = packet else { return None };
        MemberMessage::of_frame(frame, self.group).ok()
    }

    fn kind_of(&self, packet: &Packet<C>) -> u64 {
        if let Packet::Council(packet) = packet {
            return unscripted::kind_of(packet);
        }
        let message = self.message_in(packet);
        let inner = message.map(|it| (discriminant(&it.header.message), it.entries.is_empty()));
        fold(2, &(discriminant(packet), inner))
    }

    fn falsified(&mut self, packet: &Packet<C>) -> Option<Packet<C>> {
        let other = self.overheard.any(Some(self.kind_of(packet)), &mut self.rng)?;
        Some(match (packet, &*other) {
            (Packet::Council(it), Packet::Council(other)) => {
                let liar = (self.me, &self.signer, &self.verifier);
                Packet::Council(
                    match forge((it, Some(other)), liar, &self.signatures, &mut self.rng)? {
                        Forged::Packet(it) => *it,
                        // A hybrid group takes the decrees of its members as requests. A council does not know this client.
                        Forged::Request(sequence, bytes) => {
                            let request =
                                self.signer.request(client_of(self.me), sequence, &bytes)?;
                            council::Packet::Request(Box::new(request))
                        }
                    },
                )
            }
            (Packet::Log(_), _) => {
                let (mut it, other) = (self.message_in(packet)?, self.message_in(&other)?);
                match self.rng.below(4) {
                    0 => it.entries = other.entries,
                    _ => it.header = mutated(&it.header, &other.header, &mut self.rng)?,
                }
                Packet::Log(frame::encode(Kind::Member, self.group, &it).ok()?)
            }
            (Packet::Segment(it, entries), Packet::Segment(other, theirs)) => {
                match self.rng.below(2) {
                    0 => Packet::Segment(*it, theirs.clone()),
                    _ => Packet::Segment(mutated(it, other, &mut self.rng)?, entries.clone()),
                }
            }
            (it, other) => mutated(it, other, &mut self.rng)?,
        })
    }
}
