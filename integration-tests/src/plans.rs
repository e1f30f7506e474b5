//! The host layouts of all test clusters. They can coexist on one machine.

pub use crate::compat::deprecated_plans_aliases::*;
use crate::hosts::{ClusterPlan, IpFamilies};

/// Returns every plan except the additional ones of [`scenarios`].
pub fn all() -> [ClusterPlan; 14] {
    [
        up(),
        test(),
        busy(),
        conformance(),
        upgrade(),
        dev(),
        dual_stack(),
        ipv6_only(),
        cni_plugins(),
        package(),
        churn(),
        node(),
        network(),
        installed(),
    ]
}

/// For `cargo xtask up`.
pub fn up() -> ClusterPlan {
    ClusterPlan {
        prefix: "xebec-up".to_owned(),
        subnet: [10, 89, 0],
        masters: 3,
        workers: 2,
        families: IpFamilies::Ipv4,
    }
}

/// For the cluster scenarios.
pub fn test() -> ClusterPlan {
    ClusterPlan {
        prefix: "xebec-test".to_owned(),
        subnet: [10, 90, 0],
        masters: 3,
        workers: 2,
        families: IpFamilies::Ipv4,
    }
}

/// For cluster scenarios that run at the same time. The first is [`test()`].
pub fn scenarios() -> Vec<ClusterPlan> {
    let additional = |prefix: &str, subnet| ClusterPlan { prefix: prefix.to_owned(), subnet, ..test() };
    vec![test(), additional("xebec-tst2", [10, 103, 0]), additional("xebec-tst3", [10, 104, 0])]
}

/// For `cargo xtask bench busy`.
pub fn busy() -> ClusterPlan {
    ClusterPlan {
        prefix: "xebec-busy".to_owned(),
        subnet: [10, 91, 0],
        masters: 3,
        workers: 2,
        families: IpFamilies::Ipv4,
    }
}

/// For `cargo xtask conformance`.
pub fn conformance() -> ClusterPlan {
    ClusterPlan {
        prefix: "xebec-k8s".to_owned(),
        subnet: [10, 92, 0],
        masters: 3,
        workers: 2,
        families: IpFamilies::Ipv4,
    }
}

/// For `cargo xtask upgrade`.
pub fn upgrade() -> ClusterPlan {
    ClusterPlan {
        prefix: "xebec-next".to_owned(),
        subnet: [10, 93, 0],
        masters: 3,
        workers: 2,
        families: IpFamilies::Ipv4,
    }
}

/// For the `xebec dev` scenario, which runs a master and a worker on one host.
pub fn dev() -> ClusterPlan {
    ClusterPlan {
        prefix: "xebec-dev".to_owned(),
        subnet: [10, 94, 0],
        masters: 0,
        workers: 1,
        families: IpFamilies::Ipv4,
    }
}

/// For the dual-stack scenario.
pub fn dual_stack() -> ClusterPlan {
    ClusterPlan {
        prefix: "xebec-both".to_owned(),
        subnet: [10, 95, 0],
        masters: 1,
        workers: 2,
        families: IpFamilies::Both,
    }
}

/// For the IPv6-only scenario.
pub fn ipv6_only() -> ClusterPlan {
    ClusterPlan {
        prefix: "xebec-six".to_owned(),
        subnet: [10, 101, 0],
        masters: 2,
        workers: 2,
        families: IpFamilies::Ipv6,
    }
}

/// For the CNI plugin scenario.
pub fn cni_plugins() -> ClusterPlan {
    ClusterPlan {
        prefix: "xebec-cni".to_owned(),
        subnet: [10, 102, 0],
        masters: 1,
        workers: 1,
        families: IpFamilies::Ipv4,
    }
}

/// For `cargo xtask package --check`, which runs one machine at a time.
pub fn package() -> ClusterPlan {
    ClusterPlan {
        prefix: "xebec-pack".to_owned(),
        subnet: [10, 99, 0],
        masters: 0,
        workers: 1,
        families: IpFamilies::Ipv4,
    }
}

/// For `cargo xtask bench node`.
pub fn node() -> ClusterPlan {
    ClusterPlan {
        prefix: "xebec-node".to_owned(),
        subnet: [10, 97, 0],
        masters: 1,
        workers: 1,
        families: IpFamilies::Ipv4,
    }
}

/// For `cargo xtask bench network`: two nodes, a host for kube-proxy, and a host for servers.
pub fn network() -> ClusterPlan {
    ClusterPlan {
        prefix: "xebec-net".to_owned(),
        subnet: [10, 98, 0],
        masters: 1,
        workers: 4,
        families: IpFamilies::Ipv4,
    }
}

/// For `cargo xtask churn`.
pub fn churn() -> ClusterPlan {
    ClusterPlan {
        prefix: "xebec-turn".to_owned(),
        subnet: [10, 96, 0],
        masters: 3,
        workers: 2,
        families: IpFamilies::Ipv4,
    }
}

/// For the `xebec install` scenario, whose machines are started by systemd.
pub fn installed() -> ClusterPlan {
    ClusterPlan {
        prefix: "xebec-inst".to_owned(),
        subnet: [10, 100, 0],
        masters: 1,
        workers: 1,
        families: IpFamilies::Ipv4,
    }
}
