//! Measures groups of real processes with their disks and connections: leases and linearizable reads, under 1 to 1,024
//! clients. If the program `etcd` is installed, the same load runs on three members of it, in turns with ours.
//!
//! `cargo bench -p quorate-cli --bench servers -- [--ours] [--seconds N] [--row NAME] [--program FILE]`

mod etcd;
mod figures;
mod ours;
mod processes;

use figures::Figures;
use std::error::Error;
use std::fs::File;
use std::io::{self, Write as _};
use std::path::Path;
use std::process::ExitCode;
use std::time::{Duration, Instant};

type Failed = Box<dyn Error + Send + Sync>;

/// What a client does all the time.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Work {
    /// Acquires a lease and releases it. Only the grants count.
    Lease,
    /// Reads one entry, linearizably.
    Read,
}

/// A row of the table: how many clients share how many connections.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Load {
    work: Work,
    clients: usize,
    connections: usize,
}

impl Load {
    fn all() -> impl Iterator<Item = Self> {
        let of = |work| LOADS.map(|(clients, connections)| Self { work, clients, connections });
        [Work::Lease, Work::Read].into_iter().flat_map(of)
    }

    fn work(self) -> &'static str {
        if self.work == Work::Lease { "lease" } else { "read" }
    }

    fn name(self) -> String {
        format!("{},{},{}", self.work(), self.clients, self.connections)
    }
}

/// Clients and connections. Clients of etcd share connections, so ours do as well; in the last row none does.
const LOADS: [(usize, usize); 5] = [(1, 1), (16, 8), (256, 8), (1_024, 8), (256, 256)];
/// How long new servers are left alone, because they prepare the files of their logs.
const START: Duration = Duration::from_secs(5);
/// How long a load runs before it is measured.
const WARM_UP: Duration = Duration::from_millis(500);
/// A load runs for so long, then the same load runs on the other group, and so on.
const SLICE: Duration = Duration::from_secs(1);
const HEADING: &str = "work   clients  connections |  Quorate/s   median      p99 |     etcd/s   median      p99 | ratio  of p99";

fn main() -> ExitCode {
    let mut words = std::env::args().skip(1).filter(|word| word != "--bench");
    let (mut with_etcd, mut slices, mut row) = (true, 3, None);
    let mut program = env!("CARGO_BIN_EXE_quorate").to_owned();
    while let Some(word) = words.next() {
        let seconds = |word: Option<String>| word?.parse().ok().filter(|count| *count > 0);
        match word.as_str() {
            "--ours" => with_etcd = false,
            "--seconds" => match seconds(words.next()) {
                Some(count) => slices = count,
                None => return usage(),
            },
            "--program" => match words.next() {
                Some(file) => program = file,
                None => return usage(),
            },
            "--row" => match words.next().and_then(|name| Load::all().find(|it| it.name() == name))
            {
                Some(load) => row = Some(load),
                None => return usage(),
            },
            _ => return usage(),
        }
    }
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    match runtime
        .map_err(Failed::from)
        .and_then(|runtime| runtime.block_on(run(&program, with_etcd, slices, row)))
    {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("{error}");
            ExitCode::FAILURE
        }
    }
}

fn usage() -> ExitCode {
    eprintln!(
        "usage: [--ours] [--seconds N] [--row NAME] [--program FILE]\n\
         --ours     without etcd\n\
         --seconds  how long each row is measured, at least 1\n\
         --row      only this row, by its work, clients and connections: lease,256,8\n\
         --program  another `quorate` than the one of this build"
    );
    ExitCode::from(2)
}

async fn run(program: &str, with_etcd: bool, slices: u32, row: Option<Load>) -> Result<(), Failed> {
    // Not in the folder for temporary files, which may be in memory.
    let folder = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR"))?;
    let ours = ours::Group::start(program, folder.path()).await?;
    let etcd = if with_etcd { etcd::Group::start(folder.path()).await? } else { None };
    if with_etcd && etcd.is_none() {
        println!(
            "The program `etcd` is not installed (Debian: etcd-server), so the figures are ours alone."
        );
    }
    tokio::time::sleep(START).await;
    println!("{HEADING}");
    for load in Load::all().filter(|load| row.is_none_or(|row| row == *load)) {
        let (mut own, mut other) = (Figures::default(), Figures::default());
        for _ in 0..slices {
            own.add(ours.run(load).await?, SLICE);
            if let Some(etcd) = &etcd {
                other.add(etcd.run(load).await?, SLICE);
            }
        }
        print(load, &mut own, etcd.as_ref().map(|_| &mut other));
        if (load.clients, load.work) == (1, Work::Lease) {
            let (one, three) = (sync_of(&folder.path().join("sync"))?, three_syncs(folder.path())?);
            // A lease and its release are two writes.
            for (syncs, what) in [(one, "alone"), (three, "three at a time, as the nodes do")] {
                let share = 200.0 * own.rate() / syncs.rate();
                println!(
                    "bare syncs{:>17} | {syncs} | {what}; one client reaches {share:.0} %",
                    ""
                );
            }
        }
    }
    Ok(())
}

fn print(load: Load, ours: &mut Figures, etcd: Option<&mut Figures>) {
    let work = load.work();
    let (clients, connections) = (load.clients, load.connections);
    print!("{work:<6} {clients:>7}  {connections:>11} | {ours}");
    if let Some(etcd) = etcd {
        let rate = ours.rate() / etcd.rate();
        let p99 = etcd.quantile(0.99).as_secs_f64() / ours.quantile(0.99).as_secs_f64();
        print!(" | {etcd} | {rate:>5.1} {p99:>7.1}");
    }
    println!();
    let _ = io::stdout().flush();
}

/// Overwrites of 4 KiB with their syncs: no durable write can be faster.
fn sync_of(file: &Path) -> io::Result<Figures> {
    use std::os::unix::fs::FileExt as _;
    let file = File::create(file)?;
    file.write_all_at(&[1; 64 << 10], 0)?;
    file.sync_all()?;
    let mut times = Vec::new();
    let start = Instant::now();
    for at in (0..).take_while(|_| start.elapsed() < 2 * SLICE) {
        let begun = Instant::now();
        file.write_all_at(&[2; 4 << 10], at % 16 * (4 << 10))?;
        file.sync_data()?;
        times.push(begun.elapsed());
    }
    let mut figures = Figures::default();
    figures.add(times, start.elapsed());
    Ok(figures)
}

/// The same while three threads write, each to a file of its own.
fn three_syncs(folder: &Path) -> io::Result<Figures> {
    std::thread::scope(|scope| {
        let others =
            ["second", "third"].map(|name| scope.spawn(move || sync_of(&folder.join(name))));
        let time = sync_of(&folder.join("first"));
        others.into_iter().try_for_each(|it| it.join().expect("no panic").map(drop)).and(time)
    })
}
