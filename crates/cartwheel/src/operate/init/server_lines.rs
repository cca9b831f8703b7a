//! The `server` lines of HAProxy and nginx, which are all that `cartwheel init` changes in their files.

use super::nodes::Node;

/// Returns `text` with a copy of each line of `model` for each `added` node, and without the lines of the
/// `removed` ones.
pub fn relist(text: &str, model: &Node, added: &[Node], removed: &[Node]) -> String {
    let mut lines = Vec::new();
    for line in text.lines() {
        if !removed.iter().any(|node| lists(line, node)) {
            lines.push(line.to_owned());
        }
        lines.extend(added.iter().filter_map(|node| copy(line, model, node)));
    }
    lines.join("\n") + "\n"
}

/// Returns whether `text` has a line for `node`.
pub fn lists(text: &str, node: &Node) -> bool {
    text.lines().any(|line| copy(line, node, node).is_some())
}

/// Returns `line` as it would be for `node`, if it is one for `model`.
fn copy(line: &str, model: &Node, node: &Node) -> Option<String> {
    let (indent, rest) = line.split_at(line.len() - line.trim_start().len());
    let mut words: Vec<String> = rest.split_whitespace().map(str::to_owned).collect();
    if words.first()? != "server" {
        return None;
    }

    let (at, old, new) = addresses(model).zip(addresses(node)).find_map(|(old, new)| {
        let at = words.iter().position(|word| word.trim_end_matches(';') == old)?;
        Some((at, old, new))
    })?;
    words[at] = words[at].replace(&old, &new);

    // HAProxy has a name before the address, which must be unique.
    if at > 1 {
        words[1] = match words[1].strip_prefix(&model.name) {
            Some(suffix) => format!("{}{suffix}", node.name),
            None => format!("{}:{}", node.name, words[1]),
        };
    }
    Some(format!("{indent}{}", words.join(" ")))
}

fn addresses(node: &Node) -> impl Iterator<Item = String> {
    let ports = [Some(node.ports.https), node.ports.pb];
    ports.into_iter().flatten().map(|port| node.host.with_port(port))
}
