//! Options that the command line leaves to environment variables.

use super::{CommandLine, one_line};
use crate::verdict::{self, Failure};
use crate::{addresses, trial};
use clap::parser::ValueSource;
use clap::{ArgMatches, Parser as _};
use std::ffi::OsString;

/// Parses a valid command line again, with the options that the environment adds. An empty variable counts as not set.
///
/// # Errors
/// [`Failure::Usage`] if a variable has a wrong value.
pub(super) fn complete(
    mut arguments: Vec<OsString>,
    mut command: &ArgMatches,
) -> Result<CommandLine, Failure> {
    let mut first_option = 1;
    while let Some((_, inner)) = command.subcommand() {
        (command, first_option) = (inner, first_option + 1);
    }
    let has = |id| command.try_contains_id(id).ok();
    // Other commands give `--nodes` another meaning, and a Byzantine group has its addresses in a file.
    let lacks_nodes = has("nodes") == Some(true)
        && command.value_source("nodes") == Some(ValueSource::DefaultValue)
        && command.get_raw("nodes").is_some_and(|it| it.eq([trial::NODE]))
        && has("council") != Some(true);
    // `check` connects to nothing: its option names the certificate to examine.
    let connects = arguments.get(1).is_some_and(|it| it != "check");
    let lacks_identity =
        connects && takes(&arguments, first_option, "identity") && has("identity") == Some(false);

    let mut used = Vec::new();
    for (is_lacking, option, variable) in [
        (lacks_nodes, "--nodes=", "QUORATE_NODES"),
        (lacks_identity, "--identity=", "QUORATE_IDENTITY"),
    ] {
        if let Some(value) = std::env::var_os(variable).filter(|it| is_lacking && !it.is_empty()) {
            let mut option = OsString::from(option);
            option.push(value);
            arguments.splice(first_option..first_option, addresses::tidy([option]));
            used.push(variable);
        }
    }
    if lacks_nodes && !used.contains(&"QUORATE_NODES") {
        verdict::advise_if_unanswered(
            "name the nodes with --nodes or QUORATE_NODES, or start one with `quorate serve`",
        );
    }
    CommandLine::try_parse_from(arguments).map_err(|error| {
        Failure::Usage(format!("with {}: {}", used.join(" and "), one_line(&error.to_string())))
    })
}

/// Whether the command that the first arguments name has this option.
fn takes(arguments: &[OsString], first_option: usize, option: &str) -> bool {
    let program = <CommandLine as clap::CommandFactory>::command();
    let mut names = arguments.iter().take(first_option).skip(1);
    let command = names.try_fold(&program, |command, name| command.find_subcommand(name));
    command.is_some_and(|it| it.get_arguments().any(|it| it.get_long() == Some(option)))
}
