//! The members of a group that tolerates lying members: who takes part, and how that changes.

use super::asking::{connect, failed, no_answer_from};
use crate::log;
use crate::output::{Waiting, show};
use crate::supervised::Ended;
use crate::threads::until_enough;
use crate::verdict::{Failure, Verdict};
use quorate::group::{Answer, Decree};
use quorate::id::{GroupId, Members, Slot};
use quorate::lease::Custody;
use quorate::quorum;
use quorate_host::__private::{Prospect, check};
use quorate_host::config::council::Config as CouncilConfig;
use quorate_host::config::hybrid::Config;
use quorate_host::group::council::{Answered, Asked};
use quorate_host::group::hybrid::{Decided, Present, Rules, Search, StartError, present_council};
use quorate_host::start::hybrid::{enter, has_entered};
use quorate_host::wire::diagnostics;
use quorate_std::ask::Asker;
use quorate_std::council::client::Client;
use std::path::Path;
use std::thread;
use std::time::{Duration, Instant};

/// How long to wait for one node.
const ONE: Duration = Duration::from_secs(2);
/// How long a change of the members waits for nodes that are starting.
const STARTING: Duration = Duration::from_secs(10);
/// The pause before the next question.
const PAUSE: Duration = Duration::from_millis(250);

/// The configuration of the council as it is now, from what the nodes say. After a change of the members, all nodes start
/// again at nearly the same time, so this waits.
pub(crate) fn council(
    config: &Config,
    asker: &Asker,
    within: Duration,
) -> Result<CouncilConfig, Failure> {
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

/// Asks each node once who the members are.
fn ask_all(config: &Config, asker: &Asker) -> Result<CouncilConfig, Failure> {
    let group = GroupId::new(config.node.group.id);
    let members = &config.node.members;
    let asker = asker.clone();
    let ask = move |address: String| {
        Present::read(&asker.answer(&address, group, ONE, diagnostics::GENERATION).ok()??)
    };
    // Then the other nodes are too few to be believed.
    let most = members.len().saturating_sub(quorum::liars(config.council.members.len()));
    let do_most_agree = |answers: &[Present]| {
        let said = |it: &Present| (it.generation, it.members);
        let alike = |one| answers.iter().filter(|other| said(other) == said(one)).count();
        answers.last().is_some_and(|last| alike(last) >= most)
    };
    let answers = until_enough(members.iter().map(|it| it.address.clone()), ask, do_most_agree);
    present_council(config, &answers).ok_or_else(|| {
        Failure::NoAnswer(format!(
            "{} of {} nodes have answered who the members are, or the file lacks a member; more must answer the same \
             than may lie",
            answers.len(),
            config.node.members.len()
        ))
    })
}

fn members_of(council: &CouncilConfig) -> Members {
    council.members.iter().map(|it| Slot::new(it.slot)).collect()
}

/// Refuses the file of a cluster whose nodes may lie, and names the commands for it.
pub(crate) fn refuse_cluster(file: &Path, commands: &str) -> Result<(), Failure> {
    let refusal = |_| {
        Err(Failure::Usage(format!("{} is the file of a cluster; use {commands}", file.display())))
    };
    crate::cluster::load(file)?.map_or(Ok(()), refusal)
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
    let client = connect(&council(config, asker, timeout)?, asker.identity(), key, timeout)?;
    client.may_command().map_err(Failure::Refused)?;
    Ok(client)
}

/// Waits until a quorum of the next members answers. A new node does not count, because it listens only once it is a member.
fn await_quorum(config: &Config, asker: &Asker, next: Members, until: Instant) -> Verdict {
    let (group, ids) = (GroupId::new(config.node.group.id), config.node.member_ids());
    let node_at =
        |slot: Slot| config.node.members.iter().find(|it| Some(&it.id) == ids.get(slot.position()));
    let answers = |slot: &Slot| {
        let answer = node_at(*slot)
            .and_then(|it| asker.answer(&it.address, group, ONE, diagnostics::GENERATION).ok()?);
        answer.is_some_and(|it| Present::read(&it).is_some())
    };
    loop {
        let running = next.iter().filter(answers).collect();
        let Err(why) = check([(group, Prospect::among_liars(next, running))]) else {
            return Ok(());
        };
        if Instant::now() >= until {
            let silent = Vec::from_iter(
                next.minus(running).iter().filter_map(node_at).map(|it| it.id.to_string()),
            );
            return Err(Failure::Refused(format!(
                "{why}, because the nodes {} take no part; start them or leave them out, and add one node at a time; --force \
                 overrides this",
                silent.join(", ")
            )));
        }
        thread::sleep(PAUSE);
    }
}

/// Changes the members, and waits until the new ones take part.
pub(crate) fn change(
    (ids, force): (&[u64], bool),
    file: &Path,
    asker: &Asker,
    key: &Path,
    timeout: Duration,
) -> Verdict {
    let config = load(file, "members")?;
    let known = config.node.member_ids();
    let slot = |id: &u64| {
        let place = known.iter().position(|it| it == id).and_then(|it| u8::try_from(it).ok());
        place.map(Slot::new).ok_or_else(|| {
            let line = format!(
                "{} lists no member {id}; add it to the files of all nodes",
                file.display()
            );
            Failure::Usage(line)
        })
    };
    let members: Members = ids.iter().map(slot).collect::<Result<_, _>>()?;
    let began = Instant::now();
    let _waiting = Waiting::show("waiting until the new members take part");
    let mut client = as_operator(&config, asker, key, timeout)?;
    if !force {
        await_quorum(&config, asker, members, began + timeout.min(STARTING))?;
    }
    let asked = Asked::<_, ()>::Command(Decree::Change { members });
    match client.ask::<Rules<Custody>>(&asked).map(|it| it.1) {
        Ok(Answered::Done(Decided::Said(Answer::Noted))) => {}
        Ok(Answered::Done(Decided::Said(Answer::TooManyNew))) => {
            let line = "these members cannot take over: there must be at least four, and a quorum of them must be members \
                        already; add or replace one node at a time";
            return Err(Failure::Refused(line.to_owned()));
        }
        Ok(Answered::Done(Decided::Said(Answer::NotAllowed))) => {
            let line = "only the operator may change the members; add `operator`, the public key, to [consensus_group]";
            return Err(Failure::Refused(line.to_owned()));
        }
        Ok(_) => return Err(Failure::Refused("the answer is of another kind".to_owned())),
        Err(failure) => return Err(failed(&client, &failure)),
    }
    while ask_all(&config, asker).map_or(true, |it| members_of(&it) != members) {
        if began.elapsed() >= timeout {
            let line = "the group has taken the request, but the new members do not take part yet";
            return Err(Failure::NoAnswer(line.to_owned()));
        }
        thread::sleep(PAUSE);
    }
    let names: Vec<_> = ids.iter().map(u64::to_string).collect();
    show(&format!("the members are {}", names.join(", ")))
}

/// Waits until the group has made a new node a member.
pub(crate) fn join(
    config: &Config,
    asker: &Asker,
    nodes: &[String],
    timeout: Duration,
) -> Result<(), Ended> {
    let refused = |error: &StartError| Ended::by(error, Failure::Refused(error.to_string()));
    if has_entered(config).map_err(|error| refused(&error))? {
        return Ok(());
    }
    let group = GroupId::new(config.node.group.id);
    let mut search = Search::new(config, None).among(nodes.to_vec());
    let began = Instant::now();
    let _waiting = Waiting::show("waiting until this node is a member");
    loop {
        let (address, number) = search.next();
        let answer = asker.answer(address, group, ONE, number).ok().flatten();
        if let Some(found) = search.hear::<Custody>(config, answer) {
            enter(config, &found).map_err(|error| refused(&error))?;
            log::info(format!("node {} is a member of group {group}", config.node.node.id));
            return Ok(());
        }
        if began.elapsed() >= timeout {
            let line = "this node is no member yet; add it with `quorate council members`, and start it again or with a \
                        longer --timeout";
            return Err(no_answer_from(nodes.iter(), group, asker, line).into());
        }
        if !search.is_fetching() {
            thread::sleep(PAUSE);
        }
    }
}
