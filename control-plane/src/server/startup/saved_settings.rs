//! Compares the flags with `master.json`. A flag that differs is adopted, or reported with both values and the remedy;
//! it never keeps a master from starting.

use std::net::{IpAddr, SocketAddr, UdpSocket};
use std::time::Duration;

use xebec_model::networking::family::Cidrs;

use super::identity::listen_addresses;
use crate::server::config::{ServerConfig, StartOptions};
use crate::server::master_file::{MasterFile, Phase};

const LOOKUP_TIMEOUT: Duration = Duration::from_secs(2);

/// Returns the file with the addresses that the flags give.
pub(in crate::server) fn with_addresses(
    saved: &MasterFile,
    config: &ServerConfig,
    options: &StartOptions,
) -> MasterFile {
    let mut file = saved.clone();
    let default = ServerConfig::default();
    if options.explicit_flags.contains("advertise-address") {
        file.advertise_address.clone_from(&config.advertise_address);
    }
    let choose = |flag: &str, configured: SocketAddr, default, recorded: SocketAddr| {
        if configured != default || options.explicit_flags.contains(flag) {
            return if configured.port() == 0 { SocketAddr::new(configured.ip(), recorded.port()) } else { configured };
        }
        // A listener on the advertised address moves with it.
        let moved =
            file.advertise_address.parse().ok().filter(|_| saved.advertise_address.parse() == Ok(recorded.ip()));
        moved.map_or(recorded, |address| SocketAddr::new(address, recorded.port()))
    };
    [file.listen, file.peer_listen] = listen_addresses(&ServerConfig {
        listen: choose("listen", config.listen, default.listen, saved.listen),
        peer_listen: choose("peer-listen", config.peer_listen, default.peer_listen, saved.peer_listen),
        advertise_address: file.advertise_address.clone(),
        service_cidr: saved.service_cidrs(),
        ..default
    });
    file
}

/// Like [`with_addresses`], for a start, and with a warning if the address is doubtful. Earlier releases ignored the flag,
/// so a member keeps a working address if the new one cannot be right.
pub(in crate::server) async fn at_start(
    saved: &MasterFile,
    config: &ServerConfig,
    options: &StartOptions,
) -> (MasterFile, Option<String>) {
    let file = with_addresses(saved, config, options);
    let old = &saved.advertise_address;
    let new = &config.advertise_address;
    if old == new || saved.phase != Phase::Member {
        return (file, None);
    }
    if file.advertise_address == *old {
        return (file, foreign_address_warning(old).await);
    }
    let is_loopback =
        |host: &str| host == "localhost" || host.parse().is_ok_and(|address: IpAddr| address.is_loopback());
    let is_valid = super::identity::check(&ServerConfig { name: saved.name.clone(), ..config.clone() }).is_ok();
    let is_plausible = is_valid && (is_loopback(old) || !is_loopback(new));
    if is_plausible && (is_local(new).await || !is_local(old).await) {
        return (file, None);
    }
    let warning = format!(
        "--advertise-address {new} is not a network address of this machine, so this master stays at {old}; correct the \
         flag, or remove the master and join it again"
    );
    (with_addresses(saved, &ServerConfig { advertise_address: old.clone(), ..config.clone() }, options), Some(warning))
}

/// Returns a warning if the saved address is not one of this machine's. Behind NAT that is correct, so it is kept.
pub(in crate::server) async fn foreign_address_warning(saved: &str) -> Option<String> {
    (!is_local(saved).await).then(|| {
        format!(
            "this master advertises {saved}, which is not an address of this machine; if its address has changed, start \
             it with the new one as --advertise-address"
        )
    })
}

/// Whether the address or name leads to one of this machine's interfaces.
pub(super) async fn is_local(host: &str) -> bool {
    let found = tokio::time::timeout(LOOKUP_TIMEOUT, tokio::net::lookup_host((host, 0))).await;
    found.into_iter().flatten().flatten().any(|address| UdpSocket::bind(address).is_ok())
}

/// Returns a warning for each flag that differs from a setting that cannot change.
pub(in crate::server) fn ignored_flags(
    file: &MasterFile,
    config: &ServerConfig,
    options: &StartOptions,
) -> Vec<String> {
    const RENAME: &str = "to rename a master, remove it and join it again";
    const RECREATE: &str = "a cluster's ranges are fixed when it is created";
    let v4 = |ranges: Cidrs| {
        ranges.v4.map_or_else(|| ranges.to_string(), |range| format!("{}/{}", range.network(), range.prefix()))
    };
    let settings = [
        ("name", config.name.clone(), file.name.clone(), RENAME),
        ("cluster-cidr", v4(config.cluster_cidr), v4(file.pod_cidrs()), RECREATE),
        ("service-cidr", v4(config.service_cidr), v4(file.service_cidrs()), RECREATE),
    ];
    settings
        .into_iter()
        .filter(|(flag, given, saved, _)| given != saved && options.explicit_flags.contains(*flag))
        .map(|(flag, given, saved, note)| {
            format!("--{flag} {given} is ignored, and {saved} stays in effect: remove or correct the flag; {note}")
        })
        .collect()
}
