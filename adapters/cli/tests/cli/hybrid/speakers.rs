//! Who may speak as a member, and what the role in a certificate allows on the council's port.

use super::nodes::{BYZANTINE, Nodes};
use crate::group::on_each_runtime;
use quorate::group::{Decree, OPERATOR};
use quorate::id::{ClientId, GroupId, Incarnation, Index, Members, NodeId};
use quorate::lease::{Command, Custody, Name, custody};
use quorate::membership::Address;
use quorate::membership::roster::MemberId;
use quorate::time::Span;
use quorate_host::config::hybrid::Config;
use quorate_host::group::council::Asked;
use quorate_host::group::hybrid::Rules;
use quorate_host::signing::Keys;
use quorate_host::tls::Identity;
use quorate_host::wire::frame::{self, Kind};
use quorate_host::wire::protocol::{Hello, Welcome};
use quorate_std::council::client::{Client, Failure};
use std::io::Write as _;
use std::net::TcpStream;
use std::time::Duration;

on_each_runtime!(
    the_port_for_clients_accepts_no_member,
    a_role_limits_what_a_listed_key_may_do,
    a_member_needs_the_certificate_of_a_node,
);

fn the_port_for_clients_accepts_no_member(runtime: &'static str) {
    let mut nodes = Nodes::new(4, BYZANTINE, runtime);
    nodes.start(11, "");
    nodes.await_line(11, "listens on");
    let welcome = |hello: Hello| -> Welcome {
        let (mut stream, group) =
            (TcpStream::connect(nodes.addresses[&11][0]).unwrap(), GroupId::new(1));
        stream.write_all(&frame::encode(Kind::Hello, group, &hello).unwrap()).unwrap();
        frame::read(&mut stream, &mut Vec::new(), Kind::Hello, group).unwrap()
    };
    let from = MemberId { node: NodeId::new(12), incarnation: Incarnation::new(1) };
    let (since, address, to) = (Index::ZERO, Address::default(), NodeId::new(11));
    let member = Hello::Member { from, since, address, to, incarnation: None };
    assert_eq!(welcome(member), Welcome::NotAMember);
    assert_eq!(welcome(Hello::Client), Welcome::Here { node: to });
}

fn a_role_limits_what_a_listed_key_may_do(runtime: &'static str) {
    let mut nodes = Nodes::new(4, BYZANTINE, runtime).secured();
    nodes.start_all("");
    nodes.decide("lease acquire db --holder ann --for 10m --identity keys/lease.pem").done();

    // This client sends what its role does not allow.
    let council = Config::load(&nodes.file(11)).unwrap().unwrap().council;
    let send = |role: &str, key: &str, id, decree: Decree<custody::Command>| {
        let identity = Identity::load(&nodes.path(&format!("keys/{role}.pem")), None).unwrap();
        let (keys, within) =
            (Keys::load_or_create(&nodes.path(key)).unwrap(), Duration::from_secs(2));
        let mut client = Client::secured(&council, Some(&identity), keys, id, 1, within).unwrap();
        client.ask::<Rules<Custody>>(&Asked::Command(decree)).err()
    };
    let (scope, holder) = (Name::new("safe").unwrap(), Name::new("ann").unwrap());
    let acquire = Command::Acquire { scope, holder, duration: Span::secs(600) };
    let acquire = Decree::Critical(custody::Command::Lease(acquire));
    assert_eq!(send("read", "ann", ClientId::new(1), acquire), Some(Failure::Unknown));
    let change = Decree::Change { members: Members::first(4) };
    assert_eq!(send("lease", "operator", OPERATOR, change), Some(Failure::Unknown));
    assert!(nodes.decide("lease list --identity keys/read.pem").done().ends_with("1 lease\n"));
    nodes
        .run("council status --config 11.toml --key ann --identity keys/read.pem --timeout 40s")
        .done();

    // The program says why.
    let line =
        nodes.decide("lease migrate db --to bob --for 10m --identity keys/read.pem").failed(1);
    assert!(line.contains("role `lease`"), "{line}");
    let change = "council members 11,12,13,14 --config 11.toml --key operator";
    let line = nodes.run(&format!("{change} --identity keys/lease.pem")).failed(1);
    assert!(line.contains("role `administer`"), "{line}");
}

fn a_member_needs_the_certificate_of_a_node(runtime: &'static str) {
    let mut nodes = Nodes::new(4, BYZANTINE, runtime).secured();
    nodes.edit(12, |text| text.replace("node-12.pem", "read.pem"));
    nodes.start(11, "");
    nodes.start(12, "");
    nodes.await_line(11, "node 12 is refused: its certificate is not that of a node");
}

#[test]
fn certificates_stay_valid_when_the_members_change() {
    let mut nodes = Nodes::new(5, BYZANTINE, "both").secured();
    nodes.start_all("");
    let change = "council members 11,12,13,14 --config 11.toml --key operator --timeout 40s";
    nodes.run(&format!("{change} --identity keys/administer.pem")).done();
    nodes.decide("lease acquire db --holder ann --for 10m --identity keys/lease.pem").done();
}
