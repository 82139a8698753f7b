//! The rows of the result: one figure of Quorate, with a peer's figure and the required value.

use std::fmt::Write;

/// Whether lower or higher figures are better.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Better {
    /// Lower figures are better.
    Less,
    /// Higher figures are better.
    More,
}

/// One figure, and what it is compared with.
#[derive(Clone, Debug)]
pub(crate) struct Row {
    /// The name of the target, such as `commit`.
    pub(crate) id: &'static str,
    /// The workload, in the abbreviations of [`LEGEND`].
    pub(crate) shape: String,
    /// What the figure counts, with its unit.
    pub(crate) metric: &'static str,
    pub(crate) better: Better,
    pub(crate) ours: f64,
    /// A peer's figure of the same metric.
    pub(crate) peer: Option<(String, f64)>,
    /// The value that ours must meet.
    pub(crate) required: Option<f64>,
    /// The value that we want to reach later.
    pub(crate) goal: Option<f64>,
    /// Whether the figure is the same in every run, so that it decides whether the program succeeds.
    pub(crate) is_gate: bool,
}

impl Row {
    /// A row without a peer and a required value. Lower is better, and the row decides about success.
    pub(crate) fn new(
        id: &'static str,
        shape: impl Into<String>,
        metric: &'static str,
        ours: f64,
    ) -> Self {
        Self {
            id,
            shape: shape.into(),
            metric,
            better: Better::Less,
            ours,
            peer: None,
            required: None,
            goal: None,
            is_gate: true,
        }
    }

    pub(crate) fn beside(mut self, peer: Option<(String, f64)>) -> Self {
        self.peer = peer;
        self
    }

    pub(crate) const fn required(mut self, required: f64) -> Self {
        self.required = Some(required);
        self
    }

    pub(crate) const fn goal(mut self, goal: f64) -> Self {
        self.goal = Some(goal);
        self
    }

    /// How many times better ours is than the peer's. None if there is no peer, or if ours is zero.
    fn ratio(&self) -> Option<f64> {
        let theirs = self.peer.as_ref()?.1;
        let ratio = match self.better {
            Better::Less => theirs / self.ours,
            Better::More => self.ours / theirs,
        };
        ratio.is_finite().then_some(ratio)
    }

    /// Whether ours meets the required value. None if there is none.
    pub(crate) fn met(&self) -> Option<bool> {
        self.required.map(|required| match self.better {
            Better::Less => self.ours <= required,
            Better::More => self.ours >= required,
        })
    }

    /// The row as a JSON object. The fields `must` and `reach` are the required value and the goal.
    pub(crate) fn json(&self) -> String {
        let number = |it: Option<f64>| it.map_or("null".to_owned(), exact);
        let peer = self.peer.as_ref().map_or("null".to_owned(), |(name, _)| format!("{name:?}"));
        let met = self.met().map_or("null".to_owned(), |met| met.to_string());
        let mut line = String::new();
        let _ = write!(
            line,
            r#"{{"id":{:?},"shape":{:?},"metric":{:?},"ours":{},"peer":{peer},"theirs":{},"ratio":{},"must":{},"reach":{},"met":{met}}}"#,
            self.id,
            self.shape,
            self.metric,
            exact(self.ours),
            number(self.peer.as_ref().map(|(_, theirs)| *theirs)),
            number(self.ratio()),
            number(self.required),
            number(self.goal),
        );
        line
    }

    /// The row as a line of the table.
    pub(crate) fn line(&self) -> String {
        let (peer, theirs) = match &self.peer {
            Some((name, theirs)) => (name.as_str(), plain(*theirs)),
            None => ("-", String::new()),
        };
        let bound = |it: Option<f64>| it.map_or(String::new(), plain);
        let verdict = match (self.met(), self.is_gate) {
            (Some(true), _) => "met",
            (Some(false), true) => "NOT MET",
            (Some(false), false) => "not met",
            (None, _) => "",
        };
        let ratio = self.ratio().map_or(String::new(), |ratio| format!("{ratio:.2}x"));
        columns([
            self.id,
            &self.shape,
            self.metric,
            &plain(self.ours),
            peer,
            &theirs,
            &ratio,
            &bound(self.required),
            &bound(self.goal),
            verdict,
        ])
    }
}

/// Explains the table.
pub(crate) const LEGEND: &str = "\
n3 b64 d16: 3 nodes, 64 commands in a batch, 16 batches in progress; core: the protocol without payloads;
wire: messages are encoded and decoded; memory: writes are durable at once, without another step; ratio: how many times better ours is than the peer's
";

/// The column heads of the table.
pub(crate) fn heading() -> String {
    columns([
        "target", "workload", "metric", "ours", "peer", "theirs", "ratio", "required", "goal", "",
    ])
}

fn columns(
    [id, shape, metric, ours, peer, theirs, ratio, required, goal, met]: [&str; 10],
) -> String {
    let line = format!(
        "{id:11} {shape:34} {metric:27} {ours:>12}  {peer:28} {theirs:>12} {ratio:>8} {required:>12} {goal:>12}  {met}"
    );
    line.trim_end().to_owned()
}

/// A number for the table, rounded.
fn plain(number: f64) -> String {
    if number == 0.0 || (number.fract() == 0.0 && number < 1e6) || number.abs() >= 1_000.0 {
        format!("{number:.0}")
    } else if number.abs() >= 10.0 {
        format!("{number:.1}")
    } else {
        format!("{number:.4}")
    }
}

/// A number for JSON, with up to four decimal places.
fn exact(number: f64) -> String {
    let text = format!("{number:.4}");
    let text = text.trim_end_matches('0').trim_end_matches('.');
    if text == "-0" { "0".to_owned() } else { text.to_owned() }
}
