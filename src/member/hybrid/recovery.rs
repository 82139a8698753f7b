//! Makes a hybrid member from its records, and the records from the member.

use super::constitution::Constitution;
use super::council::Surroundings;
use super::critical::Callers;
use super::ends::End;
use super::generations::Generations;
use super::keyring::{Keyring, payload_digest};
use super::messages::Errands;
use super::seen::Seen;
use super::states::{LastState, read_recent};
use super::{CouncilOf, Hybrid, Phase};
use crate::bounded::{List, apart};
use crate::certificates::{Bounds, Checked, SignedNewView, Verify};
use crate::codec::{Codec, Malformed, decode_all};
use crate::council::member::{Questions, SHORT_WINDOW, Sizes, detector};
use crate::council::{self, Council};
use crate::group::wiring::{Governing, Wiring};
use crate::group::{self, Group};
use crate::id::{Index, Slot};
use crate::limits::{BOARD_CHUNK, Limits, MOST, PAYLOAD, PROOF, by_backend};
use crate::member::config::{require, slot_among};
use crate::member::encoded::Encoded;
use crate::member::frames::Fragments;
use crate::member::mode::Drive;
use crate::member::mode::{Context, Own};
use crate::member::records::{Kind, Records};
use crate::member::requests::{DECREE, identity};
use crate::member::{Config, ConfigError, Keys, RecoverError, State, log};
use crate::membership;
use crate::pbft::{self, Checkpoint, Scope};
use crate::raft::Raft;
use crate::time::Span;

/// A part of a state takes a round trip. A longer one would overflow the receive buffer of a socket.
pub(super) fn sizes(config: &Config) -> Sizes {
    let part = by_backend(config.frame.saturating_mul(64).min(2 * PAYLOAD), BOARD_CHUNK);
    Sizes { payload: DECREE.saturating_add(config.frame).min(PAYLOAD), part, whole: part }
}

/// The small parts of the member of a council.
pub(super) struct CouncilSeed {
    config: council::Config,
    detector: membership::detector::Config,
    sizes: Sizes,
}

impl CouncilSeed {
    /// Its state is that of the founding, until it resumes.
    #[inline(always)]
    pub(super) fn assemble<K: Keys>(self, own: &Own) -> CouncilOf<K> {
        let state = Constitution::of_founding(own);
        let Self { config, detector, sizes } = self;
        let mut member = CouncilOf::around(
            Council::around(config.clone(), state),
            &config.pbft,
            detector,
            sizes,
        );
        member.gathers = true;
        member
    }
}

/// The member of the first council, or of the one that follows an end. For a node outside it, this only holds the charter.
pub(super) fn new_council<K: Keys>(
    own: &Own,
    state: &Constitution<K>,
    floor: Option<Checkpoint>,
) -> Result<CouncilSeed, RecoverError> {
    let (members, timeout) =
        (state.charter().members(), own.config.timeout.times(2).max(Span::secs(1)));
    let me = state
        .slot_of(own.node)
        .filter(|it| members.contains(*it))
        .or(members.iter().next())
        .ok_or(Malformed)?;
    let lan = pbft::Config::lan(me, members, own.run.starts);
    let pbft = pbft::Config {
        floor: floor.unwrap_or(lan.floor),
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
    config.pbft.check().map_err(|_| ConfigError::Hybrid(group::ConfigError::TooFewMembers))?;
    let detector = detector(&config.pbft).map_err(|_| ConfigError::Timeout)?;
    Ok(CouncilSeed { config, detector, sizes: sizes(&own.config) })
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

#[cfg_attr(not(feature = "alloc"), inline(never))]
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
    for mut bytes in records.of(Kind::Executed) {
        while !bytes.is_empty() {
            member.replay_executed(Codec::decode(&mut bytes)?);
        }
    }
    for mut bytes in log.of(Kind::CouncilWrite) {
        let has_new_view = apart(|| {
            let (write, certificate, has_new_view): (_, _, bool) = Codec::decode(&mut bytes)?;
            member.replay_write(write, certificate, ring, ring).map_err(|_| Malformed)?;
            Ok(has_new_view)
        })?;
        if has_new_view {
            apart(|| {
                let decoded = &mut SignedNewView::decode(&mut bytes);
                let Ok(it) = &*decoded else { return Err(Malformed) };
                ring.verify_new_view(it).map_err(|_| Malformed)?;
                apart(|| {
                    let checked = core::mem::replace(decoded, Err(Malformed)).map(Checked::attest);
                    checked.map(|it| member.replay_new_view(it))
                })
            })?;
        }
    }
    if let Some(end) = floor {
        member.replay_state(end.proof.stable.checkpoint, &end.state)?;
    }
    read_recent::<K>(records, |checkpoint, state| member.replay_state(checkpoint, state))?;
    member.resume_from_newest()
}

pub(in crate::member) struct Seed<K> {
    council: CouncilSeed,
    raft: Raft,
    ring: Keyring<K>,
    /// As [`Generations::seated_in`], if the node has a seat.
    seated_in: Option<u32>,
}

impl<K: Keys> Seed<K> {
    #[cfg_attr(not(feature = "alloc"), inline(never))]
    pub(super) fn new(own: &Own, keys: K, records: Records<'_>) -> Result<Self, RecoverError> {
        let config = &own.config;
        require("QUORATE_PROOF", PROOF, size_of::<K::Proof>())?;
        config.check_keys()?;
        let limits = config.limits();
        check_log(MOST.entries, &limits)?;
        // A council keeps an answer for good for each client that it has ever had, for each slot and for the operator.
        let places = MOST.sessions.saturating_sub(limits.members) as u64;
        if config.clients.iter().map(|it| it.0.number()).max().unwrap_or(0) >= places {
            return Err(ConfigError::Clients.into());
        }
        let seat = records
            .last(Kind::Seat)?
            .or(slot_among(&config.founders, own.node).map(|it| (it, Index::ZERO, 0)));
        let (me, since, _) = seat.unwrap_or((Slot::new(0), Index::ZERO, 0));
        let mut first = Constitution::<K>::new(config);
        let floor = records.of(Kind::End).last().map(|bytes| {
            apart(|| {
                // `read_ends` refuses a record with more bytes.
                let Ok(end) = &End::<K::Proof>::decode(&mut &*bytes) else { return Err(Malformed) };
                end.restore(&mut first).map(|()| end.proof.stable.checkpoint)
            })
        });
        let council = new_council(own, &first, floor.transpose()?)?;
        let bounds = bounds_of(&council.config.pbft);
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
        let raft = log::protocol(own, (me, since), bounds.members)?;
        Ok(Self { council, raft, ring, seated_in: seat.map(|it| it.2) })
    }
}

impl<S: State, K: Keys> Hybrid<S, K> {
    #[inline(always)]
    pub(super) fn around(
        own: &Own,
        Seed { council, raft, ring, seated_in }: Seed<K>,
        state: Encoded<S>,
    ) -> Self {
        let (me, members) = (ring.me, ring.bounds.members);
        Self {
            wiring: Wiring::new(me, members.without(council.config.pbft.me)),
            host: Surroundings {
                ring,
                witness: core::iter::empty().collect(),
                callers: Callers::default(),
                seen: Seen::NONE,
                gathered: List::new(),
                last_state: LastState::default(),
            },
            generations: Generations::new(seated_in.unwrap_or(0), &own.config),
            phase: seated_in.map_or(Phase::Outside(Questions::default()), |_| Phase::Beginning(0)),
            has_joined: false,
            second: super::queries::Second::new(),
            #[cfg(feature = "alloc")]
            former: None,
            #[cfg(feature = "alloc")]
            job: None,
            agreement: apart(|| {
                own.config.agreement::<S, _>(me, Self::MEMBER_IN_SNAPSHOT).among_liars()
            }),
            errands: Errands::default(),
            fragments: Fragments::new(),
            group: Group::around(log::replica(raft, state), members, me),
            council: council.assemble(own),
        }
    }

    #[inline(never)]
    fn read_ends(&mut self, config: &Config, records: Records<'_>) -> Result<(), Malformed> {
        for mut bytes in records.of(Kind::End).chain(records.of(Kind::OlderEnd)) {
            // `decode_all` would put two more ends on a board's stack.
            let end = End::<K::Proof>::decode(&mut bytes)?;
            if !bytes.is_empty() {
                return Err(Malformed);
            }
            let mut next = Constitution::<K>::new(config);
            end.restore(&mut next)?;
            self.generations.ends.keep(end, &next);
        }
        Ok(())
    }

    pub(super) fn read(&mut self, own: &Own, records: Records<'_>) -> Result<(), RecoverError> {
        self.read_ends(&own.config, records)?;
        self.council.give_shares();
        let floor = self.generations.ends.all().last().map(|it| &it.end);
        replay(&mut self.council, &self.host.ring, floor, records.after(Kind::End))?;
        apart(|| {
            let witness = records.of(Kind::Witness).map(decode_all).collect::<Result<_, _>>();
            witness.map(|it| self.host.witness = it)
        })?;
        self.group.replica_mut().first_state().has_liars = true;
        log::recover(self.group.replica_mut(), log::base(records), records)?;
        self.group.found().map_err(ConfigError::Hybrid)?;
        self.group.ask_for_time();
        let start = self.group.replica().raft().log().start().index;
        let last = log::snapshots(records).last();
        if let Some(newer) = last.filter(|it| it.snapshot.boundary.index > start) {
            let bytes = &newer.bytes();
            apart(|| self.group.hold_snapshot(bytes));
        }
        #[cfg(feature = "alloc")]
        self.recover_former(&own.config, records);
        self.has_joined = records.last::<()>(Kind::Joined)?.is_some();
        if self.generation().is_some() {
            self.phase = self.first_phase(own.node);
        }
        Ok(())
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
        self.generations
            .ends
            .all()
            .iter()
            .for_each(|it| _ = cx.record(Kind::End, encoding!(it.end)));
        self.host.witness.stored().for_each(|it| _ = cx.record(Kind::Witness, encoding!(it)));
        self.council.write_image(None, &mut self.host.with(cx));
        self.host.last_state.forget();
        let has_rules_8 = self.constitution().has_rules_8();
        let mut former = None;
        for (checkpoint, state) in self.council.states() {
            self.host.last_state.record(*checkpoint, state, former, has_rules_8, cx);
            former = Some((*checkpoint, &**state));
        }
        #[cfg(feature = "alloc")]
        self.former.iter().for_each(|it| it.record(cx));
        log::image(self.group.replica(), cx);
    }
}

pub(super) fn check_log(capacity: usize, limits: &Limits) -> Result<(), ConfigError> {
    require("QUORATE_ENTRIES", capacity, limits.entries_for_group())?;
    // A group accepts some shorter logs, but may stall with them.
    if limits.runs < 16 || limits.entries < limits.entries_for_group() {
        return Err(ConfigError::Hybrid(group::ConfigError::LogTooShort));
    }
    Ok(())
}
