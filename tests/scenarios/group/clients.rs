//! The clients that the charter lists, and the holders for which they speak.

use super::states::{ANN, BOB, acquire, custody, name};
use super::world::{LIAR, SMALL, Sip, World};
use quorate::StateMachine;
use quorate::group::{Charter, Decree, Listing, OPERATOR, Offer, client_of, lister_of};
use quorate::id::{ClientId, Members, Slot};
use quorate::lease::custody::{Command, Config, Custody, Response};
use quorate::limits::{MOST, SERVER};
use quorate::replica::Body;
use quorate::rules::RulesNumber;
use quorate::time::Span;

fn listing(client: ClientId, holder: Option<&str>) -> Listing<Command> {
    let (key, holder) = (Some([7; 32]).filter(|_| holder.is_some()), holder.map(name));
    Listing::new(client, key, holder, Some(Command::List { client, holder }))
}

/// A member offers that Ann's client speaks for this holder, and that the group has no other client.
fn offer(world: &mut World<Custody>, member: u8, holder: &str) {
    let mut offer = Offer::new();
    offer.extend(&[listing(ANN, Some(holder)), listing(ClientId::ZERO, None)]).unwrap();
    world.order(lister_of(Slot::new(member)), &Decree::Offer(offer));
    world.run(500);
}

/// What each member answers if this client passes a new lease of Ann on.
fn migrate(world: &mut World<Custody>, client: ClientId) -> Vec<&'static str> {
    let scope = format!("door{}", world.position);
    world.critical(ANN, acquire(&scope, "ann", 600));
    let command =
        Command::Migrate { scope: name(&scope), to: name("cat"), duration: Span::secs(60) };
    let sequence = world.critical(client, command);
    world.run(1_500);
    let word = |at| match world.response(at, client, sequence) {
        Some(Response::Migrated { .. }) => "migrated",
        Some(Response::Waiting { .. }) => "waiting",
        Some(Response::NotListed) => "not listed",
        None => "refused",
        other => panic!("{other:?}"),
    };
    (0..4).map(word).collect()
}

fn without_holders() -> Custody {
    Custody::with_rules(Config::default(), SERVER, RulesNumber::NEWEST)
}

#[test]
fn one_wrong_file_decides_nothing_and_its_member_follows_the_others() {
    let mut world = World::new(SMALL, custody);
    world.restart(0, without_holders());
    world.run(1_000);
    assert_eq!(migrate(&mut world, ANN), ["not listed", "migrated", "migrated", "migrated"]);
    for (member, holder) in [(0, "anne"), (0, "anne"), (1, "ann")] {
        offer(&mut world, member, holder);
        assert_eq!(world.charter.clients().get(ANN), None);
    }
    offer(&mut world, 2, "ann");
    world.critical(ANN, acquire("other", "ann", 600));
    world.run(2_000);
    assert_eq!(migrate(&mut world, ANN), ["migrated"; 4]);
    assert_eq!(
        migrate(&mut world, BOB),
        ["not listed"; 4],
        "only the files of the members have it"
    );
    let state = |at: usize| {
        let mut bytes = Vec::new();
        world.groups[at].replica().state().snapshot(&mut bytes).unwrap();
        bytes
    };
    assert_eq!(state(0), state(1), "the member has fetched the certified state");
}

#[test]
fn only_the_operator_changes_a_listed_client() {
    let mut world = World::new(SMALL, custody);
    (0..2).for_each(|member| offer(&mut world, member, "ann"));
    (0..4).for_each(|member| offer(&mut world, member, "bob"));
    let (liar, to_bob) = (Slot::new(LIAR as u8), listing(ANN, Some("bob")));
    for client in [ANN, client_of(liar), lister_of(liar)] {
        world.order(client, &Decree::List(to_bob.clone()));
        world.order(client, &Decree::Critical(to_bob.command.unwrap()));
    }
    world.run(500);
    world.forge(vec![Body::Due(to_bob.command.unwrap())], world.stamp());
    assert_eq!(migrate(&mut world, ANN), ["migrated"; 4]);
    assert_eq!(migrate(&mut world, lister_of(liar)), ["refused"; 4]);

    world.order(OPERATOR, &Decree::List(to_bob));
    assert_eq!(migrate(&mut world, ANN), ["waiting"; 4]);
    world.order(OPERATOR, &Decree::List(listing(BOB, Some("ann"))));
    assert_eq!(migrate(&mut world, BOB), ["migrated"; 4]);
    world.order(OPERATOR, &Decree::List(listing(BOB, None)));
    assert_eq!(migrate(&mut world, BOB), ["refused"; 4]);
}

#[test]
fn a_client_about_which_the_files_differ_keeps_no_other_from_being_listed() {
    let mut world = World::new(SMALL, custody);
    for (member, holder) in [(0, "bob"), (1, "bobby")] {
        let mut offer = Offer::new();
        offer.extend(&[listing(ANN, Some("ann")), listing(BOB, Some(holder))]).unwrap();
        world.order(lister_of(Slot::new(member)), &Decree::Offer(offer));
    }
    assert!(world.charter.clients().iter().map(|it| it.0).eq([ANN]));
}

#[test]
fn a_restart_with_another_file_undoes_nothing() {
    let mut world = World::new(SMALL, custody);
    (0..2).for_each(|member| offer(&mut world, member, "ann"));
    migrate(&mut world, ANN);
    let holders = |world: &World<Custody>| -> Vec<_> {
        world.groups[0].replica().state().table().list("", None).map(|it| it.1.holder).collect()
    };
    world.restart(0, without_holders());
    world.run(1_000);
    assert_eq!(holders(&world), [name("cat")]);
}

#[test]
fn a_full_list_leaves_sessions_for_the_members_and_a_snapshot_has_it() {
    let mut world = World::new(SMALL, custody);
    world.is_up = [false; 4];
    for client in (1..=MOST.sessions as u64).map(ClientId::new) {
        world.order(OPERATOR, &Decree::List(Listing::new(client, Some([1; 32]), None, None)));
    }
    assert_eq!(world.charter.clients().iter().count(), MOST.sessions - 2 * MOST.members - 2);
    (0..3).for_each(|member| offer(&mut world, member, "ann"));
    assert!(world.charter.clients().is_complete());
    let mut restored = Charter::<_, Sip>::with_rules(Members::first(4), &SMALL, RulesNumber::FIRST);
    let mut bytes = Vec::new();
    world.charter.snapshot(&mut bytes).unwrap();
    restored.restore(&bytes).unwrap();
    assert!(restored == world.charter);
}
