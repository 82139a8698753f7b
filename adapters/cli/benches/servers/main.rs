//! Measures groups of real processes with their disks and connections: leases and linearizable reads, under 1 to 1,024
//! clients. The same load runs in turns on Quorate, on three members of etcd if the program `etcd` is installed, and on a
//! [bare] group that does only the IO. Then one node is measured with a quorum and [alone]. The other kinds have [mixed] loads.
//!
//! `cargo bench -p quorate-cli --bench servers -- [--ours] [--alone] [--count] [--mixed NODES] [--seconds N] [--row NAME] [--program FILE]...`

mod alone;
mod bare;
mod count;
mod etcd;
mod figures;
mod mixed;
mod ours;
mod processes;

use figures::Figures;
use std::error::Error;
use std::fs;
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
const WARM_UP: Duration = Duration::from_millis(250);
/// A load is measured for this time, then the next group has its turn. Short turns, because the speed of a shared machine changes.
const SLICE: Duration = Duration::from_millis(500);
const SLICES_A_SECOND: u32 = 2;
const HEADING: &str = "work   clients  connections  group   |   a second   median      p99 | beside etcd  of p99 | of bare";

fn main() -> ExitCode {
    if let [flag, rest @ ..] = &Vec::from_iter(std::env::args().skip(1))[..]
        && flag == mixed::member_node::FLAG
    {
        return exit_code(mixed::member_node::run(rest));
    }
    let mut words = std::env::args().skip(1).filter(|word| word != "--bench");
    let (mut with_etcd, mut seconds, mut row) = (true, 3, None);
    let (mut programs, mut only_alone, mut counts) = (Vec::new(), false, false);
    let mut mixed = None;
    while let Some(word) = words.next() {
        let count = |word: Option<String>| word?.parse().ok().filter(|count| *count > 0);
        match word.as_str() {
            "--ours" => with_etcd = false,
            "--alone" => only_alone = true,
            "--count" => counts = true,
            "--mixed" => match words.next() {
                Some(name) => mixed = Some(if name == "all" { String::new() } else { name }),
                None => return usage(),
            },
            "--seconds" => match count(words.next()) {
                Some(count) => seconds = count,
                None => return usage(),
            },
            "--program" => match words.next() {
                Some(file) => programs.push(file),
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
    if programs.is_empty() {
        programs.push(env!("CARGO_BIN_EXE_quorate").to_owned());
    }
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let measure = async {
        if let Some(only) = &mixed {
            return mixed::run(&programs, Path::new(env!("CARGO_TARGET_TMPDIR")), seconds, only)
                .await;
        }
        if counts {
            return count::run(&programs, Path::new(env!("CARGO_TARGET_TMPDIR"))).await;
        }
        if !only_alone {
            run(&programs, with_etcd, seconds, row).await?;
        }
        for program in programs.iter().filter(|_| only_alone || row.is_none()) {
            alone::run(program, Path::new(env!("CARGO_TARGET_TMPDIR")), seconds).await?;
        }
        Ok(())
    };
    exit_code(runtime.map_err(Failed::from).and_then(|runtime| runtime.block_on(measure)))
}

fn exit_code(result: Result<(), Failed>) -> ExitCode {
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("{error}");
            ExitCode::FAILURE
        }
    }
}

fn usage() -> ExitCode {
    eprintln!(
        "usage: [--ours] [--alone] [--count] [--mixed NODES] [--seconds N] [--row NAME] [--program FILE]...\n\
         --ours     without etcd\n\
         --alone    only the rows of a node without a quorum\n\
         --count    instead of rates, the instructions and system calls of a command; needs valgrind and perf\n\
         --mixed    instead, normal and critical commands on five nodes with TLS: all, hybrid, cluster, raft, crowd, http, distant;\n\
         \x20          or in so many groups: normal:300, critical:300, and aims:300, which has these rows:\n\
         \x20            new:300, threads:300, lone:2, aged:2, memory:30, slow-disk:900, thousands:3000, jetstream:300\n\
         \x20          or `quorate-member` beside the servers: members\n\
         --seconds  how long each row is measured, at least 1\n\
         --row      only this row, by its work, clients and connections: lease,256,8\n\
         --program  another `quorate` than the one of this build; several take turns, each with a line of its own"
    );
    ExitCode::from(2)
}

async fn run(
    programs: &[String],
    with_etcd: bool,
    seconds: u32,
    row: Option<Load>,
) -> Result<(), Failed> {
    // Not in the folder for temporary files, which may be in memory.
    let folder = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR"))?;
    let mut ours = Vec::new();
    for (number, program) in programs.iter().enumerate() {
        let folder = folder.path().join(number.to_string());
        fs::create_dir(&folder)?;
        ours.push(ours::Group::start(program, &folder).await?);
    }
    let etcd = if with_etcd { etcd::Group::start(folder.path()).await? } else { None };
    if with_etcd && etcd.is_none() {
        println!("The program `etcd` is not installed (Debian: etcd-server), so it is left out.");
    }
    tokio::time::sleep(START).await;
    println!("{HEADING}");
    for load in Load::all().filter(|load| row.is_none_or(|row| row == *load)) {
        let mut own: Vec<_> = ours.iter().map(|_| Figures::default()).collect();
        let (mut other, mut bare) = (Figures::default(), Figures::default());
        for _ in 0..seconds.saturating_mul(SLICES_A_SECOND) {
            for (group, own) in ours.iter().zip(&mut own) {
                own.add(group.run(load).await?, SLICE);
            }
            if let Some(etcd) = &etcd {
                other.add(etcd.run(load).await?, SLICE);
            }
            bare.add(bare::run(folder.path(), load).await?, SLICE);
        }
        let other = etcd.as_ref().map(|_| &other);
        let own = own.iter().map(|figures| ("Quorate", figures));
        for (name, figures) in own.chain(other.map(|it| ("etcd", it))).chain([("bare", &bare)]) {
            print(load, name, figures, other, &bare);
        }
    }
    if row.is_none_or(|row| row.work == Work::Lease) {
        for writers in [1, 3] {
            let name = format!("syncs of each of {writers} writers");
            println!("{name:<36} | {}", syncs(folder.path(), writers)?);
        }
    }
    Ok(())
}

/// Prints the figures of one group. Ratios above 1 mean that it is better than etcd.
fn print(load: Load, name: &str, figures: &Figures, etcd: Option<&Figures>, bare: &Figures) {
    let (work, clients, connections) = (load.work(), load.clients, load.connections);
    let ratios = etcd.map_or_else(String::new, |etcd| {
        let p99 = etcd.quantile(0.99).as_secs_f64() / figures.quantile(0.99).as_secs_f64();
        format!("{:.1} {p99:>7.1}", figures.rate() / etcd.rate())
    });
    let share = 100.0 * figures.rate() / bare.rate();
    println!(
        "{work:<6} {clients:>7}  {connections:>11}  {name:<7} | {figures} | {ratios:>19} | {share:>5.0} %"
    );
    let _ = io::stdout().flush();
}

/// The durable writes of one thread, while so many write at the same time, each to a file of its own.
fn syncs(folder: &Path, writers: usize) -> io::Result<Figures> {
    let write = |number: usize| {
        let mut log = bare::Log::create(&folder.join(format!("sync{number}")), Work::Lease)?;
        let (mut times, start) = (Vec::new(), Instant::now());
        while start.elapsed() < 4 * SLICE {
            let begun = Instant::now();
            log.write_and_sync()?;
            times.push(begun.elapsed());
        }
        let mut figures = Figures::default();
        figures.add(times, start.elapsed());
        Ok(figures)
    };
    std::thread::scope(|scope| {
        let others: Vec<_> = (1..writers).map(|it| scope.spawn(move || write(it))).collect();
        let first = write(0);
        others.into_iter().try_for_each(|it| it.join().expect("no panic").map(drop)).and(first)
    })
}
