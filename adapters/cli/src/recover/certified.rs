//! `quorate backup` and `quorate restore` where nodes may lie.

use super::cluster::refuse_missing;
use super::{read_backup, refuse_for_clusters, written};
use crate::arguments::{Group, Signatures};
use crate::council::State;
use crate::council::asking::{connect, failed, in_cluster};
use crate::council::members::present;
use crate::output::show;
use crate::verdict::{Failure, Verdict};
use quorate::id::GroupId;
use quorate::lease::Custody;
use quorate_host::__private::TrustExt as _;
use quorate_host::__private::named;
use quorate_host::__private::recovery::{Error, certified_cluster, load_certified, open_certified};
use quorate_host::clock::Clock;
use quorate_host::config::{hybrid, hybrid_cluster};
use quorate_host::group::hybrid_cluster::directory::DIRECTORY;
use quorate_host::service::lease;
use quorate_host::start::certified::{Position, Refusal, Trust};
use quorate_host::storage::backup::{self, Backup};
use quorate_std::council::client::Client;
use std::path::Path;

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
        (File::Cluster(config), Some(client)) => backup_cluster(into, &config, (client, options)),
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
    config: &hybrid_cluster::Config,
    (mut client, options): (Client, &Group),
) -> Result<Fetched, Failure> {
    if options.number != DIRECTORY.number() {
        let why = "only the directory proves who has signed a group, so such a cluster is saved as a whole; give --group 0 and a folder";
        return Err(Failure::Usage(why.to_owned()));
    }
    // Without the directory nothing is saved, and its failure is that of the command.
    let mut of_directory = None;
    let saved = certified_cluster::<State>(into, config, &mut |of, check| {
        fetch((&mut client, options), of, check).map_err(|failure| {
            of_directory = (of.1 == DIRECTORY).then(|| failure.clone());
            Error::Refused(match failure {
                Failure::NoAnswer(_) => SILENT.to_owned(),
                other => other.to_string(),
            })
        })
    });
    let saved = saved.map_err(|error| of_directory.unwrap_or_else(|| error.into()))?;
    let line = format!(
        "{}: the directory and {} groups, each with its signatures",
        into.display(),
        saved.count
    );
    Ok(Fetched::Cluster(line, saved.whole().map_err(Failure::from)))
}

/// Lets a node found a new group or cluster.
pub(super) fn restore(
    from: &Path,
    (file, new): (&Path, &File),
    Signatures { trust, at }: &Signatures,
    accept_missing: bool,
    floor: Option<u64>,
) -> Verdict {
    let needed = "where nodes may lie, a backup counts only with its signatures; give --trust with the file of a former node, which has the keys";
    let former = File::expect(trust.as_ref().ok_or_else(|| Failure::Usage(needed.to_owned()))?)?;
    let position = match floor {
        Some(floor) => Position::above(*at, floor),
        None => Position::new(*at, Clock::default().now().wall.ok_or(backup::Error::Clock)?)?,
    };
    let (position, what) =
        match (new, former) {
            (File::Group(new), File::Group(former)) => {
                refuse_for_clusters(accept_missing, "--accept-missing")?;
                let backup = read_backup(from)?;
                let at = Trust::of_group(former).restore_group(new, &backup, state(), position)?;
                (at, format!("group {} up to {}", backup.group, written(backup.last, backup.at)))
            }
            (File::Cluster(new), File::Cluster(former)) => {
                let load = |group| load_certified(from, group);
                let (trust, missing) = open_certified(from, former)?;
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
    show(
        "the clients that the operator had added, changed or locked out stay so, whatever the files say",
    )?;
    let when = if floor.is_some() { "" } else { " within an hour" };
    show(&format!(
        "run the same command on every other founder{when}, with its own file and with --at {position}"
    ))?;
    show(&format!("then start each: quorate serve --config {}", file.display()))
}
