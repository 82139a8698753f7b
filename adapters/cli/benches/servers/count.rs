//! Counts what a command costs three whole nodes: instructions with valgrind, and system calls with `perf`.
//!
//! Heartbeats and wake-ups depend on timing, so the figures differ between runs by a few per cent.

use crate::ours::Group;
use crate::{Failed, START};
use std::fs;
use std::io::{Read as _, Write as _};
use std::path::Path;
use std::process::{Child, Command, Stdio};

/// How many commands arrive together, and how often.
const ROWS: [(usize, usize); 2] = [(1, 2_000), (64, 300)];
/// Under valgrind a leader stands still for longer than the usual election timeout.
const PATIENT: &str = "[consensus_group]\nelection_timeout_ms = 5000\n";

pub(crate) async fn run(programs: &[String], home: &Path) -> Result<(), Failed> {
    println!("commands at once | instructions  system calls, for each command | program");
    for program in programs {
        let both = instructions(program, home).await?.into_iter().zip(calls(program, home).await?);
        for ((clients, rounds), (instructions, calls)) in ROWS.into_iter().zip(both) {
            let [instructions, calls] =
                [instructions, calls].map(|it| it / (clients * rounds) as f64);
            println!("{clients:>16} | {instructions:>12.0}  {calls:>12.2} {:>17} | {program}", "");
        }
    }
    Ok(())
}

/// The sum for each row.
async fn instructions(program: &str, home: &Path) -> Result<Vec<f64>, Failed> {
    let (folder, mut sums) = (tempfile::tempdir_in(home)?, Vec::new());
    let files = format!("--callgrind-out-file={}/counts.%p", folder.path().display());
    let group =
        Group::start_as(&["valgrind", "--tool=callgrind", &files, program], PATIENT, folder.path())
            .await?;
    tokio::time::sleep(START).await;
    for (part, (clients, rounds)) in (1..).zip(ROWS) {
        let tell_all = |word| group.processes().try_for_each(|it| tell(it, word));
        group.repeat(clients, rounds, || tell_all("zero")).await?;
        tell_all("dump")?;
        let total = |process| -> Result<f64, Failed> {
            let text = fs::read_to_string(folder.path().join(format!("counts.{process}.{part}")))?;
            let total = text.lines().find_map(|it| it.strip_prefix("totals:"));
            Ok(total.ok_or("callgrind has written no total")?.trim().parse()?)
        };
        sums.push(group.processes().map(total).sum::<Result<_, _>>()?);
    }
    Ok(sums)
}

/// Gives callgrind a command.
fn tell(process: u32, word: &str) -> Result<(), Failed> {
    let done = Command::new("vgdb").arg(format!("--pid={process}")).arg(word).output()?;
    if done.status.success() { Ok(()) } else { Err(String::from_utf8_lossy(&done.stderr).into()) }
}

/// The sum for each row. Valgrind would add a call for each look at a clock.
async fn calls(program: &str, home: &Path) -> Result<Vec<f64>, Failed> {
    let (folder, mut sums) = (tempfile::tempdir_in(home)?, Vec::new());
    let group = Group::start(program, folder.path()).await?;
    tokio::time::sleep(START).await;
    for (clients, rounds) in ROWS {
        let perf = group
            .repeat(clients, rounds, || attach(group.processes(), "raw_syscalls:sys_enter"))
            .await?;
        sums.push(total(perf)?);
    }
    Ok(sums)
}

/// Starts `perf`. It counts while `cat` runs, which shows by its echo that it has begun, and ends with its input.
pub(crate) fn attach(processes: impl Iterator<Item = u32>, events: &str) -> Result<Child, Failed> {
    let processes = processes.map(|it| it.to_string()).collect::<Vec<_>>().join(",");
    let mut perf = Command::new("perf");
    perf.args(["stat", "-x,", "-e", events, "-p", &processes, "--", "cat"]);
    let mut perf =
        perf.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn()?;
    if let (Some(input), Some(output)) = (&mut perf.stdin, &mut perf.stdout) {
        // If this fails, the output of `perf` says why.
        let _ = input.write_all(b"\n").and_then(|()| output.read_exact(&mut [0]));
    }
    Ok(perf)
}

/// Ends `perf`, and adds up what it has counted.
pub(crate) fn total(perf: Child) -> Result<f64, Failed> {
    let text = String::from_utf8(perf.wait_with_output()?.stderr)?;
    let counts = text.lines().filter_map(|it| it.split(',').next()?.parse::<f64>().ok());
    Ok(counts.reduce(|sum, it| sum + it).ok_or(text)?)
}
