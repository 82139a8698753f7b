//! Who belongs to a group, and who has failed.

mod detector;
mod roster;
mod silent_members;
