//! Groups of four emulated Cortex-M4 boards, each with a whole member. This file is what happens to them, and what must hold then.

mod emulator;
#[path = "../../../member/src/keys.rs"]
mod keys;
#[path = "../../../member/src/packet.rs"]
mod packet;
#[path = "../../../member/src/plant.rs"]
mod plant;
mod switch;

use keys::Ed25519;
use packet::{Kind, Report, STATION};
use plant::{BOARDS, Command, ENGINEER, LIMITS, OPERATOR_KEY, PRODUCTS, Plant};
use quorate::group::OPERATOR;
use quorate::lease::{self, Name};
use quorate::member::client::{Outcome, Refusal, Request};
use quorate::member::{Client, Config, Keys, Node};
use quorate::{id::NodeId, time::Span};
use std::fmt::Display;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use switch::{PATIENCE, SECOND, Switch};

type Result<T = ()> = std::result::Result<T, Box<dyn std::error::Error>>;

const COUNT: Command = Command::Count { product: 0 };
/// The board that dies, and its successor.
const DEAD: u8 = 2;
const SPARE: u8 = BOARDS;
/// Bytes of RAM that the deepest stack must leave, for paths that this run does not take.
const MARGIN: u32 = 4 << 10;
/// Half of the flash of an nRF52840 is left for the files and the user's code.
const PROGRAM: u32 = 512_000;

fn check(holds: bool, what: impl Display) -> Result {
    if holds { Ok(()) } else { Err(format!("expected that {what}").into()) }
}

/// The variable `SEED` chooses other numbers.
fn random() -> u64 {
    static DRAWN: AtomicU64 = AtomicU64::new(0);
    let seed = quorate::codec::digest(std::env::var("SEED").unwrap_or_default().as_bytes());
    quorate::rng::Rng::new(seed ^ DRAWN.fetch_add(1, Relaxed)).draw()
}

fn client(config: &Config) -> Result<Client<Plant>> {
    Ok(Client::new(config, random())?.with_timeout(Span::micros(PATIENCE)))
}

/// The boards, and the state that the answers to their clients imply.
struct Group {
    switch: Switch,
    config: Config,
    parts: i64,
    /// Parts whose commands had no answer.
    doubtful: i64,
    pressure: u32,
}

impl Group {
    fn found(program: &Path, folder: PathBuf, config: Config) -> Result<Self> {
        let mut switch = Switch::new(program, folder)?;
        switch.until("all boards have started", |_| true)?;
        switch.send(0, Kind::Found, &[]);
        let mut it = Self { switch, config, parts: 0, doubtful: 0, pressure: 0 };
        it.agree().map(|_| it)
    }

    /// Waits until all boards that are on have that state, and a leader.
    fn agree(&mut self) -> Result<Vec<Report>> {
        let (parts, pressure) = (self.parts..=self.parts + self.doubtful, self.pressure);
        self.switch.until(&format!("all have {parts:?} parts and the pressure {pressure}"), |all| {
            parts.contains(&all[0].parts)
                && all.iter().all(|it| it.is_running && !it.is_degraded && it.leader.is_some())
                && all.iter().all(|it| (it.parts, it.pressure) == (all[0].parts, pressure))
        })
    }

    fn expect(
        &mut self,
        by: &mut Client<Plant, impl Keys>,
        request: Request<Command>,
        expected: Outcome<bool>,
    ) -> Result {
        let outcome = self.switch.ask(by, &request)?;
        check(
            outcome == expected,
            format!("{request:?} ends as {expected:?}, and not as {outcome:?}"),
        )
    }

    fn normal(&mut self, commands: usize) -> Result {
        let by = &mut client(&self.config)?;
        self.parts += commands as i64;
        (0..commands).try_for_each(|_| self.expect(by, Request::Normal(COUNT), Outcome::Done(true)))
    }

    fn critical(&mut self, commands: usize) -> Result {
        let by = &mut client(&self.config)?.with_keys(ENGINEER, Ed25519::of(STATION))?;
        (0..commands).try_for_each(|_| {
            self.pressure += 1;
            self.expect(
                by,
                Request::Critical(Command::SetPressure(self.pressure)),
                Outcome::Done(true),
            )
        })
    }

    /// A client that asks only this board.
    fn near(&self, board: u8) -> Result<Client<Plant>> {
        client(&self.config.clone().with_contacts([Node::new(NodeId::new(board.into()))]))
    }

    /// So many changes on each side of the cut.
    fn unmerged(&mut self, commands: usize) -> Result {
        let mut sides = [self.near(0)?, self.near(BOARDS - 1)?];
        self.parts += 2 * commands as i64;
        (0..2 * commands).try_for_each(|nth| {
            self.expect(&mut sides[nth % 2], Request::Anyway(COUNT), Outcome::Unmerged(true))
        })
    }

    /// Runs commands, and prints what the busiest board has written for each. That must be at most `most` bytes.
    fn measure(
        &mut self,
        what: &str,
        commands: usize,
        most: usize,
        run: fn(&mut Self, usize) -> Result,
    ) -> Result {
        let before = self.switch.until("all report", |_| true)?;
        run(self, commands)?;
        let after = self.switch.until("all report", |_| true)?;
        let used =
            before.iter().zip(after).map(|(a, b)| (b.written - a.written, b.erased - a.erased));
        let (bytes, pages) = used.max().unwrap_or_default();
        let each = bytes as usize / commands;
        println!(
            "{commands} {what}: a board writes {each} bytes for each, and erases {pages} pages for all."
        );
        check((1..=most).contains(&each), format!("each takes from 1 to {most} bytes"))
    }

    /// After the last command, a primary still ends its turn, which lasts for 120 election timeouts. A longer time follows here.
    fn idle(&mut self) -> Result {
        let seconds = plant::TIMEOUT.times(130).as_micros() / SECOND;
        let mut counts = || -> Result<Vec<_>> {
            self.switch.pass(seconds * SECOND)?;
            Ok(self.agree()?.iter().map(|it| (it.written, it.erased)).collect())
        };
        let (before, after) = (counts()?, counts()?);
        check(before == after, format!("an idle group writes nothing: {before:?}, {after:?}"))?;
        println!("The idle group has written nothing for {seconds} s.");
        Ok(())
    }

    fn lie(&mut self, program: &Path) -> Result {
        let all = self.switch.until("there is a primary", |all| all[0].primary.is_some())?;
        let liar = all[0].primary.unwrap_or(0) as u8;
        check(self.switch.accused == 0, "nobody is accused before a board lies")?;
        self.switch.start(liar, Some(program), None)?;
        let mut attempts = 0..10;
        // Evidence consists of two statements whose signatures the board has checked.
        while self.agree()?.iter().zip(0..).any(|(it, board)| board != liar && it.liars == 0) {
            check(attempts.next().is_some(), "all others have evidence of the lies")?;
            self.critical(1)?;
        }
        self.critical(1)?;
        self.agree()?;
        check(self.switch.accused == 1 << liar, "only the liar is accused")?;
        println!(
            "Board {liar}, the primary, signed contradicting votes. All others have the evidence, and agree on the critical commands."
        );
        self.switch.start(liar, None, None)?;
        self.agree().map(drop)
    }

    fn degrade(&mut self) -> Result<Vec<Report>> {
        self.switch.until("no board has a quorum", |all| all.iter().all(|it| it.is_degraded))
    }

    fn cut_cable(&mut self) -> Result {
        self.switch.cut_off = vec![0, 1];
        self.degrade()?;
        self.measure("changes on each side of a cut cable", 10, 1_000, Self::unmerged)?;
        let request = Request::Anyway(Command::SetPressure(0));
        self.expect(&mut self.near(0)?, request, Outcome::Refused(Refusal::NoQuorum))?;
        self.switch.cut_off.clear();
        println!("The cable is repaired, and all boards count {} parts.", self.agree()?[0].parts);
        Ok(())
    }

    /// Each board is alone, and counts each product.
    fn cut_all_cables(&mut self) -> Result {
        let by = &mut client(&self.config)?;
        for product in 0..PRODUCTS {
            self.expect(by, Request::Normal(Command::Count { product }), Outcome::Done(true))?;
            self.parts += 1;
        }
        self.agree()?;
        let boards = self.switch.running();
        self.switch.are_all_cut = true;
        self.degrade()?;
        for &board in &boards {
            let by = &mut self.near(board)?;
            for product in 0..PRODUCTS {
                let request = Request::Anyway(Command::Count { product });
                self.expect(by, request, Outcome::Unmerged(true))?;
                self.parts += 1;
            }
        }
        self.switch.are_all_cut = false;
        let parts = self.agree()?[0].parts;
        println!(
            "Boards {boards:?} each counted {PRODUCTS} products alone. Now all count {parts} parts."
        );
        Ok(())
    }

    /// The leader restarts with a wall clock that says 1970. The lease must neither end early, nor last for ever.
    fn boot_in_1970(&mut self) -> Result {
        const SECONDS: u64 = 60;
        let acquire = |holder| -> Result<_> {
            let scope = Name::new("crane")?;
            let holder = Name::new(holder)?;
            let command = lease::Command::Acquire { scope, holder, duration: Span::secs(SECONDS) };
            Ok(Request::Normal(Command::Lease(command)))
        };
        let by = &mut client(&self.config)?;
        let began = self.switch.now;
        self.expect(by, acquire("ann")?, Outcome::Done(true))?;
        let board = self.agree()?[0].leader.unwrap_or(0) as u8;
        self.switch.in_1970 = Some(board);
        self.switch.start(board, None, None)?;
        self.switch
            .until("the board reports its clock", |all| all.iter().any(|it| it.has_wrong_clock))?;
        self.critical(1)?;
        self.expect(by, acquire("bob")?, Outcome::Done(false))?;
        while self.switch.ask(by, &acquire("bob")?)? != Outcome::Done(true) {
            check(self.switch.now < began + 2 * SECONDS * SECOND, "the lease ends")?;
            self.switch.pass(2 * SECOND)?;
        }
        let lasted = (self.switch.now - began) / SECOND;
        check(lasted >= SECONDS, format!("the lease lasts for {SECONDS} s, and not {lasted} s"))?;
        println!(
            "Board {board}, the leader, restarted in 1970. A lease of {SECONDS} s got its next holder after {lasted} s."
        );
        self.switch.in_1970 = None;
        self.switch.start(board, None, None)?;
        self.agree().map(drop)
    }

    /// The board is cut off, so only its flash has the changes that it has confirmed.
    fn cut_power(&mut self, board: u8) -> Result {
        let (at, before) = (usize::from(board), self.parts);
        self.switch.cut_off = vec![board];
        // An odd number of bytes ends within a word. The first cuts come during the start, and the last one among the changes.
        let mut power = 0;
        while self.parts == before {
            power = (power + 3_000 + random() as u32 % 1_000) | 1;
            check(power < plant::REGION as u32, "the board confirms a change")?;
            self.switch.start(board, None, Some(power))?;
            self.switch.until("the board has no power or no quorum", |all| {
                all.len() < BOARDS.into() || all[at].is_degraded
            })?;
            let by = &mut self.near(board)?;
            while self.switch.is_on(board) {
                match self.switch.ask(by, &Request::Anyway(COUNT))? {
                    Outcome::Unmerged(true) => self.parts += 1,
                    Outcome::Unknown if !self.switch.is_on(board) => self.doubtful += 1,
                    other => check(false, format!("the board takes a change, but: {other:?}"))?,
                }
            }
        }
        let confirmed = self.parts - before;
        println!(
            "Board {board} confirmed {confirmed} changes alone, and lost its power at byte {power} of its writes."
        );
        self.switch.cut_off.clear();
        self.switch.start(board, None, None)?;
        println!(
            "It has restarted, and all boards count {} more parts.",
            self.agree()?[0].parts - before
        );
        Ok(())
    }

    /// A board misses more than a log holds. Then all lose their power at once.
    fn restart(&mut self) -> Result {
        self.switch.switch_off(1);
        self.normal(LIMITS.entries + 1)?;
        self.switch.start(1, None, None)?;
        self.agree()?;
        (0..BOARDS).for_each(|it| self.switch.switch_off(it));
        (0..BOARDS).try_for_each(|it| self.switch.start(it, None, None))?;
        println!(
            "A board has caught up from a snapshot. Then all have restarted, with {} parts.",
            self.agree()?[0].parts
        );
        Ok(())
    }

    fn erase(&mut self) -> Result {
        self.switch.erase(DEAD)?;
        self.switch.until("a board with erased flash is refused", |all| {
            all[usize::from(DEAD)].has_lost_files
        })?;
        self.normal(1)?;
        self.switch.switch_off(DEAD);
        println!("Board {DEAD} came back with erased flash, and was refused. The others go on.");
        self.agree().map(drop)
    }

    /// The operator names the successor of the dead board, with its key.
    fn name_successor(&mut self) -> Result {
        let by = &mut client(&self.config)?.with_keys(OPERATOR, Ed25519::of(OPERATOR_KEY))?;
        let [old, new] = [DEAD, SPARE].map(|it| NodeId::new(it.into()));
        let key = Ed25519::of(SPARE).public();
        self.switch.erase(SPARE)?;
        self.expect(by, Request::Replace { old, new, key }, Outcome::Changed)
    }

    /// With Raft alone, a member takes that request.
    fn ask_for_successor(&mut self) -> Result {
        self.switch.send(0, Kind::Replace { old: DEAD, new: SPARE }, &[]);
        self.switch.erase(SPARE)
    }

    /// Waits for the successor. Then another board fails, so no command has a quorum without the successor.
    fn rely_on_successor(&mut self, commands: fn(&mut Self, usize) -> Result) -> Result {
        let voters = ((1 << BOARDS) - 1) ^ (1 << DEAD) | (1 << SPARE);
        self.switch.until("the successor votes", |all| all.iter().all(|it| it.voters == voters))?;
        self.agree()?;
        self.switch.switch_off(1);
        commands(self, 2)?;
        self.switch.start(1, None, None)?;
        println!("Board {SPARE} has replaced board {DEAD}, and was part of a quorum.");
        self.agree().map(drop)
    }

    fn fits(&self, ram: u32) -> Result {
        let Report { statics, stack, program, .. } =
            self.switch.deepest.ok_or("no board has reported")?;
        println!("bytes of RAM for statics  {statics:>7}");
        println!("bytes of deepest stack    {stack:>7}");
        println!("most frames dropped       {:>7}", self.switch.dropped);
        println!("bytes of flash            {program:>7}");
        check(program <= PROGRAM, format!("the program has at most {PROGRAM} bytes"))?;
        check(statics + stack + MARGIN <= ram, format!("{MARGIN} of {ram} bytes of RAM stay free"))
    }
}

fn all_modes(programs: &Path, folder: &Path) -> Result {
    let mut group = Group::found(
        &programs.join("all-modes"),
        folder.join("all-modes"),
        plant::hybrid_config(),
    )?;
    println!("Four boards are a group with all three modes.");
    group.measure("normal commands", 100, 1_000, Group::normal)?;
    group.expect(
        &mut client(&group.config)?,
        Request::Normal(Command::SetPressure(9)),
        Outcome::Done(false),
    )?;
    group.measure("critical commands", 20, 7_000, Group::critical)?;
    group.idle()?;
    group.lie(&programs.join("liar"))?;
    group.boot_in_1970()?;
    group.cut_cable()?;
    group.restart()?;
    group.cut_power(2)?;
    group.erase()?;
    group.name_successor()?;
    group.rely_on_successor(Group::critical)?;
    group.cut_all_cables()?;
    // The rest of 256 KiB is for the network stack and the application.
    group.fits(208_000 + MARGIN)
}

fn raft_alone(programs: &Path, folder: &Path) -> Result {
    let mut group =
        Group::found(&programs.join("raft"), folder.join("raft"), plant::raft_config())?;
    println!("Four boards are a group with Raft alone.");
    group.measure("normal commands", 100, 200, Group::normal)?;
    group.idle()?;
    group.restart()?;
    group.erase()?;
    group.ask_for_successor()?;
    group.rely_on_successor(Group::normal)?;
    group.fits(64 << 10)
}

fn main() -> ExitCode {
    let [programs, folder] = &Vec::from_iter(std::env::args_os().skip(1).map(PathBuf::from))[..]
    else {
        eprintln!("usage: members FOLDER-OF-THE-PROGRAMS EMPTY-FOLDER");
        return ExitCode::from(2);
    };
    match all_modes(programs, folder).and_then(|()| raft_alone(programs, folder)) {
        Ok(()) => ExitCode::SUCCESS,
        Err(why) => {
            println!("firmware: {why}");
            ExitCode::FAILURE
        }
    }
}
