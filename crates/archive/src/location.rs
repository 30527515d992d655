//! The address and the credentials of a store.

use crate::error::{ArchiveError, Result};
use object_store::aws::{AmazonS3, AmazonS3Builder, AmazonS3ConfigKey as Key};
use object_store::{ClientOptions, RetryConfig};
use std::path::PathBuf;
use std::time::Duration;
use xenon_config::{Backup, Secret};

const RETRIES: usize = 4;
/// No retry begins later than this. One attempt takes at most 30 s, which is the client's default.
const RETRY_TIMEOUT: Duration = Duration::from_secs(45);

/// The address and the credentials of a store. The fields correspond to the `backup` keys of `xenon.json`.
#[derive(Debug, Clone, Default)]
pub struct Location {
    /// A directory, or `s3://BUCKET/PREFIX`.
    pub url: String,
    /// The file with the encryption key.
    pub key_file: Option<PathBuf>,
    /// The URL of an S3 service other than Amazon's.
    pub s3_endpoint: Option<String>,
    /// The bucket's region.
    pub s3_region: Option<String>,
    /// The ID of the access key.
    pub s3_access_key: Option<String>,
    /// The secret of the access key.
    pub s3_secret_key: Option<Secret>,
    /// A file with that secret, which is read whenever the store is opened.
    pub s3_secret_key_file: Option<PathBuf>,
    /// Allows requests to the cloud's metadata service if there are no keys.
    pub s3_instance_credentials: bool,
}

impl Location {
    /// Returns the store at `url`, with the configured key and S3 settings.
    pub fn new(url: &str, config: &Backup) -> Self {
        Self {
            url: url.to_owned(),
            key_file: config.key_file.clone(),
            s3_endpoint: config.s3_endpoint.clone(),
            s3_region: config.s3_region.clone(),
            s3_access_key: config.s3_access_key.clone(),
            s3_secret_key: config.s3_secret_key.clone(),
            s3_secret_key_file: config.s3_secret_key_file.clone(),
            s3_instance_credentials: config.s3_instance_credentials,
        }
    }

    /// Returns the store that `backup.to` names.
    pub fn configured(config: &Backup) -> Option<Self> {
        Some(Self::new(config.to.as_deref()?, config))
    }

    /// Builds a client, and sends no request. The configuration overrides the environment. Blocking.
    pub(crate) fn s3_client(
        &self,
        bucket: &str,
        environment: AmazonS3Builder,
        options: ClientOptions,
    ) -> Result<AmazonS3> {
        let inherited = |key| environment.get_config_value(&key);
        let endpoint = self.s3_endpoint.clone().or(inherited(Key::S3Endpoint)).or(inherited(Key::Endpoint));
        let region = self.s3_region.clone().or(inherited(Key::Region));
        let is_plain = endpoint.as_ref().is_some_and(|url| url.starts_with("http://"));
        // Loading the system's CA certificates fails on a host that has none.
        let needs_no_tls = is_plain && !self.s3_instance_credentials;
        let options = options.with_allow_http(is_plain).with_no_system_certificates(needs_no_tls);
        let mut builder = self.credentials(environment)?;
        for (key, value) in [(Key::S3Endpoint, endpoint), (Key::Region, region)] {
            if let Some(value) = value {
                builder = builder.with_config(key, value);
            }
        }
        // The client puts these values into URLs and headers, and panics if they are not valid there.
        let builder = builder.with_bucket_name(bucket);
        for key in [Key::S3Endpoint, Key::Region, Key::Bucket, Key::AccessKeyId] {
            if builder.get_config_value(&key).is_some_and(|value| !is_valid(key, &value)) {
                return Err(ArchiveError::Settings(format!("the S3 setting {} is invalid", key.as_ref())));
            }
        }
        // This fails only if a provider is already installed.
        let _ = rustls::crypto::ring::default_provider().install_default();
        builder
            .with_client_options(options)
            .with_retry(RetryConfig {
                max_retries: RETRIES,
                retry_timeout: RETRY_TIMEOUT,
                ..RetryConfig::default()
            })
            .build()
            .map_err(|error| ArchiveError::Settings(format!("the S3 settings are invalid: {error}")))
    }

    fn credentials(&self, environment: AmazonS3Builder) -> Result<AmazonS3Builder> {
        if let (Some(id), Some(secret)) = (&self.s3_access_key, self.secret_key()?) {
            return Ok(AmazonS3Builder::new().with_access_key_id(id).with_secret_access_key(secret.expose()));
        }
        if self.s3_instance_credentials || environment.get_config_value(&Key::AccessKeyId).is_some() {
            return Ok(environment);
        }
        let remedy = "set backup.s3-access-key and backup.s3-secret-key, or AWS_ACCESS_KEY_ID and \
                      AWS_SECRET_ACCESS_KEY, or backup.s3-instance-credentials";
        Err(ArchiveError::Settings(format!("there are no credentials for S3; {remedy}")))
    }

    fn secret_key(&self) -> Result<Option<Secret>> {
        let Some(path) = &self.s3_secret_key_file else { return Ok(self.s3_secret_key.clone()) };
        let text = std::fs::read_to_string(path).map_err(|error| {
            ArchiveError::Settings(format!(
                "the S3 secret key file {} cannot be read: {error}",
                path.display()
            ))
        })?;
        Ok(Some(text.trim().into()))
    }
}

fn is_valid(key: Key, value: &str) -> bool {
    let is_printable = !value.is_empty() && value.bytes().all(|byte| byte.is_ascii_graphic());
    is_printable
        && match key {
            Key::S3Endpoint => reqwest::Url::parse(value).is_ok_and(|url| url.has_host()),
            Key::AccessKeyId => true,
            _ => value.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte)),
        }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn instance_credentials_are_opt_in() {
        let chosen = Location::default().credentials(AmazonS3Builder::new());
        assert!(matches!(chosen, Err(ArchiveError::Settings(_))));
    }
}
