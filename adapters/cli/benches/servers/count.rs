//! Counts the instructions and system calls that a command costs three whole nodes, with valgrind's callgrind.
//!
//! Heartbeats and wake-ups depend on timing, so the figures differ between runs by a few per cent.

use crate::ours::Group;
use crate::{Failed, START};
use std::fs;
use std::path::Path;
use std::process::Command;

/// How many commands arrive together, and how often.
const ROWS: [(usize, usize); 2] = [(1, 2_000), (64, 300)];

pub(crate) async fn run(programs: &[String], home: &Path) -> Result<(), Failed> {
    println!("commands at once | instructions  system calls, for each command | program");
    for program in programs {
        let folder = tempfile::tempdir_in(home)?;
        let file = format!("--callgrind-out-file={}/counts.%p", folder.path().display());
        let command = ["valgrind", "--tool=callgrind", "--collect-systime=yes", &file, program];
        let group = Group::start_as(&command, folder.path()).await?;
        tokio::time::sleep(START).await;
        for (part, (clients, rounds)) in (1..).zip(ROWS) {
            let tell_all = |word| group.processes().try_for_each(|it| tell(it, word));
            group.repeat(clients, rounds, || tell_all("zero")).await?;
            tell_all("dump")?;
            let mut sums = [0.0; 2];
            for process in group.processes() {
                let counts = read(&folder.path().join(format!("counts.{process}.{part}")))?;
                sums = [sums[0] + counts[0], sums[1] + counts[1]];
            }
            let [instructions, calls] = sums.map(|it| it / (clients * rounds) as f64);
            println!("{clients:>16} | {instructions:>12.0}  {calls:>12.2} {:>17} | {program}", "");
        }
    }
    Ok(())
}

/// Gives callgrind a command.
fn tell(process: u32, word: &str) -> Result<(), Failed> {
    let done = Command::new("vgdb").arg(format!("--pid={process}")).arg(word).output()?;
    if done.status.success() { Ok(()) } else { Err(String::from_utf8_lossy(&done.stderr).into()) }
}

/// The instructions and the system calls in a file of callgrind.
fn read(file: &Path) -> Result<[f64; 2], Failed> {
    let text = fs::read_to_string(file)?;
    let totals = text.lines().find_map(|it| it.strip_prefix("totals:")).ok_or("no totals")?;
    let mut numbers = totals.split_whitespace().map(str::parse::<f64>);
    let mut next = || Ok::<_, Failed>(numbers.next().ok_or("too few totals")??);
    Ok([next()?, next()?])
}
