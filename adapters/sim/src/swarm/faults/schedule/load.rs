//! The load of a schedule: the operations of clients, or proposals and reads without clients.

use super::{Due, Schedule};
use crate::swarm::action::Act;
use crate::swarm::host::process::{Call, scope_of};
use crate::swarm::hosted::Hosted;
use crate::swarm::oracle::Verdict;

impl<H: Hosted> Schedule<H> {
    pub(super) fn plan_load(&mut self) {
        for load in 0..self.world.processes.len().max(1) as u8 {
            let at = self.now + self.options.timeout + self.mean(self.options.load);
            self.push(at, Due::Load(load));
        }
    }

    /// The next operation of a client, or the next proposal.
    pub(super) fn load(&mut self, load: u8) -> Verdict {
        if !self.is_loaded {
            return Ok(());
        }
        let wait = self.mean(self.options.load);
        self.push(self.now + wait + 1, Due::Load(load));
        if self.world.processes.is_empty() {
            return self.propose();
        }
        let lane = load + self.world.members.len() as u8;
        let call = self.next_call(load);
        let is_idle = self.world.processes[usize::from(load)].is_idle();
        if is_idle || call == Call::Use {
            self.act(Act::Call(lane, call), None, lane)
        } else {
            Ok(())
        }
    }

    fn next_call(&mut self, load: u8) -> Call {
        self.value += 1;
        let value = self.value << 8 | u64::from(load) | 1 << 40;
        let key = self.rng.below(self.options.keys) as u8;
        if self.rng.below(100) >= self.options.leasing {
            return match self.rng.below(8) {
                0..3 => Call::Read(key),
                3..5 => Call::Write(key, value),
                5 => Call::Append(key, value),
                _ => Call::Cas(key, value),
            };
        }
        let scope = self.rng.below(self.options.scopes) as u8;
        let process = &self.world.processes[usize::from(load)];
        let holds = process.believes(self.now, scope_of(scope)) || process.token.is_some();
        let millis = [50, 100, 200, 500, 1_000, 3_000][self.pick(6)];
        match self.rng.below(8) {
            0 | 1 if holds => Call::Release,
            2 | 3 if holds => Call::Use,
            4 => Call::Ask(scope),
            _ => Call::Acquire(scope, millis),
        }
    }

    fn propose(&mut self) -> Verdict {
        let members = self.world.members.len();
        let count = match self.rng.below(4) {
            0 => 0,
            _ => 1 + self.rng.below(self.options.batch + 1) as u8,
        };
        // Followers serve reads too, so more of the reads than of the proposals go to other
        // members.
        let elsewhere = if count == 0 { 4 } else { 16 };
        let leader = self.world.leader().filter(|_| self.rng.below(elsewhere) > 0);
        let slot = leader.unwrap_or_else(|| self.pick(members)) as u8;
        self.process_event(Due::Asked(slot, count))
    }
}
