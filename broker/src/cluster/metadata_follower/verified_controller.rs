//! [`VerifiedController`]: the controller that is known to share this broker's metadata history. It does no I/O.
//!
//! A controller's new entries are trusted only after its entry at this broker's last index has been
//! compared with the replayed one. That costs one refetched entry after each switch of controller,
//! and after each failure, because a new process may have taken over the address.

use trimaran_metadata::MetadataImage;

use super::replay::next_index;

#[derive(Debug, Default)]
pub(super) struct VerifiedController {
    address: Option<String>,
}

impl VerifiedController {
    /// Returns the first index to request from the controller at `address`, given the current
    /// `image`.
    pub(super) fn first_index(&self, image: &MetadataImage, address: &str) -> u64 {
        if self.is_verified(address) || image.position.index == 0 {
            next_index(image)
        } else {
            image.position.index
        }
    }

    /// Returns whether a page from `address` that starts at `from` may be replayed. It must include
    /// the last entry of `image`, unless the controller is already verified.
    pub(super) fn may_replay(&self, image: &MetadataImage, address: &str, from: u64) -> bool {
        self.is_verified(address) || from <= image.position.index || image.position.index == 0
    }

    /// Records that the log of the controller at `address` continues the replayed history.
    pub(super) fn mark_verified(&mut self, address: &str) {
        if !self.is_verified(address) {
            self.address = Some(address.to_owned());
        }
    }

    /// Clears the verification, so that the next controller is checked again.
    pub(super) fn clear(&mut self) {
        self.address = None;
    }

    fn is_verified(&self, address: &str) -> bool {
        self.address.as_deref() == Some(address)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_controller_is_verified_against_the_last_replayed_entry() {
        let image = MetadataImage::default().advance(7, 2);
        let mut verified = VerifiedController::default();
        assert_eq!(verified.first_index(&MetadataImage::default(), "a:1"), 1);
        assert_eq!(verified.first_index(&image, "a:1"), 7);
        assert!(verified.may_replay(&image, "a:1", 7));
        assert!(!verified.may_replay(&image, "a:1", 8));
        verified.mark_verified("a:1");
        assert_eq!(verified.first_index(&image, "a:1"), 8);
        assert!(verified.may_replay(&image, "a:1", 8));
        assert_eq!(verified.first_index(&image, "b:2"), 7);
        assert!(
            !verified.may_replay(&image, "b:2", 8),
            "a different controller responded"
        );
        verified.clear();
        assert_eq!(verified.first_index(&image, "a:1"), 7);
    }
}
