//! Mutual TLS, and the certificates that it refuses.

use crate::certificates::{Authority, DOMAIN};
use crate::world::*;
use quorate_member::{Client, Serde, Tcp, Tls, Transport};
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, IsCa, KeyPair};

fn tls_of(identity: &str, authority: &str) -> Tls {
    Tls::from_pem(DOMAIN, identity.as_bytes(), authority.as_bytes()).unwrap()
}

fn tcp_of(group: &Group, authority: &Authority, name: &str) -> Tcp {
    group.tcp().with_tls(&tls_of(&authority.identity(name).unwrap(), &authority.pem()))
}

fn client_over(group: &Group, tcp: Tcp) -> Client<State> {
    Client::builder(&group.config).on(group.runtime.clone()).connect(tcp).unwrap()
}

#[track_caller]
fn is_kept_out(client: &Client<State>, warning: &str) {
    drop(client.propose(Serde(666)));
    until(warning, || client.warnings().iter().any(|it| it.contains(warning)));
}

#[test]
fn only_those_with_a_certificate_of_the_ca_come_in() {
    on_each_runtime(|runtime| {
        let mut group = Group::planned(runtime, 2);
        let ours = Authority::new().unwrap();
        for id in 1..=2 {
            let tcp = tcp_of(&group, &ours, &format!("node-{id}"));
            assert!(tcp.authenticates());
            group.members.insert(id, group.builder(id).found(group.files(id), tcp).unwrap());
        }
        let client = client_over(&group, tcp_of(&group, &ours, "administer"));
        client.propose(Serde(7)).wait().unwrap();

        let theirs = Authority::new().unwrap();
        is_kept_out(&client_over(&group, tcp_of(&group, &theirs, "administer")), "same CA");
        let trusts_both =
            tls_of(&theirs.identity("administer").unwrap(), &(theirs.pem() + &ours.pem()));
        is_kept_out(&client_over(&group, group.tcp().with_tls(&trusts_both)), "same CA");
        is_kept_out(&client_over(&group, group.tcp()), "only it uses TLS");
        assert_eq!(list(group.at(2)), [7]);
    });
}

#[test]
fn a_client_with_tls_refuses_a_plain_member_and_another_node() {
    on_each_runtime(|runtime| {
        let mut group = Group::running(runtime, 1);
        let authority = Authority::new().unwrap();
        let client = |group: &Group| client_over(group, tcp_of(group, &authority, "administer"));
        is_kept_out(&client(&group), "its warnings say why");
        until_warned(group.at(1), "only it uses TLS");
        group.stop(1);

        let tcp = tcp_of(&group, &authority, "node-2").listening_on(group.address(1));
        let _other = group.builder(2).join(group.files(2), tcp).unwrap();
        is_kept_out(&client(&group), "not valid for name");
    });
}

#[test]
fn a_start_refuses_a_certificate_that_the_others_would_refuse() {
    let group = Group::planned(Default::default(), 1);
    let found = |tcp| group.builder(1).found(group.files(1), tcp);
    let ours = Authority::new().unwrap();
    fails_with(found(tcp_of(&group, &ours, "node-2")), "node-1.group-1");
    fails_with(found(tcp_of(&group, &ours, "administer")), "node-1.group-1");
    let client = Client::<State>::builder(&group.config).connect(tcp_of(&group, &ours, "node-1"));
    fails_with(client, "administer.group-1");
    let foreign = Authority::new().unwrap().identity("node-1").unwrap();
    fails_with(found(group.tcp().with_tls(&tls_of(&foreign, &ours.pem()))), "of the CA");

    let mut params = CertificateParams::default();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let issuer = CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap();
    let mut params = CertificateParams::new([format!("node-1.{DOMAIN}")]).unwrap();
    params.not_after = rcgen::date_time_ymd(2001, 1, 1);
    let key = KeyPair::generate().unwrap();
    let expired = params.signed_by(&key, &issuer).unwrap().pem() + &key.serialize_pem();
    fails_with(found(group.tcp().with_tls(&tls_of(&expired, &issuer.pem()))), "expired");
}

#[test]
fn pem_is_read_as_people_save_it() {
    let authority = Authority::new().unwrap();
    let ca = authority.pem();
    let identity = authority.identity("node-1").unwrap();
    let (certificate, key) = identity.split_at(identity.find("-----BEGIN PRIVATE").unwrap());
    let on_windows = |text: &str| format!("\u{feff}{}", text.replace('\n', "\r\n"));
    tls_of(&on_windows(&identity), &on_windows(&ca));
    tls_of(&format!("a comment\n{key}\n{}", certificate.trim_end()), ca.trim_end());
    tls_of(&(on_windows(certificate) + &on_windows(key)), &ca);

    let read = |identity: &[u8], ca: &str| Tls::from_pem(DOMAIN, identity, ca.as_bytes());
    let utf16 = Vec::from_iter(on_windows(&identity).encode_utf16().flat_map(u16::to_le_bytes));
    fails_with(read(&utf16, &ca), "UTF-16");
    fails_with(read(certificate.as_bytes(), &ca), "no private key");
    fails_with(read(key.as_bytes(), &ca), "no certificate");
    fails_with(read(identity.as_bytes(), ""), "the CA");
    let other_key = certificate.to_owned() + &KeyPair::generate().unwrap().serialize_pem();
    fails_with(read(other_key.as_bytes(), &ca), "does not suit");
    fails_with(Tls::from_pem("my group", identity.as_bytes(), ca.as_bytes()), "DNS name");
    fails_with(Tls::load(DOMAIN, "missing.pem", "authority.pem"), "missing.pem");
}
