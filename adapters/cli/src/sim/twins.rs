//! `quorate sim twins`: runs a PBFT group in which one member runs twice, under every schedule of
//! partitions. The two copies contradict each other as soon as they receive different messages.

use crate::output::show;
use crate::verdict::{Failure, Verdict, conclude};
use clap::Args;
use quorate_sim::byzantine::twins::one_twin;
use std::process::ExitCode;

#[derive(Args, Debug)]
pub(crate) struct Twins {
    /// How many rounds of partitions a schedule has, 1 to 4; 2 give about 6,000 schedules, 3 give 297,216.
    #[arg(long, value_name = "N", default_value = "2", value_parser = clap::value_parser!(u8).range(1..=4))]
    rounds: u8,
}

impl Twins {
    pub(crate) fn run(self) -> ExitCode {
        conclude(self.search())
    }

    fn search(&self) -> Verdict {
        let rounds = self.rounds;
        match one_twin(usize::from(rounds)) {
            Ok(found) => show(&format!(
                "{} steps, {} values decided, views up to {}\ntwins: ok schedules={} rounds={rounds}",
                found.steps, found.decided, found.view, found.schedules
            )),
            Err(fault) => {
                let (who, how) = (fault.twins, &fault.rounds);
                show(&format!(
                    "member that runs twice {who:?}, partitions of each round {how:?}\ntwins: failed {}",
                    fault.broken
                ))?;
                Err(Failure::Refused("a guarantee is violated".to_owned()))
            }
        }
    }
}
