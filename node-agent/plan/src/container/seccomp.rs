//! Selects a container's seccomp profile, and defines the system calls that `RuntimeDefault` allows.
//!
//! These are the calls that ordinary applications need. Excluded are calls that reach beyond the container (kernel
//! modules, mounts, clocks, keys, new namespaces), kernel interfaces that few applications need and many exploits use,
//! and anything added by newer kernels. A capability that exists for such calls enables them. Denied calls fail with
//! `EPERM`, except that `clone3` and calls newer than all listed here fail with `ENOSYS`, so that applications fall
//! back to older ones.

use std::collections::BTreeSet;

use k8s_openapi::api::core::v1::{Container, PodSpec};

/// The calls allowed in all containers. Those that are unknown on the node's architecture or kernel are skipped.
const ALLOWED: [&str; 8] = [
    // Files by path.
    "access chdir chmod chown chown32 creat execve execveat faccessat faccessat2 fchmodat fchmodat2 fchownat \
     fstatat64 futimesat getcwd getxattr getxattrat inotify_add_watch lchown lchown32 lgetxattr link linkat listmount \
     listxattr listxattrat llistxattr lremovexattr lsetxattr lstat lstat64 mkdir mkdirat mknod mknodat \
     name_to_handle_at newfstatat open openat openat2 readlink readlinkat removexattr removexattrat rename renameat \
     renameat2 rmdir setxattr setxattrat stat stat64 statfs statfs64 statmount statx symlink symlinkat truncate \
     truncate64 umask unlink unlinkat utime utimensat utimensat_time64 utimes",
    // Open files.
    "arm_fadvise64_64 arm_sync_file_range cachestat close close_range copy_file_range dup dup2 dup3 fadvise64 \
     fadvise64_64 fallocate fanotify_mark fchdir fchmod fchown fchown32 fcntl fcntl64 fdatasync fgetxattr flistxattr \
     flock fremovexattr fsetxattr fstat fstat64 fstatfs fstatfs64 fsync ftruncate ftruncate64 getdents getdents64 \
     inotify_init inotify_init1 inotify_rm_watch io_cancel io_destroy io_getevents io_pgetevents io_pgetevents_time64 \
     io_setup io_submit ioctl _llseek lseek pipe pipe2 pread64 preadv preadv2 pwrite64 pwritev pwritev2 read \
     readahead readv sendfile sendfile64 splice sync sync_file_range sync_file_range2 syncfs tee vmsplice write \
     writev",
    // Memory.
    "brk get_mempolicy madvise map_shadow_stack mbind membarrier memfd_create memfd_secret mincore mlock mlock2 \
     mlockall mmap mmap2 mprotect mremap mseal msync munlock munlockall munmap pkey_alloc pkey_free pkey_mprotect \
     remap_file_pages set_mempolicy set_mempolicy_home_node",
    // Processes and their credentials.
    "arch_prctl capget capset exit exit_group fork futex futex_requeue futex_time64 futex_wait futex_waitv futex_wake \
     get_robust_list get_thread_area getcpu getegid getegid32 geteuid geteuid32 getgid getgid32 getgroups getgroups32 \
     getpgid getpgrp getpid getppid getpriority getresgid getresgid32 getresuid getresuid32 getrlimit getrusage \
     getsid gettid getuid getuid32 ioprio_get ioprio_set landlock_add_rule landlock_create_ruleset \
     landlock_restrict_self lsm_get_self_attr lsm_list_modules lsm_set_self_attr modify_ldt pidfd_open prctl \
     prlimit64 process_mrelease process_vm_readv process_vm_writev ptrace rseq sched_get_priority_max \
     sched_get_priority_min sched_getaffinity sched_getattr sched_getparam sched_getscheduler sched_rr_get_interval \
     sched_rr_get_interval_time64 sched_setaffinity sched_setattr sched_setparam sched_setscheduler sched_yield \
     seccomp set_robust_list set_thread_area set_tid_address set_tls setfsgid setfsgid32 setfsuid setfsuid32 setgid \
     setgid32 setgroups setgroups32 setpgid setpriority setregid setregid32 setresgid setresgid32 setresuid \
     setresuid32 setreuid setreuid32 setrlimit setsid setuid setuid32 ugetrlimit vfork wait4 waitid waitpid",
    // Signals and event polling.
    "breakpoint epoll_create epoll_create1 epoll_ctl epoll_ctl_old epoll_pwait epoll_pwait2 epoll_wait epoll_wait_old \
     eventfd eventfd2 kill _newselect pause pidfd_send_signal poll ppoll ppoll_time64 pselect6 pselect6_time64 \
     restart_syscall rt_sigaction rt_sigpending rt_sigprocmask rt_sigqueueinfo rt_sigreturn rt_sigsuspend \
     rt_sigtimedwait rt_sigtimedwait_time64 rt_tgsigqueueinfo select sigaltstack signalfd signalfd4 sigprocmask \
     sigreturn tgkill tkill uretprobe",
    // Time.
    "adjtimex alarm clock_adjtime clock_adjtime64 clock_getres clock_getres_time64 clock_gettime clock_gettime64 \
     clock_nanosleep clock_nanosleep_time64 getitimer gettimeofday nanosleep setitimer time timer_create timer_delete \
     timer_getoverrun timer_gettime timer_gettime64 timer_settime timer_settime64 timerfd_create timerfd_gettime \
     timerfd_gettime64 timerfd_settime timerfd_settime64 times",
    // Sockets, queues and shared memory.
    "accept accept4 bind connect getpeername getsockname getsockopt ipc listen mq_getsetattr mq_notify mq_open \
     mq_timedreceive mq_timedreceive_time64 mq_timedsend mq_timedsend_time64 mq_unlink msgctl msgget msgrcv msgsnd \
     recv recvfrom recvmmsg recvmmsg_time64 recvmsg semctl semget semop semtimedop semtimedop_time64 send sendmmsg \
     sendmsg sendto setsockopt shmat shmctl shmdt shmget shutdown socketcall socketpair",
    // System information.
    "cacheflush getrandom sysinfo uname",
];

/// Calls that are allowed with any of the listed capabilities.
const BY_CAPABILITY: [(&[&str], &str); 13] = [
    (
        &["CAP_SYS_ADMIN"],
        "clone clone3 fanotify_init fsconfig fsmount fsopen fspick lookup_dcookie mount mount_setattr move_mount \
         open_tree pivot_root quotactl quotactl_fd setdomainname sethostname setns swapoff swapon umount umount2 \
         unshare",
    ),
    (&["CAP_SYS_ADMIN", "CAP_BPF"], "bpf"),
    (&["CAP_SYS_ADMIN", "CAP_PERFMON"], "perf_event_open"),
    (&["CAP_SYS_ADMIN", "CAP_SYSLOG"], "syslog"),
    (&["CAP_SYS_BOOT"], "kexec_file_load kexec_load reboot"),
    (&["CAP_SYS_CHROOT"], "chroot"),
    (&["CAP_SYS_MODULE"], "delete_module finit_module init_module"),
    (&["CAP_SYS_PACCT"], "acct"),
    (&["CAP_SYS_PTRACE"], "kcmp pidfd_getfd process_madvise"),
    (&["CAP_SYS_RAWIO"], "ioperm iopl"),
    (&["CAP_SYS_TIME"], "clock_settime clock_settime64 settimeofday stime"),
    (&["CAP_SYS_TTY_CONFIG"], "vhangup"),
    (&["CAP_DAC_READ_SEARCH"], "open_by_handle_at"),
];

/// A container's seccomp profile.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Profile {
    /// Every system call is allowed.
    #[default]
    Unconfined,
    /// The profile defined in this module.
    RuntimeDefault,
    /// A file in the node's seccomp profile directory.
    Localhost(String),
}

/// Returns the container's profile: its own, or else its pod's. Privileged containers are unconfined.
pub fn profile(spec: &PodSpec, container: &Container) -> Profile {
    let container_context = container.security_context.as_ref();
    let pod = spec.security_context.as_ref().and_then(|context| context.seccomp_profile.as_ref());
    let profile = container_context.and_then(|context| context.seccomp_profile.as_ref()).or(pod);
    let privileged = container_context.and_then(|context| context.privileged) == Some(true);
    match profile.filter(|_| !privileged) {
        Some(profile) if profile.type_ == "RuntimeDefault" => Profile::RuntimeDefault,
        Some(profile) if profile.type_ == "Localhost" => {
            Profile::Localhost(profile.localhost_profile.clone().unwrap_or_default())
        }
        _ => Profile::Unconfined,
    }
}

/// Returns the system calls that a container with these capabilities may use with any arguments.
pub fn allowed(capabilities: &BTreeSet<String>) -> Vec<&'static str> {
    let has_any = |names: &[&str]| names.iter().any(|name| capabilities.contains(*name));
    let granted = BY_CAPABILITY.into_iter().filter(|(names, _)| has_any(names)).map(|(_, calls)| calls);
    ALLOWED.into_iter().chain(granted).flat_map(str::split_whitespace).collect()
}

/// Whether a container with these capabilities may create namespaces.
pub fn may_create_namespaces(capabilities: &BTreeSet<String>) -> bool {
    capabilities.contains("CAP_SYS_ADMIN")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn capability_enables_its_system_calls() {
        let with = |capabilities: &[&str]| allowed(&capabilities.iter().map(|name| (*name).to_owned()).collect());
        let none = with(&[]);
        assert!(["openat", "futex", "clock_adjtime", "waitpid"].iter().all(|call| none.contains(call)));
        assert!(
            !["mount", "clone", "bpf", "keyctl", "io_uring_setup", "reboot"].iter().any(|call| none.contains(call))
        );
        let admin = with(&["CAP_SYS_ADMIN"]);
        assert!(admin.contains(&"mount") && admin.contains(&"bpf") && !admin.contains(&"reboot"));
        assert_eq!(with(&["CAP_BPF"])[none.len()..], ["bpf"]);
    }

    #[test]
    fn container_profile_overrides_the_pod_and_privileged_is_unconfined() {
        let effective = |pod: &str, container_context: serde_json::Value| {
            let spec = serde_json::json!({"securityContext": {"seccompProfile": {"type": pod}}, "containers": []});
            let container = serde_json::json!({"name": "c", "securityContext": container_context});
            profile(&serde_json::from_value(spec).unwrap(), &serde_json::from_value(container).unwrap())
        };
        let container_context =
            |type_: &str| serde_json::json!({"seccompProfile": {"type": type_, "localhostProfile": "a.json"}});
        assert_eq!(effective("RuntimeDefault", serde_json::json!({})), Profile::RuntimeDefault);
        assert_eq!(effective("RuntimeDefault", container_context("Unconfined")), Profile::Unconfined);
        assert_eq!(effective("Unconfined", container_context("RuntimeDefault")), Profile::RuntimeDefault);
        assert_eq!(
            effective("RuntimeDefault", container_context("Localhost")),
            Profile::Localhost("a.json".to_owned())
        );
        assert_eq!(effective("RuntimeDefault", serde_json::json!({"privileged": true})), Profile::Unconfined);
    }
}
