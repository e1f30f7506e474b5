# The pods whose OCI specifications are compared with those of containerd's CRI plugin.
#
#   image        fields of the image's configuration, over {Cmd: [sleep, "600"], Env: [PATH=/bin]}. Its users are root and web (101:102,
#                also in the group media, 50), and it has /data/seed.
#   linkedUsers  /etc/passwd and /etc/group are links, and name app (1234:4321, also in the group 60)
#   container    fields of the container; with restartPolicy: Always it is a sidecar
#   pod          fields of the pod's spec; HOST/ is a directory of the node
rows:
- {name: plain}

# What runs
- {name: command, container: {command: [sleep, "601"]}, image: {Entrypoint: ["false"]}}
- {name: args, container: {args: ["602"]}, image: {Entrypoint: [sleep], Cmd: ["1"]}}
- {name: empty-args, container: {args: []}}
- {name: entrypoint-and-cmd, image: {Entrypoint: [sleep], Cmd: ["603"]}}
- {name: cleared-entrypoint, image: {Entrypoint: [""]}}
- {name: cleared-entrypoint-with-args, container: {args: [sleep, "604"]}, image: {Entrypoint: [""]}}
- {name: no-command, image: {Entrypoint: [""], Cmd: null}}
- {name: working-dir-of-image, image: {WorkingDir: /srv/app}}
- {name: working-dir, container: {workingDir: /data}, image: {WorkingDir: /srv/app}}

# Environment
- name: variables
  image: {Env: [PATH=/bin, A=image, "B=x=y", EMPTY=]}
  container: {command: [sleep, $(TIME)], env: [{name: A, value: pod}, {name: TIME, value: "605"}, {name: C, value: $(A)}]}
- {name: no-path, image: {Env: null}}
- {name: hostname-of-image, image: {Env: [PATH=/bin, HOSTNAME=built]}}
- {name: hostname, pod: {hostname: web}}
- {name: terminal, container: {tty: true, stdin: true}}
- {name: own-term, container: {tty: true, stdin: true, env: [{name: TERM, value: vt100}]}}

# Users and groups
- {name: named-user, image: {User: web}}
- {name: numeric-user, image: {User: "101"}}
- {name: unlisted-user, image: {User: "7"}}
- {name: unknown-user, image: {User: nobody}}
- {name: user-and-group, image: {User: "web:media"}}
- {name: linked-named-user, image: {User: app}, linkedUsers: true}
- {name: linked-numeric-user, image: {User: "1234"}, linkedUsers: true}
- {name: run-as-user, container: {securityContext: {runAsUser: 101}}, image: {User: "7:8"}}
- {name: run-as-group, pod: {securityContext: {runAsGroup: 9}}, image: {User: web}}
- {name: container-over-pod, container: {securityContext: {runAsUser: 5}}, pod: {securityContext: {runAsUser: 4, runAsGroup: 6}}}
- {name: supplemental-groups, pod: {securityContext: {runAsUser: 101, fsGroup: 2000, supplementalGroups: [50, 3000]}}}

# Privileges
- name: file-capabilities
  container: {securityContext: {runAsUser: 101, allowPrivilegeEscalation: false, capabilities: {drop: [ALL], add: [NET_BIND_SERVICE]}}}
- {name: add-and-drop, container: {securityContext: {capabilities: {add: [net_admin, SYS_TIME], drop: [NET_RAW, SYS_TIME]}}}}
- {name: add-all, container: {securityContext: {capabilities: {add: [ALL], drop: [CHOWN]}}}}
- {name: add-and-drop-all, container: {securityContext: {capabilities: {add: [ALL], drop: [ALL]}}}}
- {name: prefixed-capability, container: {securityContext: {capabilities: {add: [CAP_NET_ADMIN]}}}}
- name: privileged
  container: {securityContext: {privileged: true, capabilities: {drop: [ALL]}, seccompProfile: {type: RuntimeDefault}}}
- {name: read-only-root, container: {securityContext: {readOnlyRootFilesystem: true}}}
- {name: unmasked, container: {securityContext: {procMount: Unmasked}}}
- {name: seccomp, pod: {securityContext: {seccompProfile: {type: RuntimeDefault}}}}
- {name: seccomp-with-all, container: {securityContext: {capabilities: {add: [ALL]}, seccompProfile: {type: RuntimeDefault}}}}

# Namespaces
- {name: host-network, pod: {hostNetwork: true}}
- {name: host-pid-and-ipc, pod: {hostPID: true, hostIPC: true}}
- {name: shared-processes, pod: {shareProcessNamespace: true}}

# Resources
- {name: guaranteed, container: {resources: {limits: {cpu: 1500m, memory: 64Mi}}}}
- {name: burstable, container: {resources: {requests: {cpu: 1m, memory: 128Mi}, limits: {memory: 200M}}}}
- {name: node-critical, pod: {priorityClassName: system-node-critical}}
- name: sidecar
  container: {restartPolicy: Always}
  pod: {containers: [{name: app, image: "cri:plain", imagePullPolicy: Never, resources: {requests: {memory: 256Mi}}}]}

# Volumes
- name: volumes
  container:
    terminationMessagePath: /tmp/message
    volumeMounts:
    - {name: scratch, mountPath: /srv/inner/}
    - {name: host, mountPath: /srv}
    - {name: host, mountPath: /part, subPath: part, readOnly: true}
    - {name: settings, mountPath: /settings}
    - {name: settings, mountPath: /etc/hosts, subPath: key}
    - {name: memory, mountPath: /dev/shm}
  pod:
    volumes:
    - {name: scratch, emptyDir: {}}
    - {name: memory, emptyDir: {medium: Memory}}
    - {name: host, hostPath: {path: HOST/files}}
    - {name: settings, configMap: {name: settings}}
- name: host-to-container
  container: {volumeMounts: [{name: host, mountPath: /host, mountPropagation: HostToContainer}]}
  pod: {volumes: [{name: host, hostPath: {path: HOST/files}}]}
- name: bidirectional
  container: {securityContext: {privileged: true}, volumeMounts: [{name: host, mountPath: /host, mountPropagation: Bidirectional}]}
  pod: {volumes: [{name: host, hostPath: {path: HOST/shared}}]}
- name: volume-at-dev
  container: {volumeMounts: [{name: host, mountPath: /dev}]}
  pod: {volumes: [{name: host, hostPath: {path: HOST/dev}}]}
- {name: image-volumes, image: {Volumes: {/data: {}, /data/inner: {}, /var/lib/docker/: {}}}}
- {name: image-volume-read-only-root, image: {Volumes: {/data: {}}}, container: {securityContext: {readOnlyRootFilesystem: true}}}
- name: image-volumes-and-volumes
  image: {Volumes: {/data: {}, /db/data: {}, /srv: {}}}
  container: {volumeMounts: [{name: a, mountPath: /data/}, {name: a, mountPath: /db}, {name: a, mountPath: /srv/inner}]}
  pod: {volumes: [{name: a, emptyDir: {}}]}
- {name: image-volume-of-systemd, image: {Volumes: {/sys/fs/cgroup: {}}}}
