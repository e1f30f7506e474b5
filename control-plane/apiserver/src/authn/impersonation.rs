//! User impersonation: `Impersonate-User`, `-Group`, `-Uid` and `-Extra-*`, sent as HTTP headers or, equivalently, as
//! gRPC metadata.
//!
//! Each part of the requested identity is authorized separately with the verb `impersonate`: the user or service
//! account, each group, the UID, and each value of each extra key. Permission to impersonate a user does not include
//! that user's groups.

use std::collections::BTreeMap;

use http::HeaderMap;
use xebec_model::{Details, Reason, Status};

use super::user::{ANONYMOUS, AUTHENTICATED, UNAUTHENTICATED};
use super::{User, service_account};
use crate::authz::{Attributes, Authorizer, Decision};
use crate::request::percent_decode;

const PREFIX: &str = "impersonate-";
const EXTRA: &str = "impersonate-extra-";
const GROUP: &str = "authentication.k8s.io";

/// The identity that a request asks to impersonate.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ImpersonatedUser {
    user: String,
    groups: Vec<String>,
    uid: Option<String>,
    extra: BTreeMap<String, Vec<String>>,
}

impl ImpersonatedUser {
    /// Parses the impersonation headers. Returns `None` if there are none.
    pub fn read(headers: &HeaderMap) -> Result<Option<Self>, Status> {
        let mut requested = Self::default();
        let mut has_headers = false;
        for (name, value) in headers {
            let Some(part) = name.as_str().strip_prefix(PREFIX) else { continue };
            has_headers = true;
            let value = value.to_str().map_err(|_| malformed(name.as_str(), "is not text"))?.to_owned();
            match part {
                "user" => requested.user = value,
                "uid" => requested.uid = Some(value),
                "group" => requested.groups.push(value),
                _ => requested.add_extra(name.as_str(), value)?,
            }
        }
        match (has_headers, requested.user.is_empty()) {
            (false, _) => Ok(None),
            (true, true) => Err(Status::bad_request("Impersonate-User must name the user to act as")),
            (true, false) => Ok(Some(requested)),
        }
    }

    fn add_extra(&mut self, header: &str, value: String) -> Result<(), Status> {
        let key = header.strip_prefix(EXTRA).filter(|key| !key.is_empty());
        let key = key.ok_or_else(|| malformed(header, "is not a known header"))?;
        let key = percent_decode(key).ok_or_else(|| malformed(header, "has a key that cannot be decoded"))?;
        self.extra.entry(key).or_default().push(value);
        Ok(())
    }

    /// Returns the impersonated user if `caller` is authorized to impersonate it.
    pub fn authorize(self, caller: &User, authorizer: &dyn Authorizer) -> Result<User, Status> {
        self.authorization_checks(caller).iter().try_for_each(|attrs| match authorizer.authorize(attrs) {
            Decision::Allow => Ok(()),
            Decision::Deny { .. } => Err(forbidden(attrs)),
        })?;
        Ok(self.into_user())
    }

    fn authorization_checks<'a>(&'a self, caller: &'a User) -> Vec<Attributes<'a>> {
        let blank = Attributes::blank(caller, "impersonate");
        let mut checks = vec![match service_account::split_user_name(&self.user) {
            Some((namespace, name)) => {
                Attributes { resource: "serviceaccounts", namespace: Some(namespace), name: Some(name), ..blank }
            }
            None => Attributes { resource: "users", name: Some(&self.user), ..blank },
        }];
        checks.extend(self.groups.iter().map(|group| Attributes { resource: "groups", name: Some(group), ..blank }));
        checks.extend(self.uid.iter().map(|uid| Attributes {
            group: GROUP,
            resource: "uids",
            name: Some(uid),
            ..blank
        }));
        for (key, values) in &self.extra {
            let attrs = |value| Attributes {
                group: GROUP,
                resource: "userextras",
                subresource: key.as_str(),
                name: Some(value),
                ..blank
            };
            checks.extend(values.iter().map(|value| attrs(value.as_str())));
        }
        checks
    }

    /// A service account gets its groups if none are given. Every user except the anonymous one is in
    /// `system:authenticated`.
    fn into_user(self) -> User {
        let mut groups = self.groups;
        if groups.is_empty()
            && let Some((namespace, _)) = service_account::split_user_name(&self.user)
        {
            groups.extend(service_account::groups(namespace));
        }
        let is_anonymous = self.user == ANONYMOUS || groups.iter().any(|group| group == UNAUTHENTICATED);
        groups.push(if is_anonymous { UNAUTHENTICATED } else { AUTHENTICATED }.to_owned());
        groups.sort();
        groups.dedup();
        User { name: self.user, uid: self.uid, groups, extra: self.extra }
    }
}

fn malformed(header: &str, problem: &str) -> Status {
    Status::bad_request(format!("the header {header} {problem}"))
}

fn forbidden(attrs: &Attributes<'_>) -> Status {
    let name = attrs.name.unwrap_or_default();
    let group = if attrs.group.is_empty() { String::new() } else { format!(".{}", attrs.group) };
    let message = format!("{}{group} \"{name}\" is forbidden: {}", attrs.resource, attrs.forbidden_message());
    Status::new(Reason::Forbidden, message).with_details(Details {
        name: name.to_owned(),
        group: attrs.group.to_owned(),
        kind: attrs.resource.to_owned(),
        ..Details::default()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Allows impersonating the listed identities, written as `resource[/subresource] [namespace/]name`.
    struct AllowList(&'static [&'static str]);

    impl Authorizer for AllowList {
        fn authorize(&self, attrs: &Attributes<'_>) -> Decision {
            let slash = if attrs.subresource.is_empty() { "" } else { "/" };
            let namespace_prefix = attrs.namespace.map(|namespace| format!("{namespace}/")).unwrap_or_default();
            let name = attrs.name.unwrap_or_default();
            let line = format!("{}{slash}{} {namespace_prefix}{name}", attrs.resource, attrs.subresource);
            let allowed = attrs.verb == "impersonate" && self.0.contains(&line.as_str());
            if allowed { Decision::Allow } else { Decision::Deny { reason: String::new() } }
        }
    }

    fn impersonate(headers: &[(&str, &str)], allowed: &'static [&'static str]) -> Result<Option<User>, Status> {
        let mut map = HeaderMap::new();
        for (name, value) in headers {
            map.append(http::HeaderName::try_from(*name).unwrap(), value.parse().unwrap());
        }
        let caller = User::new("admin", []);
        ImpersonatedUser::read(&map)?.map(|requested| requested.authorize(&caller, &AllowList(allowed))).transpose()
    }

    #[test]
    fn no_headers_means_no_impersonation() {
        assert_eq!(impersonate(&[("Accept", "*/*")], &[]), Ok(None));
    }

    #[test]
    fn each_identity_part_is_authorized() {
        let headers = [
            ("Impersonate-User", "jane"),
            ("Impersonate-Group", "dev"),
            ("Impersonate-Uid", "u1"),
            ("Impersonate-Extra-Example.com%2Fscopes", "view"),
        ];
        let all_permissions: &[&str] = &["users jane", "groups dev", "uids u1", "userextras/example.com/scopes view"];
        let jane = impersonate(&headers, all_permissions).unwrap().unwrap();
        assert_eq!((jane.name.as_str(), jane.uid.as_deref()), ("jane", Some("u1")));
        assert_eq!(jane.groups, ["dev", "system:authenticated"]);
        assert_eq!(jane.extra["example.com/scopes"], ["view"]);
        let error = impersonate(&headers, &["users jane", "uids u1"]).unwrap_err();
        assert_eq!(
            error.message,
            "groups \"dev\" is forbidden: User \"admin\" cannot impersonate resource \"groups\" in API group \"\" \
             at the cluster scope"
        );
        assert_eq!(impersonate(&headers[..1], &[]).unwrap_err().code, 403);
    }

    #[test]
    fn impersonated_service_account_gets_its_groups() {
        let headers = [("Impersonate-User", "system:serviceaccount:shop:till")];
        let service_account = impersonate(&headers, &["serviceaccounts shop/till"]).unwrap().unwrap();
        assert_eq!(
            service_account.groups,
            ["system:authenticated", "system:serviceaccounts", "system:serviceaccounts:shop"]
        );
        assert!(impersonate(&headers, &["users system:serviceaccount:shop:till"]).is_err());
    }

    #[test]
    fn impersonated_anonymous_user_is_unauthenticated() {
        let anonymous =
            impersonate(&[("Impersonate-User", "system:anonymous")], &["users system:anonymous"]).unwrap().unwrap();
        assert_eq!(anonymous.groups, ["system:unauthenticated"]);
    }

    #[test]
    fn missing_user_or_unknown_header_is_rejected() {
        assert_eq!(impersonate(&[("Impersonate-Group", "dev")], &["groups dev"]).unwrap_err().code, 400);
        let unknown = [("Impersonate-User", "jane"), ("Impersonate-Shoe-Size", "9")];
        assert_eq!(impersonate(&unknown, &["users jane"]).unwrap_err().code, 400);
    }
}
