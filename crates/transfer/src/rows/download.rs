//! Undoes what the console's Download does to a cell.

use csv::ByteRecord;

/// After these, a spreadsheet may begin a cell.
const BREAKS: [char; 4] = [';', '\t', '\r', '\n'];
const FORMULA_SIGNS: [char; 8] = ['=', '+', '-', '@', '＝', '＋', '－', '＠'];

/// Removes the apostrophe that Download puts before each text that looks like a formula.
pub(super) fn remove_apostrophes(row: &mut ByteRecord) {
    let restored = |cell: &[u8]| match str::from_utf8(cell) {
        Ok(text) => {
            let parts = text.split_inclusive(BREAKS).map(without_apostrophe);
            parts.collect::<String>().into_bytes()
        }
        Err(_) => cell.to_vec(),
    };
    if row.as_slice().contains(&b'\'') {
        *row = row.iter().map(restored).collect();
    }
}

fn without_apostrophe(text: &str) -> &str {
    let is_blank = |it: char| it.is_whitespace() || matches!(it, '"' | '\u{feff}');
    let start = text.trim_start_matches('\'').trim_start_matches(is_blank);
    match text.strip_prefix('\'') {
        Some(rest) if start.starts_with(FORMULA_SIGNS) => rest,
        _ => text,
    }
}

/// Whether JSON has an object as Download writes it, with a blank after the colon. AWS's console
/// writes none, and its JSON has types, also after PowerShell has saved it like a download.
pub(super) fn has_object(json: &str) -> bool {
    json.contains("\": ")
}
