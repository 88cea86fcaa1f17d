//! The format of printed tables: only columns, without borders, so that tools like `cut` and `grep`
//! can process them.

use comfy_table::{Attribute, Cell, CellAlignment, Color, Table, presets};

/// The alignment of a column.
#[derive(Debug, Clone, Copy)]
pub(super) enum Column {
    Text(&'static str),
    Number(&'static str),
}

pub(super) fn new(columns: &[Column]) -> Table {
    let mut table = with_header(columns.iter().map(|column| match column {
        Column::Text(name) | Column::Number(name) => Cell::new(name),
    }));
    for (shown, column) in table.column_iter_mut().zip(columns) {
        if let Column::Number(_) = column {
            shown.set_cell_alignment(CellAlignment::Right);
        }
    }
    table
}

/// A table with a column of text for each of these cells.
pub(super) fn with_header(names: impl Iterator<Item = Cell>) -> Table {
    let mut table = Table::new();
    table.load_style(presets::NOTHING);
    table.set_header(names.map(|name| name.add_attribute(Attribute::Dim)));
    for column in table.column_iter_mut() {
        column.set_padding((0, 2));
    }
    table
}

/// The table as text, without trailing spaces.
pub(super) fn render(table: &Table) -> String {
    let lines: Vec<_> = table
        .lines()
        .map(|line| line.trim_end().to_owned())
        .collect();
    lines.join("\n") + "\n"
}

/// A cell without a style, whatever codes its text contains.
pub(super) fn cell(text: impl ToString) -> Cell {
    let text = Cell::new(text).content();
    let shown = super::terminal::safe_for(&std::io::stdout(), text.as_bytes(), &[]);
    Cell::new(String::from_utf8_lossy(&shown))
}

/// A highlighted cell. The text must also say that there is a problem, because some terminals have
/// no colours.
pub(super) fn alarm(text: impl ToString) -> Cell {
    Cell::new(text)
        .fg(Color::Red)
        .add_attribute(Attribute::Bold)
}
