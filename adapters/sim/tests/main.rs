//! The tests that need only public items of the simulator. As unit tests they would have the simulator compiled a second time.

#[cfg(feature = "applications")]
mod application;
mod explore;
mod history;
mod nodes;
mod swarm;
mod yours;
