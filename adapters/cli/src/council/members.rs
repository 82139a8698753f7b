//! The members of a group that tolerates lying members: who takes part.

use super::asking::{connect, no_answer_from};
use crate::council::State;
use crate::threads::until_enough;
use crate::verdict::Failure;
use quorate::id::GroupId;
use quorate::quorum;
use quorate_host::__private::{suits, with_council};
use quorate_host::client::members::KnownMembers;
use quorate_host::config::hybrid::Config;
use quorate_host::group::hybrid::{Present, present_council};
use quorate_host::wire::diagnostics;
use quorate_std::ask::Asker;
use quorate_std::council::client::Client;
use std::collections::BTreeSet;
use std::path::Path;
use std::thread;
use std::time::{Duration, Instant};

/// How long to wait for one node.
pub(super) const ONE: Duration = Duration::from_secs(2);
/// The pause before the next question.
pub(super) const PAUSE: Duration = Duration::from_millis(250);

const LACKS_FOUNDER: &str = "the file lacks a founder of the group, or gives it another id; keep the [[member]] of each founder, also of one \
    that is lost, and give a new node other ports";

/// The configuration with the council as it is now, from what the nodes say. After a change of the members, all nodes start
/// again at nearly the same time, so this waits.
pub(crate) fn present(config: &Config, asker: &Asker, within: Duration) -> Result<Config, Failure> {
    let began = Instant::now();
    loop {
        match ask_all(config, asker) {
            Err(Failure::NoAnswer(_)) if began.elapsed() < within => thread::sleep(PAUSE),
            Err(Failure::NoAnswer(line)) => {
                let addresses = config.node.members.iter().map(|it| &it.address);
                return Err(no_answer_from(addresses, config.council.group, asker, &line));
            }
            result => return result,
        }
    }
}

/// What a node has said about the members.
struct Said {
    address: String,
    present: Present,
    /// Whether the file has these members at their slots.
    suits: bool,
}

/// Asks each node once who the members are. Fetches their proof only if the file does not have them at their slots.
pub(super) fn ask_all(config: &Config, asker: &Asker) -> Result<Config, Failure> {
    let group = GroupId::new(config.node.group.id);
    // A successor may have the address of its predecessor, and its answer counts once.
    let addresses = BTreeSet::from_iter(config.node.members.iter().map(|it| it.address.clone()));
    let (own, file) = (asker.clone(), config.clone());
    let ask = move |address: String| {
        let answer = own.answer(&address, group, ONE, diagnostics::GENERATION).ok()??;
        let present = Present::read(&answer)?;
        Some(Said { address, present, suits: suits(&answer, &file) })
    };
    // Then the other nodes are too few to be believed.
    let most = addresses.len().saturating_sub(quorum::liars(config.council.members.len()));
    let do_most_agree = |answers: &[Said]| {
        let said = |it: &Said| (it.present.generation, it.present.members);
        let alike = |one| answers.iter().filter(|other| said(other) == said(one)).count();
        answers.last().is_some_and(|last| alike(last) >= most)
    };
    let answers = until_enough(addresses, ask, do_most_agree);
    let misfits = answers.iter().filter(|it| it.present.generation == 0 && !it.suits).count();
    if misfits > quorum::liars(config.council.members.len()) {
        return Err(Failure::Usage(LACKS_FOUNDER.to_owned()));
    }
    let suitable = Vec::from_iter(answers.iter().filter(|it| it.suits).map(|it| it.present));
    let by_file = present_council(config, &suitable).map(|it| with_council(config, it));
    let has_changed = answers.iter().any(|it| it.present.generation > 0);
    let needs_proof = has_changed && (by_file.is_none() || suitable.len() < answers.len());
    needs_proof.then(|| proved(config, asker, &answers)).flatten().or(by_file).ok_or_else(|| {
        Failure::NoAnswer(format!(
            "{} of {} nodes have answered who the members are, or the file lacks a member; more must answer the same \
             than may lie",
            answers.len(),
            config.node.members.len()
        ))
    })
}

/// The configuration with the newest members that those in the file have proved. It does not wait again for nodes without an answer.
fn proved(config: &Config, asker: &Asker, answers: &[Said]) -> Option<Config> {
    let is_silent = |address: &str| {
        config.node.members.iter().any(|it| it.address == address)
            && answers.iter().all(|it| it.address != address)
    };
    let mut known = KnownMembers::new(config.clone());
    ask_round(&mut known, asker, &is_silent);
    (known.generation() > 0 && known.is_confirmed()).then(|| known.config().clone())
}

/// Asks one node after the other, except for the silent ones.
pub(super) fn ask_round(known: &mut KnownMembers, asker: &Asker, is_silent: &dyn Fn(&str) -> bool) {
    let group = GroupId::new(known.config().node.group.id);
    while let Some((address, number)) = known.question() {
        let began = Instant::now();
        let ask = || asker.answer(&address, group, ONE, number).ok().flatten();
        let answer = if is_silent(&address) { None } else { ask() };
        known.hear::<State>(answer, began.elapsed());
    }
}

/// Refuses the file of a cluster whose nodes may lie, and names the commands for it.
pub(crate) fn refuse_cluster(file: &Path, commands: &str) -> Result<(), Failure> {
    let refusal = |_| {
        Err(Failure::Usage(format!("{} is the file of a cluster; use {commands}", file.display())))
    };
    crate::files::hybrid_cluster(file)?.map_or(Ok(()), refusal)
}

/// Reads the file of a group whose members or clients are to change.
pub(super) fn load(file: &Path, what: &str) -> Result<Config, Failure> {
    refuse_cluster(file, "`quorate cluster add` and `quorate cluster remove`")?;
    let config = Config::load(file).map_err(|error| Failure::Usage(error.to_string()))?;
    config.ok_or_else(|| {
        let line = "change in this way only in a group with `tolerates = \"byzantine\"`";
        Failure::Usage(format!("{}: {what} {line}", file.display()))
    })
}

/// Connects to the present members, for commands.
pub(super) fn as_operator(
    config: &Config,
    asker: &Asker,
    key: &Path,
    timeout: Duration,
) -> Result<Client, Failure> {
    let client =
        connect(&present(config, asker, timeout)?.council, asker.identity(), key, timeout)?;
    client.may_command().map_err(Failure::Refused)?;
    Ok(client)
}
