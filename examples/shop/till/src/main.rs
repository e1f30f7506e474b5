//! The till of the sample shop: a web server that responds with its own name, so that a client can count the replicas.
//!
//! It needs no async runtime and no HTTP crate: one thread per connection, a fixed connection limit, and one request
//! per connection unless the client requests keep-alive. As PID 1 of its container it would ignore SIGTERM by default,
//! so it blocks the signal and waits for it. It then reports not ready, rejects new connections, drains the open ones
//! and exits.
//!
//! Environment variables: `PORT` (default 8080), `GREETING`, `HOSTNAME`.

mod connections;
mod request;
mod shutdown;

use std::io::Write;
use std::net::{TcpListener, TcpStream};
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use connections::Connections;
use request::Request;

/// Timeout for reading a request and for writing a response.
const IO_TIMEOUT: Duration = Duration::from_secs(5);
/// How long open connections are served after SIGTERM; less than a pod's default grace period of 30 s.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum number of connection threads. Further clients get a 503, so a flood does not consume memory.
const MAX_CONNECTIONS: usize = 256;

/// The server's configuration and state.
struct Till {
    name: String,
    greeting: String,
    connections: Connections,
}

fn main() -> ExitCode {
    match run() {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("till: {error}");
            ExitCode::FAILURE
        }
    }
}

fn run() -> std::io::Result<()> {
    let signals = shutdown::block()?;
    let till = Arc::new(Till {
        name: env_or("HOSTNAME", "till"),
        greeting: env_or("GREETING", "Welcome"),
        connections: Connections::new(MAX_CONNECTIONS),
    });
    let listener = TcpListener::bind(("0.0.0.0", port()?))?;
    eprintln!("till {} is open on {}", till.name, listener.local_addr()?);
    let acceptor_till = Arc::clone(&till);
    std::thread::spawn(move || accept_loop(&listener, &acceptor_till));
    shutdown::wait(&signals)?;
    drain(&till);
    Ok(())
}

fn env_or(name: &str, default: &str) -> String {
    std::env::var(name).unwrap_or_else(|_| default.to_owned())
}

fn port() -> std::io::Result<u16> {
    env_or("PORT", "8080").parse().map_err(|error| std::io::Error::other(format!("PORT is not a port number: {error}")))
}

fn drain(till: &Till) {
    eprintln!("till {} is shutting down with {} open connections", till.name, till.connections.active());
    till.connections.close();
    if !till.connections.wait_until_empty(DRAIN_TIMEOUT) {
        eprintln!("till {} is exiting with {} connections still open", till.name, till.connections.active());
    }
}

fn accept_loop(listener: &TcpListener, till: &Arc<Till>) {
    for stream in listener.incoming().filter_map(Result::ok) {
        if !till.connections.try_acquire() {
            log_error(write_response(
                &stream,
                "503 Service Unavailable",
                "This till is overloaded or shutting down.\n",
                false,
            ));
            continue;
        }
        let till = Arc::clone(till);
        std::thread::spawn(move || {
            log_error(serve(&stream, &till));
            till.connections.release();
        });
    }
}

/// A client that disconnects mid-request is logged and otherwise ignored.
fn log_error(result: std::io::Result<()>) {
    if let Err(error) = result {
        eprintln!("connection failed: {error}");
    }
}

fn serve(stream: &TcpStream, till: &Till) -> std::io::Result<()> {
    stream.set_read_timeout(Some(IO_TIMEOUT))?;
    while stream.peek(&mut [0])? > 0 {
        let Some(request) = Request::read(stream)? else {
            return write_response(stream, "400 Bad Request", "Malformed HTTP request.\n", false);
        };
        // Only GET keeps the connection: request bodies are not read, and responses to HEAD include a body, so either
        // would be mistaken for the next message.
        let keep_alive = request.keep_alive && request.method == "GET" && till.connections.is_open();
        let (status, body) = route(&request, till);
        write_response(stream, status, &body, keep_alive)?;
        if !keep_alive {
            break;
        }
    }
    Ok(())
}

fn route(request: &Request, till: &Till) -> (&'static str, String) {
    let (status, body) = match (request.method.as_str(), request.path.as_str()) {
        ("GET" | "HEAD", "/healthz") => ("200 OK", "ok\n"),
        ("GET" | "HEAD", "/readyz") if till.connections.is_open() => ("200 OK", "ok\n"),
        ("GET" | "HEAD", "/readyz") => ("503 Service Unavailable", "closing\n"),
        ("GET" | "HEAD", "/") => return ("200 OK", format!("{} from {}\n", till.greeting, till.name)),
        ("GET" | "HEAD", _) => ("404 Not Found", "Not found.\n"),
        _ => ("405 Method Not Allowed", "Only GET is served here.\n"),
    };
    (status, body.to_owned())
}

fn write_response(mut stream: &TcpStream, status: &str, body: &str, keep_alive: bool) -> std::io::Result<()> {
    stream.set_write_timeout(Some(IO_TIMEOUT))?;
    let (length, connection) = (body.len(), if keep_alive { "keep-alive" } else { "close" });
    write!(
        stream,
        "HTTP/1.1 {status}\r\nContent-Type: text/plain; charset=utf-8\r\nContent-Length: {length}\r\nConnection: {connection}\r\n\r\n{body}"
    )?;
    stream.flush()
}
