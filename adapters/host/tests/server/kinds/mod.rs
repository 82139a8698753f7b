//! Runs each behaviour on all five kinds of node, and compares what they do with the table in `docs/kinds.md`.

mod behaviours;
mod client;
mod divergence;

use quorate_kit::Kind;

const PAGE: &str = include_str!("../../../../../docs/kinds.md");

const COLUMNS: [(&str, Kind); 5] = [
    ("[Raft]", Kind::Raft),
    ("[hybrid]", Kind::Hybrid),
    ("[PBFT]", Kind::Council),
    ("[cluster]", Kind::Cluster),
    ("[hybrid cluster]", Kind::HybridCluster),
];

type Behaviour = fn(Kind) -> Cell;

/// Each with the beginning of its row.
const ROWS: [(&str, Behaviour); 10] = [
    ("refuses a client's raise", behaviours::reserved_commands),
    ("refuses a command that needs a newer feature version", behaviours::too_new_commands),
    ("linearizable reads", behaviours::linearizable_reads),
    ("[reads by lease]", behaviours::reads_by_lease),
    ("[leadership is handed over]", behaviours::transfer),
    ("[backups]", behaviours::backups),
    ("[not ready]", behaviours::readiness),
    ("[metrics]", behaviours::metrics),
    ("metrics of fsyncs", behaviours::metrics_of_syncs),
    ("changes [without a quorum]", behaviours::changes_without_quorum),
];

#[derive(Debug)]
enum Cell {
    Says(&'static str),
    /// The text of the cell, and words of the note that gives its reason.
    Because(&'static str, &'static str),
}

impl Cell {
    fn is(&self, written: &str) -> bool {
        match *self {
            Self::Says(text) => written == text,
            Self::Because(text, reason) => {
                let mut notes = PAGE.lines().filter_map(|it| it.split_once(". "));
                notes.any(|it| it.1.contains(reason) && written == format!("{text} ({})", it.0))
            }
        }
    }
}

fn written(row: &str, column: &str) -> Option<&'static str> {
    let cells = |start: &str| {
        Some(PAGE.lines().find(|it| it.starts_with(start))?.split('|').map(str::trim))
    };
    cells(&format!("| {row}"))?.nth(cells("| |")?.position(|it| it.starts_with(column))?)
}

#[test]
fn each_kind_of_node_does_what_the_manual_says() {
    let mut wrong = String::new();
    for (row, behaviour) in ROWS {
        for (column, kind) in COLUMNS {
            println!("{row}, {column}");
            let (seen, written) =
                (std::panic::catch_unwind(|| behaviour(kind)).ok(), written(row, column));
            if !seen.as_ref().zip(written).is_some_and(|(seen, written)| seen.is(written)) {
                wrong += &format!("{row}, {column}: written is {written:?}, seen was {seen:?}\n");
            }
        }
    }
    assert!(wrong.is_empty(), "{wrong}");
}
