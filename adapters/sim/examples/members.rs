//! `members FIRST END [LIARS]` runs the seeds of `quorate sim run --machine member`, and goes on after a failure. For a single seed it
//! prints the event log.

use quorate_sim::member::{Marks, run};
use std::process::ExitCode;

fn main() -> ExitCode {
    let numbers: Result<Vec<u64>, _> = std::env::args().skip(1).map(|it| it.parse()).collect();
    let Ok(&[first, end, ref liars @ ..]) = numbers.as_deref() else {
        eprintln!("usage: members FIRST END [LIARS]");
        return ExitCode::from(2);
    };
    let (seeds, mut marks, mut failed, mut events) =
        (end.saturating_sub(first), Marks::default(), 0, 0);
    for seed in first..end {
        let report = run(seed, liars.first().map(|it| *it as usize), seeds == 1);
        print!("{}", report.story.unwrap_or_default());
        marks.add(&report.marks);
        events += report.events;
        if let Some((name, what)) = report.violation {
            println!("seed {seed}: {name}: {what}");
            failed += 1;
        }
    }
    println!("{}\nsim: seeds={seeds} events={events} failed={failed}", marks.lines());
    ExitCode::from(u8::from(failed > 0))
}
