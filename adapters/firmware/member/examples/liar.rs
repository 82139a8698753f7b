//! A board that lies, for the test. Beside each vote and checkpoint it signs a contradicting one, and its peers hear different ones first.
//!
//! A member offers no way to lie, so this program rewrites its frames. If their layout changes, the run fails for lack of evidence.
#![no_std]
#![no_main]

use embassy_sync::blocking_mutex::CriticalSectionMutex as Mutex;
use quorate::codec::Codec;
use quorate::id::{Digest, GroupId, Slot};
use quorate::member::{Client, Keys, PublicKey};
use quorate::pbft::{Message, Scope, Statement};
use quorate_board::chip::ethernet;
use quorate_board::keys::Ed25519;
use quorate_board::packet::{Frame, Kind, Packet};
use quorate_board::plant::{self, Plant};
use sha2::{Digest as _, Sha256};

/// The hash to which the signatures of the group are bound.
static IDENTITY: Mutex<[u8; 32]> = Mutex::new([0; 32]);

/// Notes that hash, which is the only one that a new client computes.
struct Spy;

impl Keys for Spy {
    type Proof = ();
    type Hasher = Sha256;

    fn update(hasher: &mut Sha256, bytes: &[u8]) {
        hasher.update(bytes);
    }
    fn finish(hasher: Sha256) -> [u8; 32] {
        IDENTITY.lock(|it| core::mem::replace(it, hasher.finalize().into()))
    }
    fn public(&self) -> PublicKey {
        [0; 32]
    }
    fn sign(&self, _: &[u8; 32]) {}
    fn verify(&self, _: &PublicKey, _: &[u8; 32], (): &()) -> bool {
        false
    }
}

/// The group and the run; whether this is a fragment; and the topic, the generation and the subject.
type Head = ([u8; 33], bool, (u8, u32, u8));

fn contradiction(packet: &Packet<'_>) -> Option<Frame> {
    let mut rest = packet.bytes;
    let (Kind::Frame, Ok(head @ (_, false, (8, epoch, 0)))) =
        (packet.kind, Head::decode(&mut rest))
    else {
        return None;
    };
    let (me, mut message, _) = <(Slot, Message, [u8; 64])>::decode(&mut rest).ok()?;
    match &mut message {
        Message::Vote(it) => it.value.stamp = it.value.stamp.plus(1),
        Message::Checkpoint(it) => it.state = Digest::new([6; 32]),
        Message::Status(_) => return None,
    }
    let configuration = Digest::new(IDENTITY.lock(|it| *it));
    let scope = Scope { group: GroupId::new(plant::GROUP), configuration, epoch, attempt: 0 };
    let mut bytes = Frame::new();
    Statement::from(message).signed_bytes(&scope, me, &mut bytes).ok()?;
    let proof = Ed25519::of(packet.from).sign(&Sha256::digest(&*bytes).into());
    bytes.clear();
    (head, me, message, proof).encode(&mut bytes).ok()?;
    bytes.extend(rest).ok().map(|()| bytes)
}

fn send(packet: &Packet<'_>) {
    let Some(bytes) = &contradiction(packet) else { return ethernet::send(packet) };
    let mut both = [*packet, Packet { bytes, ..*packet }];
    both.rotate_left(usize::from(packet.to % 2));
    both.iter().for_each(ethernet::send);
}

#[inline(never)] // The stack has no room to keep a client.
fn learn_identity() {
    let client = Client::<Plant>::new(&plant::hybrid_config(), 0);
    assert!(client.and_then(|it| it.with_keys(plant::ENGINEER, Spy)).is_ok());
}

quorate_board::memory!(ram: 256, stack: 48);

#[cortex_m_rt::entry]
fn main() -> ! {
    learn_identity();
    quorate_board::run_all_modes(send)
}
