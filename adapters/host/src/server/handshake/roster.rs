//! The handshake of a Raft group: the node that connects [introduces](crate::wire::introduction) itself, and the
//! [record](GroupRecord) of the group decides on both ends. Clients of a hybrid group connect in the same way.

use crate::group::raft::driver::Event;
use crate::group::raft::record::{self, Ends, Gone, GroupRecord, NoLink, linked};
use crate::server::Io;
use crate::server::connections::Peer;
use crate::server::dialer::{Attempt, Failure, Greeting, LinkId, Miss, Target, Verdict};
use crate::server::io::ConnectionId;
use crate::service::Service;
use crate::service::size::command_in;
use crate::sorted::SortedMap;
use crate::tls::{Role, one_node};
use crate::wire::address_book::{Book, Entry};
use crate::wire::frame::{self, Frames, Kind};
use crate::wire::introduction::FirstFrame;
use crate::wire::protocol::{Hello, MemberMessage, Welcome};
use quorate::id::GroupId;
use quorate::time::{Instant, Span};

/// How long a member has for its answer.
pub(in crate::server) const PATIENCE: Span = Span::secs(5);
/// The pause between two attempts to connect to a member.
pub(in crate::server) const PAUSE: Span = Span::millis(50);
/// How long a node sends the old hello to a member that did not understand an introduction.
const OLD: Span = Span::secs(60);
/// While so many tasks wait for the disk, the messages of members count as lost.
const TASKS: usize = 8_192;

/// What the frames on the port of a Raft group are checked against.
pub(in crate::server) struct Door<'a> {
    pub(in crate::server) group: GroupId,
    pub(in crate::server) book: &'a Book,
    pub(in crate::server) record: &'a mut GroupRecord,
    /// If not, members connect to another port, where they prove who they are.
    pub(in crate::server) accepts_members: bool,
}

impl Door<'_> {
    /// Decodes the frames of a connection into events for the driver. An invalid frame ends the connection.
    pub(in crate::server) fn receive<S: Service>(
        &mut self,
        io: &mut Io,
        (id, peer): (ConnectionId, Peer),
        frames: &Frames,
        events: &mut Vec<Event<S>>,
    ) {
        let read = frames.iter().try_for_each(|(_, body)| {
            match peer {
                Peer::Stranger => {
                    let admitted = self.admit(io, id, &frame::decode(body)?)?;
                    if let Some(Event::Introduced(slot, ..)) = admitted {
                        // An earlier run may acknowledge entries in these messages that this run lacks.
                        events.retain(|it| !matches!(it, Event::Member(from, _) if *from == slot));
                    }
                    events.extend(admitted);
                }
                Peer::Client(role) => {
                    let Ok(request) = frame::decode(body) else {
                        return io.refuse_unreadable::<S>((id, self.group), body);
                    };
                    let refusal = Role::refuse::<S>(role, self.group, &request).or_else(|| {
                        let command = command_in(&request.ask);
                        io.refuse_long::<S>((self.group, request.number), body.len(), command)
                    });
                    match refusal {
                        Some(refusal) => io.reply(id, refusal),
                        None => events.push(Event::Request(id.number(), request)),
                    }
                }
                Peer::Member(slot, _) if io.disks.log.waiting.len() < TASKS => {
                    let mut message = MemberMessage::empty();
                    if let Err(error) = message.read(body) {
                        message = MemberMessage::unreadable(body)
                            .filter(|_| S::IS_APPLICATION.0)
                            .ok_or(error)?;
                    }
                    events.push(Event::Member(slot, message));
                }
                _ => {}
            }
            Ok(())
        });
        read.err().into_iter().for_each(|error| io.fail(id, &error));
    }

    /// Answers the first frame of a connection.
    #[cold]
    fn admit<S: Service>(
        &mut self,
        io: &mut Io,
        id: ConnectionId,
        first: &FirstFrame,
    ) -> Result<Option<Event<S>>, frame::Error> {
        let guest = io.connections.guest(id);
        guest.check(self.group, first)?;
        let role = guest.role(self.group);
        let received =
            self.record.receive_first(self.book, first, self.accepts_members, |peer| match peer {
                record::Peer::Member(slot, member) => io.identify(id, Peer::Member(slot, member)),
                _ => io.identify(id, Peer::Client(role)),
            });
        io.answer(id, self.group, &received.answer);
        Ok(match (received.peer, received.introduced) {
            (record::Peer::Member(slot, _), Some((member, address))) => {
                Some(Event::Introduced(slot, member, address))
            }
            (record::Peer::Stranger, _) => {
                io.close(id);
                None
            }
            _ => None,
        })
    }
}

/// A link, as the handshake sees it.
struct Link {
    ends: Ends,
    /// The entry of the address book for which it was opened. `None` for a node that is only asked how its group stands.
    entry: Option<Entry>,
    /// How many introductions in a row the other node has not answered, and until when it gets the old hello.
    unanswered: u32,
    old_until: Instant,
    /// Whether the present attempt has sent the old hello.
    is_old: bool,
    /// Whether the last answer on the link was one to the old hello.
    was_old: bool,
    /// Whether the log says why the other node refuses this one.
    is_reported: bool,
}

/// The links of a member of a Raft group.
#[derive(Default)]
pub(in crate::server) struct Roster {
    links: SortedMap<LinkId, Link>,
    /// Set once the other members have said that this node is no member any more.
    pub(in crate::server) gone: Option<Gone>,
}

impl Roster {
    /// Opens a link to each member that was added or has moved, and to each node that the record wants to hear from. Closes the other
    /// links, and the connections of removed members.
    pub(in crate::server) fn connect(
        &mut self,
        io: &mut Io,
        group: GroupId,
        book: &Book,
        record: &mut GroupRecord,
    ) {
        let members =
            book.others().filter(|_| !record.is_on_trial()).filter_map(|(slot, entry)| {
                let ends = Ends {
                    group,
                    hello: book.hello(slot)?,
                    to: entry.node,
                    address: entry.address.clone(),
                };
                Some((LinkId::Member(slot), (ends, Some(entry.clone()))))
            });
        let asked = record.inquiries(book).into_iter();
        let asked = asked.map(|(to, address)| {
            (LinkId::Node(to), (Ends { group, hello: Hello::Client, to, address }, None))
        });
        let mut wanted: SortedMap<_, _> = members.chain(asked).collect();
        self.links.retain(|id, link| {
            let stays = wanted.get(id).is_some_and(|it| it.1 == link.entry);
            if stays {
                drop(wanted.remove(id))
            } else {
                io.close_link(*id)
            }
            stays
        });
        for (id, (ends, entry)) in wanted {
            let (address, name) = (ends.address.clone(), one_node(group, ends.to));
            io.open_link(id, Target { address, name, group, patience: PATIENCE, pause: PAUSE });
            if record.begin_asking(ends.to) {
                io.links.insist(id);
            }
            record.link_begun(io.now.mono, &ends);
            let link = Link {
                ends,
                entry,
                unanswered: 0,
                old_until: Instant::ORIGIN,
                is_old: false,
                was_old: false,
                is_reported: false,
            };
            self.links.insert(id, link);
        }
        io.abort_members(|slot, member| !book.is_member(slot, member));
    }

    /// Closes the links to all members.
    pub(in crate::server) fn disconnect(&mut self, io: &mut Io) {
        self.links.iter().filter(|it| it.1.entry.is_some()).for_each(|it| io.close_link(*it.0));
        self.links.retain(|_, it| it.entry.is_none());
    }

    /// The ends of a link.
    pub(in crate::server) fn ends(&self, id: LinkId) -> Option<&Ends> {
        self.links.get(&id).map(|it| &it.ends)
    }

    /// Introduces this node, and decides by the answer.
    pub(in crate::server) fn greet(
        &mut self,
        io: &mut Io,
        (book, record): (&Book, &mut GroupRecord),
        attempt: Attempt,
        greeting: Greeting<'_>,
    ) -> Verdict {
        let (now, Some(link)) = (io.now.mono, self.links.get_mut(&attempt.link)) else {
            return Verdict::End;
        };
        let ends = &link.ends;
        // A proxy also closes connections while its member is down, and so does a node that ends. An answer to the old hello hides a rival
        // and lets any copy pass. So an inquiry is repeated after such an answer, and a copy believes only the second one in a row.
        let doubts_old = ends.is_inquiry() && record.is_copy();
        let linked = match greeting {
            Greeting::Opened(local) => {
                link.is_old = now < link.old_until && record.may_send_old_hello(ends);
                if ends.is_inquiry() {
                    link.old_until = Instant::ORIGIN;
                }
                io.answer(
                    attempt.connection,
                    ends.group,
                    &record.first_frame(ends, Some(local), link.is_old),
                );
                return Verdict::Await(Kind::Hello);
            }
            Greeting::Frame(body) if link.is_old => match frame::decode(body) {
                Ok(_) if doubts_old && !std::mem::replace(&mut link.was_old, true) => {
                    Err(NoLink::Silent)
                }
                Ok(welcome) => record.hear_old(book, ends, &welcome),
                Err(error) => return Verdict::Next(Failure::Broke(error)),
            },
            Greeting::Frame(body) => match frame::decode(body) {
                Ok(answer) => {
                    (link.unanswered, link.was_old) = (0, false);
                    record.hear(book, ends, &answer)
                }
                // A node without room has said so before it read the introduction.
                Err(_) => linked(&Welcome::Full),
            },
            // A member that closes the connection twice in a row has an older program. Once, it may have been stopped.
            Greeting::Broke(frame::Error::Closed) if !link.is_old => {
                link.unanswered = link.unanswered.saturating_add(1);
                if link.unanswered < 2 || !record.may_send_old_hello(ends) {
                    return Verdict::Next(Failure::SILENT);
                }
                (link.unanswered, link.old_until) = (0, now.after(OLD));
                return Verdict::Again;
            }
            Greeting::Broke(error) => return Verdict::Next(Failure::Broke(error)),
        };
        match linked {
            Ok(()) => {
                if attempt.has_moved {
                    record.note_move(ends, attempt.address);
                }
                record.link_opened(now, ends);
                link.is_reported = false;
                Verdict::Accept
            }
            Err(NoLink::Silent) => Verdict::Next(Failure::SILENT),
            Err(NoLink::Misfit(why)) => Verdict::Next(Failure::Refused(why)),
            Err(NoLink::Over(gone)) => {
                self.gone = Some(gone);
                Verdict::End
            }
        }
    }

    /// Logs why a link has no connection.
    pub(in crate::server) fn miss(
        &mut self,
        io: &mut Io,
        record: &mut GroupRecord,
        id: LinkId,
        why: Miss,
    ) {
        let Some(Link { ends, is_reported, .. }) = self.links.get_mut(&id) else { return };
        // The node may run, and a name server may have cached its absence.
        if !matches!(why, Miss::Failed(Failure::Unresolved(_))) {
            record.end_asking(ends.to);
        }
        match why {
            Miss::Lost(error) => record.link_lost(io.now.mono, ends, &error),
            Miss::Failed(failure) => match failure.lasting().filter(|_| !*is_reported) {
                Some(why) => {
                    *is_reported = true;
                    io.warn(format!("node {} at {}: {why}", ends.to, ends.address));
                }
                // The log has a refusal once.
                None if matches!(failure, Failure::Refused(_)) => {
                    record.link_failed(io.now.mono, ends, None);
                }
                None => record.link_failed(io.now.mono, ends, Some(&failure)),
            },
        }
    }
}
