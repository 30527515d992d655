//! Checks the settings of the backup store. Findings never quote a URL, which may hold a login by mistake.

use super::Check;
use crate::Backup;

impl Check<'_> {
    pub(super) fn store_location(&mut self, key: &str, location: &str) {
        let bucket = location.strip_prefix("s3://").and_then(|rest| rest.split('/').next());
        let is_s3 = bucket.is_some_and(|bucket| !bucket.is_empty() && !bucket.contains(['@', ':']));
        if !is_s3 && !location.starts_with('/') {
            self.error(key, "is not a store", "give an absolute path, or s3://bucket/prefix");
        }
    }

    pub(super) fn backup_store(&mut self, backup: &Backup) {
        if !(100..=3_600_000).contains(&backup.archive_interval_ms) {
            self.error("backup.archive-interval", "is out of range", "give 100 to 3600000 milliseconds");
        }
        if let Some(to) = &backup.to {
            self.store_location("backup.to", to);
        } else if let Some(key) =
            ["backup.every", "backup.at", "backup.drill-every"].iter().find(|key| self.gives(key))
        {
            self.warn(key, "has no effect without a store", "set backup.to");
        }
        if let Some(url) = &backup.s3_endpoint
            && (url.contains('@') || !url.starts_with("https://") && !url.starts_with("http://"))
        {
            self.error("backup.s3-endpoint", "is not a URL without a login", "write https://host:port");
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
