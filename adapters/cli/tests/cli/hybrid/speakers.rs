//! Who may speak as a member, and what the role in a certificate allows on the council's port.

use super::hybrid;
use crate::groups::on_each_runtime;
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
use quorate_kit::Runtime;
use quorate_kit::processes::{Group, Launch, patiently};
use quorate_std::council::client::{Client, Failure};
use std::io::Write as _;
use std::net::TcpStream;
use std::time::Duration;

on_each_runtime!(
    the_port_for_clients_accepts_no_member,
    a_role_limits_what_a_listed_key_may_do,
    a_member_needs_the_certificate_of_a_node,
);

/// Writes the files of nodes that demand TLS, and a client's certificate for each role, such as `keys/read.pem`.
fn with_roles(launch: Launch) -> Group {
    let group = launch.secured().write();
    for role in ["read", "lease", "administer"] {
        group.run(&format!("keys keys --client {role} --role {role}")).done();
    }
    group
}

fn the_port_for_clients_accepts_no_member(runtime: Runtime) {
    let mut group = hybrid(4).on(runtime).write();
    group.start(11);
    group.await_line(11, "listens on");
    let welcome = |hello: Hello| -> Welcome {
        let (mut stream, group) = (TcpStream::connect(group.address(11)).unwrap(), GroupId::new(1));
        stream.write_all(&frame::encode(Kind::Hello, group, &hello).unwrap()).unwrap();
        frame::read(&mut stream, &mut Vec::new(), Kind::Hello, group).unwrap()
    };
    let from = MemberId { node: NodeId::new(12), incarnation: Incarnation::new(1) };
    let (since, address, to) = (Index::ZERO, Address::default(), NodeId::new(11));
    let member = Hello::Member { from, since, address, to, incarnation: None };
    assert_eq!(welcome(member), Welcome::NotAMember);
    assert_eq!(welcome(Hello::Client), Welcome::Here { node: to });
}

fn a_role_limits_what_a_listed_key_may_do(runtime: Runtime) {
    let mut group = with_roles(hybrid(4).on(runtime));
    group.start_all();
    group.decide("lease acquire db --holder ann --for 10m --identity keys/lease.pem").done();

    // This client sends what its role does not allow.
    let council = Config::load(&group.config(11)).unwrap().unwrap().council;
    let send = |role: &str, key: &str, id, decree: Decree<custody::Command>| {
        let identity =
            Identity::load(&group.files.path(&format!("keys/{role}.pem")), None).unwrap();
        let (keys, within) =
            (Keys::load_or_create(&group.files.path(key)).unwrap(), Duration::from_secs(2));
        let mut client = Client::secured(&council, Some(&identity), keys, id, 1, within).unwrap();
        client.ask::<Rules<Custody>>(&Asked::Command(decree)).err()
    };
    let (scope, holder) = (Name::new("safe").unwrap(), Name::new("ann").unwrap());
    let acquire = Command::Acquire { scope, holder, duration: Span::secs(600) };
    let acquire = Decree::Critical(custody::Command::Lease(acquire));
    assert_eq!(send("read", "keys/admin.key", ClientId::new(1), acquire), Some(Failure::Unknown));
    let change = Decree::Change { members: Members::first(4) };
    assert_eq!(send("lease", "keys/operator.key", OPERATOR, change), Some(Failure::Unknown));
    assert!(group.decide("lease list --identity keys/read.pem").done().ends_with("1 lease\n"));
    let status =
        "council status --config node11.toml --key keys/admin.key --identity keys/read.pem";
    group.run(&patiently(status)).done();

    // The program says why.
    let line =
        group.decide("lease migrate db --to bob --for 10m --identity keys/read.pem").failed(1);
    assert!(line.contains("role `lease`"), "{line}");
    let line = group.operate("council members 11,12,13,14 --identity keys/lease.pem").failed(1);
    assert!(line.contains("role `administer`"), "{line}");
}

fn a_member_needs_the_certificate_of_a_node(runtime: Runtime) {
    let mut group = with_roles(hybrid(4).on(runtime));
    group.set(12, "tls", "identity", "keys/read.pem");
    group.start(11);
    group.start(12);
    group.await_line(11, "node 12 is refused: its certificate is not that of a node");
}

#[test]
fn certificates_stay_valid_when_the_members_change() {
    let mut group = with_roles(hybrid(5).on_both());
    group.start_all();
    group.operate("council members 11,12,13,14 --identity keys/administer.pem").done();
    group.decide("lease acquire db --holder ann --for 10m --identity keys/lease.pem").done();
}
