//! How the operator adds a client to all groups, changes it, or locks it out.
//!
//! If some groups have no quorum, the command changes the others, names these and fails. Each node refuses a former key in these groups too,
//! as soon as its directory has the change. A node that starts and hears of such a change waits for it, for at most ten seconds.
//! A new key or holder counts there only when you repeat the command, and the nodes log each minute
//! that they lack a replaced key. `--group N` changes only one group, and cannot give a client another key than the directory has.

use super::{Operator, Transport, refused};
use crate::client::session::Failure;
use crate::config::hybrid_cluster::CLERK;
use crate::group::council::{Answered, Asked};
use crate::group::hybrid::seating::REUSING;
use crate::group::hybrid::{Decided, Epoch};
use crate::group::hybrid_cluster::annex::{Amendment, CLIENTS};
use crate::group::hybrid_cluster::directory::DIRECTORY;
use crate::group::running::named;
use crate::service::Service;
use crate::signing::{PublicKey, Roll};
use quorate::client::broadcast::Kind;
use quorate::codec::Codec;
use quorate::group::{Answer, Decree, Listing};
use quorate::id::{ClientId, GroupId};
use quorate::lease::Name;
use quorate::time::Span;

/// How many groups are asked at a time. One that has not answered for `SLOW` does not count, so that sick groups delay no others for long.
const AT_ONCE: usize = 16;
const SLOW: Span = Span::secs(2);

impl<S: Service<Command: Codec>, T: Transport<S>> Operator<'_, S, T> {
    /// Gives a client this key and this holder in all groups, also in those that are created later. Without a key it is locked out.
    /// Returns the number of groups. It needs rules 7.
    ///
    /// # Errors
    /// [`Failure::NoAnswer`] names the groups that have not taken the change. The others have.
    pub fn set_client(
        &mut self,
        client: ClientId,
        key: Option<PublicKey>,
        holder: Option<Name>,
    ) -> Result<usize, Failure> {
        if client == ClientId::ZERO || client >= CLERK {
            return refused(format!(
                "no client has the id {client}; give one from 1 and below {CLERK}"
            ));
        } else if key.is_some_and(|it| Roll::default().with_client(client, it).is_err()) {
            return refused(
                "this is no public key; give the one that `quorate council key` prints",
            );
        }
        self.directory()?;
        self.await_rules(REUSING).or_else(|why| {
            refused(format!("{why}. Until then, change each group with --group N"))
        })?;
        let listing = |command| Listing::new(client, key.map(|it| *it.bytes()), holder, command);
        // Its council orders the client's reads, so its members must change the key at one position.
        let late = self.list_in(vec![DIRECTORY], listing(None));
        self.stuck(&late, "has not listed the client")?;
        let full =
            format!("the cluster lists {CLIENTS} clients; take the id of one that is locked out");
        self.amend(Amendment::Client(client, key, holder), &full)?;
        let groups = Vec::from_iter(self.directory()?.groups.into_keys());
        let count = groups.len();
        let late = self.list_in(groups, listing(S::list_client(client, holder)));
        named(late.into_iter()).map_or(Ok(count), |groups| {
            self.late(
                &groups,
                "did not take the change, and all others did; a former key is refused there too, but a new key or holder does not \
                 count yet; start the nodes that are down, and run the command again",
            )
        })
    }

    /// Returns those of the groups that have not confirmed the listing.
    fn list_in(&mut self, groups: Vec<GroupId>, listing: Listing<S::Command>) -> Vec<GroupId> {
        let asked = Asked::<_, ()>::Command(Decree::List(listing)).to_bytes().unwrap_or_default();
        let mut tickets = Vec::new();
        for some in groups.chunks(AT_ONCE) {
            let now = self.transport.now();
            let ask = |it: &GroupId| {
                self.client.ask(now, *it, (Kind::Command, asked.clone()), self.within)
            };
            let new = Vec::from_iter(some.iter().map(ask));
            self.wait(self.after(SLOW), |client| {
                new.iter().all(|it| client.ended.contains_key(it))
            });
            tickets.extend(new);
        }
        let late = groups.into_iter().zip(tickets).filter(|(_, ticket)| {
            let outcome = self.client.finish(self.transport, *ticket).ok();
            let answer =
                outcome.and_then(|it| Answered::<Decided<()>, Epoch>::from_bytes(&it.answer));
            answer != Some(Answered::Done(Decided::Said(Answer::Noted)))
        });
        late.map(|it| it.0).collect()
    }
}
