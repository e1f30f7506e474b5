//! Turns a link's code into a session token, and a token into the user's API client.
//!
//! The token is no cookie. Cookies ignore ports, so a browser would also send one to the API's pod proxy, to Ingresses
//! and NodePorts at the same address, and to every `port-forward` on localhost.

use std::sync::{Mutex, MutexGuard, PoisonError};

use http::Extensions;
use sha2::{Digest, Sha256};
use xebec_control_plane::server::console::ConsoleAccess;
use xebec_model::Status;

use crate::client::Session;

pub(super) enum SignIn {
    /// One link and one session, in memory.
    Local(Session, Mutex<LocalState>),
    Master(ConsoleAccess),
}

/// Holds hashes, so that the time of a comparison reveals nothing.
#[derive(PartialEq, Eq)]
pub(super) enum LocalState {
    AwaitsCode([u8; 32]),
    SignedIn([u8; 32]),
    SignedOut,
}

pub(super) fn secret() -> String {
    xebec_proto::token::hex(&rand::random::<[u8; 16]>())
}

fn hash(secret: &str) -> [u8; 32] {
    Sha256::digest(secret).into()
}

/// Locks the state if it is the expected one.
fn require(state: &Mutex<LocalState>, expected: LocalState) -> Result<MutexGuard<'_, LocalState>, Status> {
    let state = state.lock().unwrap_or_else(PoisonError::into_inner);
    if *state == expected { Ok(state) } else { Err(Status::unauthorized()) }
}

impl SignIn {
    pub(super) fn local(session: Session, code: &str) -> SignIn {
        SignIn::Local(session, Mutex::new(LocalState::AwaitsCode(hash(code))))
    }

    pub(super) async fn redeem(&self, code: &str) -> Result<String, Status> {
        match self {
            SignIn::Master(access) => access.sign_in(code).await,
            SignIn::Local(_, state) => {
                let token = secret();
                *require(state, LocalState::AwaitsCode(hash(code)))? = LocalState::SignedIn(hash(&token));
                Ok(token)
            }
        }
    }

    pub(super) async fn session(&self, token: &str, extensions: &Extensions) -> Result<Session, Status> {
        match self {
            SignIn::Master(access) => access.caller(token, extensions).await.map(Session::in_process),
            SignIn::Local(session, state) => require(state, LocalState::SignedIn(hash(token))).map(|_| session.clone()),
        }
    }

    pub(super) async fn end(&self, token: &str) -> Result<(), Status> {
        match self {
            SignIn::Master(access) => access.sign_out(token).await,
            SignIn::Local(_, state) => {
                *require(state, LocalState::SignedIn(hash(token)))? = LocalState::SignedOut;
                Ok(())
            }
        }
    }
}
