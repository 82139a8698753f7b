//! What a member keeps in its data folder.

#[path = "store.rs"]
pub mod store;
