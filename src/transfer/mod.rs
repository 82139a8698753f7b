//! How a long state, or many entries, travel between two members at [the pace](crate::pace) of their link.
//!
//! The member that lacks them asks for what follows the part that it has, and asks again with each piece that arrives. So its requests are
//! also acknowledgements. The source sends ahead of them ([`Streams`]). Among liars the member also chooses its source ([`Copies`]).

mod copies;
mod gaps;
mod streams;
#[cfg(test)]
mod tests;
mod turns;

pub use copies::{Chunk, Copies, Next};
pub(crate) use gaps::Gaps;
pub(crate) use streams::Source;
pub use streams::{Request, Streams};
