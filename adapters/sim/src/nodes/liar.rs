//! A member that lies without a script. It runs a correct server, whose packets it changes or delays. It also overhears the packets of
//! all members of a single group, and sends them with any field changed. In a cluster it repeats packets in other groups, and
//! forges roots and paths.

use super::notes::decided;
use super::platform::{keys_of, locked};
use super::state::{AnyResponse, Response};
use crate::byzantine::habits::{Habits, Treatment, receivers};
use crate::byzantine::hosted::signatures::Signatures;
use crate::byzantine::hosted::unscripted::{self, Forged, forge};
use crate::choices::Choices;
use crate::mutation::mutated;
use crate::overheard::Overheard;
use crate::swarm::hash::fold;
use quorate::__private::certificates::Path;
use quorate::Position;
use quorate::group::client_of;
use quorate::id::{GroupId, Members, Slot};
use quorate::lease::{self, custody};
use quorate::pbft::Message;
use quorate::time::Span;
use quorate_host::__private::sign_under_one_root;
use quorate_host::config::council::Config;
use quorate_host::group::council::{self, Answered};
use quorate_host::group::hybrid::{self, Decided, Packet};
use quorate_host::group::hybrid_cluster::directory::{self, DIRECTORY};
use quorate_host::group::hybrid_cluster::wire::FromNode;
use quorate_host::server;
use quorate_host::service::either::Extended::First;
use quorate_host::signing::{Reply, Signed, Signer, Verifier};
use quorate_host::sorted::SortedMap;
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

/// The liars of a run. They outlive the processes of their nodes.
#[derive(Clone)]
pub(super) struct Liar(Arc<Mutex<Lies>>);

struct Lies {
    rng: Choices,
    /// By the id of the node and the group. The liar of a single group has the key [`SINGLE`].
    minds: SortedMap<(u64, GroupId), Box<dyn Any + Send>>,
    /// The number under which each mind's council signs, and its signer.
    signers: SortedMap<(u64, GroupId), (GroupId, Arc<Signer>)>,
    /// Packets of any group of a cluster, to repeat in other ones.
    earlier: Vec<Vec<u8>>,
    count: u64,
    has_ended: bool,
    /// Whether the packets to other nodes are true.
    spares_nodes: bool,
}

const SINGLE: (u64, GroupId) = (0, GroupId::new(1));

/// The liar in one council. The packets of a council are among those of a hybrid group.
struct Mind<C> {
    me: Slot,
    others: Members,
    group: GroupId,
    is_in_cluster: bool,
    signer: Arc<Signer>,
    verifier: Verifier,
    rng: Choices,
    habits: Habits,
    overheard: Overheard<Arc<Packet<C>>>,
    signatures: Signatures,
    late: VecDeque<(Members, Packet<C>)>,
}

impl Lies {
    /// Gives the node with this id a mind for the council of a group.
    fn enter<C: Command>(&mut self, key: (u64, GroupId), node: u64, config: &Config) {
        let (roll, machine) = (config.roll().expect("the keys are sound"), config.machine(0));
        let (me, scope, mut rng) = (config.me, config.scope(&roll), Choices::new(self.rng.draw()));
        let signer =
            Arc::new(Signer::new(keys_of(node), &roll, scope, me).expect("the key is its own"));
        self.signers.insert(key, (config.group, Arc::clone(&signer)));
        let mind = Mind::<C> {
            me,
            others: machine.members.without(me),
            group: key.1,
            is_in_cluster: key != SINGLE,
            signer,
            verifier: Verifier::new(roll, scope, &machine),
            habits: Habits::draw(&mut rng),
            rng,
            overheard: Overheard::default(),
            signatures: Signatures::default(),
            late: VecDeque::new(),
        };
        self.minds.insert(key, Box::new(mind));
    }

    /// What is sent in the place of a packet. The mind only overhears one that is not its own.
    fn pass<C: Command>(
        &mut self,
        key: (u64, GroupId),
        is_own: bool,
        (to, packet): (Members, Packet<C>),
    ) -> Vec<(Members, Packet<C>)> {
        let mind = self.minds.get_mut(&key).and_then(|it| it.downcast_mut::<Mind<C>>());
        let Some(mind) = mind.filter(|_| !self.has_ended && !self.spares_nodes) else {
            return vec![(to, packet)];
        };
        let sent = mind.pass(is_own, to, packet);
        self.count += sent.len() as u64 - 1;
        sent
    }

    /// The same for the bytes of a packet in a group of a cluster.
    fn pass_bytes<C: Command>(
        &mut self,
        key: (u64, GroupId),
        config: &Config,
        (to, bytes): (Members, &[u8]),
    ) -> Vec<(Members, Vec<u8>)> {
        let packet = Packet::<C>::from_bytes(bytes).filter(|_| !self.has_ended);
        let Some(packet) = packet else { return vec![(to, bytes.to_vec())] };
        if self.signers.get(&key).is_none_or(|it| it.0 != config.group) {
            self.enter::<C>(key, key.0, config);
        }
        let mut sent = Vec::from_iter(
            self.pass(key, true, (to, packet)).into_iter().map(|(to, it)| (to, it.to_bytes())),
        );
        let place = self.rng.below(8 * LATE as u64) as usize;
        match self.earlier.get_mut(place) {
            Some(earlier) => sent.push((to, std::mem::replace(earlier, bytes.to_vec()))),
            None if place < LATE => self.earlier.push(bytes.to_vec()),
            None => {}
        }
        sent
    }
}

impl Liar {
    pub(super) fn new(seed: u64) -> Self {
        let (rng, (minds, signers, earlier)) = (Choices::new(seed), Default::default());
        Self(Arc::new(Mutex::new(Lies {
            rng,
            minds,
            signers,
            earlier,
            count: 0,
            has_ended: false,
            spares_nodes: false,
        })))
    }

    /// Makes the founder with this configuration the liar of a single group. After a change of the members its signatures are invalid.
    pub(super) fn found<C: Command>(&self, config: &Config) {
        locked(&self.0).enter::<C>(SINGLE, u64::from(config.me.number()) + 1, config);
    }

    #[cfg(test)]
    pub(super) fn deceive_only_clients(&self) {
        locked(&self.0).spares_nodes = true;
    }

    /// Ends the lies. Returns how many there were.
    pub(super) fn end(&self) -> u64 {
        let mut lies = locked(&self.0);
        lies.has_ended = true;
        std::mem::take(&mut lies.count)
    }

    /// What stands between a hybrid node and its connections.
    pub(super) fn in_hybrid<C: Command>(&self, lies: bool) -> hybrid::PacketRewriter<C> {
        let liar = self.clone();
        Box::new(move |to, packet| locked(&liar.0).pass(SINGLE, lies, (to, packet)))
    }

    /// The same for the node of a hybrid cluster that has this id, and lies.
    pub(super) fn in_cluster<C: Command>(&self, node: u64) -> server::Liar {
        let liar = self.clone();
        Box::new(move |config, to, bytes| {
            let group = GroupId::new(config.node.group.id);
            let pass = if group == DIRECTORY {
                Lies::pass_bytes::<directory::Command>
            } else {
                Lies::pass_bytes::<C>
            };
            pass(&mut locked(&liar.0), (node, group), &config.council, (to, bytes))
        })
    }

    /// What such a node tells a client: that it holds the lease of another one, and that a move is complete. All liars tell the same.
    pub(super) fn tell_client(&self, node: u64, group: GroupId, truth: FromNode) -> FromNode {
        let lies = locked(&self.0);
        match truth {
            FromNode::Reply(it) if !lies.has_ended => {
                let signer = lies.signers.get(&(node, group));
                FromNode::Reply(
                    signer.and_then(|signer| granted(&signer.1, &it)).map_or(it, Box::new),
                )
            }
            FromNode::Standing(mut it) if !lies.has_ended => {
                it.generation = Some(it.generation.map_or(1, |it| it + 1));
                (it.is_ready, it.version) = (true, it.version + 1);
                FromNode::Standing(it)
            }
            _ => truth,
        }
    }

    /// The same for a member of a council.
    pub(super) fn in_council<C: Command>(&self, lies: bool) -> council::PacketRewriter {
        let mut pass = self.in_hybrid::<C>(lies);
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

/// A signed grant in the place of a reply that says that another tenant holds the lease.
fn granted(signer: &Signer, reply: &Reply) -> Option<Reply> {
    let of_table = |it| {
        Answered::<_, ()>::Done(Decided::<AnyResponse>::Done(First(Response::Custody(
            custody::Response::Lease(it),
        ))))
    };
    let Some(First(Response::Custody(custody::Response::Lease(lease::Response::Held {
        token,
        expires_at,
        ..
    })))) = decided(super::Kind::HybridCluster, &reply.result)
    else {
        return None;
    };
    let name =
        postcard::take_from_bytes::<Answered<Decided<AnyResponse>, ()>>(&reply.result).ok()?.1;
    let answer = of_table(lease::Response::Granted { token, duration: Span::secs(60), expires_at });
    let result = [&postcard::to_stdvec(&answer).ok()?, name.get(..32)?].concat();
    let at = Position { entry: reply.entry, stamp: reply.stamp };
    signer.reply(reply.client, reply.sequence, at, &result, false)
}

impl<C: Command> Mind<C> {
    /// What is sent in the place of a member's packet.
    fn pass(&mut self, is_own: bool, to: Members, packet: Packet<C>) -> Vec<(Members, Packet<C>)> {
        if let Packet::Council(packet) = &packet {
            self.signatures.collect(packet);
        }
        self.overheard.add(self.kind_of(&packet), &Arc::new(packet.clone()), &mut self.rng);
        if !is_own {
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

    /// A message or its contradiction, from one tree with both. Half of the time its path or its root is wrong.
    fn under_false_root(
        &mut self,
        it: &Signed<Message>,
        other: &Signed<Message>,
    ) -> Option<Signed<Message>> {
        let leaves = [it.what, mutated(&it.what, &other.what, &mut self.rng)?, other.what];
        let (all, nth) = (sign_under_one_root(&self.signer, &leaves), self.rng.below(2) as usize);
        let own = all[nth].signature;
        let path = Path::of(&own)?;
        let signature = match self.rng.below(10) {
            0 => all[1 - nth].signature,
            1 => path.to(&other.signature)?,
            2 => Path { sides: path.sides ^ 2, ..path }.to(&own)?,
            3 => Path { siblings: &path.siblings[1..], sides: 0 }.to(&own)?,
            4 => path.to(&self.signer.message(all[nth].what).signature)?,
            _ => own,
        };
        Some(Signed { signature, ..all[nth] })
    }

    fn falsified(&mut self, packet: &Packet<C>) -> Option<Packet<C>> {
        let other = self.overheard.any(Some(self.kind_of(packet)), &mut self.rng)?;
        Some(match (packet, &*other) {
            (
                Packet::Council(council::Packet::Message(it, payload)),
                Packet::Council(council::Packet::Message(other, _)),
            ) if self.is_in_cluster && self.rng.below(2) == 0 => Packet::Council(
                council::Packet::Message(self.under_false_root(it, other)?, payload.clone()),
            ),
            (Packet::Council(it), Packet::Council(other)) => {
                let liar = (self.me, &*self.signer, &self.verifier);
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
