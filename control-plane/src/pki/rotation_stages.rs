//! Applies each stage of a CA [rotation](super::rotation) on a master: first on disk, then in memory.

use std::sync::Arc;

use jiff::Timestamp;

use super::rotation::{CaRotation, RotationStage};
use super::{CaSet, Pki, PkiError};

impl Pki {
    /// Stores the CAs that will replace the current ones. They are neither trusted nor used until a rotation stage
    /// requires it.
    pub fn store_next_cas(&self, next: &CaSet) -> Result<(), PkiError> {
        next.store_next(&self.directory)
    }

    /// Returns the newest CAs whose keys this master has: the next CAs if there are any, otherwise the current ones.
    pub fn newest_cas(&self) -> Result<Arc<CaSet>, PkiError> {
        Ok(CaSet::load_next(&self.directory)?.map_or_else(|| self.cas(), Arc::new))
    }

    /// Makes a joining master also trust the other masters' newest CAs, which they may use before this master can read
    /// the store.
    pub fn trust(&self, peer_cas: &CaSet, now: Timestamp) -> Result<(), PkiError> {
        if peer_cas.id() == self.newest_cas()?.id() {
            return Ok(());
        }
        self.store_next_cas(peer_cas)?;
        self.apply_rotation(&CaRotation { stage: RotationStage::Trust, to: peer_cas.id() }, now).map(drop)
    }

    /// Brings this master's CAs to the stage of a rotation. Returns `false` if it lacks the new CAs. Certificates from
    /// the old CAs are left to [`Pki::renew`].
    pub fn apply_rotation(&self, rotation: &CaRotation, now: Timestamp) -> Result<bool, PkiError> {
        let (current, next) = (self.cas(), self.newest_cas()?);
        if next.id() != rotation.to {
            return Ok(false);
        }
        let ca = |purpose| rotation.stage.ca(purpose, current.for_purpose(purpose), next.for_purpose(purpose), now);
        let token_keys = rotation.stage.token_keys(&current.token_keys, &next.token_keys);
        let desired = CaSet { token_keys, ..CaSet::each(ca)? };
        if desired.token_keys.signer_id() != current.token_keys.signer_id() {
            // Secrets may be encrypted with the key that is derived from the outgoing one.
            self.store_secrets_key(self.first_secrets_key()?)?;
        }
        desired.store(&self.directory)?;
        if !desired.is_same_as(&current) {
            self.activate_cas(desired)?;
        }
        if rotation.stage == RotationStage::Drop {
            // The new CAs are now in the regular files.
            CaSet::remove_next(&self.directory)?;
        }
        Ok(true)
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use xebec_proto::tls::issuer_fingerprint;

    use super::super::directory::{KUBECONFIG, MasterNames};
    use super::super::{files, kubeconfig};
    use super::*;

    fn names() -> MasterNames {
        MasterNames { name: "m1".into(), serving: vec!["m1".into()], peer: vec!["m1".into()], member: 7 }
    }

    /// Returns the issuers of this master's serving, client and peer certificates.
    fn signers(data_dir: &Path) -> [[u8; 32]; 3] {
        ["serving", "client", "peer"].map(|purpose| {
            let text = files::read(&data_dir.join(format!("pki/{purpose}.pem"))).unwrap();
            issuer_fingerprint(text.as_bytes()).unwrap()
        })
    }

    #[test]
    fn every_stage_is_applied_and_survives_a_restart() {
        let (dir, now) = (tempfile::tempdir().unwrap(), Timestamp::now());
        let mut pki = Pki::create(dir.path(), "c1", &names(), now).unwrap();
        pki.write_kubeconfig(dir.path(), "https://m1:6443", now).unwrap();
        let old = pki.cas();
        let next = old.successors(now).unwrap();
        let rotation = |stage| CaRotation { stage, to: next.id() };
        assert!(!pki.apply_rotation(&rotation(RotationStage::Trust), now).unwrap(), "the master lacks the new CAs");
        pki.store_next_cas(&next).unwrap();
        let hashes = |set: &CaSet| [set.serving.hash(), set.client.hash(), set.peer.hash()];
        let (o, n) = (hashes(&old), hashes(&next));
        for (stage, expected, trusted) in [
            (RotationStage::Trust, o, 2),
            (RotationStage::Renew, [o[0], n[1], n[2]], 2),
            (RotationStage::Switch, n, 2),
            (RotationStage::Drop, n, 1),
        ] {
            assert!(pki.apply_rotation(&rotation(stage), now).unwrap());
            pki.renew(&names(), now).unwrap();
            pki.renew_kubeconfig(dir.path(), "https://m1:6443", now).unwrap();
            assert_eq!(signers(dir.path()), expected, "{stage:?}");
            let admin_kubeconfig = files::read(&dir.path().join(KUBECONFIG)).unwrap();
            let loaded = Pki::load(dir.path()).unwrap();
            assert!(loaded.cas().is_same_as(&pki.cas()) && kubeconfig::matches_cas(&admin_kubeconfig, &loaded.cas()));
            assert_eq!(loaded.cas().peer.trusted().len(), trusted, "{stage:?}");
            assert_eq!(loaded.renew(&names(), now).unwrap(), 0);
            pki = loaded;
            assert!(pki.apply_rotation(&rotation(stage), now).unwrap(), "applying a stage is idempotent");
        }
        assert!(!dir.path().join("pki/serving-ca.next").exists());
    }

    #[test]
    fn joining_master_trusts_the_next_cas_of_its_peers() {
        let (first_dir, own_dir, now) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap(), Timestamp::now());
        let first = Pki::create(first_dir.path(), "c1", &names(), now).unwrap();
        Pki::restore_from(own_dir.path(), &first_dir.path().join("pki"), &names(), now).unwrap();
        let own_pki = Pki::load(own_dir.path()).unwrap();
        own_pki.trust(&first.newest_cas().unwrap(), now).unwrap();
        assert!(own_pki.cas().peer.others().is_empty(), "there are no new CAs to trust");
        let (old, next) = (first.cas(), first.cas().successors(now).unwrap());
        first.store_next_cas(&next).unwrap();
        own_pki.trust(&first.newest_cas().unwrap(), now).unwrap();
        let trusted = Pki::load(own_dir.path()).unwrap().cas().peer.trusted();
        assert_eq!(trusted, [old.peer.certificate().clone(), next.peer.certificate().clone()]);
    }

    #[test]
    fn the_token_key_is_accepted_then_signs_and_then_the_old_one_is_erased() {
        let (dir, now) = (tempfile::tempdir().unwrap(), Timestamp::now());
        let pki = Pki::create(dir.path(), "c1", &names(), now).unwrap();
        let first_secrets_key = pki.first_secrets_key().unwrap().id();
        // As in a cluster of an older release, which has no such file.
        files::remove(&dir.path().join(format!("pki/secrets-{first_secrets_key}.key"))).unwrap();
        let next = pki.cas().successors(now).unwrap();
        let (old, new) = (pki.token_keys(), next.token_keys.clone());
        pki.store_next_cas(&next).unwrap();
        for (stage, expected) in [
            (RotationStage::Trust, old.followed_by(&new)),
            (RotationStage::Renew, new.followed_by(&old)),
            (RotationStage::Switch, new.followed_by(&old)),
            (RotationStage::Drop, new.clone()),
            (RotationStage::Drop, new.clone()),
        ] {
            assert!(pki.apply_rotation(&CaRotation { stage, to: next.id() }, now).unwrap());
            let loaded = Pki::load(dir.path()).unwrap();
            assert_eq!([pki.token_keys(), loaded.token_keys()], [expected.clone(), expected], "{stage:?}");
            assert!(loaded.secrets_keys.ids().contains(&first_secrets_key), "{stage:?}");
        }
        assert!(!dir.path().join("pki/service-account.next").exists());
    }

    #[test]
    fn rotation_started_by_an_older_release_keeps_the_token_key() {
        let (dir, now) = (tempfile::tempdir().unwrap(), Timestamp::now());
        let pki = Pki::create(dir.path(), "c1", &names(), now).unwrap();
        let (before, mut exported) = (pki.token_keys(), pki.cas().successors(now).unwrap().reveal());
        exported.service_account.clear();
        let next = CaSet::from_keys(&exported).unwrap();
        pki.store_next_cas(&next).unwrap();
        for stage in [RotationStage::Trust, RotationStage::Renew, RotationStage::Switch, RotationStage::Drop] {
            assert!(pki.apply_rotation(&CaRotation { stage, to: next.id() }, now).unwrap());
            assert_eq!(Pki::load(dir.path()).unwrap().token_keys(), before, "{stage:?}");
        }
    }
}
