//! Kills and pauses three processes under load, and writes what their clients have seen. `tests/porcupine/member` judges that.
//!
//! `torture threads|tokio CYCLES FILE`. Each cycle has one pause and at least one `kill -9`.

#[path = "support/ports.rs"]
mod ports;
#[path = "support/process.rs"]
mod process;

use process::{Line, Process};
use quorate::id::{GroupId, NodeId};
use quorate::limits::{Limits, MOST};
use quorate::member::{Config, Node};
use quorate::{Position, rng::Rng};
use quorate_member::{Application, Builder, Client, Error, Event, Files, Runtime, Serde, Tcp};
use std::collections::BTreeMap;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};
use std::thread::{self, sleep};
use std::time::{Duration, Instant};

type Result<T = ()> = std::result::Result<T, Box<dyn std::error::Error>>;

const NODES: usize = 3;

#[derive(Clone, Default, serde::Serialize, serde::Deserialize)]
struct Registers(BTreeMap<u64, String>);

/// A write, or without a value a query.
#[derive(Clone, PartialEq, Eq, Hash, Debug, serde::Serialize, serde::Deserialize)]
struct Access {
    key: u64,
    value: Option<String>,
}

impl Registers {
    fn get(&self, key: u64) -> String {
        self.0.get(&key).cloned().unwrap_or_default()
    }
}

impl Application for Registers {
    type Command = Access;
    type Response = String;

    fn apply(&mut self, _: Position, command: &Access) -> String {
        self.0.extend(command.value.clone().map(|it| (command.key, it)));
        self.get(command.key)
    }

    fn answer_query(&self, query: &Access) -> Option<String> {
        Some(self.get(query.key))
    }
}

/// The log is short, so members often take snapshots, send them, and change their file.
fn config() -> Config {
    let limits = Limits { entries: 256, runs: 64, batch: 16, sessions: 64, ..MOST };
    Config::new(GroupId::new(1), (1..=NODES as u64).map(|id| Node::new(NodeId::new(id))))
        .with_limits(limits)
}

fn tcp(addresses: &str) -> Tcp {
    Tcp::new((1..).map(NodeId::new).zip(addresses.split(',')))
}

/// How an operation has ended, in the words of the history.
fn verdict(result: std::result::Result<String, Error>) -> String {
    match result {
        Ok(value) => format!("ok {value}"),
        Err(Error::Unknown) => "info ".to_owned(),
        Err(_) => "fail ".to_owned(),
    }
}

fn main() -> Result {
    let arguments = Vec::from_iter(std::env::args().skip(1));
    let arguments = Vec::from_iter(arguments.iter().map(String::as_str));
    let tokio = arguments.contains(&"tokio").then(tokio::runtime::Runtime::new).transpose()?;
    let runtime =
        tokio.as_ref().map_or_else(Runtime::threads, |it| Runtime::tokio(it.handle().clone()));
    match arguments[..] {
        ["node", _, id, beginning, folder, addresses] => {
            let builder =
                Builder::raft(&config(), NodeId::new(id.parse()?), Serde(Registers::default()));
            let builder = builder.on(runtime).with_events(|it| {
                if let Event::Ended(why) = it {
                    eprintln!("{why}");
                }
            });
            let files = Files::open(format!("{folder}/{id}"))?;
            serve(&if beginning == "found" {
                builder.found(files, tcp(addresses))?
            } else {
                builder.open(files, tcp(addresses))?
            })
        }
        [name @ ("threads" | "tokio"), cycles, file] => {
            torture(name, runtime, cycles.parse()?, file)
        }
        _ => Err("usage: torture threads|tokio CYCLES FILE".into()),
    }
}

/// Makes the calls that the parent asks for, through the member's own handle.
fn serve(member: &quorate_member::Handle<quorate::member::Raft<Serde<Registers>>>) -> Result {
    for line in std::io::stdin().lines() {
        let result = match Vec::from_iter(line?.split(' '))[..] {
            ["leader"] => Ok(member.status().wait()?.leader.unwrap_or(NodeId::ZERO).to_string()),
            [key] => {
                let key = key.parse()?;
                member.read(move |it| it.get(key)).wait()
            }
            [key, value] => {
                let write = Access { key: key.parse()?, value: Some(value.to_owned()) };
                member.propose(Serde(write)).wait().map(|it| it.0)
            }
            _ => return Err("no such question".into()),
        };
        println!("{}", verdict(result));
    }
    Ok(())
}

struct Run {
    began: Instant,
    history: Mutex<String>,
    lines: Mutex<Vec<Line>>,
    cycle: AtomicU64,
    /// How many operations each worker has got answers to.
    answered: [AtomicU64; 2 * NODES],
    has_ended: AtomicBool,
}

impl Run {
    fn note(&self, fields: &str) {
        let mut history = self.history.lock().expect("no worker panics");
        *history += &format!("{{{fields},\"time\":{}}}\n", self.began.elapsed().as_nanos());
    }

    fn line(&self, node: usize) -> Line {
        self.lines.lock().expect("no worker panics")[node].clone()
    }

    /// The first workers use one node's handle each, and the others the client.
    fn work(&self, worker: usize, client: &Client<Serde<Registers>>) {
        let mut rng = Rng::new(worker as u64);
        for nth in (0_u64..).take_while(|_| !self.has_ended.load(SeqCst)) {
            // Each unknown write makes the search longer, so the keys change.
            let key = self.cycle.load(SeqCst) / 2 * 2 + rng.below(2);
            let value = (rng.below(2) == 0).then(|| format!("{worker}-{nth}"));
            let function = if value.is_some() { "write" } else { "read" };
            let head = format!(r#""process":{worker},"f":"{function}","key":"{key}""#);
            self.note(&format!(
                r#"{head},"type":"invoke","value":"{}""#,
                value.clone().unwrap_or_default()
            ));
            let answer = match value {
                _ if worker < NODES => {
                    let question = value.map_or(key.to_string(), |it| format!("{key} {it}"));
                    self.line(worker)
                        .ask(&question)
                        .unwrap_or_else(|_| verdict(Err(Error::Unknown)))
                }
                Some(_) => {
                    verdict(client.propose(Serde(Access { key, value })).wait().map(|it| it.0))
                }
                None => verdict(client.query(Serde(Access { key, value })).wait().map(|it| it.0)),
            };
            let (kind, value) = answer.split_once(' ').expect("a verdict has two parts");
            self.note(&format!(r#"{head},"type":"{kind}","value":"{value}""#));
            self.answered[worker].fetch_add((kind == "ok").into(), SeqCst);
            sleep(Duration::from_millis(if kind == "ok" { 2 } else { 200 }));
        }
    }

    fn await_answers_to_all(&self) -> Result {
        let began = Instant::now();
        let before = self.answered.each_ref().map(|it| it.load(SeqCst));
        while self.answered.iter().zip(before).any(|(it, before)| it.load(SeqCst) < before + 3) {
            if began.elapsed() > Duration::from_secs(60) {
                return Err(format!(
                    "a worker has had no answer for 60 s: {before:?}, {:?}",
                    self.answered
                )
                .into());
            }
            sleep(Duration::from_millis(5));
        }
        Ok(())
    }

    /// The leader, every second time.
    fn victim(&self, rng: &mut Rng) -> Result<usize> {
        let any = rng.below(NODES as u64) as usize;
        let leader: usize = self.line(any).ask("leader")?.trim_start_matches("ok ").parse()?;
        Ok(leader.checked_sub(1).filter(|_| rng.below(2) == 0).unwrap_or(any))
    }

    fn disturb(
        &self,
        cycles: u64,
        nodes: &mut [Process],
        start: impl Fn(usize, &str) -> Result<Process>,
    ) -> Result {
        let mut rng = Rng::new(std::process::id().into());
        let signal = |name: &str, to: &Process| {
            std::process::Command::new("kill").args([name, &to.child.id().to_string()]).status()
        };
        for cycle in 0..cycles {
            self.cycle.store(cycle, SeqCst);
            self.await_answers_to_all()?;
            let paused = self.victim(&mut rng)?;
            self.note(&format!(
                r#""process":"nemesis","type":"info","f":"slow","value":{}"#,
                paused + 1
            ));
            signal("-STOP", &nodes[paused])?;
            sleep(Duration::from_millis(rng.below(450)));
            signal("-CONT", &nodes[paused])?;
            sleep(Duration::from_millis(rng.below(30)));
            let killed = if cycle % 10 == 9 {
                Vec::from_iter(0..NODES)
            } else {
                vec![self.victim(&mut rng)?]
            };
            for &node in &killed {
                self.note(&format!(
                    r#""process":"nemesis","type":"info","f":"kill","value":{}"#,
                    node + 1
                ));
                nodes[node].child.kill()?;
            }
            sleep(Duration::from_millis(rng.below(300)));
            for node in killed {
                nodes[node].child.wait()?;
                nodes[node] = start(node, "open")?;
                self.lines.lock().expect("no worker panics")[node] = nodes[node].line.clone();
            }
        }
        self.await_answers_to_all()
    }
}

fn torture(name: &str, runtime: Runtime, cycles: u64, file: &str) -> Result {
    let folder = tempfile::tempdir()?;
    let path = folder.path().to_str().ok_or("the temporary folder has no name in UTF-8")?;
    let addresses =
        Vec::from_iter(ports::addresses(NODES as u64).into_iter().map(|it| it.1)).join(",");
    let start = |node: usize, beginning: &str| {
        Ok(Process::start(&[name, &(node + 1).to_string(), beginning, path, &addresses])?)
    };
    let mut nodes = (0..NODES).map(|it| start(it, "found")).collect::<Result<Vec<_>>>()?;
    let client =
        Client::builder(&config()).with_requests(NODES).on(runtime).connect(tcp(&addresses))?;
    let run = Run {
        began: Instant::now(),
        history: Mutex::default(),
        lines: Mutex::new(nodes.iter().map(|it| it.line.clone()).collect()),
        cycle: AtomicU64::new(0),
        answered: Default::default(),
        has_ended: AtomicBool::new(false),
    };
    let result = thread::scope(|scope| {
        for worker in 0..2 * NODES {
            let run = &run;
            let client = &client;
            scope.spawn(move || run.work(worker, client));
        }
        let result = run.disturb(cycles, &mut nodes, start);
        run.has_ended.store(true, SeqCst);
        nodes.clear();
        drop(client.shutdown());
        result
    });
    std::fs::write(file, run.history.into_inner()?)?;
    result
}
