//! The private keys of members and clients.

use super::wire::Signature;
use crate::disk::transient::repeat;
use crate::tls::file::{mode, warn_if_shared};
use ed25519_zebra::SigningKey;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Read as _, Write as _};
use std::path::{Path, PathBuf};
use std::str::FromStr;
use zeroize::Zeroizing;

/// The length of a seed in bytes.
const SEED: usize = 32;

/// A private key. It is wiped from memory when it is dropped.
///
/// ```
/// use quorate_host::signing::Keys;
///
/// # let folder = tempfile::tempdir()?;
/// # let file = folder.path().join("ann.key");
/// assert!(Keys::load(&file).is_err());
/// let public = Keys::load_or_create(&file)?.public();
/// assert_eq!(Keys::load(&file)?.public(), public);
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone)]
pub struct Keys(Zeroizing<SigningKey>);

impl PartialEq for Keys {
    fn eq(&self, other: &Self) -> bool {
        self.public() == other.public()
    }
}

impl Eq for Keys {}

impl fmt::Debug for Keys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Keys({})", self.public())
    }
}

impl Keys {
    /// The key that belongs to a seed.
    #[must_use]
    pub fn from_seed(seed: &[u8; SEED]) -> Self {
        Self(Zeroizing::new(SigningKey::from_bytes(seed)))
    }

    /// A new key from the operating system's randomness, which is stored nowhere. For a key that must outlast the process, use
    /// [`load_or_create`](Self::load_or_create), or keep a seed for [`from_seed`](Self::from_seed).
    ///
    /// # Errors
    /// [`KeysError::NoRandomness`].
    pub fn generate() -> Result<Self, KeysError> {
        Self::draw_seed().map(|seed| Self::from_seed(&seed))
    }

    fn draw_seed() -> Result<Zeroizing<[u8; SEED]>, KeysError> {
        let mut seed = Zeroizing::new([0; SEED]);
        getrandom::fill(&mut *seed).map_err(|_| KeysError::NoRandomness)?;
        Ok(seed)
    }

    /// Reads the seed of a key from a file: 32 bytes. It never creates one, because no group would know a new key.
    ///
    /// A file to which all users have access is refused. If only its group has, as when Kubernetes mounts a secret, a
    /// warning is logged.
    ///
    /// # Errors
    /// [`KeysError`].
    pub fn load(path: &Path) -> Result<Self, KeysError> {
        match repeat(|| File::open(path)) {
            Ok(file) => Self::read(&file).inspect(|_| warn_if_shared(path)),
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                Err(KeysError::Missing(path.to_owned()))
            }
            Err(error) => Err(error.into()),
        }
    }

    /// Like [`load`](Self::load). If there is no such file, creates one from the operating system's randomness. Never changes an
    /// existing file.
    ///
    /// # Errors
    /// [`KeysError`]. No incomplete seed is left under this name.
    pub fn load_or_create(path: &Path) -> Result<Self, KeysError> {
        match Self::load(path) {
            Err(KeysError::Missing(_)) => Self::make(path),
            loaded => loaded,
        }
    }

    #[doc(hidden)]
    #[deprecated(note = "it creates a missing key; use `load`, or `load_or_create`")]
    pub fn open(path: &Path) -> Result<Self, KeysError> {
        Self::load_or_create(path)
    }

    fn read(file: &File) -> Result<Self, KeysError> {
        if mode(&file.metadata()?) & 0o007 != 0 {
            return Err(KeysError::Exposed);
        }
        // One byte more than a seed has, to detect a longer file.
        let mut bytes = Zeroizing::new([0; SEED + 1]);
        let mut length = 0;
        while let Some(rest) = bytes.get_mut(length..).filter(|rest| !rest.is_empty()) {
            match repeat(|| (&*file).read(rest))? {
                0 => break,
                count => length = length.saturating_add(count),
            }
        }
        match bytes.first_chunk() {
            Some(seed) if length == SEED => Ok(Self::from_seed(seed)),
            _ => Err(KeysError::Damaged),
        }
    }

    fn make(path: &Path) -> Result<Self, KeysError> {
        let seed = Self::draw_seed()?;
        // Another process may be creating a key under the same name, so the temporary file has a name of its
        // own.
        let mut temporary = path.as_os_str().to_owned();
        temporary.push(format!(".{}.tmp", std::process::id()));
        // A crash may have left this file. Its public key was never shown, so nothing depends on it.
        match fs::remove_file(&temporary) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error.into()),
            _ => {}
        }
        let mut file = repeat(|| for_the_owner().write(true).create_new(true).open(&temporary))?;
        file.write_all(&*seed)?;
        file.sync_all()?;
        // Unlike a rename, a link fails if another process has created the file meanwhile.
        let linked = fs::hard_link(&temporary, path);
        fs::remove_file(&temporary)?;
        linked?;
        let folder = path.parent().filter(|folder| !folder.as_os_str().is_empty());
        repeat(|| File::open(folder.unwrap_or(Path::new("."))))?.sync_all()?;
        Ok(Self::from_seed(&seed))
    }

    /// The public key.
    #[must_use]
    pub fn public(&self) -> PublicKey {
        PublicKey(self.0.verification_key().into())
    }

    /// Signs. The signature depends only on the key and the bytes, so it is the same after a restart.
    pub(super) fn sign(&self, bytes: &[u8]) -> Signature {
        Signature::from_bytes(&self.0.sign(bytes).to_bytes())
    }
}

fn for_the_owner() -> OpenOptions {
    let mut options = OpenOptions::new();
    std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
    options
}

/// A public key. Its text form is 64 hexadecimal digits.
///
/// ```
/// # use quorate_host::signing::{Keys, PublicKey};
/// let public = Keys::generate()?.public();
/// assert_eq!(public.to_string().parse::<PublicKey>().ok(), Some(public));
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
pub struct PublicKey([u8; 32]);

impl PublicKey {
    /// The key with these bytes. [`Roll`](super::Roll) checks whether they are a valid key.
    #[must_use]
    pub const fn new(bytes: [u8; 32]) -> Self {
        Self(bytes)
    }

    /// Its bytes.
    #[must_use]
    pub const fn bytes(&self) -> &[u8; 32] {
        &self.0
    }
}

impl fmt::Display for PublicKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}

impl FromStr for PublicKey {
    type Err = KeysError;

    fn from_str(text: &str) -> Result<Self, KeysError> {
        let (mut bytes, text) = ([0; 32], crate::text::value(text));
        let (pairs, []) = text.as_bytes().as_chunks::<2>() else { return Err(KeysError::NotAKey) };
        if pairs.len() != bytes.len() {
            return Err(KeysError::NotAKey);
        }
        let digit = |of: u8| char::from(of).to_digit(16).and_then(|it| u8::try_from(it).ok());
        for (byte, &[high, low]) in bytes.iter_mut().zip(pairs) {
            let (high, low) = digit(high).zip(digit(low)).ok_or(KeysError::NotAKey)?;
            *byte = (high << 4) | low;
        }
        Ok(Self(bytes))
    }
}

/// Why a key could not be read or created.
#[derive(Debug)]
#[non_exhaustive]
pub enum KeysError {
    /// All users have access to the seed.
    Exposed,
    /// The file is shorter or longer than a seed.
    Damaged,
    /// The operating system has no randomness.
    NoRandomness,
    /// The text is no public key.
    NotAKey,
    /// The disk failed or is full.
    Io(io::Error),
    /// There is no such file.
    Missing(PathBuf),
}

impl From<io::Error> for KeysError {
    fn from(error: io::Error) -> Self {
        Self::Io(error)
    }
}

impl fmt::Display for KeysError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Exposed => {
                "other users may read the key's seed; restrict the file to its owner (chmod 600), or to its group too (chmod 640)"
            }
            Self::Damaged => "the key's seed has not 32 bytes; restore the file from a backup",
            Self::NoRandomness => "the operating system has no randomness to create a key from",
            Self::NotAKey => "a public key has 64 hexadecimal digits",
            Self::Missing(file) => {
                let advice = "put the key back, or make a new one with `quorate council key`";
                return write!(f, "there is no file {}; {advice}", file.display());
            }
            Self::Io(error) => return write!(f, "the key's seed: {error}"),
        })
    }
}

impl std::error::Error for KeysError {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_is_created_once_and_only_its_owner_can_read_it() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("key");
        let torn = format!("key.{}.tmp", std::process::id());
        fs::write(folder.path().join(torn), b"half a see").unwrap();
        let made = Keys::load_or_create(&path).unwrap().public();
        assert_eq!(
            Keys::load_or_create(&path).unwrap().public(),
            made,
            "it is the same after a restart"
        );
        assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 1, "and nothing lies about");
        let other = Keys::load_or_create(&folder.path().join("other")).unwrap().public();
        assert_ne!(made, other);
        #[cfg(unix)]
        {
            use std::os::unix::fs::PermissionsExt as _;
            let mode = |of| fs::set_permissions(&path, fs::Permissions::from_mode(of)).unwrap();
            assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);
            for shared in [0o440, 0o640, 0o660] {
                mode(shared);
                assert_eq!(Keys::load_or_create(&path).unwrap().public(), made, "{shared:o}");
            }
            for exposed in [0o644, 0o604, 0o602] {
                mode(exposed);
                assert!(
                    matches!(Keys::load_or_create(&path), Err(KeysError::Exposed)),
                    "{exposed:o}"
                );
            }
        }
    }

    #[test]
    fn a_damaged_seed_is_neither_used_nor_replaced() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("key");
        for length in [0, 31, 33, 1_000] {
            let mut file = for_the_owner().write(true).create(true).open(&path).unwrap();
            file.set_len(0).unwrap();
            file.write_all(&vec![1; length]).unwrap();
            assert!(matches!(Keys::load_or_create(&path), Err(KeysError::Damaged)), "{length}");
            assert_eq!(fs::read(&path).unwrap().len(), length);
        }
    }

    #[test]
    fn debug_output_hides_the_seed_and_signatures_are_deterministic() {
        let keys = Keys::from_seed(&[0xab; 32]);
        assert!(!format!("{keys:?}").contains("abab"), "{keys:?}");
        assert_eq!(keys.sign(b"words"), Keys::from_seed(&[0xab; 32]).sign(b"words"));
    }

    #[test]
    fn a_public_key_survives_its_text_form() {
        // RFC 8032, section 7.1, test 1.
        let seed =
            PublicKey::from_str("9d61b19deffd5a60ba844af492ec2cc44449c5697b326919703bac031cae7f60");
        let keys = Keys::from_seed(seed.unwrap().bytes());
        let text = "d75a980182b10ab7d54bfed3c964073a0ee172f3daa62325af021a68f707511a";
        assert_eq!(keys.public().to_string(), text);
        assert_eq!(PublicKey::from_str(text).unwrap(), keys.public());
        for wrong in ["", &text[1..], &text[2..], &format!("{text}00"), &text.replace('d', "g")] {
            assert!(matches!(PublicKey::from_str(wrong), Err(KeysError::NotAKey)), "{wrong}");
        }
        assert!(PublicKey::from_str(&"é".repeat(32)).is_err());
    }
}
