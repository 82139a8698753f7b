//! One process of the group. It writes its log into the folder, and answers the story's questions.

use crate::Result;
use crate::setup::Setup;
use quorate::id::NodeId;
use quorate::rules::RulesNumber;
use quorate_member::{Builder, Files, Frames, Inbox, Peer, Runtime, Tcp, Transport};
use std::fs::File;
use std::io;
use std::pin::Pin;
use std::sync::{Arc, Mutex, PoisonError};

pub(crate) fn run(setup: &Setup, id: u64, beginning: &str) -> Result {
    let name = format!("node-{id}");
    let log =
        File::options().create(true).append(true).open(setup.folder.join(format!("{name}.log")))?;
    tracing_subscriber::fmt().with_writer(log).init();
    let tokio = id.is_multiple_of(2).then(tokio::runtime::Runtime::new).transpose()?;
    let runtime =
        tokio.as_ref().map_or_else(Runtime::threads, |it| Runtime::tokio(it.handle().clone()));

    let builder = Builder::hybrid(
        &setup.config()?,
        NodeId::new(id),
        Setup::first_state()?,
        setup.keys(&name)?,
    );
    let builder = builder.merging().on(runtime);
    let files = Files::open(setup.data(id))?;
    let cut_off = Arc::default();
    let transport = Cuttable { tcp: setup.tcp(&name)?, cut_off: Arc::clone(&cut_off) };
    let member = match beginning {
        "found" => builder.found(files, transport)?,
        "join" => builder.join(files, transport)?,
        _ => builder.open(files, transport)?,
    };

    for line in io::stdin().lines() {
        match Vec::from_iter(line?.split(' '))[..] {
            ["leader"] => println!("{}", member.status().wait()?.leader.unwrap_or(NodeId::ZERO)),
            ["voters"] => {
                let mut voters =
                    Vec::from_iter(member.status().wait()?.voters.iter().map(|it| it.number()));
                voters.sort_unstable();
                println!("{voters:?}");
            }
            ["upgraded"] => {
                println!(
                    "{}",
                    member.inspect(|it| it.rules_number()).wait()? == RulesNumber::NEWEST
                )
            }
            ["degraded"] => println!("{}", member.inspect(|it| it.is_degraded()).wait()?),
            ["visitors"] => {
                println!("{}", member.inspect(|it| it.state().visitors.count(&0)).wait()?)
            }
            ["cut", ref ids @ ..] => {
                let peers = ids.iter().map(|it| Ok(Peer::Node(NodeId::new(it.parse()?))));
                *cut_off.lock().unwrap_or_else(PoisonError::into_inner) =
                    peers.collect::<Result<_>>()?;
                println!("done");
            }
            _ => return Err("no such question".into()),
        }
    }
    Ok(member.shutdown().wait()?)
}

/// TCP, which loses the frames for some peers as a partition would.
struct Cuttable {
    tcp: Tcp,
    cut_off: Arc<Mutex<Vec<Peer>>>,
}

impl Transport for Cuttable {
    fn authenticates(&self) -> bool {
        self.tcp.authenticates()
    }

    fn start(&mut self, inbox: Inbox) -> io::Result<()> {
        self.tcp.start(inbox)
    }

    fn send(&mut self, to: Peer, frames: Frames) {
        if !self.cut_off.lock().unwrap_or_else(PoisonError::into_inner).contains(&to) {
            self.tcp.send(to, frames);
        }
    }

    fn stop(&mut self) -> Pin<Box<dyn Future<Output = ()> + Send>> {
        self.tcp.stop()
    }
}
