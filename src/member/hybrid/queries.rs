//! Signs answers to queries, from the [state at the last opening](CertifiedState).
//!
//! The replica's own state would not do: a lying leader can give the same forged command to `f + 1` correct members.

use super::{Hybrid, Phase};
use crate::bounded::List;
use crate::group::CertifiedState;
use crate::limits::MAY_QUERY;
use crate::member::buffers::Encoding;
use crate::member::ceiling::Effect;
use crate::member::encoded::Encoded;
use crate::member::mode::Context;
use crate::member::queries::response_of;
use crate::member::requests::{Caller, Reply, Unfit, Verdict, name_of_answer, name_of_query};
use crate::member::{Keys, State};
use crate::state_machine::StateMachine;
use crate::time::Instant;

/// A member drops its second state once no query has needed it for so many election timeouts: by default for ten minutes.
const KEPT_FOR: u64 = 4_000;

/// It has no element while no client queries.
pub(super) type Second<S> = List<Kept<S>, { MAY_QUERY as usize }>;

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct Kept<S: State> {
    state: CertifiedState<Encoded<S>>,
    until: Instant,
}

impl<S: State, K: Keys> Hybrid<S, K> {
    #[cfg_attr(not(feature = "alloc"), inline(never))]
    pub(super) fn serve_query(&mut self, to: Caller, query: &[u8], cx: &mut Context<'_>) {
        // Without an answer the client repeats its query.
        let Some(response) = self.certified_response(query, cx) else { return };
        let verdict = response.map_or_else(Verdict::Unfit, |it| Verdict::Applied(Effect::Done(it)));
        let ring = &self.host.ring;
        let request = name_of_query::<K>(ring.scope.configuration, to.attempt, query);
        let mut sign = |verdict: Encoding<'_>| {
            let proof = ring.keys.sign(name_of_answer::<K>(request, verdict).bytes());
            cx.answer(to, encoding!(Reply::Signed, proof; |sink| verdict(sink)))
        };
        if !sign(encoding!(verdict)) {
            sign(encoding!(Verdict::<()>::TooLong));
        }
    }

    /// `None` while this member lacks the state at the last opening.
    fn certified_response(
        &mut self,
        query: &[u8],
        cx: &Context<'_>,
    ) -> Option<Result<S::Response, Unfit>> {
        (self.phase == Phase::Running).then_some(())?;
        let until = cx.now.mono.after(cx.own.config.timeout.times(KEPT_FOR));
        if self.second.is_empty() {
            let own = &self.group.replica().state().inner;
            // No client can make a member clone a state that answers no queries. Its clones may share memory.
            if let Err(why) = response_of(own, query) {
                return Some(Err(why));
            }
            let mut state = Encoded::new(own.clone());
            state.has_liars = true;
            let _ = self.second.push(Kept { state: CertifiedState::new(state), until });
        }
        let second = self.second.first_mut()?;
        second.until = until;
        let state = second.state.follow(&self.group).filter(|it| !it.has_failed())?;
        Some(response_of(&state.inner, query))
    }

    /// Lets the second state follow each opening. Otherwise it would have to begin again with a snapshot.
    #[inline]
    pub(super) fn follow_openings(&mut self, cx: &Context<'_>) {
        let Some(second) = self.second.first_mut().filter(|_| MAY_QUERY) else { return };
        if cx.now.mono < second.until {
            second.state.follow(&self.group);
        } else {
            self.second.clear();
        }
    }
}
