//! `top`: its width, the key that ends it, and the terminal that it leaves behind.

use crate::group::Group;
use crate::health::Process;
use crate::program::{await_some, command};
use rustix::fs::{Mode, OFlags, open};
use rustix::process::{Pid, Signal, kill_process};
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

fn exit_code(top: &mut Process) -> Option<i32> {
    await_some("the end of top", || top.0.try_wait().unwrap()).code()
}

#[test]
fn top_fits_80_columns_quits_on_q_and_restores_its_terminal() {
    let group = Group::start(2, "std");
    let top = || command(&format!("top --every 1h --timeout 40s --nodes {}", group.address(1)));
    // Without a terminal, the end of the input ends nothing.
    let mut piped = Process(top().stdout(Stdio::piped()).spawn().unwrap());
    check_table(piped.0.stdout.as_mut().unwrap());
    assert_eq!(piped.0.try_wait().unwrap(), None);

    for (signal, code) in [(None, 0), (Some(Signal::INT), 130), (Some(Signal::TERM), 143)] {
        let mut screen = File::from(openpt(OpenptFlags::RDWR | OpenptFlags::NOCTTY).unwrap());
        grantpt(&screen).and_then(|()| unlockpt(&screen)).unwrap();
        let (name, flags) = (ptsname(&screen, Vec::new()).unwrap(), OFlags::RDWR | OFlags::NOCTTY);
        let terminal = open(name, flags | OFlags::CLOEXEC, Mode::empty()).unwrap();
        let modes = || tcgetattr(&terminal).unwrap().local_modes;
        let (before, end) = (modes(), || terminal.try_clone().unwrap());
        let mut top = Process(top().stdin(end()).stdout(end()).spawn().unwrap());
        check_table(&screen);
        assert!(before.contains(LocalModes::ECHO) && !modes().contains(LocalModes::ECHO));
        match signal {
            Some(signal) => kill_process(Pid::from_child(&top.0), signal).unwrap(),
            None => screen.write_all(b"q").unwrap(),
        }
        assert_eq!((exit_code(&mut top), modes()), (Some(code), before));
    }
}
