//! Backups, and the groups that begin with them.

use super::*;
use quorate::__private::backup::HIGHEST_FLOOR;
use quorate::__private::sandbox::{Backup, Disk, Fuse, Inside};
use quorate::codec::{Malformed, NoRoom, Sink};
use quorate::crdt::Actor;
use quorate::group::Mergeable;
use quorate::id::{GroupId, NodeId};
use quorate::lease::{self, Name, Response, Table};
use quorate::member::client::Refusal;
use quorate::member::{BackupError, Config, Input, NotFounded, Output, RecoverError, Start, Stop};
use quorate::rules::{Policy, RulesNumber};
use quorate::time::Wall;

type Signed = Hybrid<Shop, TestKeys>;

trait AnyMode: Mode<Keys: SandboxKeys> {}
impl<M: Mode<Keys: SandboxKeys>> AnyMode for M {}

/// Runs until a host is told one of the outputs that `outcome` knows.
#[track_caller]
fn told<T>(group: &mut Sandbox<impl AnyMode>, at: usize, outcome: fn(&Output) -> Option<T>) -> T {
    group.run_until(Span::secs(30), |it| it.hosts[at].told.iter().find_map(outcome).is_some());
    let mut all: Vec<_> = group.hosts[at].told.drain(..).filter_map(|it| outcome(&it)).collect();
    assert_eq!(all.len(), 1);
    all.remove(0)
}

#[track_caller]
fn prepared(group: &mut Sandbox<impl AnyMode>, at: usize) -> bool {
    told(group, at, |it| if let Output::Backup(is_ready) = it { Some(*is_ready) } else { None })
}

/// A backup with all commands that were answered.
#[track_caller]
fn backup(group: &mut Sandbox<impl AnyMode>, at: usize) -> Vec<u8> {
    group.run(Span::secs(1));
    group.step(at, Input::Read(1)).unwrap();
    told(group, at, |it| (*it == Output::Readable(1)).then_some(()));
    group.step(at, Input::Backup).unwrap();
    assert!(prepared(group, at));
    let mut bytes = Vec::new();
    member(group, at).backup(&mut bytes).unwrap();
    bytes
}

/// The backup from the files of a host that has lost its power.
fn salvaged(group: &mut Sandbox<impl AnyMode>, at: usize) -> Result<Vec<u8>, BackupError> {
    group.crash(at);
    group.start(at).unwrap();
    let mut bytes = Vec::new();
    group.hosts[at].member.take().unwrap().into_backup(&mut bytes).map(|_| bytes)
}

#[track_caller]
fn found(group: &mut Sandbox<impl AnyMode>) -> Result<(), NotFounded> {
    group.step(0, Input::Found).unwrap();
    told(group, 0, |it| if let Output::Founded(outcome) = it { Some(*outcome) } else { None })
}

/// Founders with the former ids, which wait for the act.
fn waiting<M: AnyMode>(
    old: &Sandbox<M>,
    bytes: &[u8],
    floor: u64,
) -> Result<Sandbox<M>, RecoverError> {
    let config = Sandbox::<M>::successor(&old.config);
    Sandbox::restored(&config, old.state.clone(), &Backup::new(bytes, &old.config, floor), 77)
}

#[track_caller]
fn restored<M: AnyMode>(old: &Sandbox<M>, bytes: &[u8]) -> Sandbox<M> {
    let mut new = waiting(old, bytes, 0).unwrap();
    assert_eq!(found(&mut new), Ok(()));
    new
}

fn refusal<M: AnyMode>(old: &Sandbox<M>, bytes: &[u8]) -> Option<RecoverError> {
    waiting(old, bytes, 0).err()
}

/// A group with a stock of 5, and its backup.
fn stocked<M: ShopMode>(founders: u64) -> (Sandbox<M>, Vec<u8>) {
    let mut old = founded::<M>(founders, 1);
    assert_eq!(stock(&mut old, 5), Outcome::Done(5));
    let bytes = backup(&mut old, founders as usize - 1);
    (old, bytes)
}

fn is_hybrid<M: AnyMode>() -> bool {
    M::Keys::of(0).is_some()
}

fn sell(group: &mut Sandbox<impl ShopMode>, owner: u64) {
    assert!(matches!(
        group.ask(0, &Request::Critical(Command::SellTo(owner))),
        Ok(Outcome::Done(_))
    ));
}

fn life_after_a_restore<M: ShopMode>(founders: u64) {
    let (mut old, bytes) = stocked::<M>(founders);
    assert_eq!(stock(&mut old, 100), Outcome::Done(105));
    let new = &mut waiting(&old, &bytes, 0).unwrap();
    new.run(Span::secs(20));
    assert!(new.members().all(|it| it.status() == Status::Waiting) && new.flights.is_empty());
    assert_eq!(found(new), Ok(()));
    // The hosts give the backup at each start.
    restart_all(new);
    // So many commands replace the first snapshot.
    (6..=400).for_each(|it| assert_eq!(stock(new, 1), Outcome::Done(it)));
    let owner = u64::from(is_hybrid::<M>());
    (0..owner).for_each(|_| sell(new, owner));
    restart_all(new);
    assert_reaches(new, founders as usize, [400, owner, 0]);
    assert_eq!(found(new), Err(NotFounded::Exists));
    new.hosts.iter_mut().for_each(|it| it.backup = None);
    restart_all(new);
    assert_eq!(stock(new, 1), Outcome::Done(401));
    let bytes = backup(new, 0);
    let third = &mut restored(new, &bytes);
    assert_eq!(stock(third, 1), Outcome::Done(402));
    assert!(member(third, 0).applied().entry.index > member(new, 0).applied().entry.index);
}

#[test]
fn a_group_begins_with_a_backup_in_every_mode() {
    life_after_a_restore::<Plain>(1);
    life_after_a_restore::<Plain>(3);
    life_after_a_restore::<Merging<Plain>>(2);
    life_after_a_restore::<Signed>(4);
    life_after_a_restore::<Full>(4);
}

fn other_nodes_begin_and_a_further_one_joins<M: ShopMode>() {
    let (old, bytes) = stocked::<M>(4);
    let mut config = Config::new(GroupId::new(9), (11..=15).map(Sandbox::<M>::node));
    if let Some(key) = M::Keys::of(quorate::group::OPERATOR.number()) {
        config = config.with_operator(quorate::member::Keys::public(&key));
    }
    let config = config.with_explicit_founding().with_frame_size(500);
    let backup = Backup::new(&bytes, &old.config, 0);
    let new = &mut Sandbox::<M>::restored(&config, Shop::default(), &backup, 2).unwrap();
    assert_eq!(found(new), Ok(()));
    let at = new.add_host(NodeId::new(16), Disk::default()).unwrap();
    new.hosts[at].backup = Some(backup);
    assert_eq!(new.start(at), Err(BackupError::NotFounder.into()));
    new.hosts[at].backup = None;
    new.start(at).unwrap();
    if let Some(key) = M::Keys::of(16) {
        let add = Request::Add(NodeId::new(16), quorate::member::Keys::public(&key));
        assert_eq!(new.ask(OPERATOR, &add), Ok(Outcome::Changed));
    }
    assert_eq!(stock(new, 1), Outcome::Done(6));
    assert_reaches(new, 6, [6, 0, 0]);
}

#[test]
fn the_new_group_may_have_other_nodes_and_limits() {
    other_nodes_begin_and_a_further_one_joins::<Plain>();
    other_nodes_begin_and_a_further_one_joins::<Full>();
}

fn former_members_and_clients_stay_outside<M: ShopMode>() {
    let (mut old, bytes) = stocked::<M>(4);
    let same = old.config.clone().with_explicit_founding();
    let backup = Backup::new(&bytes, &old.config, 0);
    let refused = Sandbox::<M>::restored(&same, Shop::default(), &backup, 2).err();
    assert_eq!(refused, Some(BackupError::SameGroup.into()));

    // The former group has applied this command, and its client has not heard that.
    let kind = if is_hybrid::<M>() { Request::Critical } else { Request::Normal };
    begin(&mut old, 0, &kind(Command::Stock(10)));
    assert!(
        old.run_until(Span::secs(5), |it| it.members().any(|it| it.state().figures()[0] == 15))
    );
    let new = &mut waiting(&old, &bytes, 0).unwrap();
    new.now = old.now;
    new.users = std::mem::take(&mut old.users);
    new.hosts.append(&mut old.hosts);
    // One former member runs on under its id, and reaches the new ones.
    new.hosts.truncate(5);
    assert_eq!(found(new), Ok(()));
    new.run(Span::secs(30));
    assert_eq!(new.users[0].outcome.take(), Some(Outcome::Unknown));
    assert!(new.hosts[1].told.contains(&Output::Foreign(NodeId::new(1))));
    new.hosts[4].kill();
    assert_eq!(new.ask(1, &kind(Command::Stock(20))), Ok(Outcome::Refused(Refusal::OtherConfig)));
    new.users[0] = new.new_user(0).unwrap();
    assert_eq!(stock(new, 1), Outcome::Done(6));
    assert_reaches(new, 4, [6, 0, 0]);
}

#[test]
fn the_two_groups_never_mix() {
    former_members_and_clients_stay_outside::<Plain>();
    former_members_and_clients_stay_outside::<Full>();
}

fn founders_need_one_origin<M: ShopMode>() {
    let (mut old, first) = stocked::<M>(4);
    stock(&mut old, 1);
    let second = backup(&mut old, 0);
    let right = Some(Backup::new(&first, &old.config, 0));
    let others = [Backup::new(&second, &old.config, 0), Backup::new(&first, &old.config, 1 << 50)];
    for wrong in others.map(Some).into_iter().chain([None]) {
        for (at, named) in [(2, 3..=3), (0, 2..=4)] {
            let new = &mut waiting(&old, &first, 0).unwrap();
            new.hosts[at].backup = wrong.clone();
            new.start(at).unwrap();
            let Err(NotFounded::OtherBackup(node)) = found(new) else { panic!() };
            assert!(named.contains(&node.number()));
            new.run(Span::secs(5));
            assert!(new.members().all(|it| it.status() == Status::Waiting));
            // No act has chosen these files, so the right backup replaces them.
            new.hosts[at].backup = right.clone();
            new.start(at).unwrap();
            assert_eq!(found(new), Ok(()));
            assert_reaches(new, 4, [5, 0, 0]);
        }
    }
}

#[test]
fn founders_with_different_backups_or_floors_found_nothing() {
    founders_need_one_origin::<Plain>();
    founders_need_one_origin::<Full>();
}

#[test]
fn a_backup_never_replaces_files_that_are_in_use() {
    let (mut old, first) = stocked::<Plain>(3);
    let new = &mut restored(&old, &first);
    stock(&mut old, 1);
    let second = backup(&mut old, 0);
    let in_use = Err(BackupError::FilesInUse.into());
    for (bytes, floor) in [(&second, 0), (&first, 1)] {
        new.hosts[0].backup = Some(Backup::new(bytes, &old.config, floor));
        assert_eq!(new.start(0), in_use);
    }
    // The files of the former group, and those of a group that began empty.
    new.hosts[1].disk = old.hosts[1].disk.clone();
    assert_eq!(new.start(1), in_use);
    let empty = &mut Sandbox::<Plain>::new(&new.config, Shop::default(), 3).unwrap();
    assert_eq!(found(empty), Ok(()));
    empty.hosts[0].backup = new.hosts[1].backup.clone();
    assert_eq!(empty.start(0), in_use);
}

fn an_erased_founder_stops<M: ShopMode>() {
    let (old, bytes) = stocked::<M>(4);
    let new = &mut restored(&old, &bytes);
    assert_eq!(stock(new, 1), Outcome::Done(6));
    new.hosts[3].disk = Disk::default();
    new.start(3).unwrap();
    new.run(Span::secs(5));
    assert_eq!(member(new, 3).status(), Status::Stopped(Stop::FoundedWithout));
    // If all lose their files, the backup alone founds nothing.
    new.hosts.iter_mut().for_each(|it| it.kill());
    new.run(Span::secs(1));
    new.hosts.iter_mut().for_each(|it| it.disk = Disk::default());
    restart_all(new);
    new.run(Span::secs(20));
    assert!(new.members().all(|it| it.status() == Status::Waiting));
}

#[test]
fn a_backup_does_not_mend_a_lost_disk() {
    an_erased_founder_stops::<Plain>();
    an_erased_founder_stops::<Full>();
}

#[test]
fn a_restored_founder_waits_for_the_act_also_without_the_option() {
    let (old, bytes) = stocked::<Plain>(1);
    let new = &mut waiting(&old, &bytes, 0).unwrap();
    new.run(Span::secs(1));
    new.config = Config::new(GroupId::new(2), [Sandbox::<Plain>::node(1)]).with_limits(SMALL);
    assert_eq!(new.start(0), Err(BackupError::NotFounder.into()));
    new.hosts[0].backup = None;
    new.start(0).unwrap();
    new.run(Span::secs(20));
    assert_eq!(member(new, 0).status(), Status::Waiting);
    assert_eq!(found(new), Ok(()));
    assert_eq!(stock(new, 1), Outcome::Done(6));
}

fn crashes_at_each_output<M: ShopMode>(founders: u64) {
    let (old, bytes) = stocked::<M>(founders);
    for (at, outputs) in [0, 1].into_iter().flat_map(|at| (0..60).map(move |it| (at, it))) {
        let new = &mut waiting(&old, &bytes, 0).unwrap();
        new.hosts[at].fuse = Some(Fuse::After(outputs));
        new.step(0, Input::Found).unwrap();
        assert!(new.run_until(Span::secs(30), |it| it.hosts[at].member.is_none()));
        new.hosts[at].fuse = None;
        restart_all(new);
        new.hosts[0].told.clear();
        assert!(matches!(found(new), Ok(()) | Err(NotFounded::Exists)), "{at} {outputs}");
        assert_eq!(stock(new, 1), Outcome::Done(6), "{at} {outputs}");
        assert_reaches(new, founders as usize, [6, 0, 0]);
    }
}

#[test]
fn a_restore_survives_a_crash_at_any_step() {
    crashes_at_each_output::<Plain>(3);
    crashes_at_each_output::<Full>(4);
}

fn bad_bytes_are_refused<M: ShopMode>() {
    let (old, bytes) = stocked::<M>(4);
    let damaged = Some(BackupError::Damaged.into());
    for at in 0..bytes.len() {
        let mut changed = bytes.clone();
        changed[at] ^= 0x80;
        assert_eq!(refusal(&old, &changed), damaged, "{at}");
        assert_eq!(refusal(&old, &bytes[..at]), damaged, "{at}");
    }
    assert_eq!(refusal(&old, &[&bytes[..], &[0]].concat()), damaged);
    assert_eq!(refusal(&old, &old.hosts[0].disk.durable.concat()), damaged);
    let newer = Backup::changed(&bytes, |it| it[7] += 1);
    assert_eq!(refusal(&old, &newer), Some(BackupError::Unreadable.into()));
    let foreign = backup(&mut restored(&old, &bytes), 0);
    assert_eq!(refusal(&old, &foreign), Some(BackupError::OtherGroup.into()));
}

#[test]
fn a_damaged_cut_foreign_or_newer_backup_is_refused() {
    bad_bytes_are_refused::<Plain>();
    bad_bytes_are_refused::<Full>();
}

#[test]
fn a_backup_keeps_its_mode_but_may_gain_or_lose_merging() {
    let (plain, of_plain) = stocked::<Plain>(4);
    let (full, of_full) = stocked::<Full>(4);
    assert_eq!(refusal(&plain, &of_full), Some(BackupError::OtherMode.into()));
    assert_eq!(refusal(&full, &of_plain), Some(BackupError::OtherMode.into()));
    assert_eq!(
        stock(&mut restored(&founded::<Merging<Plain>>(4, 2), &of_plain), 1),
        Outcome::Done(6)
    );
    assert_eq!(stock(&mut restored(&founded::<Signed>(4, 2), &of_full), 1), Outcome::Done(6));
}

#[test]
fn no_change_of_a_certified_backup_changes_the_state() {
    let (old, bytes) = stocked::<Signed>(4);
    let first = waiting(&old, &bytes, 0).unwrap();
    let mut uncertified = 0;
    for at in 0..bytes.len() - 8 {
        match waiting(&old, &Backup::changed(&bytes, |it| it[at] ^= 1), 0) {
            // One of several signatures is wrong.
            Ok(new) => {
                assert_eq!(member(&new, 0).state(), member(&first, 0).state(), "{at}");
                assert_eq!(member(&new, 0).applied(), member(&first, 0).applied(), "{at}");
            }
            Err(why) => uncertified += usize::from(why == BackupError::Uncertified.into()),
        }
    }
    assert!(uncertified > bytes.len() / 2);
}

#[test]
fn a_certified_backup_needs_more_contacts_than_may_lie() {
    let (mut old, bytes) = stocked::<Signed>(4);
    old.config = old.config.clone().with_contacts([1, 7, 8, 9].map(Sandbox::<Signed>::node));
    assert_eq!(refusal(&old, &bytes), Some(BackupError::Uncertified.into()));
    old.config = old.config.clone().with_contacts([1, 2, 3, 9].map(Sandbox::<Signed>::node));
    assert_eq!(refusal(&old, &bytes), None);
}

#[test]
fn a_hybrid_group_whose_founders_have_left_is_restored_with_its_last_members() {
    let old = &mut founded::<Signed>(4, 1);
    assert_eq!(stock(old, 5), Outcome::Done(5));
    backup(old, 3);
    for id in 5..=7 {
        let at = old.add_host(NodeId::new(id), Disk::default()).unwrap();
        let key = quorate::member::Keys::public(&TestKeys::of(id).unwrap());
        let replace = Request::Replace { old: NodeId::new(id - 4), new: NodeId::new(id), key };
        assert_eq!(old.ask(OPERATOR, &replace), Ok(Outcome::Changed));
        assert!(old.run_until(Span::secs(30), |it| member(it, at).status() == Status::Running));
        old.run(Span::secs(3));
        // A member has a backup also before the new council has decided anything.
        assert!(member(old, 3).backup(&mut Vec::new()).is_ok());
        old.config = old.config.clone().with_contacts((id - 3..=id).map(Sandbox::<Signed>::node));
    }
    let bytes = backup(old, 6);
    assert_eq!(stock(&mut restored(old, &bytes), 1), Outcome::Done(6));
    old.config = old.config.clone().with_contacts((1..=4).map(Sandbox::<Signed>::node));
    assert_eq!(refusal(old, &bytes), Some(BackupError::Uncertified.into()));
}

#[test]
fn a_request_for_a_backup_has_one_outcome() {
    let group = &mut founded::<Signed>(4, 1);
    assert_eq!(member(group, 0).backup(&mut Vec::new()), Err(BackupError::Empty));
    group.hosts[0].sides = 2;
    group.step(0, Input::Backup).unwrap();
    assert_eq!(group.step(0, Input::Backup), Err(quorate::limits::Limit::Requests.into()));
    assert!(!prepared(group, 0));
    group.hosts[0].sides = 1;
    group.crash(3);
    // The others heed the second request after their pause.
    for stocked in [1, 2] {
        assert_eq!(stock(group, 1), Outcome::Done(stocked));
        let bytes = backup(group, 0);
        assert_eq!(member(&waiting(group, &bytes, 0).unwrap(), 0).state().figures()[0], stocked);
    }
    let full = &mut quorate::bounded::List::<u8, 100>::new();
    assert_eq!(member(group, 0).backup(full), Err(BackupError::NoRoom));
}

#[test]
fn a_hybrid_group_with_rules_7_is_restored_and_upgraded_later() {
    let config = Sandbox::<Signed>::config(4).with_limits(SMALL).with_upgrades(Policy::Keep);
    let old = &mut Sandbox::<Signed>::new(&config, Shop::default(), 1).unwrap();
    assert_eq!(stock(old, 5), Outcome::Done(5));
    let bytes = backup(old, 0);
    let new = &mut restored(old, &bytes);
    sell(new, 3);
    assert_eq!(member(new, 0).rules_number(), RulesNumber::new(7).unwrap());
    new.config = new.config.clone().with_upgrades(Policy::Raise);
    restart_all(new);
    assert!(
        new.run_until(Span::secs(30), |it| member(it, 0).rules_number() == RulesNumber::NEWEST)
    );
}

fn the_version_stays<M: ShopMode>() {
    let with_release = |group: &mut Sandbox<M>, release| {
        group.select_release = shop::select_release;
        group.hosts.iter_mut().for_each(|it| it.release = release);
        restart_all(group);
    };
    let old = &mut founded::<M>(4, 1);
    with_release(old, 2);
    assert!(old.run_until(Span::secs(30), |it| it.members().all(|it| it.group_version() == 2)));
    let bytes = backup(old, 0);
    shop::select_release(1);
    assert_eq!(refusal(old, &bytes), Some(BackupError::Unreadable.into()));
    shop::select_release(2);
    let new = &mut restored(old, &bytes);
    with_release(new, 2);
    let kind = if is_hybrid::<M>() { Request::Critical } else { Request::Normal };
    assert_eq!(new.ask(0, &kind(Command::Bonus(3))), Ok(Outcome::Done(3)));
    assert_eq!(new.ask(0, &Request::Normal(Command::Bonus(3))), Ok(Outcome::Done(6)));
}

#[test]
fn a_backup_of_a_later_version_needs_that_program() {
    the_version_stays::<Plain>();
    the_version_stays::<Signed>();
}

fn a_large_state_is_restored<M: ShopMode>() {
    let old = &mut founded::<M>(4, 1);
    let name = |nth: u64| format!("{nth:500}");
    (0..40).for_each(|it| {
        assert_eq!(old.ask(0, &Request::Normal(Command::Like(name(it)))), Ok(Outcome::Done(0)))
    });
    let backup = Backup::new(&backup(old, 0), &old.config, 0);
    let config = Sandbox::<M>::successor(&old.config).with_limits(Limits {
        snapshot: 16_000,
        sessions: 16,
        ..SMALL
    });
    let new = &mut Sandbox::<M>::restored(&config, Shop::default(), &backup, 1).unwrap();
    assert_eq!(found(new), Ok(()));
    let like = Request::Normal(Command::Like(name(99)));
    assert_eq!(new.ask(0, &like), Ok(Outcome::Refused(Refusal::StateTooLarge)));
    (0..30).for_each(|it| {
        assert_eq!(new.ask(0, &Request::Normal(Command::Unlike(name(it)))), Ok(Outcome::Done(0)))
    });
    new.run(Span::secs(1));
    assert_eq!(new.ask(0, &like), Ok(Outcome::Done(0)));
    assert_reaches(new, 4, [0, 0, 11]);
}

#[test]
fn a_state_above_the_new_limit_takes_only_commands_that_shrink_it() {
    a_large_state_is_restored::<Plain>();
    a_large_state_is_restored::<Signed>();
}

/// A command appends so many bytes. The response is the length.
#[derive(Clone, Default)]
struct Blob(Vec<u8>);

impl quorate::StateMachine for Blob {
    type Command = u32;
    type Response = u64;

    fn apply(&mut self, _: quorate::Position, more: &u32) -> u64 {
        self.0.resize(self.0.len() + *more as usize, 7);
        self.0.len() as u64
    }
    fn snapshot<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        sink.put(&self.0)
    }
    fn restore(&mut self, bytes: &[u8]) -> Result<(), Malformed> {
        self.0 = bytes.to_vec();
        Ok(())
    }
}

fn megabytes_are_restored<M: AnyMode<State = Blob>>() {
    const BYTES: u32 = 5 << 20;
    let config = Sandbox::<M>::config(4).for_streams();
    let old = &mut Sandbox::<M>::new(&config, Blob::default(), 1).unwrap();
    assert_eq!(old.ask(0, &Request::Normal(BYTES)), Ok(Outcome::Done(BYTES.into())));
    let bytes = backup(old, 0);
    let new = &mut restored(old, &bytes);
    new.hosts.iter_mut().for_each(|it| it.backup = None);
    restart_all(new);
    assert_eq!(new.ask(0, &Request::Normal(1)), Ok(Outcome::Done((BYTES + 1).into())));
}

#[test]
fn a_state_of_megabytes_is_restored() {
    megabytes_are_restored::<Raft<Blob>>();
    megabytes_are_restored::<Hybrid<Blob, TestKeys>>();
}

type Kind = fn(lease::Command) -> Request<lease::Command>;

/// The token, if the lease is granted.
fn acquire<M: AnyMode<State = Table>>(
    group: &mut Sandbox<M>,
    kind: Kind,
    holder: &str,
) -> Option<u64> {
    let (scope, holder) = (Name::new("door").unwrap(), Name::new(holder).unwrap());
    let command = lease::Command::Acquire { scope, holder, duration: Span::secs(60) };
    match group.ask(0, &kind(command)).unwrap() {
        Outcome::Done(Response::Granted { token, .. }) => Some(token.index().number()),
        Outcome::Done(_) => None,
        other => panic!("{other:?}"),
    }
}

fn leases_and_tokens<M: AnyMode<State = Table>>(kind: Kind) {
    let table = Table::new(lease::Config::default(), SMALL);
    let mut old = Sandbox::<M>::new(&Sandbox::<M>::config(4), table, 1).unwrap();
    let mut last = acquire(&mut old, kind, "ann").unwrap();
    // The second floor is below the tokens of its backup.
    for (floor, holder, hours) in [(1 << 50, "bob", 24), (7, "eve", -24), (HIGHEST_FLOOR, "ann", 0)]
    {
        let bytes = backup(&mut old, 0);
        for too_high in [HIGHEST_FLOOR + 1, u64::MAX - 1, u64::MAX] {
            assert_eq!(waiting(&old, &bytes, too_high).err(), Some(BackupError::Floor.into()));
        }
        let mut new = waiting(&old, &bytes, floor).unwrap();
        let micros = old.now.wall.unwrap().as_micros().saturating_add_signed(hours * 3_600_000_000);
        new.now.wall = Some(Wall::from_micros(micros));
        restart_all(&mut new);
        assert_eq!(found(&mut new), Ok(()));
        new.run(Span::secs(50));
        assert_eq!(acquire(&mut new, kind, holder), None, "the lease had nearly a minute left");
        new.run(Span::secs(30));
        let token = acquire(&mut new, kind, holder).unwrap();
        assert!(token > floor.max(last) && token < 1 << 53);
        last = token;
        old = new;
    }
    let bytes = backup(&mut old, 0);
    assert_eq!(refusal(&old, &bytes), Some(BackupError::Floor.into()));
}

#[test]
fn a_lease_keeps_its_time_and_new_tokens_are_above_the_floor_and_the_backup() {
    leases_and_tokens::<Raft<Table>>(Request::Normal);
    leases_and_tokens::<Hybrid<Table, TestKeys>>(Request::Critical);
}

#[test]
fn a_survivor_gives_its_whole_log() {
    let old = &mut founded::<Plain>(3, 1);
    assert_eq!(stock(old, 5), Outcome::Done(5));
    old.run(Span::secs(1));
    let at = leader(old);
    old.hosts[at].sides = 2;
    begin(old, 0, &Request::Normal(Command::Stock(10)));
    old.run(Span::millis(50));
    assert_eq!(member(old, at).state().figures()[0], 5, "the command is not committed");
    let [longer, shorter] = [at, (at + 1) % 3].map(|it| salvaged(old, it).unwrap());
    assert_eq!(stock(&mut restored(old, &longer), 0), Outcome::Done(15));
    assert_eq!(stock(&mut restored(old, &shorter), 0), Outcome::Done(5));
    old.hosts[0].disk = Disk::default();
    assert_eq!(salvaged(old, 0), Err(BackupError::Empty));
}

#[test]
fn a_survivor_whose_state_fails_gives_no_backup() {
    let old = &mut founded::<Plain>(1, 1);
    assert_eq!(old.ask(0, &Request::Normal(Command::Risky(5))), Ok(Outcome::Done(5)));
    old.select_release = shop::select_release;
    old.hosts[0].release = 1;
    assert_eq!(salvaged(old, 0), Err(BackupError::Unusable));
    old.hosts[0].release = 3;
    let bytes = salvaged(old, 0).unwrap();
    assert_eq!(stock(&mut restored(old, &bytes), 0), Outcome::Done(5));
}

#[test]
fn a_hybrid_survivor_gives_only_its_certified_state() {
    let old = &mut founded::<Full>(4, 1);
    assert_eq!(salvaged(old, 3), Err(BackupError::Empty));
    assert_eq!(stock(old, 5), Outcome::Done(5));
    backup(old, 0);
    assert_eq!(stock(old, 10), Outcome::Done(15));
    old.run(Span::secs(1));
    let bytes = salvaged(old, 1).unwrap();
    assert_eq!(stock(&mut restored(old, &bytes), 0), Outcome::Done(5));
}

#[test]
fn each_survivor_has_a_backup_if_the_quorum_is_lost_during_a_certification() {
    let mut stocks = std::collections::BTreeSet::new();
    for pause in 0..60 {
        let (mut old, _) = stocked::<Signed>(4);
        let old = &mut old;
        sell(old, 1);
        assert_eq!(stock(old, 10), Outcome::Done(15));
        old.hosts.iter_mut().for_each(|it| it.sync_time = Span::millis(3));
        old.step(0, Input::Backup).unwrap();
        let end = old.now.mono.after(Span::millis(2 * pause));
        old.run_until(Span::secs(1), |it| {
            assert!(it.members().all(|it| it.backup(&mut Vec::new()).is_ok()));
            it.now.mono >= end
        });
        (0..4).for_each(|at| old.crash(at));
        for at in 0..4 {
            // This start writes an image.
            old.start(at).unwrap();
            old.run(Span::millis(pause % 2 * 100));
            let bytes = salvaged(old, at).unwrap();
            assert_eq!(refusal(old, &bytes), None);
            old.crash(at);
            if at == 0 {
                stocks.insert(format!("{:?}", stock(&mut restored(old, &bytes), 0)));
            }
        }
    }
    assert_eq!(Vec::from_iter(stocks), ["Done(15)", "Done(5)"]);
}

/// Lets one member alone take a like.
fn like_alone<M: ShopMode>(group: &mut Sandbox<Merging<M>>, at: usize, by: &str) {
    group.hosts[at].sides = 2;
    assert!(group.run_until(Span::secs(60), |it| member(it, at).is_degraded()));
    let config = group.config.clone();
    group.config = config.clone().with_contacts([Sandbox::<M>::node(at as u64 + 1)]);
    group.users[1] = group.new_user(1).unwrap();
    group.config = config;
    assert!(matches!(
        group.ask(1, &Request::Anyway(Command::Like(by.into()))),
        Ok(Outcome::Unmerged(_))
    ));
}

fn unmerged_changes<M: ShopMode>() {
    let (mut old, before) = stocked::<Merging<M>>(4);
    like_alone(&mut old, 0, "ann");
    old.hosts[0].sides = 4;
    like_alone(&mut old, 1, "bob");
    let mut running = Vec::new();
    member(&old, 0).backup(&mut running).unwrap();
    assert_reaches(&mut restored(&old, &running), 4, [5, 0, 0]);
    let of_ann = u64::from(!is_hybrid::<M>());
    let of_survivor = salvaged(&mut old, 0).unwrap();
    assert_reaches(&mut restored(&old, &of_survivor), 4, [5, 0, of_ann]);

    // The new member in a former one's slot takes a change first. It must not hide that one's.
    let new = &mut restored(&old, &before);
    new.run(Span::secs(60));
    like_alone(new, 1, "eve");
    new.hosts[1].sides = 1;
    assert_reaches(new, 4, [5, 0, 1]);
    old.start(1).unwrap();
    let group = member(new, 0).state().document();
    let own = member(&old, 1).unmerged().unwrap().document().handed_in_to(group);
    let part = own.missing(&group.wanted().except(Actor::LOG), 500).unwrap();
    assert!(part.is_last);
    assert_eq!(new.ask(0, &Request::Normal(Shop::merge(part.delta))), Ok(Outcome::Done(5)));
    assert_reaches(new, 4, [5, 0, 2]);
}

#[test]
fn unmerged_changes_come_with_a_raft_survivor_or_are_handed_in() {
    unmerged_changes::<Plain>();
    unmerged_changes::<Signed>();
}

#[test]
fn a_hybrid_newcomer_is_a_later_actor_than_the_former_member_in_its_slot() {
    let (old, bytes) = stocked::<Full>(5);
    let config = Sandbox::<Full>::successor(&Sandbox::<Full>::config(4));
    let backup = Backup::new(&bytes, &old.config, 0);
    let new = &mut Sandbox::<Full>::restored(&config, Shop::default(), &backup, 2).unwrap();
    assert_eq!(found(new), Ok(()));
    new.add_host(NodeId::new(5), Disk::default()).unwrap();
    let key = quorate::member::Keys::public(&TestKeys::of(5).unwrap());
    assert_eq!(new.ask(OPERATOR, &Request::Add(NodeId::new(5), key)), Ok(Outcome::Changed));
    assert_reaches(new, 5, [5, 0, 0]);
    let actor = |group: &Sandbox<Full>| Inside::of(member(group, 4)).actor.unwrap();
    assert!(actor(new) > actor(&old));
}

fn from_format_1<M: ShopMode>(name: &str, founders: u64, figures: [u64; 3], digest: u64) {
    let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/scenarios/member/format-1");
    let old = &mut founded::<M>(founders, 1);
    old.crash(0);
    old.hosts[0].disk.durable = [Vec::new(), std::fs::read(format!("{folder}/{name}-0")).unwrap()];
    let bytes = salvaged(old, 0).unwrap();
    assert_eq!(quorate::codec::digest(&bytes), digest, "the format of backups has changed");
    let new = &mut restored(old, &bytes);
    assert_reaches(new, founders as usize, figures);
    assert_eq!(stock(new, 1), Outcome::Done(figures[0] + 1));
}

#[test]
fn a_survivor_of_the_first_release_begins_a_group() {
    from_format_1::<Plain>("raft", 1, [5, 0, 1], 12_322_518_190_063_834_786);
    // The last sale and the like came after the certified state.
    from_format_1::<Full>("merging-hybrid", 4, [5, 6, 0], 13_328_945_945_705_807_507);
}

#[test]
fn a_member_in_a_static_begins_with_a_backup() {
    let (old, bytes) = stocked::<Plain>(1);
    let config = Sandbox::<Plain>::successor(&old.config);
    let start =
        Start::new(&config, NodeId::new(1), Shop::default(), 1).from_backup(bytes, &old.config, 0);
    let place = &mut std::mem::MaybeUninit::uninit();
    let member = Member::<Plain>::recover_in(place, old.now, start, [&[], &[]]).unwrap();
    assert_eq!(member.state().figures(), [5, 0, 0]);
}

/// Whether the group takes a command after which its state is larger than a snapshot of 4,096 bytes.
fn passes_its_limit(group: &mut Sandbox<impl AnyMode<State = Blob>>) -> bool {
    assert!(matches!(group.ask(0, &Request::Normal(1_000)), Ok(Outcome::Done(_))));
    group.ask(0, &Request::Normal(5_000)).unwrap() != Outcome::Refused(Refusal::StateTooLarge)
}

fn restore_for_boards<M: AnyMode<State = Blob>>() {
    let limits = Limits { snapshot: 4_096, sessions: 8, members: 4, ..SMALL };
    let for_servers = Sandbox::<M>::config(4).with_limits(limits);
    let for_boards = for_servers.clone().for_boards();
    for (former, next) in [(&for_servers, &for_boards), (&for_boards, &for_servers)] {
        let old = &mut Sandbox::<M>::new(former, Blob::default(), 1).unwrap();
        old.run(Span::secs(2));
        let backup = Backup::new(&backup(old, 0), former, 0);
        assert_eq!(passes_its_limit(old), *former == for_servers);
        let config = Sandbox::<M>::successor(next);
        let new = &mut Sandbox::<M>::restored(&config, Blob::default(), &backup, 77).unwrap();
        assert_eq!(found(new), Ok(()));
        assert_eq!(passes_its_limit(new), *next == for_servers);
    }
}

#[test]
fn servers_have_a_ceiling_only_if_their_own_founding_is_for_boards() {
    restore_for_boards::<Raft<Blob>>();
    restore_for_boards::<Hybrid<Blob, TestKeys>>();
}
