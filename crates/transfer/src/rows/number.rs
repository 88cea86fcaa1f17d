//! Numbers as people and spreadsheets write them: `1234.5`, `1,234.5` or `1.234,5`.

/// Spreadsheets round longer numbers, so more digits are probably an identifier.
const MAX_PLAIN_DIGITS: usize = 15;
const CURRENCIES: [&str; 4] = ["EUR", "USD", "GBP", "CHF"];

/// What stands before the fraction of a number. The other mark may group the thousands.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Decimal {
    /// `1,234.5`
    #[default]
    Point,
    /// `1.234,5`
    Comma,
}

impl Decimal {
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Point => "point",
            Self::Comma => "comma",
        }
    }

    /// The number as DynamoDB writes it. `None` if the cell is no number with this mark.
    pub(super) fn read(self, cell: &str) -> Option<String> {
        let (mark, separator) = match self {
            Self::Point => ('.', ','),
            Self::Comma => (',', '.'),
        };
        let unsigned = cell.strip_prefix(['-', '+']).unwrap_or(cell);
        let (digits, exponent) = unsigned.split_once(['e', 'E']).unwrap_or((unsigned, "0"));
        let (whole, fraction) = digits.split_once(mark).unwrap_or((digits, "0"));
        let is_number = (is_digits(whole) || is_grouped(whole, &[separator]))
            && is_digits(fraction)
            && is_digits(exponent.strip_prefix(['-', '+']).unwrap_or(exponent));
        is_number.then(|| cell.replace(separator, "").replace(mark, "."))
    }
}

fn is_digits(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|it| it.is_ascii_digit())
}

fn is_grouped(whole: &str, separators: &[char]) -> bool {
    let mut groups = whole.split(separators);
    let is_first = |it: &str| is_digits(it) && it.len() <= 3 && !it.starts_with('0');
    groups.next().is_some_and(is_first) && groups.all(|it| is_digits(it) && it.len() == 3)
}

/// Whether a number has a leading zero, a `+` or an exponent, like `007`, `+4930` or `12E3`.
pub(super) fn is_code(number: &str) -> bool {
    let unsigned = number.trim_start_matches('-').as_bytes();
    matches!(unsigned, [b'+', ..] | [b'0', b'0'..=b'9', ..]) || number.contains(['e', 'E'])
}

pub(super) fn is_long(number: &str) -> bool {
    let digits = number.bytes().filter(u8::is_ascii_digit);
    digits.skip_while(|it| *it == b'0').count() > MAX_PLAIN_DIGITS
}

/// Whether a cell that is no number shows one, like `$5`, `12 %`, `(3.50)`, `.5` or `1 299,50`.
pub(super) fn is_formatted(cell: &str) -> bool {
    let is_ornament = |it: char| it.is_whitespace() || "$€£¥₹%()-−".contains(it);
    let without = |code| cell.strip_prefix(code).or_else(|| cell.strip_suffix(code));
    let inner = CURRENCIES.into_iter().find_map(without).unwrap_or(cell);
    let inner = inner.trim_matches(is_ornament);
    let (whole, fraction) = inner.split_once(['.', ',']).unwrap_or((inner, "0"));
    let has_other_groups = is_grouped(whole, &[' ', '\u{a0}', '\u{202f}', '\'', '’']);
    let is_number = |mark: Decimal| mark.read(inner).is_some() && !is_code(inner);
    (has_other_groups || whole.is_empty()) && !inner.is_empty() && is_digits(fraction)
        || is_number(Decimal::Point)
        || is_number(Decimal::Comma)
}
