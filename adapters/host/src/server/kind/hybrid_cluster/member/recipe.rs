//! Makes members without naming the type of their state.

use super::{AnyMember, ScheduledMember};
use crate::config::hybrid::Config;
use crate::group::degraded::Merges;
use crate::group::hybrid::{AllAccepted, Generation, Search, StartError};
use crate::service::Service;
use crate::sorted::SortedMap;
use crate::start::hybrid_cluster::{Own, Seat, recover};
use crate::storage::hybrid_replica::Stored;
use quorate::__private::wiring::Skipping;
use quorate::codec::Codec;
use quorate::id::{Index, Members, Term};
use quorate::time::{Instant, Now, Span};

/// The type of a group's state.
pub(in super::super) trait Recipe: Send + Sync {
    fn recover(
        &self,
        at: (&mut Own, &Seat<'_>),
        from: (Stored, AllAccepted),
        now: Now,
    ) -> Result<Box<dyn AnyMember>, StartError>;
    /// As [`Generation::config`].
    fn config(&self, generation: &Generation, config: &Config) -> Result<Config, StartError>;
    /// As [`Generation::since`].
    fn since(&self, generation: &Generation) -> Index;
    /// As [`Search::hear`].
    fn hear(
        &self,
        search: &mut Search,
        config: &Config,
        answer: Option<String>,
    ) -> Option<Generation>;
}

type NewMerges<S> = fn() -> Box<dyn Merges<S>>;

/// The recipe of groups with the state `S`.
pub(in crate::server) struct RecipeFor<S: Service> {
    pub(in crate::server) state: Box<dyn Fn() -> S + Send + Sync>,
    pub(in crate::server) merges: Option<NewMerges<S>>,
}

impl<S: Service<Command: Codec>> Recipe for RecipeFor<S> {
    fn recover(
        &self,
        at: (&mut Own, &Seat<'_>),
        from: (Stored, AllAccepted),
        now: Now,
    ) -> Result<Box<dyn AnyMember>, StartError> {
        Ok(Box::new(ScheduledMember {
            served: recover(at, from, ((self.state)(), self.merges.map(|it| it())), now)?,
            held: SortedMap::new(),
            is_asked: false,
            is_swept: false,
            has_changed: true,
            has_swollen: true,
            was_shortened: false,
            has_critical_commands: false,
            wishes_from: Some(Instant::ORIGIN),
            may_wish: true,
            silent: Members::NONE,
            doubted: Term::ZERO,
            slack: Span::ZERO,
            skipping: Skipping::default(),
            missing: 0,
        }))
    }

    fn config(&self, generation: &Generation, config: &Config) -> Result<Config, StartError> {
        generation.config::<S>(config)
    }

    fn since(&self, generation: &Generation) -> Index {
        generation.since::<S>()
    }

    fn hear(
        &self,
        search: &mut Search,
        config: &Config,
        answer: Option<String>,
    ) -> Option<Generation> {
        search.hear::<S>(config, answer)
    }
}
