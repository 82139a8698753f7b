//! Stands in for a dependency that `porcupine-rs` declares and its library does not use.
