//! The configuration of the recorded groups, and the bytes by which members compare it.

use crate::keys::{FNV_BASIS, Key, fnv};
use crate::modes::Mode;
use crate::shop::{ANN, Command, Shop};
use crate::world::{ANNS_KEY, OPERATORS_KEY, World};
use quorate::Machine;
use quorate::group::degraded;
use quorate::id::{ClientId, GroupId};
use quorate::limits::Limits;
use quorate::member::client::{Input, Output, Request};
use quorate::member::{Client, Config, Keys};
use quorate::time::{Now, Span};

pub const FOUNDERS: [u64; 4] = [1, 2, 3, 4];
/// The smallest size, so that many messages travel in fragments.
pub const FRAME: usize = 384;
/// The client whose requests the tests write byte by byte.
pub const BOB: ClientId = ClientId::new(2);
pub const BOBS_KEY: Key = Key(102);

const GROUP: u64 = 0x0f92_8d78;
/// The limits that members compare differ from each other, so no two can change places unnoticed.
const LIMITS: Limits = Limits {
    members: 8,
    runs: 16,
    configurations: 6,
    entries: 48,
    batch: 4,
    window: 32,
    batch_bytes: 1 << 10,
    window_bytes: 4 << 10,
    uncommitted_bytes: 8 << 10,
    sessions: 24,
    snapshot: 1 << 20,
    chunk: 160,
    leases: 8,
    lease_events: 8,
};

pub fn config(mode: Mode) -> Config {
    let mut config = Config::new(GroupId::new(GROUP), FOUNDERS.map(|it| mode.node(it)))
        .with_limits(LIMITS)
        .with_frame_size(FRAME)
        .with_election_timeout(Span::millis(500));
    if mode.is_hybrid() {
        config = config
            .with_operator(OPERATORS_KEY.public())
            .with_client(ANN, ANNS_KEY.public())
            .with_client(BOB, BOBS_KEY.public());
    }
    if mode.merges() {
        let mut degraded = degraded::Config::new();
        degraded.after = Span::secs(1);
        degraded.longest = Span::secs(3_600);
        config = config.with_degraded(degraded);
    }
    config
}

/// A group whose founders have a leader.
pub fn founded(mode: Mode) -> World {
    let mut world = World::new(mode, config(mode), 0);
    world.start(&FOUNDERS);
    world.settle(&FOUNDERS);
    world
}

/// The encoding of settings. The limits are the members, runs, configurations, entries, batch, sessions, snapshot, chunk, frame and
/// longest command.
fn encoded(has_keys: bool, has_operator: bool, batch_bytes: u32, limits: [u64; 10]) -> Vec<u8> {
    let key =
        |is_there, it: Key| if is_there { [&[1], &it.public()[..]].concat() } else { vec![0] };
    let mut bytes = GROUP.to_le_bytes().to_vec();
    bytes.push(7);
    bytes.extend(key(has_operator, OPERATORS_KEY));
    bytes.extend(batch_bytes.to_le_bytes());
    bytes.extend(limits.map(u64::to_le_bytes).as_flattened());
    bytes.push(FOUNDERS.len() as u8);
    for id in FOUNDERS {
        bytes.extend(id.to_le_bytes());
        bytes.extend(key(has_keys, Key(id as u8)));
    }
    bytes
}

/// What the members of a group with [`config`] compare.
pub fn shared(mode: Mode) -> Vec<u8> {
    let limits = [8, 16, 6, 48, 4, 24, 1 << 20, 160, 384, 64];
    encoded(mode.is_hybrid(), mode.is_hybrid(), 192, limits)
}

/// How each frame and each request begins.
pub fn fingerprint(mode: Mode) -> [u8; 8] {
    fnv(FNV_BASIS, &shared(mode)).to_le_bytes()
}

/// The byte that follows the fingerprint in a frame.
pub fn number_of(mode: Mode) -> u8 {
    match mode {
        Mode::Raft => 0x01,
        Mode::Hybrid => 0x02,
        Mode::MergingRaft => 0x81,
        Mode::MergingHybrid => 0x82,
    }
}

fn fingerprint_in_a_request(config: &Config) -> Vec<u8> {
    let mut client = Client::<Shop>::new(config, 1).unwrap();
    let outputs = client.step_vec(Now::mono(0), Input::Ask(&Request::Normal(Command::Add(1))));
    let Some(Output::Send { bytes, .. }) = outputs.unwrap().pop() else { panic!("no request") };
    bytes[..8].to_vec()
}

#[test]
fn chosen_settings_have_their_fingerprint() {
    for mode in Mode::ALL {
        assert_eq!(fingerprint_in_a_request(&config(mode)), fingerprint(mode), "{mode:?}");
    }
}

/// A changed default would lock out the files and the peers of each group that has not chosen its own.
#[test]
fn the_default_settings_have_their_fingerprint() {
    let limits = [32, 1_024, 64, 65_536, 1_024, 4_096, 256 << 20, 1_040, 1_232, 912];
    for mode in [Mode::Raft, Mode::Hybrid] {
        let config = Config::new(GroupId::new(GROUP), FOUNDERS.map(|it| mode.node(it)));
        let expected = fnv(FNV_BASIS, &encoded(mode.is_hybrid(), false, 1_040, limits));
        assert_eq!(fingerprint_in_a_request(&config), expected.to_le_bytes(), "{mode:?}");
    }
}
