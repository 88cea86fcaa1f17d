//! Random requests that put items. About half of them have one or more mistakes.

use crate::OperationName;

/// Pieces of JSON.
struct Choices {
    valid: &'static [&'static str],
    invalid: &'static [&'static str],
}

const NAMES: Choices = Choices {
    valid: &[
        "a",
        "b",
        "c",
        "ab",
        "é",
        r"\u00e9",
        r"\u0061",
        r"a\u0000",
        "12345678",
        "12345678a",
        "12345678b",
        "S",
        "Item",
        r"\n",
        "{",
        "𝄞",
    ],
    invalid: &["", r"\ud83c"],
};
const TEXTS: Choices = Choices {
    valid: &[
        "",
        "a",
        "b",
        r"\u0061",
        "é𝄞",
        r"\ud83c\udf89",
        r#"\"\\\/\b\f\n\r\t"#,
        "12345678901234",
        "123456789012345",
        "12345678",
        "}]",
    ],
    invalid: &[r"\udf89", r"\ud83c\n", r"\x", r"\u12", "\n"],
};
const NUMBERS: Choices = Choices {
    valid: &[
        "0",
        "-0",
        "1",
        "1.0",
        "+1",
        "-1",
        "-1.5",
        ".5",
        "5.",
        "10",
        "100",
        "0042.1200",
        "1E125",
        "-1e-130",
        r"\u0031",
        "123456789012345678901",
        "123456789012345678902",
        "-99999999999999999999999999999999999999",
    ],
    invalid: &[
        "",
        " 1",
        "1e",
        "NaN",
        "1.2.3",
        "1e126",
        "0e126",
        "1e-131",
        "111111111111111111111111111111111111111",
    ],
};
const BINARIES: Choices = Choices {
    valid: &[
        "",
        "AA==",
        "AAA=",
        "AP8=",
        "/+8=",
        r"\/+8=",
        "MTIzNDU2Nzg5MDEyMzQ1Njc4",
    ],
    invalid: &["AA", "AB==", "A A=", "_w==", "AAAAA", "=", "é"],
};
const TRUE: Choices = Choices {
    valid: &["true", "true", r#""YES""#],
    invalid: &["false", r#""0""#, r#""perhaps""#],
};
/// What may stand anywhere.
const ANY: Choices = Choices {
    valid: &[
        "null",
        "true",
        "false",
        "1",
        "-1",
        "1.5",
        "18446744073709551615",
        "1e30",
        r#""a""#,
        "[]",
        "{}",
        r#"[{"S":"a"},[1]]"#,
        r#"{"a":{"S":"a"},"S":"a"}"#,
    ],
    invalid: &["1e999", "01", "nul", "[1,]", r#"{"a":"\ud83c"}"#, "{1:2}"],
};
const SPACES: [&str; 6] = ["", "", "", "", " ", "\n\t"];

/// The operation and the body for these throws of dice.
pub(super) fn request(dice: &[u8]) -> (OperationName, Vec<u8>) {
    let mut random = Random { dice, mistakes: 0 };
    random.mistakes = [0, 1, 3, 10][random.below(4)];
    let (operation, text) = random.request();
    let mut body = text.into_bytes();
    if random.is_mistake() {
        let at = (random.below(256) * 256 + random.below(256)) % body.len();
        match random.below(4) {
            0 => body.truncate(at),
            1 => drop(body.remove(at)),
            2 => body[at] = b"\xFF\xC3\"\\,:{}[]1 "[random.below(12)],
            _ => body.extend_from_slice(random.pick(&ANY).as_bytes()),
        }
    }
    (operation, body)
}

struct Random<'a> {
    /// After the last one, each choice is the first, which ends the recursion.
    dice: &'a [u8],
    /// How many of 256 choices are mistakes.
    mistakes: usize,
}

impl Random<'_> {
    fn below(&mut self, end: usize) -> usize {
        usize::from(*self.dice.split_off_first().unwrap_or(&0)) % end
    }

    fn is_mistake(&mut self) -> bool {
        self.below(256) + self.mistakes >= 256
    }

    fn pick(&mut self, choices: &Choices) -> &'static str {
        let list = if self.is_mistake() {
            choices.invalid
        } else {
            choices.valid
        };
        list[self.below(list.len())]
    }

    fn quoted(&mut self, choices: &Choices) -> String {
        format!("\"{}\"", self.pick(choices))
    }

    /// The right JSON, or by mistake any other.
    fn or_any(&mut self, right: String) -> String {
        if self.is_mistake() {
            return self.pick(&ANY).to_owned();
        }
        right
    }

    fn joined(&mut self, count: usize, mut part: impl FnMut(&mut Self) -> String) -> String {
        let parts: Vec<_> = (0..count).map(|_| part(self)).collect();
        parts.join(&format!(",{}", SPACES[self.below(SPACES.len())]))
    }

    fn member(&mut self, name: &str, value: String) -> String {
        let space = SPACES[self.below(SPACES.len())];
        format!("\"{name}\"{space}:{space}{}", self.or_any(value))
    }

    fn request(&mut self) -> (OperationName, String) {
        let count = 1 + self.below(2);
        match self.below(5) {
            0 | 1 => (OperationName::PutItem, self.put()),
            2 => {
                let puts = self.joined(count, |it| it.action("PutRequest"));
                let table = ["abc", "Item"][self.below(2)];
                let table = self.member(table, format!("[{puts}]"));
                let tables = self.member("RequestItems", format!("{{{table}}}"));
                (OperationName::BatchWriteItem, format!("{{{tables}}}"))
            }
            3 => {
                let inserts = self.joined(count, |it| it.action("InsertItem"));
                let entries = self.member("Entries", format!("[{inserts}]"));
                (OperationName::BatchReplaceItem, format!("{{{entries}}}"))
            }
            _ => {
                let puts = self.joined(count, |it| it.action("Put"));
                let actions = self.member("TransactItems", format!("[{puts}]"));
                (OperationName::TransactWriteItems, format!("{{{actions}}}"))
            }
        }
    }

    fn action(&mut self, name: &str) -> String {
        let put = self.put();
        format!("{{{}}}", self.member(name, put))
    }

    fn put(&mut self) -> String {
        let mut members = vec![self.member("TableName", r#""abc""#.to_owned())];
        for _ in 0..=self.below(9) / 8 {
            let name = ["Item", r"\u0049tem"][self.below(9) / 8];
            let item = self.attributes(3);
            members.push(self.member(name, item));
        }
        if self.is_mistake() {
            let name = ["Unknown", "ReturnValues", "ConditionExpression"][self.below(3)];
            let value = self.pick(&ANY).to_owned();
            members.push(self.member(name, value));
        }
        let first = self.below(members.len());
        members.rotate_left(first);
        format!("{{{}}}", members.join(","))
    }

    fn attributes(&mut self, levels: usize) -> String {
        let count = self.below(5);
        let members = self.joined(count, |it| {
            let name = it.pick(&NAMES);
            let value = it.value(levels);
            it.member(name, value)
        });
        format!("{{{members}}}")
    }

    fn value(&mut self, levels: usize) -> String {
        let mut members = vec![self.typed(levels)];
        if self.is_mistake() {
            members.push(self.typed(levels));
        }
        match self.below(24) {
            22 => members.insert(0, r#""N":null"#.to_owned()),
            23 => members.push(format!(r#""X":{}"#, self.pick(&ANY))),
            _ => {}
        }
        let value = format!("{{{}}}", members.join(","));
        if self.below(128) < 127 {
            return value;
        }
        // Around the limits of an item and of serde_json.
        let depth = [28, 30, 31, 32, 58, 60, 61, 62, 63][self.below(9)];
        let (open, close) = [(r#"{"L":["#, "]}"), (r#"{"M":{"a":"#, "}}")][self.below(2)];
        format!("{}{value}{}", open.repeat(depth), close.repeat(depth))
    }

    fn typed(&mut self, levels: usize) -> String {
        let (kind, content) = match self.below(if levels == 0 { 10 } else { 14 }) {
            0 => ("S", self.quoted(&TEXTS)),
            1 => ("N", self.quoted(&NUMBERS)),
            2 => ("B", self.quoted(&BINARIES)),
            3 => ("SS", self.set(&TEXTS)),
            4 => ("NS", self.set(&NUMBERS)),
            5 => ("BS", self.set(&BINARIES)),
            6 => (
                "BOOL",
                ["true", "false", r#""no""#][self.below(3)].to_owned(),
            ),
            7 => ("NULL", self.pick(&TRUE).to_owned()),
            8 => (r"\u0053", format!("\"{}\"", "x".repeat(self.below(256)))),
            9 => ("N", self.number()),
            10 | 11 => ("M", self.attributes(levels - 1)),
            _ => {
                let count = self.below(4);
                let elements = self.joined(count, |it| {
                    let value = it.value(levels - 1);
                    it.or_any(value)
                });
                ("L", format!("[{elements}]"))
            }
        };
        self.member(kind, content)
    }

    fn number(&mut self) -> String {
        let sign = ["", "-"][self.below(2)];
        let whole = self.below(256);
        let fraction = self.below(256);
        let exponent = self.below(20).cast_signed() - 10;
        format!("\"{sign}{whole}.{fraction:03}e{exponent}\"")
    }

    fn set(&mut self, choices: &Choices) -> String {
        let count = if self.is_mistake() {
            self.below(6)
        } else {
            1 + self.below(5) / 2
        };
        let members = self.joined(count, |it| {
            let member = it.quoted(choices);
            it.or_any(member)
        });
        format!("[{members}]")
    }
}
