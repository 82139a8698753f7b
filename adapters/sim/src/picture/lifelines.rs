//! Draws the lane of each node: when it ran, in which term, and when it was the leader. Also draws
//! the bands that show faults.

use super::layout::Layout;
use crate::trace::{Moment, What};
use quorate_host::sorted::SortedMap;
use std::fmt::Write as _;

/// The number of colours for terms. The term's number selects one.
const COLOURS: u64 = 8;

/// The CSS class with the colour of a term.
pub(super) fn colour(term: u64) -> String {
    format!("t{}", term % COLOURS)
}

/// The state of a node.
#[derive(Clone, PartialEq)]
struct NodeState {
    is_alive: bool,
    leads: bool,
    term: Option<u64>,
}

impl NodeState {
    /// The state before a lane's first event: down if the lane starts before it ever crashes,
    /// otherwise running.
    fn of<'a>(mut moments: impl Iterator<Item = &'a Moment>) -> Self {
        let first = moments.find(|m| matches!(m.what, What::Started | What::Crashed));
        let is_dead = first.is_some_and(|moment| moment.what == What::Started);
        Self { is_alive: !is_dead, leads: false, term: None }
    }

    fn take(&mut self, what: What) {
        match what {
            What::Crashed => (self.is_alive, self.leads) = (false, false),
            What::Started => (self.is_alive, self.leads) = (true, false),
            What::Deposed => self.leads = false,
            What::Leads(term) => (self.leads, self.term) = (true, Some(term)),
            What::Term(term) => self.term = Some(term),
            _ => {}
        }
    }

    fn class(&self) -> String {
        let colour = self.term.map_or("t-none".to_owned(), colour);
        match (self.is_alive, self.leads) {
            (false, _) => "dead".to_owned(),
            (true, false) => colour,
            (true, true) => format!("{colour} leads"),
        }
    }
}

pub(super) fn write(layout: &Layout<'_>, out: &mut String) {
    write_bands(layout, out);
    for (lane, _) in layout.trace.lanes.iter().enumerate() {
        write_lane(layout, lane, out);
    }
}

fn write_lane(layout: &Layout<'_>, lane: usize, out: &mut String) {
    let Some(x) = layout.x(lane) else { return };
    let mut state = NodeState::of(layout.trace.moments.iter().filter(|moment| moment.lane == lane));
    let skipped = layout.skipped.iter().filter(|moment| moment.lane == lane);
    skipped.for_each(|moment| state.take(moment.what));
    let mut from = 0;
    let mut draw = |state: &NodeState, from: u32, to: u32| {
        let class = state.class();
        let _ = writeln!(out, "<path class=\"life {class}\" d=\"M{x} {from}V{to}\"/>");
    };
    for place in layout.places.iter().filter(|place| place.moment.lane == lane) {
        let before = state.clone();
        state.take(place.moment.what);
        if state != before {
            draw(&before, from, place.y);
            from = place.y;
        }
    }
    draw(&state, from, layout.height);
}

/// Draws a band from a fault to its end, over one lane or over all of them. A fault of a single
/// lane without a recorded end has no band, because it may have ended long before the run did.
fn write_bands(layout: &Layout<'_>, out: &mut String) {
    let (left, right) = layout.span();
    let mut draw = |lane: Option<usize>, from: u32, to: u32| {
        let column = lane.and_then(|lane| layout.column(lane));
        let (x, width) = column.unwrap_or((left, right - left));
        let height = to.saturating_sub(from);
        let _ = writeln!(
            out,
            "<rect class=\"band\" x=\"{x}\" y=\"{from}\" width=\"{width}\" height=\"{height}\"/>"
        );
    };
    let whose = |moment: &Moment| Some(moment.lane).filter(|lane| layout.x(*lane).is_some());
    let mut open: SortedMap<Option<usize>, u32> = SortedMap::new();
    let skipped = layout.skipped.iter().map(|moment| (moment, 0));
    for (moment, y) in skipped.chain(layout.places.iter().map(|place| (place.moment, place.y))) {
        let lane = whose(moment);
        match moment.what {
            What::Fault => {
                open.entry(lane).or_insert(y);
            }
            What::Healed => {
                if let Some(from) = open.remove(&lane) {
                    draw(lane, from, y);
                }
            }
            _ => {}
        }
    }
    if let Some(from) = open.remove(&None) {
        draw(None, from, layout.height);
    }
}
