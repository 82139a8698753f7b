//! The bytes that a client signs for a council, and what the answer means.

use super::{refused, unanswered};
use crate::client::NoAnswer;
use crate::client::session::Failure;
use crate::client::signed::fit::MISFIT;
use crate::group::council::{Answered, Asked, Said};
use crate::group::hybrid::{Certified, Decided, Epoch};
use crate::service::Service;
use crate::service::codec::{decode_whole, unreadable_request};
use crate::service::round_trip::Value;
use crate::signing::MOST_COMMAND;
use quorate::client::broadcast::{self, Kind};
use quorate::codec::Codec;
use quorate::group::{Answer, Decree};
use serde::Serialize;
use serde::de::DeserializeOwned;

/// What `f + 1` members have answered.
type Signed = broadcast::Answer<Vec<u8>>;

fn too_large<T>() -> Result<T, Failure> {
    Err(unanswered(NoAnswer::TooLong))
}

/// Members drop a signed request that they cannot decode, so its client would wait in vain.
fn check<S: Service, T: Serialize + DeserializeOwned>(
    request: &T,
    value: Value<'_, S>,
) -> Result<(), Failure> {
    value.check().map_err(Failure::Refused)?;
    let decoded = postcard::to_stdvec(request).and_then(|it| decode_whole::<T>(&it));
    decoded.map(drop).map_err(|it| Failure::Refused(unreadable_request(&it)))
}

/// A request for a [`Caller`](crate::client::signed::Caller), whose answer is a `T`.
pub struct SignedRequest<T> {
    /// Its kind.
    pub kind: Kind,
    /// Its bytes.
    pub asked: Vec<u8>,
    /// Decodes the answer.
    pub read: Box<dyn FnOnce(Signed) -> Result<T, Failure> + Send>,
}

impl<T: 'static> SignedRequest<T> {
    fn new(
        kind: Kind,
        asked: Option<Vec<u8>>,
        read: impl FnOnce(Signed) -> Result<T, Failure> + Send + 'static,
    ) -> Result<Self, Failure> {
        let read = |it: Signed| match it.answer.strip_prefix(MISFIT) {
            Some(why) => refused(&String::from_utf8_lossy(why)),
            None => read(it),
        };
        match asked.filter(|it| it.len() <= MOST_COMMAND) {
            Some(asked) => Ok(Self { kind, asked, read: Box::new(read) }),
            None => too_large(),
        }
    }

    pub(super) fn and_then<U>(
        self,
        then: impl FnOnce(T) -> Result<U, Failure> + Send + 'static,
    ) -> SignedRequest<U> {
        let Self { kind, asked, read } = self;
        SignedRequest { kind, asked, read: Box::new(move |it| read(it).and_then(then)) }
    }
}

impl<T: DeserializeOwned + 'static> SignedRequest<T> {
    /// A critical command for a group with Raft and PBFT.
    ///
    /// # Errors
    /// [`Failure::Refused`] if it is too large.
    pub fn critical<S: Service<Command: Codec, Response = T>>(
        command: S::Command,
    ) -> Result<Self, Failure> {
        check(&command, Value::<S>::Command(&command))?;
        if S::rules_raised_by(&command).is_some() {
            // Members would drop it, and with it the other commands of its batch.
            return refused(crate::service::rules::NOT_FOR_CLIENTS);
        }
        let asked = Asked::<_, ()>::Command(Decree::Critical(command)).to_bytes();
        Self::new(Kind::Command, asked, |it| {
            match Answered::<Decided<T>, Epoch>::from_bytes(&it.answer) {
                Some(Answered::Done(Decided::Done(response))) => Ok(response),
                Some(Answered::Done(Decided::Said(Answer::Full))) => {
                    refused("too many critical commands wait; try again later")
                }
                Some(Answered::Done(Decided::Said(Answer::TooLarge))) => too_large(),
                Some(Answered::Done(Decided::Said(answer))) => {
                    refused(&format!("the group refused the command: {answer:?}"))
                }
                None if Answered::<_, ()>::from_bytes(&it.answer)
                    == Some(Answered::Done(Decided::Done(()))) =>
                {
                    Err(Failure::ResponseLost)
                }
                Some(Answered::Read(_)) | None => Err(Failure::nonsense()),
            }
        })
    }

    /// A command for a group with PBFT alone.
    pub(super) fn ordered<S: Service<Response = T>>(command: S::Command) -> Result<Self, Failure> {
        check(&command, Value::<S>::Command(&command))?;
        Self::new(
            Kind::Command,
            Asked::<_, ()>::Command(command).to_bytes(),
            |it| match Answered::<T, ()>::from_bytes(&it.answer) {
                Some(Answered::Done(response)) => Ok(response),
                _ => Err(Failure::nonsense()),
            },
        )
    }

    /// A query that PBFT orders.
    ///
    /// # Errors
    /// [`Failure::Refused`] if it is too large.
    pub fn query<S: Service<Answer = T>>(query: S::Query) -> Result<Self, Failure> {
        check(&query, Value::<S>::Query(&query))?;
        Self::new(Kind::Read, Asked::<(), _>::Read(query).to_bytes(), |it| {
            match postcard::from_bytes(&it.answer) {
                Ok(Said::<(), T>::Read(answer)) => Ok(answer),
                Ok(Said::Misread(why)) => refused(&why),
                Ok(Said::Panicked) => {
                    refused("the query has panicked; the members' standard error has the message")
                }
                _ => Err(Failure::nonsense()),
            }
        })
    }
}

impl<T: DeserializeOwned + 'static> SignedRequest<Certified<T>> {
    /// A read of the state at the beginning of this epoch or a later one, in a group with Raft and PBFT.
    ///
    /// # Errors
    /// [`Failure::Refused`] if it is too large.
    pub fn certified(query: &impl Serialize, earliest: u32) -> Result<Self, Failure> {
        Self::new(Kind::StaleRead, Certified::<T>::request(query, earliest), |it| {
            let why = "the query has panicked, or the answer is longer than 16 MiB, or of another type; a read without signatures says which";
            let refusal = || refused(Certified::misreading(&it.answer).unwrap_or(why));
            Certified::of(it.at, &it.answer).map_or_else(refusal, Ok)
        })
    }

    /// As [`certified`](Self::certified). It also refuses a query that the members would misread.
    pub(super) fn certified_for<S: Service>(
        query: &S::Query,
        earliest: u32,
    ) -> Result<Self, Failure> {
        Value::<S>::Query(query).check().map_err(Failure::Refused)?;
        Self::certified(query, earliest)
    }
}

impl SignedRequest<u32> {
    /// Lets a group with Raft and PBFT certify all that it has acknowledged. Returns the earliest epoch whose state has that.
    ///
    /// # Errors
    /// Those of `send`.
    pub(crate) fn certify(send: impl Fn(Self) -> Result<u32, Failure>) -> Result<u32, Failure> {
        let next =
            send(Self::new(
                Kind::Read,
                Asked::<(), ()>::Read(()).to_bytes(),
                |it| match Answered::<(), Epoch>::from_bytes(&it.answer) {
                    Some(Answered::Read(present)) => Ok(present.number.saturating_add(1)),
                    _ => Err(Failure::nonsense()),
                },
            )?)?;
        send(Self::new(Kind::StaleRead, Certified::request_for_backup(next), move |_| Ok(next))?)
    }
}
