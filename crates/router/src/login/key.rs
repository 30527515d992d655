//! The RSA key with which `caching_sha2_password` clients encrypt their password without TLS.

use rsa::PrivateKey;
use rsa::pkcs8::{EncodePublicKey, LineEnding};
use rustls::crypto::ring;
use sha1::Sha1;
use std::convert::Infallible;
use std::sync::OnceLock;
use zeroize::Zeroizing;

/// The key size that mysqld uses too.
const BITS: usize = 2048;

/// An RSA key pair. Generating it is slow, so that waits until a client needs it.
#[derive(Debug, Default)]
pub(crate) struct Key {
    made: OnceLock<Option<Pair>>,
}

#[derive(Debug)]
struct Pair {
    private: PrivateKey,
    public: String,
}

impl Key {
    /// Returns the key pair. The first call blocks to generate it.
    fn pair(&self) -> Option<&Pair> {
        let make = || {
            let private = PrivateKey::new(&mut Random, BITS).ok()?;
            let public = private.as_public_key().to_public_key_pem(LineEnding::LF).ok()?;
            Some(Pair { private, public })
        };
        self.made.get_or_init(make).as_ref()
    }

    /// Returns the public key as PEM. The first call blocks.
    pub(crate) fn public(&self) -> Option<&str> {
        self.pair().map(|pair| pair.public.as_str())
    }

    /// Decrypts a password and removes its XOR mask, the nonce of the greeting.
    pub(crate) fn decrypt(&self, encrypted: &[u8], nonce: &[u8]) -> Option<Zeroizing<Vec<u8>>> {
        let mixed = self.pair()?.private.oaep_decrypt_with_rng::<Sha1, _>(&mut Random, encrypted).ok()?;
        let mut password = Zeroizing::new(mixed);
        password.iter_mut().zip(nonce.iter().cycle()).for_each(|(byte, mix)| *byte ^= mix);
        Some(password)
    }
}

/// Adapts the TLS provider's random number generator for RSA.
struct Random;

impl rsa::rand_core::TryRng for Random {
    type Error = Infallible;

    fn try_next_u32(&mut self) -> Result<u32, Infallible> {
        let mut bytes = [0; 4];
        self.try_fill_bytes(&mut bytes)?;
        Ok(u32::from_le_bytes(bytes))
    }

    fn try_next_u64(&mut self) -> Result<u64, Infallible> {
        let mut bytes = [0; 8];
        self.try_fill_bytes(&mut bytes)?;
        Ok(u64::from_le_bytes(bytes))
    }

    fn try_fill_bytes(&mut self, bytes: &mut [u8]) -> Result<(), Infallible> {
        random(bytes);
        Ok(())
    }
}

impl rsa::rand_core::TryCryptoRng for Random {}

/// Fills `bytes` with secure random data.
pub(crate) fn random(bytes: &mut [u8]) {
    // This fails only if the kernel provides no randomness, and continuing without it would be unsafe.
    while ring::default_provider().secure_random.fill(bytes).is_err() {
        std::thread::yield_now();
    }
}
