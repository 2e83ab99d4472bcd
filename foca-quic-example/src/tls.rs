// SPDX-License-Identifier: CC0-1.0
//! Mutual TLS with raw public keys (RFC 7250), which needs no certificate authority.

use std::io;
use std::sync::Arc;

use quinn::crypto::rustls::{QuicClientConfig, QuicServerConfig};
use quinn::{ClientConfig, Connection, EndpointConfig, ServerConfig, TransportConfig};
use quinn_proto::RandomConnectionIdGenerator;
use ring::signature::{Ed25519KeyPair, KeyPair as _};
use ring::{hmac, rand::SystemRandom};
use rustls::client::AlwaysResolvesClientRawPublicKeys;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::ring::sign::any_eddsa_type;
use rustls::crypto::{CryptoProvider, verify_tls13_signature_with_raw_key};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime, alg_id};
use rustls::server::AlwaysResolvesServerRawPublicKeys;
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::sign::{CertifiedKey, public_key_to_spki};
use rustls::{CertificateError, DigitallySignedStruct, DistinguishedName, Error, SignatureScheme};

use crate::PublicKey;

/// An Ed25519 private key.
#[derive(Clone)]
pub struct PrivateKey {
    public: PublicKey,
    signer: Arc<CertifiedKey>,
    reset_key: Arc<hmac::Key>,
}

impl PrivateKey {
    /// Generates a key in PKCS #8 format, to be stored.
    pub fn generate_pkcs8() -> io::Result<Vec<u8>> {
        let pkcs8 = Ed25519KeyPair::generate_pkcs8(&SystemRandom::new()).map_err(to_io_error)?;
        Ok(pkcs8.as_ref().to_vec())
    }

    /// Loads a key in PKCS #8 format.
    pub fn from_pkcs8(pkcs8: &[u8]) -> io::Result<Self> {
        let pair = Ed25519KeyPair::from_pkcs8_maybe_unchecked(pkcs8).map_err(to_io_error)?;
        let public = PublicKey(pair.public_key().as_ref().try_into().map_err(to_io_error)?);
        let signer = any_eddsa_type(&pkcs8.into()).map_err(to_io_error)?;
        let reset = hmac::sign(
            &hmac::Key::new(hmac::HMAC_SHA256, b"stateless reset"),
            pkcs8,
        );
        Ok(Self {
            public,
            signer: Arc::new(CertifiedKey::new(vec![spki(public).into()], signer)),
            reset_key: Arc::new(hmac::Key::new(hmac::HMAC_SHA256, reset.as_ref())),
        })
    }

    /// Returns the public key.
    pub fn public(&self) -> PublicKey {
        self.public
    }

    /// Lets a restarted member reset the connections of its predecessor. With quinn's defaults,
    /// peers would send into them until the idle timeout, and the member could not rejoin.
    pub(crate) fn endpoint_config(&self) -> EndpointConfig {
        let mut config = EndpointConfig::new(self.reset_key.clone());
        config.cid_generator(|| Box::new(RandomConnectionIdGenerator::new(8)));
        config
    }

    pub(crate) fn server_config(&self, trusted: Vec<PublicKey>) -> io::Result<ServerConfig> {
        let signer = AlwaysResolvesServerRawPublicKeys::new(self.signer.clone());
        let tls = rustls::ServerConfig::builder_with_provider(provider())
            .with_safe_default_protocol_versions()
            .map_err(to_io_error)?
            .with_client_cert_verifier(Arc::new(Trusted(trusted)))
            .with_cert_resolver(Arc::new(signer));
        let tls = QuicServerConfig::try_from(tls).map_err(to_io_error)?;
        let mut config = ServerConfig::with_crypto(Arc::new(tls));
        config.transport_config(datagrams_only());
        Ok(config)
    }

    /// Trusts only `peer`, so that another member at its dial address cannot stand in for it.
    pub(crate) fn client_config(&self, peer: PublicKey) -> io::Result<ClientConfig> {
        let signer = AlwaysResolvesClientRawPublicKeys::new(self.signer.clone());
        let tls = rustls::ClientConfig::builder_with_provider(provider())
            .with_safe_default_protocol_versions()
            .map_err(to_io_error)?
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(Trusted(vec![peer])))
            .with_client_cert_resolver(Arc::new(signer));
        let tls = QuicClientConfig::try_from(tls).map_err(to_io_error)?;
        let mut config = ClientConfig::new(Arc::new(tls));
        config.transport_config(datagrams_only());
        Ok(config)
    }
}

/// Returns the key that the peer proved in the handshake.
pub(crate) fn peer_key(connection: &Connection) -> Option<PublicKey> {
    let chain: Box<Vec<CertificateDer<'_>>> = connection.peer_identity()?.downcast().ok()?;
    chain.first()?.last_chunk().copied().map(PublicKey)
}

/// Encodes a key as a `SubjectPublicKeyInfo`, which ends with the bytes of the key.
fn spki(key: PublicKey) -> Vec<u8> {
    public_key_to_spki(&alg_id::ED25519, key.0).to_vec()
}

/// rustls deprecates ring, which has no post-quantum key exchange. It compiles quickly, though.
#[allow(deprecated)]
fn provider() -> Arc<CryptoProvider> {
    Arc::new(rustls::crypto::ring::default_provider())
}

fn datagrams_only() -> Arc<TransportConfig> {
    let mut config = TransportConfig::default();
    config.max_concurrent_bidi_streams(0u8.into());
    config.max_concurrent_uni_streams(0u8.into());
    Arc::new(config)
}

fn to_io_error(error: impl ToString) -> io::Error {
    io::Error::other(error.to_string())
}

/// Accepts a peer that presents one of these keys, and signs the handshake with it.
#[derive(Debug)]
struct Trusted(Vec<PublicKey>);

impl Trusted {
    fn verify(&self, presented: &[u8]) -> Result<(), Error> {
        match self.0.iter().any(|key| spki(*key) == presented) {
            true => Ok(()),
            false => Err(CertificateError::UnknownIssuer.into()),
        }
    }
}

/// The methods that are the same in both verifier traits.
macro_rules! verify_signatures {
    () => {
        fn requires_raw_public_keys(&self) -> bool {
            true
        }

        fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
            vec![SignatureScheme::ED25519]
        }

        fn verify_tls12_signature(
            &self,
            _: &[u8],
            _: &CertificateDer<'_>,
            _: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            Err(Error::General("QUIC requires TLS 1.3".into()))
        }

        fn verify_tls13_signature(
            &self,
            message: &[u8],
            key: &CertificateDer<'_>,
            signature: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            let schemes = provider().signature_verification_algorithms;
            verify_tls13_signature_with_raw_key(message, &key[..].into(), signature, &schemes)
        }
    };
}

impl ServerCertVerifier for Trusted {
    verify_signatures!();

    fn verify_server_cert(
        &self,
        key: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        self.verify(key).map(|()| ServerCertVerified::assertion())
    }
}

impl ClientCertVerifier for Trusted {
    verify_signatures!();

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        key: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        self.verify(key).map(|()| ClientCertVerified::assertion())
    }
}
