//! Makes the batch, the evidence files and `frames.txt` with the library of the release. A test here does nothing without its variable.

use super::additions::acquire_in_a_batch;
use super::{RELEASE, frames};
use crate::shared::nodes::open;
use crate::shared::record::world_in;
use crate::shared::record_frames::{self, Sampler};
use crate::shared::shop::in_second_version;
use crate::{a5e9f02, a20b3d8f};
use quorate::hlc::Stamp;
use quorate::id::{Digest, Index, Slot};
use quorate::pbft::{Checkpoint, Message};
use quorate::time::Span;
use quorate_host::__private::sign_under_one_root;
use quorate_host::config::council::Config;
use quorate_host::signing::evidence::Evidence;
use quorate_host::signing::{Accusation, Keys, Signer, Verifier};
use std::{env, fs};

/// No command of the program sends a batch. So `make.py` stops the nodes, and this test goes on with their folders.
#[test]
fn batch() {
    let Some(home) = env::var_os("QUORATE_BATCH") else { return };
    let mut world = world_in(home.into(), open);
    world.start_all();
    world.pass(Span::secs(1));
    acquire_in_a_batch(&mut world, ["first", "second"]);
    world.pass(Span::millis(500));
}

/// Member 2 of the stored council signs two states, once with two signatures and once with one.
#[test]
fn evidence() {
    if env::var_os("QUORATE_SENT").is_none() {
        return;
    }
    let config = Config::load(&RELEASE.path("folders/council/0.toml")).unwrap();
    let roll = config.roll().unwrap();
    let scope = config.scope(&roll);
    let signer = Signer::new(Keys::from_seed(&[3; 32]), &roll, scope, Slot::new(2)).unwrap();
    let verifier = Verifier::new(roll, scope, &config.machine(0));
    let lies = [1, 2].map(|byte| {
        let state = Digest::new([byte; 32]);
        Message::Checkpoint(Checkpoint { index: Index::new(4), state, stamp: Stamp::ZERO })
    });
    let apart = lies.map(|it| *signer.message(it)).to_vec();
    for (format, signed) in [(1, apart), (2, sign_under_one_root(&signer, &lies))] {
        let evidence = Evidence::of(&Accusation::Messages(signed[0], signed[1]), &verifier);
        let file = RELEASE.path(&format!("evidence-{format}.json"));
        fs::write(file, evidence.unwrap().to_json()).unwrap();
    }
}

#[test]
fn frames() {
    let Some(sent) = env::var_os("QUORATE_SENT") else { return };
    let sent = fs::read_to_string(sent).unwrap();
    let earlier = [a5e9f02::frames::FRAMES, a20b3d8f::frames::FRAMES];
    let text = in_second_version(|| {
        let mut sampler = Sampler::default();
        a5e9f02::forms::each(&mut sampler);
        a20b3d8f::forms::each(&mut sampler);
        frames::each(&mut sampler);
        record_frames::text(&frames::forms(), &earlier, &sent, &sampler, frames::made())
    });
    fs::write(RELEASE.path("frames.txt"), text).unwrap();
}
