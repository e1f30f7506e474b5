//! The configuration of one container: its process, environment, security context, probes and log format.

pub mod downward_api;
pub mod env;
pub mod env_file;
pub mod logline;
pub mod probe;
pub mod process;
pub mod seccomp;
pub mod security;
pub mod selinux;
pub mod service_env;
