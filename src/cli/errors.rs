//! Formats command-line errors.

use oncelog_config::ConfigError;

/// Condenses clap's paragraphs (the error, a tip and the usage) into one line.
pub(super) fn sentence(error: &clap::Error) -> ConfigError {
    let text = error.to_string();
    let mut paragraphs = text.split("\n\n").map(|lines| lines.split_whitespace().collect::<Vec<_>>().join(" "));
    let wrong = paragraphs.next().unwrap_or_default();
    let mut sentence = wrong.strip_prefix("error: ").unwrap_or(&wrong).to_owned();
    for more in paragraphs {
        if let Some(tip) = more.strip_prefix("tip: ") {
            sentence.push_str("; ");
            sentence.push_str(tip);
        } else if let Some(usage) = more.strip_prefix("Usage: ") {
            let is_name = |word: &&str| word.starts_with(char::is_alphanumeric);
            let command = usage.split(' ').take_while(is_name).collect::<Vec<_>>().join(" ");
            sentence.push_str(&format!("; `{command} --help` shows the usage"));
        }
    }
    ConfigError(sentence)
}
