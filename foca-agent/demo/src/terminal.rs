//! Terminal output of the demo.

use std::env;
use std::fmt::Write as _;
use std::io::{self, IsTerminal as _};

use foca_agent_os::error::Failure;
use foca_agent_os::logging::{enable_escape_codes, wants_colour};
use foca_agent_os::stdout::put;
use terminal_size::{Height, Width, terminal_size};

use crate::options::DemoOptions;
use crate::style::{Colours, Line};

/// Terminal size to assume if the terminal does not report its size.
const COLUMNS_DEFAULT: u16 = 80;
const ROWS_DEFAULT: u16 = 24;

const HIDE_CURSOR: &str = "\x1b[?25l";
const SHOW_CURSOR: &str = "\x1b[?25h";
const ERASE_LINE: &str = "\x1b[2K";
const ERASE_BELOW: &str = "\x1b[J";

/// The terminal area that the demo redraws in place. Dropping it shows the cursor again.
pub(crate) struct Frame {
    lines_drawn: usize,
    colours: Colours,
}

impl Frame {
    /// Returns `None` if output has to be line by line.
    pub(crate) fn new(options: &DemoOptions) -> Option<Self> {
        let is_dumb = env::var_os("TERM").is_some_and(|term| term == "dumb");
        if options.plain || is_dumb || !io::stdout().is_terminal() || !enable_escape_codes() {
            return None;
        }
        let colours = if wants_colour() {
            Colours::Shown
        } else {
            Colours::Hidden
        };
        Some(Self {
            lines_drawn: 0,
            colours,
        })
    }

    /// Returns the number of lines available to a frame: all but the cursor's line.
    pub(crate) fn height() -> usize {
        usize::from(size().1).saturating_sub(1)
    }

    /// Draws `lines` over the previous frame.
    pub(crate) fn draw(&mut self, lines: &[Line]) -> Result<(), Failure> {
        let columns = usize::from(size().0);
        let mut drawn = String::from(HIDE_CURSOR);
        if self.lines_drawn > 0 {
            // Writing to a string does not fail, here and below.
            let _ = write!(drawn, "\x1b[{}A", self.lines_drawn);
        }
        for line in lines {
            let line = line.render(columns, self.colours);
            let _ = write!(drawn, "\r{ERASE_LINE}{line}\r\n");
        }
        drawn += ERASE_BELOW;
        self.lines_drawn = lines.len();
        put(&drawn)
    }
}

impl Drop for Frame {
    fn drop(&mut self) {
        if self.lines_drawn > 0 {
            // The line may hold the echo of Ctrl-C.
            let _ = put(&format!("\r{ERASE_LINE}{SHOW_CURSOR}"));
        }
    }
}

fn size() -> (u16, u16) {
    let (Width(columns), Height(rows)) =
        terminal_size().unwrap_or((Width(COLUMNS_DEFAULT), Height(ROWS_DEFAULT)));
    // A terminal of size zero does not know its size.
    let known = |size: u16, default: u16| if size == 0 { default } else { size };
    (known(columns, COLUMNS_DEFAULT), known(rows, ROWS_DEFAULT))
}
