//! What a master does in each stage of a [rotation](super::rotation): on disk first, then in use.

use std::sync::Arc;

use jiff::Timestamp;

use super::rotation::{Rotation, Stage};
use super::{Authorities, Pki, PkiError};

impl Pki {
    /// Keeps authorities that are to take the place of the present ones. Nobody trusts or uses them before a rotation says so.
    pub fn prepare(&self, next: &Authorities) -> Result<(), PkiError> {
        next.store_next(&self.directory)
    }

    /// The newest authorities that this master has the keys of: those that are to come, else those that sign now.
    pub fn newest(&self) -> Result<Arc<Authorities>, PkiError> {
        Ok(Authorities::load_next(&self.directory)?.map_or_else(|| self.authorities(), Arc::new))
    }

    /// For a master that joins: also trusts the newest that the others have, which may show them before this one can read the store.
    pub fn trust(&self, newest: &Authorities, now: Timestamp) -> Result<(), PkiError> {
        if newest.id() == self.newest()?.id() {
            return Ok(());
        }
        self.prepare(newest)?;
        self.follow(&Rotation { stage: Stage::Trust, to: newest.id() }, now).map(drop)
    }

    /// Brings the authorities of this master to the stage of a rotation. `false`: it lacks the new ones. What it has by the old ones is for
    /// [`Pki::renew`].
    pub fn follow(&self, rotation: &Rotation, now: Timestamp) -> Result<bool, PkiError> {
        let (present, next) = (self.authorities(), self.newest()?);
        if next.id() != rotation.to {
            return Ok(false);
        }
        let authority = |purpose| rotation.stage.authority(purpose, present.of(purpose), next.of(purpose), now);
        let token_keys = rotation.stage.token_keys(&present.token_keys, &next.token_keys);
        let wanted = Authorities { token_keys, ..Authorities::each(authority)? };
        if wanted.token_keys.signer_id() != present.token_keys.signer_id() {
            // Secrets may be encrypted with the key that is derived from the outgoing one.
            self.hold(self.first_secrets_key()?)?;
        }
        wanted.store(&self.directory)?;
        if !wanted.are(&present) {
            self.put_to_use(wanted)?;
        }
        if rotation.stage == Stage::Drop {
            // They have the usual place by now.
            Authorities::remove_next(&self.directory)?;
        }
        Ok(true)
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use xebec_proto::tls::signer_of;

    use super::super::directory::{KUBECONFIG, MasterNames};
    use super::super::{files, kubeconfig};
    use super::*;

    fn names() -> MasterNames {
        MasterNames { name: "m1".into(), serving: vec!["m1".into()], peer: vec!["m1".into()], member: 7 }
    }

    /// Who has signed what this master shows as the API, to other masters' APIs, and to peers.
    fn signers(data_dir: &Path) -> [[u8; 32]; 3] {
        ["serving", "client", "peer"].map(|purpose| {
            let text = files::read(&data_dir.join(format!("pki/{purpose}.pem"))).unwrap();
            signer_of(text.as_bytes()).unwrap()
        })
    }

    #[test]
    fn a_master_follows_and_finds_itself_again_at_every_stage() {
        let (dir, now) = (tempfile::tempdir().unwrap(), Timestamp::now());
        let mut pki = Pki::create(dir.path(), "c1", &names(), now).unwrap();
        pki.write_kubeconfig(dir.path(), "https://m1:6443", now).unwrap();
        let old = pki.authorities();
        let next = old.successors(now).unwrap();
        let rotation = |stage| Rotation { stage, to: next.id() };
        assert!(!pki.follow(&rotation(Stage::Trust), now).unwrap(), "it lacks them");
        pki.prepare(&next).unwrap();
        let hashes = |of: &Authorities| [of.serving.hash(), of.client.hash(), of.peer.hash()];
        let (o, n) = (hashes(&old), hashes(&next));
        for (stage, expected, trusted) in
            [(Stage::Trust, o, 2), (Stage::Renew, [o[0], n[1], n[2]], 2), (Stage::Switch, n, 2), (Stage::Drop, n, 1)]
        {
            assert!(pki.follow(&rotation(stage), now).unwrap());
            pki.renew(&names(), now).unwrap();
            pki.renew_kubeconfig(dir.path(), "https://m1:6443", now).unwrap();
            assert_eq!(signers(dir.path()), expected, "{stage:?}");
            let admins = files::read(&dir.path().join(KUBECONFIG)).unwrap();
            let loaded = Pki::load(dir.path()).unwrap();
            assert!(loaded.authorities().are(&pki.authorities()) && kubeconfig::is_by(&admins, &loaded.authorities()));
            assert_eq!(loaded.authorities().peer.trusted().len(), trusted, "{stage:?}");
            assert_eq!(loaded.renew(&names(), now).unwrap(), 0);
            pki = loaded;
            assert!(pki.follow(&rotation(stage), now).unwrap(), "twice is once");
        }
        assert!(!dir.path().join("pki/serving-ca.next").exists());
    }

    #[test]
    fn a_master_that_joins_trusts_what_the_others_may_show() {
        let (first_dir, own_dir, now) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap(), Timestamp::now());
        let first = Pki::create(first_dir.path(), "c1", &names(), now).unwrap();
        Pki::take_over(own_dir.path(), &first_dir.path().join("pki"), &names(), now).unwrap();
        let own = Pki::load(own_dir.path()).unwrap();
        own.trust(&first.newest().unwrap(), now).unwrap();
        assert!(own.authorities().peer.others().is_empty(), "there is nothing new");
        let (old, next) = (first.authorities(), first.authorities().successors(now).unwrap());
        first.prepare(&next).unwrap();
        own.trust(&first.newest().unwrap(), now).unwrap();
        let trusted = Pki::load(own_dir.path()).unwrap().authorities().peer.trusted();
        assert_eq!(trusted, [old.peer.certificate().clone(), next.peer.certificate().clone()]);
    }

    #[test]
    fn the_token_key_is_accepted_then_signs_and_then_the_old_one_is_erased() {
        let (dir, now) = (tempfile::tempdir().unwrap(), Timestamp::now());
        let pki = Pki::create(dir.path(), "c1", &names(), now).unwrap();
        let first_secrets_key = pki.first_secrets_key().unwrap().id();
        // As in a cluster of an older release, which has no such file.
        files::remove(&dir.path().join(format!("pki/secrets-{first_secrets_key}.key"))).unwrap();
        let next = pki.authorities().successors(now).unwrap();
        let (old, new) = (pki.token_keys(), next.token_keys.clone());
        pki.prepare(&next).unwrap();
        for (stage, expected) in [
            (Stage::Trust, old.followed_by(&new)),
            (Stage::Renew, new.followed_by(&old)),
            (Stage::Switch, new.followed_by(&old)),
            (Stage::Drop, new.clone()),
            (Stage::Drop, new.clone()),
        ] {
            assert!(pki.follow(&Rotation { stage, to: next.id() }, now).unwrap());
            let loaded = Pki::load(dir.path()).unwrap();
            assert_eq!([pki.token_keys(), loaded.token_keys()], [expected.clone(), expected], "{stage:?}");
            assert!(loaded.secrets_keys.ids().contains(&first_secrets_key), "{stage:?}");
        }
        assert!(!dir.path().join("pki/service-account.next").exists());
    }

    #[test]
    fn a_rotation_that_an_older_release_began_keeps_the_token_key() {
        let (dir, now) = (tempfile::tempdir().unwrap(), Timestamp::now());
        let pki = Pki::create(dir.path(), "c1", &names(), now).unwrap();
        let (before, mut given) = (pki.token_keys(), pki.authorities().successors(now).unwrap().reveal());
        given.service_account.clear();
        let next = Authorities::from_keys(&given).unwrap();
        pki.prepare(&next).unwrap();
        for stage in [Stage::Trust, Stage::Renew, Stage::Switch, Stage::Drop] {
            assert!(pki.follow(&Rotation { stage, to: next.id() }, now).unwrap());
            assert_eq!(Pki::load(dir.path()).unwrap().token_keys(), before, "{stage:?}");
        }
    }
}
