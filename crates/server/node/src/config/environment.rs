//! Settings from environment variables. For example, `CARTWHEEL_SET_HTTP=0.0.0.0:8098` overrides `http` in
//! the file.
//!
//! A double underscore selects a setting in a table: `CARTWHEEL_SET_TLS__CA`. A value that is valid TOML,
//! such as a number, `true`, or an inline table or array, is parsed as TOML. Anything else is a string.

use cartwheel_toml::Mistake;
use toml::{Table, Value};

use super::{ConfigError, ConfigFile, TomlError, notation, parse};

pub(super) const PREFIX: &str = "CARTWHEEL_SET_";

/// Parses the file `text`, and applies the overrides in `environment`. Errors state whether the problem is in
/// the file or in a variable.
pub(super) fn parse_with(
    text: &str,
    environment: impl IntoIterator<Item = (String, String)>,
) -> Result<ConfigFile, ConfigError> {
    let mut variables: Vec<Variable> = environment
        .into_iter()
        .filter_map(|(name, value)| Some((name.strip_prefix(PREFIX)?.to_owned(), value)))
        .collect();
    variables.sort();

    // Prefer `parse`, whose errors include a line number.
    if variables.is_empty() {
        return parse(text);
    }
    let Ok(table) = toml::from_str::<Table>(text) else {
        return parse(text);
    };

    // Apply all variables together, because a single one may leave a table incomplete.
    let error = match merge(&table, &variables) {
        Ok(file) => return Ok(file),
        Err(error) => error,
    };
    match culprit(&table, &variables, &error) {
        Some((name, value)) => Err(ConfigError::Variable {
            name: name.clone(),
            value: value.clone(),
            error: Box::new(error),
        }),
        None => Err(parse(text).err().unwrap_or(error)),
    }
}

/// Returns the variable with which `error` first appears when they are added one by one, or `None` if the
/// file alone has that error.
fn culprit<'a>(file: &Table, variables: &'a [Variable], error: &ConfigError) -> Option<&'a Variable> {
    for count in 0..variables.len() {
        let applied = &variables[..count];
        if merge(file, applied).as_ref() == Err(error) {
            return applied.last();
        }
    }
    variables.last()
}

/// A variable's name, without the prefix, and its value.
type Variable = (String, String);

/// Applies `variables` to the file's table.
fn merge(file: &Table, variables: &[Variable]) -> Result<ConfigFile, ConfigError> {
    let text = |value: &String| Value::String(value.clone());
    let mut values: Vec<Value> = variables
        .iter()
        .map(|(_, value)| parse_value(value).unwrap_or_else(|| text(value)))
        .collect();
    let mut errors = vec![None; variables.len()];

    loop {
        // A variable also replaces the other spelling of its setting, because having both is an error.
        let mut table = file.clone();
        for (name, _) in variables {
            table.remove(&notation::other_spelling(&name.to_ascii_lowercase()));
        }
        for ((name, _), value) in variables.iter().zip(&values) {
            override_setting(&mut table, name, value.clone())?;
        }

        let (path, message) = match notation::parse(&table.to_string()) {
            Ok(file) => return Ok(file),
            Err(Mistake::Value { path, message }) => (path, message),
            Err(Mistake::Syntax { message, .. }) => (String::new(), message),
        };
        let why = ConfigError::Toml(TomlError {
            line: None,
            key: path.clone(),
            message,
        });

        // A value such as `7` may have been meant as a string, so retry it as one. If that fails too, report
        // the first error.
        match variables.iter().rposition(|(name, _)| is_within(&path, name)) {
            Some(index) if errors[index].is_none() && !values[index].is_str() => {
                values[index] = text(&variables[index].1);
                errors[index] = Some(why);
            }
            Some(index) => return Err(errors[index].take().unwrap_or(why)),
            None => return Err(why),
        }
    }
}

fn parse_value(text: &str) -> Option<Value> {
    let mut table: Table = toml::from_str(&format!("v = {text}")).ok()?;
    // Text with a line break can define further keys, and is then not a single value.
    if table.len() != 1 {
        return None;
    }
    table.remove("v")
}

/// Returns whether `path`, such as `member[0].name`, is the setting that the variable `name` overrides, or
/// lies within it.
fn is_within(path: &str, name: &str) -> bool {
    let setting = name.to_ascii_lowercase().replace("__", ".");
    path.strip_prefix(&setting)
        .is_some_and(|rest| rest.is_empty() || rest.starts_with(['.', '[']))
}

/// Sets the setting that the variable `name`, without its prefix, refers to. Creates missing tables.
fn override_setting(table: &mut Table, name: &str, value: Value) -> Result<(), ConfigError> {
    let name = name.to_ascii_lowercase();
    let mut tables: Vec<&str> = name.split("__").collect();
    let key = tables.pop().unwrap_or_default();

    let mut inner = table;
    for name in tables {
        let entry = inner.entry(name).or_insert_with(|| Value::Table(Table::new()));
        inner = entry
            .as_table_mut()
            .ok_or_else(|| ConfigError::NotATable { key: name.to_owned() })?;
    }
    inner.insert(key.to_owned(), value);
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    const FILE: &str = r#"
        cluster = "shop"
        node = "n1"
        data = "data"
        http = "127.0.0.1:8098"
        peer = "127.0.0.1:8099"
        n = 1
        [[member]]
        name = "n1"
        peer = "127.0.0.1:8099"
    "#;

    fn override_with(pairs: &[(&str, &str)]) -> Result<ConfigFile, ConfigError> {
        parse_with(
            FILE,
            pairs
                .iter()
                .map(|(name, value)| ((*name).to_owned(), (*value).to_owned())),
        )
    }

    #[test]
    fn the_environment_overrides_the_file() {
        let file = override_with(&[
            ("CARTWHEEL_SET_HTTP", "0.0.0.0:80"),
            ("CARTWHEEL_SET_NODE", "7"),
            ("CARTWHEEL_SET_W", "all"),
            ("CARTWHEEL_SET_PARTITIONS", "128"),
            (
                "CARTWHEEL_SET_MEMBER",
                r#"[{ name = "7", peer = "n7.example.org:8099" }]"#,
            ),
            ("PATH", "/bin"),
        ])
        .expect("valid");
        assert_eq!(
            (file.http.to_string(), file.node.as_str(), file.partitions),
            ("0.0.0.0:80".into(), "7", 128)
        );
        assert_eq!(file.members[0].peer.to_string(), "n7.example.org:8099");
        assert_eq!(override_with(&[]), parse(FILE));
    }

    #[test]
    fn several_variables_make_one_table() {
        let variables = [
            ("CARTWHEEL_SET_TLS__CA", "ca.pem"),
            ("CARTWHEEL_SET_TLS__CERTIFICATE", "n1.pem"),
            ("CARTWHEEL_SET_TLS__KEY", "7"),
        ];
        let tls = override_with(&variables).expect("valid").tls.expect("a table");
        assert_eq!(
            [tls.ca, tls.certificate, tls.key].map(|path| path.display().to_string()),
            ["ca.pem", "n1.pem", "7"]
        );
        let partial_file = format!("{FILE}\n[tls]\ncertificate = \"n1.pem\"\nkey = \"n1.key\"");
        let with_ca = |pairs: &[(&str, &str)]| {
            let pairs = variables[..1].iter().chain(pairs);
            parse_with(
                &partial_file,
                pairs.map(|(name, value)| ((*name).to_owned(), (*value).to_owned())),
            )
        };
        assert!(with_ca(&[]).expect("valid").tls.is_some());
        let why = with_ca(&[("CARTWHEEL_SET_W", "some")])
            .expect_err("refused")
            .to_string();
        assert!(
            why.starts_with("CARTWHEEL_SET_W=\"some\" (environment): w: "),
            "{why}"
        );
        let why = override_with(&variables[..2]).expect_err("refused").to_string();
        assert!(why.ends_with(" (environment): tls: missing field `key`"), "{why}");
        let why = parse_with(&partial_file, [("CARTWHEEL_SET_N".to_owned(), "1".to_owned())])
            .expect_err("refused")
            .to_string();
        assert!(
            why.contains("missing field `ca`") && !why.contains("environment"),
            "{why}"
        );
    }

    #[test]
    fn errors_name_the_variable() {
        for (name, value, words) in [
            ("CARTWHEEL_SET_PARTITION", "8", "unknown field `partition`"),
            (
                "CARTWHEEL_SET_PARTITIONS",
                "many",
                "partitions: invalid type: string \"many\"",
            ),
            ("CARTWHEEL_SET_HTTP__PORT", "1", "http is not a table"),
        ] {
            let why = override_with(&[(name, value)]).expect_err("refused").to_string();
            assert!(
                why.starts_with(&format!("{name}={value:?} (environment): ")) && why.contains(words),
                "{why}"
            );
            assert_eq!(why.lines().count(), 1);
        }
    }
}
