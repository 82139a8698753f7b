//! How the operator moves replicas, and cancels moves.

use super::super::plan::{Nodes, hand_over, plan};
use super::{ATTEMPT, GROUPS, Operator, Transport, is_ready, refused};
use crate::client::session::Failure;
use crate::config::hybrid_cluster::seat_id;
use crate::group::council::{Answered, Asked};
use crate::group::hybrid::{Decided, Epoch};
use crate::group::hybrid_cluster::directory::{Command, Directory, Move, Placement};
use crate::group::running::{self, Prospect};
use crate::service::Service;
use quorate::client::broadcast::Kind;
use quorate::codec::Codec;
use quorate::group::{Answer, Decree, Seat, Seats};
use quorate::id::{GroupId, Members, NodeId, Slot};
use quorate::time::Span;

/// How long a move waits for changes that a node has taken without a quorum. The node may lie about them.
const MERGING: Span = Span::secs(3);
/// How long a move first waits for the answer of a council.
const ANSWER: Span = Span::secs(5);

/// In how many surveys a node must be silent before the shares are left as they are. The plan moves nothing in its groups.
pub(super) const SURVEYS: u32 = 3;

/// The node that must give up its replicas, and the one that must get some.
#[derive(Clone, Copy)]
pub(super) struct Aim {
    pub(super) leaver: Option<NodeId>,
    pub(super) newcomer: Option<NodeId>,
}

/// The groups whose move is under way, each with its next members.
fn moving(directory: &Directory) -> impl Iterator<Item = (GroupId, &Placement, Members)> {
    directory.groups.iter().filter_map(|(group, it)| Some((*group, it, it.next?)))
}

impl<S: Service<Command: Codec>, T: Transport<S>> Operator<'_, S, T> {
    /// Moves replicas until each node has its share. `tell` takes the number of moves so far, which is also the result.
    ///
    /// # Errors
    /// [`Failure`].
    pub fn balance(&mut self, tell: &mut dyn FnMut(usize)) -> Result<usize, Failure> {
        self.move_replicas(Aim { leaver: None, newcomer: None }, tell)
    }

    pub(super) fn move_replicas(
        &mut self,
        aim: Aim,
        tell: &mut dyn FnMut(usize),
    ) -> Result<usize, Failure> {
        let (mut moved, mut stuck_at, mut surveys) = (0, None, 1..SURVEYS);
        loop {
            let (mut directory, nodes) = self.survey()?;
            let moves = match self.next_moves(&directory, nodes, aim) {
                Ok(moves) => moves,
                // A survey ends before the slowest node has answered.
                Err(_)
                    if self.transport.now().mono
                        < *stuck_at.get_or_insert(self.after(self.within)) =>
                {
                    self.pause(ATTEMPT);
                    continue;
                }
                Err(failure) => return Err(failure),
            };
            if !moves.is_empty() {
                self.begin_moves(&directory, nodes.answering, moves)?;
                directory = self.directory()?;
            } else if moving(&directory).next().is_none() {
                if aim.leaver.is_some()
                    || nodes.answering == nodes.staying
                    || surveys.next().is_none()
                {
                    return Ok(moved);
                }
                continue;
            }
            moved += self.finish_moves(&directory, nodes.answering)?;
            stuck_at = None;
            tell(moved);
        }
    }

    /// The moves to begin. There are none if the aim is reached, or if those that are under way may be finished.
    fn next_moves(
        &self,
        directory: &Directory,
        mut nodes: Nodes,
        aim: Aim,
    ) -> Result<Vec<Move>, Failure> {
        if moving(directory).next().is_some() {
            let prospects = moving(directory).map(|(group, it, next)| {
                (group, Prospect::among_liars(it.nodes_at(next), nodes.answering))
            });
            return match running::check(prospects) {
                Err(why) if !self.is_forced => refused(format!(
                    "after the moves of an earlier command, {why}; start the nodes that are down, or run `quorate cluster cancel`; \
                     --force overrides this"
                )),
                _ => Ok(Vec::new()),
            };
        }
        let [leaving, new] = [aim.leaver, aim.newcomer].map(|it| directory.slots_of(it));
        nodes.staying = nodes.staying.minus(leaving);
        if let Some(node) = aim.newcomer.filter(|_| nodes.answering.shared(new).is_empty()) {
            return self.late(
                &format!("node {node}"),
                "is added, but does not answer; start it, and run the command again",
            );
        }
        let on = |nodes: Members| {
            let has_one = move |it: &(&GroupId, &Placement)| {
                !it.1.nodes_at(it.1.members).shared(nodes).is_empty()
            };
            directory.groups.iter().filter(has_one).map(|it| *it.0)
        };
        // A replacement that was cut off can leave replicas on a node that is no member any more.
        let listed: Members = directory.nodes.keys().copied().collect();
        let left = Vec::from_iter(on(listed.minus(nodes.staying)));
        let mut moves = Vec::new();
        if let Some(pair) = leaving.iter().zip(new.iter()).next() {
            moves = hand_over(directory, nodes.answering, pair);
            if left.is_empty() {
                return Ok(moves);
            }
        }
        if moves.is_empty() {
            moves = plan(directory, nodes, &[]).1;
        }
        if moves.is_empty() {
            self.stuck(&left, "cannot move, because too few nodes answer")?;
        }
        Ok(moves)
    }

    fn begin_moves(
        &mut self,
        directory: &Directory,
        answering: Members,
        moves: Vec<Move>,
    ) -> Result<(), Failure> {
        let groups = Vec::from_iter(moves.iter().map(|it| it.group));
        self.await_groups((directory, answering, MERGING), groups.clone(), |said, _| {
            said.values().all(|it| !it.has_unmerged)
        });
        // A member that is still catching up would be missing from the next quorum.
        let has_quorum = |said: &_, it: &Placement| is_ready(said, it, (it.generation, it.members));
        let late = self.await_groups((directory, answering, self.within), groups, has_quorum);
        self.stuck(&late, "has no quorum")?;
        let is_reusing = moves.iter().any(|it| {
            it.to.is_some() && directory.groups.get(&it.group).is_some_and(Placement::is_full)
        });
        self.command(if is_reusing { Command::MoveAgain(moves) } else { Command::Move(moves) })
            .map(drop)
    }

    /// Asks the charter of each of these groups for these members. Returns the answers that have come in time.
    fn seat<'d>(
        &mut self,
        directory: &Directory,
        groups: impl Iterator<Item = (GroupId, &'d Placement, Members)>,
        within: Span,
    ) -> Result<Vec<(GroupId, Answer)>, Failure> {
        let (now, mut tickets) = (self.transport.now(), Vec::new());
        for (group, placement, members) in groups {
            let decree = Decree::<u8>::Seat {
                generation: placement.generation,
                members,
                seats: seats(directory, placement)?,
            };
            let asked = Asked::<_, ()>::Command(decree).to_bytes().unwrap_or_default();
            tickets.push((group, self.client.ask(now, group, (Kind::Command, asked), within)));
        }
        let answers = tickets.into_iter().filter_map(|(group, ticket)| {
            match Answered::<Decided<()>, Epoch>::from_bytes(
                &self.client.finish(self.transport, ticket).ok()?.answer,
            )? {
                Answered::Done(Decided::Said(answer)) => Some((group, answer)),
                _ => None,
            }
        });
        Ok(answers.collect())
    }

    /// Changes the members of each group whose move is under way, and tells the directory. Returns how many there were.
    fn finish_moves(
        &mut self,
        directory: &Directory,
        answering: Members,
    ) -> Result<usize, Failure> {
        // Until a quorum of the next members holds their first opening, the node that goes may be the only correct one that has it.
        let has_moved = |said: &_, it: &Placement| {
            it.next.is_some_and(|next| is_ready(said, it, (it.generation + 1, next)))
        };
        let (mut open, until) =
            (Vec::from_iter(moving(directory).map(|it| it.0)), self.after(self.within));
        let mut patience = ANSWER;
        while !open.is_empty() && self.transport.now().mono < until {
            let (asked, left) = (
                moving(directory).filter(|it| open.contains(&it.0)),
                until.since(self.transport.now().mono),
            );
            for (group, answer) in self.seat(directory, asked, patience.min(left))? {
                match answer {
                    Answer::Noted | Answer::Overtaken => open.retain(|it| *it != group),
                    // Soon after an upgrade, a group may not have the rules of the directory yet.
                    Answer::Taken if left > ATTEMPT.times(2) => {}
                    _ => {
                        return refused(format!(
                            "group {group} has refused its new members ({answer:?}); check `operator` in the files of its nodes"
                        ));
                    }
                }
            }
            // A council may end before its answer arrives. The standings say whether the request has taken effect.
            open = self.await_groups((directory, answering, ATTEMPT), open, has_moved);
            patience = patience.times(2);
        }
        let late = self.await_groups(
            (directory, answering, self.within),
            moving(directory).map(|it| it.0).collect(),
            has_moved,
        );
        let done = Vec::from_iter(
            moving(directory).filter(|it| !late.contains(&it.0)).map(|it| (it.0, it.1.generation)),
        );
        done.chunks(GROUPS)
            .try_for_each(|it| self.command(Command::Finish(it.to_vec())).map(drop))?;
        self.stuck(&late, "has not changed its members").map(|()| done.len())
    }

    /// Cancels the moves of a procedure that was interrupted, and returns their number. No other procedure may run meanwhile.
    ///
    /// # Errors
    /// [`Failure`], also if a group has changed its members already.
    pub fn cancel_moves(&mut self) -> Result<usize, Failure> {
        let directory = self.survey()?.0;
        // A charter notes its present members only while it plans no change. After that its council executes no earlier request.
        let answers = self.seat(
            &directory,
            moving(&directory).map(|(group, it, _)| (group, it, it.members)),
            self.within,
        )?;
        let (open, others): (Vec<_>, Vec<_>) = moving(&directory)
            .map(|it| (it.0, it.1.generation))
            .partition(|it| answers.contains(&(it.0, Answer::Noted)));
        open.chunks(GROUPS)
            .try_for_each(|it| self.command(Command::Cancel(it.to_vec())).map(drop))?;
        running::named(others.into_iter().map(|it| it.0)).map_or(Ok(open.len()), |groups| {
            refused(format!(
                "{groups} may have other members already, so only the other moves are cancelled; start the nodes that are down, and \
                 run `quorate cluster balance`"
            ))
        })
    }
}

/// The seats of a group, as its charter lists them. The directory has the addresses.
fn seats(directory: &Directory, placement: &Placement) -> Result<Seats, Failure> {
    let mut all = Seats::new();
    for (slot, node) in (0..).map(Slot::new).zip(&placement.seats) {
        let seat = directory
            .nodes
            .get(node)
            .and_then(|it| Seat::new(NodeId::new(seat_id(slot)), *it.key.bytes(), ["", ""]));
        seat.and_then(|it| all.push(it).ok()).ok_or_else(Failure::nonsense)?;
    }
    Ok(all)
}
