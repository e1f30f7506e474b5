//! Masters as processes on loopback, and what is on them, looked at and changed with the program's own commands.

mod changes;
mod command_line;
mod credentials;
mod developers;
mod disaster;
mod first_start;
mod forecasts;
mod installed;
mod rig;
