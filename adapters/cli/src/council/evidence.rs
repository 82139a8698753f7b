//! `quorate evidence`: checks the proof that a member lies.

use crate::output::{plain, show};
use crate::verdict::{Failure, Verdict};
use clap::Subcommand;
use quorate_host::signing::evidence::{Evidence as Proof, MOST, MemberKeys};
use std::fs::File;
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};

#[derive(Subcommand, Debug)]
pub(crate) enum Evidence {
    /// Check whether an evidence file proves that a member is Byzantine. The exit code is 0 if it does, 1 if it proves nothing, and
    /// 2 if a file cannot be read.
    Check {
        /// The file, from the directory `evidence` in the data directory of a member.
        file: PathBuf,
        /// A file with the public keys of the members: the configuration file of any member, or the part that all of them
        /// have in common.
        #[arg(long, value_name = "FILE")]
        council: PathBuf,
    },
}

pub(crate) fn run(command: Evidence) -> Verdict {
    let Evidence::Check { file, council } = command;
    let keys = MemberKeys::load(&council).map_err(|error| Failure::Usage(error.to_string()))?;
    let bytes = read(&file).map_err(|error| {
        Failure::Usage(format!("{}: {error}; name an evidence file", file.display()))
    })?;
    let text = String::from_utf8_lossy(&bytes);
    let nothing =
        |why: &str| Failure::Refused(format!("{} proves nothing: {}", file.display(), plain(why)));
    let proof = Proof::read(&text).map_err(|why| nothing(&why.0))?;
    let (member, node) = (format!("member {}", proof.by()), keys.accused_in(&proof));
    let name = node.map_or_else(|| member.clone(), |node| format!("node {node}"));
    proof.check(&keys).map_err(|why| nothing(&why.0.replace(&member, &name)))?;
    show(&proof.claim().replace(&member, &name))?;
    if node.is_some() {
        show(&format!("in the evidence file, {member} is {name}"))?;
    }
    show("evidence: proved")
}

/// Reads a file, but not much more than an evidence file can have.
fn read(file: &Path) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    File::open(file)?.take(MOST as u64 + 1).read_to_end(&mut bytes)?;
    Ok(bytes)
}
