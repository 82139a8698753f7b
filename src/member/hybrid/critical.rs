//! Takes signed requests to the council, and answers their clients.

use super::council::Surroundings;
use super::intake::{Intake, Load, Place};
use super::keyring::Checked;
use super::roll_call::Attendance;
use super::upgrade::objection;
use super::{Hybrid, Phase};
use crate::bounded::{List, Map};
use crate::codec::{Codec, decode_all};
use crate::council::Work;
use crate::council::member::{Host, Packet};
use crate::group::wiring::{Governing, Wiring};
use crate::group::{Answer, OPERATOR, client_of};
use crate::id::{ClientId, Digest, EntryId, Index, Slot};
use crate::limits::{IS_INLINE, MOST, by_backend};
use crate::member::buffers::Encoding;
use crate::member::encoded::Command;
use crate::member::growth::Room;
use crate::member::mode::{Context, Drive};
use crate::member::paths::{SHARED, tree_of, write_path};
use crate::member::requests::{
    Attempt, Caller, DECREE, Reply, SignedDecree, Unfit, Verdict, name_of_answer,
};
use crate::member::{Config, Keys, State};
use crate::pbft::CLIENT;

/// The clients that wait.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub(super) struct Callers {
    /// The name of each one's request, and its position in the council once that has accepted it.
    all: Map<ClientId, (Caller, Digest, Option<Index>), { MOST.sessions }>,
    /// The last certified entry at which none of them had a response.
    checked_at: Option<EntryId>,
    intake: Intake,
}

/// A client whose command has taken effect.
struct Served<R> {
    to: Caller,
    client: ClientId,
    request: Digest,
    verdict: Verdict<R>,
}

impl<K: Keys> Surroundings<K> {
    /// The council has executed a request. An accepted command, and a change of the members, is answered once it has taken effect here.
    pub(super) fn take_answer(
        &mut self,
        request: (ClientId, Digest),
        answer: Answer,
        at: Index,
        cx: &mut Context<'_>,
    ) {
        match self.callers.all.get_mut(&request.0).filter(|it| it.1 == request.1) {
            Some(it)
                if answer == Answer::Accepted
                    || (request.0, answer) == (OPERATOR, Answer::Noted) =>
            {
                (it.2, self.callers.checked_at) = (Some(at), None);
            }
            _ => self.conclude(request, &Verdict::<()>::Said(answer), cx),
        }
    }

    /// Answers a request, if its client waits here.
    pub(super) fn conclude(
        &mut self,
        (client, name): (ClientId, Digest),
        verdict: &Verdict<impl Codec>,
        cx: &mut Context<'_>,
    ) {
        if let Some(&(to, ..)) = self.callers.all.get(&client).filter(|it| it.1 == name) {
            self.callers.all.remove(&client);
            self.answer_alone(to, client, name, verdict, cx);
        }
    }

    fn answer_alone(
        &mut self,
        to: Caller,
        client: ClientId,
        request: Digest,
        verdict: &Verdict<impl Codec>,
        cx: &mut Context<'_>,
    ) {
        if !self.sign_answer(to, client, request, encoding!(verdict), cx) {
            self.sign_answer(to, client, request, encoding!(Verdict::<()>::TooLong), cx);
        }
    }

    fn sign_answer(
        &mut self,
        to: Caller,
        client: ClientId,
        request: Digest,
        verdict: Encoding<'_>,
        cx: &mut Context<'_>,
    ) -> bool {
        let name = name_of_answer::<K>(request, verdict);
        let proof = self.seen.proof_of(client, name, || self.ring.keys.sign(name.bytes()));
        cx.answer(to, encoding!(Reply::Signed, proof; |sink| verdict(sink)))
    }

    /// Answers these clients with one signature.
    fn conclude_together<R: Codec>(&mut self, all: &[Served<R>], cx: &mut Context<'_>) {
        let name = |it: &Served<R>| name_of_answer::<K>(it.request, encoding!(it.verdict));
        let tree = tree_of::<K>(all.iter().map(name));
        let proof = self.ring.keys.sign(tree.root().bytes());
        for (place, it) in (0..=u8::MAX).zip(all) {
            let path: Encoding<'_> = &|sink| write_path(&tree, place, sink);
            let answer: Encoding<'_> =
                encoding!(Reply::Shared, proof; |sink| path(sink).and(it.verdict.encode(sink)));
            // Without a path, the answer may still fit into a frame.
            if !cx.answer(it.to, answer) {
                self.answer_alone(it.to, it.client, it.request, &it.verdict, cx);
            }
        }
    }
}

impl<S: State, K: Keys> Hybrid<S, K> {
    #[cfg_attr(not(feature = "alloc"), inline(never))]
    pub(super) fn serve_client(&mut self, from: Caller, bytes: &[u8], cx: &mut Context<'_>) {
        let config = &cx.own.config;
        let request = match decode_all::<SignedDecree<K::Proof>>(bytes) {
            _ if self.phase != Phase::Running => return cx.reply(from, Reply::Busy),
            Ok(it) if it.decree.is_empty() => return self.tell_number(from, &it, cx),
            // The signed attempt keeps the answer from going to another client's attempt.
            other => other
                .ok()
                .filter(|it| it.salt == from.attempt)
                .and_then(|it| self.host.ring.decode(config, it)),
        };
        let Some(request) = request else { return cx.reply(from, Reply::Rejected) };
        let waiting = self.backlog();
        if let Some(it) = self.host.gather(config, cx.now.mono, waiting, from, request) {
            self.take_unchecked(from, it, cx);
        }
    }

    #[inline(always)]
    fn take_unchecked(&mut self, from: Caller, request: Checked<K>, cx: &mut Context<'_>) {
        if self.is_genuine(&cx.own.config, &request) {
            self.consider(from, request, cx);
        } else {
            cx.reply(from, Reply::Rejected);
        }
    }

    /// Takes the requests that have waited for a check together, once that is due.
    pub(super) fn take_gathered(&mut self, cx: &mut Context<'_>) {
        if self.phase != Phase::Running {
            // The clients repeat them.
            return self.host.gathered.clear();
        }
        let Some(mut all) = self.host.take_gathered(&cx.own.config, cx.now.mono) else { return };
        all.reverse();
        while let Some(it) = all.pop() {
            self.take_unchecked(it.from, it.request, cx);
        }
    }

    fn intake(&mut self, cx: &Context<'_>) -> &mut Intake {
        self.host.callers.intake.at(cx.now.mono, cx.own.config.timeout)
    }

    /// The requests that wait for the council, or for an opening.
    fn backlog(&self) -> usize {
        self.council.council().waiting().saturating_add(self.constitution().charter().queue().len())
    }

    fn load(&self) -> Load {
        Load { waiting: self.backlog(), capacity: self.constitution().charter().capacity() }
    }

    fn is_crowded(&mut self, cx: &Context<'_>) -> bool {
        let load = self.load();
        self.intake(cx).is_crowded(load)
    }

    pub(super) fn invite_client(&mut self, from: Caller, cx: &mut Context<'_>) -> bool {
        let load = self.load();
        let place = self.intake(cx).ask(from, load);
        if place == Place::Outside {
            cx.reply(from, Reply::Crowded);
        }
        place == Place::Invited
    }

    /// Tells the clients that have found no room, as far as there is some now.
    pub(super) fn invite_next(&mut self, cx: &mut Context<'_>) {
        if self.host.callers.intake.has_line() && self.phase == Phase::Running {
            let load = self.load();
            while let Some(next) = self.intake(cx).invite_next(load) {
                cx.reply(next, Reply::Room);
            }
        }
    }

    /// Answers the question for a client's last number.
    fn tell_number(&mut self, to: Caller, question: &SignedDecree<K::Proof>, cx: &mut Context<'_>) {
        let name = self.host.ring.name_of(question);
        if question.client != OPERATOR && self.is_crowded(cx) {
            cx.reply(to, Reply::Crowded);
        } else if self.host.is_genuine(&cx.own.config, name, question) {
            let last = Verdict::<()>::Last(self.council.last_number(question.client));
            self.host.sign_answer(to, question.client, name, encoding!(last), cx);
        } else {
            cx.reply(to, Reply::Rejected);
        }
    }

    /// Takes a client's request, or refuses it, or leaves it for the client to repeat.
    #[cfg_attr(not(feature = "alloc"), inline(never))]
    pub(super) fn consider(&mut self, from: Caller, request: Checked<K>, cx: &mut Context<'_>) {
        let client = request.request.client;
        let is_open = self.council.is_open((client, request.request.sequence));
        let room = if is_open { self.room_for(&request, cx) } else { Room::Enough };
        let attendance =
            if is_open { self.call_roll(from, &request, cx) } else { Attendance::Enough };
        let objection = objection(self.group.replica().state(), &request.request)
            .filter(|_| is_open)
            .or((room == Room::Lacking).then_some(Unfit::Grows))
            .or((attendance == Attendance::Lacking).then_some(Unfit::WouldStop));
        match objection {
            // In both cases the client repeats its request.
            Some(Unfit::TooNew) if self.expects_version() => return,
            None if room == Room::Unknown || attendance == Attendance::Unknown => return,
            Some(why) => {
                let verdict = Verdict::<()>::Unfit(why);
                self.host.sign_answer(from, client, request.name, encoding!(verdict), cx);
                return;
            }
            None => {}
        }
        if self.host.callers.all.get(&client).is_none_or(|it| it.1 != request.name) {
            // Otherwise its next command would pass the line.
            if self.is_crowded(cx) || self.intake(cx).has_line() {
                cx.reply(from, Reply::Crowded);
            }
            self.intake(cx).note_arrival();
        }
        // There is room for each client that has a key.
        let _ = self.host.callers.all.insert(client, (from, request.name, None));
        self.take_request(CLIENT, request, cx);
    }

    /// Whether the state has room for a client's request. One that the council holds already will be ordered anyway.
    ///
    /// A change of the members takes up to three epochs. A board whose state fits no snapshot has few more, and keeps them for a command
    /// that shrinks the state.
    fn room_for(&self, it: &Checked<K>, cx: &mut Context<'_>) -> Room {
        let replica = self.group.replica();
        let client = it.request.client;
        let Work::Command(decree) = &it.request.work else { return Room::Enough };
        let is_short = replica.is_too_large() || replica.awaits_ceiling();
        if !is_short || self.council.has_request(&it.signed) {
            return Room::Enough;
        }
        match decree.critical_commands() {
            [_, ..] if replica.awaits_ceiling() => Room::Unknown,
            [Command::Whole(_)] if client == OPERATOR && IS_INLINE && replica.overflows() => {
                Room::Lacking
            }
            [Command::Whole(bytes)] if client != OPERATOR => {
                cx.room_for(replica, (client, self.group.opening().term()), bytes)
            }
            _ => Room::Enough,
        }
    }

    pub(super) fn check_request(
        &mut self,
        config: &Config,
        signed: SignedDecree<K::Proof>,
    ) -> Option<Checked<K>> {
        self.host.ring.decode(config, signed).filter(|it| self.is_genuine(config, it))
    }

    fn is_genuine(&mut self, config: &Config, it: &Checked<K>) -> bool {
        self.council.has_request(&it.signed) || self.host.is_genuine(config, it.name, &it.signed)
    }

    pub(super) fn take_request(&mut self, from: Slot, it: Checked<K>, cx: &mut Context<'_>) {
        if let Some(input) = Wiring::announce(&self.council, &it.request) {
            let _ = self.step(input, cx);
        }
        self.council.on_request(cx.now, from, it, &mut self.host.with(cx));
    }

    /// Submits a request of this member. A repetition is the first request again, because members keep only one with each number.
    #[cfg_attr(not(feature = "alloc"), inline(never))]
    pub(super) fn submit_decree(
        &mut self,
        sequence: u64,
        decree: List<u8, DECREE>,
        cx: &mut Context<'_>,
    ) {
        let ring = &self.host.ring;
        let client = client_of(ring.me);
        let request = SignedDecree { client, sequence, salt: Attempt::NONE, decree, proof: () };
        let signed = match self.council.request_of(client).filter(|it| it.sequence == sequence) {
            Some(it) => it.clone(),
            None => request.sign(&ring.keys, ring.scope.configuration).1,
        };
        self.submit(signed, cx);
    }

    /// Sends a request to all members of the council, this one included.
    #[inline(always)]
    pub(super) fn submit(&mut self, signed: SignedDecree<K::Proof>, cx: &mut Context<'_>) {
        if let Some(request) = self.host.ring.decode(&cx.own.config, signed) {
            self.host.with(cx).send(self.council.others(), Packet::Request(&request.signed));
            self.take_request(self.host.ring.me, request, cx);
        }
    }

    /// Answers the operator once the next council has begun, and this member of it holds the opening. Until `f + 1` do, the group may need
    /// the members that leave.
    pub(super) fn answer_operator(&mut self, cx: &mut Context<'_>) {
        let Some(&(_, name, Some(_))) = self.host.callers.all.get(&OPERATOR) else { return };
        let is_seated = !self.is_between_councils() && self.host.ring.is_member(cx.own.node);
        if is_seated && self.holds(self.constitution().charter().opening().epoch) {
            self.host.conclude((OPERATOR, name), &Verdict::<()>::Said(Answer::Noted), cx);
        }
    }

    /// Answers the critical commands that have taken effect here. Only an opening gives them effect, so most steps look at none.
    pub(super) fn answer_applied(&mut self, cx: &mut Context<'_>) {
        let certified = self.group.replica().applied().entry.min(self.group.opening().end.entry);
        if self.host.callers.checked_at.replace(certified) == Some(certified) {
            return;
        }
        let mut sharing = List::<_, { by_backend(MOST.sessions, 0) }>::new();
        let mut all = core::mem::take(&mut self.host.callers.all);
        all.retain(|&client, &(to, request, at)| {
            let response = at.and_then(|at| self.group.responses(client, at).next());
            let Some(response) = response else { return true };
            let verdict = Verdict::Applied(response.clone());
            if !IS_INLINE && to.attempt.number >= Attempt::READS_PATHS {
                // The list has room for all callers.
                let _ = sharing.push(Served { to, client, request, verdict });
            } else {
                self.host.answer_alone(to, client, request, &verdict, cx);
            }
            self.intake(cx).note_served();
            false
        });
        self.host.callers.all = all;
        for some in sharing.chunks(SHARED).filter(|_| !IS_INLINE) {
            match some {
                // A repetition comes alone, and finds the signature of the one before.
                [it] => self.host.answer_alone(it.to, it.client, it.request, &it.verdict, cx),
                _ => self.host.conclude_together(some, cx),
            }
        }
    }
}
