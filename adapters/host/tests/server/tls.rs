//! Connections with TLS, and groups whose members get it one after the other.

use quorate::id::Slot;
use quorate_host::signing::{self, Speaker};
use quorate_host::tls::rustls::{ClientConnection, StreamOwned};
use quorate_host::tls::{Identity, any_node, name_in};
use quorate_host::wire::frame::{self, Kind};
use quorate_host::wire::protocol::{Hello, Reply, ReplyBody};
use quorate_kit::Kind::{Council, Hybrid, Raft};
use quorate_kit::Plan;
use quorate_kit::simulated::peers::{
    client, introduction, keys_of, member, open_and_acquire, scope, signed_request, signed_status,
    status,
};
use quorate_kit::simulated::{End, GROUP, Parts as _, World};
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};
use std::fs;
use std::io::{ErrorKind, Read as _, Write as _};
use std::os::unix::fs::PermissionsExt as _;

struct Authority {
    folder: tempfile::TempDir,
    issuer: CertifiedIssuer<'static, KeyPair>,
}

impl Authority {
    fn new() -> Self {
        let (folder, mut params) = (tempfile::tempdir().unwrap(), CertificateParams::default());
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.distinguished_name.push(DnType::CommonName, "authority");
        let issuer = CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap();
        fs::write(folder.path().join("authority.pem"), issuer.pem()).unwrap();
        Self { folder, issuer }
    }

    fn identity(&self, names: &[&str]) -> Identity {
        let params =
            CertificateParams::new(Vec::from_iter(names.iter().map(|it| name_in(GROUP, it))));
        let (key, file) = (KeyPair::generate().unwrap(), self.folder.path().join(names[0]));
        let certificate = params.unwrap().signed_by(&key, &self.issuer).unwrap();
        fs::write(&file, certificate.pem() + &key.serialize_pem()).unwrap();
        fs::set_permissions(&file, fs::Permissions::from_mode(0o600)).unwrap();
        Identity::load(&file, None).unwrap()
    }

    fn node(&self, id: u8) -> Identity {
        self.identity(&[&format!("node-{id}"), "node"])
    }
}

/// Starts one node for each identity.
fn group(plan: impl Into<Plan>, identities: impl IntoIterator<Item = Option<Identity>>) -> World {
    let mut world = World::new(plan);
    for (id, identity) in (1..).zip(identities) {
        let mut config = world.config(id);
        config.settings().identity = identity;
        world.start_with(id, config);
    }
    world.pass(1_500);
    world
}

/// The other end of a connection with TLS to node 1.
struct Secure(StreamOwned<ClientConnection, End>);

impl Secure {
    fn connect(world: &mut World, identity: &Identity) -> Self {
        let session = ClientConnection::new(identity.client(), any_node(GROUP)).unwrap();
        Self(StreamOwned::new(session, world.connect(7_001)))
    }

    /// Sends bytes, and returns those that arrive.
    fn ask(&mut self, world: &mut World, bytes: &[u8]) -> Vec<u8> {
        self.0.conn.writer().write_all(bytes).unwrap();
        let mut answer = Vec::new();
        for _ in 0..4 {
            // It ends with the error that nothing more has arrived.
            let _ = self.0.read_to_end(&mut answer);
            world.settle();
        }
        answer
    }

    fn prove(world: &mut World, identity: &Identity, who: Speaker) -> Self {
        let mut it = Self::connect(world, identity);
        let nonce = frame::value_of(&it.ask(world, &[]), Kind::Hello, GROUP).unwrap();
        let hello = signing::Hello::sign(&keys_of(who), scope(Council), who, Slot::new(0), nonce);
        it.ask(world, &frame::encode(Kind::Hello, GROUP, &hello).unwrap());
        it
    }

    fn is_closed(&self) -> bool {
        self.0.sock.is_closed()
    }
}

fn hello() -> Vec<u8> {
    frame::encode(Kind::Hello, GROUP, &Hello::Client).unwrap()
}

#[test]
fn groups_with_tls_elect_a_leader_also_while_some_members_have_none() {
    let authority = Authority::new();
    for (kind, count) in [(Raft, 2), (Hybrid, 4)] {
        group(kind.founders(count), (1..=count).map(|id| Some(authority.node(id)))).leader();
        let some = |id| (id % 2 == 1).then(|| authority.node(id).allowing_plain());
        let mut world = group(kind.founders(count), (1..=count).map(some));
        world.pass(2_000);
        world.leader();
    }
}

#[test]
fn members_that_disagree_about_tls_stay_apart_and_the_log_says_why() {
    let (authority, other) = (Authority::new(), Authority::new());
    for (second, line) in [
        (None, "it does not speak TLS"),
        (Some(other.node(2)), "node 2 at 127.0.0.1:7002: TLS: its certificate is from another"),
    ] {
        let world = group(Raft.founders(2), [Some(authority.node(1)), second]);
        assert!(world[1].said(line) > 0, "{:?}", world[1].log);
        assert_eq!(world[1].server.raft().unwrap().term().number(), 0);
    }
    let world = group(Council, [Some(authority.node(1)), Some(other.node(2))]);
    assert_eq!(world[1].said("member 1 at 127.0.0.1:7002 cannot be reached: TLS"), 1);
}

#[test]
fn a_client_may_do_what_its_certificate_says() {
    let authority = Authority::new();
    let mut world = group(Raft.founders(1), [Some(authority.node(1))]);
    for (role, reads, changes) in
        [("guest", false, false), ("read", true, false), ("lease", true, true)]
    {
        let mut client = Secure::connect(&mut world, &authority.identity(&[role]));
        client.ask(&mut world, &hello());
        let allowed = [status(), open_and_acquire(7)[0].clone()].map(|request| {
            let reply = frame::value_of(&client.ask(&mut world, &request), Kind::Reply, GROUP);
            !matches!(reply.unwrap(), Reply::<(), ()> { body: ReplyBody::Rejected(_), .. })
        });
        assert_eq!(allowed, [reads, changes], "{role}");
    }
}

#[test]
fn only_node_2_may_say_that_it_is_node_2() {
    let authority = Authority::new();
    let mut world = group(Raft, [Some(authority.node(1))]);
    for (id, is_refused) in [(3, true), (2, false)] {
        let mut peer = Secure::connect(&mut world, &authority.node(id));
        let answer = peer.ask(&mut world, &introduction(Raft, 2, 1));
        assert_eq!((answer.is_empty(), peer.is_closed()), (is_refused, is_refused));
    }
    assert_eq!(world[1].said("its certificate is not that of node 2"), 1);
}

#[test]
fn a_node_with_tls_sends_no_frame_without_it() {
    let authority = Authority::new();
    let mut world = World::new(Raft.founders(1));
    let mut launch = world.launch(1);
    launch.config.settings().identity = Some(authority.node(1));
    launch.computer.state().connections = 1;
    world.start_as(launch);
    let plain = world.say(7_001, &hello());
    assert_eq!((plain.arrived()[0], plain.is_closed()), (0x15, true), "an alert");
    let silent = world.connect(7_001);
    world.closes_after(&silent, 5_000);
    let [_, late] = [(); 2].map(|()| world.connect(7_001));
    assert_eq!((late.arrived(), late.is_closed()), (vec![], true), "not even that it is full");
}

#[test]
fn many_replies_reach_a_client_with_tls_that_reads_slowly() {
    let authority = Authority::new();
    let mut world = group(Raft.founders(1), [Some(authority.node(1))]);
    let mut client = Secure::connect(&mut world, &authority.identity(&["read"]));
    client.ask(&mut world, &hello());
    let (one, mut all) = (client.ask(&mut world, &status()), Vec::new());
    for round in 0..300 {
        client.0.sock.allow(Some(999));
        all.extend(client.ask(&mut world, &status().repeat(if round < 3 { 1_000 } else { 0 })));
    }
    assert!(all == one.repeat(3_000), "{} bytes", all.len());
}

#[test]
fn a_council_that_allows_both_waits_500_ms_for_the_first_byte_of_tls() {
    let authority = Authority::new();
    let mut world = group(Council, [Some(authority.node(1).allowing_plain())]);
    let plain = world.connect(7_001);
    world.pass(499);
    assert_eq!(plain.count(), 0);
    world.pass(1);
    assert_eq!(plain.count(), 1);
    world.closes_after(&plain, 2_000);
    assert!(!Secure::prove(&mut world, &authority.node(2), member(1)).is_closed());
}

#[test]
fn a_key_is_not_enough_for_a_council_with_tls() {
    let authority = Authority::new();
    let mut world = group(Council, (1..=4).map(|id| Some(authority.node(id))));
    let mut guest = Secure::connect(&mut world, &authority.identity(&["guest"]));
    assert!(guest.ask(&mut world, &[]).is_empty() && guest.is_closed());
    let reader = authority.identity(&["read"]);
    for _ in 0..2 {
        assert!(Secure::prove(&mut world, &reader, member(1)).is_closed());
        let mut peer = Secure::prove(&mut world, &reader, client(11));
        assert!(!peer.ask(&mut world, &signed_status(Council, 11)).is_empty());
        peer.ask(&mut world, &signed_request(Council, 11, 1, &[0, 3]));
        assert!(peer.is_closed());
    }
    assert_eq!(world[1].said("member 1 is refused: its certificate is not that of a node"), 1);
    assert_eq!(world[1].said("a command of client 11 is refused"), 1);
}

#[test]
fn tls_goes_on_after_a_signal_and_ends_if_the_socket_takes_no_byte() {
    let authority = Authority::new();
    let mut world = group(Raft.founders(1), [Some(authority.node(1))]);
    let mut client = Secure::connect(&mut world, &authority.identity(&["read"]));
    for request in [hello(), status()] {
        client.0.sock.fail_read(ErrorKind::Interrupted);
        client.0.sock.fail_write(ErrorKind::Interrupted);
        assert!(!client.ask(&mut world, &request).is_empty());
    }
    client.0.sock.fail_write(ErrorKind::WriteZero);
    assert!(client.ask(&mut world, &status()).is_empty() && client.is_closed());
}

#[test]
fn a_peer_that_has_begun_with_tls_never_counts_as_one_without() {
    let authority = Authority::new();
    let mut world = group(Council, [Some(authority.node(1).allowing_plain())]);
    let mut slow = Secure::connect(&mut world, &authority.node(2));
    slow.0.conn.write_tls(&mut slow.0.sock).unwrap();
    let (begins, spoils) =
        (world.say(7_001, &[0x16]), world.say(7_001, &[0x16, 3, 1, 0, 4, 99, 0, 0, 0]));
    assert_eq!((spoils.is_closed(), world[1].said("was dropped: TLS")), (true, 1));
    world.pass(1_000);
    assert!(frame::value_of::<u64>(&slow.ask(&mut world, &[]), Kind::Hello, GROUP).is_ok());
    world.closes_after(&begins, 1_000);
    assert!(begins.arrived().is_empty());
}
