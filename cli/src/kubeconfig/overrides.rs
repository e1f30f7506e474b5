//! Applies command-line flags over the kubeconfig, as kubectl does.

use std::collections::BTreeMap;

use super::KubeconfigError;
use super::model::{Cluster, Context, User};
use crate::args::ConfigOverrides;

pub(super) fn context(overrides: &ConfigOverrides, mut context: Context) -> Context {
    if let Some(cluster) = &overrides.cluster {
        context.cluster.clone_from(cluster);
    }
    if let Some(user) = &overrides.user {
        context.user.clone_from(user);
    }
    context
}

pub(super) fn cluster(overrides: &ConfigOverrides, mut cluster: Cluster) -> Cluster {
    if let Some(server) = &overrides.server {
        cluster.server.clone_from(server);
        cluster.tls_server_name = None; // It applied to the replaced server.
    }
    if overrides.tls_server_name.is_some() {
        cluster.tls_server_name.clone_from(&overrides.tls_server_name);
    }
    if overrides.certificate_authority.is_some() {
        cluster.certificate_authority.clone_from(&overrides.certificate_authority);
        cluster.certificate_authority_data = None;
        cluster.insecure_skip_tls_verify = false;
    }
    if let Some(skips) = overrides.insecure_skip_tls_verify {
        cluster.insecure_skip_tls_verify = skips;
        if skips && overrides.certificate_authority.is_none() {
            (cluster.certificate_authority, cluster.certificate_authority_data) = (None, None);
        }
    }
    cluster
}

/// Applies the user flags. An explicit certificate, token or password takes precedence over an exec plugin.
pub(super) fn user(overrides: &ConfigOverrides, mut user: User) -> Result<User, KubeconfigError> {
    let has_password = overrides.username.is_some() || overrides.password.is_some();
    if has_password && overrides.token.is_some() {
        return Err(KubeconfigError::Overrides { problem: "--token cannot be combined with --username or --password" });
    }
    if has_password || overrides.token.is_some() {
        // The server would authenticate a client certificate before the token or password.
        (user.client_certificate, user.client_certificate_data) = (None, None);
        (user.client_key, user.client_key_data) = (None, None);
        user.token.clone_from(&overrides.token);
        user.token_file = None;
    }
    user.username = overrides.username.clone().or(user.username);
    user.password = overrides.password.clone().or(user.password);
    if overrides.password.is_some() && user.username.as_deref().unwrap_or_default().is_empty() {
        return Err(KubeconfigError::Overrides { problem: "--password requires --username" });
    }
    if overrides.client_certificate.is_some() {
        user.client_certificate.clone_from(&overrides.client_certificate);
        user.client_certificate_data = None;
    }
    if overrides.client_key.is_some() {
        user.client_key.clone_from(&overrides.client_key);
        user.client_key_data = None;
    }
    if overrides.act_as.is_some() {
        user.act_as.clone_from(&overrides.act_as);
        user.as_uid.clone_from(&overrides.as_uid);
        user.as_groups.clone_from(&overrides.as_group);
        user.as_user_extra = extra(&overrides.as_user_extra)?;
    } else if overrides.as_uid.is_some() || !overrides.as_group.is_empty() || !overrides.as_user_extra.is_empty() {
        return Err(KubeconfigError::Overrides { problem: "--as-group, --as-uid and --as-user-extra require --as" });
    }
    Ok(user)
}

fn extra(pairs: &[String]) -> Result<BTreeMap<String, Vec<String>>, KubeconfigError> {
    let mut extra: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for pair in pairs {
        let pair = pair.split_once('=').filter(|(key, _)| !key.is_empty());
        let (key, value) = pair.ok_or(KubeconfigError::Overrides { problem: "--as-user-extra must be KEY=VALUE" })?;
        extra.entry(key.to_owned()).or_default().push(value.to_owned());
    }
    Ok(extra)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn text(text: &str) -> Option<String> {
        Some(text.to_owned())
    }

    #[test]
    fn server_flag_clears_the_tls_server_name() {
        let home = Cluster { server: "https://a".to_owned(), tls_server_name: text("a"), ..Cluster::default() };
        let away = cluster(&ConfigOverrides { server: text("https://b"), ..ConfigOverrides::default() }, home.clone());
        assert_eq!((away.server.as_str(), away.tls_server_name), ("https://b", None));
        assert_eq!(cluster(&ConfigOverrides::default(), home).tls_server_name, text("a"));
    }

    #[test]
    fn kubeconfig_ca_is_used_unless_verification_is_skipped() {
        let home = Cluster { certificate_authority_data: text("Y2E="), ..Cluster::default() };
        let skipping = |skips| ConfigOverrides { insecure_skip_tls_verify: Some(skips), ..ConfigOverrides::default() };
        let unverified = cluster(&skipping(true), home.clone());
        assert!(unverified.insecure_skip_tls_verify && unverified.certificate_authority_data.is_none());
        let verified = cluster(&skipping(false), Cluster { insecure_skip_tls_verify: true, ..home });
        assert!(!verified.insecure_skip_tls_verify && verified.certificate_authority_data.is_some());
    }

    #[test]
    fn token_flag_drops_the_client_certificate() {
        let admin = User { client_certificate_data: text("a"), client_key_data: text("a"), ..User::default() };
        let robot = user(&ConfigOverrides { token: text("t"), ..ConfigOverrides::default() }, admin.clone()).unwrap();
        assert_eq!((robot.token, robot.client_certificate_data, robot.client_key_data), (text("t"), None, None));
        assert_eq!(user(&ConfigOverrides::default(), admin).unwrap().client_key_data, text("a"));
    }

    #[test]
    fn password_requires_a_username_and_replaces_the_token() {
        let overrides =
            |username, password, token| ConfigOverrides { username, password, token, ..ConfigOverrides::default() };
        let robot = User { token: text("t"), username: text("robot"), ..User::default() };
        let jane = user(&overrides(text("jane"), text("p"), None), robot.clone()).unwrap();
        assert_eq!((jane.username, jane.password, jane.token), (text("jane"), text("p"), None));
        assert_eq!(user(&overrides(None, text("p"), None), robot.clone()).unwrap().username, text("robot"));
        assert!(user(&overrides(None, text("p"), None), User::default()).is_err(), "a password needs a username");
        assert!(user(&overrides(text("jane"), None, text("t")), robot).is_err(), "a username conflicts with a token");
    }

    #[test]
    fn impersonation_flags_require_as() {
        let overrides = ConfigOverrides {
            act_as: text("jane"),
            as_user_extra: vec!["a=b".to_owned(), "a=c".to_owned()],
            ..ConfigOverrides::default()
        };
        let jane = user(&overrides, User::default()).unwrap();
        assert_eq!((jane.act_as, jane.as_user_extra["a"].len()), (text("jane"), 2));
        let without_as = ConfigOverrides { as_group: vec!["shop".to_owned()], ..ConfigOverrides::default() };
        assert!(user(&without_as, User::default()).is_err());
        let wrong =
            ConfigOverrides { act_as: text("jane"), as_user_extra: vec!["a".to_owned()], ..ConfigOverrides::default() };
        assert!(user(&wrong, User::default()).is_err());
    }
}
