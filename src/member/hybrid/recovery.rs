//! Makes a hybrid member from its records, and the records from the member.

use super::constitution::Constitution;
use super::council::{Surroundings, record_state};
use super::critical::Callers;
use super::generations::{End, Generations};
use super::keyring::{Keyring, payload_digest};
use super::messages::Errands;
use super::{CouncilOf, Hybrid, Phase};
use crate::certificates::Bounds;
use crate::codec::{Codec, Malformed, decode_all};
use crate::council::member::{SHORT_WINDOW, Sizes};
use crate::council::{self, Council};
use crate::group::wiring::{Governing, Wiring};
use crate::group::{self, Group};
use crate::id::{Index, Members, Slot};
use crate::limits::{MESSAGE, MOST, PAYLOAD};
use crate::member::config::slot_among;
use crate::member::encoded::Encoded;
use crate::member::keys::HashOf;
use crate::member::mode::{Context, Own};
use crate::member::records::{Kind, Records};
use crate::member::requests::{DECREE, identity};
use crate::member::{Config, ConfigError, Keys, RecoverError, State, log};
use crate::pbft::{self, Checkpoint, Scope};
use crate::time::{Instant, Now, Span};

/// A part of a state takes a round trip. A longer one would overflow the receive buffer of a socket.
pub(super) fn sizes(config: &Config) -> Sizes {
    let part = config.frame.saturating_mul(64).min(2 * PAYLOAD).min(MESSAGE / 2);
    Sizes { payload: DECREE.saturating_add(config.frame).min(PAYLOAD), part, whole: part }
}

/// The member of the first council, or of the one that follows an end. For a node outside it, this only holds the charter.
pub(super) fn new_council<K: Keys>(
    own: &Own,
    after: Option<&End<K::Proof>>,
) -> Result<CouncilOf<K>, RecoverError> {
    let state = after.map_or_else(
        || Ok(Constitution::<K>::new(&own.config)),
        |it| it.constitution(&own.config),
    )?;
    let (members, timeout) =
        (state.charter().members(), own.config.timeout.times(2).max(Span::secs(1)));
    let me = state
        .slot_of(own.node)
        .filter(|it| members.contains(*it))
        .or(members.iter().next())
        .ok_or(Malformed)?;
    let lan = pbft::Config::lan(me, members, own.run.starts);
    let pbft = pbft::Config {
        floor: after.map_or(lan.floor, |it| it.proof.stable.checkpoint),
        slots: SHORT_WINDOW,
        interval: group::council_interval(),
        timeout,
        turn: Some(timeout.times(60)),
        resend: timeout.divided(10),
        ..lan
    };
    let clock = crate::hlc::Config { max_offset: pbft.max_offset, reserve: None };
    let config =
        council::Config { pbft, clock, epoch: state.charter().generation(), depth: SHORT_WINDOW };
    let council = Council::new(config, state)
        .map_err(|_| ConfigError::Hybrid(group::ConfigError::TooFewMembers))?;
    let mut member =
        CouncilOf::new(council, sizes(&own.config)).map_err(|_| ConfigError::Timeout)?;
    member.gathers = true;
    Ok(member)
}

pub(super) fn new_group<S: State, K: Keys>(
    now: Now,
    own: &Own,
    (seat, members): ((Slot, Index), Members),
    state: Encoded<S>,
    records: Records<'_>,
) -> Result<Group<Encoded<S>, HashOf<K>>, RecoverError> {
    let replica =
        log::recover(log::config(own, seat, members), state, log::base(records), records)?;
    let newer = log::snapshots(records)
        .last()
        .filter(|it| it.0.boundary.index > replica.raft().log().start().index);
    // The wall clock may have been set while the member was down.
    let group = Group::new(replica).map_err(ConfigError::Hybrid)?.with_time_in_doubt(now);
    Ok(newer.iter().fold(group, |group, it| group.with_snapshot(it.1)))
}

const fn bounds_of(config: &pbft::Config) -> Bounds {
    Bounds { members: config.members, floor: config.floor, slots: config.slots as usize }
}

impl<K: Keys> Keyring<K> {
    /// Signs and checks for this council from now on. It has executed nothing yet.
    pub(super) fn follow(&mut self, member: &CouncilOf<K>) {
        let state = member.council().state();
        (self.scope.epoch, self.nodes) = (state.charter().generation(), state.nodes());
        self.bounds = bounds_of(member.council().pbft().config());
    }
}

fn replay<K: Keys>(
    member: &mut CouncilOf<K>,
    ring: &Keyring<K>,
    floor: Option<&End<K::Proof>>,
    records: Records<'_>,
) -> Result<(), Malformed> {
    let log = records.after(Kind::CouncilImage);
    for mut bytes in log.of(Kind::Payload) {
        let at = Index::decode(&mut bytes)?;
        member.replay_payload(payload_digest::<K>(bytes), at, bytes)?;
    }
    for mut bytes in log.of(Kind::Executed) {
        while !bytes.is_empty() {
            member.replay_executed(Codec::decode(&mut bytes)?);
        }
    }
    for bytes in log.of(Kind::CouncilWrite) {
        member.replay(decode_all(bytes)?, ring, ring).map_err(|_| Malformed)?;
    }
    let states = records
        .of(Kind::CouncilState)
        .filter_map(|mut it| Some((Checkpoint::decode(&mut it).ok()?, it)));
    let newest = states.clone().map(|it| it.0.index).max().unwrap_or_default();
    let recent = states.filter(|it| newest.above(it.0.index) <= SHORT_WINDOW.into());
    member
        .resume(floor.map(|it| (it.proof.stable.checkpoint, &*it.state)).into_iter().chain(recent))
}

impl<S: State, K: Keys> Hybrid<S, K> {
    pub(super) fn from_records(
        now: Now,
        own: &Own,
        (state, keys): (Encoded<S>, K),
        records: Records<'_>,
    ) -> Result<Self, RecoverError> {
        let config = &own.config;
        const {
            assert!(
                DECREE + 256 <= PAYLOAD,
                "a report must fit into a payload; lower QUORATE_ENTRIES"
            );
        };
        config.check_keys()?;
        now.wall.ok_or(RecoverError::NoWallClock)?;
        let limits = config.limits();
        // A group accepts some shorter logs, but may stall with them.
        if limits.runs < 16 || limits.entries < limits.entries_for_group() {
            return Err(ConfigError::Hybrid(group::ConfigError::LogTooShort).into());
        }
        // A council keeps an answer for good for each client that it has ever had, for each slot and for the operator.
        let places = MOST.sessions.saturating_sub(limits.members) as u64;
        if config.clients.iter().map(|it| it.0.number()).max().unwrap_or(0) >= places {
            return Err(ConfigError::Clients.into());
        }
        let seat = records
            .last(Kind::Seat)?
            .or(slot_among(&config.founders, own.node).map(|it| (it, Index::ZERO, 0)));
        let (me, since, seated_in) = seat.unwrap_or((Slot::new(0), Index::ZERO, 0));
        let mut generations = Generations::new(seated_in);
        for bytes in records.of(Kind::End) {
            let end = decode_all::<End<K::Proof>>(bytes)?;
            let next = end.constitution::<K>(config)?;
            generations.keep(end, &next);
        }
        let floor = generations.ends.last().map(|it| &it.2);
        let mut council = new_council::<K>(own, floor)?;
        let (first, bounds) =
            (council.council().state(), bounds_of(council.council().pbft().config()));
        let scope = Scope {
            group: config.group,
            configuration: identity::<K>(config),
            epoch: first.charter().generation(),
            attempt: 0,
        };
        let ring = Keyring { keys, scope, me, bounds, nodes: first.nodes() };
        if ring.nodes.iter().any(|it| it.id == own.node && it.key != Some(ring.keys.public())) {
            return Err(ConfigError::Keys.into());
        }
        replay(&mut council, &ring, floor, records.after(Kind::End))?;
        let witness = records.of(Kind::Witness).map(decode_all).collect::<Result<_, _>>()?;
        let mut it = Self {
            group: new_group(now, own, ((me, since), bounds.members), state, records)?,
            wiring: Wiring::new(me, council.others()),
            council,
            host: Surroundings { ring, witness, callers: Callers::default() },
            generations,
            phase: Phase::Outside(Instant::ORIGIN),
            has_joined: records.last::<()>(Kind::Joined)?.is_some(),
            errands: Errands::default(),
        };
        if seat.is_some() {
            it.phase = it.first_phase(own.node);
        }
        Ok(it)
    }

    pub(super) fn record_seat(&self, cx: &mut Context<'_>) {
        let raft = self.group.replica().raft().config();
        cx.record(Kind::Seat, encoding!(raft.me, raft.since, self.generations.seated_in));
    }

    pub(super) fn write_image(&mut self, cx: &mut Context<'_>) {
        if self.generations.seated_in > 0 {
            self.record_seat(cx);
        }
        if self.has_joined {
            cx.record(Kind::Joined, encoding!(()));
        }
        self.generations.ends.iter().for_each(|it| _ = cx.record(Kind::End, encoding!(it.2)));
        self.host.witness.stored().for_each(|it| _ = cx.record(Kind::Witness, encoding!(it)));
        self.council.write_image(None, &mut self.host.with(cx));
        self.council.states().for_each(|it| record_state(it.0, &it.1, cx));
        log::image(self.group.replica(), cx);
    }
}
