//! `members FIRST END [LIARS] [FAULTS]` runs the seeds of `quorate sim run --machine member`, and goes on after a failure. For a single
//! seed it prints the event log. It also builds with `--no-default-features --features heapless,__member`.

use quorate::__private::sandbox::Families;
use quorate_sim::__private::run_member_with;
use quorate_sim::member::Marks;
use std::ops::Range;
use std::process::ExitCode;

struct Asked {
    seeds: Range<u64>,
    liars: Option<usize>,
    families: Families,
}

fn asked() -> Option<Asked> {
    let mut words = std::env::args().skip(1);
    let seeds = words.next()?.parse().ok()?..words.next()?.parse().ok()?;
    let mut asked = Asked { seeds, liars: None, families: Families::NONE };
    for word in words {
        match word.parse() {
            Ok(liars) => asked.liars = Some(liars),
            Err(_) => asked.families = Families::named(&word)?,
        }
    }
    Some(asked)
}

fn run(asked: Asked) -> ExitCode {
    let seeds = asked.seeds.end.saturating_sub(asked.seeds.start);
    let mut marks = Marks::default();
    let mut failed = 0;
    let mut events = 0;
    for seed in asked.seeds {
        let report = run_member_with(asked.families, seed, asked.liars, seeds == 1);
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

fn main() -> ExitCode {
    let Some(asked) = asked() else {
        eprintln!("usage: members FIRST END [LIARS] [FAULTS]");
        return ExitCode::from(2);
    };
    // Without an allocator, each move of a member takes its size of the stack.
    let thread = std::thread::Builder::new().stack_size(64 << 20).spawn(|| run(asked));
    thread.ok().and_then(|it| it.join().ok()).unwrap_or(ExitCode::FAILURE)
}
