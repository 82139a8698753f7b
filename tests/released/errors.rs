//! Every type of the libraries that a public function returns as its error implements `Error`, and can leave its thread. This file
//! belongs to no release: add each new error type.
//!
//! The other errors are types of `std` or of the caller. A few functions return a `String`, which `?` turns into a `Box<dyn Error>`. A full
//! collection or pool returns the value that it refuses, and two oracles of the simulator return what they have seen before.

use std::error::Error;

const fn is_error<E: Error + Send + Sync + 'static>() {}

const _: () = {
    is_error::<quorate::Refused>();
    is_error::<quorate::client::ConfigError>();
    is_error::<quorate::codec::Malformed>();
    is_error::<quorate::codec::NoRoom>();
    is_error::<quorate::crdt::Error>();
    is_error::<quorate::data::TooLong>();
    is_error::<quorate::group::ConfigError>();
    is_error::<quorate::hlc::Error>();
    is_error::<quorate::lease::BadName>();
    is_error::<quorate::lease::Compacted>();
    is_error::<quorate::lease::StaleToken>();
    is_error::<quorate::lease::custody::TooManyClients>();
    is_error::<quorate::limits::Limit>();
    is_error::<quorate::membership::detector::ConfigError>();
    is_error::<quorate::membership::roster::Unfit>();
    is_error::<quorate::pbft::ConfigError>();
    is_error::<quorate::raft::ConfigError>();
    is_error::<quorate::raft::Unchangeable>();
    is_error::<quorate::replica::RecoverError>();

    is_error::<quorate_host::client::NoAnswer>();
    is_error::<quorate_host::client::join::NotJoined>();
    is_error::<quorate_host::client::lease::NoCursor>();
    is_error::<quorate_host::client::lease::NotHeld>();
    is_error::<quorate_host::client::session::Failure>();
    is_error::<quorate_host::client::session::Trouble>();
    is_error::<quorate_host::config::Error>();
    is_error::<quorate_host::config::council::ConfigError>();
    is_error::<quorate_host::disk::Error>();
    is_error::<quorate_host::disk::folder::Error>();
    is_error::<quorate_host::disk::log::Error>();
    is_error::<quorate_host::disk::snapshot::Error>();
    is_error::<quorate_host::group::Stopped>();
    is_error::<quorate_host::group::cluster::known::Refusal>();
    is_error::<quorate_host::group::hybrid::StartError>();
    is_error::<quorate_host::group::raft::record::NoLink>();
    is_error::<quorate_host::observer::recording::Error>();
    is_error::<quorate_host::service::application::laws::Broken>();
    is_error::<quorate_host::service::names::BadLength>();
    is_error::<quorate_host::signing::KeysError>();
    is_error::<quorate_host::signing::NotMine>();
    is_error::<quorate_host::signing::Rejected>();
    is_error::<quorate_host::signing::RollError>();
    is_error::<quorate_host::signing::evidence::NotProved>();
    is_error::<quorate_host::start::StartError>();
    is_error::<quorate_host::start::council::StartError>();
    is_error::<quorate_host::storage::backup::Damaged>();
    is_error::<quorate_host::storage::backup::Error>();
    is_error::<quorate_host::storage::council::OpenError>();
    is_error::<quorate_host::storage::divergence::OpenError>();
    is_error::<quorate_host::storage::store::DiskFailed>();
    is_error::<quorate_host::storage::store::OpenError>();
    is_error::<quorate_host::tls::Error>();
    is_error::<quorate_host::wire::frame::Error>();
    is_error::<quorate_host::wire::protocol::Welcome>();

    is_error::<quorate_std::Failure>();
    is_error::<quorate_std::StartError>();
    is_error::<quorate_std::Stopped>();
    is_error::<quorate_std::council::client::Failure>();

    is_error::<quorate_tokio::Failure>();
    is_error::<quorate_tokio::NotHeld>();
    is_error::<quorate_tokio::NotJoined>();
    is_error::<quorate_tokio::StartError>();
    is_error::<quorate_tokio::Stopped>();

    is_error::<quorate_flash::Error<embedded_storage::nor_flash::NorFlashErrorKind>>();

    is_error::<quorate_sim::byzantine::oracle::Broken>();
    is_error::<quorate_sim::byzantine::twins::Fault>();
    is_error::<quorate_sim::disk_states::Failure>();
    is_error::<quorate_sim::explore::Broken>();
    is_error::<quorate_sim::history::EndError>();
    is_error::<quorate_sim::history::lines::Malformed>();
    is_error::<quorate_sim::nodes::application::Failure>();
    is_error::<quorate_sim::script::language::Malformed>();
    is_error::<quorate_sim::sensing::Broken>();
    is_error::<quorate_sim::swarm::oracle::Violation>();
    is_error::<quorate_sim::swarm::yours::Failure>();
};

/// The error of a list has no public path.
#[test]
fn a_full_list_returns_an_error() {
    let refused = quorate::bounded::List::<u8, 1>::new().extend(&[1, 2]).unwrap_err();
    let boxed: Box<dyn Error + Send + Sync> = Box::new(refused);
    assert!(!boxed.to_string().is_empty());
}
