//! Tests of the roster's oracle, and of groups whose configuration does not match their roster.

use super::liar::{Liar, Lie, use_lie};
use super::{Honest, calm};
use crate::swarm::action::{Act, Admission, PacketId};
use crate::swarm::coverage::Mark;
use crate::swarm::faults::schedule::Schedule;
use crate::swarm::group::{Content, Packet};
use crate::swarm::host::store::Kept;
use crate::swarm::hosted::{Hosted, Input, Said};
use crate::swarm::options::Options;
use crate::swarm::oracle::{Register, founder_at};
use crate::swarm::workload::Vault;
use quorate::Refused;
use quorate::client::Reply;
use quorate::codec::{Codec, NoRoom};
use quorate::id::{Incarnation, Index, Members, NodeId, Slot, Term};
use quorate::membership::roster::MemberId;
use quorate::membership::{Address, Roster};
use quorate::raft::{Configuration, Message};
use quorate::replica::{Header, Replica};
use quorate::time::Now;
use std::rc::Rc;

/// A member of a roster: slot, node, incarnation, the index since which it has the slot, and
/// whether it is leaving.
type Listed = (u8, u64, u64, u64, bool);

/// The roster that the entry at `changed` produced.
fn roster(changed: u64, members: &[Listed]) -> Roster {
    let mut to = Vec::new();
    let slots: Members = members.iter().map(|member| Slot::new(member.0)).collect();
    let mut put = |part: &dyn Fn(&mut Vec<u8>) -> Result<(), NoRoom>| part(&mut to).unwrap();
    put(&|to| Index::new(changed).encode(to));
    put(&|to| slots.encode(to));
    for &(_, node, incarnation, since, leaves) in members {
        put(&|to| NodeId::new(node).encode(to));
        put(&|to| Incarnation::new(incarnation).encode(to));
        put(&|to| Address::default().encode(to));
        put(&|to| Index::new(since).encode(to));
        put(&|to| u8::from(leaves).encode(to));
    }
    Roster::decode(&mut &to[..]).expect("the roster is valid")
}

/// The result for a group with two founders whose members report these rosters one after another.
fn seen(shown: &[(u64, Roster)]) -> Result<Members, &'static str> {
    let mut register = Register::new(Members::first(2));
    let mut new = Members::NONE;
    for (place, (applied, roster)) in shown.iter().enumerate() {
        new = register.seen(place, *applied, roster).map_err(|violation| violation.oracle)?;
    }
    Ok(new)
}

const A: Listed = (0, 1, 1, 3, false);
const B: Listed = (2, 9, 1, 5, false);

#[test]
fn valid_successive_rosters_are_accepted_and_show_the_new_members() {
    let leaves = |member: Listed| (member.0, member.1, member.2, member.3, true);
    let shown = [
        (3, roster(3, &[A])),
        (6, roster(5, &[A, B])),
        (7, roster(7, &[A, leaves(B), (3, 9, 2, 7, false)])),
        (8, roster(8, &[A, (3, 9, 2, 7, false)])),
        (9, roster(9, &[A, (2, 10, 1, 9, false), (3, 9, 2, 7, false)])),
    ];
    assert_eq!(seen(&shown), Ok(Members::only(Slot::new(2))));
}

#[test]
fn two_different_rosters_at_one_entry_are_detected() {
    assert_eq!(seen(&[(5, roster(5, &[A, B])), (5, roster(5, &[A]))]), Err("M4"));
    assert_eq!(
        seen(&[(5, roster(5, &[A, B])), (6, roster(3, &[A]))]),
        Err("M4"),
        "the roster is outdated"
    );
    assert_eq!(seen(&[(5, roster(5, &[A, B])), (4, roster(3, &[A]))]), Ok(Members::NONE));
}

#[test]
fn rosters_that_cannot_follow_each_other_are_detected() {
    let before = (5, roster(5, &[A, B]));
    let then = |members: &[Listed]| seen(&[before.clone(), (7, roster(7, members))]);
    assert_eq!(then(&[A]), Err("M3"), "the member was not asked to leave");
    assert_eq!(then(&[A, B, (3, 9, 2, 7, false)]), Err("M3"), "neither incarnation is leaving");
    assert_eq!(
        then(&[A, (2, 9, 2, 5, false)]),
        Err("M3"),
        "another incarnation got the slot at the same entry"
    );
    assert_eq!(
        then(&[A, B, (3, 12, 1, 4, false)]),
        Err("M3"),
        "the slot was given before the last roster"
    );
    let gone = (6, roster(6, &[A, (2, 9, 1, 5, true)]));
    let back = |member: Listed| seen(&[before.clone(), gone.clone(), (7, roster(7, &[A, member]))]);
    assert_eq!(back(B), Err("M3"), "the member was leaving");
    assert_eq!(back((2, 9, 1, 7, false)), Err("M3"), "the member has left");
    assert_eq!(back((3, 9, 1, 7, false)), Err("M3"), "the node returns as the same incarnation");
}

#[test]
fn a_founders_slot_with_another_owner_is_detected() {
    assert_eq!(seen(&[(3, roster(3, &[(1, 7, 1, 3, false)]))]), Err("M4"));
}

#[test]
fn a_configuration_with_a_member_that_has_no_slot_is_detected() {
    let mut register = Register::new(Members::first(2));
    let members = roster(7, &[A, B, (3, 12, 1, 7, true)]);
    register.seen(0, 7, &members).unwrap();
    let of =
        |slots: &[u8]| Configuration::of(slots.iter().copied().map(Slot::new).collect::<Members>());
    let said = |next: &[u8]| {
        let verdict = register.configured((0, 8), &members, (&of(&[0]), &of(next)));
        verdict.map_err(|violation| violation.oracle)
    };
    assert_eq!(said(&[0, 2]), Ok(()));
    assert_eq!(
        said(&[0, 1, 2]),
        Err("M4"),
        "a founder that was not with_founders does not come back"
    );
    assert_eq!(said(&[0, 4]), Err("M4"), "the slot has no owner");
    assert_eq!(said(&[0, 3]), Err("M4"), "the owner of the slot is leaving");
}

/// The options of a group with two founders, two free slots, and this wanted number of voters.
fn with_roster(wanted: u64) -> Options {
    let rosters = Options { roster: 1_000_000_000, wanted, ..calm() };
    Options { members: 4, spare: 2, informed: 1, least_voters: 1, ..rosters }
}

/// A group whose founders are in the roster, and its leader.
fn with_founders<H: Hosted>(wanted: u64) -> (Schedule<H>, u8) {
    with_founders_of(with_roster(wanted))
}

fn with_founders_of<H: Hosted>(options: Options) -> (Schedule<H>, u8) {
    let mut schedule = Schedule::<H>::new(1, options);
    schedule.run(u64::MAX, 2_000, |group| group.leader().is_some()).unwrap();
    pass(&mut schedule, 1_000_000);
    let leads = schedule.world.leader().expect("no violation") as u8;
    for founder in [0, 1].map(Slot::new) {
        ask(&mut schedule, leads, founder_at(founder), Some(founder));
    }
    (schedule, leads)
}

fn pass<H: Hosted>(schedule: &mut Schedule<H>, span: u64) {
    let until = schedule.now + span;
    schedule.run(until, u64::MAX, |_| false).unwrap();
}

fn ask<H: Hosted>(schedule: &mut Schedule<H>, leads: u8, life: MemberId, founder: Option<Slot>) {
    let admission = Admission { life, founder, replaces: None, place: 1 };
    schedule.act(Act::Admit(leads, admission), None, leads).unwrap();
    pass(schedule, 500_000);
}

fn life(node: u64) -> MemberId {
    MemberId { node: NodeId::new(node), incarnation: Incarnation::new(1) }
}

#[test]
fn a_reused_slot_gets_a_new_owner_with_an_empty_disk() {
    let (mut schedule, leads) = with_founders::<Replica<Vault>>(2);
    assert!(schedule.world.members[2].machine.is_none() && schedule.world.alive().len() == 2);
    ask(&mut schedule, leads, life(50), None);
    pass(&mut schedule, 3_000_000);
    assert_eq!(schedule.world.books.agreed().members().len(), 3);
    let ends = schedule.world.owners.ends(2, leads);
    schedule.act(Act::Dismiss(leads, life(50)), None, leads).unwrap();
    pass(&mut schedule, 2_000_000);
    assert_eq!(schedule.world.books.agreed().members().len(), 2);
    ask(&mut schedule, leads, life(51), None);
    pass(&mut schedule, 3_000_000);
    assert_eq!(
        (schedule.world.owner_of(2), schedule.world.books.agreed().members().len()),
        (Some(life(51)), 3)
    );
    assert_eq!(schedule.world.owners.ends(2, leads).0, ends.0 + 1);
    assert_eq!(schedule.world.marks.count(Mark::SlotGivenTwice), 1);
    assert_eq!(schedule.settle(), Ok(()));
}

#[test]
fn an_admitted_node_that_never_becomes_a_voter_is_detected() {
    let settled = |meant: usize| {
        let (mut schedule, leads) = with_founders::<Replica<Vault>>(2);
        ask(&mut schedule, leads, life(50), None);
        // The group should have more voters than its members are configured for.
        let roster = schedule.world.setup.roster.as_mut().expect("the group keeps a roster");
        roster.replication_factor = meant as u32;
        schedule.settle().map_err(|violation| violation.oracle)
    };
    assert_eq!(settled(2), Ok(()));
    assert_eq!(settled(3), Err("V9"));
}

#[test]
fn members_that_lost_their_disks_are_removed_after_the_faults() {
    let (mut schedule, leads) = with_founders::<Replica<Vault>>(2);
    ask(&mut schedule, leads, life(50), None);
    pass(&mut schedule, 1_000_000);
    schedule.act(Act::Lose(2), None, 2).unwrap();
    assert_eq!(schedule.world.staying(), Members::first(2));
    assert_eq!(schedule.settle(), Ok(()));
    assert_eq!(schedule.world.books.agreed().members(), Members::first(2));
    assert!(!schedule.world.can_spare(0) && !schedule.world.can_spare(1));
}

// The member was silent before it was isolated, so the others may evict it during the isolation.
#[test]
fn a_member_that_is_evicted_during_its_isolation_need_not_catch_up() {
    let options = Options { evict: 1_500_000, lag: 1, ..with_roster(3) };
    let (mut schedule, leads) = with_founders_of::<Replica<Vault>>(options);
    ask(&mut schedule, leads, life(50), None);
    pass(&mut schedule, 1_000_000);
    assert_eq!(schedule.settle(), Ok(()));
    let marks = &schedule.world.marks;
    assert_eq!((marks.count(Mark::Lagging), marks.count(Mark::Evicted)), (1, 1));
}

/// A leader that steps down whenever it receives a pre-vote.
#[derive(Debug, Default)]
struct StepsDownOnPreVote;

impl<H: Hosted> Lie<H> for StepsDownOnPreVote {
    fn step(
        &mut self,
        machine: &mut H,
        now: Now,
        input: Input<'_, H>,
        said: &mut Said,
    ) -> Result<(), Refused> {
        match input {
            Input::Message { header: Header { message: Message::PreVote { .. }, .. }, .. }
                if machine.raft().leads() =>
            {
                machine.step(now, Input::StepDown, said)
            }
            input => machine.step(now, input, said),
        }
    }
}

/// A follower that adopts the term of every pre-vote.
#[derive(Debug, Default)]
struct AdoptsTermOfPreVote;

impl<H: Hosted> Lie<H> for AdoptsTermOfPreVote {
    fn step(
        &mut self,
        machine: &mut H,
        now: Now,
        input: Input<'_, H>,
        said: &mut Said,
    ) -> Result<(), Refused> {
        match input {
            Input::Message {
                from,
                header: Header { message: Message::PreVote { term, .. }, early, bare },
                entries,
                chunk,
            } if !machine.raft().leads() && machine.raft().leader().is_some() => {
                let header = Header { message: Message::Stale { term }, early, bare };
                machine.step(now, Input::Message { from, header, entries, chunk }, said)
            }
            input => machine.step(now, input, said),
        }
    }
}

#[test]
fn a_removed_member_that_deposes_a_leader_or_spreads_a_new_term_is_detected() {
    assert_eq!(removed::<Honest>(), Ok(()));
    assert_eq!(removed::<StepsDownOnPreVote>(), Err("M6"));
    assert_eq!(removed::<AdoptsTermOfPreVote>(), Err("M6"));
}

// A removed member can have received a newer term from a candidate. Its reply to an old message
// then carries that term.
#[test]
fn a_removed_member_may_pass_on_a_term_that_another_member_has() {
    let (mut schedule, _) = with_founders::<Replica<Vault>>(2);
    let (term, leads) = schedule.world.term_and_role(0).expect("the member is running");
    let id = PacketId { origin: 0, place: 0, to: 0 };
    let content = Rc::new(Content::Reply(0, Reply::Busy));
    let word = Packet { id, from: 3, life: 1, sittings: (0, 0), is_out: true, content };
    let verdict = |schedule: &Schedule<_>, before| {
        schedule.world.check_disturbance(&word, Some(before)).map_err(|violation| violation.oracle)
    };
    let before = Term::new(term.number() - 1);
    assert_eq!(verdict(&schedule, (before, false)), Ok(()));
    schedule.act(Act::Crash(1, Kept::All), None, 1).unwrap();
    assert_eq!(verdict(&schedule, (before, false)), Ok(()));
    assert_eq!(verdict(&schedule, (term, !leads)), Err("M6"), "only the leadership differs");
    schedule.world.books.forgot(1);
    assert_eq!(verdict(&schedule, (before, false)), Err("M6"), "no other member has the term");
}

/// Removes a member that does not learn of its removal, and returns the violation that follows.
fn removed<L: Lie<Replica<Vault>> + Default + 'static>() -> Result<(), &'static str> {
    use_lie::<Replica<Vault>, L>();
    let (mut schedule, leads) = with_founders::<Liar<Replica<Vault>>>(3);
    ask(&mut schedule, leads, life(50), None);
    pass(&mut schedule, 2_000_000);
    // The member must not learn of its removal.
    let lanes = schedule.lanes();
    [0, 1].iter().for_each(|from| schedule.cuts[from * lanes + 2] += 1);
    schedule.act(Act::Dismiss(leads, life(50)), None, leads).unwrap();
    let until = schedule.now + 5_000_000;
    schedule.run(until, u64::MAX, |_| false).map_err(|violation| violation.oracle)
}
