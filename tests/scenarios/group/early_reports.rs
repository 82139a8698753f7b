//! Early reports that name several requests (C16).

use super::clocks::grant_to_ann;
use super::states::{ANN, BOB, Size, acquire, custody};
use super::world::{LIAR, SMALL, World};
use quorate::StateMachine;
use quorate::bounded::List;
use quorate::group::{Charter, Decree, Input, client_of};
use quorate::id::{ClientId, Members, Slot};
use quorate::lease::{Custody, custody::Command};
use quorate::limits::SERVER;
use quorate::rules::RulesNumber;

const CAT: ClientId = ClientId::new(3);

fn arrive(world: &mut World<Size>, client: ClientId) {
    (0..4).for_each(|at| world.step(at, Input::Request { client, sequence: 1 }));
}

/// All members have left the epoch, and their reports wait. These name the requests of Ann and Bob.
fn reporting() -> World<Size> {
    let mut world = World::new(SERVER, Size::default);
    world.is_ordering = false;
    [ANN, BOB].into_iter().for_each(|it| arrive(&mut world, it));
    // The first reports name only one request.
    world.waiting.clear();
    world.run(200);
    assert!(world.waiting.iter().all(|it| matches!(it.2, Decree::ReportForRequests { .. })));
    world
}

/// Orders the requests and then the reports. Returns the clients in the opening. A snapshot restores each state in between.
fn open_after(world: &mut World<Size>, clients: &[ClientId]) -> Vec<ClientId> {
    let (epoch, reports) = (world.charter.opening().epoch, std::mem::take(&mut world.waiting));
    let requests = clients.iter().map(|it| (*it, 1, Decree::Critical(0)));
    for (client, sequence, decree) in requests.chain(reports.into_iter().rev()) {
        world.order_request((client, sequence), &decree);
        let mut bytes = List::<u8, 4_096>::new();
        let mut copy = Charter::with_rules(Members::first(4), &SERVER, RulesNumber::FIRST);
        world.charter.snapshot(&mut bytes).unwrap();
        copy.restore(&bytes).unwrap();
        assert_eq!(copy, world.charter);
    }
    let opening = world.charter.opening();
    opening.commands.iter().filter(|_| opening.epoch > epoch).map(|it| it.client).collect()
}

#[test]
fn the_requests_that_all_reports_name_share_an_opening_in_any_order() {
    for clients in [[ANN, BOB], [BOB, ANN]] {
        assert_eq!(open_after(&mut reporting(), &clients), clients);
    }
}

#[test]
fn a_report_is_repeated_ever_more_rarely_until_it_has_news() {
    let mut world = reporting();
    let mut pauses_with_reports = 0;
    for _ in 0..20 {
        world.waiting.clear();
        world.run(150);
        pauses_with_reports += usize::from(!world.waiting.is_empty());
    }
    assert!((4..=7).contains(&pauses_with_reports), "{pauses_with_reports}");
    for client in (3..8).map(ClientId::new) {
        world.waiting.clear();
        arrive(&mut world, client);
        world.run(200);
        assert_eq!(world.waiting.len(), 4);
    }
}

#[test]
fn a_later_request_that_only_the_liar_names_is_not_stamped_with_the_earlier_ones() {
    for place in 0..3 {
        let mut world = reporting();
        world.run(3_000);
        arrive(&mut world, CAT);
        let own = world.waiting.iter_mut().find(|it| it.0 == client_of(Slot::new(LIAR as u8)));
        let Some((_, _, Decree::ReportForRequests { notes, further, .. })) = own else { panic!() };
        notes.known = u32::MAX;
        further.push((CAT, 1)).unwrap();
        let mut clients = vec![ANN, BOB];
        clients.insert(place, CAT);
        assert_eq!(open_after(&mut world, &clients), clients[..place]);
    }
}

/// The reports that the members send within the longest pause between two repetitions.
fn next_reports(world: &mut World<Custody>) -> Vec<(ClientId, u64, Decree<Command>)> {
    world.waiting.clear();
    world.run(600);
    assert_eq!(world.waiting.len(), 4);
    std::mem::take(&mut world.waiting)
}

/// Beside a lease, the members know Bob's request for 6 s and Cat's for 3 s, and repeat their reports. The council then orders these
/// requests, and three reports that are all dated to Bob's request. Returns the whole seconds that each member's time has lost.
fn seconds_lost_by_opening(clients: &[ClientId]) -> [u64; 4] {
    let mut world = World::new(SMALL, custody);
    grant_to_ann(&mut world, 600);
    world.is_ordering = false;
    let date = world.stamp();
    for client in [BOB, CAT] {
        (0..4).for_each(|at| world.step(at, Input::Request { client, sequence: 1 }));
        world.run(3_000);
    }
    let reports = next_reports(&mut world);
    // No word gives back what the opening takes.
    world.passes = Box::new(|_, _, _| false);
    for client in clients {
        world.order_request((*client, 1), &Decree::Critical(acquire("gate", "bob", 600)));
    }
    let uncounted = client_of(Slot::new(0));
    for (client, _, mut decree) in reports.into_iter().filter(|it| it.0 != uncounted) {
        let Decree::ReportForRequests { report, .. } = &mut decree else { panic!("{decree:?}") };
        report.time = date;
        world.order(client, &decree);
    }
    assert_eq!(world.charter.opening().commands.len(), clients.len());
    let time_of = |at: usize| world.groups[at].replica().time(world.now());
    std::array::from_fn(|at| world.stamp().since(time_of(at)).as_millis() / 1_000)
}

#[test]
fn repeated_reports_take_no_time_from_the_members() {
    assert_eq!(seconds_lost_by_opening(&[BOB]), [0; 4]);
}

#[test]
fn a_command_that_is_dated_back_is_not_as_old_as_an_earlier_one_of_its_opening() {
    assert_eq!(seconds_lost_by_opening(&[BOB, CAT]), [2; 4]);
}
