//! Resolves a container's user and groups from numeric IDs, or from names in the image's /etc/passwd and /etc/group.

use std::path::{Path, PathBuf};

use xebec_node_host::files::read_prefix;
pub(super) use xebec_node_plan::container::security::User;
use xebec_node_plan::sandbox::user_range::IDS_PER_POD;

use super::image_files::ImageFiles;
use super::runtime::{RequestedUser, RuntimeError};

/// Maximum bytes read from these files, because image content is untrusted.
const MAX_FILE_SIZE: u64 = 1 << 20;

/// Resolves the requested user against a root file system made of `layers`, topmost first.
pub(super) fn resolve(requested: &RequestedUser, layers: &[PathBuf]) -> Result<User, RuntimeError> {
    let (user, group) = match requested.of_image.split_once(':') {
        Some((user, group)) => (user, Some(group)),
        None => (requested.of_image.as_str(), None),
    };
    let ids = match (requested.uid, user) {
        (Some(uid), _) => (uid, None),
        (None, "") => (0, None),
        (None, user) => lookup_user(user, layers)?,
    };
    let image_group = if requested.uid.is_some() { None } else { group.filter(|group| !group.is_empty()) };
    let gid = match (requested.gid, image_group) {
        (Some(gid), _) => gid,
        (None, Some(group)) => lookup_group(group, layers)?,
        (None, None) => ids.1.or_else(|| primary_group(ids.0, layers)).unwrap_or(0),
    };
    if requested.non_root && ids.0 == 0 {
        let message = "container has runAsNonRoot and image will run as root".to_owned();
        return Err(RuntimeError::Invalid(message));
    }
    let image_groups = if requested.only_additional { Vec::new() } else { groups_of(ids.0, user, layers) };
    // Include the primary GID in the supplemental groups, so that a process cannot bypass permissions denied to that
    // group by changing its GID.
    let mut additional = vec![gid];
    for group in image_groups.iter().chain(&requested.additional) {
        if !additional.contains(group) {
            additional.push(*group);
        }
    }
    Ok(User { uid: ids.0, gid, additional })
}

/// Rejects IDs that are not mapped in a pod's user namespace.
pub(super) fn check_userns_range(user: &User) -> Result<(), RuntimeError> {
    let mut ids = [user.uid, user.gid].into_iter().chain(user.additional.iter().copied());
    match ids.find(|id| *id >= IDS_PER_POD) {
        Some(id) => Err(RuntimeError::Invalid(format!(
            "with hostUsers: false, user and group IDs must be between 0 and {}, but the container requests \
             {id}",
            IDS_PER_POD - 1
        ))),
        None => Ok(()),
    }
}

/// Returns the groups that list the user in /etc/group. If several passwd entries have this UID, the one named `user`
/// is preferred.
fn groups_of(uid: u32, user: &str, layers: &[PathBuf]) -> Vec<u32> {
    let passwd = read(layers, "passwd");
    let number = uid.to_string();
    let mut entries = passwd.lines().map(fields).filter(|entry| entry.get(2) == Some(&number.as_str()));
    let names: Vec<&str> = entries.by_ref().filter_map(|entry| entry.first().copied()).collect();
    let Some(name) = names.iter().find(|name| **name == user).or(names.first()) else { return Vec::new() };
    let file = read(layers, "group");
    let has = |entry: &Vec<&str>| entry.get(3).is_some_and(|members| members.split(',').any(|member| member == *name));
    file.lines().map(fields).filter(has).filter_map(|entry| entry.get(2)?.parse().ok()).collect()
}

fn lookup_user(user: &str, layers: &[PathBuf]) -> Result<(u32, Option<u32>), RuntimeError> {
    if let Ok(uid) = user.parse() {
        return Ok((uid, None));
    }
    let passwd = read(layers, "passwd");
    let entry = passwd.lines().map(fields).find(|entry| entry.first() == Some(&user));
    let ids = entry.and_then(|entry| Some((entry.get(2)?.parse().ok()?, entry.get(3)?.parse().ok())));
    ids.ok_or_else(|| RuntimeError::Invalid(format!("unable to find user {user}: no matching entries in passwd file")))
}

fn lookup_group(group: &str, layers: &[PathBuf]) -> Result<u32, RuntimeError> {
    if let Ok(gid) = group.parse() {
        return Ok(gid);
    }
    let file = read(layers, "group");
    let entry = file.lines().map(fields).find(|entry| entry.first() == Some(&group));
    let gid = entry.and_then(|entry| entry.get(2)?.parse().ok());
    gid.ok_or_else(|| RuntimeError::Invalid(format!("unable to find group {group}: no matching entries in group file")))
}

fn primary_group(uid: u32, layers: &[PathBuf]) -> Option<u32> {
    let passwd = read(layers, "passwd");
    let number = uid.to_string();
    let entry = passwd.lines().map(fields).find(|entry| entry.get(2) == Some(&number.as_str()))?;
    entry.get(3)?.parse().ok()
}

fn fields(line: &str) -> Vec<&str> {
    line.split(':').collect()
}

/// Reads a file from the image's /etc, following symlinks within the image. Anything but a regular file counts as
/// empty.
fn read(layers: &[PathBuf], name: &str) -> String {
    let image = ImageFiles(layers);
    let file = image.resolve(&Path::new("/etc").join(name)).and_then(|path| image.entry(&path));
    let file = file.filter(|entry| entry.metadata.is_file());
    file.and_then(|entry| read_prefix(&entry.path, MAX_FILE_SIZE).ok()).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use xebec_test_support::skip;

    use super::*;

    fn check(image_user: &str, uid: Option<u32>, expect: Result<(u32, u32), &str>) {
        let layer = tempfile::tempdir().unwrap();
        std::fs::create_dir(layer.path().join("etc")).unwrap();
        std::fs::write(layer.path().join("etc/passwd"), b"root:x:0:0:Ma\xeetre:/:/bin/sh\nweb:x:101:102::/:\n")
            .unwrap();
        std::fs::write(layer.path().join("etc/group"), "web:x:102:\nstaff:x:50:web\n").unwrap();
        let requested = RequestedUser { of_image: image_user.into(), uid, non_root: true, ..RequestedUser::default() };
        let found = resolve(&requested, &[layer.path().to_owned()]);
        let found = found.map(|user| (user.uid, user.gid)).map_err(|error| error.to_string());
        assert_eq!(found, expect.map_err(str::to_owned), "{image_user}");
    }

    #[test]
    fn layer_symlink_cannot_reach_node_files() {
        let layer = tempfile::tempdir().unwrap();
        std::os::unix::fs::symlink("/etc", layer.path().join("etc")).unwrap();
        let requested = RequestedUser { of_image: "daemon".into(), ..RequestedUser::default() };
        assert!(resolve(&requested, &[layer.path().to_owned()]).is_err());
    }

    #[test]
    fn deleted_file_is_not_read_from_lower_layer() {
        let (upper, lower) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        for layer in [&upper, &lower] {
            std::fs::create_dir(layer.path().join("etc")).unwrap();
        }
        std::fs::write(lower.path().join("etc/passwd"), "web:x:101:102::/:\n").unwrap();
        let layers = [upper.path().to_owned(), lower.path().to_owned()];
        assert_eq!(read(&layers, "passwd"), "web:x:101:102::/:\n");
        // A real whiteout is a device, but any entry that is not a regular file hides the lower layers.
        std::os::unix::fs::symlink("gone", upper.path().join("etc/passwd")).unwrap();
        assert_eq!(read(&layers, "passwd"), "");
        // The whole directory was deleted and recreated.
        std::fs::remove_file(upper.path().join("etc/passwd")).unwrap();
        match xattr::set(upper.path().join("etc"), "trusted.overlay.opaque", b"y") {
            Ok(()) => assert_eq!(read(&layers, "passwd"), ""),
            Err(_) => skip::because("root or a temporary directory outside overlayfs"),
        }
    }

    #[test]
    fn image_groups_are_merged_unless_policy_is_strict() {
        let layer = tempfile::tempdir().unwrap();
        std::fs::create_dir(layer.path().join("etc")).unwrap();
        std::fs::write(layer.path().join("etc/passwd"), "web:x:101:102::/:\n").unwrap();
        std::fs::write(layer.path().join("etc/group"), "web:x:102:web\nmedia:x:50:tv,web\nother:x:51:tv\n").unwrap();
        let check = |requested: RequestedUser, expect: &[u32]| {
            assert_eq!(resolve(&requested, &[layer.path().to_owned()]).unwrap().additional, expect, "{requested:?}");
        };
        let named = RequestedUser { of_image: "web".into(), additional: vec![7], ..RequestedUser::default() };
        check(named.clone(), &[102, 50, 7]);
        check(RequestedUser { uid: Some(101), gid: Some(102), ..RequestedUser::default() }, &[102, 50]);
        check(RequestedUser { only_additional: true, ..named }, &[102, 7]);
    }

    #[test]
    fn ids_outside_user_namespace_are_rejected() {
        let check = |user: User| check_userns_range(&user).map_err(|error| error.to_string());
        assert_eq!(check(User { uid: 65_534, gid: 0, additional: vec![65_535] }), Ok(()));
        let error = check(User { additional: vec![7, 65_536], ..User::default() }).unwrap_err();
        assert!(error.contains("hostUsers") && error.contains("65536"), "{error}");
    }

    #[test]
    fn user_names_and_ids_are_resolved() {
        check("web", None, Ok((101, 102)));
        check("web:staff", None, Ok((101, 50)));
        check("101", None, Ok((101, 102)));
        check("7:8", None, Ok((7, 8)));
        check("web", Some(9), Ok((9, 0)));
        check("nobody", None, Err("unable to find user nobody: no matching entries in passwd file"));
        check("", None, Err("container has runAsNonRoot and image will run as root"));
    }

    #[test]
    fn linked_passwd_and_group_are_followed_within_the_image() {
        let layer = tempfile::tempdir().unwrap();
        for (name, text) in [("passwd", "app:x:1234:4321::/:\n"), ("group", "media:x:50:app\n")] {
            ["etc", "store"].iter().for_each(|path| std::fs::create_dir_all(layer.path().join(path)).unwrap());
            std::fs::write(layer.path().join("store").join(name), text).unwrap();
            std::os::unix::fs::symlink(format!("/store/{name}"), layer.path().join("etc").join(name)).unwrap();
        }
        for user in ["app", "1234"] {
            let found = resolve(
                &RequestedUser { of_image: user.into(), ..RequestedUser::default() },
                &[layer.path().to_owned()],
            );
            assert_eq!(found.unwrap(), User { uid: 1234, gid: 4321, additional: vec![4321, 50] });
        }
    }
}
