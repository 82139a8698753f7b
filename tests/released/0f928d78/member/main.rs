//! What 0f928d78 has fixed for a `Member`, its client and its flash. `README.md` says how each part is held.

#![allow(
    deprecated,
    reason = "this program is never edited; names that were deprecated since must still work"
)]

// A user's program.
mod disk;
mod keys;
mod modes;
mod nor;
mod shop;
mod world;

// How the release reads and writes.
mod data;
mod layout;
mod old_client;
mod records;
mod wire;

// What happens, and the tests.
mod boards;
mod fields;
mod files;
mod flash;
mod frames;
mod requests;
mod sequel;
mod settings;
mod story;
mod transcript;

use modes::Mode;

/// The folder of the recorded data, from that of the package.
const DATA: &str = "0f928d78/member/data";

#[test]
#[ignore = "it made the data, with the code of the release"]
fn record() {
    let mut samples = Vec::new();
    for mode in Mode::ALL {
        let mut worlds = (0..12).map(|seed| story::until_the_files(mode, seed));
        let world = &mut worlds.find(transcript::can_be_replayed).unwrap();
        samples.extend(frames::samples_in(world));
        transcript::write_down(world);
        files::write_down(world);
        sequel::tell(world);
        samples.extend(frames::samples_in(world));
        samples.extend(frames::samples_in(&mut requests::normal_requests(mode)));
    }
    samples.extend(frames::samples_in(&mut requests::signed_requests(Mode::Hybrid)));
    frames::write_down(&samples);
    fields::write_down(&samples);
    flash::write_down();
}
