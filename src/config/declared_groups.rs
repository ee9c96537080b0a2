//! Parses `group_configs`, either as TOML tables or as lines.

use figment::value::Value;

use oncelog_engine::SortedMap;

use super::declared::{convert_units, flatten};

/// The configs that startup gives each group.
pub type DeclaredGroupConfigs = SortedMap<String, SortedMap<String, String>>;

pub(super) fn read(value: &Value) -> Result<DeclaredGroupConfigs, String> {
    let mut all = as_written(value)?;
    all.iter_mut().try_for_each(|(group, configs)| convert_units(group, configs))?;
    Ok(all)
}

/// Parses tables with `name` and `configs`, or lines of the form `GROUP:KEY=VALUE`.
fn as_written(value: &Value) -> Result<DeclaredGroupConfigs, String> {
    let mut all = DeclaredGroupConfigs::new();
    if let Some(text) = value.as_str() {
        for line in text.lines().map(str::trim).filter(|line| !line.is_empty()) {
            let parts = line.split_once('=').and_then(|(left, value)| Some((left.rsplit_once(':')?, value)));
            let ((group, key), value) = parts.ok_or_else(|| format!("{line:?} is not GROUP:KEY=VALUE"))?;
            all.entry(group.trim().to_owned()).or_default().insert(key.trim().to_owned(), value.trim().to_owned());
        }
        return Ok(all);
    }
    for item in value.as_array().ok_or("it is neither a list of tables nor text")? {
        let table = item.as_dict().filter(|table| table.len() == 2);
        let fields = table.and_then(|table| Some((table.get("name")?.as_str()?, table.get("configs")?.as_dict()?)));
        let (group, configs) = fields.ok_or("one of its items is not a table of a name and configs")?;
        flatten("", configs, all.entry(group.to_owned()).or_default());
    }
    Ok(all)
}
