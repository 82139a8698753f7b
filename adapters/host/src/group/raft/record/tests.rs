use super::*;
use crate::wire::address_book::{Book, Entry, Page};
use crate::wire::introduction::Answer;
use crate::wire::introduction::Run;
use crate::wire::protocol::{Hello, Welcome};
use crate::wire::state_limits;
use quorate::__private::gate::{self, stored};
use quorate::id::Incarnation;
use quorate::id::{EntryId, GroupId, Members, Term};
use quorate::time::{Instant, Span};
use std::collections::BTreeMap;

/// A node with its record and its address book, without sockets.
struct Node {
    record: GroupRecord,
    book: Book,
}

fn member_id(node: u64, incarnation: u64) -> MemberId {
    MemberId { node: NodeId::new(node), incarnation: Incarnation::new(incarnation) }
}

fn at(seconds: u64) -> Instant {
    Instant::ORIGIN.after(Span::secs(100 + seconds))
}

/// A founder of a group. `known` is the incarnation of all members in its roster, if it has one.
fn node(id: u64, founders: &[u64], known: Option<u64>, incarnation: u64, identity: u64) -> Node {
    let entry = |node: &u64| Entry {
        node: NodeId::new(*node),
        incarnation: known.map(Incarnation::new),
        since: Index::ZERO,
        address: format!("10.0.0.{node}:7000"),
        leaves: false,
    };
    let page = Page {
        as_of: Index::new(if known.is_some() { 9 } else { 0 }),
        belong: Members::first(founders.len()),
        members: (0..).map(Slot::new).zip(founders.iter().map(entry)).collect(),
    };
    let slot = founders.iter().position(|it| *it == id).expect("it is a founder");
    let (me, slot) = (member_id(id, incarnation), Slot::new(slot as u8));
    let last = EntryId::new(Term::new(u64::from(known.is_some())), page.as_of);
    let description = Description {
        slot,
        node: me,
        identity: Some(identity),
        is_founded: known.is_some(),
        founders: founders.iter().map(|it| NodeId::new(*it)).collect(),
        run: Run { starts: 1, number: identity },
        last,
    };
    let book = Book::new((me, slot, Index::ZERO), Address::default(), BTreeMap::new(), page);
    let founders = description.founders.clone();
    let kept = Kept { identity: Some(identity), founders, ..Kept::default() };
    let file = known.map(|_| encode(&kept));
    let record = GroupRecord::open(file, Index::ZERO, description, false);
    Node { record, book }
}

/// Lets a node introduce itself to another one.
fn connect(from: &mut Node, to: &mut Node) -> Result<(), NoLink> {
    let there = to.record.me().node.node;
    let mut others = from.book.others();
    let (slot, entry) = others.find(|(_, entry)| entry.node == there).expect("a member");
    let ends = Ends {
        group: GroupId::new(1),
        hello: from.book.hello(slot).expect("a hello"),
        to: there,
        address: entry.address.clone(),
    };
    let received = to.record.receive(&to.book, &ends.hello, Some(&from.record.me()));
    let answer = Answer { by: to.record.me(), refusal: received.err() };
    from.record.hear(&from.book, &ends, &answer)
}

fn founding(node: &mut Node, seconds: u64) -> Founding {
    node.record.founding(at(seconds), &node.book)
}

fn why(node: &mut Node) -> String {
    match founding(node, 0) {
        Founding::Refused(why) => why,
        other => panic!("{other:?}"),
    }
}

fn misfit(linked: Result<(), NoLink>) -> String {
    match linked {
        Err(NoLink::Misfit(why)) => why,
        other => panic!("{other:?}"),
    }
}

const ALL: [u64; 3] = [1, 2, 3];

#[test]
fn founders_that_accept_each_other_take_part_with_one_identity() {
    let [mut a, mut b, mut c] =
        [(1, 50), (2, 30), (3, 40)].map(|(id, it)| node(id, &ALL, None, 7, it));
    assert_eq!(founding(&mut a, 0), Founding::Asks);
    connect(&mut a, &mut c).unwrap();
    assert_eq!(founding(&mut a, 1), Founding::Asks, "node 2 may remember more");
    connect(&mut a, &mut b).unwrap();
    connect(&mut b, &mut c).unwrap();
    assert_eq!(founding(&mut a, 1), Founding::TakesPart);
    for node in [&a, &b, &c] {
        assert_eq!(node.record.me().identity, Some(30));
    }
}

#[test]
fn a_majority_of_founders_waits_for_the_others_only_for_a_while() {
    let [mut a, mut b] = [1, 2].map(|id| node(id, &ALL, None, 7, id));
    assert_eq!(founding(&mut a, 0), Founding::Asks);
    assert_eq!(founding(&mut a, 60), Founding::Asks, "alone it is no majority");
    connect(&mut a, &mut b).unwrap();
    assert_eq!(founding(&mut b, 0), Founding::Asks);
    assert_eq!(founding(&mut a, 60), Founding::TakesPart);
    let mut alone = node(1, &[1], None, 7, 1);
    assert_eq!(founding(&mut alone, 0), Founding::Asks);
    assert_eq!(founding(&mut alone, 1), Founding::TakesPart);
}

#[test]
fn founders_that_lost_their_data_found_no_second_group() {
    let mut rest = node(1, &ALL, Some(7), 7, 10);
    let [mut b, mut c] = [2, 3].map(|id| node(id, &ALL, None, 8, id));
    connect(&mut b, &mut c).unwrap();
    assert!(connect(&mut b, &mut rest).is_err());
    let why = why(&mut b);
    assert!(why.contains("node 1 at 10.0.0.1:7000") && why.contains("quorate replace"), "{why}");
}

#[test]
fn a_late_founder_takes_the_identity_of_the_group_and_then_refuses_others() {
    let [mut a, mut b] = [1, 2].map(|id| node(id, &ALL, Some(7), 7, 10));
    for node in [&mut a, &mut b] {
        // Node 3 has never connected, so the roster does not contain it.
        let mut page = node.book.page().clone();
        page.members.get_mut(&Slot::new(2)).unwrap().incarnation = None;
        let me = (node.book.me(), node.book.slot(), Index::ZERO);
        node.book = Book::new(me, Address::default(), BTreeMap::new(), page);
    }
    let mut late = node(3, &ALL, None, 9, 5);
    connect(&mut a, &mut late).unwrap();
    assert_eq!(late.record.me().identity, Some(10));
    connect(&mut late, &mut a).unwrap();
    connect(&mut late, &mut b).unwrap();
    assert_eq!(founding(&mut late, 0), Founding::TakesPart);
    let mut foreign = node(1, &ALL, None, 8, 1);
    assert!(connect(&mut foreign, &mut late).is_err(), "node 1 is another incarnation");
}

#[test]
fn a_member_of_another_group_is_refused_and_ends_no_node() {
    let mut ours = node(1, &ALL, Some(7), 7, 10);
    let mut theirs = node(3, &[3, 4, 5], Some(8), 8, 20);
    for _ in 0..3 {
        let why = misfit(connect(&mut ours, &mut theirs));
        assert!(why.contains("another group with the same number"), "{why}");
    }
    assert_eq!(ours.record.me().identity, Some(10));
}

#[test]
fn members_that_know_each_other_agree_on_the_smaller_identity() {
    let [mut a, mut b] = [(1, 20), (2, 10)].map(|(id, it)| node(id, &ALL, Some(7), 7, it));
    connect(&mut a, &mut b).unwrap();
    assert_eq!((a.record.me().identity, b.record.me().identity), (Some(10), Some(10)));
    let Some(Record::Group(bytes)) = a.record.to_write.pop() else { panic!("it is not written") };
    let kept = decode(bytes).unwrap();
    assert_eq!(kept.identity, Some(10), "for the next start");
}

#[test]
fn the_words_of_one_peer_do_not_end_a_member() {
    let mut removed = node(1, &ALL, Some(7), 7, 10);
    let hello = removed.book.hello(Slot::new(1)).expect("a hello");
    let ends = |to: u64| Ends {
        group: GroupId::new(1),
        hello: hello.clone(),
        to: NodeId::new(to),
        address: String::new(),
    };
    let mut hear = |node, welcome| removed.record.hear_old(&removed.book, &ends(node), &welcome);
    misfit(hear(2, Welcome::Departed));
    misfit(hear(2, Welcome::Departed));
    hear(2, Welcome::Here { node: NodeId::new(2) }).unwrap();
    misfit(hear(3, Welcome::Departed));
    assert_eq!(hear(2, Welcome::Departed), Err(NoLink::Over(Gone::Left)));
}

#[test]
fn a_copy_of_a_data_folder_and_older_data_are_refused() {
    let mut peer = node(1, &ALL, Some(7), 7, 10);
    let mut run = |starts, number, last| {
        let mut node = node(2, &ALL, Some(7), 7, 10);
        node.record.gate.me.run = gate::Run { starts, number };
        node.record.gate.me.last = EntryId::new(Term::new(1), Index::new(last));
        connect(&mut node, &mut peer).map_err(|_| ())
    };
    assert_eq!(run(2, 5, 9), Ok(()));
    assert_eq!(run(2, 5, 9), Ok(()), "the same run connects again");
    assert_eq!(run(2, 6, 9), Ok(()), "of two copies all members accept the same one");
    assert_eq!(run(2, 5, 9), Err(()));
    assert_eq!(run(3, 1, 12), Ok(()));
    assert_eq!(run(4, 1, 11), Err(()), "it has lost entries");
    peer.record
        .gate
        .stored(std::iter::once((member_id(2, 7), EntryId::new(Term::new(1), Index::new(20)))));
    let mut older = node(2, &ALL, Some(7), 7, 10);
    older.record.gate.me.run = gate::Run { starts: 5, number: 1 };
    older.record.gate.me.last = EntryId::new(Term::new(1), Index::new(19));
    let ended = connect(&mut older, &mut peer);
    assert!(
        matches!(ended, Err(NoLink::Over(_))),
        "one member of the same group is enough: {ended:?}"
    );
    assert!(older.record.outdated().unwrap().contains("quorate replace"));
    assert!(misfit(connect(&mut peer, &mut older)).contains("older data"));
}

#[test]
fn a_member_that_crashed_while_its_entries_were_replaced_is_accepted() {
    let mut peer = node(1, &ALL, Some(7), 7, 10);
    let entry = |term, index| EntryId::new(Term::new(term), Index::new(index));
    let mut member = node(2, &ALL, Some(7), 7, 10);
    assert!(connect(&mut member, &mut peer).is_ok());
    peer.record.gate.stored(std::iter::once((member_id(2, 7), entry(3, 20))));
    // The leader of term 5 had an entry of term 2 where this member had those of term 3.
    member.record.gate.me.run = gate::Run { starts: 2, number: 1 };
    member.record.gate.me.last = stored(Term::new(5), entry(2, 11));
    assert!(connect(&mut member, &mut peer).is_ok());
    // Older data has an older term, or the same term and fewer entries.
    member.record.gate.me.run = gate::Run { starts: 3, number: 1 };
    member.record.gate.me.last = stored(Term::new(4), entry(2, 11));
    assert!(connect(&mut member, &mut peer).is_err());
}

#[test]
fn founders_with_other_limits_of_the_state_refuse_each_other() {
    let limits = |sessions, leases| {
        let limits = quorate::limits::Limits { sessions, leases, ..quorate::limits::MOST };
        state_limits::founder_for(&limits)
    };
    assert_eq!(limits(4_096, 16_384), None, "the usual ones change no introduction");
    let with = |id, mark: Option<NodeId>| {
        let mut node = node(id, &ALL, None, 7, id);
        node.record.gate.me.founders.extend(mark.as_slice()).unwrap();
        node
    };
    let [mut a, mut b, mut c] = [with(1, limits(8, 16)), with(2, limits(8, 8)), with(3, None)];
    let why = misfit(connect(&mut a, &mut b));
    assert!(
        why.contains("names the founders 1, 2, 3 with sessions = 8 and leases = 8, and"),
        "{why}"
    );
    assert!(misfit(connect(&mut a, &mut c)).contains("names the founders 1, 2, 3, and the file"));
    let mut same = with(2, limits(8, 16));
    assert!(connect(&mut a, &mut same).is_ok());

    let [mut member, mut joined] = [1, 2].map(|id| node(id, &ALL, Some(7), 7, 5));
    joined.record.gate.me.founders.extend(limits(8, 2).as_slice()).unwrap();
    let why = misfit(connect(&mut joined, &mut member));
    assert!(why.contains("and this node with sessions = 8 and leases = 2"), "{why}");
}

#[test]
fn a_node_that_others_count_as_a_founder_founds_no_group_without_them() {
    let [mut a, mut c] = [node(1, &ALL, None, 7, 1), node(3, &[3], None, 7, 3)];
    assert!(misfit(connect(&mut a, &mut c)).contains("names the founders 3"));
    assert!(why(&mut c).contains("does not name node 1"));
    assert_eq!(founding(&mut a, 0), Founding::Asks);
}

#[test]
fn a_founder_that_meets_two_nodes_of_one_number_stays_with_the_first() {
    let mut one = node(1, &ALL, None, 7, 50);
    let mut other = node(1, &ALL, None, 8, 30);
    let mut third = node(3, &ALL, None, 7, 40);
    connect(&mut one, &mut third).unwrap();
    assert_eq!(founding(&mut third, 0), Founding::Asks);
    assert!(connect(&mut other, &mut third).is_err());
    assert!(connect(&mut third, &mut other).is_err());
    connect(&mut third, &mut one).unwrap();
    assert_eq!(founding(&mut third, 3), Founding::TakesPart);
}

#[test]
fn founders_that_start_one_after_another_take_the_identity_of_their_leader() {
    const FIVE: [u64; 5] = [1, 2, 3, 4, 5];
    let [mut a, mut b, mut c, mut d, mut e] =
        [(1, 20), (2, 30), (3, 40), (4, 5), (5, 50)].map(|(id, it)| node(id, &FIVE, None, 7, it));
    assert_eq!(founding(&mut a, 0), Founding::Asks);
    connect(&mut a, &mut b).unwrap();
    connect(&mut b, &mut a).unwrap();
    connect(&mut a, &mut c).unwrap();
    connect(&mut b, &mut c).unwrap();
    assert_eq!(founding(&mut b, 1), Founding::Asks);
    assert_eq!(founding(&mut a, 3), Founding::TakesPart);
    // Node 4 has the smallest number. It reaches node 2 before node 1 answers, and node 1 leads meanwhile.
    a.record.gate.log_has_entries(|| None);
    connect(&mut d, &mut b).unwrap();
    connect(&mut e, &mut b).unwrap();
    for follower in [&mut b, &mut c, &mut d, &mut e] {
        connect(&mut a, follower).unwrap();
        follower.record.gate.log_has_entries(|| Some(NodeId::new(1)));
        assert_eq!(follower.record.me().identity, a.record.me().identity);
    }
    assert_eq!(a.record.me().identity, Some(20));
    connect(&mut e, &mut d).unwrap();
}

#[test]
fn a_founder_that_comes_late_with_an_older_file_is_refused() {
    let mut a = node(1, &[1, 2, 3, 4, 5], Some(7), 7, 20);
    let mut late = node(3, &ALL, None, 9, 30);
    assert!(connect(&mut late, &mut a).is_err());
    assert!(
        matches!(founding(&mut late, 1), Founding::Refused(why) if why.contains("names the founders"))
    );
}

#[test]
fn a_lagging_member_accepts_one_that_joined_later_if_it_is_of_the_same_group() {
    let mut lagging = node(1, &ALL, Some(7), 7, 10);
    let mut newer = node(2, &ALL, Some(7), 7, 10);
    // Node 2 lost its disk and came back in slot 5, with an entry that node 1 lacks.
    let me = (member_id(2, 9), Slot::new(5), Index::new(40));
    newer.book = Book::new(me, Address::default(), BTreeMap::new(), newer.book.page().clone());
    (newer.record.gate.me.node, newer.record.gate.me.slot) = (me.0, me.1);
    connect(&mut newer, &mut lagging).unwrap();
    let expected = lagging.record.take_newer().unwrap();
    assert_eq!(expected[&me.1].incarnation, Some(me.0.incarnation));
    assert!(lagging.book.expect(me.1, expected[&me.1].clone()));
    assert!(lagging.book.hello(me.1).is_some(), "the lagging member can answer the leader");

    newer.record.gate.me.identity = Some(11);
    assert!(connect(&mut newer, &mut node(1, &ALL, Some(7), 7, 10)).is_err(), "another group");
}

/// Lets a node introduce itself to a member, and ask it how it stands.
fn connect_and_ask(from: &mut Node, to: &mut Node) {
    connect(from, to).unwrap();
    ask(from, to);
}

fn ask(from: &mut Node, to: &mut Node) {
    let (by, address) = (to.record.described(), String::new());
    let ends = Ends { group: GroupId::new(1), hello: Hello::Client, to: by.node.node, address };
    let refusal = Some(to.record.answer_inquiry(&to.book, &from.record.me()));
    assert_eq!(from.record.hear(&from.book, &ends, &Answer { by, refusal }), Err(NoLink::Silent));
}

#[test]
fn a_copy_needs_every_member_and_then_the_newest_entry_that_one_of_them_has() {
    let [mut a, mut b, mut c] = [1, 2, 3].map(|id| node(id, &ALL, Some(7), 7, 50));
    let entry = |index| EntryId::new(Term::new(1), Index::new(index));
    let (own, newest) = (a.record.gate.me.last, entry(12));
    // Node 2 has got the entry since it started.
    b.record.gate.note_last(newest);
    c.record.gate.note_last(own);
    let folder = tempfile::tempdir().unwrap();
    a.record.doubt_folder(folder.path().into());
    assert_eq!(a.record.admission(at(0), &a.book, newest), Founding::Asks);
    ask(&mut a, &mut b);
    ask(&mut a, &mut c);
    assert!(a.record.is_on_trial());
    assert_eq!(a.record.admission(at(0), &a.book, newest), Founding::Asks);
    assert!(!a.record.is_on_trial());
    connect_and_ask(&mut a, &mut b);
    assert_eq!(
        a.record.admission(at(900), &a.book, newest),
        Founding::Asks,
        "a majority is not enough"
    );
    connect_and_ask(&mut a, &mut c);
    b.record.gate.note_last(entry(20));
    connect_and_ask(&mut a, &mut b);
    assert_eq!(a.record.admission(at(901), &a.book, own), Founding::Follows(newest));
    assert_eq!(a.record.admission(at(902), &a.book, newest), Founding::TakesPart);
    assert!(a.record.inquiries(&a.book).is_empty());
}

#[test]
fn a_copy_that_knows_no_other_member_waits_for_those_that_joined_later() {
    let (mut a, folder) = (node(1, &[1], Some(7), 7, 50), tempfile::tempdir().unwrap());
    a.record.doubt_folder(folder.path().into());
    let last = a.record.gate.me.last;
    let verdicts = [0, 1, 2].map(|seconds| a.record.admission(at(seconds), &a.book, last));
    assert_eq!(verdicts, [Founding::Asks, Founding::Asks, Founding::TakesPart]);
}
