//! `quorate sim explore`: checks every reachable state of a small group.

use crate::output::{readable, show, tell};
use crate::verdict::{Failure, Verdict, conclude};
use clap::Args;
use quorate_sim::explore::{End, Model, Progress, group, pbft, raft, search};
use std::process::ExitCode;
use std::time::{Duration, Instant};

#[derive(Args, Debug)]
pub(crate) struct Explore {
    /// The model to explore, such as raft-3, group or pbft; an unknown name, such as list, prints all models.
    pub(crate) model: String,
    /// How many states to visit at most [default: 100000000, which take about 6 GB; for pbft models, whose
    /// states never end, 2000000].
    #[arg(long, value_name = "N")]
    pub(crate) most: Option<usize>,
}

/// The default limit for models with Raft, most of which are explored completely.
const MOST: usize = 100_000_000;
/// The default limit for Byzantine models, which have no end.
const ENOUGH: usize = 2_000_000;

/// How often the progress is printed.
const INTERVAL: Duration = Duration::from_secs(5);

impl Explore {
    pub(crate) fn run(self) -> ExitCode {
        if let Some(shape) = pbft::Shape::named(&self.model) {
            let most = self.most.unwrap_or(ENOUGH);
            return conclude(explore(&mut pbft::Group::new(shape), most, true));
        }
        let most = self.most.unwrap_or(MOST);
        if let Some(mut model) = group::Group::named(&self.model) {
            return conclude(explore(&mut model, most, false));
        }
        let Some(mut model) = raft::Group::named(&self.model) else {
            let names = raft::Shape::NAMED.iter().map(|it| it.0);
            let names = names.chain(raft::Group::REMOVING.iter().map(|it| it.0));
            let names = names.chain(group::Shape::NAMED.iter().map(|it| it.0));
            let names = names.chain(group::Group::APPOINTING.iter().map(|it| it.0));
            let names: Vec<_> = names.chain(pbft::Shape::NAMED.iter().map(|it| it.0)).collect();
            let names = names.join(", ");
            let line = format!("there is no model `{}`; the models are {names}", self.model);
            return conclude(Err(Failure::Usage(line)));
        };
        conclude(explore(&mut model, most, false))
    }
}

/// Explores a model. An endless one counts as explored when `most` states are visited.
fn explore<M: Model>(model: &mut M, most: usize, is_endless: bool) -> Verdict {
    let began = Instant::now();
    let mut printed = began;
    let (progress, end) = search(model, most, |progress, model| {
        if printed.elapsed() >= INTERVAL {
            printed = Instant::now();
            tell(&so_far(progress, model, began));
        }
    });
    tell(&so_far(&progress, model, began));
    let Progress { states, frontier, .. } = progress;
    match end {
        End::Whole => show(&format!("explore: ok states={states} frontier={frontier}")),
        End::Full if is_endless => {
            show(&format!("explore: ok states={states} frontier={frontier} most={most}"))
        }
        End::Full => {
            show(&format!("explore: unfinished states={states} frontier={frontier}"))?;
            Err(Failure::Refused(format!("there are more than {most} states; set a higher --most")))
        }
        End::Broken { from, path, broken } => {
            show(model.story(&from, &path).trim_end())?;
            show(&format!("explore: broken states={states} frontier={frontier} {broken}"))?;
            Err(Failure::Refused(format!("an invariant is violated after {} steps", path.len())))
        }
    }
}

fn so_far(progress: &Progress, model: &impl Model, began: Instant) -> String {
    let &Progress { states, depth, frontier, bytes, .. } = progress;
    let (time, mebibytes) = (readable(began.elapsed()), (bytes + model.bytes()) >> 20);
    format!("{states} states, depth {depth}, frontier {frontier}, {time}, {mebibytes} MiB")
}
