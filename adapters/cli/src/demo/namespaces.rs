//! A network namespace for each node: an interface, an address and a cable of its own, as if the nodes were machines.
//!
//! Packets vanish on a cut cable. So the other nodes keep their connections and must notice the silence, whereas a relay closes
//! the connections that it cuts. This works on Linux with the programs `unshare` and `nsenter` (util-linux), and `ip` and `tc`
//! (iproute2).

use super::network::Network;
use std::io::{self, Read, Write};
use std::net::{Ipv4Addr, SocketAddr};
use std::process::{Child, Command, ExitCode, Stdio};
use std::time::Duration;

/// The option with which the program calls itself inside its own network.
pub(super) const ENTERED: &str = "--entered";

/// Runs this program once more, with the same options, in a network of its own, where nothing else can be reached. All its
/// processes end with it.
pub(super) fn enter() -> io::Result<ExitCode> {
    let is_allowed =
        Command::new("unshare").args(["--net", "true"]).stderr(Stdio::null()).status()?;
    // Without the rights of root, a user namespace gives them over the new network.
    let user = if is_allowed.success() { None } else { Some("--map-root-user") };
    let status = Command::new("unshare")
        .args(user)
        .args(["--net", "--pid", "--fork", "--kill-child", "--mount-proc"])
        .arg(std::env::current_exe()?)
        .args(std::env::args_os().skip(1))
        .arg(ENTERED)
        .status()?;
    let code = status.code().and_then(|code| u8::try_from(code).ok());
    Ok(code.map_or(ExitCode::FAILURE, ExitCode::from))
}

/// The namespaces of all nodes.
pub(super) struct Namespaces {
    /// A process for each namespace, which lasts as long as the process.
    keepers: Vec<Child>,
}

impl Namespaces {
    /// Makes the namespaces, and connects them to a bridge, which this process reaches too. Call [`enter`] first.
    pub(super) fn new(count: usize) -> io::Result<Self> {
        run(&mut Command::new("ip"), "link add lan type bridge")?;
        run(&mut Command::new("ip"), "address add 198.18.0.254/24 dev lan")?;
        run(&mut Command::new("ip"), "link set lan up")?;
        let mut all = Self { keepers: Vec::new() };
        for node in 0..count {
            all.keepers.push(keeper()?);
            let (cable, keeper) = (cable(node), all.keepers[node].id());
            let add = format!("link add {cable} type veth peer name eth0 netns {keeper}");
            run(&mut Command::new("ip"), &add)?;
            run(&mut Command::new("ip"), &format!("link set {cable} master lan up"))?;
            let address = format!("address add {}/24 dev eth0", all.address(node).ip());
            for order in [address.as_str(), "link set eth0 up", "link set lo up"] {
                run(&mut all.start(node, Command::new("ip")), order)?;
            }
        }
        Ok(all)
    }
}

/// The end of a node's cable at the bridge. The other end is `eth0` in the namespace of the node.
fn cable(node: usize) -> String {
    format!("node{}", node + 1)
}

/// Starts a process in a new network namespace. It ends when its standard input is closed.
fn keeper() -> io::Result<Child> {
    let mut child = Command::new("unshare")
        .args(["--net", "cat"])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()?;
    // `cat` answers from inside the namespace, so it exists then.
    if let (Some(input), Some(output)) = (&mut child.stdin, &mut child.stdout) {
        input.write_all(b"?")?;
        output.read_exact(&mut [0])?;
    }
    Ok(child)
}

/// Runs a program with options that have no spaces.
fn run(program: &mut Command, options: &str) -> io::Result<()> {
    let output = program.args(options.split(' ')).output()?;
    if output.status.success() {
        return Ok(());
    }
    let (program, why) = (program.get_program().display(), String::from_utf8_lossy(&output.stderr));
    Err(io::Error::other(format!("`{program} {options}` failed: {}", why.trim())))
}

impl Network for Namespaces {
    fn address(&self, node: usize) -> SocketAddr {
        let last = u8::try_from(node + 1).unwrap_or(u8::MAX);
        SocketAddr::from((Ipv4Addr::new(198, 18, 0, last), 7400))
    }

    fn second(&self, node: usize) -> SocketAddr {
        SocketAddr::new(self.address(node).ip(), 7500)
    }

    fn between(&self, _: usize, to: usize) -> SocketAddr {
        self.address(to)
    }

    fn advertised(&self, node: usize) -> SocketAddr {
        self.address(node)
    }

    fn start(&self, node: usize, program: Command) -> Command {
        let mut inside = Command::new("nsenter");
        inside.arg("--net").arg(format!("--target={}", self.keepers[node].id()));
        inside.arg(program.get_program()).args(program.get_args());
        inside
    }

    fn isolate(&self, node: usize, isolate: bool) -> io::Result<()> {
        let state = if isolate { "down" } else { "up" };
        run(&mut Command::new("ip"), &format!("link set {} {state}", cable(node)))
    }

    fn delay(&self, node: usize, time: Duration) -> io::Result<()> {
        // Narrow rather than long cables: fewer kernels have `netem`, which delays packets.
        let order = |cable: &str| match u64::try_from(time.as_millis()).unwrap_or(u64::MAX) {
            0 => format!("qdisc delete dev {cable} root"),
            // A short message has about a hundred bytes, and as many of headers.
            time => {
                let bits = (8 * 200 * 1_000 / time).max(1);
                format!("qdisc replace dev {cable} root tbf rate {bits}bit burst 1600 latency 2s")
            }
        };
        run(&mut Command::new("tc"), &order(&cable(node)))?;
        run(&mut self.start(node, Command::new("tc")), &order("eth0"))
    }
}

impl Drop for Namespaces {
    fn drop(&mut self) {
        for keeper in &mut self.keepers {
            drop(keeper.stdin.take());
            let _ = keeper.wait();
        }
    }
}
