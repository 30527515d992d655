//! Selects the events for the webhook, and renders their JSON bodies.

use super::service::{escape, length_limit};
use serde::Serialize;
use serde_json::{Map, Value};
use xenon_api::{Event, EventCode, EventKind};
use xenon_config::{WebhookBody, WebhookEvent, WebhookService};
use xenon_gtid::Uuid;

/// PagerDuty's limit for `dedup_key`.
const INCIDENT_KEY_BYTES_MAX: usize = 255;

/// An event, with the cluster that it happened in.
#[derive(Serialize)]
struct Message<'a> {
    cluster: Option<Uuid>,
    #[serde(flatten)]
    event: &'a Event,
}

/// Whether the config asks for messages about this.
pub(super) fn is_wanted(event: &Event, wanted: &[WebhookEvent]) -> bool {
    if event.code == Some(EventCode::WebhookFailing) {
        return false;
    }
    wanted.iter().any(|&wanted| match wanted {
        WebhookEvent::PRIMARY => event.code == Some(EventCode::Promoted),
        WebhookEvent::TROUBLE => {
            event.kind == EventKind::Warning || event.code == Some(EventCode::WarningCleared)
        }
        kind => kind.word() == event.kind.word(),
    })
}

/// The JSON that is sent.
pub(super) fn write(
    event: &Event,
    cluster: Option<Uuid>,
    body: Option<&WebhookBody>,
    service: WebhookService,
) -> String {
    let message = serde_json::to_value(Message { cluster, event }).unwrap_or_default();
    match (body, message) {
        (Some(body), Value::Object(mut fields)) => {
            fields.extend(incident(event));
            rendered(&body.0, &fields, service).to_string()
        }
        (_, message) => message.to_string(),
    }
}

/// Returns the placeholders by which a pager closes the incident of a warning that has ended.
fn incident(event: &Event) -> [(String, Value); 2] {
    let action = if event.code == Some(EventCode::WarningCleared) { "resolve" } else { "trigger" };
    let mut key = format!("{}/{}", event.node, event.topic.clone().unwrap_or_else(|| event.seq.to_string()));
    key.truncate(key.floor_char_boundary(INCIDENT_KEY_BYTES_MAX));
    [("action".to_owned(), action.into()), ("key".to_owned(), key.into())]
}

fn rendered(body: &Value, fields: &Map<String, Value>, service: WebhookService) -> Value {
    match body {
        Value::String(text) => {
            // Only the event's text is truncated, so the rest of the template survives.
            let render = |event: &str| with_fields(text, fields, event);
            let text_limit = length_limit(service).saturating_sub(render("").len())
                / text.matches("{text}").count().max(1);
            let event = fields.get("text").and_then(Value::as_str).unwrap_or_default();
            render(&escape(service, event, text_limit)).into()
        }
        Value::Array(items) => items.iter().map(|item| rendered(item, fields, service)).collect(),
        Value::Object(members) => {
            members.iter().map(|(key, value)| (key.clone(), rendered(value, fields, service))).collect()
        }
        other => other.clone(),
    }
}

/// Substitutes `{field}` placeholders. Braces within substituted values are not expanded.
fn with_fields(text: &str, fields: &Map<String, Value>, event_text: &str) -> String {
    let (mut rendered, mut rest) = (String::new(), text);
    while let Some((before, behind)) = rest.split_once('{') {
        rendered.push_str(before);
        let field = behind.split_once('}').and_then(|(name, behind)| Some((fields.get(name)?, behind)));
        rest = match field {
            Some((_, after)) if behind.starts_with("text}") => {
                rendered.push_str(event_text);
                after
            }
            Some((Value::String(text), behind)) => {
                rendered.push_str(text);
                behind
            }
            Some((other, behind)) => {
                rendered.push_str(&other.to_string());
                behind
            }
            None => {
                rendered.push('{');
                behind
            }
        };
    }
    rendered + rest
}

#[cfg(test)]
mod tests {
    use super::*;
    use xenon_election::NodeId;

    fn event(kind: EventKind, text: &str) -> Event {
        Event {
            seq: 7,
            unix_ms: 1000,
            node: NodeId::new("10.0.0.2:8801"),
            kind,
            text: text.to_owned(),
            since_start_ms: None,
            topic: None,
            code: None,
        }
    }

    fn body(sample: &str) -> WebhookBody {
        let loaded = xenon_config::parse(sample, std::path::Path::new("xenon.json")).expect("it loads");
        assert!(loaded.config.webhook.url.is_some());
        loaded.config.webhook.body.expect("a body")
    }

    #[test]
    fn every_kind_of_event_can_be_chosen() {
        let kinds = EventKind::ALL.map(EventKind::word);
        assert_eq!(WebhookEvent::ALL.map(WebhookEvent::word)[1..], kinds);
    }

    #[test]
    fn selects_default_events() {
        let wanted = xenon_config::Config::default().webhook.events;
        for (kind, code, is_sent) in [
            (EventKind::Election, Some(EventCode::Promoted), true),
            (EventKind::Election, None, false),
            (EventKind::Warning, None, true),
            (EventKind::Mysqld, Some(EventCode::WarningCleared), true),
            (EventKind::Mysqld, None, false),
            (EventKind::Operator, None, false),
            (EventKind::Warning, Some(EventCode::WebhookFailing), false),
        ] {
            let event = Event { code, ..event(kind, "over: the text does not matter") };
            assert_eq!(is_wanted(&event, &wanted), is_sent, "{event:?}");
        }
    }

    #[test]
    fn default_body_is_the_api_event() {
        let event = event(EventKind::Warning, "the disk is full");
        let cluster: Uuid = "3e11fa47-71ca-11e1-9e33-c80aa9429562".parse().expect("a uuid");
        let mut wanted = serde_json::to_value(&event).expect("JSON");
        wanted["cluster"] = cluster.to_string().into();
        let sent: Value =
            serde_json::from_str(&write(&event, Some(cluster), None, WebhookService::Generic)).expect("JSON");
        assert_eq!(sent, wanted);
    }

    #[test]
    fn rendered_template_is_valid_json() {
        let event = event(EventKind::Warning, "a \"quoted\" {node}\nand a \\");
        let form = serde_json::json!({"a": [{"{text}": "{kind} {seq} {text}"}], "b": 1, "c": "{ {nothing} {cluster}{"});
        let sent: Value =
            serde_json::from_str(&write(&event, None, Some(&WebhookBody(form)), WebhookService::Generic))
                .expect("JSON");
        let text = format!("trouble 7 {}", event.text);
        assert_eq!(sent, serde_json::json!({"a": [{"{text}": text}], "b": 1, "c": "{ {nothing} null{"}));
    }

    #[test]
    fn the_end_of_a_warning_resolves_its_incident() {
        let form = WebhookBody(serde_json::json!(["{action} {key}"]));
        let sent = |event: &Event| write(event, None, Some(&form), WebhookService::PagerDuty);
        let once = event(EventKind::Warning, "mysqld was not started");
        let begun = Event { topic: Some("disk-full".to_owned()), ..once.clone() };
        let ended = Event { seq: 9, code: Some(EventCode::WarningCleared), ..begun.clone() };
        assert_eq!(sent(&once), r#"["trigger 10.0.0.2:8801/7"]"#);
        assert_eq!(sent(&begun), r#"["trigger 10.0.0.2:8801/disk-full"]"#);
        assert_eq!(sent(&ended), r#"["resolve 10.0.0.2:8801/disk-full"]"#);
    }

    #[test]
    fn sample_templates_match_chat_formats() {
        let event = event(EventKind::Warning, "the disk is \"full\"");
        let text = "10.0.0.2:8801: the disk is \"full\"";
        let sent = |sample| -> Value {
            serde_json::from_str(&write(&event, None, Some(&body(sample)), WebhookService::Generic))
                .expect("JSON")
        };
        let slack = sent(include_str!("../../../../docs/samples/webhook-slack.json"));
        assert_eq!(slack, serde_json::json!({"text": text}));
        let teams = sent(include_str!("../../../../docs/samples/webhook-teams.json"));
        let card = &teams["attachments"][0];
        assert_eq!(
            (&teams["type"], &card["contentType"]),
            (&"message".into(), &"application/vnd.microsoft.card.adaptive".into())
        );
        assert_eq!(card["content"]["type"], "AdaptiveCard");
        assert_eq!(card["content"]["body"][0]["text"], text);
    }
}
