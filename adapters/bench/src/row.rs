//! The rows of the result: one figure of Quorate, with a peer's figure and the known one.

use std::fmt::Write;

/// How much worse a figure may be than the known one. Another version of the compiler changes that much.
const MARGIN: f64 = 1.05;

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
    /// What ours was when it was last recorded.
    pub(crate) known: Option<f64>,
    /// Whether the figure is the same in every run, so that it decides whether the program succeeds.
    pub(crate) is_gate: bool,
}

impl Row {
    /// A row without a peer and a known figure. Lower is better, and the row decides about success.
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
            known: None,
            is_gate: true,
        }
    }

    pub(crate) fn beside(mut self, peer: Option<(String, f64)>) -> Self {
        self.peer = peer;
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

    /// The worst figure that is taken for the known one.
    fn bound(&self) -> Option<f64> {
        self.known.map(|known| match self.better {
            Better::Less => known * MARGIN,
            Better::More => known / MARGIN,
        })
    }

    /// Whether ours is as good as it is known to be. None if no figure is known.
    pub(crate) fn holds(&self) -> Option<bool> {
        self.bound().map(|bound| match self.better {
            Better::Less => self.ours <= bound,
            Better::More => self.ours >= bound,
        })
    }

    /// The row as a JSON object. `must` is the bound that follows from the known figure, and `reach` is always null.
    pub(crate) fn json(&self) -> String {
        let number = |it: Option<f64>| it.map_or("null".to_owned(), exact);
        let peer = self.peer.as_ref().map_or("null".to_owned(), |(name, _)| format!("{name:?}"));
        let met = self.holds().map_or("null".to_owned(), |met| met.to_string());
        let mut line = String::new();
        let _ = write!(
            line,
            r#"{{"id":{:?},"shape":{:?},"metric":{:?},"ours":{},"peer":{peer},"theirs":{},"ratio":{},"must":{},"reach":null,"met":{met}}}"#,
            self.id,
            self.shape,
            self.metric,
            exact(self.ours),
            number(self.peer.as_ref().map(|(_, theirs)| *theirs)),
            number(self.ratio()),
            number(self.bound()),
        );
        line
    }

    /// The row as a line of the table.
    pub(crate) fn line(&self) -> String {
        let (peer, theirs) = match &self.peer {
            Some((name, theirs)) => (name.as_str(), plain(*theirs)),
            None => ("-", String::new()),
        };
        let verdict = if self.holds() == Some(false) { "WORSE" } else { "" };
        let ratio = self.ratio().map_or(String::new(), |ratio| format!("{ratio:.2}x"));
        columns([
            self.id,
            &self.shape,
            self.metric,
            &plain(self.ours),
            peer,
            &theirs,
            &ratio,
            &self.known.map_or(String::new(), plain),
            verdict,
        ])
    }
}

/// Explains the table.
pub(crate) const LEGEND: &str = "\
n3 b64 d16: 3 nodes, 64 commands in a batch, 16 batches in progress; core: the protocol without payloads;
wire: messages are encoded and decoded; memory: writes are durable at once, without another step; ratio: how many times better ours is than the peer's;
known: the recorded figure of ours, without link-time optimisation
";

/// The column heads of the table.
pub(crate) fn heading() -> String {
    columns(["target", "workload", "metric", "ours", "peer", "theirs", "ratio", "known", ""])
}

fn columns([id, shape, metric, ours, peer, theirs, ratio, known, verdict]: [&str; 9]) -> String {
    let line = format!(
        "{id:11} {shape:34} {metric:27} {ours:>12}  {peer:28} {theirs:>12} {ratio:>8} {known:>12}  {verdict}"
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
