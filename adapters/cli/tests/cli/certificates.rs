//! What a node, `check` and `keys` do with certificates that are wrong, near their end, or from the user's own authority.

use crate::groups::{launch, raft};
use quorate_kit::processes::Folder;
use quorate_kit::{Kind, await_some, free_addresses};
use rcgen::ExtendedKeyUsagePurpose::{ClientAuth, ServerAuth};
use rcgen::{CertificateParams, DnType, Issuer, KeyPair};
use std::fs::File;
use std::net::TcpListener;
use std::time::{Duration, SystemTime};

const FILE: &str = "keys/node-1.pem";
const CHECK: &str = "check --config node1.toml";

fn now() -> u64 {
    SystemTime::UNIX_EPOCH.elapsed().unwrap().as_secs()
}

/// A certificate for node 1 from the folder's authority, with these dates in seconds since 1970.
fn certificate(folder: &Folder, dates: [u64; 2], change: fn(&mut CertificateParams)) -> String {
    let names = ["node-1.group-1.quorate.internal", "node.group-1.quorate.internal", "localhost"];
    let mut params = CertificateParams::new(names.map(str::to_owned)).unwrap();
    [params.not_before, params.not_after] =
        dates.map(|it| (SystemTime::UNIX_EPOCH + Duration::from_secs(it)).into());
    change(&mut params);
    let mut authority = CertificateParams::default();
    authority.distinguished_name.push(DnType::CommonName, "Quorate authority");
    let key = KeyPair::from_pem(&folder.read("keys/authority.key")).unwrap();
    let pair = KeyPair::generate().unwrap();
    params.signed_by(&pair, &Issuer::new(authority, key)).unwrap().pem() + &pair.serialize_pem()
}

/// Files that node 1 cannot use, and what is said about each.
fn wrong_files(folder: &Folder) -> Vec<(String, &'static str)> {
    folder.run("keys keys --nodes 2").done();
    folder.run("keys other --nodes 1").done();
    let (valid, own) = ([0, now() + 9_000], folder.read(FILE));
    let without_key = own.split_inclusive("-----END CERTIFICATE-----\n").next().unwrap();
    vec![
        (certificate(folder, [0, 1_000_000_000], |_| {}), "has expired at 2001-09-09T01:46:40Z"),
        (folder.read("keys/node-2.pem"), "lacks the DNS name node-1.group-1.quorate.internal"),
        (folder.read("other/node-1.pem"), "from another authority"),
        (certificate(folder, [now() + 9_000, now() + 9_900], |_| {}), "is not valid before"),
        (certificate(folder, valid, |it| it.extended_key_usages = vec![ClientAuth]), "serverAuth"),
        (certificate(folder, valid, |it| it.extended_key_usages = vec![ServerAuth]), "clientAuth"),
        (without_key.to_owned() + &folder.read("other/authority.key"), "does not belong to"),
    ]
}

#[test]
fn check_says_what_is_wrong_with_a_certificate() {
    let group = raft(1).secured().write();
    let folder = &group.files;
    assert!(folder.run(CHECK).done().contains("keys/node-1.pem is valid until 2"));
    for (text, expected) in wrong_files(folder) {
        folder.write(FILE, &text);
        let line = folder.run(CHECK).failed(2);
        assert!(line.contains(expected) && line.contains(FILE), "{line}");
    }
    folder.write(FILE, &certificate(folder, [0, now() + 9_000], |_| {}));
    assert!(folder.run(CHECK).done().contains("expires in less than 30 days"));
    for mode in [0o640, 0o660] {
        folder.set_mode(FILE, mode);
        let ran = folder.run(CHECK);
        assert!(ran.code == Some(0) && ran.err.contains(&format!("mode 0{mode:o}")), "{ran:?}");
    }
    File::create(folder.path(FILE)).unwrap().set_len((1 << 20) + 1).unwrap();
    assert!(folder.run(CHECK).failed(2).contains("longer than 1 MiB"));
    folder.shell("rm keys/node-1.pem; mkfifo keys/node-1.pem");
    assert!(folder.run(CHECK).failed(2).contains("no regular file"));
}

#[test]
fn a_node_keeps_a_good_certificate_and_announces_its_end() {
    let mut group = raft(1).secured().write();
    let http = free_addresses(1)[0];
    group.start_with(1, &format!("--http {http}"));
    group.await_line(1, " listens on ");
    let folder = &group.files;
    // No connection makes the node look at the files.
    for (text, expected) in &wrong_files(folder)[..3] {
        folder.write(FILE, text);
        group.await_line(1, expected);
    }
    group.ask("lease list").done();
    // The node takes a file that has become valid, although nothing about the file has changed.
    let end = now() + 9_000;
    folder.write(FILE, &certificate(folder, [now() + 2, end], |_| {}));
    let file = folder.path(FILE).display().to_string();
    group.await_line(
        1,
        &format!("WARN quorate: the certificate in {file} expires in less than 30 days"),
    );
    let curl = "curl -fsS --noproxy '*' --cacert keys/authority.pem";
    let metrics = folder.shell(&format!("{curl} https://localhost:{}/metrics", http.port()));
    let gauge = format!("\nquorate_certificate_expiry_timestamp_seconds {end}\n");
    assert!(metrics.contains(&gauge), "{metrics}");
}

#[test]
fn keys_signs_with_the_users_own_authority() {
    let group = raft(1).secured().write();
    let folder = &group.files;
    let request = "openssl req -x509 -days 20 -out keys/authority.pem -key keys/authority.key";
    let ec =
        |curve| format!("openssl ecparam -name {curve} -genkey -out keys/authority.key; {request}");
    let root =
        "openssl req -x509 -newkey ed25519 -nodes -subj /CN=root -keyout root.key -out root.pem";
    for (script, trusted) in [
        (
            format!(
                "openssl genrsa -traditional -out keys/authority.key 2048; {request} -subj /DC=com/DC=example/O=a+OU=b"
            ),
            "keys/authority.pem",
        ),
        (format!("{} -utf8 -subj /O=Müller/CN=CA", ec("prime256v1")), "keys/authority.pem"),
        (
            format!(
                "{root}; {} -subj /CN=below -CA root.pem -CAkey root.key; cat root.pem keys/authority.pem >both; mv both keys/authority.pem",
                ec("secp384r1")
            ),
            "root.pem",
        ),
    ] {
        folder.shell(&script);
        let out = folder.run("keys keys --nodes 1 --client ann").done();
        assert!(out.contains("ends with the authority"), "{out}");
        folder.run(CHECK).done();
        for file in [FILE, "keys/ann.pem"] {
            folder.shell(&format!("openssl verify -CAfile {trusted} -untrusted {file} {file}"));
        }
    }
    let (before, usual) = (folder.read(FILE), format!("{} -subj /CN=CA", ec("prime256v1")));
    for (script, expected) in [
        (format!("{} -subj /CN=CA", ec("secp521r1")), "P-256, P-384 or Ed25519"),
        (format!("{usual} -addext keyUsage=digitalSignature"), "may not sign"),
        (format!("{usual} -addext 'nameConstraints=permitted;DNS:example.com'"), "NameConstraint"),
        ("cp root.key keys/authority.key".to_owned(), "no certificate that belongs to the key"),
        ("rm keys/authority.pem".to_owned(), "its certificate cannot be read"),
    ] {
        folder.shell(&script);
        let line = folder.run("keys keys --nodes 1").failed(1);
        assert!(line.contains(expected), "{line}");
        assert_eq!(folder.read(FILE), before);
    }
}

#[test]
fn a_node_without_tls_and_a_client_with_it_both_name_the_mismatch() {
    let group = raft(1).start();
    group.run("keys keys --client ann").done();
    await_some("the cause in the client's error", || {
        let ran = group.ask("lease list --identity keys/ann.pem --timeout 1s");
        ran.failed(3).contains("has no [tls]").then_some(())
    });
    group.await_line(1, "it begins with TLS, and this node has no [tls]");
}

#[test]
fn a_member_of_a_council_is_checked_and_names_a_mismatch() {
    let mut group = launch(Kind::Council, 4).secured().write();
    group.run("keys other --client eve").done();
    let check = "check --config node1.toml --identity keys/node-1.pem";
    let text = group.files.read("node1.toml");
    for (from, to, expected) in
        [("data/1", "data/2", "has another"), ("slot = 3", "slot = 2", "one slot")]
    {
        group.files.write("node1.toml", &text.replace(from, to));
        let line = group.run(check).failed(2);
        assert!(line.contains(expected), "{line}");
    }
    group.files.write("node1.toml", &text);
    assert!(group.run(check).done().starts_with("member 0 of Byzantine group 1 "));
    assert!(group.run(&check.replace("node-1", "admin")).failed(2).contains("is not for a node"));
    assert!(group.run_on(1, "serve").failed(2).contains("quorate council serve"));

    group.files.set_mode("data/1/key", 0o660);
    let http = free_addresses(1)[0];
    group.start_with(1, &format!("--http {http}"));
    group.await_line(1, "1/key has mode 0660");
    let folder = &group.files;
    for (identity, expected) in
        [("", "demands TLS"), (" --identity other/eve.pem", "another authority")]
    {
        await_some(expected, || {
            let ran = folder.run(&format!(
                "lease list --council node1.toml --key keys/admin.key --timeout 300ms{identity}"
            ));
            ran.failed(3).contains(expected).then_some(())
        });
    }
    group.await_line(1, "the council's port was dropped: TLS: ");
    group.await_line(1, "answers HTTPS");
    let curl = "curl -fsS --noproxy '*' --cacert keys/authority.pem";
    let metrics = folder.shell(&format!("{curl} https://{http}/metrics"));
    assert!(metrics.contains("\nquorate_certificate_expiry_timestamp_seconds "), "{metrics}");

    // A member without TLS. The first one pings it when it is asked whether it is ready.
    let _plain = folder.start("council serve --config node2.toml", "plain");
    folder.await_line("plain", " listens on ");
    folder.shell(&format!("{curl} https://{http}/metrics"));
    folder.await_line("plain", "it begins with TLS, and this node has no [tls]");
}

#[test]
fn a_client_with_a_certificate_does_not_blame_its_computer_for_a_silent_node() {
    let group = raft(1).secured().write();
    let _silent = TcpListener::bind(group.address(1)).unwrap();
    let line = group.ask("lease list --timeout 500ms").failed(3);
    assert!(!line.contains("this computer"), "{line}");
}

#[test]
fn keys_refuses_useless_names_and_warns_of_a_shared_key() {
    let group = raft(1).secured().write();
    let folder = &group.files;
    for host in ["example.com:8001", "https://example.com"] {
        assert!(
            folder.run(&format!("keys keys --nodes 1 --hosts {host}")).failed(2).contains(host)
        );
    }
    folder.run("keys keys --nodes 1 --hosts *.example.com,db_1,192.0.2.1,2001:db8::1").done();
    folder.run("keys keys --client Authority").failed(2);
    folder.set_mode("keys/authority.key", 0o640);
    let ran = folder.run("keys keys --client ann");
    assert!(ran.code == Some(0) && ran.err.contains("authority.key has mode 0640"), "{ran:?}");
}
