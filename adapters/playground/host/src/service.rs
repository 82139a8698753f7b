//! What a state machine answers.

#[path = "../../../host/src/service/codec.rs"]
pub mod codec;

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
