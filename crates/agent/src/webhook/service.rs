//! The differences between receivers: markup, length limits and errors in a reply with status 200.

use serde_json::Value;
use xenon_config::{Webhook, WebhookService as Service};

const DOMAINS: [(&str, Service); 8] = [
    ("slack.com", Service::Slack),
    ("discord.com", Service::Discord),
    ("discordapp.com", Service::Discord),
    ("pagerduty.com", Service::PagerDuty),
    ("dingtalk.com", Service::DingTalk),
    ("weixin.qq.com", Service::WeCom),
    ("feishu.cn", Service::Feishu),
    ("larksuite.com", Service::Feishu),
];

/// Returns the configured service, or the one that owns the URL's host.
pub(super) fn detect(webhook: &Webhook) -> Service {
    let Some(url) = webhook.url.as_ref().filter(|_| webhook.service == Service::Auto) else {
        return webhook.service;
    };
    let host = format!(".{}", url.host.to_ascii_lowercase());
    DOMAINS
        .iter()
        .find(|(domain, _)| host.ends_with(&format!(".{domain}")))
        .map_or(Service::Generic, |(_, it)| *it)
}

/// Returns the limit of one string in bytes, which also satisfies a limit that counts characters.
pub(super) fn length_limit(service: Service) -> usize {
    match service {
        Service::PagerDuty => 1024,
        Service::Discord => 2000,
        Service::WeCom => 2048,
        Service::Slack => 3000,
        // These limit the whole request, to about 20 kB.
        Service::DingTalk | Service::Feishu => 4000,
        Service::Auto | Service::Generic => usize::MAX,
    }
}

/// Escapes `text` so that it forms no link or mention, and truncates it to `limit` bytes without splitting an escape.
pub(super) fn escape(service: Service, text: &str, limit: usize) -> String {
    let (mut escaped, mut cut) = (String::new(), 0);
    for character in text.chars() {
        match (service, character) {
            (Service::Slack, '&') => escaped.push_str("&amp;"),
            (Service::Slack, '<') => escaped.push_str("&lt;"),
            (Service::Slack, '>') => escaped.push_str("&gt;"),
            (Service::Discord, '\\' | '*' | '_' | '~' | '`' | '|' | '[' | '<' | '>') => {
                escaped.extend(['\\', character])
            }
            // Mentions have no escape there, so a zero-width space breaks them.
            (Service::Discord, '@') | (Service::WeCom | Service::Feishu, '<') => {
                escaped.extend([character, '\u{200b}'])
            }
            _ => escaped.push(character),
        }
        if escaped.len() > limit {
            escaped.truncate(cut);
            escaped.push('…');
            break;
        }
        if escaped.len() + '…'.len_utf8() <= limit {
            cut = escaped.len();
        }
    }
    escaped
}

/// Returns the error code in a reply whose HTTP status means success. The reply's text may quote a secret and is ignored.
pub(super) fn error_code(service: Service, reply: &[u8]) -> Option<i64> {
    let reply: Value = serde_json::from_slice(reply).ok()?;
    // Other receivers use `code` for many things, including success.
    let field = if service == Service::Feishu { "code" } else { "errcode" };
    reply.get(field)?.as_i64().filter(|code| !matches!(code, 0 | 200))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_host_selects_the_service_unless_one_is_configured() {
        let of =
            |url: &str, service| detect(&Webhook { url: url.parse().ok(), service, ..Webhook::default() });
        assert_eq!(of("https://hooks.Slack.com/x", Service::Auto), Service::Slack);
        assert_eq!(of("https://notslack.com/x", Service::Auto), Service::Generic);
        assert_eq!(of("https://discord.com/x/slack", Service::Slack), Service::Slack);
    }

    #[test]
    fn escapes_and_characters_are_not_split() {
        assert_eq!(escape(Service::Slack, "<!here> & a", 99), "&lt;!here&gt; &amp; a");
        assert_eq!(escape(Service::Slack, "a&&&", 11), "a&amp;…");
        assert_eq!(escape(Service::Slack, "a&&", 11), "a&amp;&amp;");
        assert_eq!(escape(Service::WeCom, "磁盘已满", 11), "磁盘…");
        assert_eq!(escape(Service::Discord, "@here *", 99), "@\u{200b}here \\*");
    }

    #[test]
    fn error_codes_depend_on_the_service() {
        assert_eq!(error_code(Service::Feishu, br#"{"code":19024}"#), Some(19024));
        assert_eq!(error_code(Service::Generic, br#"{"code":1}"#), None);
        assert_eq!(error_code(Service::WeCom, br#"{"errcode":0}"#), None);
    }
}
