//! Reads the option `--only`.

/// Returns the rows that a comma-separated list names, or all rows without a list.
pub(crate) fn chosen<Row: Copy>(rows: &[Row], only: Option<&str>, name_of: fn(&Row) -> &'static str) -> Vec<Row> {
    let Some(list) = only else { return rows.to_vec() };
    let known = rows.iter().map(name_of).collect::<Vec<_>>().join(", ");
    let named = |name: &str| {
        let row = rows.iter().find(|row| name_of(row) == name);
        *row.unwrap_or_else(|| panic!("{name} is not one of {known}"))
    };
    list.split(',').map(named).collect()
}
