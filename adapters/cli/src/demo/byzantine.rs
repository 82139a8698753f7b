//! `quorate demo --bft`: a Byzantine group of four processes, one of which is faulty. A client accepts an
//! answer that two members give alike.
//!
//! Member 0 is the first primary. After a while it equivocates: it makes two proposals for one position. It
//! sends both to one member, and then nothing more. The others prove the equivocation and change the view.
//! Then the demo kills and restarts member 2 again and again. No client may see two answers that contradict
//! each other, and no correct member may be accused.

use super::nodes::{Nodes, Plan, Signer};
use super::relay::Relays;
use super::{conclude, own_name, say, wait_until, words};
use crate::arguments::Kind;
use crate::council::asking::connect;
use crate::output::report;
use quorate::lease::{Command, Name, Response, Table, Token};
use quorate::time::Span;
use quorate_host::group::council::{Answered, Asked};
use quorate_host::service::lease::{Answer, Query};
use quorate_host::sorted::SortedMap;
use quorate_std::council::client::Client;
use std::process::ExitCode;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

const COUNT: usize = 4;
const CLIENTS: usize = 3;
/// How long a client waits for an answer.
const PATIENCE: Duration = Duration::from_secs(30);
/// The member that equivocates.
const LIAR: usize = 0;
/// The member that the demo kills and restarts.
const KILLED: usize = 2;
/// How many correct votes the liar sends before it equivocates.
const LIES_AFTER: u32 = 25;
/// How many requests the group must answer between two events of the demo.
const ANSWERS_BETWEEN: u64 = 30;

/// Runs the demo; the last line of standard output is the verdict.
pub(crate) fn run(kills: u32) -> ExitCode {
    conclude(play(kills))
}

/// Starts the members. `liar` says which one equivocates, and when.
pub(super) fn start_members(
    name: &str,
    signers: Vec<Signer>,
    liar: Option<(usize, u32)>,
) -> Result<Nodes, String> {
    let settings = "request_timeout_ms = 500\n".to_owned();
    let plan = Plan { settings, signers, liar, ..Plan::new(Kind::Byzantine, COUNT) };
    Nodes::start(&own_name(name), plan, Relays::none(COUNT).map_err(words)?)
}

/// Whether a view with another primary than the liar has begun.
fn has_another_primary(members: &Nodes) -> bool {
    let of_liar = format!("member {LIAR} proposes");
    let is_by_another = |line: &str| line.ends_with("proposes") && !line.ends_with(&of_liar);
    (0..COUNT).filter(|by| *by != LIAR).any(|by| members.log(by).lines().any(is_by_another))
}

/// The accusations in the members' logs: the accuser, and the log line.
fn accusations(members: &Nodes) -> Vec<(usize, String)> {
    let accuses = |line: &&str| line.contains("is proved to lie");
    (0..COUNT)
        .flat_map(|by| {
            let log = members.log(by);
            let lines: Vec<_> = log.lines().filter(accuses).map(str::to_owned).collect();
            lines.into_iter().map(move |line| (by, line))
        })
        .collect()
}

/// What the clients observed.
#[derive(Default)]
struct Observed {
    answered: AtomicU64,
    unknown: AtomicU64,
    stale: AtomicU64,
    is_over: AtomicBool,
    /// The newest fencing token of each scope that is held.
    tokens: Mutex<SortedMap<String, Token>>,
    wrong: Mutex<Vec<String>>,
    longest: Mutex<Duration>,
}

impl Observed {
    fn wrong(&self, what: String) {
        self.wrong.lock().unwrap_or_else(PoisonError::into_inner).push(what);
    }
}

fn play(kills: u32) -> Result<(), String> {
    let (start, signers) = (Instant::now(), (0..CLIENTS).map(Signer::numbered).collect());
    let members = start_members("bft", signers, Some((LIAR, LIES_AFTER)))?;
    let folder = members.folder().display();
    say(start, &format!("{COUNT} members run, with their keys and disks in {folder}"));
    let seen = Arc::new(Observed::default());
    let clients: Vec<_> =
        (0..CLIENTS).map(|id| client(&members, id, &seen)).collect::<Result<_, _>>()?;
    let more = |seen: &Observed, what: &str| {
        let before = seen.answered.load(Ordering::Relaxed);
        let enough = || seen.answered.load(Ordering::Relaxed) >= before + ANSWERS_BETWEEN;
        wait_until(enough, &format!("clients get no answers {what}"))
    };
    more(&seen, "at the beginning")?;
    let is_caught = || accusations(&members).iter().any(|(_, line)| accuses(line, LIAR));
    wait_until(is_caught, "no member proves that the primary equivocates")?;
    say(start, &format!("member {LIAR}, the primary, has equivocated; the others have the proof"));
    wait_until(|| has_another_primary(&members), "no other view begins")?;
    more(&seen, "after the primary has equivocated")?;
    say(start, "another member is the primary, and clients get answers");
    for kill in 1..=kills {
        members.kill(KILLED)?;
        thread::sleep(Duration::from_millis(50 * u64::from(kill % 5)));
        members.spawn(KILLED)?;
        more(&seen, "after a member was killed and restarted")?;
        say(
            start,
            &format!(
                "kill {kill}: member {KILLED} was killed and restarted, and clients get answers"
            ),
        );
    }
    seen.is_over.store(true, Ordering::Relaxed);
    if clients.into_iter().any(|it| it.join().is_err()) {
        return Err("a client has panicked".to_owned());
    }
    judge(&members, &seen, start).inspect(|()| members.end_well())
}

fn accuses(line: &str, slot: usize) -> bool {
    line.contains(&format!("member {slot} is proved to lie"))
}

fn judge(members: &Nodes, seen: &Observed, start: Instant) -> Result<(), String> {
    let framed: Vec<_> =
        accusations(members).into_iter().filter(|(_, line)| !accuses(line, LIAR)).collect();
    let listed = final_read(members)?;
    let tokens = seen.tokens.lock().unwrap_or_else(PoisonError::into_inner);
    let lost = tokens.iter().filter(|(scope, token)| listed.get(*scope) != Some(token)).count();
    let back = listed.keys().filter(|it| !tokens.contains_key(*it)).count();
    let longest = *seen.longest.lock().unwrap_or_else(PoisonError::into_inner);
    let number = |it: &AtomicU64| it.load(Ordering::Relaxed).to_string();
    let rows = [
        ("answers that two members agreed on", number(&seen.answered)),
        ("of these, stale reads", number(&seen.stale)),
        ("requests without an answer", number(&seen.unknown)),
        ("longest wait for an answer", format!("{} ms", longest.as_millis())),
        ("leases held at the end", tokens.len().to_string()),
        ("of these, lost", lost.to_string()),
        ("released leases that are still held", back.to_string()),
        ("correct members accused", framed.len().to_string()),
        ("time", format!("{:.1} s", start.elapsed().as_secs_f64())),
    ];
    for (name, value) in rows {
        report!("{name:<40} {value:>10}");
    }
    let wrong = seen.wrong.lock().unwrap_or_else(PoisonError::into_inner).pop();
    match (wrong, framed.first()) {
        (Some(wrong), _) => Err(wrong),
        (None, Some((by, line))) => Err(format!("member {by} says: {line}")),
        (None, None) if lost > 0 => Err(format!("{lost} leases are lost")),
        (None, None) if back > 0 => Err(format!("{back} released leases are still held")),
        (None, None) if tokens.is_empty() => Err("no lease was ever held".to_owned()),
        (None, None) => Ok(()),
    }
}

/// The leases that a linearizable read returns.
fn final_read(members: &Nodes) -> Result<SortedMap<String, Token>, String> {
    let mut client = connected(members, 0)?;
    let asked = Asked::Read(Query::List { prefix: String::new() });
    match client.ask::<Table>(&asked) {
        Ok((_, Answered::Read(Answer::Leases(leases)))) => {
            Ok(leases.into_iter().map(|it| (it.scope.to_string(), it.token)).collect())
        }
        Ok(it) => Err(format!("a read was answered with {it:?}")),
        Err(failure) => Err(failure.to_string()),
    }
}

fn connected(members: &Nodes, id: usize) -> Result<Client, String> {
    let key = members.key_file(&Signer::numbered(id).key);
    connect(&members.council()?, None, &key, PATIENCE).map_err(|error| error.to_string())
}

/// Starts a client that acquires, renews, releases and reads leases until the demo is over.
fn client(members: &Nodes, id: usize, seen: &Arc<Observed>) -> Result<JoinHandle<()>, String> {
    let mut client = connected(members, id)?;
    let seen = Arc::clone(seen);
    Ok(thread::spawn(move || {
        let mut round = 0;
        while !seen.is_over.load(Ordering::Relaxed) {
            round += 1;
            if let Err(why) = turn(&mut client, id, round, &seen) {
                seen.wrong(why);
                return;
            }
        }
    }))
}

fn ask(
    client: &mut Client,
    asked: &Asked<Command, Query>,
    seen: &Observed,
) -> Option<Answered<Response, Answer>> {
    let began = Instant::now();
    let answer = client.ask::<Table>(asked);
    let took = began.elapsed();
    let mut longest = seen.longest.lock().unwrap_or_else(PoisonError::into_inner);
    *longest = (*longest).max(took);
    match answer {
        Ok((_, answer)) => {
            seen.answered.fetch_add(1, Ordering::Relaxed);
            Some(answer)
        }
        Err(_) => {
            seen.unknown.fetch_add(1, Ordering::Relaxed);
            None
        }
    }
}

fn named(text: &str) -> Result<Name, String> {
    Name::new(text).map_err(|error| format!("{text}: {error:?}"))
}

/// Sends the next command for one of the client's own leases (acquire, then renew or release), and checks
/// that a read agrees with the answer.
fn turn(client: &mut Client, id: usize, round: u64, seen: &Observed) -> Result<(), String> {
    let text = format!("c{id}-{}", round % 20);
    let (scope, holder) = (named(&text)?, named(&format!("client{id}"))?);
    let duration = Span::secs(3_600);
    let before = {
        let tokens = seen.tokens.lock().unwrap_or_else(PoisonError::into_inner);
        tokens.get(&text).copied()
    };
    let command = match before {
        None => Command::Acquire { scope, holder, duration },
        Some(token) if round % 40 < 20 => Command::Renew { scope, token },
        Some(token) => Command::Release { scope, token },
    };
    let answer = ask(client, &Asked::Command(command), seen);
    let mut tokens = seen.tokens.lock().unwrap_or_else(PoisonError::into_inner);
    match (command, answer) {
        (Command::Acquire { .. }, Some(Answered::Done(Response::Granted { token, .. }))) => {
            tokens.insert(text.clone(), token);
        }
        (
            Command::Renew { token, .. },
            Some(Answered::Done(Response::Granted { token: it, .. })),
        ) if it == token => {}
        (Command::Release { .. }, Some(Answered::Done(Response::Released))) => {
            tokens.remove(&text);
        }
        (_, None) => return Err("a request was not answered".to_owned()),
        (command, answer) => return Err(format!("{command:?} was answered with {answer:?}")),
    }
    let held = tokens.get(&text).copied();
    drop(tokens);
    let asked = Asked::Read(Query::One { scope });
    match ask(client, &asked, seen) {
        Some(Answered::Read(Answer::Lease(lease))) if lease.map(|it| it.token) == held => {}
        None => return Err("a read was not answered".to_owned()),
        it => return Err(format!("{text} is held with {held:?}, and a read shows {it:?}")),
    }
    if round.is_multiple_of(10)
        && ask(client, &Asked::StaleRead(Query::One { scope }), seen).is_some()
    {
        seen.stale.fetch_add(1, Ordering::Relaxed);
    }
    Ok(())
}
