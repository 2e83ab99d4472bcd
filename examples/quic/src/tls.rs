// SPDX-License-Identifier: CC0-1.0
//! Mutual TLS with self-signed certificates, which needs no certificate authority.

use std::sync::Arc;

use quinn::crypto::rustls::{QuicClientConfig, QuicServerConfig};
use quinn::{ClientConfig, EndpointConfig, ServerConfig, TransportConfig};
use quinn_proto::RandomConnectionIdGenerator;
use rcgen::{CertificateParams, DnType, KeyPair, PKCS_ED25519};
use ring::hmac;
use rustls::RootCertStore;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::PrivatePkcs8KeyDer;
use rustls::server::{ParsedCertificate, WebPkiClientVerifier};

use crate::{Certificate, Directory, PublicKey, Result};

/// The name in every certificate. Members are told apart by their keys.
pub(crate) const SERVER_NAME: &str = "foca";

/// The DER bytes that precede an Ed25519 key in a `SubjectPublicKeyInfo` (RFC 8410).
const ED25519_PREFIX: &[u8] = b"\x30\x2a\x30\x05\x06\x03\x2b\x65\x70\x03\x21\x00";

/// The Ed25519 key of a member. Store it, because a new key is a new address.
pub struct Credentials {
    /// The private key.
    pub key: PrivatePkcs8KeyDer<'static>,
    /// The certificate, for the [`Directory`] of each peer.
    pub certificate: Certificate,
}

impl Credentials {
    /// Generates a key and a self-signed certificate.
    pub fn generate() -> Result<Self> {
        let key = KeyPair::generate_for(&PKCS_ED25519)?;
        let mut params = CertificateParams::new([SERVER_NAME.to_owned()])?;
        // rustls finds a trust anchor by its subject, and tries only 100 that share one.
        let subject = PublicKey(key.public_key_raw().try_into()?).to_string();
        params.distinguished_name.push(DnType::CommonName, subject);
        Ok(Self {
            certificate: params.self_signed(&key)?.into(),
            key: key.into(),
        })
    }

    /// Lets a restarted member reset the connections of its predecessor. With quinn's defaults,
    /// peers would send into them until the idle timeout, and the member could not rejoin.
    pub(crate) fn endpoint_config(&self) -> EndpointConfig {
        let secret = [b"stateless reset", self.key.secret_pkcs8_der()].concat();
        let mut config = EndpointConfig::new(Arc::new(hmac::Key::new(hmac::HMAC_SHA256, &secret)));
        config.cid_generator(|| Box::new(RandomConnectionIdGenerator::new(8)));
        config
    }

    pub(crate) fn server_config(&self, peers: &Directory) -> Result<ServerConfig> {
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(peers.iter().map(|(peer, _)| peer.clone()));
        let verifier = WebPkiClientVerifier::builder_with_provider(roots.into(), provider());
        let tls = rustls::ServerConfig::builder_with_provider(provider())
            .with_safe_default_protocol_versions()?
            // The hints would list all members to any host that connects.
            .with_client_cert_verifier(verifier.clear_root_hint_subjects().build()?)
            .with_single_cert(vec![self.certificate.clone()], self.key.clone_key().into())?;
        let tls = QuicServerConfig::try_from(tls)?;
        let mut config = ServerConfig::with_crypto(Arc::new(tls));
        config.transport_config(datagrams_only());
        Ok(config)
    }

    /// Trusts only `peer`, so that another member at its dial address cannot stand in for it.
    pub(crate) fn client_config(&self, peer: &Certificate) -> Result<ClientConfig> {
        let mut roots = RootCertStore::empty();
        roots.add(peer.clone())?;
        let tls = rustls::ClientConfig::builder_with_provider(provider())
            .with_safe_default_protocol_versions()?
            .with_root_certificates(roots)
            .with_client_auth_cert(vec![self.certificate.clone()], self.key.clone_key().into())?;
        let tls = QuicClientConfig::try_from(tls)?;
        let mut config = ClientConfig::new(Arc::new(tls));
        config.transport_config(datagrams_only());
        Ok(config)
    }
}

/// Forbids streams. Nothing reads them, so a peer could fill 250 MB of buffers per connection.
fn datagrams_only() -> Arc<TransportConfig> {
    let mut config = TransportConfig::default();
    config.max_concurrent_bidi_streams(0u8.into());
    config.max_concurrent_uni_streams(0u8.into());
    Arc::new(config)
}

/// rustls deprecates ring, which has no post-quantum key exchange. It compiles quickly, though.
#[allow(deprecated)]
fn provider() -> Arc<CryptoProvider> {
    Arc::new(rustls::crypto::ring::default_provider())
}

impl PublicKey {
    /// Returns the key in an Ed25519 certificate.
    pub fn from_certificate(certificate: &Certificate) -> Result<Self> {
        let info = ParsedCertificate::try_from(certificate)?.subject_public_key_info();
        let key = info.strip_prefix(ED25519_PREFIX);
        Ok(Self(key.ok_or("not an Ed25519 key")?.try_into()?))
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use quinn::Endpoint;
    use tokio::time::timeout;

    use super::*;

    #[tokio::test]
    async fn neither_side_may_open_a_stream() -> Result<()> {
        let own = Credentials::generate()?;
        let any_port = "127.0.0.1:0".parse()?;
        let peers = vec![(own.certificate.clone(), any_port)];
        let server = Endpoint::server(own.server_config(&peers)?, any_port)?;
        let client = Endpoint::client(any_port)?;
        let config = own.client_config(&own.certificate)?;
        let dial = client.connect_with(config, server.local_addr()?, SERVER_NAME)?;
        let accepted = server.accept().await.ok_or("closed")?.await?;
        for connection in &[dial.await?, accepted] {
            // The handshake carries the stream limits, so a permitted stream opens at once.
            let bidi = timeout(Duration::ZERO, connection.open_bi()).await;
            let uni = timeout(Duration::ZERO, connection.open_uni()).await;
            assert!(bidi.is_err() && uni.is_err());
        }
        Ok(())
    }
}
