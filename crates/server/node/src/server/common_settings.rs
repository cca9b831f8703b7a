//! This node's values of the settings that must agree between members.

use cartwheel_core::Quorum;
use serde_json::json;

use crate::config::Settings;
use crate::security::Gate;
use cartwheel_driver::peers::common_settings::CommonSettings;
use cartwheel_tls::Certificates;

pub(crate) fn of(settings: &Settings) -> CommonSettings {
    let file = settings.with_defaults();
    // Compared as counts, because 2 and "quorum" can mean the same.
    let count = |quorum: Quorum| quorum.resolve(Quorum::Majority, file.n).unwrap_or(file.n);

    let values = [
        ("riak_defaults", json!(file.riak_defaults)),
        ("r", json!(count(settings.core.r))),
        ("w", json!(count(settings.core.w))),
        ("fallbacks_fill_reads", json!(file.fallbacks_fill_reads)),
        ("reap_after_ms", json!(file.reap_after_ms)),
        ("tombstone_retention_ms", json!(file.tombstone_retention_ms)),
        ("body_bytes_max", json!(file.body_bytes_max)),
        ("siblings_bytes_max", json!(file.siblings_bytes_max)),
        ("data_type_bytes_max", json!(file.data_type_bytes_max)),
    ];
    CommonSettings(values.map(|(name, value)| (name.to_owned(), value)).into())
}

/// Adds the security settings, which can change while the node runs.
pub(crate) fn with_security(
    settings: &CommonSettings,
    gate: &Gate,
    certificates: &Certificates,
) -> CommonSettings {
    let mut values = settings.0.clone();
    values.insert(
        "security".to_owned(),
        json!(if gate.is_on() { "on" } else { "off" }),
    );
    if gate.is_on() {
        let users = gate.file.as_ref().map(|file| file.present()).unwrap_or_default();
        values.insert("the security file's checksum".to_owned(), json!(users.checksum()));
    }
    if let Some(checksum) = certificates.checksum_of_lists() {
        values.insert("the revocation lists' checksum".to_owned(), json!(checksum));
    }
    CommonSettings(values)
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::*;

    fn with(line: &str) -> CommonSettings {
        let mut text = format!(
            "{line}\ncluster = 'c'\nnode = 'n1'\ndata = 'd'\nhttp = '127.0.0.1:9'\npeer = '127.0.0.1:1'\n"
        );
        for node in 1..=3 {
            text += &format!("[[member]]\nname = 'n{node}'\npeer = '127.0.0.1:{node}'\n");
        }
        of(&Settings::new(toml::from_str(&text).expect("TOML")).expect("valid"))
    }

    #[test]
    fn each_setting_is_reported_under_its_own_name() {
        let defaults = with("");
        for (name, default) in &defaults.0 {
            let other = match default {
                Value::Bool(default) => json!(!default),
                number => json!(number.as_u64().expect("a number") - 1),
            };
            let differences = defaults.differences("n2", &with(&format!("{name} = {other}")));
            let expected = format!("{name} is {default} here, but {other} on n2");
            assert!(differences.contains(&expected), "{name}: {differences:?}");
        }
    }
}
