//! The result with which a member answers a batch of critical commands: [`Answer::AcceptedBatch`], and then for each command the answer
//! that it would have got alone, the last one first.

use super::Decided;
use crate::group::council::Answered;
use crate::wire::frame;
use quorate::group::Answer;

type Head = Answered<Decided<()>, ()>;
const HEAD: Head = Answered::Done(Decided::Said(Answer::AcceptedBatch));

/// How many bytes the answers may have together. The rest of a frame is for their lengths and the other parts of the reply.
const ROOM: usize = frame::MOST - 1_024;

pub(super) fn is_accepted(result: &[u8]) -> bool {
    Head::from_bytes(result) == Some(HEAD)
}

/// Leaves out each answer for which there is no room.
pub(super) fn encode_answers(answers: impl Iterator<Item = Option<Vec<u8>>>) -> Option<Vec<u8>> {
    let mut room = ROOM;
    let mut fits = |it: &Vec<u8>| room.checked_sub(it.len()).map(|left| room = left).is_some();
    postcard::to_stdvec(&(HEAD, Vec::from_iter(answers.map(|it| it.filter(&mut fits))))).ok()
}

/// The answers in such a result.
pub(crate) type Answers<'a> = quorate::bounded::List<Option<&'a [u8]>, { quorate::group::BATCHED }>;

/// Also returns what follows them. `None` for any other result.
pub(crate) fn decode_answers(result: &[u8]) -> Option<(Answers<'_>, &[u8])> {
    let (_, rest) = postcard::take_from_bytes::<Head>(result).ok().filter(|it| it.0 == HEAD)?;
    postcard::take_from_bytes(rest).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_answer_without_room_costs_no_other_command_its_answer() {
        let result =
            encode_answers([ROOM - 1, 2, 1].into_iter().map(|it| Some(vec![7; it]))).unwrap();
        let lengths =
            Vec::from_iter(decode_answers(&result).unwrap().0.iter().map(|it| it.map(<[_]>::len)));
        assert_eq!(lengths, [Some(ROOM - 1), None, Some(1)]);
    }
}
