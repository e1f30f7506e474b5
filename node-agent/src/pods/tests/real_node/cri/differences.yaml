# Where the OCI specification of a container is meant to differ from that of containerd's CRI plugin. The test fails on a difference that no
# row covers, and on a field or pod of a row that does not differ.
#
#   fields       as fields.rs names them; a final * stands for any ending
#   pods         of pods.yaml; without it, any
#   xebec, cri   the value on that side, or "absent"; without it, any
#   requiredOn   for what depends on containerd's release: the releases on which it must occur. It is accepted on others. Empty if it
#                depends on the machine.
rows:
# No effect on the container
- fields: [ociVersion]
  reason: Xebec uses nothing that is newer than 1.0.2, which every supported runtime accepts.
- fields: [annotations.io.kubernetes.cri.*]
  xebec: absent
  reason: They indicate to a shim which sandbox to join, and there is no pause container. Pods of runtimes with sandboxes get those that the shim needs.
- fields: [annotations.io.containerd.runc.v2.group]
  cri: absent
  reason: Without a sandbox, this makes the containers of a pod share one shim.
- fields: [hostname]
  cri: absent
  reason: The plugin sets it in the pause container. It is the same name in the same UTS namespace.
- fields: [linux.devices./dev/ptmx.*]
  pods: [privileged, bidirectional]
  xebec: absent
  reason: The runtime makes /dev/ptmx a link into the container's own devpts, whether or not the node's device is listed.
- fields: [process.apparmorProfile]
  cri: absent
  requiredOn: []
  reason: The test keeps the plugin from loading its profile into the machine's kernel. Xebec's default profile has its own name.
- fields: [linux.resources.unified.memory.swap.max]
  xebec: absent
  requiredOn: []
  reason: With cgroups of version 2, the agent writes it into the pod's cgroup, and into the container's where pods may swap.
- fields: [mounts./sys/fs/cgroup]
  pods: [privileged, bidirectional]
  requiredOn: []
  reason: containerd 2.3 repeats the options nsdelegate and memory_recursiveprot of a node that has them.

# Xebec follows what the author wrote
- fields: [process.user.gid, process.user.additionalGids.102]
  pods: [user-and-group]
  reason: The group in the image's USER is used, as Docker does. CRI's image status has no field for it, so a kubelet loses it.
- fields: [process.capabilities.*]
  pods: [prefixed-capability]
  xebec: "true"
  cri: absent
  reason: A name that begins with CAP_ means that capability.
- fields: [process.capabilities.*]
  pods: [prefixed-capability]
  xebec: absent
  cri: "true"
  requiredOn: ["1.6"]
  reason: The plugin makes CAP_CAP_NET_ADMIN of it, which runc ignores.
- fields: [process.env.HOSTNAME]
  pods: [host-network]
  xebec: n1
  reason: On the node's network it is the Node's name, which is the machine's host name unless --node-name overrides it.

# Volumes of images
- fields: [mounts./db/data]
  pods: [image-volumes-and-volumes]
  xebec: absent
  reason: A VOLUME inside a volume of the pod would send data that is meant to be kept to a directory that is deleted with the container.
- fields: [mounts./sys/fs/cgroup]
  pods: [image-volume-of-systemd]
  reason: An empty directory does not replace a file system of the kernel.

# The seccomp profile RuntimeDefault
- fields: [linux.seccomp.io_uring_enter, linux.seccomp.io_uring_register, linux.seccomp.io_uring_setup]
  xebec: absent
  requiredOn: ["1.6", "1.7"]
  reason: Refused as by containerd 2, because of io_uring's record of exploits.
- fields: [linux.seccomp.socket(38), linux.seccomp.socket(40)]
  xebec: absent
  requiredOn: []
  reason: AF_ALG and AF_VSOCK are refused, as by containerd's latest patch releases.
- fields:
  - linux.seccomp.cachestat
  - linux.seccomp.fchmodat2
  - linux.seccomp.futex_requeue
  - linux.seccomp.futex_wait
  - linux.seccomp.futex_wake
  - linux.seccomp.getxattrat
  - linux.seccomp.listmount
  - linux.seccomp.listxattrat
  - linux.seccomp.lsm_get_self_attr
  - linux.seccomp.lsm_list_modules
  - linux.seccomp.lsm_set_self_attr
  - linux.seccomp.map_shadow_stack
  - linux.seccomp.mseal
  - linux.seccomp.name_to_handle_at
  - linux.seccomp.process_vm_readv
  - linux.seccomp.process_vm_writev
  - linux.seccomp.removexattrat
  - linux.seccomp.setxattrat
  - linux.seccomp.statmount
  - linux.seccomp.uretprobe
  xebec: ALLOW
  cri: absent
  requiredOn: ["1.6"]
  reason: Allowed as by the latest containerd.
- fields: [linux.seccomp.get_mempolicy, linux.seccomp.mbind, linux.seccomp.set_mempolicy, linux.seccomp.set_mempolicy_home_node]
  xebec: ALLOW
  cri: absent
  reason: Allowed without CAP_SYS_NICE. Databases place their own memory on NUMA nodes, and the kernel checks what concerns others.
- fields:
  - linux.seccomp.arm_fadvise64_64
  - linux.seccomp.arm_sync_file_range
  - linux.seccomp.breakpoint
  - linux.seccomp.cacheflush
  - linux.seccomp.set_tls
  - linux.seccomp.sync_file_range2
  xebec: ALLOW
  cri: absent
  reason: One list serves all processors. These exist only on ARM, where the plugin allows them too.
- fields: [linux.seccomp.kexec_file_load, linux.seccomp.kexec_load, linux.seccomp.pivot_root, linux.seccomp.swapoff, linux.seccomp.swapon]
  pods: [seccomp-with-all]
  xebec: ALLOW
  cri: absent
  reason: A container that was given CAP_SYS_BOOT or CAP_SYS_ADMIN may use the calls that the capability exists for.
