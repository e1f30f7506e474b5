//! Whole stores, over loopback and TLS.

mod busy;
mod certificates;
mod cluster;
mod fleet;
mod impostors;
mod limits;
mod operations;
mod order;
mod single;
mod slow;
mod threads;
mod watch;
