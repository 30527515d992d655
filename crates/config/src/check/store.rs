//! Checks the settings of the backup store. Findings never quote a URL, which may hold a login by mistake.

use super::Check;
use crate::Backup;

impl Check<'_> {
    pub(super) fn store_location(&mut self, key: &str, location: &str) {
        let path = ["s3://", "gs://", "az://"].iter().find_map(|scheme| location.strip_prefix(scheme));
        let bucket = path.and_then(|path| path.split('/').next());
        let is_bucket = bucket.is_some_and(|bucket| !bucket.is_empty() && !bucket.contains(['@', ':']));
        if !is_bucket && !location.starts_with('/') {
            let hint =
                "give an absolute path, s3://bucket/prefix, gs://bucket/prefix or az://container/prefix";
            self.error(key, "is not a store", hint);
        }
    }

    pub(super) fn backup_store(&mut self, backup: &Backup) {
        if !(100..=3_600_000).contains(&backup.archive_interval_ms) {
            self.error("backup.archive-interval", "is out of range", "give 100 to 3600000 milliseconds");
        }
        if let Some(to) = &backup.to {
            self.store_location("backup.to", to);
        } else if let Some(key) = ["backup.every", "backup.at"].iter().find(|key| self.gives(key)) {
            self.warn(key, "has no effect without a store", "set backup.to");
        }
        for (key, url) in
            [("backup.s3-endpoint", &backup.s3_endpoint), ("backup.azure-endpoint", &backup.azure_endpoint)]
        {
            if let Some(url) = url
                && (url.contains('@') || !url.starts_with("https://") && !url.starts_with("http://"))
            {
                self.error(key, "is not a URL without a login", "write https://host:port");
            }
        }
        match (backup.s3_encryption.as_deref(), &backup.s3_kms_key) {
            (None | Some("AES256"), None) | (Some("aws:kms" | "aws:kms:dsse"), _) => {}
            (None | Some("AES256"), Some(_)) => {
                self.error("backup.s3-kms-key", "would not be used", "set backup.s3-encryption to aws:kms");
            }
            (Some(_), _) => {
                self.error(
                    "backup.s3-encryption",
                    "is not a kind of encryption",
                    "write AES256, aws:kms or aws:kms:dsse",
                );
            }
        }
        let has_id = backup.s3_access_key.is_some() || backup.s3_access_key_file.is_some();
        let key = match (has_id, &backup.s3_secret_key, &backup.s3_secret_key_file) {
            (true, None, None) => "backup.s3-access-key",
            (false, Some(_), None) => "backup.s3-secret-key",
            (false, _, Some(_)) | (_, Some(_), Some(_)) => "backup.s3-secret-key-file",
            _ => return,
        };
        let hint = "set backup.s3-access-key, and either backup.s3-secret-key or backup.s3-secret-key-file";
        self.error(key, "is not part of one key pair", hint);
    }
}
