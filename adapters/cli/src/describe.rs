//! `quorate check`, `quorate completions` and `quorate man`: what a file or a command line means.

use crate::command_line::CommandLine;
use crate::output::{show, write};
use crate::verdict::{Failure, Verdict};
use clap::CommandFactory as _;
use clap_complete::Shell;
use quorate::id::{GroupId, NodeId};
use quorate_host::config::{is_of_council, settings};
use quorate_host::signing::{Keys, KeysError};
use quorate_host::storage::store::address_of;
use quorate_host::tls::Identity;
use std::fmt::Display;
use std::net::SocketAddr;
use std::path::Path;

/// Reads a node's configuration file as the node does, and says what it found.
pub(crate) fn check(file: &Path, identity: Option<Identity>) -> Verdict {
    if is_of_council(file) {
        return check_council(file, identity.as_ref());
    }
    if identity.is_some() {
        return Err(usage(&"this kind of node has its certificate in [tls]; leave out --identity"));
    }
    let (config, settings) = settings::load(file).map_err(|error| usage(&error))?;
    let founding = (!config.members.is_empty()).then(|| match settings.explicit_founding {
        true => "with an empty data folder it waits for `quorate found`".to_owned(),
        false => format!("without `explicit_founding = true` in [node], {}", crate::found::RISK),
    });
    if let Some(config) = crate::files::hybrid_cluster(file)? {
        let (own, id) = (&config.directory, config.directory.node.node.id);
        let certificate =
            check_certificate(settings.identity.as_ref(), GroupId::ZERO, Some(NodeId::new(id)))?;
        let key = check_key(&own.council)?;
        show(&format!(
            "node {id} with many groups listens on {} and {}",
            own.node.node.listen, own.council.listen
        ))?;
        show(&format!(
            "each group has {} replicas, and tolerates members that lie",
            config.replication_factor
        ))?;
        founding
            .iter()
            .chain(&certificate)
            .chain(&key)
            .chain(&own.unused)
            .try_for_each(|line| show(line))?;
        return show(&format!(
            "its data are in {}",
            own.council.data.parent().unwrap_or(&own.council.data).display()
        ));
    }
    let tolerates =
        quorate_host::config::hybrid::Config::load(file).map_err(|error| usage(&error))?;
    let many = quorate_host::config::cluster::Config::load(file).map_err(|error| usage(&error))?;
    if let Some(config) = many {
        let (id, listen, nodes) = (config.node.id, &config.node.listen, config.nodes.len());
        let certificate =
            check_certificate(config.identity.as_ref(), GroupId::ZERO, Some(NodeId::new(id)))?;
        let role = match nodes {
            0 => "it joins a cluster".to_owned(),
            _ => format!("it is one of {nodes} nodes"),
        };
        show(&format!("node {id} with many groups listens on {listen}; {role}"))?;
        founding
            .iter()
            .chain(&certificate)
            .chain(&config.unused)
            .try_for_each(|line| show(line))?;
        return show(&format!("its data are in {}", config.node.data.display()));
    }
    let (node, group) = (&config.node, config.group.id);
    // A name is not looked up: the file may be checked on another machine.
    if node.advertise.as_ref().unwrap_or(&node.listen).parse::<SocketAddr>().is_ok() {
        address_of(node).map_err(|error| usage(&format_args!("{}: {error}", file.display())))?;
    }
    let (id, identity) = (Some(NodeId::new(node.id)), settings.identity.as_ref());
    let certificate = check_certificate(identity, GroupId::new(group), id)?;
    let key = tolerates.as_ref().map(|it| check_key(&it.council)).transpose()?.flatten();
    show(&format!("node {} of group {group} listens on {}", node.id, node.listen))?;
    show(&match config.members.len() {
        0 => "it joins an existing group (serve --join HOST:PORT)".to_owned(),
        founders => format!("it founds the group, with {founders} members in all"),
    })?;
    founding.iter().chain(&certificate).try_for_each(|line| show(line))?;
    if tolerates.is_some() {
        show("the group tolerates members that lie")?;
    }
    key.iter().try_for_each(|line| show(line))?;
    tolerates.map_or(settings.unused, |it| it.unused).iter().try_for_each(|line| show(line))?;
    show(&format!("its data are in {}", node.data.display()))
}

fn check_council(file: &Path, identity: Option<&Identity>) -> Verdict {
    let config =
        quorate_host::config::council::Config::load(file).map_err(|error| usage(&error))?;
    let certificate = check_certificate(identity, config.group, None)?;
    let key = check_key(&config)?;
    let quorate_host::config::council::Config { me, group, listen, members, clients, data, .. } =
        &config;
    show(&format!("member {me} of Byzantine group {group} listens on {listen} (council serve)"))?;
    show(&format!("the file lists members: {}, and clients: {}", members.len(), clients.len()))?;
    certificate.iter().chain(&key).try_for_each(|line| show(line))?;
    show(&format!("its data are in {}", data.display()))
}

/// Checks a node's certificate, and returns the lines about it.
fn check_certificate(
    identity: Option<&Identity>,
    group: GroupId,
    node: Option<NodeId>,
) -> Result<Vec<String>, Failure> {
    let Some(identity) = identity else { return Ok(Vec::new()) };
    identity.check_as_node(group, node).map_err(|error| usage(&error))?;
    let expiry = identity.expiry().map(|it| it.to_string());
    Ok(["members and clients show certificates".to_owned()].into_iter().chain(expiry).collect())
}

/// Checks the key with which a member signs. Returns a line if it cannot be read: the file may be checked on another machine, or
/// by another user.
fn check_key(config: &quorate_host::config::council::Config) -> Result<Option<String>, Failure> {
    let file = config.data.join("key");
    let name = file.display();
    let unchecked =
        |why: &dyn Display| Ok(Some(format!("its key in {name} is not checked: {why}")));
    let public = match Keys::load(&file) {
        Ok(keys) => keys.public(),
        Err(KeysError::Missing(_)) => return unchecked(&"there is no such file"),
        Err(KeysError::Io(error)) => return unchecked(&error),
        Err(error) => return Err(usage(&format_args!("{name}: {error}"))),
    };
    let mut own = config.members.iter().filter(|it| it.slot == config.me.number());
    if own.any(|it| it.key.parse().ok() == Some(public)) {
        return Ok(None);
    }
    Err(usage(&format_args!(
        "{name}: its public key is {public}, but this node's [[member]] has another; correct `key` there, or put the right file back"
    )))
}

fn usage(error: &dyn Display) -> Failure {
    Failure::Usage(error.to_string())
}

/// Prints a script that completes commands in this shell.
pub(crate) fn completions(shell: Shell) -> Verdict {
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut CommandLine::command(), "quorate", &mut script);
    write(|out| out.write_all(&script))
}

/// Prints the manual page of the program, or of one of its commands, such as `lease acquire`.
pub(crate) fn manual(names: &[String]) -> Verdict {
    let mut command = CommandLine::command();
    command.build();
    for name in names {
        let found = command.find_subcommand(name).cloned();
        let unknown =
            || Failure::Usage(format!("there is no command {name:?}; see quorate --help"));
        command = found.ok_or_else(unknown)?;
    }
    let mut page = Vec::new();
    let rendered = clap_mangen::Man::new(command).render(&mut page);
    rendered.map_err(|error| Failure::Refused(error.to_string()))?;
    write(|out| out.write_all(&page))
}
