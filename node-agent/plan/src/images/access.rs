//! Tracks which pods may use a local image without contacting its registry.
//!
//! An image pulled with a pod's credentials may be used only by pods that have the same credentials. These are recorded
//! as fingerprints, which do not reveal them. An image pulled without pod credentials is available to all pods.

use std::collections::BTreeSet;

/// Maximum number of fingerprints per image. They are stored in a label, which has little room for more.
const MAX_FINGERPRINTS: usize = 100;

/// The pull record of an image. Images imported from the node's image directory have none.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PullRecord {
    /// The digest that the registry returned for the name.
    pub digest: String,
    /// The pods that may use the image without contacting the registry.
    pub access: ImageAccess,
}

impl PullRecord {
    /// Merges in the access recorded by an earlier pull of the same content.
    #[must_use]
    pub fn merged_with(self, known: PullRecord) -> PullRecord {
        PullRecord { access: known.access.union_with(self.access), ..self }
    }
}

/// The credentials that are known to grant access to an image.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ImageAccess {
    /// The image was pulled anonymously or with the node's credentials.
    Everyone,
    /// Pods that have a credential with one of these fingerprints.
    Holders(BTreeSet<String>),
}

impl ImageAccess {
    /// Whether a pod with these credential fingerprints may use the image.
    pub fn allows(&self, held: &BTreeSet<String>) -> bool {
        match self {
            ImageAccess::Everyone => true,
            ImageAccess::Holders(fingerprints) => !fingerprints.is_disjoint(held),
        }
    }

    /// Whether the credentials of a new pull already had access.
    pub fn covers(&self, new_pull: &ImageAccess) -> bool {
        match new_pull {
            ImageAccess::Everyone => *self == ImageAccess::Everyone,
            ImageAccess::Holders(fingerprints) => self.allows(fingerprints),
        }
    }

    /// Returns the union. If there are too many fingerprints, the newer ones are retained.
    #[must_use]
    pub fn union_with(self, newer: ImageAccess) -> ImageAccess {
        match (self, newer) {
            (ImageAccess::Holders(known), ImageAccess::Holders(newer)) => {
                let merged = newer.iter().chain(known.difference(&newer));
                ImageAccess::Holders(merged.take(MAX_FINGERPRINTS).cloned().collect())
            }
            _ => ImageAccess::Everyone,
        }
    }

    /// Returns the intersection.
    #[must_use]
    pub fn intersection(self, other: ImageAccess) -> ImageAccess {
        match (self, other) {
            (ImageAccess::Everyone, one) | (one, ImageAccess::Everyone) => one,
            (ImageAccess::Holders(one), ImageAccess::Holders(other)) => ImageAccess::Holders(&one & &other),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn holders(fingerprints: &[&str]) -> ImageAccess {
        ImageAccess::Holders(fingerprints.iter().map(|fingerprint| (*fingerprint).to_owned()).collect())
    }

    #[test]
    fn access_supports_union_and_intersection() {
        let (a, b) = (holders(&["a"]), holders(&["b"]));
        assert_eq!(a.clone().union_with(b.clone()), holders(&["a", "b"]));
        assert_eq!(a.clone().union_with(ImageAccess::Everyone), ImageAccess::Everyone);
        assert_eq!(a.clone().intersection(ImageAccess::Everyone), a);
        assert_eq!(ImageAccess::Everyone.intersection(a.clone()), a);
        assert_eq!(a.clone().intersection(b.clone()), holders(&[]), "no credential is known to grant both");
        assert!(holders(&["a", "b"]).covers(&b) && ImageAccess::Everyone.covers(&a));
        assert!(!a.covers(&b) && !a.covers(&ImageAccess::Everyone));

        let many = ImageAccess::Holders((0..MAX_FINGERPRINTS).map(|number| format!("{number:03}")).collect());
        let ImageAccess::Holders(fingerprints) = many.union_with(holders(&["z"])) else {
            panic!("expected restricted access")
        };
        assert!(fingerprints.len() == MAX_FINGERPRINTS && fingerprints.contains("z"), "{fingerprints:?}");
    }
}
