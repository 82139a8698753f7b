//! `quorate council`: runs a member of a Byzantine group (PBFT), and makes keys.

pub(crate) mod asking;
pub(crate) mod change;
mod clients;
pub(crate) mod evidence;
pub(crate) mod hybrid_liar;
mod leases;
mod liar;
pub(crate) mod members;
mod status;
pub(crate) mod unsigned;

use crate::arguments::{
    CopyOption, RulesOption, Runtime, RuntimeOption, address, duration, identity,
};
use crate::files::in_folder;
use crate::http::ForMember;
use crate::log;
use crate::running;
use crate::supervised::{Ended, Supervised};
use crate::verdict::{Failure, Verdict, conclude};
use clap::Subcommand;
use quorate::lease::Custody;
use quorate_host::config::council::Config;
use quorate_host::config::settings::Settings;
use quorate_host::disk::RealDisk;
use quorate_host::server::Builder;
use quorate_host::service::data::Beside;
use quorate_host::signing::Keys;
use quorate_host::start::StartError;
use quorate_host::tls::Identity;
use quorate_std::ask::Asker;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

/// What a node of a group that tolerates liars replicates.
pub(crate) type State = Beside<Custody>;

#[derive(Subcommand, Debug)]
pub(crate) enum Council {
    /// Run a member of a PBFT group that keeps leases, until it gets SIGTERM or SIGINT.
    Serve {
        /// The member's configuration file, in TOML.
        #[arg(long, value_name = "FILE")]
        config: PathBuf,
        /// Demand TLS: a PEM file with the member's certificate and its key, made by `quorate keys` [default: no TLS].
        #[arg(long, value_name = "FILE", value_parser = identity)]
        identity: Option<Identity>,
        /// Also answer HTTP on this address, as HOST:PORT: the health and the metrics of the member. With --identity this is
        /// HTTPS.
        #[arg(long, value_name = "HOST:PORT", value_parser = address)]
        http: Option<String>,
        #[command(flatten)]
        rules: RulesOption,
        #[command(flatten)]
        copy: CopyOption,
        #[command(flatten)]
        supervised: Supervised,
        #[command(flatten)]
        runtime: RuntimeOption,
        /// For demonstrations: after this many correct votes send two contradictory ones, then nothing more.
        #[arg(long, value_name = "N", hide = true)]
        lie_after: Option<u32>,
    },
    /// Show what each member says about itself: its view, its log, and whom it has proved Byzantine. The exit codes are those of
    /// `quorate status`: 4 if no view has begun for a quorum.
    #[command(after_help = status::COLUMNS)]
    Status {
        /// The configuration file of any member.
        #[arg(long, value_name = "FILE")]
        config: PathBuf,
        /// The private key file of any client, made by `quorate council key`.
        #[arg(long, value_name = "FILE")]
        key: PathBuf,
        /// Reach the members over TLS: a PEM file with your certificate and its key, made by `quorate keys` [default: no TLS].
        #[arg(long, value_name = "FILE", value_parser = identity)]
        identity: Option<Identity>,
        /// How long to wait for an answer, such as 500ms, 10s or 2m.
        #[arg(long, value_name = "DURATION", default_value = "5s", value_parser = duration)]
        timeout: Duration,
        /// Print one JSON object a line for each member, instead of a table.
        #[arg(long)]
        json: bool,
    },
    /// Change the members of a group with `tolerates = "byzantine"`. Start new nodes with `quorate serve --join` first.
    Members {
        /// The ids of all members from now on, separated by commas. A new node needs an id above all that were ever members.
        #[arg(value_name = "IDS", required = true, value_delimiter = ',')]
        ids: Vec<u64>,
        /// Change them although too few of those that stay answer. The group stops until a quorum of the new members runs.
        #[arg(long)]
        force: bool,
        /// The configuration file of any node that lists the new members, such as a new node's own.
        #[arg(long, value_name = "FILE")]
        config: PathBuf,
        /// The private key file of the operator, made by `quorate council key`.
        #[arg(long, value_name = "FILE")]
        key: PathBuf,
        /// Reach the members over TLS: a PEM file with your certificate and its key, made by `quorate keys` [default: no TLS].
        #[arg(long, value_name = "FILE", value_parser = identity)]
        identity: Option<Identity>,
        /// How long to wait until the new members take part, such as 10s or 2m.
        #[arg(long, value_name = "DURATION", default_value = "30s", value_parser = duration)]
        timeout: Duration,
    },
    /// Add a client to a group with `tolerates = "byzantine"`, change its key and its holder, or lock it out. No node needs a restart.
    Client(clients::Change),
    /// Print the public key of a private key file, and create the file if it is missing.
    Key {
        /// The private key file: `key` in a member's data directory, or a file of your choice for a client.
        file: PathBuf,
    },
}

pub(crate) fn run(command: Council) -> ExitCode {
    conclude(match command {
        Council::Serve { config, identity, http, rules, copy, supervised, lie_after, runtime } => {
            let mut settings = Settings::default();
            (settings.identity, settings.rules) = (identity, rules.policy());
            settings.accept_copy = copy.accept_copy;
            return supervised.conclude(serve(
                &config,
                &settings,
                http.as_deref(),
                runtime.runtime,
                lie_after,
            ));
        }
        Council::Status { config, key, identity, timeout, json } => {
            status::run(&config, &key, &Asker::new(identity).patient(timeout), timeout, json)
        }
        Council::Members { ids, force, config, key, identity, timeout } => change::run(
            (change::Goal::Members(&ids), force),
            &config,
            &Asker::new(identity).patient(timeout),
            &key,
            timeout,
        ),
        Council::Client(change) => clients::run(change),
        Council::Key { file } => show_key(&file),
    })
}

fn show_key(file: &Path) -> Verdict {
    let refused = |error: &dyn std::fmt::Display| Failure::Refused(error.to_string());
    if let Some(folder) = file.parent().filter(|it| *it != Path::new("")) {
        // Creates the folder and syncs it, so that the new file's name is durable.
        RealDisk::open(folder).map_err(|error| refused(&error))?;
    }
    let keys = Keys::load_or_create(file)
        .map_err(|error| refused(&format!("{}: {error}", file.display())))?;
    crate::output::show(&keys.public().to_string())
}

fn serve(
    file: &Path,
    settings: &Settings,
    http: Option<&str>,
    runtime: Runtime,
    lie_after: Option<u32>,
) -> Result<(), Ended> {
    let config = Config::load(file).map_err(|error| Failure::Usage(error.to_string()))?;
    let liar = lie_after.map(|after| liar::start(&config, after)).transpose()?;
    let me = config.me;
    log::start(false);
    let http = http.map(ForMember::listen).transpose()?;
    let builder = Builder::council(config.clone(), settings.clone(), leases::Leases::new())
        .lying_in_council(liar);
    let ended = running::run(builder, (runtime, None), |address, monitor| {
        log::info(format!("member {me} of group {} listens on {address}", config.group));
        http.map(|http| http.start(&format!("member {me}"), settings.identity.as_ref(), monitor))
    });
    let refused = |error: &StartError| match error {
        StartError::Council(error) => {
            Failure::Usage(format!("{}: {}", file.display(), in_folder(error, &config.data)))
        }
        error => Failure::Refused(error.to_string()),
    };
    ended.map_err(|error| Ended::by(&error, refused(&error)))?.map_err(Ended::logged)?;
    log::info(format!("member {me} of group {} has ended", config.group));
    Ok(())
}
