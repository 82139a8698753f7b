//! What a state machine answers.

#[path = "../../../host/src/service/codec.rs"]
pub mod codec;

/// A node checks that serde decodes a user's types as they were encoded. The playground has only the simulator's own types.
mod round_trip {
    pub(super) fn encode(value: &impl serde::Serialize) -> Result<Vec<u8>, String> {
        postcard::to_stdvec(value).map_err(|why| why.to_string())
    }

    /// A browser has no log. The caller still gets the error, as on a node.
    pub(super) const fn report(_effect: &str, _why: &str) {}
}

use quorate::StateMachine;

pub trait Service: StateMachine {
    type Query;
    type Answer;
    const KIND: &'static str = "unnamed";
    fn answer(&self, query: &Self::Query) -> Self::Answer;
    fn duplicate(&self) -> Option<Self>
    where
        Self: Sized,
    {
        None
    }
}
