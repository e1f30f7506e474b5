//! Deterministic time and randomness for simulation threads.
//!
//! Libraries get the time and random bytes from the C library, for example for hash map keys and election timeouts.
//! This binary overrides those functions: on a simulation thread they use the simulation's clock and seed, and on all
//! other threads they call the kernel. Each simulation has its own thread, because the thread-local state of libraries
//! (keys, generators) must be fresh for each seed. A seed thus produces the same history regardless of what ran before
//! it or runs concurrently.
#![allow(unsafe_code, reason = "overriding C library functions requires unsafe code")]

use std::cell::Cell;
use std::ffi::{c_int, c_long, c_uint, c_void};
use std::sync::{Once, mpsc};
use std::time::{Duration, Instant};

use crate::rng::SeededRng;

/// The simulated clock starts here, so that earlier instants can be represented.
const CLOCK_START: Duration = Duration::from_secs(1_000_000);

/// Receives the message of a panic.
type PanicReporter = Box<dyn Fn(String)>;

thread_local! {
    static PANIC_REPORTER: Cell<Option<PanicReporter>> = const { Cell::new(None) };
    static ENTROPY: Cell<Option<SeededRng>> = const { Cell::new(None) };
    static START: Cell<Option<Instant>> = const { Cell::new(None) };
    static READING_CLOCK: Cell<bool> = const { Cell::new(false) };
    static PANICKED: Cell<bool> = const { Cell::new(false) };
}

/// Runs a simulation on its own thread. The error is the message of a panic on that thread, usually in a member. The
/// thread is then parked forever with its state intact, because unwinding in the middle of a step would panic again and
/// abort the process. It is parked where unwinding would start, not in the panic hook: replacing the hook blocks until
/// running hooks return, and the test harness replaces it on exit.
pub(crate) fn simulated<T: Send + 'static>(seed: u64, run: impl FnOnce() -> T + Send + 'static) -> Result<T, String> {
    static HOOKED: Once = Once::new();
    HOOKED.call_once(install_panic_hook);
    let (sender, receiver) = mpsc::channel();
    let thread_main = move || {
        let panic_sender = sender.clone();
        // The caller is blocked on the receiver until the simulation ends.
        PANIC_REPORTER.set(Some(Box::new(move |message| drop(panic_sender.send(Err(message))))));
        ENTROPY.set(Some(SeededRng::new(seed)));
        START.set(Some(Instant::now()));
        drop(sender.send(Ok(run())));
    };
    // The thread name puts the seed into panic messages.
    let thread = std::thread::Builder::new().name(format!("seed {seed}"));
    let thread = thread.spawn(thread_main).expect("failed to spawn the simulation thread");
    let outcome = receiver.recv().unwrap_or_else(|error| Err(error.to_string()));
    if outcome.is_ok() {
        thread.join().expect("the thread of a finished simulation exits");
    }
    outcome
}

fn install_panic_hook() {
    let previous_hook = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        previous_hook(panic);
        let Some(report) = PANIC_REPORTER.take() else { return };
        report(panic.to_string());
        PANICKED.set(true);
    }));
}

/// The entry point of unwinding, called after the panic hook.
///
/// # Safety
/// Same as for the unwinder's function.
#[unsafe(no_mangle)]
unsafe extern "C-unwind" fn _Unwind_RaiseException(exception: *mut c_void) -> c_int {
    while PANICKED.get() {
        std::thread::park();
    }
    // SAFETY: the name is a C string, and the unwinder follows this binary in the link order.
    let unwinder = unsafe { libc::dlsym(libc::RTLD_NEXT, c"_Unwind_RaiseException".as_ptr()) };
    assert!(!unwinder.is_null(), "Rust's own panics need the unwinder");
    // SAFETY: this is its signature.
    let unwind: unsafe extern "C-unwind" fn(*mut c_void) -> c_int = unsafe { std::mem::transmute(unwinder) };
    // SAFETY: the arguments are passed through unchanged.
    unsafe { unwind(exception) }
}

fn is_simulated() -> bool {
    ENTROPY.get().is_some()
}

/// Returns the simulated time, which is the clock of the current tokio runtime.
fn simulated_time() -> Duration {
    let start = START.get().filter(|_| !READING_CLOCK.replace(true));
    let Some(start) = start else { return CLOCK_START };
    let running = tokio::runtime::Handle::try_current().is_ok();
    let elapsed = if running { tokio::time::Instant::now().into_std().duration_since(start) } else { Duration::ZERO };
    READING_CLOCK.set(false);
    CLOCK_START + elapsed
}

/// Fills the buffer from the simulation's seed. Returns `false` if this is not a simulation thread.
fn fill(buffer: *mut c_void, length: usize) -> bool {
    let Some(mut rng) = ENTROPY.get() else { return false };
    // SAFETY: the caller provides a buffer of this length, as getrandom(2) requires.
    let bytes = unsafe { std::slice::from_raw_parts_mut(buffer.cast::<u8>(), length) };
    for chunk in bytes.chunks_mut(8) {
        chunk.copy_from_slice(&rng.next().to_le_bytes()[..chunk.len()]);
    }
    ENTROPY.set(Some(rng));
    true
}

/// clock_gettime(3).
///
/// # Safety
/// Same as for the C library's function.
#[unsafe(no_mangle)]
unsafe extern "C" fn clock_gettime(clock: libc::clockid_t, out: *mut libc::timespec) -> c_int {
    if !is_simulated() {
        // SAFETY: the arguments are passed through unchanged.
        return unsafe { syscall(libc::SYS_clock_gettime, clock as c_long, out as c_long, 0, 0, 0, 0) as c_int };
    }
    let now = simulated_time();
    let now = libc::timespec { tv_sec: now.as_secs() as libc::time_t, tv_nsec: c_long::from(now.subsec_nanos()) };
    // SAFETY: the caller provides a valid pointer for the result.
    unsafe { out.write(now) };
    0
}

/// getrandom(2).
///
/// # Safety
/// Same as for the C library's function.
#[unsafe(no_mangle)]
unsafe extern "C" fn getrandom(buffer: *mut c_void, length: usize, flags: c_uint) -> isize {
    // SAFETY: the arguments are passed through unchanged.
    unsafe { syscall(libc::SYS_getrandom, buffer as c_long, length as c_long, c_long::from(flags), 0, 0, 0) as isize }
}

/// syscall(2), which some libraries use to get random bytes. All other calls go to the kernel.
///
/// # Safety
/// Same as for the C library's function. That function is variadic; arguments that a caller omits are read as arbitrary
/// values, which the kernel ignores.
#[unsafe(no_mangle)]
unsafe extern "C" fn syscall(
    number: c_long,
    a: c_long,
    b: c_long,
    c: c_long,
    d: c_long,
    e: c_long,
    f: c_long,
) -> c_long {
    if number == libc::SYS_getrandom && fill(a as *mut c_void, b as usize) {
        return b;
    }
    // SAFETY: the arguments are passed through unchanged.
    let answer = unsafe { raw_syscall(number, [a, b, c, d, e, f]) };
    if (-4095..0).contains(&answer) {
        // SAFETY: errno is thread-local.
        unsafe { *libc::__errno_location() = -answer as c_int };
        return -1;
    }
    answer
}

#[cfg(target_arch = "x86_64")]
unsafe fn raw_syscall(number: c_long, [a, b, c, d, e, f]: [c_long; 6]) -> c_long {
    let answer;
    // SAFETY: this is the kernel's calling convention on this architecture.
    unsafe {
        std::arch::asm!(
            "syscall",
            inlateout("rax") number => answer,
            in("rdi") a, in("rsi") b, in("rdx") c, in("r10") d, in("r8") e, in("r9") f,
            lateout("rcx") _, lateout("r11") _,
            options(nostack),
        );
    }
    answer
}

#[cfg(target_arch = "aarch64")]
unsafe fn raw_syscall(number: c_long, [a, b, c, d, e, f]: [c_long; 6]) -> c_long {
    let answer;
    // SAFETY: this is the kernel's calling convention on this architecture.
    unsafe {
        std::arch::asm!(
            "svc 0",
            in("x8") number,
            inlateout("x0") a => answer,
            in("x1") b, in("x2") c, in("x3") d, in("x4") e, in("x5") f,
            options(nostack),
        );
    }
    answer
}
