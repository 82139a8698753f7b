//! Merges within the limits of a board.

use quorate::crdt::{Actor, Document};
use quorate::data::Text;
use quorate::hlc::Stamp;
use quorate::id::{Index, Slot};
use quorate::limits::TEXT;
use quorate::rules::RulesNumber;

#[test]
fn two_sides_that_have_each_filled_the_document_can_merge() {
    let text = Text::new(&"x".repeat(TEXT)).unwrap();
    let [mut one, other] = [0, 1].map(|slot| {
        let actor = Actor::new(Slot::new(slot), Index::ZERO);
        let mut side = Document::<u64, Text>::with_rules(RulesNumber::NEWEST);
        while let Ok(change) =
            side.write(side.next(actor, Stamp::ZERO), &(side.len() as u64), text.clone())
        {
            side.join(&change).unwrap();
        }
        side
    });
    assert_eq!(one.catch_up(&other), Ok(()));
    assert_eq!(one.len(), 2 * other.len());
}
