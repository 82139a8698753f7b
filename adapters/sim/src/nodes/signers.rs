//! The clients with keys. They are the shipped machines: a [`Caller`] for one council, and a [`Client`] for a hybrid cluster.

use super::Kind;
use super::application::Watched;
use super::deployment::Deployment;
use super::files::File;
use super::lines::{Heard, Who};
use super::notes;
use super::platform::{keys_of, resolved};
use super::state::State;
use super::tenants::Claim;
use crate::swarm::oracle::{Verdict, Violation};
use crate::world::Clocks;
use quorate::client::broadcast::{self, Answer, Outcome};
use quorate::codec::Codec;
use quorate::id::{ClientId, GroupId, Slot};
use quorate::time::{Instant, Now, Span};
use quorate_host::client::hybrid_cluster::{Client, Endpoint};
use quorate_host::client::signed::{Call, Caller};
use quorate_host::config::council::Config;
use quorate_host::group::hybrid::Rules;
use quorate_host::group::hybrid_cluster::directory::DIRECTORY;
use quorate_host::group::hybrid_cluster::wire::FromNode;
use quorate_host::service::Service;
use quorate_host::service::application::Hosted;
use quorate_host::signing::{Hello, MOST_COMMAND, Reply};
use quorate_host::sorted::{SortedMap, SortedSet};
use quorate_host::wire::frame;
use std::sync::Arc;

/// How many clients have keys. The operator of a hybrid group signs in the place after them.
pub(super) const SIGNED: u64 = 2;
/// The number of the operator's key. Those of the clients follow.
pub(super) const CLIENT_KEYS: u64 = 1 << 20;
/// The clocks of the clients and of the operator.
pub(super) const CLOCKS: Clocks = Clocks::starting_at(1);

/// What `f + 1` members have answered, if they have.
pub(super) type Signed = Option<Answer<Vec<u8>>>;

/// Who waits for the answer to a signed request.
pub(super) enum Purpose {
    Note(notes::Asked),
    Lease(Claim),
    Guest,
    Members,
    /// The client ignores the answer.
    Filler,
}

/// The [`Client`] of a hybrid cluster, whatever the state of its groups.
pub(super) trait ClusterClient {
    fn ask(&mut self, now: Now, group: GroupId, what: (broadcast::Kind, Vec<u8>), within: Span);
    fn hello(&self, to: &Endpoint, nonce: u64) -> Hello;
    fn hear(&mut self, now: Now, from: &Endpoint, what: (GroupId, FromNode));
    fn tick(&mut self, now: Now);
    fn deadline(&self) -> Option<Instant>;
    fn take_frames(&mut self) -> SortedMap<Endpoint, Vec<u8>>;
    fn take_ended(&mut self) -> Option<Signed>;
}

impl<S: Service<Command: Codec>> ClusterClient for Client<S> {
    fn ask(&mut self, now: Now, group: GroupId, what: (broadcast::Kind, Vec<u8>), within: Span) {
        Client::ask(self, now, group, what, within);
    }
    fn hello(&self, to: &Endpoint, nonce: u64) -> Hello {
        self.greeter(to)(nonce)
    }
    fn hear(&mut self, now: Now, from: &Endpoint, what: (GroupId, FromNode)) {
        Client::hear(self, now, from, what);
    }
    fn tick(&mut self, now: Now) {
        Client::tick(self, now);
    }
    fn deadline(&self) -> Option<Instant> {
        Client::deadline(self)
    }
    fn take_frames(&mut self) -> SortedMap<Endpoint, Vec<u8>> {
        Client::take_frames(self)
    }
    fn take_ended(&mut self) -> Option<Signed> {
        Client::take_ended(self).into_values().next().map(Result::ok)
    }
}

#[expect(clippy::large_enum_variant, reason = "each one is in a box")]
enum Machine {
    Council { caller: Caller, config: Config, calls: Vec<Call> },
    Cluster(Box<dyn ClusterClient>),
}

/// All clients with keys. Each has one request at a time.
pub(super) struct Signers {
    /// A machine is taken out while it moves its bytes.
    all: SortedMap<usize, Box<Machine>>,
    purposes: SortedMap<usize, Purpose>,
    pub(super) tick_at: u64,
    /// The nodes that have executed a request since the faults have ended.
    pub(super) executing: SortedSet<usize>,
}

impl Default for Signers {
    fn default() -> Self {
        let (all, purposes, executing) = Default::default();
        Self { all, purposes, tick_at: u64::MAX, executing }
    }
}

impl Signers {
    pub(super) fn is_idle(&self, signer: usize) -> bool {
        self.all.contains_key(&signer) && !self.purposes.contains_key(&signer)
    }

    pub(super) fn remove(&mut self, signer: usize) {
        self.all.remove(&signer);
        self.purposes.remove(&signer);
    }
}

impl Deployment {
    /// Adds the clients that the file of this node lists, if its kind has any. Their groups have states of the type `S`.
    pub(super) fn add_signers<S: Service<Command: Codec>>(&mut self, at: usize) {
        let file = self.nodes[at].file.clone();
        for id in 1..=SIGNED {
            let signer = id as usize - 1;
            if let File::HybridCluster(config) = &file {
                let keys = keys_of(CLIENT_KEYS + id);
                let client = Client::<S>::new(config, None, keys, self.world.rng.draw());
                let client = Box::new(client.expect("the file lists the key"));
                self.signers.all.insert(signer, Box::new(Machine::Cluster(client)));
            } else if let Some(config) = file.council() {
                self.add_caller(signer, (ClientId::new(id), CLIENT_KEYS + id), config);
            }
        }
    }

    /// Starts the client of a council that has this id and this key.
    pub(super) fn add_caller(&mut self, signer: usize, (id, key): (ClientId, u64), of: &Config) {
        let (keys, within) = (Arc::new(keys_of(key)), self.settings.signed_within());
        let caller = Caller::new(of, keys, id, self.world.now, within, self.world.rng.draw());
        let caller = caller.expect("the keys are sound");
        let caller = if self.life.is_some() { caller.of_changing_members() } else { caller };
        let machine = Machine::Council { caller, config: of.clone(), calls: Vec::new() };
        self.hang_up_all(Who::Signer(signer));
        self.signers.all.insert(signer, Box::new(machine));
    }

    /// Tells the clients of a hybrid group who the members are now.
    pub(super) fn follow_council(&mut self, next: &Config) -> Verdict {
        for signer in 0..SIGNED as usize {
            self.with_signer(signer, |it, machine, now| {
                if let Machine::Council { caller, config, calls } = machine
                    && config.group != next.group
                {
                    it.hang_up_all(Who::Signer(signer));
                    config.clone_from(next);
                    caller.follow(now, next, calls).expect("the keys are sound");
                }
                Ok(())
            })?;
        }
        Ok(())
    }

    /// Lets an idle client begin a request. Returns whether it has: the request may be too long.
    pub(super) fn ask_signed(
        &mut self,
        (signer, purpose): (usize, Purpose),
        group: GroupId,
        (kind, bytes): (broadcast::Kind, Option<Vec<u8>>),
    ) -> Result<bool, Violation> {
        let Some(bytes) = bytes.filter(|it| it.len() <= MOST_COMMAND) else { return Ok(false) };
        self.signers.purposes.insert(signer, purpose);
        self.with_signer(signer, |it, machine, now| {
            match machine {
                Machine::Council { caller, calls, .. } => {
                    caller.ask(now, kind, &bytes, calls);
                }
                Machine::Cluster(client) => {
                    client.ask(now, group, (kind, bytes), it.settings.signed_within());
                }
            }
            Ok(())
        })?;
        Ok(true)
    }

    pub(super) fn tick_signers(&mut self) -> Verdict {
        self.signers.tick_at = u64::MAX;
        (0..=SIGNED as usize).try_for_each(|signer| {
            self.with_signer(signer, |_, machine, now| {
                match machine {
                    Machine::Council { caller, calls, .. } => {
                        if caller.deadline().is_some_and(|it| it <= now.mono) {
                            caller.tick(now, calls);
                        }
                    }
                    Machine::Cluster(client) => client.tick(now),
                }
                Ok(())
            })
        })
    }

    pub(super) fn signer_hears(&mut self, signer: usize, heard: &Heard) -> Verdict {
        self.with_signer(signer, |it, machine, now| {
            let (caller, config, calls) = match machine {
                Machine::Council { caller, config, calls } => (caller, config, calls),
                Machine::Cluster(client) => return it.pass_on(heard, &mut **client),
            };
            if heard.kind == frame::Kind::Hello {
                let mut members = config.members.iter();
                let member = members.find(|of| it.place_of(&of.address) == Some(heard.at));
                let slot = Slot::new(member.map_or(0, |it| it.slot));
                it.greet(heard, &caller.greeter()(slot, heard.value()?));
                return Ok(());
            }
            let reply: Reply = heard.value()?;
            it.signers.executing.extend((!reply.is_stale).then_some(heard.at));
            let hear = match (it.has_application, it.settings.kind) {
                (false, Kind::Council) => Caller::hear::<State>,
                (false, _) => Caller::hear::<Rules<State>>,
                (true, Kind::Council) => Caller::hear::<Hosted<Watched>>,
                (true, _) => Caller::hear::<Rules<Hosted<Watched>>>,
            };
            hear(caller, now, reply, calls);
            Ok(())
        })
    }

    /// Passes the frame of a node on to a client of its hybrid cluster. A liar changes it first.
    pub(super) fn pass_on(&mut self, heard: &Heard, client: &mut dyn ClusterClient) -> Verdict {
        let Some(from) = &heard.endpoint else { return Ok(()) };
        if heard.kind == frame::Kind::Hello {
            self.greet(heard, &client.hello(from, heard.value()?));
            return Ok(());
        }
        let ((group, mut what), node) = (heard.value()?, &self.nodes[heard.at]);
        if let Some(liar) = self.liar.as_ref().filter(|_| node.lies) {
            what = liar.tell_client(node.id, group, what);
        }
        client.hear(CLOCKS.show(self.world.now), from, (group, what));
        Ok(())
    }

    /// Sends what a client of a hybrid cluster has for its nodes.
    pub(super) fn send_frames(&mut self, who: Who, client: &mut dyn ClusterClient) {
        for (to, frames) in client.take_frames() {
            if let Some(at) = self.place_of(&to.address) {
                let line = self.line(who, at, DIRECTORY);
                self.lines.entry(line).and_modify(|it| it.endpoint = Some(to));
                self.ask_with(who, at, DIRECTORY, frames);
            }
        }
    }

    /// The place of the machine with this address, whatever the port.
    pub(super) fn place_of(&self, address: &str) -> Option<usize> {
        let address = resolved(address)?;
        self.nodes.iter().position(|it| it.address.ip() == address.ip())
    }

    /// Steps a client. Then sends what it has, and passes its outcome on.
    fn with_signer(
        &mut self,
        signer: usize,
        step: impl FnOnce(&mut Self, &mut Machine, Now) -> Verdict,
    ) -> Verdict {
        let Some(mut machine) = self.signers.all.remove(&signer) else { return Ok(()) };
        self.world.events += 1;
        step(self, &mut machine, CLOCKS.show(self.world.now))?;
        self.settle_signer(signer, machine)
    }

    fn settle_signer(&mut self, signer: usize, mut machine: Box<Machine>) -> Verdict {
        let (who, mut ended) = (Who::Signer(signer), None);
        let deadline = match &mut *machine {
            Machine::Council { caller, config, calls } => {
                for call in calls.drain(..) {
                    match call {
                        Call::Send(to, request) => {
                            for slot in to.iter() {
                                if let Some(at) =
                                    config.address(slot).and_then(|it| self.place_of(it))
                                {
                                    self.ask(who, at, config.group, &*request);
                                }
                            }
                        }
                        Call::Done(Outcome::Done(answer)) => ended = Some(Some(answer)),
                        Call::Done(_) => ended = Some(None),
                        _ => {}
                    }
                }
                caller.deadline()
            }
            Machine::Cluster(client) => {
                self.send_frames(who, &mut **client);
                ended = client.take_ended();
                client.deadline()
            }
        };
        self.signers.all.insert(signer, machine);
        if let Some(at) = deadline.and_then(|it| CLOCKS.when(it, self.world.now)) {
            self.signers.tick_at = self.signers.tick_at.min(at.max(self.world.now + 1));
        }
        let Some(answer) = ended else { return Ok(()) };
        match self.signers.purposes.remove(&signer) {
            Some(Purpose::Note(asked)) => self.noted(signer, asked, answer),
            Some(Purpose::Lease(claim)) => self.claimed_signed(claim, answer),
            Some(Purpose::Guest) => self.guest_is_answered(signer, answer),
            Some(Purpose::Members) => {
                self.console.signed = answer;
                Ok(())
            }
            Some(Purpose::Filler) | None => Ok(()),
        }
    }
}
