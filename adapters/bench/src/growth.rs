//! Draws how the cost of a unit of work grows with the size of what a group holds.

use crate::child::{Cost, Counter, Error};
use std::fmt::Write;
use std::path::Path;

/// The file, so that the documentation can show it.
const FILE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/growth.svg");

/// One diagram.
struct Curve {
    title: &'static str,
    /// The words of the load. The size replaces `#`.
    load: &'static str,
    sizes: &'static [u64],
    /// How many units are measured.
    units: u64,
}

const CURVES: [Curve; 8] = [
    Curve {
        title: "a commit, by entries committed before",
        load: "ours wire 3 1 1 after #",
        sizes: &[1_000, 10_000, 100_000, 1_000_000],
        units: 1_000,
    },
    Curve {
        title: "a command, by commands in a batch",
        load: "ours wire-one 3 # 1",
        sizes: &[1, 4, 16, 64, 256],
        units: 8_192,
    },
    Curve {
        title: "a commit, by members",
        load: "ours wire # 1 1",
        sizes: &[1, 3, 5, 7, 9],
        units: 2_000,
    },
    Curve {
        title: "a commit, by client sessions",
        load: "ours sessions #",
        sizes: &[1, 16, 256, 4_096],
        units: 8_192,
    },
    Curve {
        title: "an entry encoded and decoded, by its bytes",
        load: "ours payload #",
        sizes: &[16, 256, 4_096, 65_536],
        units: 200,
    },
    Curve {
        title: "a renewal, by leases in the table",
        load: "ours renewals #",
        sizes: &[100, 1_000, 10_000, 100_000, 1_000_000],
        units: 2_000,
    },
    Curve {
        title: "a new leader's first entry, by leases",
        load: "ours terms #",
        sizes: &[100, 1_000, 10_000, 100_000],
        units: 20,
    },
    Curve {
        title: "a second of three nodes, by quiesced groups",
        load: "ours quiesced-groups #",
        sizes: &[1, 10, 100, 1_000],
        units: 320,
    },
];

/// Measures all curves, prints them, and writes the file.
pub(crate) fn draw() -> Result<(), Error> {
    let mut counter = Counter::default();
    let mut panels = Vec::new();
    for curve in &CURVES {
        println!("instructions for {}", curve.title);
        let mut points = Vec::new();
        for size in curve.sizes {
            let words = curve.load.replace('#', &size.to_string());
            let cost = counter.cost(Cost::Instructions, &words, curve.units)?;
            println!("{size:>10} {cost:>12.0}");
            points.push((*size, cost));
        }
        panels.push((curve.title, points));
    }
    let file = Path::new(FILE);
    let failed = |error| Error::Child(format!("cannot write {}: {error}", file.display()));
    std::fs::write(file, svg(&panels)).map_err(failed)
}

/// The width and height of a panel, and of the diagram in it.
const PANEL: (f64, f64) = (290.0, 180.0);
const PLOT: (f64, f64) = (240.0, 100.0);
const COLUMNS: usize = 2;

fn svg(panels: &[(&str, Vec<(u64, f64)>)]) -> String {
    let rows = panels.len().div_ceil(COLUMNS);
    let (width, height) = (PANEL.0 * COLUMNS as f64, PANEL.1 * rows as f64);
    let mut text = format!(
        "<svg xmlns=\"http://www.w3.org/2000/svg\" viewBox=\"0 0 {width} {height}\" font-family=\"sans-serif\" \
         font-size=\"10\">\n<title>Instructions for a unit of work, by size</title>\n\
         <style>text {{ fill: #333 }} .axis {{ stroke: #999 }} .cost {{ fill: none; stroke: #2a6fb0; stroke-width: 2 }}\n\
         @media (prefers-color-scheme: dark) {{ text {{ fill: #ddd }} .cost {{ stroke: #7db8ee }} }}</style>\n"
    );
    for (place, (title, points)) in panels.iter().enumerate() {
        let (x, y) = ((place % COLUMNS) as f64 * PANEL.0, (place / COLUMNS) as f64 * PANEL.1);
        let _ = writeln!(text, "<g transform=\"translate({} {})\">", x + 25.0, y + 40.0);
        let _ = writeln!(text, "<text y=\"-24\" font-weight=\"bold\">{title}</text>");
        let _ = writeln!(text, "<path class=\"axis\" d=\"M0 {1}H{0}\"/>", PLOT.0, PLOT.1);
        let highest = points.iter().map(|it| it.1).fold(1.0, f64::max);
        let last = points.len().saturating_sub(1).max(1) as f64;
        let at = |(place, point): (usize, &(u64, f64))| {
            (place as f64 / last * PLOT.0, PLOT.1 * (1.0 - point.1.max(0.0) / highest))
        };
        let places: Vec<_> = points.iter().enumerate().map(at).collect();
        let line: Vec<_> = places.iter().map(|(x, y)| format!("{x:.1},{y:.1}")).collect();
        let _ = writeln!(text, "<polyline class=\"cost\" points=\"{}\"/>", line.join(" "));
        for ((x, y), (size, cost)) in places.iter().zip(points) {
            let cost = grouped(cost.round().max(0.0) as u64);
            let _ = writeln!(
                text,
                "<text x=\"{x:.1}\" y=\"{:.1}\" text-anchor=\"middle\">{cost}</text>\
                 <text x=\"{x:.1}\" y=\"{:.1}\" text-anchor=\"middle\">{}</text>",
                y - 6.0,
                PLOT.1 + 14.0,
                grouped(*size)
            );
        }
        text.push_str("</g>\n");
    }
    text.push_str("</svg>\n");
    text
}

/// A number with a comma before each three digits.
fn grouped(number: u64) -> String {
    let digits = number.to_string();
    let mut text = String::new();
    for (place, digit) in digits.chars().enumerate() {
        if place > 0 && (digits.len() - place).is_multiple_of(3) {
            text.push(',');
        }
        text.push(digit);
    }
    text
}
