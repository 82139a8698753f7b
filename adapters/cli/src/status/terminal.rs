//! The terminal of `top`: its width, and keys that arrive without Enter.

use rustix::process::getpgrp;
use rustix::termios::{
    LocalModes, OptionalActions, SpecialCodeIndex, Termios, tcgetattr, tcgetpgrp, tcgetwinsize,
    tcsetattr,
};
use std::io::{self, IsTerminal as _};

/// The width of an output that is no terminal, or does not say.
const COLUMNS: usize = 80;

/// How many characters fit into a line.
pub(super) fn width() -> usize {
    let columns = tcgetwinsize(io::stdout()).ok().map(|size| usize::from(size.ws_col));
    columns.filter(|columns| *columns > 0).unwrap_or(COLUMNS)
}

/// Whether this process may read standard input. A terminal belongs to the job in the foreground, and in a pipeline
/// perhaps to a pager.
pub(super) fn may_read() -> bool {
    let is_behind = || tcgetpgrp(io::stdin()).is_ok_and(|group| group != getpgrp());
    !io::stdin().is_terminal() || io::stdout().is_terminal() && !is_behind()
}

/// The modes of the terminal on standard input. Dropping the value restores them.
pub(super) struct Keyboard(Termios);

impl Keyboard {
    /// `None` if there is no such terminal, or this process may not read it.
    pub(super) fn open() -> Option<Self> {
        tcgetattr(io::stdin()).ok().filter(|_| may_read()).map(Self)
    }

    /// Makes each key arrive at once, without an echo. If the terminal refuses, keys arrive after Enter.
    pub(super) fn take_keys(&self) {
        let mut modes = self.0.clone();
        modes.local_modes -= LocalModes::ICANON | LocalModes::ECHO;
        modes.special_codes[SpecialCodeIndex::VMIN] = 1;
        modes.special_codes[SpecialCodeIndex::VTIME] = 0;
        set(&modes);
    }
}

impl Drop for Keyboard {
    fn drop(&mut self) {
        set(&self.0);
    }
}

fn set(modes: &Termios) {
    // The job may be in the background by now. A terminal that has closed needs no modes.
    if may_read() {
        let _ = tcsetattr(io::stdin(), OptionalActions::Now, modes);
    }
}
