//! `top`: its width, the key that ends it, and the terminal that it leaves behind.

use crate::groups::raft;
use crate::program::command;
use quorate_kit::processes::{Process, Signal, patiently};
use rustix::fs::{Mode, OFlags, open};
use rustix::pty::{OpenptFlags, grantpt, openpt, ptsname, unlockpt};
use rustix::termios::{LocalModes, tcgetattr};
use std::fs::File;
use std::io::{BufRead as _, BufReader, Read, Write as _};
use std::process::Stdio;

/// Reads up to the line that counts the nodes.
fn check_table(output: impl Read) {
    for line in BufReader::new(output).lines() {
        let line = line.unwrap().replace("\x1b[H\x1b[J", "");
        assert!(line.chars().count() <= 80, "{line}");
        if line.contains(" nodes answer") {
            return assert!(line.contains(" of 2 nodes answer"), "{line}");
        }
    }
    panic!("there is no table");
}

#[test]
fn top_fits_80_columns_quits_on_q_and_restores_its_terminal() {
    let group = raft(2).start();
    let top = || command(&patiently(&format!("top --every 1h --nodes {}", group.address(1))));
    // Without a terminal, the end of the input ends nothing.
    let mut piped = Process::start(top().stdout(Stdio::piped()));
    check_table(piped.child.stdout.as_mut().unwrap());
    assert_eq!(piped.ending(), None);

    for (signal, code) in [(None, 0), (Some(Signal::INT), 130), (Some(Signal::TERM), 143)] {
        let mut screen = File::from(openpt(OpenptFlags::RDWR | OpenptFlags::NOCTTY).unwrap());
        grantpt(&screen).and_then(|()| unlockpt(&screen)).unwrap();
        let (name, flags) = (ptsname(&screen, Vec::new()).unwrap(), OFlags::RDWR | OFlags::NOCTTY);
        let terminal = open(name, flags | OFlags::CLOEXEC, Mode::empty()).unwrap();
        let modes = || tcgetattr(&terminal).unwrap().local_modes;
        let (before, end) = (modes(), || terminal.try_clone().unwrap());
        let mut top = Process::start(top().stdin(end()).stdout(end()));
        check_table(&screen);
        assert!(before.contains(LocalModes::ECHO) && !modes().contains(LocalModes::ECHO));
        match signal {
            Some(signal) => top.signal(signal),
            None => screen.write_all(b"q").unwrap(),
        }
        assert_eq!((top.await_end(), modes()), (Some(code), before));
    }
}
