//! Opens one connection: looks the name up, lets its addresses [race](Race), and does the handshakes.

use super::names;
use super::steps::Steps;
use super::wires::Wires;
use crate::client::session::{Trouble, welcomed};
use crate::disk::transient::{PAUSE, is_passing};
use crate::server::ConnectionId;
use crate::server::io::{Report, Told};
use crate::signing;
use crate::tls::{Identity, any_member, any_node, explain_handshake};
use crate::wire::connect::{LOOKING, Race};
use crate::wire::frame::{self, Kind};
use crate::wire::protocol::{Hello, Welcome};
use quorate::id::{GroupId, NodeId};
use quorate::time::{Instant, Span};
use std::io::{self, ErrorKind};
use std::sync::Arc;

/// The shortest and the longest time after which a race asks for more addresses, while a look-up runs.
const FIRST_TICK: Span = Span::millis(1);
const LONGEST_TICK: Span = Span::millis(25);

/// Makes the signed hello that answers the nonce of a member.
pub(super) type Greet = Arc<dyn Fn(u64) -> signing::Hello + Send + Sync>;

/// When a connection counts as open.
#[derive(Clone)]
pub(super) enum Handshake {
    /// When the other end has accepted it.
    Tcp,
    /// After the handshake of TLS with a node, or with a member of a council.
    Node,
    Member,
    /// When a node has welcomed the client.
    Client,
    /// When the client has proved to a member who it is.
    Signed(Greet),
}

/// The other end of a connection.
#[derive(Clone)]
pub(super) struct Target {
    /// As `HOST:PORT`.
    pub(super) address: String,
    /// The group that the frames of the handshake name.
    pub(super) group: GroupId,
    pub(super) handshake: Handshake,
}

/// Why a connection has not opened, or has ended.
#[derive(Debug)]
pub(super) enum Ending {
    /// The look-up, TCP or TLS has failed.
    Unreachable(io::Error),
    /// It has broken before the node's hello for this group.
    Unwelcomed(frame::Error, GroupId),
    Silent,
    Refused(Trouble),
    Lost(frame::Error),
    /// A node that demands TLS has answered a frame with an alert.
    Alerted,
}

impl Ending {
    /// The words for a client of this group.
    pub(super) fn trouble(&self, group: GroupId) -> Trouble {
        match self {
            Self::Unreachable(error) => Trouble::unreachable(error),
            Self::Unwelcomed(error, named) => {
                let trouble = Trouble::unwelcomed(error, *named);
                // The client of another group may have opened the connection.
                Trouble { is_lasting: trouble.is_lasting && *named == group, ..trouble }
            }
            Self::Silent => Trouble::silence(),
            Self::Refused(trouble) => trouble.clone(),
            Self::Lost(error) => Trouble::lost(error),
            Self::Alerted => Trouble::lost(&frame::Error::Closed),
        }
    }

    pub(super) fn into_error(self) -> frame::Error {
        match self {
            Self::Unreachable(error) => error.into(),
            Self::Unwelcomed(error, _) | Self::Lost(error) => error,
            Self::Silent => io::Error::from(ErrorKind::TimedOut).into(),
            Self::Refused(trouble) => frame::Error::Forbidden(trouble.to_string()),
            Self::Alerted => frame::Error::Closed,
        }
    }
}

/// A connection after its handshake.
pub(super) struct Opened {
    pub(super) connection: ConnectionId,
    /// The node that has welcomed the client.
    pub(super) node: Option<NodeId>,
}

/// `None` while the attempt goes on.
pub(super) type Progress = Option<Result<Opened, Ending>>;

#[derive(Clone, Copy)]
enum Stage {
    /// The race begins when the step ends.
    Pauses,
    Races,
    Secures(ConnectionId),
    Greets(ConnectionId),
}

/// An attempt to open a connection.
pub(super) struct Dial {
    pub(super) steps: Steps,
    began: Instant,
    stage: Stage,
    /// When the present step ends.
    until: Instant,
    race: Race<ConnectionId>,
    /// When the race asks for more addresses.
    looks_at: Option<Instant>,
    /// Why the last address has failed.
    failure: Option<io::Error>,
    is_plain: bool,
}

impl Dial {
    /// It begins with the first [tick](Self::tick) from this time on.
    pub(super) fn new(begins: Instant, steps: Steps) -> Self {
        Self {
            steps,
            began: begins,
            stage: Stage::Pauses,
            until: begins,
            race: Race::default(),
            looks_at: None,
            failure: None,
            is_plain: false,
        }
    }

    pub(super) fn deadline(&self) -> Instant {
        match self.stage {
            Stage::Races => {
                let others = [self.race.deadline(), self.looks_at];
                others.into_iter().flatten().fold(self.until, Instant::min)
            }
            _ => self.until,
        }
    }

    pub(super) fn tick(&mut self, now: Instant, target: &Target, wires: &mut Wires) -> Progress {
        match self.stage {
            Stage::Races => self.race(now, target, wires),
            _ if now < self.until => None,
            Stage::Pauses => self.begin_race(now, target, wires),
            Stage::Secures(_) => {
                let error = explain_handshake(ErrorKind::TimedOut.into());
                self.fail_to_secure(now, error.into(), target, wires)
            }
            Stage::Greets(_) => Some(Err(Ending::Silent)),
        }
    }

    pub(super) fn hear(
        &mut self,
        now: Instant,
        connection: ConnectionId,
        report: Report,
        target: &Target,
        wires: &mut Wires,
    ) -> Progress {
        match (self.stage, report) {
            (Stage::Races, Report::Connected(_)) => {
                self.race.take(|it| *it == connection)?;
                self.race.suspend().into_iter().for_each(|it| wires.abort(it));
                if matches!(target.handshake, Handshake::Tcp) {
                    return Some(Ok(Opened { connection, node: None }));
                }
                wires.tell(connection, Told::Expect(Kind::Hello, Some(target.group)));
                self.enter(now, Stage::Secures(connection))
            }
            (Stage::Races, Report::Ended(error)) => {
                self.race.take(|it| *it == connection)?;
                wires.abort(connection);
                self.failure = Some(io_error(error));
                self.race(now, target, wires)
            }
            (Stage::Secures(_), Report::Secured(_)) => {
                match target.handshake {
                    Handshake::Client => wires.send_hello(connection, target.group, &Hello::Client),
                    Handshake::Signed(_) => {}
                    _ => return Some(Ok(Opened { connection, node: None })),
                }
                self.enter(now, Stage::Greets(connection))
            }
            (Stage::Secures(_), Report::Ended(error)) => {
                self.fail_to_secure(now, error, target, wires)
            }
            (Stage::Greets(_), Report::Frames(frames)) => {
                Some(answer_hello(connection, frames.iter().next()?.1, target, wires))
            }
            (Stage::Greets(_), Report::Ended(error)) => {
                Some(Err(Ending::Unwelcomed(error, target.group)))
            }
            _ => None,
        }
    }

    /// Closes the connections of an attempt that has failed, or is no longer wanted.
    pub(super) fn abort(&mut self, wires: &mut Wires) {
        self.race.suspend().into_iter().for_each(|it| wires.abort(it));
        if let Stage::Secures(connection) | Stage::Greets(connection) = self.stage {
            wires.abort(connection);
        }
    }

    fn enter(&mut self, now: Instant, stage: Stage) -> Progress {
        self.stage = stage;
        self.until = self.steps.until(now);
        None
    }

    fn begin_race(&mut self, now: Instant, target: &Target, wires: &mut Wires) -> Progress {
        self.stage = Stage::Races;
        self.until = now.after(self.steps.lookup).min(self.steps.end);
        self.race = Race::default();
        names::look_up(&target.address, wires.numeric).into_iter().for_each(|it| wires.run(it));
        self.race(now, target, wires)
    }

    fn race(&mut self, now: Instant, target: &Target, wires: &mut Wires) -> Progress {
        let found = names::found(&target.address, wires.numeric);
        let tick = now.since(self.began).divided(4).clamp(FIRST_TICK, LONGEST_TICK);
        self.looks_at = found.is_looking.then(|| now.after(tick));
        self.race.add(&found.addresses);
        if let Some(address) = self.race.due(now) {
            let identity = wires.identity().filter(|_| !self.is_plain).cloned();
            let name = match target.handshake {
                Handshake::Member | Handshake::Signed(_) => {
                    any_member(identity.as_ref(), target.group)
                }
                _ => any_node(target.group),
            };
            let connection = wires.connect(address, identity.map(|it| (it, name)));
            self.race.begun(now, address, connection);
            self.until = self.steps.until(now);
        }
        let is_lost = self.race.is_lost();
        if now < self.until && (found.is_looking || !is_lost) {
            return None;
        }
        let error = match (self.failure.take(), found.failure) {
            _ if !is_lost => io::Error::new(ErrorKind::TimedOut, "timed out connecting"),
            (Some(error), _) => error,
            (None, Some(why)) => io::Error::other(format!("{why}: check the name")),
            (None, None) => io::Error::new(ErrorKind::TimedOut, LOOKING),
        };
        // For example, this process has too many open files.
        let again_at = now.after(PAUSE.into());
        if is_passing(&error) && again_at < self.steps.until(self.began) {
            self.stage = Stage::Pauses;
            self.until = again_at;
            return None;
        }
        Some(Err(Ending::Unreachable(error)))
    }

    /// The node may have no TLS yet.
    fn fail_to_secure(
        &mut self,
        now: Instant,
        error: frame::Error,
        target: &Target,
        wires: &mut Wires,
    ) -> Progress {
        if self.is_plain || !wires.identity().is_some_and(Identity::allows_plain) {
            return Some(Err(Ending::Unreachable(io_error(error))));
        }
        self.abort(wires);
        self.is_plain = true;
        self.begin_race(now, target, wires)
    }
}

fn io_error(error: frame::Error) -> io::Error {
    match error {
        frame::Error::Io(error) => error,
        other => io::Error::other(other),
    }
}

/// Takes the first frame of a node.
fn answer_hello(
    connection: ConnectionId,
    body: &[u8],
    target: &Target,
    wires: &mut Wires,
) -> Result<Opened, Ending> {
    let unwelcomed = |error| Ending::Unwelcomed(error, target.group);
    if let Handshake::Signed(greet) = &target.handshake {
        let hello = greet(frame::decode(body).map_err(unwelcomed)?);
        wires.send_hello(connection, target.group, &hello);
        return Ok(Opened { connection, node: None });
    }
    let welcome: Welcome = frame::decode(body).map_err(unwelcomed)?;
    Ok(Opened { connection, node: Some(welcomed(&welcome).map_err(Ending::Refused)?) })
}
