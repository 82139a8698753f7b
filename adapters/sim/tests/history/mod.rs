//! Tests of the linearizability checker: its verdicts, its file format and its cost.

mod cost;
mod lines;
mod naive;
mod open;
mod order;
mod prefix;
mod values;
mod words;
