//! What critical commands promise about a lease, with rules 2.

use quorate::hlc::Stamp;
use quorate::id::{ClientId, EntryId, Index, Term};
use quorate::lease::custody::{Command, Config, Custody, Response};
use quorate::lease::{self, Name, Token};
use quorate::limits::BOARD;
use quorate::rules::RulesNumber;
use quorate::time::Span;
use quorate::{Position, StateMachine};

const ANN: ClientId = ClientId::new(1);
const BOB: ClientId = ClientId::new(2);
/// They speak for no holder.
const UNLISTED: [ClientId; 2] = [ClientId::new(3), ClientId::new(4)];
const DURATION: Span = Span::secs(10);

fn name(text: &str) -> Name {
    Name::new(text).unwrap()
}

fn acquire(holder: &str) -> Command {
    Command::Lease(lease::Command::Acquire {
        scope: name("door"),
        holder: name(holder),
        duration: DURATION,
    })
}

fn renew(token: Token) -> Command {
    Command::Lease(lease::Command::Renew { scope: name("door"), token })
}

fn release(token: Token) -> Command {
    Command::Lease(lease::Command::Release { scope: name("door"), token })
}

fn pass_to_bob(token: Token) -> Command {
    Command::MigrateHeld { scope: name("door"), token, to: name("bob"), duration: DURATION }
}

#[track_caller]
fn token_of(response: Response) -> Token {
    match response {
        Response::Lease(lease::Response::Granted { token, .. })
        | Response::Migrated { token, .. } => token,
        other => panic!("{other:?}"),
    }
}

const fn is_held(response: Response) -> bool {
    matches!(response, Response::Lease(lease::Response::Held { .. }))
}

const RELEASED: Response = Response::Lease(lease::Response::Released);

/// A state that goes through a snapshot after each command.
struct Log {
    custody: Custody,
    index: u64,
    millis: u64,
}

impl Log {
    fn new(rules: RulesNumber) -> Self {
        let config = Config::new(lease::Config::default()).with_holder(ANN, name("ann"));
        let config = config.unwrap().with_holder(BOB, name("bob")).unwrap();
        Self { custody: Custody::with_rules(config, BOARD, rules), index: 0, millis: 0 }
    }

    fn normal(&mut self, client: ClientId, command: Command) -> Response {
        self.apply(Term::new(1), client, command)
    }

    fn critical(&mut self, client: ClientId, command: Command) -> Response {
        self.apply(Term::of_epoch(1), client, command)
    }

    fn apply(&mut self, term: Term, client: ClientId, command: Command) -> Response {
        self.index += 1;
        let at = Position {
            entry: EntryId::new(term, Index::new(self.index)),
            stamp: Stamp::at_millis(self.millis),
        };
        let response = self.custody.apply_for(client, at, &command);
        let mut bytes = quorate::bounded::List::<u8, 1_024>::new();
        self.custody.snapshot(&mut bytes).unwrap();
        self.custody = Self::new(RulesNumber::FIRST).custody;
        self.custody.restore(&bytes).unwrap();
        response
    }
}

#[test]
fn a_late_migration_does_not_take_a_later_lease() {
    let mut log = Log::new(RulesNumber::NEWEST);
    let signed = pass_to_bob(token_of(log.normal(ANN, acquire("ann"))));
    log.millis = 3_600_000;
    token_of(log.normal(ANN, acquire("ann")));
    assert_eq!(log.critical(ANN, signed), Response::Lease(lease::Response::NotHeld));
    assert!(is_held(log.critical(BOB, acquire("bob"))));
}

#[test]
fn a_migration_that_names_its_token_can_be_repeated_and_grants_no_free_scope() {
    let mut log = Log::new(RulesNumber::NEWEST);
    let signed = pass_to_bob(token_of(log.normal(ANN, acquire("ann"))));
    assert_eq!(log.normal(ANN, signed), Response::NotCertified);
    let first = log.critical(ANN, signed);
    assert_eq!(log.critical(ANN, signed), first);
    assert_eq!(log.critical(BOB, acquire("bob")), log.critical(BOB, renew(token_of(first))));
    assert_eq!(log.critical(BOB, release(token_of(first))), RELEASED);
    assert_eq!(log.critical(ANN, signed), Response::Lease(lease::Response::NotHeld));
}

#[test]
fn a_normal_release_frees_a_lease_only_after_the_last_critical_renewal_has_run_out() {
    let mut log = Log::new(RulesNumber::NEWEST);
    let token = token_of(log.critical(ANN, acquire("ann")));
    log.millis = 5_000;
    token_of(log.critical(ANN, renew(token)));
    log.millis = 14_000;
    token_of(log.normal(ANN, renew(token)));
    log.millis = 15_999;
    assert!(is_held(log.normal(ANN, release(token))));
    log.millis = 16_000;
    assert_eq!(log.normal(ANN, release(token)), RELEASED);
}

#[test]
fn with_rules_1_a_normal_release_frees_every_lease() {
    let mut log = Log::new(RulesNumber::FIRST);
    let token = token_of(log.critical(ANN, acquire("ann")));
    assert_eq!(log.normal(BOB, release(token)), RELEASED);
}

#[test]
fn another_client_cannot_release_a_promised_lease_by_renewing_it_first() {
    let [holder, other] = UNLISTED;
    let mut log = Log::new(RulesNumber::NEWEST);
    let token = token_of(log.critical(holder, acquire("cid")));
    assert_eq!(log.critical(holder, release(token)), RELEASED);
    let token = token_of(log.critical(holder, acquire("cid")));
    assert!(is_held(log.critical(other, release(token))));
    token_of(log.critical(other, renew(token)));
    assert!(is_held(log.critical(other, release(token))));
}

/// A lying leader has answered Bob's normal request with Ann's token.
#[test]
fn a_critical_renewal_does_not_confirm_the_lease_of_another_holder() {
    let mut log = Log::new(RulesNumber::NEWEST);
    let token = token_of(log.normal(ANN, acquire("ann")));
    assert!(is_held(log.critical(BOB, renew(token))));
    token_of(log.critical(ANN, renew(token)));
}

#[test]
fn a_client_of_another_holder_cannot_claim_a_lease() {
    let mut log = Log::new(RulesNumber::NEWEST);
    let anns = token_of(log.critical(ANN, acquire("ann")));
    let token = token_of(log.critical(ANN, pass_to_bob(anns)));
    assert!(is_held(log.critical(ANN, acquire("bob"))));
    assert_eq!(token_of(log.critical(BOB, acquire("bob"))), token);
}

#[test]
fn a_forged_claim_neither_blocks_the_holder_nor_lets_the_lease_be_released() {
    let mut log = Log::new(RulesNumber::NEWEST);
    let anns = token_of(log.critical(ANN, acquire("ann")));
    let token = token_of(log.critical(ANN, pass_to_bob(anns)));
    assert_eq!(token_of(log.normal(BOB, acquire("bob"))), token);
    assert!(is_held(log.normal(BOB, release(token))));
    assert!(is_held(log.critical(ANN, acquire("bob"))));
    assert_eq!(token_of(log.critical(BOB, acquire("bob"))), token);
    assert!(is_held(log.critical(BOB, acquire("bob"))), "only one critical command claims it");
}
