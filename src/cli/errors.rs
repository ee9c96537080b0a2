//! What cannot be read, said in one sentence.

use crate::config::ConfigError;

/// What clap says in paragraphs: what is wrong, what was probably meant, how it is used, and where to read more.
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
            sentence.push_str(&format!("; `{command} --help` shows what can be written"));
        }
    }
    ConfigError(sentence)
}
