//! `quorate backup` and `quorate restore` where nodes may lie.

use super::cluster::{all_saved, refuse_missing};
use super::{read_backup, refuse_for_clusters, written};
use crate::arguments::{Group, Signatures};
use crate::council::State;
use crate::council::asking::{connect, failed, in_cluster};
use crate::council::members::present;
use crate::output::show;
use crate::verdict::{Failure, Verdict};
use quorate::id::GroupId;
use quorate::lease::Custody;
use quorate_host::__private::named;
use quorate_host::clock::Clock;
use quorate_host::config::{hybrid, hybrid_cluster};
use quorate_host::group::hybrid_cluster::directory::DIRECTORY;
use quorate_host::service::lease;
use quorate_host::start::certified::{Position, Refusal, Trust};
use quorate_host::storage::backup::Backup;
use quorate_std::council::client::Client;
use std::fs;
use std::path::{Path, PathBuf};

const SILENT: &str = "it gave no certified state in time; start its nodes, or raise --timeout";

/// The file of a node that may lie.
pub(super) enum File {
    Group(hybrid::Config),
    Cluster(hybrid_cluster::Config),
}

impl File {
    /// `None` for another kind of node.
    pub(super) fn load(file: &Path) -> Result<Option<Self>, Failure> {
        match crate::files::hybrid_cluster(file)? {
            Some(it) => Ok(Some(Self::Cluster(it))),
            None => Ok(hybrid::Config::load(file)
                .map_err(|it| Failure::Usage(it.to_string()))?
                .map(Self::Group)),
        }
    }

    fn expect(file: &Path) -> Result<Self, Failure> {
        let line = format!(
            "{} is not the file of a node with `tolerates = \"byzantine\"`, so no signatures belong to it",
            file.display()
        );
        Self::load(file)?.ok_or(Failure::Usage(line))
    }
}

impl From<Refusal> for Failure {
    fn from(refusal: Refusal) -> Self {
        Self::Refused(refusal.to_string())
    }
}

pub(super) fn state() -> State {
    State::new(lease::custody([]).expect("a table without holders is valid"))
}

fn addresses(file: &hybrid::Config) -> Vec<String> {
    file.node.members.iter().map(|it| it.address.clone()).filter(|it| !it.is_empty()).collect()
}

pub(super) fn file_of(folder: &Path, group: GroupId) -> PathBuf {
    folder.join(format!("{}.backup", group.number()))
}

fn fetch(
    (client, options): (&mut Client, &Group),
    (nodes, group): (&[String], GroupId),
    check: impl Fn(&Backup) -> Result<(), Refusal>,
) -> Result<Backup, Failure> {
    client.turn_to(group);
    let epoch = client.certify::<Custody>().map_err(|it| failed(client, &it))?;
    Ok(options.asker().certified_backup((nodes, group), epoch, options.timeout, check)?)
}

/// What has been fetched.
pub(super) enum Fetched {
    Group(Backup),
    /// The backups of a cluster are in their folder. This is the line that says so, and whether all groups are there.
    Cluster(String, Verdict),
}

pub(super) fn backup(
    into: &Path,
    (file, key): (&Path, &Path),
    options: &Group,
) -> Result<Fetched, Failure> {
    let (identity, timeout) = (options.identity.as_ref(), options.timeout);
    let cluster = in_cluster((file, options.number), identity, key, timeout)?;
    match (File::expect(file)?, cluster) {
        (File::Cluster(config), Some(client)) => backup_cluster(into, config, (client, options)),
        (
            File::Group(config) | File::Cluster(hybrid_cluster::Config { directory: config, .. }),
            _,
        ) => {
            let present = present(&config, &options.asker(), timeout)?;
            let mut client = connect(&present.council, identity, key, timeout)?;
            let (nodes, group, trust) =
                (addresses(&present), GroupId::new(config.node.group.id), Trust::of_group(config));
            fetch((&mut client, options), (&nodes, group), |it| trust.check::<State>(group, it))
                .map(Fetched::Group)
        }
    }
}

fn backup_cluster(
    into: &Path,
    config: hybrid_cluster::Config,
    (mut client, options): (Client, &Group),
) -> Result<Fetched, Failure> {
    if options.number != DIRECTORY.number() {
        let why = "only the directory proves who has signed a group, so such a cluster is saved as a whole; give --group 0 and a folder";
        return Err(Failure::Usage(why.to_owned()));
    }
    let cannot =
        |path: &Path, error| Failure::Refused(format!("cannot write {}: {error}", path.display()));
    let is_used = fs::create_dir_all(into)
        .and_then(|()| fs::read_dir(into))
        .map_err(|it| cannot(into, it))?
        .next()
        .is_some();
    if is_used {
        return Err(Failure::Usage(format!(
            "{} is not empty, and its backups may need another directory; give a new folder",
            into.display()
        )));
    }
    let save = |group, backup: &Backup| {
        backup.save(&file_of(into, group)).map_err(|it| cannot(&file_of(into, group), it))
    };
    let trust = |directory: &Backup| Trust::of_cluster(config.clone(), directory);
    let directory =
        fetch((&mut client, options), (&addresses(&config.directory), DIRECTORY), |it| {
            trust(it).map(drop)
        })?;
    let trust = trust(&directory)?;
    save(DIRECTORY, &directory)?;
    let (mut count, mut missing) = (0, Vec::new());
    for group in trust.groups() {
        let check = |it: &Backup| trust.check::<State>(group, it);
        match fetch((&mut client, options), (&trust.addresses(group), group), check) {
            Ok(backup) => save(group, &backup).map(|()| count += 1)?,
            Err(Failure::NoAnswer(_)) => missing.push((group, SILENT.to_owned())),
            Err(failure) => missing.push((group, failure.to_string())),
        }
    }
    let line =
        format!("{}: the directory and {count} groups, each with its signatures", into.display());
    Ok(Fetched::Cluster(line, all_saved(&missing)))
}

/// Lets a node found a new group or cluster.
pub(super) fn restore(
    from: &Path,
    (file, new): (&Path, &File),
    Signatures { trust, at }: &Signatures,
    accept_missing: bool,
) -> Verdict {
    let needed = "where nodes may lie, a backup counts only with its signatures; give --trust with the file of a former node, which has the keys";
    let former = File::expect(trust.as_ref().ok_or_else(|| Failure::Usage(needed.to_owned()))?)?;
    let now = Clock::default().now().wall.ok_or(quorate_host::storage::backup::Error::Clock)?;
    let position = Position::new(*at, now)?;
    let (position, what) =
        match (new, former) {
            (File::Group(new), File::Group(former)) => {
                refuse_for_clusters(accept_missing, "--accept-missing")?;
                let backup = read_backup(from)?;
                let at = Trust::of_group(former).restore_group(new, &backup, state(), position)?;
                (at, format!("group {} up to {}", backup.group, written(backup.last, backup.at)))
            }
            (File::Cluster(new), File::Cluster(former)) => {
                let load = |group| {
                    Backup::load(&file_of(from, group))
                        .map_err(|error| format!("{}: {error}", file_of(from, group).display()))
                };
                let trust = Trust::of_cluster(former, &load(DIRECTORY).map_err(Failure::Usage)?)?;
                let mut missing = trust.groups();
                missing.retain(|it| matches!(file_of(from, *it).try_exists(), Ok(false)));
                let empty = named(missing.iter().copied());
                refuse_missing(from, empty.clone(), accept_missing)?;
                let empty = empty.map(|it| format!("; empty: {it}")).unwrap_or_default();
                let what = format!("{} groups{empty}", trust.groups().len());
                (trust.accept_missing(missing).restore_cluster(new, load, state, position)?, what)
            }
            _ => return Err(Failure::Usage(
                "only one of --config and --trust has [groups]; restore into the same kind of node"
                    .to_owned(),
            )),
        };
    show(&format!("the signatures are valid; restored {what}"))?;
    show(
        "lost: everything that was acknowledged after the backup; a holder may still use a lease from that time until it runs out",
    )?;
    show(&format!(
        "run the same command on every other founder within an hour, with its own file and with --at {position}"
    ))?;
    show(&format!("then start each: quorate serve --config {}", file.display()))
}
