//! The executable of a pod's init process: PID 1 of a PID namespace that containers share.
//!
//! It ignores SIGCHLD, so that the kernel reaps its children, and then sleeps forever. That takes two system calls, so
//! the executable is generated here, in less than 300 bytes, instead of being a copy of the agent's. Containers with
//! ptrace permission can read this process's memory and file, which contain nothing. It uses a few kilobytes of memory
//! per pod.

pub use crate::compat::deprecated_sandbox_init_aliases::*;

/// The executable's load address.
const LOAD_ADDRESS: u64 = 0x40_0000;
/// ELF header and one program header.
const HEADERS_LEN: usize = 64 + 56;

/// `EM_X86_64` or `EM_AARCH64`, and the instructions: `rt_sigaction(SIGCHLD, &ACTION, NULL, 8)`, then `pause` or
/// `ppoll` in a loop. [`ACTION`] follows them immediately.
#[cfg(target_arch = "x86_64")]
const MACHINE: (u16, &[u8]) = (
    62,
    &[
        0x6a, 0x0d, 0x58, // push 13; pop rax
        0x6a, 0x11, 0x5f, // push 17; pop rdi
        0x48, 0x8d, 0x35, 15, 0, 0, 0, // lea rsi, [rip + 15]
        0x31, 0xd2, // xor edx, edx
        0x6a, 0x08, 0x41, 0x5a, // push 8; pop r10
        0x0f, 0x05, // syscall
        0x6a, 0x22, 0x58, // again: push 34; pop rax
        0x0f, 0x05, // syscall
        0xeb, 0xf9, // jmp again
    ],
);
#[cfg(target_arch = "aarch64")]
const MACHINE: (u16, &[u8]) = (
    183,
    &[
        0xc8, 0x10, 0x80, 0xd2, // mov x8, 134
        0x20, 0x02, 0x80, 0xd2, // mov x0, 17
        0x61, 0x01, 0x00, 0x10, // adr x1, . + 44
        0x02, 0x00, 0x80, 0xd2, // mov x2, 0
        0x03, 0x01, 0x80, 0xd2, // mov x3, 8
        0x01, 0x00, 0x00, 0xd4, // svc 0
        0x28, 0x09, 0x80, 0xd2, // again: mov x8, 73
        0x00, 0x00, 0x80, 0xd2, // mov x0, 0
        0x01, 0x00, 0x80, 0xd2, // mov x1, 0
        0x02, 0x00, 0x80, 0xd2, // mov x2, 0
        0x03, 0x00, 0x80, 0xd2, // mov x3, 0
        0x01, 0x00, 0x00, 0xd4, // svc 0
        0xfa, 0xff, 0xff, 0x17, // b again
    ],
);

/// The kernel's `struct sigaction`: `SIG_IGN`, no flags, no restorer, no mask.
const ACTION: [u64; 4] = [1, 0, 0, 0];

/// Generates the ELF file.
pub fn executable() -> Vec<u8> {
    let (machine, code) = MACHINE;
    let length = (HEADERS_LEN + code.len() + size_of_val(&ACTION)) as u64;
    let entry = LOAD_ADDRESS + HEADERS_LEN as u64;
    let mut file = b"\x7fELF\x02\x01\x01".to_vec(); // 64 bits, little-endian
    file.resize(16, 0);
    let mut put = |fields: &[(u64, usize)]| {
        fields.iter().for_each(|(value, size)| file.extend(&value.to_le_bytes()[..*size]));
    };
    // ELF header: executable type, machine, entry, program headers right after it, no sections, flags, sizes and
    // counts.
    put(&[(2, 2), (machine.into(), 2), (1, 4), (entry, 8), (64, 8), (0, 8), (0, 4)]);
    put(&[(64, 2), (56, 2), (1, 2), (0, 2), (0, 2), (0, 2)]);
    // Program header that loads the whole file, readable and executable: type, flags, offset, addresses, sizes,
    // alignment.
    put(&[(1, 4), (5, 4), (0, 8), (LOAD_ADDRESS, 8), (LOAD_ADDRESS, 8), (length, 8), (length, 8), (0x1_0000, 8)]);
    file.extend(code);
    file.extend(ACTION.iter().flat_map(|word| word.to_le_bytes()));
    file
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;
    use std::time::Duration;

    use xebec_test_support::wait;

    use super::*;

    #[test]
    fn init_ignores_sigchld_and_sleeps() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("init");
        std::fs::write(&path, executable()).unwrap();
        std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o555)).unwrap();
        let mut process = std::process::Command::new(&path).spawn().unwrap();
        let status = format!("/proc/{}/status", process.id());
        let ignores = |status: &str| {
            let mask = status.lines().find_map(|line| line.strip_prefix("SigIgn:")).unwrap_or_default();
            u64::from_str_radix(mask.trim(), 16).is_ok_and(|mask| mask & (1 << (libc::SIGCHLD - 1)) != 0)
        };
        let is_waiting =
            || std::fs::read_to_string(&status).is_ok_and(|status| ignores(&status) && status.contains("S (sleeping)"));
        assert!(wait::becomes_true(Duration::from_secs(30), is_waiting), "the init process did not reach its sleep");
        assert!(process.try_wait().unwrap().is_none());
        process.kill().unwrap();
        process.wait().unwrap();
    }
}
