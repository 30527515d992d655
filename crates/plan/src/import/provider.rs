//! The accounts with which a managed service runs its servers.

/// Amazon RDS, Cloud SQL, Azure and Alibaba Cloud. Their roles are not listed, because the customer's accounts have them.
const USERS: &str = "rdsadmin rdsrepladmin rdsrepladmin_priv_checks_user rdsproxyadmin rdswriteforwarduser \
     cloudsqlapplier cloudsqlexport cloudsqlimport cloudsqlobservabilityadmin cloudsqloneshot cloudsqlreplica \
     azure_superuser aliyun_root";

/// Returns whether only the provider knows this user's password. An import leaves such accounts out.
pub fn is_provider_account(user: &str) -> bool {
    USERS.split_ascii_whitespace().any(|name| name == user)
}
