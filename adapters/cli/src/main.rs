//! The `quorate` program. Results go to standard output, progress and errors to standard error. The exit
//! codes are in [`verdict`].

#![cfg_attr(
    not(all(feature = "sim", feature = "demos")),
    allow(
        dead_code,
        unused_imports,
        unused_macros,
        reason = "some helpers serve only these commands"
    )
)]

mod addresses;
mod age;
mod arguments;
mod census;
mod cluster;
mod command_line;
mod council;
mod data;
#[cfg(feature = "demos")]
mod demo;
mod describe;
mod directory;
mod files;
mod found;
mod groups;
mod http;
mod init;
mod join;
mod keys;
mod lease;
mod log;
mod members;
#[cfg(target_os = "linux")]
mod memory;
mod merge;
mod names;
mod node;
mod output;
mod recover;
mod running;
mod serve;
mod signals;
#[cfg(feature = "sim")]
mod sim;
mod status;
mod supervised;
mod text;
mod threads;
mod trial;
mod verdict;

use command_line::Command;
use std::process::ExitCode;
use verdict::conclude;

fn main() -> ExitCode {
    let line = match command_line::read(std::env::args_os()) {
        Ok(Some(line)) => line,
        Ok(None) => return ExitCode::SUCCESS,
        Err(failure) => return conclude(Err(failure)),
    };
    #[cfg(target_os = "linux")]
    match line.command {
        // These wait for children of their own.
        Command::Lease(arguments::Lease::Run(_)) => {}
        #[cfg(feature = "demos")]
        Command::Demo(_) | Command::Torture(_) => {}
        #[cfg(feature = "sim")]
        Command::Sim(_) => {}
        // Without a thread for it, the command still does its own work.
        _ if std::process::id() == 1 => drop(signals::act_as_first_process()),
        _ => {}
    }
    match line.command {
        Command::Serve {
            config,
            record,
            runtime,
            join,
            timeout,
            http,
            json_log,
            rules,
            copy,
            supervised,
            lie_after,
        } => {
            log::start(json_log);
            let http = http.or_else(|| config.is_none().then(|| trial::HTTP.to_owned()));
            let config = match config.map_or_else(trial::file, Ok) {
                Ok(config) => config,
                Err(failure) => return supervised.conclude(Err(failure.into())),
            };
            let flags = serve::Flags {
                record: record.as_deref(),
                http: http.as_deref(),
                join: &join,
                timeout,
                runtime: runtime.runtime,
                rules: rules.policy(),
                accept_copy: copy.accept_copy,
                lie_after,
            };
            supervised.conclude(serve::run(&config, flags))
        }
        Command::Node(command) => conclude(node::run(command)),
        Command::Leave { node, group } => conclude(members::leave(node, &group)),
        Command::Transfer { node, group } => conclude(members::transfer(node, &group)),
        Command::Members { group, json } => conclude(members::show_members(&group, json)),
        Command::Replace { config, join, timeout } => {
            conclude(join::replace(&config, &join, timeout))
        }
        Command::Backup { file, group, council, key } => {
            conclude(recover::backup(&file, &group, council.as_deref().zip(key.as_deref())))
        }
        Command::Restore { file, config, accept_missing, signatures, floor } => conclude(
            recover::restore(&file, &config, accept_missing, &signatures, floor.tokens_above),
        ),
        Command::Recover { config, recovery } => conclude(recover::recover(&config, &recovery)),
        Command::Keys { folder, nodes, hosts, client, role, number, days } => {
            let order =
                keys::Order { nodes, hosts, client, role: role.into(), group: number, days };
            conclude(keys::make(&folder, &order))
        }
        Command::Init(options) => conclude(init::run(&options)),
        Command::Found { config, identity, timeout } => {
            conclude(found::run(&config, identity, timeout))
        }
        Command::Check { config, identity } => conclude(describe::check(&config, identity)),
        Command::Completions { shell } => conclude(describe::completions(shell)),
        Command::Man { command } => conclude(describe::manual(&command)),
        Command::Lease(command) => conclude(lease::run(command)),
        Command::Data(command) => conclude(data::run(command)),
        Command::Group(command) => conclude(groups::run(&command)),
        Command::Cluster(command) => conclude(cluster::run(&command)),
        Command::Status { group, json } => conclude(status::run(&group, json)),
        Command::Top { group, every } => conclude(status::top(&group, every)),
        Command::Council(command) => council::run(command),
        Command::Evidence(command) => conclude(council::evidence::run(command)),
        #[cfg(feature = "demos")]
        Command::Demo(options) => demo::run(options),
        #[cfg(feature = "demos")]
        Command::Torture(options) => demo::torture::run(&options),
        #[cfg(feature = "sim")]
        Command::Sim(command) => sim::run(command),
    }
}
