//! End-to-end tests that run masters as processes on loopback and operate them with `xebec` commands.

mod changed_settings;
mod cluster_admin;
mod command_line;
mod credentials;
mod dev_without_node;
mod developers;
mod disaster_recovery;
mod first_start;
mod harness;
mod history;
mod installed;
mod kubectl_parity;
mod one_state;
mod plan_and_up;
mod released;
mod sign_in;
mod users;
