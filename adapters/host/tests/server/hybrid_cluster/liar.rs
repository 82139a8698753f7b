//! A node that lies without a script. It drops its packets, changes any field of them, and repeats them in other groups. It signs what it
//! has changed, and it tells clients that they hold a lease.

use super::rig::{Command, Response};
use crate::harness::computer::keys;
use quorate::Position;
use quorate::group::Decree;
use quorate::id::{GroupId, Members};
use quorate::lease::{self, custody};
use quorate::rng::Rng;
use quorate::time::Span;
use quorate_host::config::hybrid::Config;
use quorate_host::group::council::{self, Answered, Asked};
use quorate_host::group::hybrid::{Decided, Packet};
use quorate_host::group::hybrid_cluster::directory::{self, DIRECTORY};
use quorate_host::group::hybrid_cluster::wire::FromNode;
use quorate_host::server::Liar;
use quorate_host::service::either::Extended;
use quorate_host::signing::{Reply, Signer};
use quorate_host::wire::frame::{self, Kind};
use quorate_host::wire::protocol::MemberMessage;
use quorate_sim::mutation::mutated_by_seed;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

/// Longer packets are only dropped and repeated.
const CHANGED_UP_TO: usize = 1_000;
const REMEMBERED: usize = 32;

/// The number of a council, and a signer for it.
type InCouncil = (GroupId, Arc<Signer>);

/// The signer of each node in each group.
#[derive(Clone, Default)]
pub(super) struct Signers(Arc<Mutex<BTreeMap<(u8, GroupId), InCouncil>>>);

pub(super) fn signer(id: u8, Config { council, .. }: &Config) -> Signer {
    let roll = council.roll().unwrap();
    Signer::new(keys(id), &roll, council.scope(&roll), council.me).unwrap()
}

impl Signers {
    fn of(&self, id: u8, config: &Config) -> Arc<Signer> {
        let (mut all, key) = (self.0.lock().unwrap(), (id, GroupId::new(config.node.group.id)));
        if all.get(&key).is_none_or(|it| it.0 != config.council.group) {
            all.insert(key, (config.council.group, Arc::new(signer(id, config))));
        }
        Arc::clone(&all[&key].1)
    }

    /// Node `id` lies about one of so many packets.
    pub(super) fn liar(&self, id: u8, one_in: u64, seed: u64) -> Liar {
        let (signers, mut rng, mut earlier) = (self.clone(), Rng::new(seed), Vec::<Vec<u8>>::new());
        Box::new(move |config, to, bytes| {
            let (signer, group) = (signers.of(id, config), GroupId::new(config.node.group.id));
            if earlier.len() < REMEMBERED {
                earlier.push(bytes.to_vec());
            } else if rng.below(4) == 0 {
                earlier[rng.below(REMEMBERED as u64) as usize] = bytes.to_vec();
            }
            if rng.below(one_in) > 0 {
                return vec![(to, bytes.to_vec())];
            }
            let other = &earlier[rng.below(earlier.len() as u64) as usize];
            let lie = match rng.below(8) {
                0 => None,
                1 | 2 => Some(other.clone()),
                _ if bytes.len() > CHANGED_UP_TO => None,
                _ if group == DIRECTORY => {
                    changed::<directory::Command>((group, &signer), bytes, rng.draw())
                }
                _ => changed::<Command>((group, &signer), bytes, rng.draw()),
            };
            let [deceived, spared] =
                [(); 2].map(|()| Members::from_bits(rng.draw() as u32).shared(to));
            lie.map(|it| (deceived, it))
                .into_iter()
                .chain([(to.minus(deceived).and(spared), bytes.to_vec())])
                .collect()
        })
    }

    /// What node `id` tells a client in the place of the truth. All liars tell the same.
    pub(super) fn forge(&self, id: u8, group: GroupId, truth: FromNode) -> FromNode {
        match truth {
            FromNode::Reply(it) => {
                FromNode::Reply(self.granted(id, group, &it).map_or(it, Box::new))
            }
            FromNode::Standing(mut it) => {
                (it.generation, it.is_ready, it.version) =
                    (Some(it.generation.map_or(1, |it| it + 1)), true, it.version + 1);
                FromNode::Standing(it)
            }
            FromNode::Answer(..) => truth,
        }
    }

    fn granted(&self, id: u8, group: GroupId, reply: &Reply) -> Option<Reply> {
        let (answer, name) =
            postcard::take_from_bytes::<Answered<Decided<Response>, ()>>(&reply.result).ok()?;
        let Answered::Done(Decided::Done(Extended::First(custody::Response::Lease(
            lease::Response::Held { token, expires_at, .. },
        )))) = answer
        else {
            return None;
        };
        let granted = lease::Response::Granted { token, duration: Span::secs(60), expires_at };
        let answer = Answered::<Decided<Response>, ()>::Done(Decided::Done(Extended::First(
            custody::Response::Lease(granted),
        )));
        let result = [&postcard::to_stdvec(&answer).unwrap(), name.get(..32)?].concat();
        let at = Position { entry: reply.entry, stamp: reply.stamp };
        self.0.lock().unwrap().get(&(id, group))?.1.reply(
            reply.client,
            reply.sequence,
            at,
            &result,
            false,
        )
    }
}

fn changed<C: Serialize + DeserializeOwned>(
    (group, signer): (GroupId, &Signer),
    bytes: &[u8],
    seed: u64,
) -> Option<Vec<u8>> {
    fn mutated<T: Serialize + DeserializeOwned>(it: &T, seed: u64) -> Option<T> {
        mutated_by_seed(it, it, seed)
    }
    let lie = match Packet::<C>::from_bytes(bytes)? {
        Packet::Council(council::Packet::Message(it, payload)) => Packet::Council(
            council::Packet::Message(*signer.message(mutated(&it.what, seed)?), payload),
        ),
        Packet::Council(council::Packet::ViewChange(it)) => {
            let signed = signer.view_change(mutated(&it.change.what, seed)?, it.proofs.clone());
            Packet::Council(council::Packet::ViewChange(Box::new((*signed).clone())))
        }
        Packet::Council(council::Packet::Request(it)) => {
            let asked =
                mutated(&postcard::from_bytes::<Asked<Decree<C>, ()>>(&it.command).ok()?, seed)?;
            Packet::Council(council::Packet::Request(Box::new(signer.request(
                it.client,
                it.sequence,
                &asked.to_bytes()?,
            )?)))
        }
        Packet::Log(it) => Packet::Log(
            frame::encode(
                Kind::Member,
                group,
                &mutated(&MemberMessage::<C>::of_frame(&it, group).ok()?, seed)?,
            )
            .ok()?,
        ),
        other => mutated(&other, seed)?,
    };
    Some(lie.to_bytes())
}
