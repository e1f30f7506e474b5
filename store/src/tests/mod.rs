//! Tests of complete stores that communicate over loopback with TLS.

mod busy_leader;
mod certificates;
mod cluster;
mod limits;
mod operations;
mod peer_authentication;
mod single_member;
mod slow_operations;
mod test_cluster;
mod threads;
mod watch;
mod write_ordering;
