//! Tests of which signatures are valid.

use super::super::keys::{Keys, PublicKey};
use super::*;

fn bytes(text: &str) -> [u8; 32] {
    *text.parse::<PublicKey>().unwrap().bytes()
}

fn key(of: [u8; 32]) -> VerificationKey {
    VerificationKey::try_from(of).unwrap()
}

/// Whether a signature is valid. Checks that the result is the same alone, beside a valid one, and beside
/// itself.
fn verdict(key: &VerificationKey, r: [u8; 32], s: [u8; 32], words: &[u8]) -> bool {
    let claim = |key, signature, words: &[u8]| Claim {
        from: Slot::new(0),
        key,
        bytes: words.to_vec(),
        signature,
        name: None,
        former: Vec::new(),
    };
    let signature = Signature::from_bytes([r, s].as_flattened().try_into().unwrap());
    let [it, again] = [(); 2].map(|()| claim(*key, signature, words));
    let keys = Keys::from_seed(&[1; 32]);
    let honest = VerificationKey::try_from(*keys.public().bytes()).unwrap();
    let good = claim(honest, keys.sign(b"words"), b"words");
    assert!(good.is_valid() && are_valid(&[&good, &good]));
    let is_valid = it.is_valid();
    for others in [&[&good, &it][..], &[&it, &again], &[&it, &good, &again]] {
        assert_eq!(are_valid(others), is_valid, "together {it:?}");
    }
    is_valid
}

// The test vectors of Chalkias, Garillot and Nikolaenko, on which libraries disagree: R and A of small
// and of mixed order, an equation that holds only with the cofactor, an S above the order, an R that is
// not canonical.
#[test]
fn single_and_batch_checks_agree_on_disputed_signatures() {
    let small = "c7176a703d4dd84fba3c0b760d10670f2a2053fa2c39ccc64ec7fd7792ac03fa";
    let mixed = "f7badec5b8abeaf699583992219b7b223f1df3fbbea919844e3f7c554a43dd43";
    let other = "cdb267ce40c5cd45306fa5d2f29731459387dbf9eb933b7bd5aed9a765b88d4d";
    let pure = "442aad9f089ad9e14647b1ef9099a1ff4798d78589e66f28eca69c11f582a623";
    let order_four = "edffffffffffffffffffffffffffffffffffffffffffffffffffffffffffff7f";
    let cases = [
        (
            true,
            small,
            "8c93255d71dcab10e8f379c26200f3c7bd5f09d9bc3068d3ef4edeb4853022b6",
            "c7176a703d4dd84fba3c0b760d10670f2a2053fa2c39ccc64ec7fd7792ac037a",
            "0000000000000000000000000000000000000000000000000000000000000000",
        ),
        (
            true,
            small,
            "9bd9f44f4dcc75bd531b56b2cd280b0bb38fc1cd6d1230e14861d861de092e79",
            mixed,
            "a5bb704786be79fc476f91d3f3f89b03984d8068dcf1bb7dfc6637b45450ac04",
        ),
        (
            true,
            mixed,
            "aebf3f2601a0c8c5d39cc7d8911642f740b78168218da8471772b35f9d35b9ab",
            small,
            "8c4bd45aecaca5b24fb97bc10ac27ac8751a7dfe1baff8b953ec9f5833ca260e",
        ),
        (
            true,
            other,
            "9bd9f44f4dcc75bd531b56b2cd280b0bb38fc1cd6d1230e14861d861de092e79",
            "9046a64750444938de19f227bb80485e92b83fdb4b6506c160484c016cc1852f",
            "87909e14428a7a1d62e9f22f3d3ad7802db02eb2e688b6c52fcd6648a98bd009",
        ),
        (
            true,
            other,
            "e47d62c63f830dc7a6851a0b1f33ae4bb2f507fb6cffec4011eaccd55b53f56c",
            "160a1cb0dc9c0258cd0a7d23e94d8fa878bcb1925f2c64246b2dee1796bed512",
            "5ec6bc982a269b723e0668e540911a9a6a58921d6925e434ab10aa7940551a09",
        ),
        (
            true,
            other,
            "e47d62c63f830dc7a6851a0b1f33ae4bb2f507fb6cffec4011eaccd55b53f56c",
            "21122a84e0b5fca4052f5b1235c80a537878b38f3142356b2c2384ebad4668b7",
            "e40bc836dac0f71076f9abe3a53f9c03c1ceeeddb658d0030494ace586687405",
        ),
        (
            false,
            pure,
            "85e241a07d148b41e47d62c63f830dc7a6851a0b1f33ae4bb2f507fb6cffec40",
            "e96f66be976d82e60150baecff9906684aebb1ef181f67a7189ac78ea23b6c0e",
            "547f7690a0e2ddcd04d87dbc3490dc19b3b3052f7ff0538cb68afb369ba3a514",
        ),
        (
            false,
            pure,
            "85e241a07d148b41e47d62c63f830dc7a6851a0b1f33ae4bb2f507fb6cffec40",
            "8ce5b96c8f26d0ab6c47958c9e68b937104cd36e13c33566acd2fe8d38aa1942",
            "7e71f98a473474f2f13f06f97c20d58cc3f54b8bd0d272f42b695dd7e89a8c22",
        ),
        (
            false,
            mixed,
            "fdaebc429f4a735932a160da1301080c13280eea8bc280d1b392c6b9e6ba3a5a",
            order_four,
            "454d370c8d9fc323a41450f8d513eafeb5b0697390c1e505a0d4ddc71f566607",
        ),
        (
            true,
            mixed,
            "84b698d39be126ff55fe45079e6c8bf64a0d7db6994560b4e96b7021eb39c1a1",
            order_four,
            "084d5b99c2a9463d9c8bd5026916996984eeec87ddf1d3be329006ace1b37b09",
        ),
    ];
    for (is_valid, of, words, r, s) in cases {
        assert_eq!(
            verdict(&key(bytes(of)), bytes(r), bytes(s), &bytes(words)),
            is_valid,
            "{words}"
        );
    }
}

// All encodings of the points of small order. With these keys S = 0 fits any message.
#[test]
fn a_key_of_small_order_is_weak_in_every_encoding_and_no_other_key_is() {
    let zero = [0; 32];
    let mut one = zero;
    one[0] = 1;
    let mut points = vec![
        one,
        zero,
        bytes("ecffffffffffffffffffffffffffffffffffffffffffffffffffffffffffff7f"),
        bytes("26e8958fc2b227b045c3f489f2ef98f0d5dfac05d3c63339b13802886d53fc05"),
        bytes("c7176a703d4dd84fba3c0b760d10670f2a2053fa2c39ccc64ec7fd7792ac037a"),
        // One and zero again, each plus the order of the field.
        bytes("eeffffffffffffffffffffffffffffffffffffffffffffffffffffffffffff7f"),
        bytes("edffffffffffffffffffffffffffffffffffffffffffffffffffffffffffff7f"),
    ];
    for at in 0..points.len() {
        let mut other = points[at];
        other[31] |= 0x80;
        points.push(other);
    }
    for of in &points {
        assert!(is_weak(&key(*of)), "{of:x?}");
        for r in &points {
            assert!(verdict(&key(*of), *r, zero, b"any words"), "{of:x?} {r:x?}");
        }
    }
    let mixed = "f7badec5b8abeaf699583992219b7b223f1df3fbbea919844e3f7c554a43dd43";
    assert!(!is_weak(&key(bytes(mixed))));
    assert!(!is_weak(&key(*Keys::from_seed(&[1; 32]).public().bytes())));
}
