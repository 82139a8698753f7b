//! The event loop. It moves bytes between the member, the network and the flash, and knows no rule of the protocols.

use crate::chip::{self, Flash, Identity, ethernet};
use crate::clock::Clock;
use crate::packet::{Frame, Kind, Packet, Report, STATION};
use core::fmt::Display;
use core::mem::MaybeUninit;
use core::sync::atomic::Ordering::Relaxed;
use embassy_time::{Instant, with_deadline};
use quorate::member::{Input, Member, Mode, Output, Start, Status, Stop};
use quorate::{Event, Machine, Outbox, id::NodeId, time::Now};
use quorate_firmware::{console, flash, say, stack};
use quorate_flash::Files;

/// Sends a packet, or loses it.
pub type Wire = fn(&Packet<'_>);

/// What differs between the kinds of member.
pub trait Modes: Mode {
    fn start(me: Identity) -> Start<Self::State, Self::Keys>;

    /// The part of a report that only this kind knows.
    fn describe(member: &Member<Self>) -> Report;
}

pub async fn serve<M: Modes>(me: Identity, wire: Wire) {
    let files = or_halt(Files::open(or_halt(Flash::open().ok_or("there is no flash")), ..));
    let mut host = Host { me, wire, files, clock: Clock::UNSET, liars: 0, has_wrong_clock: false };
    // The variables of a task are static, so these take no stack.
    let mut place = MaybeUninit::<Member<M>>::uninit();
    let mut frame = Frame::new();
    let member = loop {
        host.wait(&mut frame, Instant::MAX).await;
        if let Some(now) = host.clock.now() {
            break host.recover(&mut place, now);
        }
    };
    loop {
        let due = member.deadline().map_or(Instant::MAX, |it| Instant::from_micros(it.as_micros()));
        if let Some(packet) = host.wait(&mut frame, due).await {
            host.receive(member, packet);
        }
        if due <= Instant::now() {
            host.step(member, Input::Tick);
        }
    }
}

/// Ends the emulator. A real board would note the reason, and reset itself.
fn or_halt<T>(result: Result<T, impl Display>) -> T {
    result.unwrap_or_else(|why| {
        say!("{why}");
        console::exit(false)
    })
}

fn bit_of(node: NodeId) -> u32 {
    1 << node.number().min(31)
}

struct Host {
    me: Identity,
    wire: Wire,
    files: Files<Flash>,
    clock: Clock,
    liars: u32,
    has_wrong_clock: bool,
}

impl Host {
    /// Sleeps until a packet comes or something is due, and keeps the clock set.
    async fn wait<'a>(&mut self, frame: &'a mut Frame, due: Instant) -> Option<Packet<'a>> {
        if let Some(now) = self.clock.ask() {
            self.send(STATION.into(), Kind::NeedTime(now), &[]);
        }
        with_deadline(due.min(self.clock.asks_at), ethernet::receive(frame)).await.ok()?;
        let packet = Packet::decode(frame).filter(|it| it.to == self.me.address)?;
        if let (STATION, Kind::Time(asked, wall)) = (packet.from, packet.kind) {
            self.clock.set(asked, wall);
        }
        Some(packet)
    }

    #[inline(never)] // Otherwise the stack of each step has room for a start.
    fn recover<'a, M: Modes>(
        &self,
        place: &'a mut MaybeUninit<Member<M>>,
        now: Now,
    ) -> &'a mut Member<M> {
        let files = or_halt(self.files.contents(chip::mapped_flash()));
        or_halt(Member::recover_in(place, now, M::start(self.me), files))
    }

    fn receive<M: Modes>(&mut self, member: &mut Member<M>, packet: Packet<'_>) {
        let (from, bytes) = (packet.from.into(), packet.bytes);
        match packet.kind {
            Kind::Frame => self.step(member, Input::Frame { from: NodeId::new(from), bytes }),
            Kind::Request => self.step(member, Input::Request { from, bytes }),
            Kind::Found if packet.from == STATION => self.step(member, Input::Found),
            Kind::Replace { old, new } if packet.from == STATION => {
                let [old, new] = [old, new].map(|it| NodeId::new(it.into()));
                self.step(member, Input::Replace { old, new });
            }
            Kind::NeedReport(number) => {
                self.send(from, Kind::Report(number, self.report(member)), &[])
            }
            _ => {}
        }
    }

    #[inline(never)] // Otherwise the stack of a start has room for a step.
    fn step<M: Modes>(&mut self, member: &mut Member<M>, input: Input<'_>) {
        let mut next = Some(input);
        while let Some((input, now)) = next.zip(self.clock.now()) {
            // A member refuses these inputs only if it has ended, which it has said, or if it cannot do now what the workstation asks.
            let _ = member.step(now, input, self);
            next = self.files.done();
        }
    }

    fn send(&self, to: u64, kind: Kind, bytes: &[u8]) {
        if let Ok(to) = to.try_into() {
            (self.wire)(&Packet { to, from: self.me.address, kind, bytes });
        }
    }

    fn report<M: Modes>(&self, member: &Member<M>) -> Report {
        Report {
            is_running: member.status() == Status::Running,
            has_lost_files: matches!(
                member.status(),
                Status::Stopped(Stop::LostDisk | Stop::FoundedWithout)
            ),
            leader: member.leader().map(NodeId::number),
            primary: member.primary().map(NodeId::number),
            liars: self.liars,
            voters: member.voters().fold(0, |all, it| all | bit_of(it)),
            has_wrong_clock: self.has_wrong_clock,
            dropped: ethernet::dropped(),
            written: flash::WRITTEN.load(Relaxed),
            erased: flash::ERASED.load(Relaxed),
            statics: stack::ram_of_statics() as u32,
            stack: stack::deepest() as u32,
            program: stack::flash_of_program() as u32,
            ..M::describe(member)
        }
    }
}

/// Performs each output at once, so none needs room.
impl Outbox<Output> for Host {
    fn is_empty(&self) -> bool {
        true
    }

    fn room(&self) -> usize {
        usize::MAX
    }

    fn push(&mut self, output: Output) {
        match &output {
            Output::Send { to, bytes } => self.send(to.number(), Kind::Frame, bytes),
            Output::Answer { to, bytes } => self.send(*to, Kind::Answer, bytes),
            Output::Evidence { by, .. } => self.liars |= bit_of(*by),
            Output::Event(Event::WallClockDiffers { .. }) => self.has_wrong_clock = true,
            Output::Status(Status::Stopped(why @ Stop::NoRoom)) => or_halt(Err(why)),
            Output::Status(Status::Stopped(why)) => say!("{why}"),
            Output::Founded(Err(why)) => say!("{why}"),
            Output::Foreign(node) => say!("node {node} has another configuration"),
            other => or_halt(self.files.perform(other)),
        }
    }
}
