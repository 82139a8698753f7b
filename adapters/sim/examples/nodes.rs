//! `nodes FIRST END [KIND] [FAULTS]` runs the seeds of `quorate sim run --machine node`, and goes on after a failure. For a single seed it
//! prints the event log.

use quorate::__private::sandbox::Families;
use quorate_sim::__private::run_nodes_with;
use quorate_sim::nodes::Kind;
use std::ops::Range;
use std::process::ExitCode;

struct Asked {
    seeds: Range<u64>,
    kind: Option<Kind>,
    families: Families,
}

fn asked() -> Option<Asked> {
    let mut words = std::env::args().skip(1);
    let seeds = words.next()?.parse().ok()?..words.next()?.parse().ok()?;
    let mut asked = Asked { seeds, kind: None, families: Families::NONE };
    for word in words {
        match Kind::named(&word) {
            Some(kind) => asked.kind = Some(kind),
            None => asked.families = Families::named(&word)?,
        }
    }
    Some(asked)
}

fn main() -> ExitCode {
    let Some(asked) = asked() else {
        eprintln!("usage: nodes FIRST END [KIND] [FAULTS]");
        return ExitCode::from(2);
    };
    let with_log = asked.seeds.end.saturating_sub(asked.seeds.start) == 1;
    let mut has_failed = false;
    for seed in asked.seeds {
        let kind = asked.kind.unwrap_or(Kind::of(seed));
        let report = run_nodes_with(asked.families, seed, kind, with_log);
        print!("{}", report.story.unwrap_or_default());
        has_failed |= report.violation.is_some();
        let verdict = report.violation.map_or("passed".to_owned(), |it| it.to_string());
        println!("seed {seed}, {kind}, {} events, hash {}: {verdict}", report.events, report.hash);
    }
    ExitCode::from(u8::from(has_failed))
}
