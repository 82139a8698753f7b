//! `quorate backup`, `quorate restore` and `quorate recover`: the state of a group in a file, and new groups that begin with
//! such a state or with what one node still has.

mod among_liars;
mod certified;
mod cluster;
pub(crate) mod one_group;
mod refound;

use crate::arguments::{Group, Recovery, Signatures};
use crate::files::in_folder;
use crate::output::{Waiting, plain, readable, show, tell};
use crate::verdict::{Failure, Verdict};
use certified::Fetched;
use quorate::hlc::Stamp;
use quorate::id::{EntryId, GroupId, NodeId};
use quorate::lease::Table;
use quorate::time::{Now, Wall};
use quorate_host::__private::recovery::{self, founders};
use quorate_host::clock::Clock;
use quorate_host::config::{Config, settings};
use quorate_host::disk::folder::{self, StateLimits};
use quorate_host::group::cluster::directory::DIRECTORY;
use quorate_host::service::data::Beside;
use quorate_host::service::{Service as _, lease};
use quorate_host::start::StartError;
use quorate_host::storage::backup::{
    Backup, Begun, Error, Survivor, begin_now, finish_interrupted, limits_of, restore_above,
    restore_within,
};
use quorate_host::storage::store::OpenError;
use quorate_std::ask::Asker;
use std::fmt::Display;
use std::fs::File;
use std::io::{self, IsTerminal as _};
use std::os::fd::AsFd as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::time::Duration;

/// How long a member has to answer that it still runs, and for each step on the way.
const LONGEST: Duration = Duration::from_secs(30);
const ONE: Duration = Duration::from_secs(1);

/// The name that stands for standard input or output.
const STANDARD: &str = "-";

/// Saves the state of a running group in a file.
/// Where nodes may lie, `signed` has the file of a node and the key of a client.
pub(crate) fn backup(file: &Path, group: &Group, signed: Option<(&Path, &Path)>) -> Verdict {
    if signed.is_none()
        && group.number == DIRECTORY.number()
        && (file.is_dir() || file.as_os_str().as_encoded_bytes().ends_with(b"/"))
    {
        return cluster::backup(file, group);
    }
    let name = if file == Path::new(STANDARD) {
        "standard output".to_owned()
    } else {
        file.display().to_string()
    };
    let failed = |error| Failure::Refused(format!("cannot write {name}: {error}"));
    let output = as_output(file).map_err(failed)?;
    if output.as_ref().is_some_and(File::is_terminal) {
        return Err(Failure::Usage(format!(
            "{name} is a terminal; give a file, or send the output to one"
        )));
    }
    let waiting = Waiting::show("fetching the state");
    let backup = match signed {
        Some(signed) => certified::backup(file, signed, group)?,
        None => Fetched::Group(group.asker().backup(
            &group.nodes,
            GroupId::new(group.number),
            group.timeout,
        )?),
    };
    drop(waiting);
    let backup = match backup {
        Fetched::Group(it) => it,
        Fetched::Cluster(line, is_whole) => return show(&line).and(is_whole),
    };
    let (node, bytes) = (backup.node, backup.state.len());
    let line = format!(
        "{name}: {bytes} bytes from node {node}, up to {}",
        written(backup.last, backup.at)
    );
    match output {
        // A reader that closes the pipe early has no backup, so that is a failure too.
        Some(output) => backup.write_to(&output).map(|()| tell(&line)).map_err(failed),
        None => backup.save(file).map_err(failed).and_then(|()| show(&line)),
    }
}

/// Standard output, if this is a name for it, as `/dev/stdout` is. Then nothing but the backup may go there.
fn as_output(file: &Path) -> io::Result<Option<File>> {
    let output = File::from(io::stdout().as_fd().try_clone_to_owned()?);
    let own = output.metadata()?;
    let is_same = file.metadata().is_ok_and(|it| (it.dev(), it.ino()) == (own.dev(), own.ino()));
    Ok((is_same || file == Path::new(STANDARD)).then_some(output))
}

fn read_backup(file: &Path) -> Result<Backup, Failure> {
    if file != Path::new(STANDARD) {
        return Ok(recovery::load(file)?);
    }
    let input = io::stdin().as_fd().try_clone_to_owned();
    let backup = input.and_then(|input| Backup::read_from(&input.into()));
    backup.map_err(|error| Failure::Usage(format!("standard input {error}")))
}

fn refuse_for_clusters(is_given: bool, flag: &str) -> Verdict {
    if is_given {
        Err(Failure::Usage(format!("only a node with [groups] has {flag}; leave it out")))
    } else {
        Ok(())
    }
}

/// Begins a new group from such a file, on a node with an empty data folder.
pub(crate) fn restore(
    file: &Path,
    config: &Path,
    accept_missing: bool,
    signatures: &Signatures,
    floor: Option<u64>,
) -> Verdict {
    if let Some(new) = certified::File::load(config)? {
        return certified::restore(file, (config, &new), signatures, accept_missing, floor);
    } else if signatures.trust.is_some() {
        return Err(Failure::Usage(
            "this node tolerates only crashes, so it checks no signatures; leave out --trust"
                .to_owned(),
        ));
    }
    let (loaded, limits, asker) = load(config)?;
    if let Some(many) = cluster::load(config)? {
        return cluster::restore(file, (config, &loaded, &many), &asker, accept_missing, floor);
    }
    refuse_for_clusters(accept_missing, "--accept-missing")?;
    refuse_beside(&loaded, &asker, founders(&loaded), None, RESTORE_BESIDE)?;
    finish(&loaded, "move the content of its data folder away first")?;
    let backup = read_backup(file)?;
    let begun = match floor {
        Some(floor) => restore_above(&loaded, limits, &backup, state(limits), floor)?,
        None => restore_within(&loaded, limits, &backup, state(limits), Clock::default().now())?,
    };
    show(&format!("restored group {} up to {}", backup.group, written(backup.last, backup.at)))?;
    explain("the backup was written", config, (&loaded, limits), &begun, floor)
}

/// Begins a new group with what a node still has, after a majority of its group is lost for good.
pub(crate) fn recover(config: &Path, recovery: &Recovery) -> Verdict {
    let (loaded, limits, asker) = load(config)?;
    if let Some(many) = cluster::load(config)? {
        return cluster::recover((config, &loaded, &many), &asker, recovery);
    }
    refuse_for_clusters(recovery.into.is_some(), "--into")?;
    refuse_for_clusters(recovery.accept_missing, "--accept-missing")?;
    let is_trial = recovery.dry_run;
    if !is_trial {
        refuse_beside(&loaded, &asker, founders(&loaded), None, RECOVER_BESIDE)?;
        finish(&loaded, "run this command again to begin another group")?;
    }
    let (now, found) = (Clock::default().now(), limits_of(&loaded));
    let survivor = Survivor::open(&loaded, state(found), now);
    let mut survivor = survivor.map_err(|error| match error {
        Error::Open(error) => Failure::Refused(in_folder(&error, &loaded.node.data)),
        error => error.into(),
    })?;
    if limits != found && limits != StateLimits::default() {
        let folder = loaded.node.data.display().to_string();
        return Err(Failure::Usage(
            folder::Error::OtherLimits { folder, found, wanted: limits }.to_string(),
        ));
    }
    refuse_beside(&loaded, &asker, survivor.others(), survivor.identity(), RECOVER_BESIDE)?;
    let (applied, node) = (survivor.replica().applied(), loaded.node.id);
    let figures = survivor.replica().state().figures();
    let leases = figures.iter().find(|(name, _)| *name == "leases").map_or(0, |(_, it)| *it);
    let last = written(applied.entry, applied.stamp);
    show(&format!("node {node} has {leases} leases, and the log up to {last}"))?;
    if let Some(changes) = survivor.unmerged() {
        show(&format!(
            "it has also taken changes without a quorum ({changes}), which a new group merges"
        ))?;
    }
    if limits != found {
        show(&format!(
            "the lost group ran {found}; a new group has the usual limits, because the file has none"
        ))?;
        survivor = survivor.with_usual_limits();
    }
    if is_trial {
        return show(
            "nothing was changed; of several nodes that are left, recover the one with the highest term and entry",
        );
    }
    let floor = recovery.floor.tokens_above;
    let begun = survivor.tokens_above(floor).begin_group(now)?;
    explain("this entry was written", config, (&loaded, limits), &begun, floor)
}

/// Lets the tokens of a group that has not run yet begin at this start.
pub(crate) fn before_start(config: &Config) -> Verdict {
    let begun = begin_now(config, state(limits_of(config)), Clock::default().now());
    begun.map_err(|error| Failure::Refused(in_folder(&error, &config.node.data)))
}

/// Why a node did not start, with its data folder if the reason is in there.
pub(crate) fn naming_folder(error: &StartError, data: &Path) -> String {
    match error {
        StartError::Open(OpenError::Folder(_) | OpenError::Address(_) | OpenError::NotJoined) => {
            error.to_string()
        }
        StartError::Open(error) => in_folder(error, data),
        _ => error.to_string(),
    }
}

/// Finishes an interrupted command first. What it has begun may be something else than what is wanted now.
fn finish(config: &Config, otherwise: &str) -> Verdict {
    if !finish_interrupted(config)? {
        return Ok(());
    }
    Err(Failure::Refused(format!(
        "an earlier `quorate recover` or `quorate restore` was interrupted and is now finished; start node {} to use its data, \
         or {otherwise}",
        config.node.id
    )))
}

fn state(limits: StateLimits) -> Beside<Table> {
    Beside::new(lease::table_within(limits))
}

/// The configuration of the node, the limits in its file, and what asks others over TLS if the file has a certificate.
fn load(file: &Path) -> Result<(Config, StateLimits, Asker), Failure> {
    let usage = |error: &dyn Display| Failure::Usage(error.to_string());
    if certified::File::load(file)?.is_some() {
        let line = format!(
            "{}: a group with `tolerates = \"byzantine\"` is not recovered from one node, which may lie about its state; restore a backup",
            file.display()
        );
        return Err(Failure::Usage(line));
    }
    let (config, settings) = settings::load(file).map_err(|error| usage(&error))?;
    Ok((config, settings.state, Asker::new(settings.identity).patient(LONGEST)))
}

/// What to do if another member runs.
const RECOVER_BESIDE: &str = "if most members run, start this node too, and nothing is lost; otherwise stop that node first, and \
     compare both with --dry-run";
const RESTORE_BESIDE: &str = "if its group works, let this node take part with `quorate replace`, and nothing is lost; otherwise \
     stop that node first";

/// Refuses to begin a new group while another member runs, or after another one has begun a new group. `identity` is that of
/// the lost group, if it is known.
fn refuse_beside(
    config: &Config,
    asker: &Asker,
    others: impl Iterator<Item = (NodeId, String)>,
    identity: Option<u64>,
    advice: &str,
) -> Verdict {
    let running = recovery::running(asker, GroupId::new(config.group.id), others);
    let Some((node, address, answer)) = running else { return Ok(()) };
    let address = plain(&address);
    let theirs = answer.map_err(|failure| {
        Failure::Refused(format!(
            "something accepts connections at {address}, where node {node} was, and does not answer ({failure}); stop it first, or \
             correct [tls]"
        ))
    })?;
    Err(Failure::Refused(if identity.zip(theirs).is_some_and(|(ours, theirs)| ours != theirs) {
        format!(
            "a new group has begun already, with node {node} at {address}; give it this node's changes with `quorate data merge`, \
             and let this node join it with an empty data folder: \
             quorate serve --config FILE --join {address}"
        )
    } else {
        format!("node {node} at {address} still runs; {advice}")
    }))
}

/// Says what may be lost, and what to do next.
fn explain(
    since: &str,
    file: &Path,
    (config, limits): (&Config, StateLimits),
    begun: &Begun,
    floor: Option<u64>,
) -> Verdict {
    let (node, group) = (config.node.id, config.group.id);
    let address = config.node.advertise.as_ref().unwrap_or(&config.node.listen);
    show(&format!(
        "lost: everything that the group acknowledged after {since}; a holder may still use a lease from that time \
         until it runs out, with a lower fencing token than each new one"
    ))?;
    show_tokens(floor)?;
    show(&format!(
        "node {node} is the only member of the new group {group} (identity {:016x}), which refuses all former members",
        begun.identity
    ))?;
    let unmerged = begun.unmerged.zip(begun.former.as_ref());
    if let Some((changes, former)) = unmerged.filter(|it| it.0.have_retired()) {
        show(&format!(
            "not merged: the state may lack changes of nodes that were replaced long ago ({changes}), which stay in {}; check the \
             data that they wrote, and make missing changes again",
            former.display()
        ))?;
    } else if let Some((changes, former)) = unmerged {
        show(&format!(
            "not merged: the state has no room for the node's changes without a quorum ({changes}), so they stay in {}; make room, and give \
             `quorate data merge` a configuration file with that folder as `data`",
            former.display()
        ))?;
    }
    if let Some(former) = &begun.former {
        show(&format!("the former data is in {}; remove it when all is well", former.display()))?;
    }
    show(&format!("start it: quorate serve --config {}", file.display()))?;
    if limits != StateLimits::default() {
        show(&format!(
            "the group runs {limits}; the files of the other nodes need the same values"
        ))?;
    }
    show(&format!(
        "changes that another node has taken without a quorum are only in its data folder; before you empty that: quorate data merge \
         --config FILE --nodes {address}"
    ))?;
    show(&format!(
        "restore or recover no other node, and start none with its former data: two groups that cannot reach each other grant the same \
         leases. Start the others with empty data folders: quorate serve --config FILE --join {address}"
    ))
}

/// Says where the new fencing tokens begin.
fn show_tokens(floor: Option<u64>) -> Verdict {
    match floor {
        Some(floor) => show(&format!(
            "new fencing tokens are above {floor}; give --tokens-above to each later restore or recovery too"
        )),
        None => show(
            "new fencing tokens begin at this machine's wall clock; they are higher than all earlier ones only if that clock is right, and no \
             earlier restore or recovery had a clock that was ahead, or a floor. If in doubt, begin again with --tokens-above",
        ),
    }
}

/// An entry, and how long ago it was written.
fn written(entry: EntryId, at: Stamp) -> String {
    let wall = |now: Now| now.wall.map_or(0, Wall::as_millis);
    let age = Duration::from_millis(wall(Clock::default().now()).saturating_sub(at.millis()));
    let EntryId { term, index } = entry;
    format!("entry {index} of term {term}, written {} ago", readable(age))
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        match error {
            Error::Empty { .. }
            | Error::Elsewhere { .. }
            | Error::OtherKind { .. }
            | Error::Floor
            | Error::Folder(folder::Error::NotEmpty { .. }) => Self::Usage(error.to_string()),
            _ => Self::Refused(error.to_string()),
        }
    }
}

impl From<recovery::Error> for Failure {
    fn from(error: recovery::Error) -> Self {
        match error {
            recovery::Error::Usage(why) => Self::Usage(why),
            recovery::Error::Refused(why) => Self::Refused(plain(&why)),
            recovery::Error::Request(failure) => failure.into(),
        }
    }
}
