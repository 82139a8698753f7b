//! `quorate check`, `quorate completions` and `quorate man`: what a file or a command line means.

use crate::arguments::CommandLine;
use crate::output::{show, write};
use crate::verdict::{Failure, Verdict};
use clap::CommandFactory as _;
use clap_complete::Shell;
use quorate_host::{groups, hybrid, settings};
use std::path::Path;

/// Reads a node's configuration file as `quorate serve` does, and says what it found.
pub(crate) fn check(file: &Path) -> Verdict {
    let usage = |error: &dyn std::fmt::Display| Failure::Usage(error.to_string());
    let (config, settings) = settings::load(file).map_err(|error| usage(&error))?;
    let tolerates = hybrid::Config::load(file).map_err(|error| usage(&error))?;
    let many = groups::config::Config::load(file).map_err(|error| usage(&error))?;
    if let Some(config) = many {
        let (id, listen, nodes) = (config.node.id, &config.node.listen, config.nodes.len());
        show(&format!(
            "node {id} with many groups listens on {listen}; it is one of {nodes} nodes"
        ))?;
        config.unused.iter().try_for_each(|line| show(line))?;
        return show(&format!("its data are in {}", config.node.data.display()));
    }
    let (node, group) = (&config.node, config.group.id);
    show(&format!("node {} of group {group} listens on {}", node.id, node.listen))?;
    show(&match config.members.len() {
        0 => "it joins an existing group (serve --join HOST:PORT)".to_owned(),
        founders => format!("it founds the group, with {founders} members in all"),
    })?;
    if settings.identity.is_some() {
        show("members and clients show certificates")?;
    }
    if tolerates.is_some() {
        show("the group tolerates members that lie")?;
    }
    tolerates.map_or(settings.unused, |it| it.unused).iter().try_for_each(|line| show(line))?;
    show(&format!("its data are in {}", node.data.display()))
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
