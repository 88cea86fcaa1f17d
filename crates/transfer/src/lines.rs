//! Reads a file with one item on each line, plain or gzipped, from pieces that the caller fetches.
//!
//! Unlike [`Input`](crate::Input), it never waits, and it continues after a bad line. It holds one
//! piece and one line, whatever the file unpacks to. Its problems quote nothing from the file.

use std::io::{self, Cursor, ErrorKind, Read};

use crate::json;
use crate::shape::{self, Shape};
use crate::text::{BOM, GZIP, Gzip};

/// Enough for the JSON of the largest item.
const MAX_LINE_BYTES: usize = 4 << 20;
const READ_BYTES: usize = 64 << 10;

/// Bytes of a file.
#[derive(Debug)]
pub struct Piece {
    bytes: Cursor<Vec<u8>>,
    is_last: bool,
}

/// Why [`Lines::read`] has returned.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Pause {
    /// It has read as much as it should.
    Enough,
    /// It needs the next piece.
    NeedsPiece,
    /// The file has ended, or the rest of it can't be read.
    End,
}

/// Splits the pieces of a file into lines.
pub struct Lines {
    text: Text,
    /// The beginning of the current line. It has one byte too many if the line is too long.
    line: Vec<u8>,
    /// The number of complete lines.
    count: u64,
}

enum Text {
    Plain(Piece),
    Gzip(Box<Gzip<Piece>>),
    Refused(&'static str),
}

impl Piece {
    /// The first piece of a file needs at least four bytes, unless it is also the last.
    pub fn new(bytes: Vec<u8>, is_last: bool) -> Self {
        let bytes = Cursor::new(bytes);
        Self { bytes, is_last }
    }
}

impl Read for Piece {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        match self.bytes.read(buffer)? {
            0 if !self.is_last => Err(ErrorKind::WouldBlock.into()),
            count => Ok(count),
        }
    }
}

impl Lines {
    /// Begins a file. Its first bytes tell whether it is gzipped.
    pub fn new(first: Piece) -> Self {
        let start = first.bytes.get_ref();
        let text = match shape::foreign(start) {
            Some(reason) => Text::Refused(reason),
            None if start.starts_with(GZIP) => Text::Gzip(Box::new(Gzip::new(first))),
            None => Text::Plain(first),
        };
        Self {
            text,
            line: Vec::new(),
            count: 0,
        }
    }

    /// Takes the next piece, after [`Pause::NeedsPiece`].
    pub fn push(&mut self, piece: Piece) {
        match &mut self.text {
            Text::Plain(old) => *old = piece,
            Text::Gzip(gzip) => *gzip.get_mut() = piece,
            Text::Refused(_) => {}
        }
    }

    /// Reads about `bytes` of text. `take` gets the number of each line that is not blank, and the
    /// JSON of its item or what is wrong with it. A rest that can't be read counts as one line.
    pub fn read(&mut self, bytes: usize, mut take: impl FnMut(u64, Result<&str, &str>)) -> Pause {
        let (mut buffer, mut done) = (vec![0; bytes.clamp(1, READ_BYTES)], 0);
        while done < bytes {
            let read = match &mut self.text {
                Text::Plain(piece) => piece.read(&mut buffer),
                Text::Gzip(gzip) => gzip.read(&mut buffer),
                Text::Refused(reason) => Err(io::Error::other(*reason)),
            };
            let count = match read {
                Ok(0) => {
                    self.end_line(&mut take);
                    return Pause::End;
                }
                Ok(count) => count,
                Err(error) if error.kind() == ErrorKind::WouldBlock => return Pause::NeedsPiece,
                Err(error) => {
                    take(self.count + 1, Err(&error.to_string()));
                    return Pause::End;
                }
            };
            for part in buffer[..count].split_inclusive(|byte| *byte == b'\n') {
                let room = MAX_LINE_BYTES + 1 - self.line.len();
                self.line.extend_from_slice(&part[..part.len().min(room)]);
                if part.ends_with(b"\n") {
                    self.end_line(&mut take);
                }
            }
            done += count;
        }
        Pause::Enough
    }

    fn end_line(&mut self, take: &mut impl FnMut(u64, Result<&str, &str>)) {
        self.count += 1;
        let line = self.line.strip_prefix(BOM).unwrap_or(&self.line);
        if self.line.len() > MAX_LINE_BYTES {
            take(self.count, Err("the line has more than 4 MiB"));
        } else if !line.trim_ascii().is_empty() {
            take(self.count, item(line.trim_ascii()));
        }
        self.line.clear();
    }
}

fn item(line: &[u8]) -> Result<&str, &'static str> {
    if let Some(reason) = shape::foreign(line) {
        return Err(reason);
    }
    let line = str::from_utf8(line).map_err(|_| "the text is not UTF-8")?;
    if !line.starts_with('{') || json::check(line).is_err() {
        return Err("this is no JSON object on one line");
    }
    match shape::of(line) {
        Shape::Item(part) => Ok(&line[part]),
        Shape::Refused(shape::MANIFEST) => {
            Err("this is the manifest of an export: import only its folder `data`")
        }
        Shape::Refused(reason) => Err(reason),
        _ => Err(r#"this is no {"Item": …}"#),
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use flate2::Compression;
    use flate2::write::GzEncoder;

    use super::*;

    const ADA: &str = r#"{"id":{"S":"ada"}}"#;

    fn gzip(text: &[u8]) -> Vec<u8> {
        let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
        encoder.write_all(text).unwrap();
        encoder.finish().unwrap()
    }

    fn read(file: &[u8], piece_bytes: usize) -> Vec<String> {
        let (first, rest) = file.split_at(file.len().min(4));
        let mut lines = Lines::new(Piece::new(first.to_vec(), false));
        let (mut pieces, mut found) = (rest.chunks(piece_bytes), Vec::new());
        loop {
            let take = |number, item: Result<&str, &str>| {
                found.push(format!("{number}: {}", item.unwrap_or_else(|it| it)));
            };
            match lines.read(1000, take) {
                Pause::Enough => assert!(lines.line.len() <= MAX_LINE_BYTES + 1),
                Pause::NeedsPiece => {
                    let piece = pieces.next();
                    lines.push(Piece::new(piece.unwrap_or(&[]).to_vec(), piece.is_none()));
                }
                Pause::End => return found,
            }
        }
    }

    #[test]
    fn the_lines_are_the_same_for_any_pieces_and_gzip_members() {
        let text =
            format!("\u{feff}{{\"Item\":{ADA}}}\r\n\n{{\"Item\": secret\n{{\"Item\":{ADA}}}");
        let (start, end) = text.as_bytes().split_at(20);
        let members = [gzip(start), gzip(b""), gzip(end)].concat();
        let bad = "3: this is no JSON object on one line".to_owned();
        let expected = [format!("1: {ADA}"), bad, format!("4: {ADA}")];
        for file in [text.as_bytes(), &members] {
            for piece_bytes in [1, 2, 7, 1000] {
                assert_eq!(read(file, piece_bytes), expected);
            }
        }
        assert!(read(b"", 1).is_empty());
    }

    #[test]
    fn a_line_that_is_too_long_is_passed_without_being_held() {
        let mut text = vec![b' '; MAX_LINE_BYTES + 5000];
        write!(text, "x\n{{\"Item\":{ADA}}}\n").unwrap();
        let long = "1: the line has more than 4 MiB".to_owned();
        assert_eq!(read(&gzip(&text), 1000), [long, format!("2: {ADA}")]);
    }

    #[test]
    fn other_formats_and_damage_are_named() {
        let whole = gzip(format!("{{\"Item\":{ADA}}}\n").as_bytes());
        for (file, problem) in [
            (&whole[..whole.len() - 3], "2: the gzip data is cut off"),
            (b"\x28\xb5\x2f\xfd\n\n.", "1: only gzip is supported"),
            (&gzip(b"$ion_1_0 {Item:{}}"), "1: Ion is not supported"),
            (b"{\"a\":\"\xff\"}", "1: the text is not UTF-8"),
        ] {
            let found = read(file, 10);
            assert!(found.last().unwrap().starts_with(problem), "{found:?}");
        }
    }
}
