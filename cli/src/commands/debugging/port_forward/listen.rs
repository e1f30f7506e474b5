//! Opens the local listeners.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use anyhow::{Context, Result};
use tokio::net::TcpListener;

use crate::args::ListenAddress;
use crate::print;

/// Listen addresses, each with whether binding it is required.
pub(super) type ListenAddresses = BTreeMap<IpAddr, bool>;

/// Expands the `--address` values. Explicit addresses are required; those of `localhost` are optional, because a
/// machine may lack an IP family.
pub(super) fn expand_addresses(addresses: &[ListenAddress]) -> ListenAddresses {
    let mut expand_addresses = ListenAddresses::new();
    for address in addresses {
        match address {
            ListenAddress::Ip(address) => {
                expand_addresses.insert(*address, true);
            }
            ListenAddress::Localhost => {
                for address in [IpAddr::from(Ipv4Addr::LOCALHOST), Ipv6Addr::LOCALHOST.into()] {
                    expand_addresses.entry(address).or_default();
                }
            }
        }
    }
    expand_addresses
}

/// Listens on the same port on all addresses. For port 0, that is the port assigned to the first.
pub(super) async fn listen(addresses: &ListenAddresses, mut port: u16) -> Result<Vec<TcpListener>> {
    let (mut listeners, mut failures) = (Vec::new(), Vec::new());
    for (address, is_required) in addresses {
        match TcpListener::bind((*address, port)).await {
            Ok(listener) => {
                port = listener.local_addr().context("find the local port")?.port();
                listeners.push(listener);
            }
            Err(error) if *is_required => return Err(listen_error(*address, port, error)),
            Err(error) => failures.push((*address, error)),
        }
    }
    if listeners.is_empty()
        && let Some((address, error)) = failures.drain(..).next()
    {
        return Err(listen_error(address, port, error));
    }
    // A client that connects to `localhost` might reach the other process.
    for (address, _) in failures.iter().filter(|(_, error)| error.kind() == ErrorKind::AddrInUse) {
        print::note(&format!("another process is listening on {}", SocketAddr::from((*address, port))));
    }
    Ok(listeners)
}

fn listen_error(address: IpAddr, port: u16, error: std::io::Error) -> anyhow::Error {
    anyhow::Error::new(error).context(format!("listen on port {port} of {address}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn expand_words(words: &[&str]) -> Vec<(String, bool)> {
        let addresses: Vec<ListenAddress> = words.iter().map(|word| word.parse().expect(word)).collect();
        expand_addresses(&addresses)
            .into_iter()
            .map(|(address, is_required)| (address.to_string(), is_required))
            .collect()
    }

    #[test]
    fn localhost_expands_to_optional_addresses_of_both_families() {
        let [v4, v6] = ["127.0.0.1", "::1"].map(str::to_owned);
        assert_eq!(expand_words(&["localhost"]), [(v4.clone(), false), (v6.clone(), false)]);
        assert_eq!(expand_words(&["::1", "localhost"]), [(v4.clone(), false), (v6, true)]);
        assert_eq!(expand_words(&["127.0.0.1"]), [(v4, true)]);
        assert!("example.org".parse::<ListenAddress>().is_err());
    }

    #[tokio::test]
    async fn all_addresses_get_one_port() {
        let localhost = expand_addresses(&[ListenAddress::Localhost]);
        let listeners = listen(&localhost, 0).await.expect("at least one IP family is available");
        let ports: Vec<u16> =
            listeners.iter().map(|listener| listener.local_addr().expect("a local address").port()).collect();
        assert!(ports[0] != 0 && ports.iter().all(|port| *port == ports[0]), "{ports:?}");
        let v4 = expand_addresses(&["127.0.0.1".parse().unwrap()]);
        assert!(listen(&v4, ports[0]).await.is_err(), "the port is in use");
    }
}
